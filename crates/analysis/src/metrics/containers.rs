//! Per-container metrics, for services whose pods have more than one container.

use gameday_loader::schema::{Scenario, Service};
use models::service::ServiceId;
use sim_core::Time;
use sim_core::metric_value::MetricValue;

use super::Replication;
use super::cpu::throttled_share;

/// The metrics of a service's containers, over the run without its warm-up period.
pub(super) fn metrics(
    scenario: &Scenario,
    replication: &Replication,
    id: ServiceId,
    (name, service): (&str, &Service),
) -> Vec<MetricValue> {
    let mut list = Vec::new();
    if service.pod.containers.is_empty() {
        return list;
    }
    let measure = &replication.measure;
    let stats = |index: u8| measure.container_stats(id, index, Time::ZERO + scenario.warm_up, Time::MAX);
    let mut add = |container: &str, metric: &str, unit: &str, value: f64| {
        list.push(MetricValue::new("service", name, &format!("containers.{container}.{metric}"), unit, value).lower());
    };
    add(service.main_container(name), "restarts", "times", stats(0).restarts as f64);
    for (container, index) in service.pod.containers.iter().zip(1..) {
        let stats = stats(index);
        add(&container.name, "restarts", "times", stats.restarts as f64);
        let works = container.work.is_some() || container.startup_busy || container.usage.cpu.as_milli() > 0;
        if works {
            add(&container.name, "cpu", "cores", stats.cpu.used / measure.measured(replication.end).as_secs_f64());
        }
        if works && container.cpu_limit.is_some() {
            add(&container.name, "throttled", "%", 100.0 * throttled_share(&stats.cpu));
        }
    }
    list
}
