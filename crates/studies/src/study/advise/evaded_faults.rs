//! Detects candidate changes that only appear to help, because the injected fault no longer hits its targets or the
//! harm is postponed beyond the end of the run.

use sim_core::metric::{DEAD_LETTERS, STRIKES, VICTIMS};
use sim_core::metric_value::Metric;

use super::report::{Reason, Shift};
use super::runner::{Runner, mean};

/// The name of the queue metric for the mean number of messages that consumers hold or that await redelivery.
const HELD: &str = "unacknowledged";

/// Whether [`reasons`] needs `metric`.
pub(super) fn is_needed(metric: &Metric) -> bool {
    matches!(
        (metric.kind.as_str(), metric.name.as_str()),
        ("fault", STRIKES | VICTIMS) | ("component", DEAD_LETTERS | HELD)
    )
}

/// Returns the reasons why the candidate change at index `point` only appears to help: it avoids the injected fault or
/// postpones the harm.
pub(super) fn reasons(runner: &Runner<'_>, point: usize) -> Vec<Reason> {
    let metrics = &runner.configs.plan.metrics;
    let shift = |of: &Metric, name: &str| {
        let index = metrics
            .iter()
            .position(|other| other.kind == of.kind && other.subject == of.subject && other.name == name)?;
        let (before, after) = runner.paired(point, index);
        let name = metrics[index].label();
        let unit = metrics[index].unit.clone();
        Some(Shift { name, unit, before: mean(&before), after: mean(&after) })
    };
    let reason = |metric: &Metric| match metric.name.as_str() {
        VICTIMS => {
            let injections = shift(metric, STRIKES)?;
            let victims = shift(metric, VICTIMS)?;
            let misses = injections.after > 0.0 && victims.before > 0.0 && victims.after == 0.0;
            misses.then_some(Reason::ChangesTest("faults"))
        }
        DEAD_LETTERS => {
            let lost = shift(metric, DEAD_LETTERS)?;
            let held = shift(metric, HELD)?;
            let saved = lost.before - lost.after;
            // Check whether the messages saved from dead-lettering merely pile up unacknowledged. If N messages pile up
            // at a steady rate, the mean unacknowledged count rises by N/2. Treat a rise of more than N/4 as postponed
            // harm.
            let is_postponed = saved > lost.before / 2.0 && held.after - held.before > (saved / 4.0).max(1.0);
            is_postponed.then_some(Reason::PostponesHarm(held))
        }
        _ => None,
    };
    let leaks = runner.configs.differences[point].postponed_leak.clone().map(Reason::PostponesLeak);
    metrics.iter().filter(|metric| is_needed(metric)).filter_map(reason).chain(leaks).collect()
}
