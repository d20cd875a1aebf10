//! `gameday run --task`: checks whether a modified outage scenario meets its SLO within its replica budget.
//!
//! It prints a verdict and writes no results folder. See docs/guides/outages.md.

use gameday_analysis::report::Report;
use gameday_loader::Loaded;
use gameday_loader::schema::Task;
use gameday_studies::task::{Attempt, SEEDS, Score};
use serde_json::json;
use sim_core::results::Verdict;

use crate::args::{Format, RunArgs};
use crate::console::Console;
use crate::exit::{Exit, FailOn};
use crate::{interrupt, shell_command};

pub(super) fn judge(loaded: Loaded, args: &RunArgs, console: &Console) -> anyhow::Result<Exit> {
    let attempt = match Attempt::new(loaded, &args.file) {
        Ok(attempt) => attempt,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    let stop = interrupt::listen()?;
    let mut scores = Vec::new();
    for seed in SEEDS {
        let Report { run, assessment, .. } =
            super::simulate(&attempt.on(seed), &args.execution.threads, args.execution.progress, console, stop)?;
        if let Some(overload) = &run.overload {
            anyhow::bail!("{overload}; the task was not evaluated");
        }
        if run.interrupted {
            console.note("interrupted: the task was not evaluated");
            return Ok(Exit::Interrupted);
        }
        let failed = assessment.conditions().iter().filter(|condition| condition.verdict == Verdict::Fail);
        failed.for_each(|condition| console.note(&format!("seed {seed}: {}", condition.message)));
        scores.push(attempt.score_with(&run.results, assessment.conditions()));
    }
    let task = &attempt.task;
    let is_fixed = scores.iter().all(Score::is_fixed);
    let verdict = if is_fixed { Verdict::Pass } else { Verdict::Fail };
    console.result(&match args.format {
        Format::Json => {
            let task = json!({ "of": task.of, "good_share": task.good.fraction(), "servers": task.servers });
            format!("{}\n", json!({ "task": task, "seeds": scores, "mended": is_fixed, "verdict": verdict }))
        }
        Format::Human => format!("{}\n{}\n", table(task, &scores), if is_fixed { "Fixed." } else { "Not fixed." }),
    })?;
    if !is_fixed {
        let copy = format!("gameday new {} --out mine.ron", shell_command::quoted(&task.of));
        console.note(&format!("try a fix with --set, or edit a copy (`{copy}`)"));
        if args.file != super::STANDARD_INPUT {
            console.note("run it without --task to see the incident and its root cause");
            console.next(&shell_command::suggested("run", &args.file, &args.all_overrides()));
        }
    }
    Ok(if args.no_fail { FailOn::Nothing } else { FailOn::Failure }.exit(verdict, Exit::CheckFailed))
}

fn table(Task { of, good, servers }: &Task, scores: &[Score]) -> String {
    let mut text = format!("Task {of}: at least {good} good requests, with at most {servers} replicas on average.\n\n");
    text.push_str("seed  good requests  replicas  result\n");
    for score in scores {
        let verdict = match (score.served, score.within_budget) {
            (true, true) => "pass",
            (true, false) => "too many replicas",
            (false, _) if score.good_share >= good.fraction() => "lasting harm",
            (false, true) => "too few good requests",
            (false, false) => "too few good requests, too many replicas",
        };
        text.push_str(&format!(
            "{:4}  {:12.2}%  {:8.1}  {verdict}\n",
            score.seed,
            100.0 * score.good_share,
            score.servers
        ));
    }
    text
}
