//! Detects incidents from degraded responses, and from component metrics that indicate harm, such as backlogs. Also
//! builds the time series that this needs.

use std::cell::LazyCell;

use gameday_engine::measure::component_metrics::ReadingMeter;
use gameday_engine::measure::subject::Subject;
use gameday_engine::measure::{Measure, Meter, StepMetrics};
use gameday_loader::layout::{Caller, Layout};
use models::component::{ComponentId, HarmSignal};
use models::metric_spec::Kind;
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::call_paths::{Graph, Node};
use super::harmful_event_counts::Counts;
use super::queues::History;
use super::requests::overlap;
use super::requests::pooled_workloads::Pool;
use super::stuck_messages;

/// Gives access to the recorded metrics of one component.
#[derive(Clone, Copy)]
pub(crate) struct Readings<'a> {
    pub(crate) measure: &'a Measure,
    pub(crate) id: ComponentId,
}

impl<'a> Readings<'a> {
    /// Finds the recorded data of the component's metric `name`. If the component has no such metric, returns that
    /// metric's data for each of its shards.
    pub(crate) fn meters(self, name: &str) -> Vec<&'a ReadingMeter> {
        let index = usize::from(self.id.0);
        let is_named = |meter: &&ReadingMeter| meter.reading.name == name;
        match self.measure.components[index].iter().find(is_named) {
            Some(meter) => vec![meter],
            None => self.measure.shards[index].iter().flatten().filter(is_named).collect(),
        }
    }

    /// Sums the metrics in `names` for each sampling interval. A counter contributes its increase, a gauge its mean,
    /// and any other metric its number of samples.
    pub(crate) fn series(self, names: &[&str]) -> Vec<f64> {
        let mut values = vec![0.0; self.measure.run.steps.len()];
        for meter in names.iter().flat_map(|name| self.meters(name)) {
            for (value, (_, step)) in values.iter_mut().zip(&meter.steps) {
                *value += match meter.reading.kind {
                    Kind::Count(_) | Kind::Loss(_) => step.sum as f64,
                    Kind::Level(_) => step.mean().max(0.0),
                    Kind::Share | Kind::Span => step.weight as f64,
                };
            }
        }
        values
    }

    /// Returns the sample count and the total seconds of the duration metric `name` in each sampling interval.
    pub(crate) fn durations(self, name: &str) -> Vec<(f64, f64)> {
        let mut values = vec![(0.0, 0.0); self.measure.run.steps.len()];
        for meter in self.meters(name) {
            for (value, (_, step)) in values.iter_mut().zip(&meter.steps) {
                *value = (value.0 + step.weight as f64, value.1 + step.sum as f64 / 1e9);
            }
        }
        values
    }
}

/// The service to which a component delivers its work, if there is one.
pub(crate) fn consumer(layout: &Layout<'_>, id: ComponentId) -> Option<ServiceId> {
    // A binary search works because the call sites of components come last, in component order.
    let first = layout.sites.partition_point(|site| !matches!(site.caller, Caller::Component(other) if other >= id));
    layout.sites.get(first).filter(|site| site.caller == Caller::Component(id)).map(|site| site.callee)
}

/// The start and end of each sampling interval, in seconds.
pub(super) fn step_times(measure: &Measure) -> Vec<(f64, f64)> {
    let bounds = |step: &StepMetrics| (step.end.as_secs_f64() - step.length.as_secs_f64(), step.end.as_secs_f64());
    measure.run.steps.iter().map(bounds).collect()
}

/// Detects the incidents of all components, and the periods in which too many responses are degraded.
pub(super) fn incidents(layout: &Layout<'_>, measure: &Measure) -> Vec<DegradedPeriod> {
    let times = step_times(measure);
    let mut found = Vec::new();
    if times.is_empty() {
        return found;
    }
    let mut by_design = Vec::new();
    for (id, (name, component)) in (0..).map(ComponentId).zip(&layout.scenario.components) {
        let readings = Readings { measure, id };
        let signals = component.harms();
        found.extend(component_incidents(layout, readings, name, &signals, &times));
        for signal in signals {
            if let HarmSignal::DegradedByDesign { events, .. } = signal {
                by_design.push(readings.series(events));
            }
        }
    }
    found.extend(degraded_responses(layout, measure, &times, &by_design));
    found
}

