//! `gameday search`: searches for fault schedules that violate a goal. See docs/guides/fault-search.md.
//!
//! The results folder stores the failing schedules, and the next search tries them first. A `finding-N.ron` file is
//! never overwritten, because the user may have edited it.

mod earlier_copies;

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Context;
use gameday_analysis::Progress;
use gameday_studies::driver::{Driver, Store};
use gameday_studies::study::Fingerprint;
use search::text::{FindingAnalysis, SearchReport, counted, page};
use search::{Finding, Goal, Limits, ScheduledFault, SearchedScenario, Strategy};
use serde_json::{Value, json};
use sim_core::SimDuration;
use sim_core::results::Verdict;

use crate::args::{Format, SearchArgs};
use crate::console::Console;
use crate::exit::Exit;
use crate::interrupt::{self, Budget};
use crate::progress::StudyReporter;
use crate::shell_command;
use crate::threads;
use gameday_store::Cells;
use gameday_store::format::marked;
use gameday_store::results_folder::{self, Folder, Kind};
use gameday_store::{Simulator, data_files};

/// The default limits on runs and wall-clock time, used if neither `--runs` nor `--budget` is given. The search ends at
/// whichever comes first.
const DEFAULT_LIMITS: (u64, SimDuration) = (300, SimDuration::from_secs(600));
/// The maximum number of extra simulations that are needed to analyse and report a failing schedule.
const REPORT_RUNS: u32 = 5;
/// The maximum number of failing fault schedules that a results folder stores for the next search.
const KNOWN_MAX: usize = 20;
const REPORT: &str = "report.html";

