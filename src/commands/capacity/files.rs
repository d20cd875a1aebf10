//! Writes the results folder of `capacity`: its data, chart and report.

use gameday_capacity::{Capacity, Question};
use gameday_loader::schema::{Expect, Scenario};
use reports::capacity::{Curve, LoadPoint};

use crate::args::CapacityArgs;
use crate::console::Console;
use crate::shell_command;
use gameday_capacity::text::CapacitySummary;
use gameday_store::Cells;
use gameday_store::results_folder::Kind;

const DATA: &str = "capacity.json";

pub(super) fn write(
    cells: Cells,
    (question, capacity): (&Question, &Capacity),
    summary: &CapacitySummary,
    data: &str,
    args: &CapacityArgs,
    console: &Console,
) -> anyhow::Result<()> {
    let _turn = cells.lock_results()?;
    let mut folder = cells.folder;
    if args.trials.sharing.is_shared() && folder.has_already(DATA, data) {
        return Ok(());
    }
    let curve = curve(&question.loaded().scenario, capacity, args.workload.as_deref());
    if let Some(plot) = curve.plot() {
        folder.write(&format!("plots/{}.png", plot.name), reports::png(&plot))?;
        folder.write(&format!("plots/{}.svg", plot.name), plot.svg)?;
    }
    let answer = summary.answer(capacity, &shell_command::scenario_in_report(&args.file, &args.overrides.all()));
    let command = shell_command::command(std::slice::from_ref(&args.file));
    folder.write(
        "report.html",
        reports::html::capacity_with(&capacity.scenario, &answer, &summary.sentences(), &curve, &command),
    )?;
    folder.write(DATA, data)?;
    folder.finish(Kind::Capacity.manifest_with(capacity.stopped_early), &|text| console.warning(text))?;
    Ok(())
}

fn curve(scenario: &Scenario, capacity: &Capacity, workload: Option<&str>) -> Curve {
    let mut curve = Curve::default();
    let point = |point: &gameday_capacity::CurvePoint| {
        LoadPoint::new(point.rate, point.good_share, (point.p50_ms, point.p99_ms))
    };
    curve.points = capacity.curve.iter().map(point).collect();
    (curve.today, curve.limit) = (capacity.rate, capacity.max_rate);
    curve.recovery_limit = capacity.recovery.as_ref().map(|recovery| recovery.max_rate);
    let is_own = |check: &&Expect| check.slo.as_deref().is_some_and(|name| workload.is_none_or(|own| own == name));
    let slo = scenario.expect.iter().find(is_own);
    let of_latency = |check: &Expect| check.below.as_ref().filter(|_| check.metric.is_some())?.in_unit("ms").ok();
    let is_latency =
        |check: &&Expect| check.metric.as_deref().is_some_and(|name| name.ends_with("p99") || name.ends_with("p50"));
    curve.latency_ms = slo.and_then(|slo| slo.within).map(|within| 1e3 * within.as_secs_f64());
    curve.latency_ms = curve.latency_ms.or_else(|| scenario.expect.iter().filter(is_latency).find_map(of_latency));
    curve.good_share = slo.and_then(|slo| slo.good).map(|good| 100.0 * good.fraction());
    curve
}
