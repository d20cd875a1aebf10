//! One figure: what is measured of whom, and what it came to.
//!
//! A [`Metric`] says everything about itself where it is made: its unit, which way is better, how much attention it
//! gets. Whoever compares, sums up or lists figures asks it, and needs no list of names.

use serde::{Deserialize, Serialize};

/// What can be measured of somebody, and how to read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metric {
    /// What the subject is: "run", "service", "workload", "region" …
    pub kind: String,
    /// The subject's name; empty where there is one of its kind, such as the run.
    pub subject: String,
    /// What is measured, dotted from wide to narrow: "latency.p99", "failed.timeout".
    pub name: String,
    /// "ms", "1/s", "%", "requests" …
    pub unit: String,
    /// Which way is better.
    pub better: Better,
    /// Whether it counts events, so that several runs add up.
    pub counted: bool,
    /// How much it is looked at.
    pub attention: Attention,
}

/// Which way a figure is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Better {
    /// Less is better: latency, cost.
    Lower,
    /// More is better: answers.
    Higher,
    /// Neither: utilisation.
    Neither,
}

/// How much a figure is looked at by those who asked for none by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Attention {
    /// Data that is gone, though somebody was told that it is kept: studies report it, and advice cures it first.
    Loss,
    /// Studies report it.
    Headline,
    /// It is listed.
    Normal,
    /// It is left out where it is zero.
    Rare,
}

impl Metric {
    /// Whether `other` is the same measurement. Releases may differ in how they rank and display it.
    pub fn measures_same(&self, other: &Metric) -> bool {
        (&self.kind, &self.subject, &self.name, &self.unit) == (&other.kind, &other.subject, &other.name, &other.unit)
    }

    /// "web.latency.p99"; of the run "latency.p99".
    pub fn label(&self) -> String {
        if self.subject.is_empty() { self.name.clone() } else { format!("{}.{}", self.subject, self.name) }
    }
}

/// A metric's value in a run.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricValue {
    /// What was measured.
    pub metric: Metric,
    /// How much, in the metric's unit; NaN where it makes no sense.
    pub value: f64,
    /// Lower end of the 95 % confidence interval, where one can be given.
    pub low: Option<f64>,
    /// Upper end of the 95 % confidence interval, where one can be given.
    pub high: Option<f64>,
    /// The same of each section of a single run, whose scatter says how sure it is; empty where that makes no sense.
    pub sections: Vec<f64>,
}

impl MetricValue {
    /// A figure of which neither way is better, without an interval.
    pub fn new(kind: &str, subject: &str, name: &str, unit: &str, value: f64) -> MetricValue {
        let [kind, subject, name, unit] = [kind, subject, name, unit].map(str::to_owned);
        let (better, attention) = (Better::Neither, Attention::Normal);
        let metric = Metric { kind, subject, name, unit, better, counted: false, attention };
        MetricValue { metric, value, low: None, high: None, sections: Vec::new() }
    }

    /// The same, where less is better.
    pub fn lower(mut self) -> MetricValue {
        self.metric.better = Better::Lower;
        self
    }

    /// The same, where more is better.
    pub fn higher(mut self) -> MetricValue {
        self.metric.better = Better::Higher;
        self
    }

    /// The same, counting events.
    pub fn counted(mut self) -> MetricValue {
        self.metric.counted = true;
        self
    }

    /// The same, reported by studies.
    pub fn headline(mut self) -> MetricValue {
        self.metric.attention = Attention::Headline;
        self
    }

    /// The same, of data that is gone.
    pub fn loss(mut self) -> MetricValue {
        self.metric.attention = Attention::Loss;
        self
    }

    /// The same, left out where it is zero.
    pub fn rare(mut self) -> MetricValue {
        self.metric.attention = Attention::Rare;
        self
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `MetricValue`")]
pub use self::MetricValue as Figure;
