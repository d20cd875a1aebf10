//! Finds the latency from which a long queue makes requests fail. Such failures come in bursts, so a run without any
//! says less than its number of requests suggests.

use gameday_engine::measure::Measure;
use gameday_spec::layout::each_call;
use gameday_spec::schema::Scenario;
use models::spec::CallPolicy;
use models::world::Gauge;
use sim_core::SimDuration;

/// A busy period can make a queue this many times as long as its mean.
const LONGEST_QUEUE: f64 = 30.0;

/// The shortest timeout or deadline. It is zero if a busy period can overflow a queue.
pub(super) fn shortest(scenario: &Scenario, measure: &Measure) -> Option<SimDuration> {
    let mut limits = Vec::new();
    each_call(scenario, &mut |_, _, policies| {
        for policy in policies {
            match policy {
                CallPolicy::Timeout(timeout) => limits.push(timeout.0),
                CallPolicy::Deadline(deadline) => limits.push(deadline.0),
                _ => {}
            }
        }
    });

    for (service, meter) in scenario.services.values().zip(&measure.services) {
        let waiting = meter.gauges[Gauge::Waiting as usize].mean() / meter.gauges[Gauge::Running as usize].mean();
        if LONGEST_QUEUE * waiting > f64::from(service.queue) {
            limits.push(SimDuration::ZERO);
        }
    }
    limits.into_iter().min()
}
