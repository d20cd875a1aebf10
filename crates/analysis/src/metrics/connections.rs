//! Metrics of the connections to a service.

use gameday_engine::measure::Measure;
use gameday_loader::schema::Scenario;
use models::connection::ConnectionStats;
use models::service::ServiceId;
use sim_core::Time;
use sim_core::metric_value::MetricValue;

/// Computes a service's connection metrics, excluding the warm-up. Empty unless the service or its callers have
/// connection settings.
pub(super) fn metrics(scenario: &Scenario, measure: &Measure, id: ServiceId, name: &str) -> Vec<MetricValue> {
    let from = Time::ZERO + scenario.warm_up;
    let samples = measure.connection_samples(id, from, Time::MAX);
    if samples.is_empty() {
        return Vec::new();
    }
    let total = measure.connection_stats(id, from, Time::MAX);
    let metric = |metric: &str, unit: &str, value: f64| {
        MetricValue::new("service", name, &format!("connections.{metric}"), unit, value)
    };
    let mean = |level: fn(&ConnectionStats) -> u64| {
        samples.iter().map(|(_, stats)| level(stats)).sum::<u64>() as f64 / samples.len() as f64
    };
    let problem = |name: &str, unit: &str, count: u64| metric(name, unit, count as f64).counted().lower().rare();
    let wait = 1e3 * total.waited.as_secs_f64() / total.waits.max(1) as f64;
    vec![
        metric("open", "connections", mean(|stats| stats.open)),
        metric("opened", "connections", total.opened as f64).counted(),
        metric("unused_replicas", "replicas", mean(|stats| stats.unconnected)).lower().rare(),
        problem("failed", "connections", total.connect_failures),
        problem("timed_out", "connections", total.connect_timeouts),
        problem("over_limit", "connections", total.worker_refusals),
        problem("resets", "requests", total.resets + total.idle_resets),
        problem("idle_resets", "requests", total.idle_resets),
        problem("refused_streams", "requests", total.refused_streams),
        problem("stale", "requests", total.stale_calls),
        problem("stalled", "requests", total.stalled_calls),
        problem("waits", "requests", total.waits),
        metric("wait.mean", "ms", wait).lower().rare(),
    ]
}
