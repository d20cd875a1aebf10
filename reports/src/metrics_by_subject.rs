//! Groups the flat list of metrics in [`Results`] into one row per subject: a service, workload or other measured
//! entity.
//!
//! The same few metrics are needed for tables, for summary sentences and to choose the busiest subjects, so they are
//! looked up here.
//!
//! All views list the root cause first. A large system does not fit in a chart, and its failing service is often not
//! among the busiest.

pub(crate) mod index;
pub(crate) mod subject_ranking;

use std::collections::BTreeMap;

use sim_core::metric;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::order::Order;
use sim_core::results::Results;

use crate::format;

/// The percentiles that tables show, with their headings.
pub(crate) const PERCENTILES: [(&str, &str); 4] = [
    (metric::LATENCY_P50, "p50"),
    (metric::LATENCY_P95, "p95"),
    (metric::LATENCY_P99, "p99"),
    (metric::LATENCY_P999, "p99.9"),
];

/// The two metrics of a service's load, with their column headings: CPU utilisation and worker utilisation. They differ
/// because a worker that waits for a response is busy but uses no CPU. Resource requests and autoscaling are based on
/// CPU.
pub(crate) const LOADS: [(&str, &str); 2] = [(metric::CPU, "CPU"), (metric::UTILISATION, "workers busy")];

/// The request metrics of one service, workload or other measured entity (its `subject`).
#[derive(Clone, Debug, Default)]
pub(crate) struct Row<'a> {
    pub(crate) subject: &'a str,
    pub(crate) requests: Option<&'a MetricValue>,
    /// The number of requests that completed, successfully or not.
    pub(crate) ended: Option<f64>,
    /// The success rate, in percent.
    pub(crate) ok: Option<f64>,
    /// The percentage of degraded responses, if there were any.
    pub(crate) degraded: Option<&'a MetricValue>,
    /// The percentage of correct responses, if responses can be incorrect.
    pub(crate) accuracy: Option<&'a MetricValue>,
    /// The number of invalid requests, if there were any.
    pub(crate) invalid: Option<&'a MetricValue>,
    /// The errors that occurred with their counts, most frequent first.
    pub(crate) failed: Vec<(&'a str, f64)>,
    /// The latencies, in the order of [`PERCENTILES`].
    pub(crate) percentiles: [Option<&'a MetricValue>; 4],
    /// The CPU and worker utilisation, in the order of [`LOADS`].
    pub(crate) loads: [Option<&'a MetricValue>; 2],
}

impl Row<'_> {
    /// The percentage of requests that did not succeed.
    pub(crate) fn error_rate(&self) -> Option<f64> {
        self.ok.map(|ok| 100.0 - ok)
    }

    /// Whether any request did not succeed.
    pub(crate) fn is_failing(&self) -> bool {
        !self.failed.is_empty() || self.error_rate().is_some_and(|rate| rate > 0.0)
    }
}

/// Returns the kinds of entity that have metrics, such as "service" and "workload", in order of appearance. Excludes
/// "run".
pub(crate) fn kinds(results: &Results) -> Vec<&str> {
    let mut kinds: Vec<&str> = Vec::new();
    for metric in &results.figures {
        if metric.metric.kind != "run" && !kinds.contains(&metric.metric.kind.as_str()) {
            kinds.push(&metric.metric.kind);
        }
    }
    kinds
}

/// Collects the request metrics into one row per entity of `kind`, such as "service", in order of appearance.
pub(crate) fn rows<'a>(results: &'a Results, kind: &str) -> Vec<Row<'a>> {
    let mut rows: Vec<(Row<'a>, [Option<f64>; 2])> = Vec::new();
    let mut places = BTreeMap::new();
    for metric in results.of_kind(kind) {
        let at = *places.entry(metric.metric.subject.as_str()).or_insert_with(|| {
            rows.push((Row { subject: &metric.metric.subject, ..Row::default() }, [None; 2]));
            rows.len() - 1
        });
        let (row, [ok, failed]) = &mut rows[at];
        match metric.metric.name.as_str() {
            metric::REQUESTS => row.requests = Some(metric),
            "calls" => row.requests = row.requests.or(Some(metric)),
            metric::OK => *ok = Some(metric.value),
            metric::OK_SHARE => row.ok = Some(metric.value),
            metric::DEGRADED_SHARE => row.degraded = Some(metric),
            metric::ACCURACY => row.accuracy = Some(metric),
            "invalid" => row.invalid = Some(metric),
            metric::FAILED => *failed = Some(metric.value),
            name => match name.strip_prefix("failed.") {
                Some(reason) if metric.value > 0.0 => row.failed.push((reason, metric.value)),
                _ => {
                    let position_in = |names: &[(&str, &str)]| names.iter().position(|(known, _)| *known == name);
                    if let Some(at) = position_in(&PERCENTILES) {
                        row.percentiles[at] = Some(metric);
                    } else if let Some(at) = position_in(&LOADS) {
                        row.loads[at] = Some(metric);
                    }
                }
            },
        }
    }
    rows.into_iter().map(|(row, ended)| finished(row, ended)).collect()
}

fn finished<'a>(mut row: Row<'a>, [ok, failed]: [Option<f64>; 2]) -> Row<'a> {
    row.failed.order_by(|a, b| b.1.total_cmp(&a.1));
    if let (Some(ok), Some(failed)) = (ok, failed) {
        row.ended = Some(ok + failed);
        if row.ok.is_none() && ok + failed > 0.0 {
            row.ok = Some(100.0 * ok / (ok + failed));
        }
    }
    row
}

/// Returns the request metrics of the whole run. If the results have no run totals and only one workload, returns that
/// workload's metrics.
pub(crate) fn run(results: &Results) -> Option<Row<'_>> {
    let total = rows(results, "run").into_iter().next();
    total.filter(|row| row.requests.is_some() || row.ok.is_some()).or_else(|| {
        let mut workloads = rows(results, "workload");
        if workloads.len() == 1 { workloads.pop() } else { None }
    })
}

/// Whether the table of `kind` would only repeat the totals of the run, because there is one region.
pub(crate) fn repeats_totals(results: &Results, kind: &str) -> bool {
    kind == "region" && rows(results, kind).len() == 1
}

/// The kinds of entity whose metrics are listed as text, because they vary too much to share table columns.
pub(crate) const FREE_FORM_KINDS: [&str; 4] = ["component", "shard", "policy", "telemetry"];

/// Returns the name of each entity of `kind`, with its metrics formatted as text such as "hit ratio 82.3 ± 0.7%".
/// Counters that stayed at zero are left out.
pub(crate) fn describe_subjects<'a>(results: &'a Results, kind: &'a str) -> Vec<(&'a str, Vec<String>)> {
    let mut subjects: Vec<(&str, Vec<String>)> = Vec::new();
    for metric in results.of_kind(kind).filter(|own| own.value != 0.0 || own.metric.unit == "%") {
        let Metric { subject, name, unit, .. } = &metric.metric;
        let unit = if unit == name { "" } else { unit };
        let text =
            format!("{} {}", name.replace(['_', '.'], " "), format::with_margin(metric.value, interval(metric), unit));
        match subjects.last_mut().filter(|(last, _)| last == subject) {
            Some((_, all)) => all.push(text),
            None => subjects.push((subject, vec![text])),
        }
    }
    subjects
}

/// The ends of a metric's confidence interval, if it has one.
pub(crate) fn interval(metric: &MetricValue) -> Option<(f64, f64)> {
    metric.low.zip(metric.high).filter(|(low, high)| low.is_finite() && high.is_finite())
}
