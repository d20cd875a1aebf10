//! Metrics of CPU throttling, and of waiting for CPU on a saturated node.

use gameday_engine::measure::Measure;
use gameday_loader::schema::{Scenario, Service};
use models::cpu::CpuUsage;
use models::service::ServiceId;
use sim_core::Time;
use sim_core::metric_value::MetricValue;

/// Computes a service's CPU throttling and starvation metrics, where they apply. The warm-up period is excluded.
pub(crate) fn metrics(
    scenario: &Scenario,
    measure: &Measure,
    id: ServiceId,
    (name, service): (&str, &Service),
) -> Vec<MetricValue> {
    let usage = measure.cpu_usage(id, Time::ZERO + scenario.warm_up, Time::MAX);
    let percent = |metric: &str, share: f64| MetricValue::new("service", name, metric, "%", 100.0 * share).lower();
    let throttled = service.pod.cpu_limit.map(|_| percent("cpu.throttled", throttled_share(&usage)));
    let starved = (!scenario.nodes.is_empty()).then(|| percent("cpu.starved", starved_share(&usage)));
    throttled.into_iter().chain(starved).collect()
}

/// The fraction of CFS periods in which a pod used up its CPU quota and was throttled.
pub(crate) fn throttled_share(usage: &CpuUsage) -> f64 {
    usage.throttled_periods as f64 / usage.periods.max(1) as f64
}

/// The fraction of runnable time spent waiting for CPU because the node was saturated. Throttled time is excluded.
pub(crate) fn starved_share(usage: &CpuUsage) -> f64 {
    if usage.starved > 0.0 { usage.starved / (usage.used + usage.starved) } else { 0.0 }
}
