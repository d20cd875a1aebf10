//! Estimates a metric from the replications of a run, with a 95% confidence interval where the data supports one.
//!
//! Latency has its own method, in [`latency`], and a percentage of requests gets the additional bound in [`share`].
//! Any other metric, apart from a maximum, is the mean of the replications. Its interval uses
//! Student's t, or Wilson's method for a yes-or-no outcome. A single replication is split into consecutive batches, and
//! uses the means of those batches, corrected for the correlation between neighbours. docs/reference/statistics.md
//! gives the measured coverage.

pub(crate) mod latency;
pub(crate) mod share;

use sim_core::results::possible;
use sim_core::stats::{Interval, student};

use super::{LEVEL, PROBABILITY};

/// No confidence interval is reported if the lag-1 autocorrelation of the batch means exceeds this value. Twenty
/// independent batches exceed it in about one run in 200.
const CORRELATED: f64 = 0.5;
/// The cap on the estimated autocorrelation of batch means. Twenty batches are too few to measure a higher value. At
/// the cap, the correction for autocorrelation makes an estimate's range three times as wide.
const CORRELATION_MAX: f64 = 0.8;

/// The estimate of a metric.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Estimate {
    pub(crate) value: f64,
    /// The values that the data does not rule out. Checks compare this range with their limits.
    pub(crate) range: (f64, f64),
    pub(crate) support: Support,
}

/// The statistical basis of an [`Estimate`]'s range. Results show the range only if it is a confidence interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Support {
    /// A confidence interval.
    Interval,
    /// The range is just the value itself, because there is no data on its variance, as for a count in a single
    /// replication.
    Value,
    /// A cautious range instead of a confidence interval, because neighbouring batches are correlated.
    CorrelatedBatches,
    /// A cautious range instead of a confidence interval, because slow requests come in too few independent bursts.
    FewBusyPeriods,
    /// A cautious range instead of a confidence interval, because there are too few requests in total, or too few above
    /// the percentile.
    FewRequests,
}

impl Estimate {
    pub(crate) fn alone(value: f64) -> Estimate {
        Estimate { value, range: (value, value), support: Support::Value }
    }

    /// The confidence interval, if the data supports one.
    pub(crate) fn interval(&self) -> Option<(f64, f64)> {
        (self.support == Support::Interval).then_some(self.range)
    }
}

/// Estimates the mean of `values`, which has one entry per replication. If there is only one replication, the range is
/// computed from its batch means, `batches`.
pub(crate) fn from_values(values: &[f64], batches: &[f64], replications: usize, unit: &str) -> Option<Estimate> {
    if values.is_empty() {
        return None;
    }
    let value = values.iter().sum::<f64>() / values.len() as f64;
    let interval = if replications > 1 { over_replications(values, unit) } else { Interval::of(batches, LEVEL) };
    let Some(interval) = interval.filter(|interval| interval.half_width().is_finite()) else {
        return Some(Estimate::alone(value));
    };
    if replications > 1 {
        let range = if unit == PROBABILITY {
            (interval.low, interval.high)
        } else {
            possible(unit, value, interval.half_width())
        };
        return Some(Estimate { value, range, support: Support::Interval });
    }
    // Give no confidence interval if the value is above or below all the batch means. The value then includes data that
    // the batches lack, such as messages still waiting at the end.
    let slack = 1e-6 * value.abs();
    if batches.iter().all(|batch| *batch < value - slack) || batches.iter().all(|batch| *batch > value + slack) {
        return Some(Estimate::alone(value));
    }
    let residuals = [batches.iter().map(|batch| batch - interval.value).collect()];
    // Ignore the autocorrelation of a constant metric, because its rounding errors are perfectly correlated.
    let is_constant = interval.half_width() <= 1e-9 * value.abs();
    let correlation = if is_constant { 0.0 } else { autocorrelation(&residuals) };
    let (low, high) = possible(unit, value, interval.half_width() * variance_factor(correlation).sqrt());
    if correlation <= CORRELATED {
        return Some(Estimate { value, range: (low, high), support: Support::Interval });
    }
    // Clamp the range to the batch means, so that a check passes if every batch meets its limit, however the metric
    // drifts.
    let (least, most) =
        batches.iter().fold((value, value), |(least, most), batch| (least.min(*batch), most.max(*batch)));
    Some(Estimate { value, range: (low.max(least), high.min(most)), support: Support::CorrelatedBatches })
}

