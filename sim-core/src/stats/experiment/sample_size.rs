//! Sample size calculation (power analysis) for A/B tests.
//!
//! The sample size follows from the minimum detectable effect and the acceptable probability of missing it. The common
//! formulas differ by a few participants per thousand.
//!
//! Sources: Cohen (1988); Fleiss (1981) for the pooled formula.

use super::pooled_z;
use crate::stats::{normal_quantile, student};

/// The significance level and the power of an experiment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Aim {
    /// The false positive rate, such as 0.05.
    pub alpha: f64,
    /// The probability of detecting a real effect, such as 0.8.
    pub power: f64,
}

impl Aim {
    /// The sample size per arm that is needed to distinguish two proportions.
    pub fn shares(self, control: f64, variant: f64) -> f64 {
        let sd = (control * (1.0 - control) + variant * (1.0 - variant)).sqrt();
        self.closed(sd, sd, variant - control)
    }

    /// The sample size per arm for two proportions, when testing with the pooled standard error of [`pooled_z`].
    pub fn shares_pooled(self, control: f64, variant: f64) -> f64 {
        let mean = (control + variant) / 2.0;
        let sd = (control * (1.0 - control) + variant * (1.0 - variant)).sqrt();
        self.closed((2.0 * mean * (1.0 - mean)).sqrt(), sd, variant - control)
    }

    /// The sample size per arm for two proportions by Cohen's h, whose arcsine transform stabilises the variance.
    pub fn shares_by_arcs(self, control: f64, variant: f64) -> f64 {
        self.means(2.0 * (libm::asin(variant.sqrt()) - libm::asin(control.sqrt())))
    }

    /// The sample size per arm that is needed to distinguish two means that differ by `effect` standard deviations.
    pub fn means(self, effect: f64) -> f64 {
        let z = normal_quantile(1.0 - self.alpha / 2.0);
        self.least(1.0, |n| outside(z, effect * (n / 2.0).sqrt()))
    }

    /// The sample size per arm for two means with Student's t-test, which estimates the standard deviation.
    pub fn means_by_student(self, effect: f64) -> f64 {
        self.least(2.0, |n| student_power(2.0 * n - 2.0, effect * (n / 2.0).sqrt(), self.alpha))
    }

    /// Computes the sample size by the closed-form formula. `sd_null` is the standard deviation of the difference
    /// between one observation from each arm if there is no effect. `sd` is the same standard deviation with the
    /// effect.
    fn closed(self, sd_null: f64, sd: f64, effect: f64) -> f64 {
        let reach = normal_quantile(1.0 - self.alpha / 2.0) * sd_null + normal_quantile(self.power) * sd;
        (reach / effect * (reach / effect)).ceil()
    }

    /// Returns the smallest sample size that reaches the required power. The search starts at `first`.
    fn least(self, first: f64, power: impl Fn(f64) -> f64) -> f64 {
        let mut few = first - 1.0;
        let mut enough = first;
        while power(enough) < self.power && enough < 1e15 {
            (few, enough) = (enough, 2.0 * enough);
        }
        while enough - few > 1.0 {
            let middle = ((few + enough) / 2.0).floor();
            *if power(middle) < self.power { &mut few } else { &mut enough } = middle;
        }
        enough
    }
}

/// The probability that a normal variate with this `mean` and unit variance is at least `z` away from zero.
fn outside(z: f64, mean: f64) -> f64 {
    let tail = |x: f64| 0.5 * libm::erfc(x * std::f64::consts::FRAC_1_SQRT_2);
    tail(z - mean) + tail(z + mean)
}

/// The power of Student's t-test with `df` degrees of freedom, for a true difference of `mean` standard errors. It
/// integrates over the ratio of the estimated to the true standard deviation.
fn student_power(df: f64, mean: f64, alpha: f64) -> f64 {
    const STEPS: u32 = 2_000;
    let t = student(df, 1.0 - alpha);
    let reach = 12.0 / (2.0 * df).sqrt();
    let from = (1.0 - reach).max(0.0);
    let to = 1.0 + reach;
    let mut found = 0.0;
    let mut all = 0.0;
    // The integrand is almost zero at both ends, so a plain sum is as accurate as any quadrature rule.
    for step in 1..STEPS {
        let times = from + (to - from) * f64::from(step) / f64::from(STEPS);
        let weight = libm::exp(df * (libm::log(times) - (times * times - 1.0) / 2.0)) / times;
        found += weight * outside(t * times, mean);
        all += weight;
    }
    found / all
}

/// The exact probability that [`pooled_z`] is significant at level `alpha`, with `n` samples per arm. With few
/// successes it differs from `alpha` even if the arms are identical.
pub fn rejects(n: u64, control: f64, variant: f64, alpha: f64) -> f64 {
    let z = normal_quantile(1.0 - alpha / 2.0);
    let control = binomial(n, control);
    let variant = binomial(n, variant);
    let found = |(a, chance): &(u64, f64)| {
        let other = variant.iter().filter(|(b, _)| pooled_z([*a, n], [*b, n]).abs() >= z);
        chance * other.map(|(_, chance)| chance).sum::<f64>()
    };
    control.iter().map(found).sum()
}

/// The binomial distribution for `n` trials, as pairs of a number of successes and its probability. Pairs with a
/// negligible probability are omitted.
fn binomial(n: u64, p: f64) -> Vec<(u64, f64)> {
    const NEGLIGIBLE: f64 = 1e-18;
    let mode = (((n + 1) as f64 * p) as u64).min(n);
    let odds = p / (1.0 - p);
    let mut chances = vec![(mode, 1.0)];
    let mut k = mode;
    let mut chance = 1.0;
    while k < n && chance > NEGLIGIBLE {
        chance *= (n - k) as f64 / (k + 1) as f64 * odds;
        k += 1;
        chances.push((k, chance));
    }
    (k, chance) = (mode, 1.0);
    while k > 0 && chance > NEGLIGIBLE {
        chance *= k as f64 / (n - k + 1) as f64 / odds;
        k -= 1;
        chances.push((k, chance));
    }
    let all: f64 = chances.iter().map(|(_, chance)| chance).sum();
    chances.iter_mut().for_each(|(_, chance)| *chance /= all);
    chances
}
