//! Measures how much slower a fault made its target service, as seen by the service's callers.
//!
//! It compares the mean latency of successful calls during the injections with that in the minute before each. Only
//! whole sampling intervals count, so a shorter fault is not measured. Neither is one that starts with the run.

use gameday_engine::measure::StepMetrics;
use gameday_engine::measure::chaos::AROUND;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Fault, Target};
use models::chaos::Slowdown;
use sim_core::metric;
use sim_core::metric_value::MetricValue;

use super::Replication;

/// If more than this fraction of the calls fails during a fault, the successful ones understate its slowdown.
const FAILED_MAX: f64 = 0.01;

/// The effect of a `Slow`, `CpuStress`, `DiskStress` or `Latency` fault on the response time of its target service.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AchievedSlowdown {
    /// The index of the fault in the scenario.
    pub(crate) fault: usize,
    /// The factor of a `Slow` or `DiskStress` fault. `None` if it cannot be compared with `achieved`, because the fault
    /// selects only some pods or a container, or because calls fail.
    pub(crate) requested: Option<f64>,
    /// The mean response time during the fault divided by that before it. NaN if either was not measured.
    pub(crate) achieved: f64,
    before_ms: f64,
    during_ms: f64,
}

impl AchievedSlowdown {
    pub(super) fn metrics(&self, title: &str) -> [MetricValue; 4] {
        let metric = |name, unit, value| MetricValue::new("fault", title, name, unit, value);
        [
            metric(metric::RESPONSE_BEFORE, "ms", self.before_ms).lower(),
            metric(metric::RESPONSE_DURING, "ms", self.during_ms).lower(),
            metric(metric::SLOWDOWN, "x", self.achieved),
            metric(metric::SLOWDOWN_REQUESTED, "x", self.requested.unwrap_or(f64::NAN)),
        ]
    }
}

/// The slowdown of each fault that slows a service that it names.
pub(crate) fn achieved_slowdowns(layout: &Layout<'_>, replication: &Replication) -> Vec<AchievedSlowdown> {
    let faults = layout.scenario.faults.iter().enumerate();
    faults.filter_map(|(index, fault)| measure(layout, replication, index, fault)).collect()
}

fn measure(layout: &Layout<'_>, replication: &Replication, index: usize, fault: &Fault) -> Option<AchievedSlowdown> {
    let factor = match fault.what.properties().slowdown? {
        Slowdown::Factor(_) if fault.when.is_scripted() => None,
        Slowdown::Factor(factor) => Some(factor),
        Slowdown::Unstated => None,
    };
    let service = layout.service(fault.target.service.as_ref()?);
    let steps = &replication.measure.services[usize::from(service.0)].calls.steps;
    let mut is_before = vec![false; steps.len()];
    let mut is_during = vec![false; steps.len()];
    // The indices of the first sampling intervals that end after a time, and that start at or after it.
    let ending_after = |time| steps.partition_point(|step| step.end <= time);
    let starting_from = |time| steps.partition_point(|step| step.end < time + step.length);
    for record in replication.measure.chaos.injections.iter().filter(|record| usize::from(record.fault.0) == index) {
        let ended = record.ended.unwrap_or(replication.end);
        let first = ending_after(record.begun);
        let lead_up = steps.partition_point(|step| step.end + AROUND <= record.begun);
        is_before[lead_up..first].fill(true);
        (starting_from(record.begun)..ending_after(ended)).for_each(|at| is_during[at] = true);
    }
    // An earlier injection may lie in the minute before a later one.
    for record in replication.measure.chaos.injections.iter().filter(|record| usize::from(record.fault.0) == index) {
        let ended = record.ended.unwrap_or(replication.end);
        (ending_after(record.begun)..starting_from(ended)).for_each(|at| is_before[at] = false);
    }
    let (before_ms, _) = mean_and_failed_share(steps, &is_before);
    let (during_ms, failed) = mean_and_failed_share(steps, &is_during);
    let hits_all_pods = fault.target == Target { service: fault.target.service.clone(), ..Target::default() };
    let requested = factor.filter(|_| hits_all_pods && failed <= FAILED_MAX);
    let achieved = if before_ms > 0.0 { during_ms / before_ms } else { f64::NAN };
    Some(AchievedSlowdown { fault: index, requested, achieved, before_ms, during_ms })
}

/// The mean latency in milliseconds of the successful calls in the selected steps, and the fraction that failed.
fn mean_and_failed_share(steps: &[StepMetrics], is_selected: &[bool]) -> (f64, f64) {
    let selected = || steps.iter().zip(is_selected).filter(|(_, is_selected)| **is_selected).map(|(step, _)| step);
    let ok: f64 = selected().map(|step| step.ok as f64).sum();
    let failed: f64 = selected().map(|step| step.failed as f64).sum();
    let nanos: f64 = selected().map(|step| step.mean * step.ok as f64).sum();
    (nanos / ok / 1e6, failed / (ok + failed))
}
