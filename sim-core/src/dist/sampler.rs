//! Samples from a distribution. Constants are precomputed, so each sample costs one match and a few operations.
//!
//! Normal and exponential variates use the ziggurat method. Gamma follows Marsaglia and Tsang, "A simple method for
//! generating gamma variables" (2000). Weibull and Pareto are powers of exponential and uniform variates, computed with
//! logarithms, which is faster than libm's `pow` and accurate enough.
//!
//! A recording is resampled without interpolation, so its mean and variance are preserved. Every sample is rounded to
//! the nearest nanosecond.

use std::f64::consts::{LN_2, LOG2_E};
use std::sync::Arc;

use super::{Distribution, Recordings};
use crate::rng::Draw;
use crate::time::SimDuration;
use crate::ziggurat::{exponential, normal};

/// A distribution with its constants precomputed for sampling.
#[derive(Clone, Debug)]
pub struct Sampler(Kind);

/// The parameters of a sampler. Durations are in nanoseconds.
#[derive(Clone, Debug)]
enum Kind {
    Constant(SimDuration),
    Uniform {
        low: f64,
        width: f64,
    },
    Exponential {
        mean: f64,
    },
    Normal {
        mean: f64,
        sd: f64,
    },
    /// `mu` and `sigma` describe the base-2 logarithm of the duration.
    LogNormal {
        mu: f64,
        sigma: f64,
    },
    Gamma {
        stage: Gamma,
        scale: f64,
    },
    /// Gamma with a shape below 1.
    GammaSmall {
        stage: Gamma,
        scale: f64,
        inverse_shape: f64,
    },
    Weibull {
        scale: f64,
        inverse_shape: f64,
    },
    Pareto {
        low: f64,
        inverse_alpha: f64,
    },
    ParetoBounded {
        low: f64,
        inverse_alpha: f64,
        kept: f64,
    },
    Empirical(Arc<[SimDuration]>),
    /// The sampler of each component of the mixture, with its cumulative probability.
    Mixture(Arc<[(f64, Sampler)]>),
}

impl Distribution {
    /// Creates a sampler. The distribution must have passed [`Distribution::validate`].
    ///
    /// # Panics
    ///
    /// If a recording that [`Distribution::recordings`] names is not among `recordings`.
    pub fn sampler(&self, recordings: &Recordings) -> Sampler {
        if let Some(span) = self.as_constant() {
            return Sampler(Kind::Constant(span));
        }
        Sampler(match self {
            Distribution::Constant(span) => Kind::Constant(*span),
            Distribution::Uniform { low, high } => Kind::Uniform { low: nanos(*low), width: nanos(*high - *low) },
            Distribution::Exponential { mean } => Kind::Exponential { mean: nanos(*mean) },
            Distribution::Normal { mean, sd } => Kind::Normal { mean: nanos(*mean), sd: nanos(*sd) },
            Distribution::LogNormal { mean, cv } => {
                let variance = libm::log1p(cv * cv);
                Kind::LogNormal {
                    mu: (libm::log(nanos(*mean)) - variance / 2.0) * LOG2_E,
                    sigma: variance.sqrt() * LOG2_E,
                }
            }
            Distribution::Gamma { mean, cv } => gamma(nanos(*mean), *cv),
            Distribution::Weibull { mean, shape } => {
                let inverse_shape = 1.0 / shape;
                Kind::Weibull { scale: nanos(*mean) / libm::tgamma(1.0 + inverse_shape), inverse_shape }
            }
            Distribution::Pareto { low, alpha, high: None } => {
                Kind::Pareto { low: nanos(*low), inverse_alpha: 1.0 / alpha }
            }
            Distribution::Pareto { low, alpha, high: Some(high) } => {
                let kept = -libm::expm1(alpha * libm::log(nanos(*low) / nanos(*high)));
                Kind::ParetoBounded { low: nanos(*low), inverse_alpha: 1.0 / alpha, kept }
            }
            Distribution::Empirical { file, column } => Kind::Empirical(recordings.shared(file, column.as_deref())),
            Distribution::Mixture(parts) => Kind::Mixture(mixture(parts, recordings)),
        })
    }
}

