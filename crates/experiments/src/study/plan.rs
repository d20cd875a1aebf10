//! A plan: a fully resolved study, which determines what is run and reported.
//!
//! A plan holds the fingerprints of scenarios rather than the scenarios. It is stored with the replications, so results
//! can be merged without the scenario files.

use gameday_analysis::cell::Fingerprint;
use gameday_analysis::derived_metrics;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::metric_value::Metric;

use super::factor::Level;
use super::objectives::{Goal, Limit};
use super::schema::Precision;

/// What a study runs and reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The study's name.
    pub name: String,
    /// The study's description, for reports.
    pub description: String,
    /// The name of the base scenario.
    pub scenario: String,
    /// The seed of all points.
    pub seed: u64,
    /// The name and path of each factor.
    pub factors: Vec<(String, String)>,
    /// The points to run, in order.
    pub points: Vec<PlannedPoint>,
    /// The metrics to report.
    pub metrics: Vec<Metric>,
    /// How often each point is run.
    pub repeat: Repeat,
    /// The metric by which the winner is chosen.
    pub goal: Option<Goal>,
    /// The limits that the winner must meet.
    pub limits: Vec<Limit>,
    /// Groups of point indices. Each point is compared with the first of its group.
    pub groups: Vec<Vec<usize>>,
    /// Whether the points of a group are compared pairwise. Otherwise only the winner is determined.
    pub compares: bool,
    /// The simulated time at the start of each run that is excluded from all metrics.
    pub warm_up: SimDuration,
    /// Whether the warm-up was detected automatically.
    pub warm_up_found: bool,
    /// The points that never reach a steady state, so that their warm-up could not be detected.
    pub unsettled: Vec<usize>,
    /// A relative difference below this does not matter.
    pub margin: f64,
    /// The study file's text, for reports; empty if there is none.
    pub text: String,
    /// The shell command that repeats the study, for reports. It may be empty.
    pub command: String,
}

impl Plan {
    /// Whether `other` has the same runs and metrics, ignoring the file text and the command line.
    pub fn is_same_study(&self, other: &Plan) -> bool {
        let without_source = |plan: &Plan| Plan { text: String::new(), command: String::new(), ..plan.clone() };
        without_source(self) == without_source(other)
    }

    /// Whether the user asked for a metric that counts replicas.
    pub(super) fn counts_replicas(&self) -> bool {
        // For `advise`, look only at the goal and limits, because it adds `replica_hours` for its own use. Its plan has
        // settings but no factors.
        let is_advice = self.factors.is_empty() && self.points.iter().any(|point| !point.levels.is_empty());
        let mut objectives =
            self.goal.iter().map(|goal| &goal.metric).chain(self.limits.iter().map(|limit| &limit.metric));
        if is_advice {
            objectives.any(derived_metrics::counts_replicas)
        } else {
            self.metrics.iter().any(derived_metrics::counts_replicas)
        }
    }

    /// The index of `metric` in the plan's metrics.
    ///
    /// # Panics
    ///
    /// If the plan does not include the metric.
    pub(super) fn index_of(&self, metric: &Metric) -> usize {
        self.metrics.iter().position(|known| known == metric).expect("the plan includes its goal and limit metrics")
    }
}

/// One combination of factor values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedPoint {
    /// The label in tables.
    pub label: String,
    /// The level of each factor.
    pub levels: Vec<Level>,
    /// The fingerprint of the point's scenario.
    pub fingerprint: Fingerprint,
}

/// How often each point is run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Repeat {
    /// A fixed number of replications.
    Times(u32),
    /// Until the confidence intervals of the metrics at these indices are narrow enough.
    Until(Precision, Vec<usize>),
}

impl Repeat {
    /// The initial number of replications per point.
    pub(super) fn first(&self) -> u32 {
        match self {
            Repeat::Times(times) => *times,
            Repeat::Until(precision, _) => precision.least,
        }
    }

    /// The most replications that a point may get.
    pub fn most(&self) -> u32 {
        match self {
            Repeat::Times(times) => *times,
            Repeat::Until(precision, _) => precision.cap,
        }
    }
}
