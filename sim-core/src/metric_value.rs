//! Metrics and their values.
//!
//! A [`Metric`] is self-describing: its producer sets its unit, the direction in which it improves, and how prominently
//! it is reported. Code that compares, aggregates or lists metrics therefore needs no list of names.

use serde::{Deserialize, Serialize};

/// The identity of a metric, and how to interpret its values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metric {
    /// The kind of entity that was measured, such as "run", "service", "workload" or "region".
    pub kind: String,
    /// The name of the entity that was measured. Empty if there is only one of its kind, such as the run.
    pub subject: String,
    /// The dotted name of the metric, such as "latency.p99" or "failed.timeout". See [`metric`](crate::metric).
    pub name: String,
    /// The unit, such as "ms", "1/s", "%" or "requests".
    pub unit: String,
    /// Whether lower or higher values are better.
    pub better: Better,
    /// Whether the metric counts events, so that the values of several runs can be summed.
    pub counted: bool,
    /// How prominently the metric is reported.
    pub attention: Attention,
}

/// The direction in which a metric improves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Better {
    /// Lower is better, as for latency or cost.
    Lower,
    /// Higher is better, as for successful requests.
    Higher,
    /// Neither direction is better, as for utilisation.
    Neither,
}

/// How prominently a metric is reported when the user has not selected metrics by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Attention {
    /// The metric counts acknowledged data that was lost. Studies report it, and `gameday advise` fixes it first.
    Loss,
    /// Studies report the metric by default.
    Headline,
    /// The metric is listed in the results.
    Normal,
    /// The metric is omitted when it is zero.
    Rare,
}

impl Metric {
    /// Whether `other` has the same kind, subject, name and unit. The other fields only affect ranking and display.
    /// They are ignored, because they may differ between gameday versions.
    pub fn measures_same(&self, other: &Metric) -> bool {
        (&self.kind, &self.subject, &self.name, &self.unit) == (&other.kind, &other.subject, &other.name, &other.unit)
    }

    /// The qualified name, such as "web.latency.p99", or only "latency.p99" if the subject has no name.
    pub fn label(&self) -> String {
        if self.subject.is_empty() { self.name.clone() } else { format!("{}.{}", self.subject, self.name) }
    }
}

/// The value of a metric in a run, with its confidence interval.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricValue {
    /// The metric that was measured.
    pub metric: Metric,
    /// The value, in the metric's unit. NaN if it is undefined.
    pub value: f64,
    /// The lower bound of the 95% confidence interval, if there is one.
    pub low: Option<f64>,
    /// The upper bound of the 95% confidence interval, if there is one.
    pub high: Option<f64>,
    /// The metric's value in each batch (time slice) of a single replication, from which a batch-means confidence
    /// interval is computed. Empty if that method does not apply.
    pub sections: Vec<f64>,
}

impl MetricValue {
    /// Creates a value with no preferred direction and no confidence interval.
    pub fn new(kind: &str, subject: &str, name: &str, unit: &str, value: f64) -> MetricValue {
        let [kind, subject, name, unit] = [kind, subject, name, unit].map(str::to_owned);
        let better = Better::Neither;
        let attention = Attention::Normal;
        let metric = Metric { kind, subject, name, unit, better, counted: false, attention };
        MetricValue { metric, value, low: None, high: None, sections: Vec::new() }
    }

    /// Marks lower values as better.
    pub fn lower(mut self) -> MetricValue {
        self.metric.better = Better::Lower;
        self
    }

    /// Marks higher values as better.
    pub fn higher(mut self) -> MetricValue {
        self.metric.better = Better::Higher;
        self
    }

    /// Marks the metric as an event count.
    pub fn counted(mut self) -> MetricValue {
        self.metric.counted = true;
        self
    }

    /// Marks the metric as one that studies report by default.
    pub fn headline(mut self) -> MetricValue {
        self.metric.attention = Attention::Headline;
        self
    }

    /// Marks the metric as a count of lost data.
    pub fn loss(mut self) -> MetricValue {
        self.metric.attention = Attention::Loss;
        self
    }

    /// Marks the metric to be omitted when it is zero.
    pub fn rare(mut self) -> MetricValue {
        self.metric.attention = Attention::Rare;
        self
    }
}
