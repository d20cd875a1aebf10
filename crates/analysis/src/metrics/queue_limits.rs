//! Finds the latency from which a long queue makes requests fail. Such failures come in bursts, so a run without any
//! says less than its number of requests suggests.

use gameday_engine::measure::Measure;
use gameday_loader::layout::each_call;
use gameday_loader::schema::Scenario;
use models::policy::CallPolicy;
use models::world::Gauge;
use sim_core::SimDuration;

/// A busy period can make a queue this many times as long as its mean.
const LONGEST_QUEUE: f64 = 30.0;

/// The shortest timeout or deadline. It is zero if a busy period can make requests fail without a delay.
pub(super) fn shortest(scenario: &Scenario, measure: &Measure) -> Option<SimDuration> {
    let gauges = measure
        .services
        .iter()
        .flat_map(|meter| [Gauge::Busy, Gauge::Waiting].map(|gauge| meter.gauges[gauge as usize].mean()));
    let most_in_flight = LONGEST_QUEUE * gauges.sum::<f64>();

    let mut limits: Vec<SimDuration> =
        scenario.components.values().filter_map(|component| component.properties().rejects_after).collect();
    each_call(scenario, &mut |_, _, policies| {
        limits.extend(policies.iter().filter_map(|policy| of_policy(policy, most_in_flight)))
    });

    for (service, meter) in scenario.services.values().zip(&measure.services) {
        let waiting = meter.gauges[Gauge::Waiting as usize].mean() / meter.gauges[Gauge::Running as usize].mean();
        let has_other_limit =
            service.shedding.is_some() || service.connections.is_some_and(|limit| f64::from(limit) < most_in_flight);
        if LONGEST_QUEUE * waiting > f64::from(service.queue) || waiting > 0.0 && has_other_limit {
            limits.push(SimDuration::ZERO);
        }
    }
    limits.into_iter().min()
}

/// A policy that is not listed, such as a rate limit or a plug-in, may reject a call at once.
fn of_policy(policy: &CallPolicy, most_in_flight: f64) -> Option<SimDuration> {
    match policy {
        CallPolicy::Timeout(timeout) => Some(timeout.0),
        CallPolicy::Deadline(deadline) => Some(deadline.0),
        CallPolicy::Bulkhead(bulkhead) if f64::from(bulkhead.at_once) > most_in_flight => None,
        CallPolicy::Retry(_) | CallPolicy::RetryScript(_) | CallPolicy::Hedge(_) | CallPolicy::ConnectTimeout(_) => {
            None
        }
        _ => Some(SimDuration::ZERO),
    }
}
