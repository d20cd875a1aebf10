//! A compact time series of successes, failures and p99 latency over all requests of a replication.
//!
//! It is small enough to store for every configuration of a study, so that runs can be overlaid. It has no breakdown by
//! workload or service.

use gameday_engine::measure::StepMetrics;
use sim_core::results::{Group, Series};

use super::Replication;

/// The maximum number of timelines that a chart can distinguish.
pub const TIMELINES_MAX: usize = 8;

/// The request rates and latency in one sampling interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Step {
    pub(crate) end_s: f64,
    /// Successful and failed requests per second.
    pub(crate) ok: f64,
    pub(crate) failed: f64,
    /// The p99 latency of successful requests, if there were any.
    pub(crate) p99_ms: Option<f64>,
}

/// The timeline of a replication.
pub(crate) fn from_replication(replication: &Replication) -> Vec<Step> {
    let step = |step: &StepMetrics| Step {
        end_s: step.end.as_secs_f64(),
        ok: step.ok as f64 / step.length.as_secs_f64(),
        failed: step.failed as f64 / step.length.as_secs_f64(),
        p99_ms: step.quantiles.map(|[_, _, p99]| p99 as f64 / 1e6),
    };
    replication.measure.run.steps.iter().map(step).collect()
}

/// Combines the first few `timelines` into a series named after `kind`. `None` if there are fewer than two.
pub fn series(kind: &str, timelines: impl Iterator<Item = (String, Vec<Step>)>) -> Option<Series> {
    let group = |(subject, steps): (String, Vec<Step>)| {
        let column = |select: fn(&Step) -> f64| steps.iter().map(select).collect::<Vec<f64>>();
        let p99 = column(|step| step.p99_ms.unwrap_or(f64::NAN));
        let values = vec![column(|step| step.ok), column(|step| step.failed), p99];
        Group { subject, t_s: column(|step| step.end_s), values }
    };
    let groups: Vec<Group> = timelines.take(TIMELINES_MAX).map(group).collect();
    let columns = [("ok", "1/s"), ("failed", "1/s"), ("p99", "ms")];
    (groups.len() > 1).then(|| Series::new(&format!("{kind}s"), kind, &columns, groups))
}