pub(crate) fn search(args: &SearchArgs, console: &Console) -> anyhow::Result<Exit> {
    crate::extension_file::check(args.save.as_deref())?;
    let interrupted = interrupt::listen()?;
    let threads = threads::pool(&args.execution.threads)?;
    let overrides: Vec<String> = args.overrides.all().into_iter().chain(args.seed.setting()).collect();
    let mut subject = match SearchedScenario::read(&args.file, &overrides, &args.expect) {
        Ok(subject) => subject,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    console.caveats([&subject.given]);
    let stem = args.overrides.selection.stem(&args.file);
    let place = args.out.clone().unwrap_or_else(|| Path::new("results").join(format!("{stem}-search")));
    let folder = Folder::begin(&place, Kind::Search)?;
    earlier_copies::rewrite(&folder, &args.file, &subject.given.inputs, console)?;
    let known = known(&folder, &subject, args)?;
    let cells = Cells { folder, simulator: Simulator::current() };
    let (runs, limit) = match (args.runs, args.budget) {
        (None, None) => (Some(DEFAULT_LIMITS.0), Some(DEFAULT_LIMITS.1)),
        given => given,
    };
    let reporter = StudyReporter::new(args.execution.progress, console.is_quiet()).within(limit);
    reporter.planned(runs.unwrap_or(0) as usize);
    let progress = Timed { reporter: &reporter, budget: Budget::new(limit), runs: AtomicU32::new(0) };
    let found = |goal: &Goal| {
        progress.reserve(REPORT_RUNS * threads.current_num_threads() as u32);
        reporter.note(&format!("goal violated: {}; shrinking the fault schedule", goal.words()))
    };
    let store: &dyn Store = if args.sharing.is_shared() { &cells } else { &() };
    let strategy = if args.guided { Strategy::Guided } else { Strategy::Random };
    let (explored, was_stopped) = progress.budget.watch(|stop| {
        let limits =
            Limits { runs: runs.unwrap_or(u64::MAX), driver: Driver::new(store, &progress, stop), found: &found };
        (threads.install(|| search::explore(&mut subject, &known, &limits, strategy)), stop.load(Ordering::Relaxed))
    });
    reporter.finish();
    let (outcome, scope) = explored.context("cannot save a completed run")?;
    progress.budget.reserve(Duration::ZERO);
    let analyse =
        |finding| progress.budget.watch(|stop| threads.install(|| FindingAnalysis::new(&subject, finding, stop)));
    let analysis = outcome.finding.as_ref().and_then(analyse);
    if outcome.finding.is_some() && analysis.is_none() && !interrupt::is_requested() {
        console.note("the budget ended before the finding was analysed; run its scenario to see the cause");
    } else if was_stopped && !interrupt::is_requested() {
        console.note(&format!("the budget ended after {}", counted(outcome.runs, "run")));
    }
    let is_analysed = analysis.is_some();
    let analysis = analysis.unwrap_or_default();
    let subject = &subject;
    let outcome = &outcome;
    let scope = &scope;
    let mut report = SearchReport { subject, outcome, scope, analysis, is_analysed, was_stopped, file: None };
    let kept = save(cells, &mut report, args, console);
    match args.format {
        Format::Json => console.result(&format!("{:#}\n", marked(report.data())))?,
        Format::Human => console.result(&console.fit(|width, _| report.text(width)))?,
    }
    kept?;
    console.report(&place.join(REPORT));
    match (&args.save, &outcome.finding) {
        (Some(path), Some(finding)) => {
            let comment = format!("`gameday search` found that these faults violate a goal: {}.", finding.goal.words());
            crate::extension_file::save(path, (&args.file, &overrides), &finding.text, &comment)?;
            console.note(&format!("Saved   {}", path.display()));
        }
        (Some(_), None) => console.warning("nothing was saved, because there is no finding"),
        (None, _) => {}
    }
    if interrupted.load(Ordering::Relaxed) {
        console.note("interrupted: the results are incomplete");
    }
    Ok(conclude(&report, &place, (args, &overrides), console))
}

/// Suggests the next command, and returns the exit code.
fn conclude(
    report: &SearchReport<'_>,
    place: &Path,
    (args, overrides): (&SearchArgs, &[String]),
    console: &Console,
) -> Exit {
    let outcome = report.outcome;
    if let Some(file) = &report.file {
        // Suggest the commands without `--set`. The saved scenario already contains the overrides, and applying them
        // again would undo its minimisation.
        for subcommand in ["run", "advise"] {
            console.next(&shell_command::suggested(subcommand, place.join(file), &[]));
        }
    } else if !outcome.missed.is_empty() {
        console.next(&shell_command::suggested("advise", &args.file, overrides));
    } else if outcome.tried.is_empty() && outcome.unjudged > 0 {
        console.next(&shell_command::suggested("run", &args.file, overrides));
    }
    let is_unfinished = !report.has_tested_faults() || outcome.unjudged + outcome.open > 0;
    match &outcome.finding {
        _ if interrupt::is_requested() => Exit::Interrupted,
        None if outcome.verdict(report.scope) != Verdict::Fail && is_unfinished => Exit::Failure,
        _ => args.gate.exit(outcome.verdict(report.scope), Exit::CheckFailed, console),
    }
}

/// A progress reporter that also counts runs, so that their mean duration can be used to reserve time for later runs.
struct Timed<'a> {
    reporter: &'a StudyReporter,
    budget: Budget,
    runs: AtomicU32,
}

impl Timed<'_> {
    /// Reserves enough of the time budget for `runs` more runs, based on the mean wall-clock time per run so far.
    fn reserve(&self, runs: u32) {
        self.budget.reserve(self.budget.spent() / self.runs.load(Ordering::Relaxed).max(1) * runs);
    }
}

impl Progress for Timed<'_> {
    fn advanced(&self, share: f64, events: u64) {
        self.runs.fetch_add(1, Ordering::Relaxed);
        self.reporter.advanced(share, events);
    }
}

/// Loads the failing fault schedules that earlier searches stored. In a sharded search, every shard uses the list as it
/// was when the first shard started.
fn known(folder: &Folder, subject: &SearchedScenario, args: &SearchArgs) -> anyhow::Result<Vec<Vec<ScheduledFault>>> {
    let of = args.sharing.is_shared().then(|| json!([Fingerprint::of(&subject.given), args.expect, args.runs]));
    let plan =
        results_folder::plan(folder.place()).filter(|plan| Some(&plan["of"]) == of.as_ref()).unwrap_or_else(|| {
            let known = results_folder::manifest(folder.place()).unwrap_or_default();
            json!({ "gameday": env!("CARGO_PKG_VERSION"), "of": of, "search": known["search"] })
        });
    let known = remembered(&plan, folder.place())?;
    let written = folder.write_now(results_folder::PLAN, format!("{:#}\n", marked(plan)));
    written.with_context(|| format!("cannot write to {}", folder.place().display()))?;
    Ok(known)
}

