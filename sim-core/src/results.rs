//! What a run or a study found, as plain data: figures with their uncertainty, series over time.
//!
//! Models and reports meet only here. A [`MetricValue`] belongs to a subject of some kind ("service",
//! "workload", "region"; the run itself has kind "run"), so a new part of the world adds figures
//! without adding types.

use serde::Serialize;

use crate::figure::MetricValue;
use crate::stats::Histogram;
use crate::why::Why;

/// Bounds in seconds by which deployments are told apart, wherever it is counted how long they took.
pub const DEPLOYMENT_BOUNDS_S: [f64; 8] = [30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0, 1_800.0, 3_600.0];

/// Everything that one scenario's run (all its replications) yielded.
#[derive(Clone, Debug, PartialEq)]
pub struct Results {
    /// The scenario's name, as its file gives it.
    pub scenario: String,
    /// The scenario's description, as its file gives it; may be empty.
    pub description: String,
    /// The seed of the run.
    pub seed: u64,
    /// How many replications were run to their end.
    pub replications: u32,
    /// The fingerprint of every event of every replication, in order.
    pub digest: u64,
    /// Events executed, over all replications.
    pub events: u64,
    /// Customers' requests, over all replications.
    pub requests: u64,
    /// Virtual seconds of one replication.
    pub simulated_seconds: f64,
    /// Virtual seconds at the start of each replication that no figure includes.
    pub warm_up_seconds: f64,
    /// Figures, grouped by kind and subject.
    pub figures: Vec<MetricValue>,
    /// Figures over time, of the first replication; "spread" alone is of all of them.
    pub series: Vec<Series>,
    /// Whole distributions, over all replications.
    pub distributions: Vec<Distribution>,
    /// What happened in the first replication, entry by entry.
    pub tables: Vec<Table>,
    /// What the scenario expects, and whether it held.
    pub checks: Vec<Check>,
    /// How soon a good answer comes, in seconds; not a number where workloads differ in that.
    pub limit_s: f64,
    /// In how many replications customers were served badly for a while.
    pub troubled: u32,
    /// When that was in the first of those, the worst first.
    pub troubles: Vec<DegradedPeriod>,
    /// What the system showed of each principle of resilience when it was tried; empty unless somebody asked.
    pub scorecard: Vec<Score>,
}

/// How far a system keeps to a principle of resilience, as runs have shown in which something was done to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Score {
    /// The principle: "retry budget".
    pub principle: String,
    /// How far.
    pub mark: Mark,
    /// What was done, and the figure that came of it.
    pub finding: String,
    /// The one change to try next, as an override where there is one; empty if there is none.
    pub advice: String,
}

/// How far a principle is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Mark {
    /// Everywhere that was tried.
    #[serde(rename = "kept")]
    Kept,
    /// In some places, or half way.
    #[serde(rename = "in part")]
    InPart,
    /// Not at all, or not where it counts.
    #[serde(rename = "not")]
    Not,
    /// There is nothing that it could be about.
    #[serde(rename = "does not apply")]
    Void,
    /// The runs do not show it.
    #[serde(rename = "not measured")]
    Unmeasured,
}

impl Mark {
    /// As people read it: "in part".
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

/// A stretch of a replication in which customers were served badly.
#[derive(Clone, Debug, PartialEq)]
pub struct DegradedPeriod {
    /// Whose requests: those of a "workload", or of customers in a "region".
    pub kind: String,
    /// The workload's or the region's name.
    pub subject: String,
    /// Virtual seconds when it began; none if it is as old as the run.
    pub from_s: Option<f64>,
    /// Virtual seconds when it was over; none if it lasts to the end of the run.
    pub to_s: Option<f64>,
    /// Requests that failed in it.
    pub failed: u64,
    /// Requests that were answered later than `limit_s`.
    pub late: u64,
    /// All requests that ended in it.
    pub ended: u64,
    /// How soon a good answer comes, in seconds.
    pub limit_s: f64,
    /// The greatest share of requests that went badly in a step, and when that step began.
    pub worst: (f64, f64),
    /// Whether it came and went: less than half of its steps were bad.
    pub in_bursts: bool,
    /// What happened just before, if anything did: "the fault Crash shop".
    pub trigger: Option<String>,
    /// What its requests go back to.
    pub why: Why,
    /// Where it did not end, what people have done and not taken back: "the action Throttle crowd to 10/s".
    pub in_force: Vec<String>,
    /// Whether the monitoring has noticed it.
    pub notice: Notice,
}

/// Whether somebody was called.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Notice {
    /// Nobody watches.
    #[default]
    Unwatched,
    /// No alert rang that had not been ringing before; the name of one that had, if there was any.
    None(Option<String>),
    /// This was the first.
    By(Alarm),
}

