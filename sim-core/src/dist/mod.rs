//! Probability distributions of durations, as written in scenario files: `LogNormal(mean: "20ms", cv: 0.8)`.
//!
//! Distributions are parameterised by measurable quantities (mean, spread and tail), not by the parameters of their
//! formulas. `cv` is the coefficient of variation: the standard deviation divided by the mean.
//! [`Distribution::validate`] checks the parameters, [`Sampler`] draws samples, and `mean` and `mean_square` return
//! exact moments.
//!
//! Not included: distributions of quantities other than time, and correlated samples, which the traffic models provide.

mod moments;
mod percentiles;
mod recordings;
mod sampler;

pub use recordings::{Recording, Recordings};
pub use sampler::{Sampler, beta};
use schema_derive::JsonSchema;
use serde::Serialize;

use crate::SettingsError;
use crate::time::SimDuration;

/// Probability distribution of a duration.
///
/// Limitations: each duration is drawn independently of all others. To keep the correlation between real service times,
/// replay them from a log with `RecordedWork`.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Distribution {
    /// A fixed duration, such as `Constant("5ms")`.
    Constant(SimDuration),
    /// Uniform distribution between `low` and `high`.
    Uniform {
        /// Minimum duration.
        low: SimDuration,
        /// Maximum duration. It must be greater than `low`.
        high: SimDuration,
    },
    /// Exponential (memoryless) distribution, as for the time between independent events. One percentile can stand in
    /// place of the mean: `Exponential(p99: "200ms")`.
    Exponential {
        /// Mean duration.
        mean: SimDuration,
    },
    /// Normal distribution, truncated at zero: negative samples are drawn again.
    Normal {
        /// Mean before truncation. The mean of the samples is larger, because negative values are discarded.
        mean: SimDuration,
        /// Standard deviation before truncation.
        sd: SimDuration,
    },
    /// Log-normal distribution, the usual shape of service times. Two of `p50`, `p90`, `p95`, `p99` and `p999` can stand
    /// in place of its fields: `LogNormal(p50: "20ms", p99: "200ms")`.
    LogNormal {
        /// Mean duration.
        mean: SimDuration,
        /// Coefficient of variation: the standard deviation divided by the mean, from 0 to 1000.
        cv: f64,
    },
    /// Gamma distribution, a sum of exponential stages. A `cv` below 1 is steadier than exponential, and above 1
    /// burstier.
    Gamma {
        /// Mean duration.
        mean: SimDuration,
        /// Coefficient of variation: the standard deviation divided by the mean, from 0 to 1000.
        cv: f64,
    },
    /// Weibull distribution, for times to failure. A `shape` below 1 models early failures, 1 is exponential, and above
    /// 1 models wear-out. Two percentiles can stand in place of its fields, as for `LogNormal`.
    Weibull {
        /// Mean duration.
        mean: SimDuration,
        /// Shape parameter k in the survival function exp(-(x / scale)^k), at least 0.1.
        shape: f64,
    },
    /// Pareto (heavy-tailed) distribution: a fraction (low / x)^alpha of the samples is longer than x.
    Pareto {
        /// Minimum duration.
        low: SimDuration,
        /// Tail index, at least 0.01. Without `high`, the mean is infinite if `alpha` is at most 1, and the variance is
        /// infinite if it is at most 2.
        alpha: f64,
        /// Maximum duration, at which the distribution is truncated and renormalised. Default: unbounded.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        high: Option<SimDuration>,
    },
    /// Empirical distribution: samples the values in a CSV file with equal probability.
    Empirical {
        /// Path of the CSV file.
        file: String,
        /// Header of the column that holds the values. Default: the first column.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        column: Option<String>,
    },
    /// Weighted mixture: each sample comes from one of several distributions, as in
    /// `Mixture([(9, Constant("1ms")), (1, Constant("50ms"))])`.
    Mixture(
        /// Pairs of a relative weight and a distribution.
        Vec<(f64, Distribution)>,
    ),
}

/// The largest allowed coefficient of variation. With a larger one, practically every sample would be zero.
const CV_MAX: f64 = 1e3;
/// The smallest allowed non-zero coefficient of variation. With a smaller one, even a duration of 15 minutes would vary
/// by less than 1 ns.
const CV_MIN: f64 = 1e-12;
/// The smallest allowed Pareto tail index. With a smaller one and no upper bound, samples would be longer than any run.
const PARETO_ALPHA_MIN: f64 = 0.01;
/// The smallest allowed Weibull shape. With a smaller one, the mean would be dominated by values that occur only once
/// in 10^9 samples.
const WEIBULL_SHAPE_MIN: f64 = 0.1;

