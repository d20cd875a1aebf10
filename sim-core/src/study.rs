//! The results of a study (a parameter sweep or comparison) as plain data: points, estimates, comparisons and winners.
//!
//! Like [`results`](crate::results), this is an interface between simulations and reports. A point is one
//! configuration, and an estimate summarises one metric at one point over its replications. All points use the same
//! seed for each replication (common random numbers), so comparisons are paired.

use serde::{Deserialize, Deserializer, Serialize};

use crate::metric_value::Metric;

/// The results of a study.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StudyResults {
    /// The name of the study.
    pub study: String,
    /// The description of the study. It may be empty.
    pub description: String,
    /// The name of the base scenario.
    pub scenario: String,
    /// The random seed that all configurations share.
    pub seed: u64,
    /// The warm-up at the start of each replication, in simulated seconds.
    pub warm_up_seconds: f64,
    /// Whether the warm-up was detected automatically instead of being configured.
    pub warm_up_found: bool,
    /// The parameters that were varied. Empty if whole files were compared.
    pub factors: Vec<Factor>,
    /// The metrics that were measured.
    pub metrics: Vec<Metric>,
    /// The configurations that were run.
    pub points: Vec<Point>,
    /// Pairwise comparisons of configurations, one per pair and metric.
    pub comparisons: Vec<Comparison>,
    /// The best configuration in each group of competing configurations. Empty if the study has no goal.
    pub winners: Vec<Winner>,
    /// The text of the study's constraints, if there is no winner because no configuration satisfies them all.
    /// Otherwise it is empty.
    #[serde(default)]
    pub unmet: Vec<String>,
    /// The indices of the points on the Pareto frontier of `frontier_metrics`. Empty unless it was requested.
    pub frontier: Vec<usize>,
    /// The indices of the metrics that define the Pareto frontier.
    pub frontier_metrics: Vec<usize>,
}

/// A parameter that a study varies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Factor {
    /// The short name of the parameter, such as "balancer".
    pub name: String,
    /// The path of the parameter in the scenario.
    pub path: String,
    /// The values of the parameter, in the study's order.
    pub levels: Vec<Level>,
}

/// One value of a parameter that a study varies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Level {
    /// The value as written, such as "2000/s" or "RoundRobin".
    pub label: String,
    /// The numeric value in its base unit: seconds, events per second, bytes, cores, a fraction or a plain number.
    /// `None` if the value is not a quantity.
    pub magnitude: Option<f64>,
}

/// One configuration of a study, and its measurements.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Point {
    /// The name of this configuration in tables: its parameter values, or a file name.
    pub label: String,
    /// This configuration's value for each varied parameter, as an index into [`Factor::levels`].
    pub levels: Vec<usize>,
    /// The number of replications.
    pub replications: u32,
    /// The combined digest of all replications of this configuration.
    pub digest: u64,
    /// One estimate per metric, in the order of [`StudyResults::metrics`].
    pub estimates: Vec<Estimate>,
}

/// The estimate of one metric for one configuration, over its replications.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Estimate {
    /// The mean over the replications in which the metric is defined. NaN if there are none.
    #[serde(deserialize_with = "gap")]
    pub mean: f64,
    /// The half-width of the 95% confidence interval of the mean. It requires at least two replications.
    pub half_width: Option<f64>,
    /// The median and the bounds of its confidence interval, from order statistics. It requires at least six
    /// replications.
    pub median: Option<[f64; 3]>,
    /// The value in each replication. NaN where the metric is undefined.
    #[serde(deserialize_with = "gaps")]
    pub samples: Vec<f64>,
}

/// A paired comparison of one metric between two configurations: `other` minus `baseline`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// The index of the metric.
    pub metric: usize,
    /// The index of the baseline point.
    pub baseline: usize,
    /// The index of the point that is compared with the baseline.
    pub other: usize,
    /// The number of paired replications.
    pub pairs: u32,
    /// The mean difference, in the metric's unit.
    #[serde(deserialize_with = "gap")]
    pub difference: f64,
    /// The bounds of the 95% Student's t interval of the difference.
    pub interval: Option<(f64, f64)>,
    /// The difference as a fraction of the baseline, followed by the bounds of its 95% jackknife interval.
    pub relative: Option<(f64, f64, f64)>,
    /// The p-value, with Holm's correction for all comparisons in the same family.
    pub p: Option<f64>,
    /// The variance reduction from pairing: the factor by which the replications would have to increase if the seeds
    /// were independent.
    pub gain: Option<f64>,
    /// The conclusion of the comparison.
    pub verdict: Verdict,
}

/// The conclusion of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The configuration is better than the baseline, with 95% family-wise confidence.
    Better,
    /// The configuration is worse than the baseline, with 95% family-wise confidence.
    Worse,
    /// The configuration differs significantly from the baseline, in a metric that has no preferred direction.
    Different,
    /// Any difference is too small to matter.
    NoDifference,
    /// There are too few replications to decide.
    Inconclusive,
}

impl Verdict {
    /// The verdict as it appears in reports and CSV files, such as "no difference".
    pub fn as_str(self) -> &'static str {
        match self {
            Verdict::Better => "better",
            Verdict::Worse => "worse",
            Verdict::Different => "different",
            Verdict::NoDifference => "no difference",
            Verdict::Inconclusive => "inconclusive",
        }
    }
}

/// The best configuration of a group. A group is either the whole study, or a set of configurations that differ only in
/// the parameter being compared.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Winner {
    /// The index of the metric that ranks the configurations.
    pub metric: usize,
    /// For each parameter, the index of the value that all configurations in the group share. `None` if they differ in
    /// that parameter.
    pub shared: Vec<Option<usize>>,
    /// The index of the configuration with the best mean.
    pub best: usize,
    /// The indices of the configurations that are not significantly different from the best.
    pub rivals: Vec<usize>,
    /// The indices of the configurations that violate a constraint, and so cannot win.
    #[serde(default)]
    pub excluded: Vec<usize>,
    /// The comparison of the best configuration with each of the others in its group.
    pub comparisons: Vec<Comparison>,
}

/// Reads a number, or NaN for null, because JSON has no NaN.
fn gap<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
}

fn gaps<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<f64>, D::Error> {
    let values: Vec<Option<f64>> = Vec::deserialize(deserializer)?;
    Ok(values.into_iter().map(|value| value.unwrap_or(f64::NAN)).collect())
}
