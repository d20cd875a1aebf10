//! Fits a distribution to measured durations, and keeps its shape when the mean changes.
//!
//! The candidates are a gamma distribution and mixtures of up to three log-normal ones, fitted by expectation
//! maximisation. The Bayesian information criterion (BIC) chooses among them. Each component gets the mean and the
//! variance of its samples, because these decide the queueing.

use crate::duration_statistics::{condensed, mean, variance};
use crate::formatting::{duration, significant};

/// The minimum duration, in seconds. Shorter measured durations are rounded up to it.
pub(crate) const SHORTEST: f64 = 1e-6;
/// A mixture component whose coefficient of variation is below this value is written as a constant.
const CV_MIN: f64 = 0.02;
/// The minimum number of samples for each additional mixture component.
const SAMPLES_PER_COMPONENT: usize = 25;
/// If a fit's Kolmogorov-Smirnov distance exceeds this value plus sampling error, a separate mixture component is tried
/// for the longest durations.
const DISTANCE_MAX: f64 = 0.05;
const ITERATIONS: usize = 25;
/// For each N in this list, the fit tries a separate mixture component for the slowest 1/N of the durations.
const TAILS_ONE_IN: [usize; 3] = [1_000, 200, 50];
/// In the BIC comparison, the gamma distribution is penalised as if it had this many parameters. This favours the
/// log-normal distribution.
const GAMMA_PENALTY: f64 = 3.0;
/// A fitted mixture has at most this many components.
const COMPONENTS_MAX: usize = 3;
/// A mixture is collapsed to one component if its standard deviation is below this fraction of the request's latency.
const NEGLIGIBLE_DEVIATION: f64 = 0.03;
/// A lower bound for shifting a distribution to a new mean. Each component's mean stays at least this fraction of the
/// value that it would have if the distribution were scaled instead of shifted.
const MOVED_MEAN_MIN: f64 = 0.1;
/// Shifting a mixture component may multiply its coefficient of variation by at most this factor. A coefficient of up
/// to 1 is always allowed.
const CV_GROWTH_MAX: f64 = 2.0;
/// A component with no more than this weight is dropped.
const WEIGHT_MIN: f64 = 1e-5;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Shape {
    parts: Vec<Part>,
    is_gamma: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Part {
    weight: f64,
    mean: f64,
    deviation: f64,
}

impl Shape {
    pub(crate) fn constant(seconds: f64) -> Shape {
        Shape { parts: vec![Part { weight: 1.0, mean: seconds.max(SHORTEST), deviation: 0.0 }], is_gamma: false }
    }

    /// Fits a distribution to durations that are sorted in ascending order.
    pub(crate) fn fit(sorted: &[f64]) -> Shape {
        let values: Vec<f64> = condensed(sorted).into_iter().map(|value| value.max(SHORTEST)).collect();
        let shape = Shape::most_likely(&values, true);
        let distance = shape.distance(&values);
        if distance < DISTANCE_MAX + 1.0 / (values.len() as f64).sqrt() {
            return shape;
        }
        // Try a separate component for the slowest values. A few outliers can inflate a component's variance and
        // distort all its quantiles.
        let with_tail = |count: usize| {
            let (body, tail) = values.split_at(values.len() - count);
            let mut shape = Shape::most_likely(body, false);
            let weight = count as f64 / values.len() as f64;
            shape.parts.iter_mut().for_each(|part| part.weight *= 1.0 - weight);
            shape.parts.push(Part { weight, mean: mean(tail), deviation: variance(tail).sqrt() });
            (shape.distance(&values), shape)
        };
        let tails = TAILS_ONE_IN.map(|one_in| with_tail(values.len().div_ceil(one_in)));
        let best = tails.into_iter().min_by(|a, b| a.0.total_cmp(&b.0));
        best.filter(|best| best.0 < distance - DISTANCE_MAX).map_or(shape, |best| best.1)
    }

    /// The Kolmogorov-Smirnov distance between this distribution and the sorted `values`. It is 0 for a constant or a
    /// gamma distribution.
    fn distance(&self, values: &[f64]) -> f64 {
        if self.is_gamma || self.variance() == 0.0 {
            return 0.0;
        }
        let below = |part: &Part, value: f64| {
            let cv = (part.deviation / part.mean).max(CV_MIN);
            let variance = libm::log(1.0 + cv * cv);
            part.weight * 0.5 * libm::erfc(-(libm::log(value / part.mean) + variance / 2.0) / (2.0 * variance).sqrt())
        };
        let mut distance = 0.0;
        let mut rank = 0;
        for equal in values.chunk_by(|a, b| a == b) {
            let share = (rank as f64 + equal.len() as f64 / 2.0) / values.len() as f64;
            let fitted: f64 = self.parts.iter().map(|part| below(part, equal[0])).sum();
            (distance, rank) = ((fitted - share).abs().max(distance), rank + equal.len());
        }
        distance
    }

    fn most_likely(values: &[f64], can_be_gamma: bool) -> Shape {
        let whole = Part { weight: 1.0, mean: mean(values).max(SHORTEST), deviation: variance(values).sqrt() };
        if whole.deviation < CV_MIN * whole.mean {
            return Shape::constant(whole.mean);
        }
        let logs: Vec<f64> = values.iter().map(|value| libm::log(*value)).collect();
        let penalty = libm::log(values.len() as f64);
        let gamma = Shape { parts: vec![whole], is_gamma: true };
        // Penalise the gamma distribution, so that it replaces the more common log-normal only on clear evidence.
        let mut best = (
            if can_be_gamma { 2.0 * gamma_likelihood(&logs, &whole) - GAMMA_PENALTY * penalty } else { f64::MIN },
            gamma,
        );
        for components in (1..=COMPONENTS_MAX).take_while(|count| (count - 1) * SAMPLES_PER_COMPONENT <= values.len()) {
            let (likelihood, parts) = mixture(values, &logs, components);
            let score = 2.0 * likelihood - (4 * components - 2) as f64 * penalty;
            if score > best.0 {
                best = (score, Shape { parts, is_gamma: false });
            }
        }
        best.1
    }

    pub(crate) fn mean(&self) -> f64 {
        self.parts.iter().map(|part| part.weight * part.mean).sum()
    }

    pub(crate) fn variance(&self) -> f64 {
        let mean = self.mean();
        let of =
            |part: &Part| part.weight * (part.deviation * part.deviation + (part.mean - mean) * (part.mean - mean));
        self.parts.iter().map(of).sum()
    }

    /// Collapses the shape to one component if its standard deviation is negligible compared with `latency`, in
    /// seconds.
    pub(crate) fn simplified(&self, latency: f64) -> Shape {
        let whole = Part { weight: 1.0, mean: self.mean(), deviation: self.variance().sqrt() };
        if whole.deviation < NEGLIGIBLE_DEVIATION * latency {
            Shape { parts: vec![whole], is_gamma: false }
        } else {
            self.clone()
        }
    }

    /// Returns this distribution with every duration multiplied by `factor`.
    pub(crate) fn scaled(&self, factor: f64) -> Shape {
        self.map(|part| Part { mean: part.mean * factor, deviation: part.deviation * factor, ..part })
    }

    /// Returns this distribution shifted to the given `mean`, with all deviations from the mean multiplied by `spread`.
    pub(crate) fn moved(&self, spread: f64, mean: f64) -> Shape {
        let old = self.mean();
        let moved = self.map(|part| {
            // Apply a lower bound, so that the shift cannot make a mixture component's mean negative.
            let moved = (mean + spread * (part.mean - old)).max(MOVED_MEAN_MIN * part.mean * mean / old);
            let cv_max = (CV_GROWTH_MAX * part.deviation / part.mean).max(1.0);
            Part { mean: moved, deviation: (part.deviation * spread).min(cv_max * moved), ..part }
        });
        moved.scaled(mean / moved.mean().max(f64::MIN_POSITIVE))
    }

    fn map(&self, change: impl Fn(Part) -> Part) -> Shape {
        Shape { parts: self.parts.iter().copied().map(change).collect(), is_gamma: self.is_gamma }
    }

    /// The distribution of each component in RON, with its weight in percent.
    pub(crate) fn components(&self) -> Vec<(f64, String)> {
        let name = if self.is_gamma { "Gamma" } else { "LogNormal" };
        let written = |part: &Part| {
            let mean = duration(part.mean);
            let cv = significant(part.deviation / part.mean, 2);
            match cv < CV_MIN {
                true if self.parts.len() == 1 => format!("\"{mean}\""),
                true => format!("Constant(\"{mean}\")"),
                false => format!("{name}(mean: \"{mean}\", cv: {cv})"),
            }
        };
        self.parts.iter().map(|part| (significant(100.0 * part.weight, 3), written(part))).collect()
    }
}

/// The log-likelihood of the logarithms of the samples under the gamma distribution with these moments.
fn gamma_likelihood(logs: &[f64], whole: &Part) -> f64 {
    let shape = (whole.mean / whole.deviation) * (whole.mean / whole.deviation);
    let scale = whole.mean / shape;
    let constant = libm::lgamma(shape) + shape * libm::log(scale);
    logs.iter().map(|log| shape * log - libm::exp(*log) / scale - constant).sum()
}

/// Fits a mixture of normal distributions to the sorted logarithms. Returns the log-likelihood and the components.
fn mixture(values: &[f64], logs: &[f64], components: usize) -> (f64, Vec<Part>) {
    // Initialise the components on equal-width slices of the value range, so that a few outliers can get a component of
    // their own.
    let low = logs[0];
    let range = logs[logs.len() - 1] - logs[0];
    let start = |log: &f64| (((log - low) / range * components as f64) as usize).min(components - 1);
    let mut shares: Vec<[f64; COMPONENTS_MAX]> =
        logs.iter().map(|log| [0, 1, 2].map(|component| f64::from(start(log) == component))).collect();
    let mut likelihood = 0.0;
    for _ in 0..if components == 1 { 1 } else { ITERATIONS } {
        let parts: Vec<Part> = (0..components).map(|index| moments(logs, &shares, index)).collect();
        likelihood = 0.0;
        for (log, share) in logs.iter().zip(&mut shares) {
            for (part, share) in parts.iter().zip(share.iter_mut()) {
                let deviation = part.deviation.max(CV_MIN);
                let distance = (log - part.mean) / deviation;
                *share = part.weight / deviation * libm::exp(-0.5 * distance * distance) + f64::MIN_POSITIVE;
            }
            let density: f64 = share.iter().sum();
            share.iter_mut().for_each(|share| *share /= density);
            likelihood += libm::log(density / std::f64::consts::TAU.sqrt());
        }
    }
    let parts = (0..components).map(|index| moments(values, &shares, index));
    (likelihood, parts.filter(|part| part.weight > WEIGHT_MIN).collect())
}

fn moments(values: &[f64], shares: &[[f64; COMPONENTS_MAX]], index: usize) -> Part {
    let sum = |term: &dyn Fn(f64) -> f64| -> f64 {
        values.iter().zip(shares).map(|(value, share)| share[index] * term(*value)).sum()
    };
    let total = sum(&|_| 1.0).max(f64::MIN_POSITIVE);
    let mean = sum(&|value| value) / total;
    let deviation = (sum(&|value| (value - mean) * (value - mean)) / total).sqrt();
    Part { weight: total / values.len() as f64, mean, deviation }
}

#[cfg(test)]
mod tests {
    use sim_core::stats::normal_quantile;

    use super::*;
    use crate::duration_statistics::sorted;

    fn quantiles(count: usize, value: impl Fn(f64) -> f64) -> Vec<f64> {
        (0..count).map(|index| value((index as f64 + 0.5) / count as f64)).collect()
    }

    fn log_normal(count: usize, median: f64, sigma: f64) -> Vec<f64> {
        quantiles(count, |share| median * libm::exp(sigma * normal_quantile(share)))
    }

    fn written(values: Vec<f64>) -> Vec<(f64, String)> {
        Shape::fit(&sorted(values)).components()
    }

    #[test]
    fn the_simplest_distribution_that_fits_is_chosen() {
        assert_eq!(written(vec![0.02; 50]), [(100.0, "\"20ms\"".to_owned())]);
        assert_eq!(written(log_normal(900, 0.01, 0.47))[0], (100.0, "LogNormal(mean: \"11.2ms\", cv: 0.5)".to_owned()));
        let exponential = quantiles(900, |share| -0.01 * libm::log(1.0 - share));
        assert_eq!(written(exponential), [(100.0, "Gamma(mean: \"10ms\", cv: 1)".to_owned())]);
    }

    #[test]
    fn bimodal_durations_fit_two_components_with_the_right_weights() {
        let parts = written([log_normal(950, 0.01, 0.1), log_normal(50, 0.5, 0.1)].concat());
        let expected = [(95.0, "LogNormal(mean: \"10.1ms\", cv: 0.1)"), (5.0, "LogNormal(mean: \"502ms\", cv: 0.099)")];
        assert_eq!(parts, expected.map(|(weight, text)| (weight, text.to_owned())));
    }

    #[test]
    fn a_few_extreme_outliers_do_not_distort_the_fitted_distribution() {
        let values = sorted([log_normal(998, 0.02, 1.1), vec![3.0, 5.0]].concat());
        let shape = Shape::fit(&values);
        assert!(Shape::most_likely(&values, true).distance(&values) > 2.0 * DISTANCE_MAX);
        assert!(shape.distance(&values) < DISTANCE_MAX, "{shape:?}");
        assert!((shape.mean() / mean(&values) - 1.0).abs() < 1e-9);
    }

    #[test]
    fn shifting_the_mean_keeps_the_variance() {
        let shape = Shape::fit(&log_normal(500, 0.1, 0.3));
        let moved = shape.moved(1.0, 0.08);
        assert!((moved.mean() - 0.08).abs() < 1e-12 && (moved.variance() / shape.variance() - 1.0).abs() < 1e-9);
    }
}
