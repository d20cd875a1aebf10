//! `gameday run`: simulates a scenario, writes its results folder and prints the summary.
#![allow(clippy::disallowed_types, reason = "only timing.json records wall-clock time")]

mod task;

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use anyhow::Context;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};
use reports::terminal;
use scenarios::run::Run;
use scenarios::text::Diagnostics;
use scenarios::{Loaded, built_in};
use serde_json::json;
use sim_core::results::{Score, Table, Verdict};

use crate::args::{Format, ProgressStyle, RunArgs};
use crate::command;
use crate::console::Console;
use crate::exit::Exit;
use crate::export;
use crate::folder::{Folder, Kind};
use crate::progress::{Reporter, StudyReporter};
use crate::stored::data::{self, DataFile};
use crate::{interrupt, opener, stored, study, summary};

pub(crate) fn run(args: &RunArgs, console: &Console) -> anyhow::Result<Exit> {
    let loaded = match load(&args.file, &args.all_overrides()) {
        Ok(loaded) => loaded,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    if args.task {
        return task::judge(loaded, args, console);
    }
    for unmeasured in scenarios::validate::unmeasured(&loaded.inputs) {
        console.note(&unmeasured.message);
    }
    note_local_files(&args.file, &loaded, console);
    // Read now, because they may be edited during a long run.
    let data = data::read(&args.file, &loaded)?;
    let stop = interrupt::listen()?;
    // Before the run, which may take long: what cannot be written then is known now.
    let place = args.out.clone().unwrap_or_else(|| default_place(&args.file));
    let folder = Folder::begin(&place, Kind::Run)?;
    let for_ci = args.junit.iter().chain(&args.github_summary);
    // A file among the results has no folder yet.
    let whole = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    for_ci.filter(|path| !whole(path).starts_with(whole(&place))).try_for_each(|path| check_writable(path))?;
    args.junit.as_deref().map_or(Ok(()), check_replaceable)?;
    let begun = Instant::now();
    let mut run = simulate(&loaded, args.threads, args.progress, console, stop)?;
    let seconds = begun.elapsed().as_secs_f64();
    console.detail(&format!("{seconds:.2} s, {:.1} million events/s", run.results.events as f64 / seconds / 1e6));
    let is_unconfirmed = args.confirm_cause && (run.interrupted || !confirm(&loaded, &mut run, args, console, stop)?);
    if loaded.scenario.scorecard && !run.interrupted {
        run.results.scorecard = score(&loaded, &run, args, console, stop)?;
    }
    if !loaded.guesses.is_empty() {
        let rows = loaded.guesses.iter().map(|guess| vec![guess.line.to_string(), guess.text.clone()]);
        run.results.tables.push(Table::new("guesses", "line,text", rows.collect()));
    }
    run.results.tables.extend(caveats(&loaded).into_iter().chain(calibration(&loaded)));
    let written = write_results(folder, args, &loaded, &data, &run, seconds, stop);
    let written_for_ci = write_for_ci(args, &run);
    match args.format {
        Format::Json => console.result(&format!("{}\n", summary::object(&run)))?,
        Format::Human => console.result(&console.fit(|width, color| terminal::summary(&run.results, width, color)))?,
    }
    let (written, files) = written?;
    let page = written.join("report.html");
    console.report(&page);
    suggest_next(args, &run, console);
    if is_unconfirmed && !run.results.troubles.is_empty() {
        console.note("the triggers are inferred, because the runs that would confirm them did not complete");
    }
    console.detail(&format!("wrote {files} files to {}", written.display()));
    if written != place {
        console.note(&format!("the results of the last complete run remain in {}", place.display()));
    }
    if loaded.scenario.task.is_some() {
        console.note("the checks verify that the published outage is reproduced; use --task to test a fix");
    }
    if args.open
        && let Err(error) = opener::open(&page)
    {
        console.error(&error.context(format!("cannot open {}", page.display())));
    }
    written_for_ci?;
    if let Some(overload) = &run.overload {
        anyhow::bail!("{overload}; the metrics cover only the completed part of the run");
    }
    if run.interrupted {
        console.note("interrupted: the metrics cover only the completed part of the run");
        return Ok(Exit::Interrupted);
    }
    if is_unconfirmed {
        return Ok(Exit::Interrupted);
    }
    let inconclusive = if args.fail_on_inconclusive { run.results.checked(Verdict::Inconclusive) } else { 0 };
    if inconclusive > 0 {
        let checks = run.results.checks.iter().filter(|check| check.verdict == Verdict::Inconclusive);
        for check in checks {
            let why = format!("the check `{} {}` is inconclusive: {}", check.figure, check.demand, check.reason);
            console.error(&anyhow::anyhow!("{why} (--fail-on-inconclusive)"));
        }
    }
    let is_mismatch = args.fail_on_inconclusive && loaded.scenario.contradicts_recording();
    if is_mismatch {
        console.error(&anyhow::anyhow!("the scenario does not match its recording (--fail-on-inconclusive)"));
    }
    let failed = run.results.checked(Verdict::Fail) + inconclusive + usize::from(is_mismatch);
    Ok(if failed > 0 && !args.no_fail { Exit::CheckFailed } else { Exit::Pass })
}

/// The table of the warnings that qualify the result, if there are any.
fn caveats(loaded: &Loaded) -> Option<Table> {
    let found = scenarios::validate::caveats(&loaded.scenario, &loaded.inputs).into_iter();
    let rows: Vec<_> = found.map(|one| vec![one.path, one.message, one.help.unwrap_or_default()]).collect();
    (!rows.is_empty()).then(|| Table::new("caveats", "path,message,help", rows))
}

/// The table with the verdict of calibration, if the scenario was calibrated.
fn calibration(loaded: &Loaded) -> Option<Table> {
    let calibration = loaded.scenario.calibration.as_ref()?;
    let row = vec![calibration.verdict.label().to_owned(), calibration.summary.clone()];
    Some(Table::new("calibration", "verdict,summary", vec![row]))
}

/// Suggests how to fix the incidents of a run, if it had any, and how to confirm their triggers.
fn suggest_next(args: &RunArgs, run: &Run, console: &Console) {
    if run.results.troubles.is_empty() || args.file == STANDARD_INPUT {
        return;
    }
    let suggested = |subcommand| command::suggested(subcommand, &args.file, &args.all_overrides());
    console.next(&suggested("advise"));
    if !args.confirm_cause && run.results.troubles.iter().any(|incident| incident.trigger.is_some()) {
        console.note(&format!("Confirm {} --confirm-cause", suggested("run")));
    }
}

/// Tests the trigger of each incident by counterfactual runs. Returns false if they were interrupted.
fn confirm(
    loaded: &Loaded,
    run: &mut Run,
    args: &RunArgs,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<bool> {
    let reporter = StudyReporter::new(args.progress, console.is_quiet());
    let confirm = || scenarios::confirm::confirm(&loaded.scenario, &loaded.inputs, &mut run.results, &reporter, stop);
    let is_complete = study::threads(args.threads)?.install(confirm);
    reporter.finish();
    Ok(is_complete)
}

/// Reports local files that take the place of built-in ones.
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
        STANDARD_INPUT => scenarios::load_from(&mut io::stdin().lock(), "standard input", overrides),
        file => scenarios::load(file, overrides),
    }
}