impl Distribution {
    /// The name of the distribution in scenario files.
    pub fn name(&self) -> &'static str {
        match self {
            Distribution::Constant(_) => "Constant",
            Distribution::Uniform { .. } => "Uniform",
            Distribution::Exponential { .. } => "Exponential",
            Distribution::Normal { .. } => "Normal",
            Distribution::LogNormal { .. } => "LogNormal",
            Distribution::Gamma { .. } => "Gamma",
            Distribution::Weibull { .. } => "Weibull",
            Distribution::Pareto { .. } => "Pareto",
            Distribution::Empirical { .. } => "Empirical",
            Distribution::Mixture(_) => "Mixture",
        }
    }

    /// Validates the parameters.
    ///
    /// # Errors
    ///
    /// Returns the first invalid parameter, with its allowed range. The error's path is the name of the distribution.
    pub fn validate(&self) -> Result<(), SettingsError> {
        match self {
            Distribution::Constant(_) | Distribution::Normal { .. } => Ok(()),
            Distribution::Uniform { low, high } => self.check_order(*low, *high),
            Distribution::Exponential { mean } => self.check_positive("mean", *mean),
            Distribution::LogNormal { mean, cv } | Distribution::Gamma { mean, cv } => {
                self.check_positive("mean", *mean)?;
                self.check_number("cv", *cv, (0.0..=CV_MAX).contains(cv), "between 0 and 1000")
            }
            Distribution::Weibull { mean, shape } => {
                self.check_positive("mean", *mean)?;
                let fits = shape.is_finite() && *shape >= WEIBULL_SHAPE_MIN;
                self.check_number("shape", *shape, fits, "at least 0.1")
            }
            Distribution::Pareto { low, alpha, high } => {
                self.check_positive("low", *low)?;
                let fits = alpha.is_finite() && *alpha >= PARETO_ALPHA_MIN;
                self.check_number("alpha", *alpha, fits, "at least 0.01")?;
                high.map_or(Ok(()), |high| self.check_order(*low, high))
            }
            Distribution::Empirical { file, .. } if file.is_empty() => {
                Err(SettingsError::at("Empirical", format_args!("`file` must be the path of a CSV file")))
            }
            Distribution::Empirical { .. } => Ok(()),
            Distribution::Mixture(parts) => check_mixture(parts),
        }
    }

    /// Multiplies the values of a distribution by `factor`. Returns false if that is not possible.
    pub fn scale(&mut self, factor: f64) -> bool {
        let times = match self {
            Distribution::Constant(mean)
            | Distribution::Exponential { mean }
            | Distribution::LogNormal { mean, .. }
            | Distribution::Gamma { mean, .. }
            | Distribution::Weibull { mean, .. } => vec![mean],
            Distribution::Uniform { low, high } => vec![low, high],
            Distribution::Normal { mean, sd } => vec![mean, sd],
            Distribution::Pareto { low, high, .. } => std::iter::once(low).chain(high).collect(),
            Distribution::Mixture(parts) => return parts.iter_mut().all(|(_, part)| part.scale(factor)),
            Distribution::Empirical { .. } => return false,
        };
        times.into_iter().for_each(|time| *time = time.scale(factor));
        true
    }

    /// The recordings that this distribution samples from. Load them before building a [`Sampler`].
    pub fn recordings(&self) -> Vec<Recording<'_>> {
        match self {
            Distribution::Empirical { file, column } => vec![Recording { file, column: column.as_deref() }],
            Distribution::Mixture(parts) => parts.iter().flat_map(|(_, part)| part.recordings()).collect(),
            _ => Vec::new(),
        }
    }

    fn check_positive(&self, parameter: &str, span: SimDuration) -> Result<(), SettingsError> {
        if span > SimDuration::ZERO {
            return Ok(());
        }
        let name = self.name();
        Err(SettingsError::at(
            name,
            format_args!("`{parameter}` must be greater than 0s; for a zero duration, write Constant(\"0s\")"),
        ))
    }

    fn check_order(&self, low: SimDuration, high: SimDuration) -> Result<(), SettingsError> {
        if low < high {
            return Ok(());
        }
        Err(SettingsError::at(self.name(), format_args!("`high` must be greater than `low` ({low}), found {high}")))
    }

    fn check_number(&self, parameter: &str, found: f64, fits: bool, expected: &str) -> Result<(), SettingsError> {
        if fits {
            return Ok(());
        }
        Err(SettingsError::at(self.name(), format_args!("`{parameter}` must be {expected}, found {found}")))
    }
}

fn check_mixture(parts: &[(f64, Distribution)]) -> Result<(), SettingsError> {
    if parts.is_empty() {
        return Err(SettingsError::at("Mixture", format_args!("must have at least one (weight, distribution) pair")));
    }
    for (weight, part) in parts {
        if !weight.is_finite() || *weight < 0.0 {
            return Err(SettingsError::at(
                "Mixture",
                format_args!("a weight must be finite and at least 0, found {weight}"),
            ));
        }
        part.validate().map_err(|error| error.under("Mixture"))?;
    }
    let total: f64 = parts.iter().map(|(weight, _)| weight).sum();
    if total > 0.0 && total.is_finite() {
        Ok(())
    } else {
        Err(SettingsError::at(
            "Mixture",
            format_args!("the sum of the weights must be finite and greater than 0, found {total}"),
        ))
    }
}

#[cfg(test)]
mod tests;
