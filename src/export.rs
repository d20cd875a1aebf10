//! Writes the formats of `run --export`. See docs/reference/output.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use clap::ValueEnum;
use gameday_analysis::run::Run;
use gameday_analysis::scraped_series;
use gameday_analysis::simulation::observe;
use gameday_engine::access_log::AccessLogObserver;
use gameday_engine::counters::Count;
use gameday_engine::spans::Spans;
use gameday_loader::Loaded;
use sim_core::results::Results;

use crate::args::{Export, RunArgs};
use gameday_store::results_folder::Folder;

pub(crate) use gameday_chaos_mesh::FILE as CHAOS_MESH_FILE;

/// How often an export that is in progress checks for Ctrl-C.
const POLL: Duration = Duration::from_millis(50);

/// The name and content of each of several files.
pub(crate) type Files = Vec<(String, Vec<u8>)>;

#[derive(Clone, Copy)]
struct Options {
    trace_every: u64,
    start_ns: u64,
    /// The index of the replication whose faults are exported, and the number by which the user knows it.
    index: u32,
    number: u32,
}

impl Export {
    /// Whether `--export-start` moves the times in this format.
    pub(crate) fn has_start(self) -> bool {
        matches!(self, Export::Openmetrics | Export::Grafana | Export::Otlp)
    }
}

/// Writes the `--export` formats to the results folder. Returns the formats that were skipped because of an
/// interruption, and a sentence about each part of the scenario that a format leaves out. `described` is the index of
/// the replication that the summary describes.
pub(crate) fn write(
    folder: &mut Folder,
    args: &RunArgs,
    loaded: &Arc<Loaded>,
    run: &Arc<Run>,
    described: u32,
    stop: &'static AtomicBool,
) -> anyhow::Result<(Vec<Export>, Vec<String>)> {
    let options = Options {
        trace_every: args.trace_every,
        start_ns: args.export_start.unwrap_or(reports::openmetrics::EPOCH as u64 * 1_000_000_000),
        // With `--replication`, the scenario has only that one.
        index: if args.replication.is_some() { 0 } else { described },
        number: described + 1,
    };

    let mut skipped = Vec::new();
    let mut gaps = Vec::new();
    for &export in Export::value_variants().iter().filter(|export| args.export.contains(export)) {
        let is_wanted = !run.interrupted && !stop.load(Ordering::Relaxed);
        let loaded = Arc::clone(loaded);
        let run = Arc::clone(run);
        let work = move || files(export, options, &loaded, &run.results, stop);
        match is_wanted.then(|| unless_stopped(stop, work)).flatten().flatten() {
            Some(exported) => {
                let (files, own_gaps) = exported?;
                for (name, bytes) in files {
                    folder.write(&name, bytes)?;
                }
                gaps.extend(own_gaps);
            }
            None => skipped.push(export),
        }
    }
    Ok((skipped, gaps))
}

/// Formats `exports` as the value of `--export`.
pub(crate) fn names(exports: &[Export]) -> String {
    let values = exports.iter().filter_map(ValueEnum::to_possible_value);
    values.map(|value| value.get_name().to_owned()).collect::<Vec<_>>().join(",")
}

/// Runs `work` on another thread, and stops waiting for it when `stop` is set. This keeps Ctrl-C responsive, as
/// formatting a large export takes many seconds.
fn unless_stopped<T: Send + 'static>(stop: &AtomicBool, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, result) = mpsc::channel();
    let worker = std::thread::Builder::new().stack_size(crate::threads::STACK_BYTES);
    let worker = worker.spawn(move || drop(sender.send(work()))).expect("the OS can start another thread");
    loop {
        match result.recv_timeout(POLL) {
            Ok(value) => return Some(value),
            Err(RecvTimeoutError::Timeout) if stop.load(Ordering::Relaxed) => return None,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => std::panic::resume_unwind(worker.join().err()?),
        }
    }
}

/// Builds the files of one export format with its gaps, or returns `None` if interrupted. If `results` lacks the
/// required data, a replication is run again to collect it.
fn files(
    export: Export,
    Options { trace_every, start_ns, index, number }: Options,
    Loaded { scenario, inputs, .. }: &Loaded,
    results: &Results,
    stop: &AtomicBool,
) -> Option<anyhow::Result<(Files, Vec<String>)>> {
    let file = |name: &str, text: String| (name.to_owned(), text.into_bytes());
    let start_s = start_ns as f64 / 1e9;
    let mut gaps = Vec::new();
    let files = match export {
        Export::Openmetrics => {
            let counters = observe(scenario, inputs, Count::new(scenario), stop)?.finish(scenario);
            let scraped = scraped_series(scenario, inputs, stop)?;
            let scraped: Vec<_> =
                scraped.iter().map(|series| (&*series.metric, &*series.labels, &*series.samples)).collect();
            vec![
                file("openmetrics.txt", reports::openmetrics::over_time_from(start_s, results, &counters, &scraped)),
                file("metrics.prom", reports::openmetrics::at_end(results, &counters)),
            ]
        }
        Export::Trace => {
            let traces = observe(scenario, inputs, Spans::new(scenario, trace_every), stop)?.finish();
            vec![file("trace.json", reports::trace::chrome(&traces, results.seed))]
        }
        Export::Otlp => {
            let traces = observe(scenario, inputs, Spans::new(scenario, trace_every), stop)?.finish();
            let export = reports::otlp::Export::new(&traces, results.seed, start_ns);
            vec![file("otlp/traces.jsonl", export.traces()), file("otlp/logs.jsonl", export.logs())]
        }
        Export::Grafana => {
            vec![file(
                "grafana-dashboard.json",
                reports::grafana::dashboard_from(start_s, results, scenario.step().as_secs_f64()),
            )]
        }
        Export::AccessLog => {
            let log = observe(scenario, inputs, AccessLogObserver::new(scenario), stop)?.finish();
            vec![file("access.jsonl", reports::access_log::text(&log))]
        }
        Export::ChaosMesh => {
            let title = format!("The faults of \"{}\", replication {number} of seed {}", scenario.name, results.seed);
            let manifest;
            (manifest, gaps) = gameday_chaos_mesh::manifest(&title, scenario, inputs, index, stop)?;
            vec![file(CHAOS_MESH_FILE, manifest)]
        }
        #[cfg(feature = "parquet")]
        Export::Parquet => match reports::parquet::files(results) {
            Ok(files) => files.into_iter().map(|(name, bytes)| (format!("parquet/{name}"), bytes)).collect(),
            Err(error) => return Some(Err(error.into())),
        },
        #[cfg(not(feature = "parquet"))]
        Export::Parquet => unreachable!("the arguments are rejected without the feature"),
    };
    Some(Ok((files, gaps)))
}