impl Sampler {
    /// Draws a random duration.
    #[inline(always)]
    pub fn draw(&self, rng: &mut impl Draw) -> SimDuration {
        // Handle the common distributions here. The code for the others needs many CPU registers and would slow this
        // path down, so it is in a separate function.
        match self.0 {
            Kind::Constant(span) => span,
            Kind::Exponential { mean } => draw_exponential(mean, rng),
            Kind::LogNormal { mu, sigma } => draw_log_normal(mu, sigma, rng),
            Kind::Uniform { low, width } => draw_uniform(low, width, rng),
            _ => self.draw_any(rng),
        }
    }

    #[inline(never)]
    fn draw_any(&self, rng: &mut impl Draw) -> SimDuration {
        let nanos = match &self.0 {
            Kind::Constant(span) => return *span,
            Kind::Uniform { low, width } => return draw_uniform(*low, *width, rng),
            Kind::Exponential { mean } => return draw_exponential(*mean, rng),
            Kind::Normal { mean, sd } => loop {
                // Redraw negative samples. The mean is not negative, so on average at least half of the draws are
                // accepted.
                let nanos = mean + sd * normal(rng);
                if nanos >= 0.0 {
                    break nanos;
                }
            },
            Kind::LogNormal { mu, sigma } => return draw_log_normal(*mu, *sigma, rng),
            Kind::Gamma { stage, scale } => scale * stage.draw(rng),
            Kind::GammaSmall { stage, scale, inverse_shape } => {
                // To sample a gamma distribution of shape k, multiply a sample of shape k + 1 by U^(1/k), where U is
                // uniform between 0 and 1. Here -ln U is drawn directly, as an exponential sample.
                scale * stage.draw(rng) * libm::exp(-exponential(rng) * inverse_shape)
            }
            Kind::Weibull { scale, inverse_shape } => scale * libm::exp(libm::log(exponential(rng)) * inverse_shape),
            Kind::Pareto { low, inverse_alpha } => low * libm::exp(exponential(rng) * inverse_alpha),
            Kind::ParetoBounded { low, inverse_alpha, kept } => {
                low * libm::exp(-libm::log1p(-kept * rng.unit()) * inverse_alpha)
            }
            Kind::Empirical(values) => return values[rng.below(values.len())],
            Kind::Mixture(parts) => return pick(parts, rng.unit()).draw(rng),
        };
        SimDuration::from_nanos_f64(nanos)
    }
}

#[inline(always)]
fn draw_exponential(mean: f64, rng: &mut impl Draw) -> SimDuration {
    SimDuration::from_nanos_f64(mean * exponential(rng))
}

#[inline(never)]
fn draw_uniform(low: f64, width: f64, rng: &mut impl Draw) -> SimDuration {
    SimDuration::from_nanos_f64(low + width * rng.unit())
}

#[inline(never)]
fn draw_log_normal(mu: f64, sigma: f64, rng: &mut impl Draw) -> SimDuration {
    SimDuration::from_nanos_f64(exp2(mu + sigma * normal(rng)))
}

/// Computes `2^x` to 14 digits. It splits `x` into the nearest integer and a remainder of at most 0.5, and evaluates a
/// power series for the remainder. Unlike libm's version, it needs no table lookup.
#[inline(always)]
fn exp2(x: f64) -> f64 {
    /// Adding this constant to a float rounds it to an integer, which ends up in the low bits of the mantissa.
    const ROUND: f64 = 3.0 * (1u64 << 51) as f64;
    /// The Taylor coefficients of `2^x`: ln(2)^n / n!.
    const C: [f64; 12] = {
        let mut c = [1.0; 12];
        let mut n = 1;
        while n < 12 {
            c[n] = c[n - 1] * LN_2 / n as f64;
            n += 1;
        }
        c
    };
    if x.abs() >= 1_000.0 {
        return libm::exp2(x);
    }
    let rounded = x + ROUND;
    let power = f64::from_bits(rounded.to_bits().wrapping_add(1_023) << 52);
    let f = x - (rounded - ROUND);
    // Estrin's scheme: the pairs are independent, so the CPU can evaluate them in parallel.
    let f2 = f * f;
    let f4 = f2 * f2;
    let low = (C[0] + C[1] * f) + (C[2] + C[3] * f) * f2;
    let middle = (C[4] + C[5] * f) + (C[6] + C[7] * f) * f2;
    let high = (C[8] + C[9] * f) + (C[10] + C[11] * f) * f2;
    (low + (middle + high * f4) * f4) * power
}

