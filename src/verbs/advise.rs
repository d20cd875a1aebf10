//! `gameday advise`: ranks candidate changes by simulating them on identical traffic.
//!
//! The selection itself is in `scenarios::study`. This module sets its budget and prints the ranking.
#![allow(clippy::disallowed_types, reason = "the budget is wall-clock time; with --runs no metric depends on it")]

mod json;
mod text;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::Context;
use scenarios::study::{Factor, Request, Share, Store, Work};
use scenarios::text::{Code, Diagnostic, Diagnostics};

use crate::args::{AdviseArgs, Format};
use crate::command;
use crate::console::Console;
use crate::exit::Exit;
use crate::folder::{self, Kind};
use crate::interrupt;
use crate::progress::StudyReporter;
use crate::study::{Place, hand_over, stopped, threads};

/// The fraction of the budget that is planned for, because some changes make a run slower.
const PLANNED: f64 = 0.7;

pub(crate) fn advise(args: &AdviseArgs, console: &Console) -> anyhow::Result<Exit> {
    args.out.iter().try_for_each(|path| folder::check(path, Kind::Study))?;
    let (interrupted, threads) = (interrupt::listen()?, threads(args.threads)?);
    let prepared = request(args).and_then(|(mut request, own)| {
        let candidates = request.candidates(&own, interrupted)?;
        Ok((request, candidates))
    });
    let (request, candidates) = match prepared {
        Ok(prepared) => prepared,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    console.caveats(candidates.prepared.scenarios.first());
    let plan = candidates.prepared.plan.clone();
    let place = args.out.as_ref().map(|path| Place::begin(path, &plan, args.shard.is_some(), console)).transpose()?;
    let reporter = StudyReporter::new(args.progress, console.is_quiet());
    let (nowhere, over) = ((), AtomicBool::new(false));
    let work = Work {
        plan: &plan,
        scenarios: &[],
        store: place.as_ref().map_or(&nowhere as &dyn Store, |place| &place.cells),
        progress: &reporter,
        stop: &over,
        share: Share::ALL,
    };
    let (begun, budget) = (Instant::now(), args.budget.as_secs_f64());
    let runs = |enough: u64| {
        let affordable = PLANNED * threads.current_num_threads() as f64 * budget / begun.elapsed().as_secs_f64();
        args.runs.unwrap_or(enough.min(affordable as u64))
    };
    let limit = args.shard.is_none().then_some(args.budget);
    let found = interrupt::within(limit, &over, || threads.install(|| request.recommend(candidates, &work, &runs)));
    reporter.finish();
    if interrupted.load(Ordering::Relaxed) {
        return Ok(stopped(place.as_ref(), console));
    }
    let Some(recommendation) = found.context("cannot save a completed run")? else {
        console.note(&format!("a budget of {} is too short for one run; increase --budget", args.budget));
        return Ok(Exit::Failure);
    };
    let advice = &recommendation.advice;
    hand_over(&advice.results, &plan, place, console, || match args.format {
        Format::Json => console.result(&format!("{:#}\n", json::data(&recommendation))),
        Format::Human => console.result(&console.fit(|width, _| text::describe(&recommendation, width))),
    })?;
    if let Some(best) = advice.cures.first() {
        console.next(&command::suggested("run", &args.file, &[&args.overrides.set[..], &best.set].concat()));
    }
    Ok(Exit::Pass)
}

/// The study to run, and the user's own candidate changes.
fn request(args: &AdviseArgs) -> Result<(Request, Vec<Factor>), Diagnostics> {
    let mut request = Request::of_scenario(&args.file);
    request.command = command::command(std::slice::from_ref(&args.file));
    request.set.clone_from(&args.overrides.set);
    request.goal.clone_from(&args.goal);
    request.limits.clone_from(&args.subject_to);
    let factor =
        |text: &String| Factor::parse(text).map_err(|why| Diagnostic::new(Code::Override, "--vary", why).into());
    let own = args.vary.iter().map(factor).collect::<Result<_, Diagnostics>>()?;
    Ok((request, own))
}