/// An alert that rang for a trouble.
#[derive(Clone, Debug, PartialEq)]
pub struct Alarm {
    /// Its name.
    pub alert: String,
    /// How many seconds after the trouble began it did.
    pub after_s: f64,
    /// Who was told first of any; empty if nobody was.
    pub paged: String,
    /// How many seconds after the trouble began that was.
    pub paged_after_s: Option<f64>,
}

impl DegradedPeriod {
    /// The share of requests that went badly.
    pub fn share(&self) -> f64 {
        (self.failed + self.late) as f64 / self.ended as f64
    }
}

/// What was counted of a stream of requests since the beginning, warm-up included, reading by reading.
#[derive(Clone, Debug, PartialEq)]
pub struct Counters {
    /// What the subject is, as in [`Metric::kind`](crate::figure::Metric::kind).
    pub kind: String,
    /// The subject's name.
    pub subject: String,
    /// Virtual seconds of each reading.
    pub t_s: Vec<f64>,
    /// How many had ended, by how, at each reading; those that never happened are left out.
    pub ended: Vec<(String, Vec<u64>)>,
    /// Bounds of latency in seconds, from small to large.
    pub bounds_s: Vec<f64>,
    /// By bound: how many had been answered within it at each reading.
    pub within: Vec<Vec<u64>>,
    /// The sum of the latencies of answers in seconds, at each reading.
    pub sum_s: Vec<f64>,
}

/// Customers' requests, as a proxy at the way in would log them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessLog {
    /// Whom they asked: "shop/buy".
    pub targets: Vec<String>,
    /// One by one, in the order in which they ended.
    pub requests: Vec<Logged>,
}

/// A request of an [`AccessLog`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Logged {
    /// When it ended.
    pub ended_ns: u64,
    /// How long it took.
    pub took_ns: u64,
    /// The place of its target in [`AccessLog::targets`].
    pub target: u16,
    /// Its status in HTTP: "200".
    pub status: &'static str,
}

/// A customer's request, and all calls that were made for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// Its own number, another for each request.
    pub number: u64,
    /// Who asked.
    pub workload: String,
    /// The calls, that of the customer first, every other behind the one for which it was made.
    pub calls: Vec<TracedCall>,
}

/// A call of a [`Trace`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracedCall {
    /// Its own number, another for each call.
    pub number: u64,
    /// The place in [`Trace::calls`] of the call for which it was made; none for the customer's.
    pub parent: Option<usize>,
    /// What was called: "shop/buy".
    pub target: String,
    /// Virtual nanoseconds when it began.
    pub from_ns: u64,
    /// Virtual nanoseconds when its caller had the end of it.
    pub to_ns: u64,
    /// How it ended: "ok", "timeout".
    pub outcome: String,
    /// How it was tried, one after the other.
    pub attempts: Vec<Attempt>,
}

/// An attempt of a [`TracedCall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// Virtual nanoseconds when it was sent.
    pub sent_ns: u64,
    /// Virtual nanoseconds when a worker took it up, if one did while the call lasted.
    pub started_ns: Option<u64>,
    /// How many nanoseconds it had waited in line then.
    pub waited_ns: u64,
    /// The replica, among all of the world.
    pub replica: Option<u32>,
}

/// An expectation and what became of it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Check {
    /// The figure as the scenario names it, or the objective: "crowd.latency.p99".
    pub figure: String,
    /// What is demanded of it: "below 250ms".
    pub demand: String,
    /// Which part of the run was looked at: "whole run", "during faults".
    pub during: String,
    /// The figure, in `unit`; none if there was nothing to measure.
    pub value: Option<f64>,
    /// Lower end of its 95 % confidence interval, where one can be given.
    pub low: Option<f64>,
    /// Upper end of its 95 % confidence interval, where one can be given.
    pub high: Option<f64>,
    /// As [`Metric::unit`](crate::figure::Metric::unit).
    pub unit: String,
    /// What that means.
    pub verdict: Verdict,
    /// Why, in words; empty where the figures say it all.
    pub reason: String,
}

/// Whether an expectation held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The whole interval is where it should be.
    Pass,
    /// The whole interval is where it should not be.
    Fail,
    /// The interval crosses the limit, or nothing was measured.
    Inconclusive,
}

impl Verdict {
    /// In one word: "pass".
    pub const fn label(self) -> &'static str {
        match self {
            Verdict::Pass => "pass",
            Verdict::Fail => "fail",
            Verdict::Inconclusive => "inconclusive",
        }
    }
}