fn nanos(span: SimDuration) -> f64 {
    span.as_nanos() as f64
}

/// The components of a mixture that have a positive weight, each with its cumulative probability.
fn mixture(parts: &[(f64, Distribution)], recordings: &Recordings) -> Arc<[(f64, Sampler)]> {
    let present = || parts.iter().filter(|(weight, _)| *weight > 0.0);
    let total: f64 = present().map(|(weight, _)| weight).sum();
    let mut sum = 0.0;
    let cumulative = present().map(|(weight, part)| {
        sum += weight;
        (sum / total, part.sampler(recordings))
    });
    cumulative.collect()
}

/// Selects the mixture component for a uniform random `point` in [0, 1). One always matches: the last cumulative
/// probability is exactly 1, because it is summed in the same order as the total.
fn pick(parts: &[(f64, Sampler)], point: f64) -> &Sampler {
    let index = parts.iter().position(|(share, _)| point < *share);
    &parts[index.expect("the last share is 1")].1
}

fn gamma(mean: f64, cv: f64) -> Kind {
    let shape = 1.0 / (cv * cv);
    let scale = mean / shape;
    if shape >= 1.0 {
        Kind::Gamma { stage: Gamma::new(shape), scale }
    } else {
        Kind::GammaSmall { stage: Gamma::new(shape + 1.0), scale, inverse_shape: 1.0 / shape }
    }
}

/// Samples from Beta(`a`, `b`), where both are at least 1. This is the posterior of an unknown probability after `a` -
/// 1 successes and `b` - 1 failures.
pub fn beta(a: f64, b: f64, rng: &mut impl Draw) -> f64 {
    let for_it = Gamma::new(a).draw(rng);
    let against = Gamma::new(b).draw(rng);
    for_it / (for_it + against)
}

/// A sampler for the gamma distribution with scale 1. It cubes a shifted and scaled normal sample, and accepts or
/// rejects the result (Marsaglia and Tsang).
#[derive(Clone, Copy, Debug)]
struct Gamma {
    d: f64,
    c: f64,
}

impl Gamma {
    /// `shape` must be at least 1.
    fn new(shape: f64) -> Gamma {
        let d = shape - 1.0 / 3.0;
        Gamma { d, c: 1.0 / (9.0 * d).sqrt() }
    }

    fn draw(self, rng: &mut impl Draw) -> f64 {
        loop {
            let z = normal(rng);
            let root = 1.0 + self.c * z;
            if root <= 0.0 {
                continue;
            }
            let v = root * root * root;
            let u = rng.unit_open();
            let square = z * z;
            // Try the cheap "squeeze" test first, which accepts most samples without computing either logarithm.
            if u < 1.0 - 0.0331 * square * square || libm::log(u) < 0.5 * square + self.d * (1.0 - v + libm::log(v)) {
                return self.d * v;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::exp2;

    #[test]
    fn powers_of_two_agree_with_libm() {
        for step in -4_080..=4_080 {
            let x = f64::from(step) * 0.249_937;
            let ours = exp2(x);
            let theirs = libm::exp2(x);
            assert!((ours - theirs).abs() <= 1e-14 * theirs, "{x}: {ours} is not {theirs}");
        }
        assert_eq!([exp2(0.0), exp2(10.0), exp2(-3.0)], [1.0, 1024.0, 0.125]);
    }
}
