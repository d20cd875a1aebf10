//! Estimates how much of its time a step spends in the slow tail of its distribution.

use gameday_spec::inputs::Inputs;
use sim_core::dist::Recording;
use sim_core::{Distribution, SimDuration};

/// The number of points at which `overrun_share` evaluates the tail.
const POINTS: u32 = 100;

/// The fraction of a step's total time by which its executions overrun `threshold`. For example, a stall of 1.2 s makes
/// only the requests of its first 0.2 s wait longer than 1 s.
pub(super) fn overrun_share(time: &Distribution, threshold: SimDuration, inputs: &Inputs) -> f64 {
    let multiples = (1..=POINTS).map(|point| f64::from(POINTS) / f64::from(point));
    sim_core::stats::mean(multiples.map(|multiple| slow_share(time, threshold.scale(multiple), inputs)))
}

/// An upper estimate of the fraction of a step's total time that is spent in executions longer than `threshold`.
fn slow_share(time: &Distribution, threshold: SimDuration, inputs: &Inputs) -> f64 {
    let limit = threshold.as_secs_f64();
    let normal_tail = |deviations: f64| 0.5 * libm::erfc(deviations / std::f64::consts::SQRT_2);

    match time {
        Distribution::Mixture(parts) => {
            parts.iter().map(|(_, part)| slow_share(part, threshold, inputs)).fold(0.0, f64::max)
        }
        Distribution::Empirical { file, column } => {
            let values = inputs.recordings.get(Recording { file, column: column.as_deref() });
            f64::from(values.into_iter().flatten().any(|value| *value > threshold))
        }
        Distribution::Constant(high) | Distribution::Uniform { high, .. } => f64::from(*high > threshold),
        Distribution::Pareto { high: Some(high), .. } if *high <= threshold => 0.0,
        Distribution::Pareto { low, alpha, .. } => libm::pow(low.as_secs_f64() / limit, alpha - 1.0),
        Distribution::Normal { mean, sd } => normal_tail((limit - mean.as_secs_f64()) / sd.as_secs_f64()),
        Distribution::LogNormal { mean, cv } => {
            let variance = libm::log1p(cv * cv);
            normal_tail((libm::log(limit / mean.as_secs_f64()) - variance / 2.0) / variance.sqrt())
        }
        Distribution::Exponential { mean } => {
            let means = limit / mean.as_secs_f64();
            (1.0 + means) * libm::exp(-means)
        }
        Distribution::Gamma { mean, cv } => {
            let shape = (cv * cv).recip().min(1e12);
            gamma_tail(shape + 1.0, shape * limit / mean.as_secs_f64())
        }
        Distribution::Weibull { mean, shape } => {
            let order = 1.0 + shape.recip();
            gamma_tail(order, libm::pow(limit * libm::tgamma(order) / mean.as_secs_f64(), *shape))
        }
    }
}

/// The Chernoff bound on the probability that a gamma variable with this `shape` and a scale of 1 exceeds `value`.
fn gamma_tail(shape: f64, value: f64) -> f64 {
    if value <= shape { 1.0 } else { libm::exp(shape - value + shape * libm::log(value / shape)) }
}
