//! Descriptions of the metrics that components and policies report.

use sim_core::metric_value::Better;

/// The description of a metric that a component or policy reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The metric's name in results, such as "hit_ratio".
    pub name: &'static str,
    /// How the reported values are aggregated.
    pub kind: Kind,
    /// Whether higher or lower values are better.
    pub better: Better,
}

/// How the values of a metric are aggregated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A counter: the values are summed. The string is the unit.
    Count(&'static str),
    /// A counter of acknowledged data that was lost, which the run summary reports first. The string is the unit.
    Loss(&'static str),
    /// A ratio: the fraction of the values that are 1 rather than 0.
    Share,
    /// A distribution of durations, reported in nanoseconds.
    Span,
    /// A gauge: each value holds until the next is reported. The string is the unit.
    Level(&'static str),
}
