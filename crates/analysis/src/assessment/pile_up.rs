//! Detects requests and messages that arrive faster than they complete. A short run can end before that overload
//! violates any check.

use std::collections::BTreeSet;

use gameday_engine::measure::Readings;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Scenario, Workload};
use gameday_loader::text::key;
use gameday_loader::validate;
use models::component::{ComponentId, HarmSignal};
use models::traffic::{Arrivals, Profile};
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::stats::mean;

use crate::incidents::component_signals;
use crate::metrics::Replication;

/// The utilisation, in percent, at which a service counts as saturated.
const SATURATED: f64 = 90.0;
/// The same for the consumer of a queue, which often runs closer to its capacity.
const CONSUMER_SATURATED: f64 = 97.0;
/// Requests count as accumulating if their number grows by more than this factor from the second quarter of the run to
/// the last.
const GROWTH: f64 = 1.5;
/// A run may end with some extra requests in flight by chance: the square root of all requests, divided by this value.
const NOISE_DIVISOR: f64 = 2.0;
/// A backlog raises a doubt at an excess that is smaller by this factor. No latency check reveals a consumer that has
/// exactly as much capacity as it needs, and its backlog grows only with the square root of the arrivals.
pub(super) const MESSAGE_SENSITIVITY: f64 = 2.0;
/// An overload is certain if the extra requests exceed this multiple of the number that chance explains.
pub(super) const CERTAIN: f64 = 2.0;

/// The work that waits at the end of a replication under constant load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct PileUp {
    /// `Requests`, or `Backlog` for the messages of a component.
    pub(super) harm: Harm,
    /// The component. Empty for requests.
    pub(super) subject: String,
    /// The waiting work beyond that of a steady system.
    pub(super) excess: f64,
    /// The excess that chance can explain.
    pub(super) noise: f64,
    /// Whether a service is saturated, or the requests in flight grew during the run.
    pub(super) is_plausible: bool,
    /// Whether the settings leave a service no spare capacity. Its queue can then grow too slowly for one run to show.
    #[serde(default)]
    pub(super) lacks_headroom: bool,
}

impl PileUp {
    /// Measures a replication whose metrics are `values`. Returns nothing if its load varies.
    pub(super) fn measure(
        layout: &Layout<'_>,
        inputs: &Inputs,
        replication: &Replication,
        values: &[MetricValue],
    ) -> Vec<PileUp> {
        if !has_constant_load(layout.scenario) {
            return Vec::new();
        }

        let overloaded = without_headroom(layout.scenario, inputs, values);
        let busy = BTreeSet::from_iter(saturated(values, CONSUMER_SATURATED));
        let mut serving_requests = overloaded.clone();
        let mut found = Vec::new();
        for (id, (name, component)) in (0..).map(ComponentId).zip(&layout.scenario.components) {
            let Some(consumer) = component_signals::consumer(layout, id) else { continue };
            let readings = component_signals::Readings { measure: &replication.measure, id };
            let consumer = layout.scenario.services.get_index(usize::from(consumer.0)).map(|(name, _)| name);
            let is_plausible = consumer.is_some_and(|name| busy.contains(name));
            let lacks_headroom = consumer.is_some_and(|name| overloaded.contains(&name));
            serving_requests.retain(|name| Some(*name) != consumer);
            for signal in component.harms() {
                let HarmSignal::Backlog { level, arrivals, .. } = signal else { continue };
                let levels = readings.series(level);
                // A steady backlog is as large at the end as in the first half of the run.
                let usual = mean(levels[..levels.len().div_ceil(2)].iter().copied());
                let noise =
                    readings.series(arrivals).iter().sum::<f64>().max(1.0).sqrt() / NOISE_DIVISOR / MESSAGE_SENSITIVITY;
                let pile_up = |last: &f64| PileUp {
                    harm: Harm::Backlog,
                    subject: name.clone(),
                    excess: last - usual,
                    noise,
                    is_plausible,
                    lacks_headroom,
                };
                found.extend(levels.last().map(pile_up));
            }
        }

        if let Some(requests) = PileUp::of_requests(replication, values) {
            found.insert(0, PileUp { lacks_headroom: !serving_requests.is_empty(), ..requests });
        }
        found
    }

    /// `None` if no request succeeded.
    fn of_requests(replication: &Replication, values: &[MetricValue]) -> Option<PileUp> {
        let of_run = |name: &str| {
            let found = values.iter().find(|own| own.metric.kind == "run" && own.metric.name == name);
            found.map(|own| own.value).filter(|value| value.is_finite())
        };
        // By Little's law, a steady system has about rate × mean latency requests in flight.
        let excess = of_run(metric::UNFINISHED)? - of_run(metric::RATE)? * of_run(metric::LATENCY_MEAN)? / 1e3;
        let noise = of_run(metric::REQUESTS)?.sqrt() / NOISE_DIVISOR;
        let is_plausible = saturated(values, SATURATED).next().is_some() || accumulates(replication);
        Some(PileUp {
            harm: Harm::Requests,
            subject: String::new(),
            excess,
            noise,
            is_plausible,
            lacks_headroom: false,
        })
    }
}

/// The busy services whose mean load reaches their capacity by their settings, and that have shed none of it.
fn without_headroom<'a>(scenario: &Scenario, inputs: &Inputs, values: &'a [MetricValue]) -> Vec<&'a String> {
    let mut busy = Vec::from_iter(saturated(values, SATURATED));
    if busy.is_empty() || values.iter().any(|value| value.metric.name == metric::FAILED && value.value > 0.0) {
        return Vec::new();
    }

    let warnings = validate::overloads(scenario, inputs);
    busy.retain(|name| warnings.iter().any(|problem| problem.path == format!("services.{}", key(name))));
    busy
}

/// The services whose workers or CPU are at least `percent` busy.
pub(super) fn saturated(values: &[MetricValue], percent: f64) -> impl Iterator<Item = &String> {
    let is_saturated = move |MetricValue { metric, value, .. }: &&MetricValue| {
        metric.kind == "service" && [metric::UTILISATION, metric::CPU].contains(&&*metric.name) && *value >= percent
    };
    values.iter().filter(is_saturated).map(|own| &own.metric.subject)
}

/// Whether every workload has a constant rate without bursts.
pub(super) fn has_constant_load(scenario: &Scenario) -> bool {
    scenario.workloads.values().all(has_constant_rate)
}

pub(super) fn has_constant_rate(workload: &Workload) -> bool {
    matches!(workload.rate, Some(Profile::Constant(_)))
        && matches!(workload.arrivals, Arrivals::Poisson(_) | Arrivals::Deterministic(_))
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