/// Figures over time that share their columns, one group of rows a subject.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// File name and plot title: "traffic", "latency", "replicas".
    pub name: String,
    /// What a group is: "service", "region" …; the header of the column that names it.
    pub kind: String,
    /// The columns of values.
    pub columns: Vec<Column>,
    /// One group a subject, in the scenario's order.
    pub groups: Vec<Group>,
}

/// A column of a [`Series`].
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    /// The column's header: "desired", "p99".
    pub name: String,
    /// Its unit: "ms", "1/s".
    pub unit: String,
}

/// The rows of one subject.
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    /// The subject's name.
    pub subject: String,
    /// Virtual seconds at the end of each interval.
    pub t_s: Vec<f64>,
    /// One vector a column, each as long as `t_s`; NaN where nothing was observed.
    pub values: Vec<Vec<f64>>,
}

/// A log: what happened, entry by entry, ready to be shown.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// File name and title: "healing", "scaling".
    pub name: String,
    /// The columns' headers, with their units: "t_s".
    pub columns: Vec<String>,
    /// The entries, each as long as `columns`.
    pub rows: Vec<Vec<String>>,
}

/// A whole distribution of durations (nanoseconds).
#[derive(Clone, Debug, PartialEq)]
pub struct Distribution {
    /// What the subject is, as in [`Metric::kind`](crate::figure::Metric::kind).
    pub kind: String,
    /// The subject's name.
    pub subject: String,
    /// What is distributed: "latency".
    pub name: String,
    /// The observations.
    pub histogram: Histogram,
}

/// The ends of the interval of `half_width` around a figure, as far as a figure of that unit can be there:
/// nothing that is measured or counted is below zero, and no share above 100 %. What is above that already, such
/// as the processors used of those asked for, is no share.
///
/// What is cut off holds no possible figure, so the interval covers as often as before.
pub fn possible(unit: &str, value: f64, half_width: f64) -> (f64, f64) {
    let most = if unit == "%" && value <= 100.0 { 100.0 } else { f64::INFINITY };
    ((value - half_width).max(value.min(0.0)), (value + half_width).min(most))
}

impl Series {
    /// A series with these columns, each a name and a unit.
    pub fn new(name: &str, kind: &str, columns: &[(impl AsRef<str>, &str)], groups: Vec<Group>) -> Series {
        let columns = columns.iter().map(|(name, unit)| Column { name: name.as_ref().into(), unit: (*unit).into() });
        Series { name: name.to_owned(), kind: kind.to_owned(), columns: columns.collect(), groups }
    }
}

impl Table {
    /// A log whose columns are called as the header of a CSV file says: "t_s,what,why".
    pub fn new(name: &str, header: &str, rows: Vec<Vec<String>>) -> Table {
        Table { name: name.to_owned(), columns: header.split(',').map(str::to_owned).collect(), rows }
    }
}

impl Results {
    /// The figure `name` of `subject` of `kind`, if it was measured.
    pub fn figure(&self, kind: &str, subject: &str, name: &str) -> Option<&MetricValue> {
        self.of_kind(kind).find(|figure| figure.metric.subject == subject && figure.metric.name == name)
    }

    /// An alias of [`Results::figure`].
    pub fn metric(&self, kind: &str, subject: &str, name: &str) -> Option<&MetricValue> {
        self.figure(kind, subject, name)
    }

    /// The figures of all subjects of `kind`.
    pub fn of_kind(&self, kind: &str) -> impl Iterator<Item = &MetricValue> {
        self.figures.iter().filter(move |figure| figure.metric.kind == kind)
    }

    /// These columns of each entry of the log called `name`; nothing if it does not have them all.
    pub fn entries<'a, const N: usize>(&'a self, name: &str, columns: [&str; N]) -> Vec<[&'a str; N]> {
        let Some(table) = self.tables.iter().find(|table| table.name == name) else { return Vec::new() };
        let places = columns.map(|name| table.columns.iter().position(|column| column == name));
        if places.contains(&None) {
            return Vec::new();
        }
        let cell = |row: &'a Vec<String>, place: Option<usize>| row.get(place?).map(String::as_str);
        table.rows.iter().map(|row| places.map(|place| cell(row, place).unwrap_or_default())).collect()
    }

    /// How many checks came to `verdict`.
    pub fn checked(&self, verdict: Verdict) -> usize {
        self.checks.iter().filter(|check| check.verdict == verdict).count()
    }

    /// The series called `name`, if it was measured.
    pub fn series(&self, name: &str) -> Option<&Series> {
        self.series.iter().find(|series| series.name == name)
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `DegradedPeriod`")]
pub use self::DegradedPeriod as Trouble;
