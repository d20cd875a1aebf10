//! Selects what a snapshot describes, with its value in each replication.

use std::collections::{BTreeMap, BTreeSet};

use gameday_analysis::assessment::IncidentRecord;
use gameday_analysis::cell::Cell;
use gameday_analysis::record::RunRecord;
use sim_core::metric::{self, journey};
use sim_core::metric_value::MetricValue;

use super::make_unique;

/// The start of the key of a kind of harm.
pub(super) const HARM: &str = "harm ";
/// The start of the keys of a single incident.
pub(super) const INCIDENT: &str = "incident ";
/// The key of the number of incidents.
pub(super) const INCIDENTS: &str = "incidents";
/// The name of the percentage of requests that failed, or missed the latency threshold of their SLO.
pub(super) const BAD_REQUESTS: &str = "bad_requests";
/// The most single incidents that a snapshot lists.
const INCIDENTS_MAX: usize = 3;
/// The most metrics of one component.
const PER_COMPONENT: usize = 2;

/// The names of metrics, with their units.
type Names = &'static [(&'static str, &'static str)];

const OF_WORKLOADS: Names = &[
    (metric::RATE, "req/s"),
    (BAD_REQUESTS, "%"),
    (metric::ERROR_RATE, "%"),
    (metric::DEGRADED_SHARE, "%"),
    (journey::LOST_SHARE, "%"),
    (journey::VALUE_LOST, ""),
    (metric::LATENCY_P50, "ms"),
    (metric::LATENCY_P99, "ms"),
];
const OF_SERVICES: Names = &[(metric::REPLICAS_MEAN, "replicas")];
const OF_CLUSTER: Names = &[(metric::COST, "$"), (metric::NODE_HOURS, "h")];
/// A component gets the first of these that it has.
const OF_COMPONENTS: Names = &[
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
/// The metrics that measure harm.
const OF_HARM: [&str; 5] =
    [BAD_REQUESTS, metric::ERROR_RATE, metric::DEGRADED_SHARE, journey::LOST_SHARE, journey::VALUE_LOST];

/// One quantity, over the replications of a test.
pub(super) struct Series {
    pub(super) key: String,
    pub(super) unit: &'static str,
    /// The value in each replication. It is NaN if the replication did not measure it.
    pub(super) values: Vec<f64>,
    /// Whether a value of zero means that the replication does not have this.
    pub(super) is_harm: bool,
}

impl Series {
    /// The index and the value of each replication that has this quantity.
    pub(super) fn present(&self) -> impl Iterator<Item = (usize, f64)> {
        self.values
            .iter()
            .copied()
            .enumerate()
            .filter(|(_, value)| value.is_finite() && (*value > 0.0 || !self.is_harm))
    }

    /// The index of the first replication whose value is nearest to `wanted`.
    pub(super) fn nearest(&self, wanted: f64) -> Option<usize> {
        self.present().min_by(|a, b| (a.1 - wanted).abs().total_cmp(&(b.1 - wanted).abs())).map(|(index, _)| index)
    }
}

/// Reduces the metrics of `cell` to those that a snapshot can describe, so that a large sample takes little memory.
pub(crate) fn reduce(cell: &mut Cell) {
    let mut seen = BTreeSet::new();
    let mut keys = Vec::new();
    let mut metrics = Vec::new();
    for ([kind, subject, _], _) in cell.figures.iter().filter(|([kind, subject, _], _)| seen.insert((kind, subject))) {
        for (name, unit) in names_of(kind) {
            let source = if *name == BAD_REQUESTS { metric::GOOD_SHARE } else { name };
            keys.push([kind.clone(), subject.clone(), (*name).to_owned()]);
            metrics.push(MetricValue::new(kind, subject, source, unit, 0.0).metric);
        }
    }

    let values = cell.values(&metrics);
    cell.figures = Vec::new();
    for (key, value) in keys.into_iter().zip(values).filter(|(_, value)| !value.is_nan()) {
        let value = if key[2] == BAD_REQUESTS { 100.0 - value } else { value };
        cell.figures.push((key, value));
    }
}

fn names_of(kind: &str) -> Names {
    match kind {
        "workload" => OF_WORKLOADS,
        "cluster" => OF_CLUSTER,
        "service" => OF_SERVICES,
        "component" => OF_COMPONENTS,
        _ => &[],
    }
}

/// Everything that the snapshot of these [reduced](reduce) records describes, in its sections.
pub(super) fn sections(records: &[RunRecord]) -> [Vec<Series>; 3] {
    let mut incidents = vec![
        count(records, INCIDENTS, |_| true),
        count(records, "incidents that last to the end", |incident| incident.to_s.is_none()),
    ];
    incidents.extend(harm(records));
    incidents.extend(common_incidents(records));

    let mut sections = [incidents, of_workloads(records), of_system(records)];
    make_unique(sections.iter_mut().flatten().map(|series| &mut series.key));
    sections
}

pub(super) fn incidents_of(record: &RunRecord) -> &[IncidentRecord] {
    record.evidence.as_ref().map_or(&[], |evidence| &evidence.incidents)
}

fn count(records: &[RunRecord], key: &str, counts: fn(&&IncidentRecord) -> bool) -> Series {
    let values = records.iter().map(|record| incidents_of(record).iter().filter(counts).count() as f64).collect();
    Series { key: key.to_owned(), unit: "", values, is_harm: true }
}

/// The total size of the incidents of each kind of harm. Their subjects are left out, because chance decides those.
pub(super) fn harm(records: &[RunRecord]) -> Vec<Series> {
    let mut sizes = BTreeMap::new();
    for (index, record) in records.iter().enumerate() {
        for incident in incidents_of(record) {
            let key = (format!("{HARM}{}", incident.harm.id()), incident.harm.unit());
            sizes.entry(key).or_insert_with(|| vec![0.0; records.len()])[index] += incident.size as f64;
        }
    }

    sizes.into_iter().map(|((key, unit), values)| Series { key, unit, values, is_harm: true }).collect()
}

/// The start and the length of the worst incident of each subject and kind of harm, if every replication has one.
fn common_incidents(records: &[RunRecord]) -> Vec<Series> {
    let mut by_subject: BTreeMap<String, Vec<&IncidentRecord>> = BTreeMap::new();
    for record in records {
        let mut seen = BTreeSet::new();
        for incident in incidents_of(record) {
            let name = format!("{INCIDENT}{} of {}", incident.harm.label(), incident.subject);
            if seen.insert(name.clone()) {
                by_subject.entry(name).or_default().push(incident);
            }
        }
    }

    let mut found = Vec::new();
    for (name, incidents) in by_subject.iter().filter(|(_, all)| all.len() == records.len()).take(INCIDENTS_MAX) {
        let starts: Vec<f64> = incidents.iter().map(|incident| incident.from_s.unwrap_or(0.0)).collect();
        let lengths = incidents.iter().zip(&starts).map(|(incident, start)| incident.to_s.unwrap_or(f64::NAN) - start);
        let lengths = lengths.collect();
        found.push(Series { key: format!("{name}, start"), unit: "s", values: starts, is_harm: false });
        found.push(Series { key: format!("{name}, length"), unit: "s", values: lengths, is_harm: false });
    }
    found
}

pub(super) fn of_workloads(records: &[RunRecord]) -> Vec<Series> {
    select(records, "workload", usize::MAX)
}

/// The cost, the replicas of each service, and the main metrics of each component.
pub(super) fn of_system(records: &[RunRecord]) -> Vec<Series> {
    let mut found = select(records, "cluster", 1);
    found.extend(select(records, "service", 1));
    found.extend(select(records, "component", PER_COMPONENT));
    found
}

/// The first `most` metrics that each subject of this `kind` has.
fn select(records: &[RunRecord], kind: &str, most: usize) -> Vec<Series> {
    let mut subjects = Vec::new();
    let mut by_subject: BTreeMap<&str, BTreeMap<&str, Vec<f64>>> = BTreeMap::new();
    for (index, record) in records.iter().enumerate() {
        for ([_, subject, name], value) in record.cell.figures.iter().filter(|(key, _)| key[0] == kind) {
            if !by_subject.contains_key(subject.as_str()) {
                subjects.push(subject);
            }
            let metrics = by_subject.entry(subject).or_default();
            metrics.entry(name).or_insert_with(|| vec![f64::NAN; records.len()])[index] = *value;
        }
    }

    let mut found = Vec::new();
    for subject in subjects {
        let mut metrics = by_subject.remove(subject.as_str()).unwrap_or_default();
        let measured = names_of(kind).iter().filter_map(|(name, unit)| Some((name, unit, metrics.remove(name)?)));
        for (name, unit, values) in measured.take(most) {
            let key = if subject.is_empty() { (*name).to_owned() } else { format!("{subject}.{name}") };
            found.push(Series { key, unit, values, is_harm: OF_HARM.contains(name) });
        }
    }
    found
}