/// Detects the incidents that the `signals` of the component `name` declare.
fn component_incidents(
    layout: &Layout<'_>,
    readings: Readings<'_>,
    name: &str,
    signals: &[HarmSignal],
    times: &[(f64, f64)],
) -> Vec<DegradedPeriod> {
    let mut found = Vec::new();
    let mut redeliveries = None;
    let mut unprocessed = None;
    for &signal in signals {
        match signal {
            HarmSignal::Every { harm, events, .. } => {
                let events = readings.series(events);
                found.extend(Counts { times, total: &events, events: &events }.every(harm, name));
            }
            HarmSignal::Rate { harm, events, total, failures, .. } => {
                let [events, total, failures] = [events, total, failures].map(|names| readings.series(names));
                found.extend(Counts { times, events: &events, total: &total }.rate(harm, name, &failures));
                if harm == Harm::Redelivery {
                    redeliveries = Some((events, total));
                }
            }
            HarmSignal::Backlog { .. } => {
                if let Some(history) = History::from_signal(layout, readings, signal) {
                    found.extend(history.incidents());
                    unprocessed = history.unprocessed_at_end();
                }
            }
            _ => {}
        }
    }

    if let (Some(unprocessed), Some((events, total))) = (unprocessed, &redeliveries) {
        let redeliveries = Counts { times, events, total };
        if let Some(since) = unprocessed.stuck_since(layout, readings, &redeliveries) {
            stuck_messages::keep_open(name, since, &redeliveries, &mut found);
        }
    }
    found
}

/// Detects incidents of degraded responses. `by_design` counts, for each sampling interval, the stale responses that
/// caches serve on purpose.
fn degraded_responses(
    layout: &Layout<'_>,
    measure: &Measure,
    times: &[(f64, f64)],
    by_design: &[Vec<f64>],
) -> Vec<DegradedPeriod> {
    let totals = LazyCell::new(|| -> Vec<(f64, u64)> {
        let intended = |at: usize| -> f64 { by_design.iter().map(|events| events[at]).sum() };
        let failed = |at: usize| -> u64 { measure.services.iter().map(|service| service.calls.steps[at].failed).sum() };
        (0..times.len()).map(|at| (intended(at), failed(at))).collect()
    });
    let graph = LazyCell::new(|| Graph::new(layout));
    let detect = |workload: &str, meter: &Meter| {
        let degraded = |(at, step): (usize, &StepMetrics)| {
            let (intended, failed) = totals[at];
            // Do not count responses that caches intentionally serve stale. Still count up to one degraded response per
            // failed call, because staleness caused by a failed refresh is not intended.
            (step.degraded as f64 - intended).max(step.degraded.min(failed) as f64)
        };
        let events: Vec<f64> = meter.steps.iter().enumerate().map(degraded).collect();
        let total: Vec<f64> = meter.steps.iter().map(|step| (step.ok + step.failed) as f64).collect();
        Counts { times, events: &events, total: &total }.rate(Harm::DegradedResponses, workload, &[])
    };
    let has_any = |meter: &Meter| meter.steps.iter().any(|step| step.degraded > 0);
    let workloads = layout.scenario.workloads.keys().zip(&measure.workloads).filter(|(_, meter)| has_any(meter));
    let mut found: Vec<DegradedPeriod> = workloads.flat_map(|(name, meter)| detect(name, meter)).collect();
    // If an incident is detectable only in the combined traffic of several workloads, attribute it to the workload with
    // the most degraded responses.
    for pool in Pool::all(measure) {
        let degraded = |index: &usize| measure.workloads[*index].steps.iter().map(|step| step.degraded).sum::<u64>();
        let Some(most) = pool.workloads.iter().copied().max_by_key(degraded).filter(|at| degraded(at) > 0) else {
            continue;
        };
        let mut own = detect(Subject::Workload(most).label(layout.scenario).1, &pool.meter(measure));
        own.retain(|new| !found.iter().any(|old| overlap(old, new)));
        found.extend(own);
    }
    // A consumer's fallback responses reach no client, so attribute them to the busiest workload whose messages it
    // processes.
    for site in &layout.sites {
        let (Caller::Component(id), meter) = (site.caller, &measure.services[usize::from(site.callee.0)].calls) else {
            continue;
        };
        let edges = if has_any(meter) { graph.above(Node::component(id)) } else { Vec::new() };
        let publishers = edges.iter().filter_map(|edge| match edge.from {
            Node::Other(Caller::Workload(workload)) => Some(workload),
            _ => None,
        });
        let requests =
            |id: &WorkloadId| -> u64 { measure.workloads[usize::from(id.0)].steps.iter().map(|step| step.begun).sum() };
        let Some(workload) = publishers.max_by_key(requests) else { continue };
        let mut own = detect(layout.caller(Caller::Workload(workload)), meter);
        own.retain(|new| !found.iter().any(|old| old.subject == new.subject && overlap(old, new)));
        found.extend(own);
    }
    found
}
