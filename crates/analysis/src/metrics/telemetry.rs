//! Tracing and logging metrics: the percentage of requests that can be investigated afterwards, and the data volume.

use gameday_engine::telemetry::Fraction;
use gameday_loader::layout::Layout;
use sim_core::metric;
use sim_core::metric_value::MetricValue;

use super::Replication;

/// The metrics of traces and logs, if the scenario has any.
pub(super) fn metrics(layout: &Layout<'_>, replication: &Replication) -> Vec<MetricValue> {
    let Some(monitoring) = &layout.scenario.monitoring else { return Vec::new() };
    let counts = &replication.telemetry;
    let seconds = replication.measure.measured(replication.end).as_secs_f64();
    let share = |some: u64, all: u64| 100.0 * some as f64 / all as f64;
    let mut list = Vec::new();
    if monitoring.tracing.is_some() {
        let metric = |name: &str, unit, value| MetricValue::new("telemetry", "traces", name, unit, value);
        let of_requests = ["traced", metric::TRACED_OF_FAILED, "traced_of_late", "whole"].into_iter();
        let parts = counts.traced.iter().chain([&counts.complete]);
        list.extend(of_requests.zip(parts).map(|(name, part)| metric(name, "%", share(part.some, part.all)).higher()));
        let Fraction { some, all } = counts.spans;
        list.push(metric("spans", "1/s", all as f64 / seconds));
        list.push(metric("spans_kept", "1/s", some as f64 / seconds));
        list.push(metric("forgotten", "traces", counts.forgotten as f64).counted().lower().rare());
        list.extend(layout.scenario.services.keys().enumerate().map(|(index, name)| {
            let times = counts.broken_by.get(index).copied().unwrap_or(0);
            metric(&format!("broken_by.{name}"), "times", times as f64).counted().lower().rare()
        }));
    }
    if let Some(logs) = &monitoring.logs {
        let metric = |name: &str, unit, value| MetricValue::new("telemetry", "logs", name, unit, value);
        let [ok, failed] = counts.lines;
        let some = ok.some + failed.some;
        let all = ok.all + failed.all;
        list.push(metric("lines", "1/s", all as f64 / seconds));
        list.push(metric("volume", "MB/s", all as f64 * logs.line.count() as f64 / 1e6 / seconds));
        list.push(metric("lost", "%", share(all - some, all)).lower());
        list.push(metric(metric::LOST_OF_FAILED, "%", share(failed.all - failed.some, failed.all)).lower());
    }
    list
}
