//! Time series of CPU throttling, sidecars and connections. Each covers only the services that it applies to.

use gameday_engine::measure::Measure;
use gameday_loader::schema::Scenario;
use models::connection::ConnectionStats;
use models::service::ServiceId;
use sim_core::Time;
use sim_core::results::{Group, Series};

use super::cpu::{starved_share, throttled_share};

/// Builds the CPU, sidecar and connection series, omitting any that apply to no service.
pub(super) fn series(scenario: &Scenario, measure: &Measure) -> Vec<Series> {
    let mut cpu = Vec::new();
    let mut sidecars = Vec::new();
    let mut connections = Vec::new();
    for ((name, service), index) in scenario.services.iter().zip(0..) {
        let id = ServiceId(index);
        let ends: Vec<Time> =
            measure.services[usize::from(index)].gauges[0].steps.iter().map(|(end, _)| *end).collect();
        if service.pod.cpu_limit.is_some() || !scenario.nodes.is_empty() {
            cpu.push(group(name.clone(), &ends, &|from, to| {
                let usage = measure.cpu_usage(id, from, to);
                [100.0 * throttled_share(&usage), 100.0 * starved_share(&usage)]
            }));
        }
        for (container, index) in service.pod.containers.iter().zip(1..) {
            sidecars.push(group(format!("{name}/{}", container.name), &ends, &|from, to| {
                let usage = measure.container_stats(id, index, from, to).cpu;
                [usage.used / to.since(from).as_secs_f64(), 100.0 * throttled_share(&usage)]
            }));
        }
        if !measure.connection_samples(id, Time::ZERO, Time::MAX).is_empty() {
            connections.push(group(name.clone(), &ends, &|from, to| {
                let stats = measure.connection_stats(id, from, to);
                let errors = errors(&stats) as f64 / to.since(from).as_secs_f64();
                [stats.open as f64, stats.unconnected as f64, stats.waiting as f64, errors]
            }));
        }
    }
    let columns =
        [("open", "connections"), ("unused_replicas", "replicas"), ("waiting", "requests"), ("errors", "1/s")];
    let all = [
        Series::new("cpu", "service", &[("throttled", "%"), ("starved", "%")], cpu),
        Series::new("sidecars", "container", &[("cpu", "cores"), ("throttled", "%")], sidecars),
        Series::new("connections", "service", &columns, connections),
    ];
    all.into_iter().filter(|series| !series.groups.is_empty()).collect()
}

/// Counts the connections that could not be opened and the requests that failed with a connection reset.
fn errors(stats: &ConnectionStats) -> u64 {
    stats.connect_failures + stats.connect_timeouts + stats.worker_refusals + stats.resets + stats.idle_resets
}

/// Builds the time series of `subject` by calling `row` with the start and end of each sampling interval.
fn group<const COLUMNS: usize>(subject: String, ends: &[Time], row: &dyn Fn(Time, Time) -> [f64; COLUMNS]) -> Group {
    let starts = std::iter::once(&Time::ZERO).chain(ends);
    let rows: Vec<[f64; COLUMNS]> = starts.zip(ends).map(|(from, to)| row(*from, *to)).collect();
    let values = (0..COLUMNS).map(|column| rows.iter().map(|row| row[column]).collect()).collect();
    Group { subject, t_s: ends.iter().map(|end| end.as_secs_f64()).collect(), values }
}