/// Parses the failing fault schedules stored in `kept`, the manifest or plan of the results folder `place`.
fn remembered(kept: &Value, place: &Path) -> anyhow::Result<Vec<Vec<ScheduledFault>>> {
    let schedules = serde_json::from_value(kept["search"].clone()).map(Option::unwrap_or_default);
    schedules.with_context(|| {
        format!("the fault schedules in {} are damaged; choose another folder with --out", place.display())
    })
}

/// Writes the results folder, including the finding's scenario file.
fn save(cells: Cells, report: &mut SearchReport<'_>, args: &SearchArgs, console: &Console) -> anyhow::Result<()> {
    let _turn = cells.lock_results()?;
    let mut folder = cells.folder;
    let place = folder.place().to_owned();
    let finding = report.outcome.finding.as_ref();
    // A schedule may have violated the goal so late in the search that no runs were left to confirm it. Store such a
    // schedule, so that the next search tries it first.
    let suspect =
        report.outcome.closest.iter().filter(|(.., measured)| finding.is_none() && measured.is_clearly_missed());
    let known = suspect
        .map(|(schedule, ..)| schedule.clone())
        .chain(remembered(&results_folder::manifest(&place).unwrap_or_default(), &place)?);
    let mut schedules = Vec::new();
    for schedule in finding.iter().flat_map(|found| [found.schedule.clone(), found.unshrunk.clone()]).chain(known) {
        if !schedules.contains(&schedule) && schedules.len() < KNOWN_MAX {
            schedules.push(schedule);
        }
    }
    if let Some(finding) = finding {
        // Copy the data files without overwriting any, because an earlier finding may use different data under the same
        // name.
        let files = data_files::read(&args.file, &report.subject.given)?;
        let text = data_files::copy(&files, scenario(report, finding, args), |name, content| match name {
            "manifest.json" | "search.json" | REPORT => Ok(None),
            name => add(&folder, name, content, |there| there == content),
        })?;
        let is_same = |there: &[u8]| body(&String::from_utf8_lossy(there)) == body(&text);
        let mut added = (1..).map(|number| add(&folder, &format!("finding-{number}.ron"), text.as_bytes(), is_same));
        report.file = added.find_map(Result::transpose).transpose()?;
    }
    let data = format!("{:#}\n", marked(report.data()));
    if !folder.has_already("search.json", &data) || !earlier_copies::is_marked(&folder) {
        folder.write("search.json", data)?;
        let command = shell_command::command(std::slice::from_ref(&args.file));
        let scenario = shell_command::scenario_in_report(&args.file, &args.overrides.all());
        folder.write(REPORT, page(report, &command, &scenario))?;
        folder.finish(
            json!({ "gameday": env!("CARGO_PKG_VERSION"), "search": schedules, (earlier_copies::MARKER): true }),
            &|text| console.warning(text),
        )?;
    }
    Ok(())
}

/// Writes a file that later searches never overwrite, and returns its name. Returns `None` if a file with that name has
/// different content.
fn add(folder: &Folder, name: &str, bytes: &[u8], is_same: impl Fn(&[u8]) -> bool) -> anyhow::Result<Option<String>> {
    let path = folder.place().join(name);
    if path.symlink_metadata().is_err() {
        folder.write_now(name, bytes).with_context(|| format!("cannot write {}", path.display()))?;
    } else if !fs::read(&path).is_ok_and(|there| is_same(&there)) {
        return Ok(None);
    }
    Ok(Some(name.to_owned()))
}

/// Returns a scenario's text without its leading comment.
fn body(text: &str) -> String {
    text.split_inclusive('\n').skip_while(|line| line.trim().is_empty() || line.starts_with("//")).collect()
}

/// Builds the text of `finding-N.ron`: the analysis of the failure as a comment, followed by the scenario that
/// reproduces it.
fn scenario(report: &SearchReport<'_>, finding: &Finding, args: &SearchArgs) -> String {
    let command = shell_command::command(std::slice::from_ref(&args.file));
    let opening = format!("Found by: {command}\n\n{}", report.analysis.text(116));
    let opening: String =
        opening.trim_end().lines().map(|line| format!("// {line}").trim_end().to_owned() + "\n").collect();
    opening + &body(&finding.text)
}
