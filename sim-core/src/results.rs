//! The results of a run as plain data: metrics with confidence intervals, time series, incidents, traces and checks.
//!
//! These types are the only interface between models and reports. Each [`MetricValue`] belongs to a subject of some
//! kind, such as "run", "service", "workload" or "region", so a new model can add metrics without adding types.

use serde::{Deserialize, Serialize};

use crate::condition::Condition;
use crate::logs::Logs;
use crate::metric_value::MetricValue;
use crate::qualifications::Qualifications;
use crate::root_cause::{CheckCause, Why};
use crate::sample::Sample;
use crate::stats::Histogram;
use crate::trigger::Attribution;

/// The histogram bucket boundaries for deployment durations, in seconds.
pub const DEPLOYMENT_BOUNDS_S: [f64; 8] = [30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0, 1_800.0, 3_600.0];

/// The results of one scenario over all its replications.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Results {
    /// The scenario's name.
    pub scenario: String,
    /// The scenario's description. It may be empty.
    pub description: String,
    /// The random seed of the run.
    pub seed: u64,
    /// The number of completed replications.
    pub replications: u32,
    /// A hash of every event of every replication, in order. Identical runs have the same digest.
    pub digest: u64,
    /// The number of events executed in all replications.
    pub events: u64,
    /// The number of client requests in all replications.
    pub requests: u64,
    /// The simulated duration of one replication, in seconds.
    pub simulated_seconds: f64,
    /// The warm-up at the start of each replication, in seconds. Request metrics exclude it.
    pub warm_up_seconds: f64,
    /// The metric values, grouped by the kind and name of the entity that they measure, such as a service.
    pub figures: Vec<MetricValue>,
    /// Time series from the first replication. Only the "spread" series covers all replications.
    pub series: Vec<Series>,
    /// Latency histograms, merged over all replications.
    pub distributions: Vec<Distribution>,
    /// Event logs from the first replication.
    pub logs: Logs,
    /// The result of each of the scenario's expectations.
    pub checks: Vec<Check>,
    /// The conditions that count towards the verdict besides the checks, worst first.
    pub conditions: Vec<Condition>,
    /// The replications behind the checks and conditions, if they are not those of the metrics.
    pub sample: Option<Sample>,
    /// The lowest and the highest value of the main metrics across the ranges of the scenario's unknowns.
    pub ranges: Vec<MetricRange>,
    /// The guesses, caveats and calibration of the scenario.
    pub qualifications: Qualifications,
    /// The latency threshold of a good request, in seconds. NaN if the workloads have different thresholds.
    pub limit_s: f64,
    /// The number of replications that had an incident.
    pub troubled: u32,
    /// The incidents of one replication, worst first. That replication is the one with the most kinds of permanent
    /// harm, such as lost writes, among those that had incidents. A tie goes to the earliest replication.
    pub troubles: Vec<DegradedPeriod>,
    /// What is known about the trigger of each incident, in the order of `troubles`.
    pub triggers: Vec<Attribution>,
    /// The causes of each failed check that no incident explains.
    pub check_causes: Vec<CheckCause>,
    /// The resilience scorecard, with one entry per principle. Empty unless it was requested.
    pub scorecard: Vec<Score>,
}

/// The values that a metric takes across the ranges of the unknowns.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MetricRange {
    pub metric: &'static str,
    pub low: f64,
    pub high: f64,
}

/// A scorecard entry: how well the system followed one resilience principle in fault injection experiments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Score {
    /// The name of the principle, such as "retry budget".
    pub principle: String,
    /// Whether the system followed the principle fully, partly or not at all.
    pub mark: Mark,
    /// A description of the experiment that tested this principle, and of what it measured.
    pub finding: String,
    /// The change to try next, as an override where possible. Empty if there is none.
    pub advice: String,
}

impl Score {
    /// The resilience score in percent, or `None` if no principle applies.
    ///
    /// A principle that held counts fully, one that held in part counts half, and one that failed or was not measured
    /// counts zero. Principles that do not apply are left out.
    pub fn overall(scores: &[Score]) -> Option<f64> {
        let count = |mark: Mark| scores.iter().filter(|score| score.mark == mark).count() as f64;
        let applicable = scores.len() as f64 - count(Mark::Void);
        (applicable > 0.0).then(|| 100.0 * (count(Mark::Kept) + count(Mark::InPart) / 2.0) / applicable)
    }
}

