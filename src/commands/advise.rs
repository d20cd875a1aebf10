//! `gameday advise`: ranks candidate changes by simulating them on identical traffic.
//!
//! The ranking algorithm is in `gameday_studies::study`. This module sets its budget and prints the ranking.

mod over;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use gameday_answers::advise::{answer, json, text};
use gameday_loader::text::{Code, Diagnostic, Diagnostics};
use gameday_studies::driver::{Driver, Store};
use gameday_studies::study::{Factor, Request, Share, Work};
use rayon::ThreadPool;

use crate::args::{AdviseArgs, Format};
use crate::console::Console;
use crate::exit::{Exit, FailOn};
use crate::interrupt::{self, Budget};
use crate::progress::StudyReporter;
use crate::study::{StudyFolder, save_and_print, stopped};
use crate::{extension_file, shell_command, threads};
use gameday_store::results_folder::{self, Kind};

/// Runs are planned to fill only this fraction of the remaining time, because some candidate changes make a run slower.
const PLANNED: f64 = 0.8;
/// The fraction of the budget that is set aside for ranking the changes and writing the results.
const RESERVED: f64 = 0.03;

pub(crate) fn advise(args: &AdviseArgs, console: &Console) -> anyhow::Result<Exit> {
    args.out.iter().try_for_each(|path| results_folder::check(path, Kind::Study))?;
    extension_file::check(args.save.as_deref())?;
    interrupt::listen()?;
    let threads = threads::pool(&args.execution.threads)?;
    let budget = Budget::new((!args.sharing.is_shared()).then_some(args.limit.budget));
    budget.reserve(Duration::from_secs_f64(RESERVED * args.limit.budget.as_secs_f64()));
    budget.watch(|stop| match args.over {
        Some(period) => threads.install(|| over::advise(args, period, console, stop)),
        None => advise_until(args, console, &threads, &budget, stop),
    })
}

fn advise_until(
    args: &AdviseArgs,
    console: &Console,
    threads: &ThreadPool,
    budget: &Budget,
    over: &AtomicBool,
) -> anyhow::Result<Exit> {
    let prepared = request(args).and_then(|(mut request, own)| {
        let candidates = threads.install(|| request.candidates(&own, over))?;
        Ok((request, candidates))
    });
    let (request, candidates) = match prepared {
        Ok(prepared) => prepared,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    console.caveats([candidates.baseline()]);
    // Return early if preparation was interrupted or ran out of time, so that the incomplete plan does not overwrite
    // the one in the results folder.
    if over.load(Ordering::Relaxed) {
        return Ok(without_baseline(args, None, console));
    }
    let plan = candidates.plan().clone();
    let place =
        args.out.as_ref().map(|path| StudyFolder::begin(path, &plan, args.sharing.is_shared(), console)).transpose()?;
    let reporter = StudyReporter::new(args.execution.progress, console.is_quiet());
    let store = place.as_ref().map_or(&() as &dyn Store, |place| &place.cells);
    let work = Work { plan: &plan, driver: Driver::new(store, &reporter, over), share: Share::ALL };
    let pace = Pace { budget, threads: threads.current_num_threads(), begun: budget.spent(), first: OnceLock::new() };
    let runs = |default: u64, spent: u64| args.runs.unwrap_or_else(|| default.min(pace.affordable(spent)));
    let found = threads.install(|| request.recommend(candidates, &work, &runs));
    reporter.finish();
    let Some(recommendation) = found.context("cannot save a completed run")? else {
        return Ok(without_baseline(args, place.as_ref(), console));
    };
    let advice = &recommendation.advice;
    let addition =
        answer::addition(&recommendation, &shell_command::scenario_in_report(&args.file, &args.overrides.all()));
    let exit =
        save_and_print(&advice.results, (&recommendation.plan, addition), place, console, || match args.format {
            Format::Json => console.result(&format!("{:#}\n", json::data(&recommendation))),
            Format::Human => console.result(&console.fit(|width, _| text::describe(&recommendation, width))),
        })?;
    let outcome = recommendation.outcome();
    if let Some(best) = advice.cures.first().filter(|_| outcome.is_acceptable) {
        let overrides = [args.overrides.all(), best.set.clone()].concat();
        if let Some(path) = &args.save {
            let changed = gameday_analysis::load(&args.file, &overrides)?.text;
            extension_file::save(
                path,
                (&args.file, &overrides),
                &changed,
                "The change that `gameday advise` ranked first.",
            )?;
            console.note(&format!("Saved   {}", path.display()));
            if outcome.verdict != sim_core::results::Verdict::Pass {
                console.warning("the saved change is not shown to pass; decide it with `gameday test`");
            }
        }
        let command = shell_command::suggested("run", &args.file, &overrides);
        console
            .next(&outcome.run_replications.iter().fold(command, |command, reps| format!("{command} --reps {reps}")));
    } else if args.save.is_some() {
        console.warning("nothing was saved, because there is no change to recommend");
    }
    Ok(match exit {
        Exit::Pass => FailOn::Nothing.or_strict(args.fail_on_inconclusive).exit(outcome.verdict, Exit::CheckFailed),
        interrupted => interrupted,
    })
}

/// Reports that Ctrl-C or the time budget stopped `advise` before it had simulated the baseline, and returns the exit
/// code.
fn without_baseline(args: &AdviseArgs, place: Option<&StudyFolder>, console: &Console) -> Exit {
    if interrupt::is_requested() {
        return stopped(place, console);
    }
    console.error(&anyhow::anyhow!(
        "a budget of {} is too short to simulate the baseline, so no change was tested; increase --budget",
        args.limit.budget
    ));
    Exit::Failure
}

/// Estimates how many runs fit into a budget. Times count from the start of the process.
struct Pace<'a> {
    budget: &'a Budget,
    threads: usize,
    /// The start time of the first run, which diagnoses the unchanged scenario.
    begun: Duration,
    /// The end time of the first run.
    first: OnceLock<Duration>,
}

impl Pace<'_> {
    /// Estimates the total number of runs that fit in the time budget, including the `spent` runs that are already
    /// done.
    fn affordable(&self, spent: u64) -> u64 {
        let now = self.budget.spent();
        let first = *self.first.get_or_init(|| now);
        // Until each thread has had a few runs, estimate runs per second from the duration of the very first run, which
        // diagnosed the unchanged scenario. The measured rate would be misleading, because the first few runs leave
        // threads idle and overlap with that diagnosis.
        let per_second = match spent < 4 * self.threads as u64 {
            true => self.threads as f64 / (first - self.begun).as_secs_f64(),
            false => spent as f64 / (now - first).as_secs_f64(),
        };
        spent.saturating_add((PLANNED * per_second * self.budget.left().as_secs_f64()) as u64)
    }
}

/// Builds the study request from the arguments, and parses the candidate changes given with `--vary`.
fn request(args: &AdviseArgs) -> Result<(Request, Vec<Factor>), Diagnostics> {
    let mut request = Request::of_scenario(&args.file);
    request.command = shell_command::command(std::slice::from_ref(&args.file));
    request.set = args.overrides.all();
    request.goal.clone_from(&args.goal);
    request.limits.clone_from(&args.subject_to);
    let factor =
        |text: &String| Factor::parse(text).map_err(|why| Diagnostic::new(Code::Override, "--vary", why).into());
    let own = args.vary.iter().map(factor).collect::<Result<_, Diagnostics>>()?;
    Ok((request, own))
}
