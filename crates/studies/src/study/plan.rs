//! A plan: a fully resolved study, which determines what is run and reported.
//!
//! A plan holds the fingerprints of scenarios rather than the scenarios. It is stored with the replications, so results
//! can be merged without the scenario files.

use gameday_analysis::cell::Fingerprint;
use gameday_analysis::derived_metrics;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::metric_value::Metric;

use super::file_options::Precision;
use super::objectives::{Goal, Limit};
use super::varied_parameters::Level;

/// What a study runs and reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The study's name.
    pub name: String,
    /// The study's description, for reports.
    pub description: String,
    /// The name of the base scenario.
    pub scenario: String,
    /// The random seed shared by all configurations.
    pub seed: u64,
    /// The name and scenario path of each parameter that the study varies.
    pub factors: Vec<(String, String)>,
    /// The configurations to run, in order.
    pub points: Vec<PlannedPoint>,
    /// The metrics to report.
    pub metrics: Vec<Metric>,
    /// How many replications each configuration gets.
    pub repeat: Repeat,
    /// The metric by which the winner is chosen.
    pub goal: Option<Goal>,
    /// The constraints that the winning configuration must meet.
    pub limits: Vec<Limit>,
    /// Groups of indices into `points`. Each configuration is compared with the first in its group.
    pub groups: Vec<Vec<usize>>,
    /// Whether the configurations in a group are compared pairwise. Otherwise only the best is determined.
    pub compares: bool,
    /// The simulated time at the start of each run that is excluded from all metrics except those of lost data.
    pub warm_up: SimDuration,
    /// Whether the warm-up was detected automatically.
    pub warm_up_found: bool,
    /// The indices of the configurations that never reach a steady state, so that their warm-up could not be detected.
    pub unsettled: Vec<usize>,
    /// The smallest relative difference between two configurations that counts as meaningful.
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
        // Detect a `gameday advise` plan, which has configurations with settings but no varied parameters. For such a
        // plan, check only the goal and constraints, because `advise` itself adds `replica_hours` to the metrics.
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

/// One configuration of a study: a value for each varied parameter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedPoint {
    /// The name of this configuration in result tables.
    pub label: String,
    /// This configuration's value for each varied parameter.
    pub levels: Vec<Level>,
    /// The fingerprint that identifies this configuration's scenario.
    pub fingerprint: Fingerprint,
}

/// How many replications each configuration of a study gets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Repeat {
    /// A fixed number of replications.
    Times(u32),
    /// Adds replications until the confidence intervals of the metrics at these indices reach the given precision.
    Until(Precision, Vec<usize>),
}

impl Repeat {
    /// The initial number of replications per configuration.
    pub(super) fn first(&self) -> u32 {
        match self {
            Repeat::Times(times) => *times,
            Repeat::Until(precision, _) => precision.least,
        }
    }

    /// The maximum number of replications per configuration.
    pub fn most(&self) -> u32 {
        match self {
            Repeat::Times(times) => *times,
            Repeat::Until(precision, _) => precision.cap,
        }
    }
}