/// The grade of a scorecard entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Mark {
    /// The principle held in every experiment.
    #[serde(rename = "kept")]
    Kept,
    /// The principle held in some experiments, or only partly.
    #[serde(rename = "in part")]
    InPart,
    /// The principle did not hold at all, or failed in the cases that matter.
    #[serde(rename = "not")]
    Not,
    /// The principle does not apply to this system.
    #[serde(rename = "does not apply")]
    Void,
    /// The experiments were inconclusive.
    #[serde(rename = "not measured")]
    Unmeasured,
}

impl Mark {
    /// The serialised name of the grade, such as "in part".
    pub const fn label(self) -> &'static str {
        match self {
            Mark::Kept => "kept",
            Mark::InPart => "in part",
            Mark::Not => "not",
            Mark::Void => "does not apply",
            Mark::Unmeasured => "not measured",
        }
    }
}

/// An incident: a period in one replication during which one workload, service or other entity suffered one kind of
/// [harm](DegradedPeriod::harm).
///
/// The field docs describe failed or slow requests. For other kinds of harm, the counts are in that harm's
/// [unit](crate::harm::Harm::unit), such as messages.
#[derive(Clone, Debug, PartialEq)]
pub struct DegradedPeriod {
    /// The kind of incident. For failed or slow requests, it says what was affected: "workload", "region", or "run" for
    /// several workloads together. For other harm, it is the harm's [identifier](crate::harm::Harm::id).
    pub kind: String,
    /// The name of the affected workload, region, component, service or release.
    pub subject: String,
    /// The start time in simulated seconds. `None` if the incident was present from the start of the run.
    pub from_s: Option<f64>,
    /// The end time in simulated seconds. `None` if the incident lasted until the end of the run.
    pub to_s: Option<f64>,
    /// The number of requests that failed during the incident.
    pub failed: u64,
    /// The number of requests that succeeded but took longer than `limit_s`.
    pub late: u64,
    /// The number of requests that completed during the incident, including failures.
    pub ended: u64,
    /// The latency threshold of a good request, in seconds.
    pub limit_s: f64,
    /// The fraction of failed or slow requests in the worst sampling interval, and that interval's start time in
    /// seconds.
    pub worst: (f64, f64),
    /// Whether the incident was intermittent: less than half of its sampling intervals were bad.
    pub in_bursts: bool,
    /// A description of the event that immediately preceded the incident, such as a fault, if there was one.
    pub trigger: Option<String>,
    /// The root cause analysis.
    pub why: Why,
    /// If the incident did not end, descriptions of the operator actions that were still in effect at the end of the
    /// run.
    pub in_force: Vec<String>,
    /// Whether monitoring detected the incident.
    pub notice: Notice,
}

/// Whether monitoring detected an incident.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Notice {
    /// The scenario has no monitoring.
    #[default]
    Unwatched,
    /// No new alert fired. Holds the name of an alert that was already firing, if there was one.
    None(Option<String>),
    /// The first alert that fired for the incident.
    By(Alarm),
}

/// An alert that fired for an incident.
#[derive(Clone, Debug, PartialEq)]
pub struct Alarm {
    /// The name of the alert.
    pub alert: String,
    /// The time from the start of the incident until the alert fired, in seconds.
    pub after_s: f64,
    /// The receiver of the first notification of any alert for the incident. Empty if none was sent.
    pub paged: String,
    /// The time from the start of the incident until the first notification was sent, in seconds.
    pub paged_after_s: Option<f64>,
}

impl DegradedPeriod {
    /// The fraction of requests that failed or were slow, from 0 to 1.
    pub fn share(&self) -> f64 {
        (self.failed + self.late) as f64 / self.ended as f64
    }
}

/// Cumulative request counters of one measured entity, such as a service, sampled over time. They include the warm-up.
#[derive(Clone, Debug, PartialEq)]
pub struct Counters {
    /// The kind of entity that was measured, as in [`Metric::kind`](crate::metric_value::Metric::kind).
    pub kind: String,
    /// The name of the entity, such as a service, whose requests are counted.
    pub subject: String,
    /// The time of each sample, in simulated seconds.
    pub t_s: Vec<f64>,
    /// For each outcome, the number of completed requests at each sample. Outcomes that never occurred are omitted.
    pub ended: Vec<(String, Vec<u64>)>,
    /// The latency bucket boundaries in seconds, in ascending order.
    pub bounds_s: Vec<f64>,
    /// Cumulative latency buckets: `within[b][s]` is the number of requests that had succeeded within `bounds_s[b]`
    /// seconds by sample `s`.
    pub within: Vec<Vec<u64>>,
    /// The total latency of successful requests at each sample, in seconds.
    pub sum_s: Vec<f64>,
}

