//! `gameday run`: simulates a scenario, writes its results folder and prints the summary.
#![allow(clippy::disallowed_types, reason = "the wall clock is only for timing.json and for stopping after Ctrl-C")]

pub(super) mod ci;
mod files;
mod outage_exercise;
mod sampling;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use std::{io, slice};

use gameday_analysis::built_in;
use gameday_analysis::report::{self, Report, SampledReport};
use gameday_analysis::run::Run;
use gameday_answers::summary;
use gameday_loader::Loaded;
use gameday_loader::text::{Diagnostics, Source};
use reports::terminal;
use sim_core::condition::is_judged;
use sim_core::results::{Results, Score, Verdict};
use sim_core::sample::Sample;

use self::files::{Finished, Written};
use crate::args::{Export, Format, ProgressStyle, Repetitions, RunArgs, Threads};
use crate::console::Console;
use crate::exit::{Exit, FailOn, Judgement};
use crate::progress::{Reporter, StudyReporter};
use crate::{browser, export, interrupt, shell_command, threads};
use gameday_store::data_files;
use gameday_store::results_folder::{Folder, Kind};

pub(crate) fn run(args: &RunArgs, console: &Console) -> anyhow::Result<Exit> {
    ci::invalidate_junit(args.junit.as_deref())?;
    anyhow::ensure!(
        args.export_start.is_none() || args.export.iter().any(|export| export.has_start()),
        "--export-start needs --export openmetrics, grafana or otlp"
    );
    anyhow::ensure!(
        args.cap.is_none() || args.reps.and_then(Repetitions::times).is_none(),
        "--reps N is exact, so it takes no --cap; use --reps auto, or leave out one of them"
    );
    let loaded = load(&args.file, &args.all_overrides());
    let (seed, mut loaded) = match loaded.and_then(|all| Ok((all.scenario.seed, sampling::select(all, args)?))) {
        Ok(selected) => selected,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    if args.task {
        return outage_exercise::judge(loaded, args, console);
    }
    note_local_files(&args.file, &loaded, console);
    // Read the scenario's data files before simulating, because they may be edited during a long run.
    let data = data_files::read(&args.file, &loaded)?;
    let stop = interrupt::listen()?;
    // Check the output paths first, so that a long run does not end in a write error.
    let place = args.out.clone().unwrap_or_else(|| default_folder(args));
    let mut folder = Folder::begin(&place, Kind::Run)?;
    ci::check(args, &place)?;

    let begun = Instant::now();
    let SampledReport { mut run, assessment, mut explanation, events } =
        sampling::simulate((&loaded, seed), args, &mut folder, console, stop)?;
    let seconds = begun.elapsed().as_secs_f64();
    console.detail(&format!("{seconds:.2} s, {:.1} million events/s", events as f64 / seconds / 1e6));
    if args.reps == Some(Repetitions::Auto) {
        loaded.scenario.replications = loaded.scenario.replications.max(run.results.replications);
    }

    let is_unconfirmed = args.confirm_cause
        && (run.interrupted || !confirm(&loaded, [&mut explanation, &mut run.results], args, console, stop)?);
    let mut verdict = assessment.verdict();
    if loaded.scenario.has_scorecard() && !run.interrupted {
        let scores = score(&loaded, &run, args, console, stop)?;
        verdict = gameday_studies::scorecard::verdict(&loaded, &assessment, &scores);
        gameday_studies::scorecard::attach(&loaded, &mut explanation, scores.clone());
        gameday_studies::scorecard::attach(&loaded, &mut run.results, scores);
    }

    let mut summary = summary::object(&run);
    summary["sample"] = summary::sample_object(&assessment, &explanation);
    let finished =
        Finished { loaded: Arc::new(loaded), data, run: Arc::new(run), explanation, summary, seconds, events };
    let Finished { run, explanation, summary, .. } = &finished;
    // The summary comes first, because the charts take longer than a small run. If either fails, the other is still wanted.
    let printed = console.result(&match args.format {
        Format::Json => format!("{summary}\n"),
        Format::Human if console.is_verbose() => {
            console.fit(|width, color| terminal::summary(explanation, width, color))
        }
        Format::Human => console.fit(|width, color| terminal::brief(explanation, width, color)),
    });
    let written = files::write(folder, args, &finished, console, stop);
    let written_for_ci = ci::write(args, run, explanation);
    printed?;

    if assessment.needs_replications() && !run.interrupted && args.replication.is_none() {
        let remedy = if args.reps == Some(Repetitions::Auto) { "raise --cap" } else { "use --reps auto" };
        console.note(&format!("more replications may decide the verdict: {remedy}"));
    }
    if Path::new(&args.file).is_file() {
        note_experiments(args, console);
    }
    conclude(args, &finished, (&written?, &place), is_unconfirmed, console);
    written_for_ci?;
    if let Some(overload) = &run.overload {
        anyhow::bail!("{overload}; the metrics cover only the completed part of the run");
    }
    if run.interrupted {
        console.note("interrupted: the metrics cover only the completed part of the run");
    } else if stop.load(Ordering::Relaxed) {
        console.note("interrupted after the simulation: the metrics cover the whole run");
    } else if !is_unconfirmed {
        return Ok(exit(args, verdict, &run.results, console));
    }
    Ok(Exit::Interrupted)
}

/// Prints the location of the results, anything that is missing from them, and a suggested next command. `wanted` is
/// the output folder that the user requested.
fn conclude(
    args: &RunArgs,
    Finished { loaded, explanation, .. }: &Finished,
    (written, wanted): (&Written, &Path),
    is_unconfirmed: bool,
    console: &Console,
) {
    match &written.report {
        Some(page) => console.report(page),
        None => console.note(&format!("Results {}", written.place.display())),
    }
    if args.export.contains(&Export::ChaosMesh) && !written.skipped.contains(&Export::ChaosMesh) {
        let file = written.place.join(export::CHAOS_MESH_FILE);
        console.note(&format!("Staging {} (read its first lines before you apply it)", file.display()));
    }
    suggest_next(args, explanation, console);
    if gameday_api::needs_estimate(&loaded.scenario) && args.file != STANDARD_INPUT {
        let command = shell_command::suggested("availability", &args.file, &args.all_overrides());
        console.note(&format!("a run covers only the `duration`; for the long run, use `{command}`"));
    }
    if is_unconfirmed && !explanation.troubles.is_empty() {
        console.note("the triggers are inferred, because the runs that would confirm them did not complete");
    }
    for gap in &written.export_gaps {
        console.warning(gap);
    }
    if !written.skipped.is_empty() {
        console.warning(&format!("not exported, because the run was stopped: {}", export::names(&written.skipped)));
    }
    if written.report.is_none() && !args.no_report {
        console.warning("the report and its charts were not written, because the run was stopped");
    }
    if written.skipped_images > 0 {
        let count = written.skipped_images;
        console.warning(&format!("plots/ has {count} of the charts only as SVG, because the run was stopped"));
    }
    console.detail(&format!("wrote {} files to {}", written.files, written.place.display()));
    if written.place != wanted {
        console.note(&format!("the results of the last complete run remain in {}", wanted.display()));
    }
    if loaded.scenario.task.is_some() {
        console.note("the checks verify that the published outage is reproduced; use --task to test a fix");
    }
    if let Some(page) = written.report.as_ref().filter(|_| args.open)
        && let Err(error) = browser::open(page)
    {
        console.error(&error.context(format!("cannot open {}", page.display())));
    }
}

/// Returns the exit code of a completed run. With `--fail-on-inconclusive`, it also prints why an inconclusive run fails.
fn exit(args: &RunArgs, verdict: Verdict, results: &Results, console: &Console) -> Exit {
    let conditions = results.conditions();
    if args.gate.fail_on() == FailOn::AnythingButPass && verdict == Verdict::Inconclusive {
        for reason in reports::verdict::reasons(&results.checks, &conditions) {
            console.error(&anyhow::anyhow!("the run is inconclusive: {reason} (--fail-on-inconclusive)"));
        }
    }
    let judgement = Judgement::new(verdict, is_judged(&results.checks, &conditions));
    if args.no_fail { Exit::Pass } else { args.gate.exit(judgement, Exit::CheckFailed, console) }
}

/// Suggests how to fix the incidents of a run, if it had any, how to open their replication, and how to confirm their
/// triggers.
fn suggest_next(args: &RunArgs, explanation: &Results, console: &Console) {
    if args.file == STANDARD_INPUT {
        return;
    }

    let suggested = |subcommand| shell_command::suggested(subcommand, &args.file, &args.all_overrides());
    let with_replication = |number: u32| {
        let mut overrides = args.all_overrides();
        overrides.retain(|setting| !setting.starts_with("replications="));
        format!("{} --replication {number}", shell_command::suggested("run", &args.file, &overrides))
    };

    if !explanation.troubles.is_empty() || explanation.verdict() == Verdict::Fail {
        console.next(&suggested("advise"));
    }
    let Sample { replications, described, .. } = explanation.sample();
    if replications > 1 && (described > 0 || explanation.verdict() == Verdict::Fail) {
        console.note(&format!("Replay  {}", with_replication(described + 1)));
    }
    if !args.confirm_cause && explanation.troubles.iter().any(|incident| incident.trigger.is_some()) {
        let run = if described > 0 || args.reps.is_some() { with_replication(described + 1) } else { suggested("run") };
        console.note(&format!("Confirm {run} --confirm-cause"));
    }
}

/// Tests the trigger of each incident by counterfactual runs. Returns false if they were interrupted.
fn confirm(
    loaded: &Loaded,
    [explanation, stated]: [&mut Results; 2],
    args: &RunArgs,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<bool> {
    let reporter = StudyReporter::new(args.execution.progress, console.is_quiet());
    let confirm = |results: &mut Results| {
        gameday_studies::confirm::confirm(&loaded.scenario, &loaded.inputs, results, &reporter, stop)
    };
    let replication = |results: &Results| results.triggers.first().map(|attribution| attribution.replication);

    let is_complete = threads::pool(&args.execution.threads)?.install(|| {
        if replication(explanation) != replication(stated) {
            return confirm(explanation) && confirm(stated);
        }

        let is_complete = confirm(stated);
        explanation.set_triggers(&stated.triggers);
        is_complete
    });
    reporter.finish();
    Ok(is_complete)
}

/// Tells the user when a local file is used instead of a built-in scenario or data file of the same name.
fn note_local_files(name: &str, loaded: &Loaded, console: &Console) {
    if built_in::provides(name) {
        let local =
            built_in::DATA.iter().filter(|(file, _)| loaded.inputs.files.contains(*file) && Path::new(file).exists());
        local.for_each(|(file, _)| console.note(&format!("using the local {file} instead of the built-in file")));
    } else if built_in::text(name).is_some() {
        console.note(&format!("using the local file instead of the built-in scenario {name}"));
    }
}

/// The name that stands for standard input.
const STANDARD_INPUT: &str = "-";

fn load(file: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    match file {
        STANDARD_INPUT => gameday_analysis::load_from(&mut io::stdin().lock(), "standard input", overrides),
        file => gameday_analysis::load(file, overrides),
    }
}

/// Returns the default results folder, which is named after the scenario's file and the selection.
fn default_folder(args: &RunArgs) -> PathBuf {
    let file = if args.file == STANDARD_INPUT { "stdin" } else { &args.file };
    Path::new("results").join(args.overrides.selection.stem(file))
}

/// Tells the user if the scenario has experiments, and this run has none of them.
fn note_experiments(args: &RunArgs, console: &Console) {
    let Some(source) = built_in::read(&args.file).ok().filter(Source::is_composed) else { return };
    let Ok(source) = source.set_all(&args.overrides.all()) else { return };
    let first = source.combinations().remove(0).experiment;
    if let Some(name) = first.filter(|_| source.selection().experiment.is_none()) {
        let option = format!("--experiment {}", shell_command::quoted(&name));
        console
            .note(&format!("this run has none of the scenario's experiments: add `{option}`, or use `gameday test`"));
    }
}

/// Runs the scenario on `threads` threads (one per CPU by default), and shows its progress.
pub(super) fn simulate(
    loaded: &Loaded,
    threads: &Threads,
    progress: ProgressStyle,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<Report> {
    let threads = threads::pool(threads)?;
    let reporter = Reporter::new(progress, console.is_quiet(), loaded.scenario.replications);
    let report = threads.install(|| report::report(loaded, &reporter, stop));
    reporter.finish();
    Ok(report)
}

/// Runs the resilience scorecard. If it does not complete, prints a note and returns no scores.
fn score(
    loaded: &Loaded,
    run: &Run,
    args: &RunArgs,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<Vec<Score>> {
    let reporter = StudyReporter::new(args.execution.progress, console.is_quiet());
    let threads = threads::pool(&args.execution.threads)?;
    let scores = threads.install(|| gameday_studies::scorecard::score(loaded, &run.results, &reporter, stop));
    reporter.finish();
    if scores.is_none() {
        console.note("no scorecard: its runs were interrupted or exceeded the simulation size limit");
    }
    Ok(scores.unwrap_or_default())
}

/// The command that reproduces this run.
fn command(args: &RunArgs) -> String {
    shell_command::command(slice::from_ref(&args.file))
}