/// The mean of one value per replication, with its interval. `None` for a single replication.
pub fn over_replications(values: &[f64], unit: &str) -> Option<Interval> {
    match unit {
        PROBABILITY if values.len() > 1 => {
            let times = values.iter().filter(|value| **value > 0.0).count();
            Interval::share(times as u64, values.len() as u64, LEVEL)
        }
        _ => Interval::of(values, LEVEL),
    }
}

/// The lag-1 autocorrelation within each row of residuals.
fn autocorrelation(rows: &[Vec<f64>]) -> f64 {
    let squares: f64 = rows.iter().flatten().map(|residual| residual * residual).sum();
    let products: f64 = rows.iter().flat_map(|row| row.windows(2)).map(|pair| pair[0] * pair[1]).sum();
    if squares > 0.0 { products / squares } else { 0.0 }
}

/// The factor by which lag-1 autocorrelation raises the variance of a sum, assuming a first-order autoregressive
/// process.
fn variance_factor(correlation: f64) -> f64 {
    let correlation = correlation.clamp(0.0, CORRELATION_MAX);
    (1.0 + correlation) / (1.0 - correlation)
}

/// The sampling error of a sum over all batches of all replications.
#[derive(Clone, Copy, Debug)]
struct SamplingError {
    variance: f64,
    /// The half-width of the confidence interval, in standard errors.
    t: f64,
}

impl SamplingError {
    /// Estimates the error from residuals that sum to zero. There is one row per replication, all of equal length, with
    /// at least two residuals in total.
    ///
    /// Uses the larger of two variance estimates. The variance between replications is unbiased, but noisy if they are
    /// few. The variance between batches has more samples, but they may be correlated.
    fn from_residuals(mut rows: Vec<Vec<f64>>) -> SamplingError {
        let count = rows.len() as f64;
        let batches = rows[0].len();
        let squares = |rows: &[Vec<f64>]| {
            rows.iter().flatten().map(|residual| residual * residual).sum::<f64>()
                * variance_factor(autocorrelation(rows))
        };
        if rows.len() == 1 {
            let freedom = batches as f64 - 1.0;
            return SamplingError { variance: squares(&rows) * batches as f64 / freedom, t: student(freedom, LEVEL) };
        }
        let freedom = count - 1.0;
        let sums = rows.iter().map(|row| row.iter().sum::<f64>());
        let between = sums.map(|sum| sum * sum).sum::<f64>() * count / freedom;
        // Subtract each batch's mean across replications: an effect that they all share, such as a scheduled fault, is
        // not sampling error.
        for batch in 0..batches {
            let mean = rows.iter().map(|row| row[batch]).sum::<f64>() / count;
            rows.iter_mut().for_each(|row| row[batch] -= mean);
        }
        // Cap the variance between batches, because a fault at a random time still inflates it. The cap is a multiple
        // of `between`, the variance between replications. With five or more replications, the true variance exceeds
        // the cap in less than 1% of runs (by the chi-squared distribution).
        let most = if rows.len() >= 5 { between * (1.0 + 50.0 / freedom) } else { f64::INFINITY };
        let within = (squares(&rows) * count / freedom).min(most);
        let variance = between.max(within);
        // For the variance between batches, take the degrees of freedom from only one replication's batches. That gives
        // a larger t quantile, which allows for error in the estimated autocorrelation.
        let t_between = student(freedom, LEVEL);
        let t_within = student(freedom.max(batches as f64 - 1.0), LEVEL);
        let t = if variance > 0.0 { t_within.max(t_between * (between / variance).sqrt()) } else { t_within };
        SamplingError { variance, t }
    }
}