/// Client requests, as an ingress proxy would log them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessLog {
    /// The requested endpoints, such as "shop/buy".
    pub targets: Vec<String>,
    /// The requests, in order of completion.
    pub requests: Vec<Logged>,
}

/// One request in an [`AccessLog`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Logged {
    /// The completion time, in simulated nanoseconds.
    pub ended_ns: u64,
    /// The latency, in nanoseconds.
    pub took_ns: u64,
    /// The index of the endpoint in [`AccessLog::targets`].
    pub target: u16,
    /// The HTTP status code, such as "200".
    pub status: &'static str,
}

/// A distributed trace: one client request and all the calls that it caused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// The unique ID of the request.
    pub number: u64,
    /// The name of the workload that sent the request.
    pub workload: String,
    /// The calls. The client's call is first, and every other call comes after its parent.
    pub calls: Vec<TracedCall>,
}

/// One call in a [`Trace`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracedCall {
    /// The unique ID of the call.
    pub number: u64,
    /// The index of the parent call in [`Trace::calls`]. `None` for the client's call.
    pub parent: Option<usize>,
    /// The called endpoint, such as "shop/buy".
    pub target: String,
    /// The start time, in simulated nanoseconds.
    pub from_ns: u64,
    /// The time at which the call completed for its caller, in simulated nanoseconds.
    pub to_ns: u64,
    /// The outcome, such as "ok" or "timeout".
    pub outcome: String,
    /// The attempts, in the order in which they were sent.
    pub attempts: Vec<Attempt>,
}

/// One attempt of a [`TracedCall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The time at which the attempt was sent, in simulated nanoseconds.
    pub sent_ns: u64,
    /// The time at which a worker started the attempt, in simulated nanoseconds. `None` if the call ended first.
    pub started_ns: Option<u64>,
    /// The time that the attempt spent in the queue before it started, in nanoseconds.
    pub waited_ns: u64,
    /// The ID of the replica, which is unique across all services.
    pub replica: Option<u32>,
}

/// The result of one expectation.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Check {
    /// The metric as the scenario names it, such as "crowd.latency.p99", or a description of the SLO.
    pub figure: String,
    /// The required value, such as "below 250ms".
    pub demand: String,
    /// The evaluated part of the run, such as "whole run" or "during faults".
    pub during: String,
    /// The measured value, in `unit`. `None` if there was no data.
    pub value: Option<f64>,
    /// The lower bound of the 95% confidence interval, if there is one.
    pub low: Option<f64>,
    /// The upper bound of the 95% confidence interval, if there is one.
    pub high: Option<f64>,
    /// The unit of the value, as in [`Metric::unit`](crate::metric_value::Metric::unit).
    pub unit: String,
    /// Whether the expectation held.
    pub verdict: Verdict,
    /// An explanation of the verdict. Empty if the values are self-explanatory.
    pub reason: String,
}

/// Whether an expectation held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The whole confidence interval meets the requirement.
    Pass,
    /// The whole confidence interval violates the requirement.
    Fail,
    /// The confidence interval includes the threshold, or there was no data.
    Inconclusive,
}

// These helpers build and parse the text in `Check::figure`. That text's format must not change, because JUnit test
// names and JSON output contain it.
impl Check {
    const SLO: &str = ": good";
    const GUARANTEES: &str = "promises of ";

    /// The identifier of the SLO check of `workload`. `within` is " within 500ms", or empty.
    pub fn slo_id(workload: &str, within: &str) -> String {
        format!("{workload}{}{within}", Check::SLO)
    }

    /// If this is an SLO check, returns the workload name and the latency suffix that were passed to [`Check::slo_id`].
    pub fn slo(&self) -> Option<(&str, &str)> {
        self.figure.rsplit_once(Check::SLO).filter(|(_, within)| within.is_empty() || within.starts_with(" within "))
    }

