//! `gameday advise --over`: ranks changes by the downtime that they save in a period, and by their cost.

use std::sync::atomic::{AtomicBool, Ordering};

use gameday_analysis::Template;
use gameday_availability::Indicator;
use gameday_loader::layout::Layout;
use gameday_studies::study::{EstimatedDesign, Ladder, next_nine};
use reports::availability::{Cost, Design, NextNine, Origin};
use serde_json::json;
use sim_core::SimDuration;
use sim_core::results::Verdict;

use crate::args::{AdviseArgs, Format};
use crate::console::Console;
use crate::exit::{Exit, FailOn};
use crate::progress::StudyReporter;
use crate::{extension_file, interrupt, shell_command};
use gameday_store::format::marked;

pub(super) fn advise(
    args: &AdviseArgs,
    period: SimDuration,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<Exit> {
    let reporter = StudyReporter::new(args.execution.progress, console.is_quiet());
    let found = super::request(args).and_then(|(_, own)| {
        let template =
            Template::read(&args.file, &[args.overrides.all(), vec![format!("estimate_over={period}")]].concat())?;
        console.caveats([&template.load(&[])?]);
        next_nine(&template, &own, &reporter, stop)
    });
    reporter.finish();
    let ladder = match found {
        Ok(Some(ladder)) => ladder,
        Ok(None) => return Ok(super::without_baseline(args, None, console)),
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };

    let result = summarise(&ladder, period, stop.load(Ordering::Relaxed));
    match args.format {
        Format::Json => console.result(&format!("{:#}\n", marked(json!(result))))?,
        Format::Human => {
            console.result(&console.fit(|width, color| reports::terminal::next_nine(&result, width, color)))?
        }
    }
    if result.stopped_early {
        console.warning("the search ended early, so a better or cheaper set may exist");
    }
    recommend(args, &result, period, console)?;

    if interrupt::is_requested() {
        return Ok(Exit::Interrupted);
    }
    Ok(FailOn::Nothing.or_strict(args.fail_on_inconclusive).exit(result.verdict(), Exit::CheckFailed))
}

/// Saves the best design if that was asked for, and suggests the command that estimates it.
fn recommend(args: &AdviseArgs, result: &NextNine, period: SimDuration, console: &Console) -> anyhow::Result<()> {
    let Some(best) = result.best.as_ref().or(result.steps.first()) else {
        if args.save.is_some() {
            console.warning("nothing was saved, because there is no change to recommend");
        }
        return Ok(());
    };

    let overrides = [args.overrides.all(), best.set.clone()].concat();
    if let Some(path) = &args.save {
        let changed = gameday_analysis::load(&args.file, &overrides)?.text;
        extension_file::save(
            path,
            (&args.file, &overrides),
            &changed,
            "The changes that `gameday advise --over` chose.",
        )?;
        console.note(&format!("Saved   {}", path.display()));
    }
    console.next(&format!("{} --over {period}", shell_command::suggested("availability", &args.file, &overrides)));
    Ok(())
}

fn summarise(ladder: &Ladder, period: SimDuration, stopped_early: bool) -> NextNine {
    let base = &ladder.without_change;
    let scenario = &base.loaded.scenario;
    let minutes = period.as_secs_f64() / 60.0;
    let subject = match base.measure.indicators[..] {
        [Indicator::Requests(id, _)] => scenario.workloads.keys()[usize::from(id.0)].clone(),
        [Indicator::Leader(group)] => format!("the leader of {}", Layout::of(scenario).consensus_group(group).0),
        _ => "all requests".to_owned(),
    };

    NextNine {
        scenario: scenario.name.clone(),
        over_s: period.as_secs_f64(),
        subject,
        error_budget_min: base.measure.limits.iter().copied().reduce(f64::min).map(|limit| limit * minutes),
        without_change: design(base, minutes),
        steps: ladder.steps.iter().map(|step| design(step, minutes)).collect(),
        best: ladder.best.as_ref().map(|best| design(best, minutes)),
        useless: if stopped_early { Vec::new() } else { ladder.useless.clone() },
        lossy: ladder.lossy.clone(),
        tried: ladder.tried,
        stopped_early,
    }
}

fn design(design: &EstimatedDesign, minutes: f64) -> Design {
    let scenario = &design.loaded.scenario;
    let top_cause = design.top_cause.clone().map(|top| match top.origin {
        Some((cause, at)) => (format!("{}: {}", top.name, Origin { cause, at }.description()), top.share),
        None => (top.name, top.share),
    });

    Design {
        changes: design.changes.iter().map(|change| change.label.clone()).collect(),
        set: design.settings(),
        verdict: design.verdict,
        reason: (design.verdict != Verdict::Pass)
            .then(|| reports::availability::reasons(&design.checks, &design.conditions))
            .flatten(),
        availability: 1.0 - design.unavailability,
        downtime_min: design.unavailability * minutes,
        cost: Cost::of(design.cost, scenario.has_prices(), !scenario.nodes.is_empty()),
        top_cause,
        loses_data: design.loses_data,
        repeats_calls: design.repeats_calls,
        has_other_costs: design.has_other_costs,
    }
}
