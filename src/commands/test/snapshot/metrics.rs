//! Selects the metrics of a snapshot, and measures how far another seed can move each of them.

use std::collections::{BTreeMap, BTreeSet};

use gameday_analysis::assessment::IncidentRecord;
use gameday_analysis::record::RunRecord;
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::stats::{Welford, mean, student};

use super::super::execute::Judged;
use super::{Entry, HARM, rounded};

/// The probability that another seed stays within the range of one metric. It is high, because a suite has hundreds.
const LEVEL: f64 = 0.9995;
/// The most metrics of one component.
const PER_COMPONENT: usize = 2;

/// The metrics of each workload, with their units.
const OF_WORKLOADS: [(&str, &str); 5] = [
    (metric::RATE, "req/s"),
    (metric::ERROR_RATE, "%"),
    (metric::DEGRADED_SHARE, "%"),
    (metric::LATENCY_P50, "ms"),
    (metric::LATENCY_P99, "ms"),
];
const OF_CLUSTER: [(&str, &str); 2] = [(metric::COST, "$"), (metric::NODE_HOURS, "h")];
/// A component gets the first of these that it has.
const OF_COMPONENTS: [(&str, &str); 14] = [
    ("hit_ratio", "%"),
    ("delay.p99", "ms"),
    (metric::LEADERLESS, "s"),
    ("put.mean", "ms"),
    ("get.mean", "ms"),
    ("time_to_first_token.p99", "ms"),
    ("time_per_output_token.p99", "ms"),
    ("wait.mean", "ms"),
    ("active", "connections"),
    ("lag.mean", "ms"),
    ("lost", "lost"),
    ("destroyed", "lost"),
    ("avoided", "operations"),
    ("peers", "servers"),
];

/// The total size of the incidents of each kind of harm. Their subjects are left out, because those vary by seed.
pub(super) fn harm(judged: &Judged) -> Vec<Entry> {
    fn incidents(record: &RunRecord) -> impl Iterator<Item = &IncidentRecord> {
        record.evidence.iter().flat_map(|evidence| &evidence.incidents)
    }

    let mut sizes = BTreeMap::new();
    for (index, record) in judged.records.iter().enumerate() {
        for incident in incidents(record) {
            let key = (format!("{HARM}{}", incident.harm.id()), incident.harm.unit());
            sizes.entry(key).or_insert_with(|| vec![0.0; judged.records.len()])[index] += incident.size as f64;
        }
    }

    sizes.iter().filter_map(|((key, unit), values)| entry(key, unit, values, judged.stated)).collect()
}

pub(super) fn of_workloads(judged: &Judged) -> Vec<Entry> {
    select(judged, "workload", &OF_WORKLOADS, usize::MAX)
}

/// The cost, the replicas of each service, and the main metrics of each component.
pub(super) fn of_system(judged: &Judged) -> Vec<Entry> {
    let mut entries = select(judged, "cluster", &OF_CLUSTER, 1);
    entries.extend(select(judged, "service", &[(metric::REPLICAS_MEAN, "replicas")], 1));
    entries.extend(select(judged, "component", &OF_COMPONENTS, PER_COMPONENT));
    entries
}

/// The first `most` of the `names` that each subject of this `kind` has.
fn select(judged: &Judged, kind: &str, names: &[(&str, &str)], most: usize) -> Vec<Entry> {
    let mut seen = BTreeSet::new();
    let mut metrics = Vec::new();
    for ([_, subject, _], _) in judged.records[0].cell.figures.iter().filter(|(key, _)| key[0] == kind) {
        if seen.insert(subject) {
            metrics.extend(names.iter().map(|(name, unit)| MetricValue::new(kind, subject, name, unit, 0.0).metric));
        }
    }
    let rows = Vec::from_iter(judged.records.iter().map(|record| record.cell.values(&metrics)));

    let mut entries = Vec::new();
    for first in (0..metrics.len()).step_by(names.len()) {
        let of_subject = (first..first + names.len()).filter_map(|index| {
            let metric = &metrics[index];
            let key = if metric.subject.is_empty() {
                metric.name.clone()
            } else {
                format!("{}.{}", metric.subject, metric.name)
            };
            entry(&key, &metric.unit, &Vec::from_iter(rows.iter().map(|row| row[index])), judged.stated)
        });
        entries.extend(of_subject.take(most));
    }
    entries
}

/// The mean of the first `stated` of the `values`. All of them give the prediction interval of such a mean.
fn entry(key: &str, unit: &str, values: &[f64], stated: usize) -> Option<Entry> {
    let value = mean(values[..stated].iter().copied().filter(|value| !value.is_nan()));
    if !value.is_finite() {
        return None;
    }

    let all: Welford = values.iter().copied().filter(|value| value.is_finite()).collect();
    let count = all.count() as f64;
    let range = (count > 1.0).then(|| {
        let reach = student(count - 1.0, LEVEL) * (all.variance() * (1.0 / stated as f64 + 1.0 / count)).sqrt();
        ((all.mean() - reach).max(0.0), all.mean() + reach)
    });
    Some(Entry { key: key.to_owned(), value: format!("{} {unit}", rounded(value)), range })
}