    /// The identifier of the check that `store` keeps its consistency guarantees.
    pub fn guarantees_id(store: &str) -> String {
        format!("{}{store}", Check::GUARANTEES)
    }

    /// If this check covers a store's consistency guarantees, returns the store name that was passed to
    /// [`Check::guarantees_id`].
    pub fn guarantees_of(&self) -> Option<&str> {
        self.figure.strip_prefix(Check::GUARANTEES)
    }
}

impl Verdict {
    /// The serialised name of the verdict, such as "pass".
    pub const fn label(self) -> &'static str {
        match self {
            Verdict::Pass => "pass",
            Verdict::Fail => "fail",
            Verdict::Inconclusive => "inconclusive",
        }
    }
}

/// A set of time series with the same columns, with one group of rows for each service, region or other measured
/// entity.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// The name of the series and of its output file, such as "traffic", "latency" or "replicas".
    pub name: String,
    /// The kind of entity that each group describes, such as "service" or "region". It is also the header of the column
    /// with their names.
    pub kind: String,
    /// The value columns.
    pub columns: Vec<Column>,
    /// One group of rows per measured entity, in the scenario's order.
    pub groups: Vec<Group>,
}

/// A column of a [`Series`].
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    /// The column header, such as "desired" or "p99".
    pub name: String,
    /// The unit of the values, such as "ms" or "1/s".
    pub unit: String,
}

/// The rows of one service, region or other measured entity in a [`Series`].
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    /// The name of the service, region or other entity that these rows describe.
    pub subject: String,
    /// The end time of each sampling interval, in simulated seconds.
    pub t_s: Vec<f64>,
    /// One vector per column, each as long as `t_s`. A value is NaN if nothing was observed in its interval.
    pub values: Vec<Vec<f64>>,
}

/// A named histogram of durations, in nanoseconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Distribution {
    /// The kind of entity that was measured, as in [`Metric::kind`](crate::metric_value::Metric::kind).
    pub kind: String,
    /// The name of the entity that was measured, such as a workload.
    pub subject: String,
    /// The measured quantity, such as "latency".
    pub name: String,
    /// The observed values.
    pub histogram: Histogram,
}

/// Returns the interval `value ± half_width`, clamped to the values that are possible in `unit`.
///
/// If `value` is not negative, the lower bound is at least zero. For a percentage, the upper bound is at most 100%,
/// unless `value` itself exceeds 100%, as CPU usage relative to the request can. Clamping removes only impossible
/// values, so it does not reduce the interval's coverage.
pub fn possible(unit: &str, value: f64, half_width: f64) -> (f64, f64) {
    let most = if unit == "%" && value <= 100.0 { 100.0 } else { f64::INFINITY };
    ((value - half_width).max(value.min(0.0)), (value + half_width).min(most))
}

impl Series {
    /// Creates a series. Each column is a name and a unit.
    pub fn new(name: &str, kind: &str, columns: &[(impl AsRef<str>, &str)], groups: Vec<Group>) -> Series {
        let columns = columns.iter().map(|(name, unit)| Column { name: name.as_ref().into(), unit: (*unit).into() });
        Series { name: name.to_owned(), kind: kind.to_owned(), columns: columns.collect(), groups }
    }
}

impl Results {
    /// Returns the metric `name` of the entity called `subject`, whose `kind` is for example "service". `None` if it
    /// was not measured.
    pub fn figure(&self, kind: &str, subject: &str, name: &str) -> Option<&MetricValue> {
        self.of_kind(kind).find(|value| value.metric.subject == subject && value.metric.name == name)
    }

    /// An alias of [`Results::figure`].
    pub fn metric(&self, kind: &str, subject: &str, name: &str) -> Option<&MetricValue> {
        self.figure(kind, subject, name)
    }

    /// Returns the metrics of every entity of one `kind`, such as "service".
    pub fn of_kind(&self, kind: &str) -> impl Iterator<Item = &MetricValue> {
        self.figures.iter().filter(move |value| value.metric.kind == kind)
    }

    /// Returns the number of checks with this `verdict`.
    pub fn checked(&self, verdict: Verdict) -> usize {
        self.checks.iter().filter(|check| check.verdict == verdict).count()
    }

    /// Returns the series `name`, if it was recorded.
    pub fn series(&self, name: &str) -> Option<&Series> {
        self.series.iter().find(|series| series.name == name)
    }
}
