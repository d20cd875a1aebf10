//! The figures of each subject, gathered from the flat list of metrics into rows of a table.
//!
//! [`Results`] is tidy: a metric a line, named by convention. Tables, headlines and the choice of
//! the busiest subjects all need the same few of them; they are looked up here and nowhere else.

use sim_core::figure::{Metric, MetricValue};
use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::Results;

use crate::words;

/// The percentiles that tables show, with their headings.
pub(crate) const PERCENTILES: [(&str, &str); 4] = [
    (metric::LATENCY_P50, "p50"),
    (metric::LATENCY_P95, "p95"),
    (metric::LATENCY_P99, "p99"),
    (metric::LATENCY_P999, "p99.9"),
];

/// How much of what a service has was in use, with their headings. A worker that waits for an answer is
/// busy and needs no processor, so the two differ; what pods request and are scaled by is the latter.
pub(crate) const LOADS: [(&str, &str); 2] = [("cpu", "CPU"), ("utilisation", "workers busy")];

/// What a table says of one subject.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row<'a> {
    pub(crate) subject: &'a str,
    pub(crate) requests: Option<&'a MetricValue>,
    /// How many ended, well or not.
    pub(crate) ended: Option<f64>,
    /// Of those that ended, how many were answered, in percent.
    pub(crate) ok: Option<f64>,
    /// Of those, how many got less than they asked for, if any did.
    pub(crate) degraded: Option<&'a MetricValue>,
    /// How many of the answers were right, where some can be wrong.
    pub(crate) accuracy: Option<&'a MetricValue>,
    /// How many were wrong themselves, if any were.
    pub(crate) invalid: Option<&'a MetricValue>,
    /// Reasons with how many failed for them, most frequent first; none that is zero.
    pub(crate) failed: Vec<(&'a str, f64)>,
    /// As [`PERCENTILES`] orders them.
    pub(crate) percentiles: [Option<&'a MetricValue>; 4],
    /// As [`LOADS`] orders them.
    pub(crate) loads: [Option<&'a MetricValue>; 2],
}

/// The kinds of subjects that have figures, but for the run itself, in the order of the results.
pub(crate) fn kinds(results: &Results) -> Vec<&str> {
    let mut kinds: Vec<&str> = Vec::new();
    for figure in &results.figures {
        if figure.metric.kind != "run" && !kinds.contains(&figure.metric.kind.as_str()) {
            kinds.push(&figure.metric.kind);
        }
    }
    kinds
}

/// A row a subject of `kind`, in the order of the results.
pub(crate) fn rows<'a>(results: &'a Results, kind: &str) -> Vec<Row<'a>> {
    let mut rows: Vec<(Row<'a>, [Option<f64>; 2])> = Vec::new();
    for figure in results.of_kind(kind) {
        // Metrics come grouped by subject, so the last row is nearly always the one.
        let at = rows.iter().rposition(|(row, _)| row.subject == figure.metric.subject).unwrap_or_else(|| {
            rows.push((Row { subject: &figure.metric.subject, ..Row::default() }, [None; 2]));
            rows.len() - 1
        });
        let (row, [ok, failed]) = &mut rows[at];
        match figure.metric.name.as_str() {
            "requests" => row.requests = Some(figure),
            "calls" => row.requests = row.requests.or(Some(figure)),
            "ok" => *ok = Some(figure.value),
            metric::OK_SHARE => row.ok = Some(figure.value),
            metric::DEGRADED_SHARE => row.degraded = Some(figure),
            "accuracy" => row.accuracy = Some(figure),
            "invalid" => row.invalid = Some(figure),
            "failed" => *failed = Some(figure.value),
            name => match name.strip_prefix("failed.") {
                Some(reason) if figure.value > 0.0 => row.failed.push((reason, figure.value)),
                _ => {
                    let of = |names: &[(&str, &str)]| names.iter().position(|(known, _)| *known == name);
                    if let Some(at) = of(&PERCENTILES) {
                        row.percentiles[at] = Some(figure);
                    } else if let Some(at) = of(&LOADS) {
                        row.loads[at] = Some(figure);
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

/// The row of the run as a whole; of its only workload if there is none.
pub(crate) fn run(results: &Results) -> Option<Row<'_>> {
    let total = rows(results, "run").into_iter().next();
    total.filter(|row| row.requests.is_some() || row.ok.is_some()).or_else(|| {
        let mut workloads = rows(results, "workload");
        if workloads.len() == 1 { workloads.pop() } else { None }
    })
}

/// What tells figures of its own, which have no column in common.
pub(crate) const TELLING: [&str; 4] = ["component", "shard", "policy", "telemetry"];

/// What each component, or policy, told of itself, in words: "hit ratio 82.3 ± 0.7 %".
pub(crate) fn told<'a>(results: &'a Results, kind: &'a str) -> Vec<(&'a str, Vec<String>)> {
    let mut told: Vec<(&str, Vec<String>)> = Vec::new();
    for figure in results.of_kind(kind) {
        let Metric { subject, name, unit, .. } = &figure.metric;
        let words =
            format!("{} {}", name.replace(['_', '.'], " "), words::with_margin(figure.value, interval(figure), unit));
        match told.last_mut().filter(|(last, _)| last == subject) {
            Some((_, all)) => all.push(words),
            None => told.push((subject, vec![words])),
        }
    }
    told
}

/// Both ends of a metric's interval, where it has them.
pub(crate) fn interval(figure: &MetricValue) -> Option<(f64, f64)> {
    figure.low.zip(figure.high).filter(|(low, high)| low.is_finite() && high.is_finite())
}

/// How much a subject was used, to tell the busiest; zero if it was not counted.
pub(crate) fn traffic(results: &Results, kind: &str, subject: &str) -> f64 {
    let counted = ["requests", "calls"].into_iter().find_map(|name| results.figure(kind, subject, name));
    counted.map_or(0.0, |figure| figure.value).max(0.0)
}
