//! Combines the requests of several workloads into a pool, for incident detection.
//!
//! An outage that is spread over many workloads may have too few bad requests in each to be an incident. Workloads with
//! little traffic have a pool of their own, because a busy and healthy workload would dilute their bad requests.

use gameday_engine::measure::objective::Objective;
use gameday_engine::measure::{Measure, Meter, StepMetrics};
use sim_core::results::DegradedPeriod;

use super::{FEW, OF_PERIOD};

/// The `kind` of an incident that was detected in the pooled requests of several workloads.
pub(crate) const KIND: &str = "run";
const ALL: &str = "all workloads";
const LOW_TRAFFIC: &str = "low-traffic workloads";
/// A workload below this many requests per second counts as low-traffic: it has too few requests for the smallest
/// incident to be detected in it alone.
const RATE_MIN: f64 = FEW / (OF_PERIOD.0 * OF_PERIOD.1);

pub(crate) struct Pool {
    pub(super) name: &'static str,
    /// The indices of the pooled workloads, in ascending order.
    pub(crate) workloads: Vec<usize>,
}

impl Pool {
    /// Returns the groups of workloads whose requests are pooled to detect incidents, smallest first. Groups with fewer
    /// than two workloads are omitted.
    pub(crate) fn all(measure: &Measure) -> Vec<Pool> {
        let mut pools = Vec::from([ALL, LOW_TRAFFIC].map(|name| Pool::named(name, measure)));
        pools.dedup_by_key(|pool| pool.workloads.len());
        pools.into_iter().rev().filter(|pool| pool.workloads.len() > 1).collect()
    }

    /// Returns the group of pooled workloads in which `incident` was detected, or `None` if it was not detected in
    /// pooled requests.
    pub(crate) fn for_incident(incident: &DegradedPeriod, measure: &Measure) -> Option<Pool> {
        let name = [ALL, LOW_TRAFFIC].into_iter().find(|name| incident.kind == KIND && incident.subject == *name)?;
        Some(Pool::named(name, measure))
    }

    fn named(name: &'static str, measure: &Measure) -> Pool {
        let is_member = |index: &usize| {
            let steps = &measure.workloads[*index].steps;
            let total = |select: fn(&StepMetrics) -> f64| steps.iter().map(select).sum::<f64>();
            name == ALL || total(|step| step.begun as f64) < RATE_MIN * total(|step| step.length.as_secs_f64())
        };
        Pool { name, workloads: (0..measure.workloads.len()).filter(is_member).collect() }
    }

    /// The loosest SLO among the pooled workloads.
    pub(super) fn objective(&self, measure: &Measure) -> Option<Objective> {
        self.workloads.iter().map(|index| measure.slow[*index].objective).reduce(Objective::loosest)
    }

    /// Sums the request counts of the pooled workloads in each sampling interval. The result has no latencies.
    pub(crate) fn meter(&self, measure: &Measure) -> Meter {
        let empty = |step: &StepMetrics| StepMetrics { end: step.end, length: step.length, ..StepMetrics::default() };
        let mut sum = Meter { steps: measure.run.steps.iter().map(empty).collect(), ..Meter::default() };
        sum.outcomes.resize(sum.steps.len(), Default::default());
        sum.unsent.resize(sum.steps.len(), Default::default());
        for meter in self.workloads.iter().map(|index| &measure.workloads[*index]) {
            sum.threshold = sum.threshold.max(meter.threshold);
            for (sum, step) in sum.steps.iter_mut().zip(&meter.steps) {
                sum.begun += step.begun;
                sum.ok += step.ok;
                sum.failed += step.failed;
                sum.degraded += step.degraded;
            }
            sum.unsent.iter_mut().zip(&meter.unsent).for_each(|(sum, step)| sum.add(step));
            for (sum, step) in sum.outcomes.iter_mut().zip(&meter.outcomes) {
                sum.good += step.good;
                sum.failed += step.failed;
                sum.late += step.late;
                sum.severe += step.severe;
                sum.overdue += step.overdue;
            }
        }
        sum
    }
}
