//! `gameday availability`: estimates the availability of a scenario over a long period. See docs/guides/availability.md.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::{Context, bail};
use gameday_analysis::assessment::assess;
use gameday_analysis::availability::{Estimation, FULL_EFFORT, OVERLOADED, Targets};
use gameday_availability::{Effort, Estimate, Halt, Replay};
use gameday_loader::Loaded;
use gameday_loader::text::Diagnostics;
use reports::availability::Availability;
use serde_json::json;
use sim_core::condition::is_judged;
use sim_core::results::Verdict;

use crate::args::{AvailabilityArgs, Format};
use crate::console::Console;
use crate::exit::{Exit, Judgement};
use crate::interrupt::{self, Budget};
use crate::progress::StudyReporter;
use crate::{extension_file, shell_command, threads, trials};
use gameday_answers::availability::{Replays, Summariser};
use gameday_store::Cells;
use gameday_store::format::marked;
use gameday_store::results_folder::{Folder, Kind};
use gameday_store::stored_batches::StoredBatches;

/// The part of the wall-clock budget that is reserved for writing the results.
const RESERVED: Duration = Duration::from_millis(300);
const UNFINISHED: &str = "the command ended before it had checked the gaps and the unknowns of the scenario";
const PARTIAL: &str = "the command ended before the estimate was complete; repeat it with a larger --budget";

