//! Detects requests that arrive faster than they complete. A short run can end before that overload violates any check.

use gameday_engine::measure::Readings;
use language::layout::Layout;
use language::schema::Scenario;
use models::traffic::{Arrivals, Profile};
use serde::{Deserialize, Serialize};
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::stats::mean;

use crate::metrics::Replication;

/// The utilisation, in percent, at which a service counts as saturated.
const SATURATED: f64 = 90.0;
/// Requests count as accumulating if their number grows by more than this factor from the second quarter of the run to
/// the last.
const GROWTH: f64 = 1.5;
/// A run may end with some extra requests in flight by chance: the square root of all requests, divided by this value.
const NOISE_DIVISOR: f64 = 2.0;
/// An overload is certain if the extra requests exceed this multiple of the number that chance explains.
pub(super) const CERTAIN: f64 = 2.0;

/// The requests in flight at the end of a replication under constant load.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct PileUp {
    /// The requests in flight beyond the number of a steady system.
    pub(super) excess: f64,
    /// The excess that chance can explain.
    pub(super) noise: f64,
    /// Whether a service is saturated, or the requests in flight grew during the run.
    pub(super) is_plausible: bool,
}

impl PileUp {
    /// Measures a replication whose metrics are `values`. `None` if its load varies, or no request succeeded.
    pub(super) fn measure(layout: &Layout<'_>, replication: &Replication, values: &[MetricValue]) -> Option<PileUp> {
        if !has_constant_load(layout.scenario) {
            return None;
        }
        let of_run = |name: &str| {
            let found = values.iter().find(|own| own.metric.kind == "run" && own.metric.name == name);
            found.map(|own| own.value).filter(|value| value.is_finite())
        };
        // By Little's law, a steady system has about rate × mean latency requests in flight.
        let excess = of_run(metric::UNFINISHED)? - of_run(metric::RATE)? * of_run(metric::LATENCY_MEAN)? / 1e3;
        let is_saturated = values.iter().any(|MetricValue { metric, value, .. }| {
            metric.kind == "service"
                && [metric::UTILISATION, metric::CPU].contains(&&*metric.name)
                && *value >= SATURATED
        });
        let noise = of_run(metric::REQUESTS)?.sqrt() / NOISE_DIVISOR;
        Some(PileUp { excess, noise, is_plausible: is_saturated || accumulates(replication) })
    }
}

/// Whether every workload has a constant rate without bursts.
pub(super) fn has_constant_load(scenario: &Scenario) -> bool {
    scenario.workloads.values().all(|workload| {
        matches!(workload.rate, Some(Profile::Constant(_)))
            && matches!(workload.arrivals, Arrivals::Poisson(_) | Arrivals::Deterministic(_))
    })
}

fn accumulates(replication: &Replication) -> bool {
    let quarter = |at: usize| -> f64 {
        let of_gauge = |Readings { steps, .. }: &Readings| {
            mean(steps[at * steps.len() / 4..(at + 1) * steps.len() / 4].iter().map(|(_, count)| *count))
        };
        let gauges = replication.measure.services.iter().map(|service| &service.gauges);
        gauges.map(|[busy, _, waiting, _]| of_gauge(busy) + of_gauge(waiting)).sum()
    };
    quarter(3) > GROWTH * quarter(1)
}
