//! Writes the results folder of a run. Every file but `timing.json` depends only on the scenario and the seed.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use gameday_analysis::run::Run;
use gameday_loader::Loaded;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};
use reports::{Plot, RunCharts};
use serde_json::{Value, json};
use sim_core::results::Results;

use crate::args::{Export, RunArgs};
use crate::console::Console;
use crate::export::{self, Files};
use crate::{interrupt, shell_command};
use gameday_store::data_files::{self, DataFile};
use gameday_store::results_folder::Folder;

/// The name of the HTML report in the folder.
const REPORT: &str = "report.html";
/// After Ctrl-C, the HTML report is written only if the scenario has at most this many services and components. Nothing
/// is lost by skipping the report, because the data files hold the same information.
const QUICK_PARTS_MAX: usize = 500;
/// PNG rendering stops this long after Ctrl-C. PNG files are the slowest part of a report, and only duplicate the SVG
/// files.
const GRACE: Duration = Duration::from_millis(500);

/// A run that has ended, with its inputs.
pub(super) struct Finished {
    pub(super) loaded: Arc<Loaded>,
    pub(super) data: Vec<DataFile>,
    pub(super) run: Arc<Run>,
    /// The results that the terminal and the page show.
    pub(super) explanation: Results,
    /// The run as JSON.
    pub(super) summary: Value,
    /// The wall-clock time and the events of all replications.
    pub(super) seconds: f64,
    pub(super) events: u64,
}

/// A results folder that has been written completely.
pub(super) struct Written {
    pub(super) place: PathBuf,
    pub(super) files: usize,
    /// The path of the HTML report, if there is one.
    pub(super) report: Option<PathBuf>,
    /// The exports that were not written because the run was interrupted.
    pub(super) skipped: Vec<Export>,
    /// A sentence about each part of the scenario that an export leaves out or changes.
    pub(super) export_gaps: Vec<String>,
    /// The number of PNG files that were not written because the run was interrupted.
    pub(super) skipped_images: usize,
}

pub(super) fn write(
    folder: Folder,
    args: &RunArgs,
    Finished { loaded, data, run, explanation, summary, seconds, events }: &Finished,
    console: &Console,
    stop: &'static AtomicBool,
) -> anyhow::Result<Written> {
    let results = &run.results;
    let scenario = loaded.scenario.written();
    let mut folder = if run.interrupted { folder.for_unfinished()? } else { folder };
    let is_large = loaded.scenario.services.len() + loaded.scenario.components.len() > QUICK_PARTS_MAX;
    let has_report = !(args.no_report || is_large && interrupt::is_requested());
    let report =
        || if has_report { report(args, loaded, (results, explanation), &scenario) } else { (Files::new(), 0) };
    let ((report, skipped_images), data_files) = rayon::join(report, || data_files(run, summary));
    for (name, bytes) in data_files.into_iter().chain(report) {
        folder.write(&name, bytes)?;
    }
    let (skipped, export_gaps) = export::write(&mut folder, args, loaded, run, explanation.sample().described, stop)?;
    let timing = json!({ "seconds": seconds, "events_per_second": *events as f64 / seconds });
    folder.write_volatile("timing.json", &format!("{timing:#}\n"))?;
    let scenario = data_files::copy(data, scenario, |name, content| match name {
        // Reserve these file names for the scenario and the HTML report, so that a copied data file never takes them,
        // even if no report is written.
        "scenario.ron" | REPORT => Ok(None),
        name => folder.write_new(name, content),
    })?;
    folder.write("scenario.ron", gameday_store::format::marked_scenario(&scenario))?;
    let manifest = json!({
        "gameday": env!("CARGO_PKG_VERSION"),
        "scenario": results.scenario,
        "seed": results.seed,
        "replications": results.replications,
        "digest": format!("{:016x}", results.digest),
        "interrupted": run.interrupted,
        "pooled_latency": results.replications > 1,
    });
    let place = folder.place().to_owned();
    let report = has_report.then(|| place.join(REPORT));
    Ok(Written {
        files: folder.finish(manifest, &|text| console.warning(text))?,
        place,
        report,
        skipped,
        export_gaps,
        skipped_images,
    })
}

/// Builds the machine-readable result files, apart from the stored replications.
fn data_files(run: &Run, summary: &Value) -> Files {
    let mut texts = vec![
        ("summary.json".to_owned(), format!("{summary:#}\n")),
        ("summary.csv".to_owned(), reports::csv::summary(&run.results)),
    ];
    texts.extend(
        reports::csv::all_series(&run.results).into_iter().map(|(name, text)| (format!("series/{name}"), text)),
    );
    texts.extend(reports::csv::all_tables(&run.results));
    texts.into_iter().map(|(name, text)| (name, text.into_bytes())).collect()
}

/// Renders the HTML report and the charts. Also returns the number of PNG files that were skipped because of Ctrl-C.
/// `resolved` is the scenario with its defaults filled in.
fn report(
    args: &RunArgs,
    loaded: &Loaded,
    (stated, explanation): (&Results, &Results),
    resolved: &str,
) -> (Files, usize) {
    let charts = RunCharts::of(stated);
    // The override of `--rules` has absolute paths, which would make the page depend on its folder.
    let mut overrides = args.all_overrides();
    overrides.truncate(overrides.len() - usize::from(!args.rules.is_empty()));
    let scenario = shell_command::scenario_in_report(&args.file, &overrides);
    let page = || {
        let is_same = explanation.sample() == stated.sample();
        let own = (!is_same).then(|| RunCharts::of(explanation));
        let charts = own.as_ref().unwrap_or(&charts);
        reports::html::run(explanation, charts, (&loaded.text, resolved), (&super::command(args), &scenario))
    };
    let image =
        |plot: &Plot| (interrupt::waited() < GRACE).then(|| (format!("plots/{}.png", plot.name), reports::png(plot)));
    let (mut files, page): (Files, _) = rayon::join(|| charts.plots().par_iter().filter_map(image).collect(), page);
    let skipped = charts.plots().len() - files.len();
    files.extend(charts.plots().iter().map(|plot| (format!("plots/{}.svg", plot.name), plot.svg.clone().into_bytes())));
    files.push((REPORT.to_owned(), page.into_bytes()));
    (files, skipped)
}