/// Writes what CI systems read: the checks as JUnit XML, a summary in Markdown.
fn write_for_ci(args: &RunArgs, run: &Run) -> anyhow::Result<()> {
    if let Some(path) = &args.junit {
        let text = if args.fail_on_inconclusive { reports::junit::strict_text } else { reports::junit::text };
        let xml = text(&run.results, !run.interrupted);
        fs::write(path, xml).with_context(|| format!("cannot write {}", path.display()))?;
    }
    if let Some(path) = &args.github_summary {
        let text = reports::markdown::summary(&run.results, &command(args));
        let file = File::options().create(true).append(true).open(path);
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Fails if there is a file at `path` that is no report of checks: it would be lost.
fn check_replaceable(path: &Path) -> anyhow::Result<()> {
    let mut begins = Vec::new();
    if path.is_file() {
        File::open(path)?.take(5).read_to_end(&mut begins)?;
    }
    let is_ours = begins.is_empty() || begins == b"<?xml";
    anyhow::ensure!(is_ours, "{} exists and is not a JUnit report; choose another file", path.display());
    Ok(())
}

/// Fails if the file at `path` cannot be written; leaves it as it is.
fn check_writable(path: &Path) -> anyhow::Result<()> {
    let is_new = !path.exists();
    // A pipe is read to its end once it has been opened.
    if !is_new && !path.is_file() {
        return Ok(());
    }
    let opened = File::options().create(true).append(true).open(path);
    opened
        .and_then(|_| if is_new { fs::remove_file(path) } else { Ok(()) })
        .with_context(|| format!("cannot write {}", path.display()))
}

/// `results/` and the scenario's file name without its ending.
fn default_place(file: &str) -> PathBuf {
    let name = if file == STANDARD_INPUT { "stdin".as_ref() } else { Path::new(file).file_stem().unwrap_or_default() };
    Path::new("results").join(name)
}

/// Runs the scenario on as many threads as asked for.
pub(super) fn simulate(
    loaded: &Loaded,
    threads: Option<NonZeroUsize>,
    progress: ProgressStyle,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<Run> {
    let threads = rayon::ThreadPoolBuilder::new().num_threads(threads.map_or(0, usize::from)).build();
    let threads = threads.context("cannot start threads")?;
    let reporter = Reporter::new(progress, console.is_quiet(), loaded.scenario.replications);
    let run = threads.install(|| scenarios::run::run(&loaded.scenario, &loaded.inputs, &reporter, stop));
    reporter.finish();
    Ok(run)
}

/// Tries the system by the principles of resilience; nothing if that was interrupted, which is said.
fn score(
    loaded: &Loaded,
    run: &Run,
    args: &RunArgs,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<Vec<Score>> {
    let reporter = StudyReporter::new(args.progress, console.is_quiet());
    let threads = study::threads(args.threads)?;
    let scores = threads.install(|| scenarios::scorecard::score(loaded, &run.results, &reporter, stop));
    reporter.finish();
    if scores.is_none() {
        console.note("no scorecard: its runs were interrupted or exceeded the simulation size limit");
    }
    Ok(scores.unwrap_or_default())
}

/// Writes the results folder, and says where it is and how many files it has; all but timing.json depends on
/// file and seed alone.
fn write_results(
    folder: Folder,
    args: &RunArgs,
    loaded: &Loaded,
    data: &[DataFile],
    run: &Run,
    seconds: f64,
    stop: &AtomicBool,
) -> anyhow::Result<(PathBuf, usize)> {
    let results = &run.results;
    let scenario = loaded.scenario.written();
    let mut folder = if run.interrupted { folder.for_unfinished()? } else { folder };
    folder.write("summary.json", pretty(&summary::object(run)))?;
    folder.write("summary.csv", reports::csv::summary(results))?;
    for (name, series) in reports::csv::all_series(results) {
        folder.write(&format!("series/{name}"), series)?;
    }
    for (name, table) in reports::csv::all_tables(results) {
        folder.write(&name, table)?;
    }
    let plots = reports::plots(results);
    let images: Vec<Vec<u8>> = plots.par_iter().map(reports::png).collect();
    for (plot, image) in plots.iter().zip(images) {
        folder.write(&format!("plots/{}.svg", plot.name), &plot.svg)?;
        folder.write(&format!("plots/{}.png", plot.name), image)?;
    }
    folder.write("report.html", reports::html::report(results, &loaded.text, &scenario, &command(args)))?;
    for (name, cell) in study::of_run(loaded, run) {
        folder.write(&name, cell)?;
    }
    if !run.interrupted {
        export::write(&mut folder, &args.export, args.trace_every, loaded, results, stop)?;
    }
    let events_per_second = results.events as f64 / seconds;
    folder.write("timing.json", pretty(&json!({ "seconds": seconds, "events_per_second": events_per_second })))?;
    let scenario = data::copy(data, scenario, |name, content| match name {
        "scenario.ron" => Ok(None),
        name => folder.write_new(name, content),
    })?;
    folder.write("scenario.ron", stored::marked_scenario(&scenario))?;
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
    Ok((place, folder.finish(manifest)?))
}

/// The command that yields the same figures again.
fn command(args: &RunArgs) -> String {
    command::command(slice::from_ref(&args.file))
}

fn pretty(value: &serde_json::Value) -> String {
    format!("{value:#}\n")
}