pub(crate) fn availability(args: &AvailabilityArgs, console: &Console) -> anyhow::Result<Exit> {
    interrupt::listen()?;
    let (loaded, overrides) = match load(args) {
        Ok(found) => found,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    console.caveats([&loaded]);
    let targets = Targets::new(&loaded.scenario, &loaded.inputs);
    let estimation =
        Estimation { scenario: &loaded.scenario, inputs: &loaded.inputs, targets: &targets, replication: 0 };

    let cells = begin(args)?;
    let place = cells.folder.place().to_owned();
    let threads = threads::pool(&args.execution.threads)?;
    let budget = Budget::new(Some(args.limit.budget));
    let reporter = StudyReporter::new(args.execution.progress, console.is_quiet()).within(Some(args.limit.budget));
    let batches = StoredBatches::new(&cells, &loaded, effort(args), &reporter);

    // The largest possible reserve is for the gaps, the unknowns and the replays.
    budget.reserve(Duration::MAX);
    let estimate = budget.watch(|stop| threads.install(|| estimation.estimate(effort(args), &batches, stop)));
    reporter.finish();
    batches.finish().with_context(|| format!("cannot write to {}", place.display()))?;
    let estimate = match estimate {
        Ok(estimate) => estimate,
        Err(Halt::Overloaded) => bail!(OVERLOADED),
        Err(Halt::Stopped) => return Ok(stopped(&place, console).unwrap_or(Exit::Failure)),
    };

    budget.reserve(RESERVED);
    if !loaded.inputs.open_unknowns(&loaded.scenario).is_empty() {
        console.note("Estimating again across the ranges of the unknowns");
    }
    let (mut result, replays) = budget.watch(|stop| threads.install(|| summarise(estimation, &estimate, stop)));
    result.guesses = loaded.guesses.len();

    let data = format!("{:#}\n", marked(json!(result)));
    match args.format {
        Format::Json => console.result(&data)?,
        Format::Human => {
            console.result(&console.fit(|width, color| reports::terminal::availability(&result, width, color)))?
        }
    }
    if !(result.stopped_early && cells.folder.has_complete_results()) {
        let mut folder = cells.folder;
        write_replays(&mut folder, &replays, &loaded, (&args.file, &overrides), console)?;
        write_report(folder, &result, &data, args, console)?;
        console.report(&place.join("report.html"));
        if let Some(file) = result.first_replay() {
            console.next(&shell_command::suggested("run", place.join(file), &[]));
        }
        if result.verdict == Verdict::Fail {
            let over = loaded.scenario.estimate_over.expect("`load` has set the period");
            console.next(&format!(
                "{} --over {over}",
                shell_command::suggested("advise", &args.file, &args.overrides.all())
            ));
        }
    }

    if result.stopped_early
        && let Some(interrupted) = stopped(&place, console)
    {
        return Ok(interrupted);
    }
    let judgement = Judgement::new(result.verdict, is_judged(&result.checks, &result.conditions));
    Ok(if args.no_fail { Exit::Pass } else { args.gate.exit(judgement, Exit::CheckFailed, console) })
}

/// Loads the scenario with its period, and also returns the overrides that load it without one.
fn load(args: &AvailabilityArgs) -> Result<(Loaded, Vec<String>), Diagnostics> {
    let mut overrides = args.overrides.all();
    overrides.extend(args.seed.setting());
    let template = gameday_analysis::Template::read(&args.file, &overrides)?;

    let period = args.over.or(template.scenario().estimate_over).map_or("1y".to_owned(), |period| period.to_string());
    let loaded = template.load(&[format!("estimate_over={period}")])?;
    overrides.extend(template.scenario().estimate_over.map(|_| "estimate_over=None".to_owned()));
    Ok((loaded, overrides))
}

fn effort(args: &AvailabilityArgs) -> Effort {
    match args.ci_width {
        Some(width) => Effort {
            precision: width.fraction(),
            for_precision: u64::MAX,
            for_clear_pass: u64::MAX,
            for_verdict: u64::MAX,
            ..FULL_EFFORT
        },
        None => FULL_EFFORT,
    }
}

/// Opens the results folder, which keeps the completed batches.
fn begin(args: &AvailabilityArgs) -> anyhow::Result<Cells> {
    let stem = args.overrides.selection.stem(&args.file);
    let place = args.out.clone().unwrap_or_else(|| Path::new("results").join(format!("{stem}-availability")));
    Cells::begin(&place, Kind::Availability)
}

fn summarise(estimation: Estimation<'_>, estimate: &Estimate<'_>, stop: &AtomicBool) -> (Availability, Replays) {
    let evidence = if estimate.is_partial { None } else { estimation.evidence(estimate, stop) };
    let is_unfinished = evidence.is_none();
    let reason = if estimate.is_partial { PARTIAL } else { UNFINISHED };
    let evidence = evidence.unwrap_or_else(|| estimation.unfinished_evidence(estimate, reason));

    let summariser = Summariser { estimation, estimate, stop, replays: Replays::new(), is_stopped: is_unfinished };
    summariser.summarise(&assess(&[&evidence]))
}

fn write_replays(
    folder: &mut Folder,
    replays: &Replays,
    loaded: &Loaded,
    (file, overrides): (&str, &[String]),
    console: &Console,
) -> anyhow::Result<()> {
    let load =
        |replay: &Replay| gameday_analysis::load(file, &[overrides, &replay.overrides(&loaded.scenario)].concat());

    for (name, cause, whole) in replays.values().flatten() {
        let mut replay = whole.clone();
        for placeholder in &whole.placeholders {
            let smaller = replay.without(placeholder);
            if load(&smaller).is_ok() {
                replay = smaller;
            }
        }

        let comment = format!("An example of the downtime from {cause}, as `gameday availability` found it.");
        match load(&replay) {
            Ok(changed) => folder.write(
                name,
                extension_file::text(&folder.place().join(name), (file, overrides), &changed.text, &comment)?,
            )?,
            Err(errors) => console
                .warning(&format!("{name} was not written, because it would be invalid: {}", errors.0[0].message)),
        }
    }
    Ok(())
}

fn write_report(
    mut folder: Folder,
    result: &Availability,
    data: &str,
    args: &AvailabilityArgs,
    console: &Console,
) -> anyhow::Result<()> {
    for plot in reports::plot::cause_plots(result) {
        folder.write(&format!("plots/{}.png", plot.name), reports::png(&plot))?;
        folder.write(&format!("plots/{}.svg", plot.name), plot.svg)?;
    }
    folder.write(
        "report.html",
        reports::html::availability(result, &shell_command::command(std::slice::from_ref(&args.file))),
    )?;
    folder.write("availability.json", data)?;
    folder.finish(Kind::Availability.manifest_with(result.stopped_early), &|text| console.warning(text))?;
    Ok(())
}

/// Says how to resume. Returns the exit code if the user interrupted the command.
fn stopped(place: &Path, console: &Console) -> Option<Exit> {
    console.warning(&trials::how_to_resume(place));
    interrupt::is_requested().then_some(Exit::Interrupted)
}
