//! Sequential testing: interim analyses of an experiment that do not inflate the false positive rate.
//!
//! Testing five times and stopping at the first z above 1.96 gives a false positive rate of 14%. Two methods avoid
//! this:
//!
//! - **Group sequential tests** use equally spaced analyses with stricter boundaries. Pocock's boundary is constant.
//!   The O'Brien-Fleming boundary starts high, so little power is lost at the final analysis. Boundaries are computed
//!   by recursive numerical integration (Armitage, McPherson and Rowe, 1969).
//! - **Always-valid tests** use the likelihood ratio of two hypotheses: a difference drawn from a normal prior, and no
//!   difference. If there is no difference, the ratio exceeds 20 with a probability of at most 1 in 20 (and likewise
//!   for any other threshold), however often it is checked (Robbins, 1970; Johari et al., 2017).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Aim, Difference};
use crate::stats::normal_quantile;

/// Stopping boundary for the planned interim analyses of a group sequential test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Rule {
    /// Pocock: the same boundary at every analysis. Stops early when the difference is large.
    Pocock,
    /// O'Brien-Fleming: a strict boundary at first, and close to that of a single test at the final analysis.
    ObrienFleming,
}

impl Rule {
    /// The critical z value for each of `looks` analyses, for an overall false positive rate of `alpha`.
    ///
    /// # Panics
    ///
    /// Panics if `looks` is 0, or `alpha` is not strictly between 0 and 1.
    pub fn bounds(self, looks: u32, alpha: f64) -> Vec<f64> {
        assert!(looks > 0, "the number of looks must be at least 1");
        let bounds = |last: f64| {
            let bound = |look: u32| match self {
                Rule::Pocock => last,
                Rule::ObrienFleming => last * (f64::from(looks) / f64::from(look)).sqrt(),
            };
            (1..=looks).map(bound).collect::<Vec<f64>>()
        };
        let excess = |last: f64| libm::log(stops(&bounds(last), 0.0).iter().sum::<f64>() / alpha);
        // The critical z value lies between that of a single analysis and the Bonferroni-corrected one, so search in
        // that range.
        let mut low = normal_quantile(1.0 - alpha / 2.0);
        let mut high = normal_quantile(1.0 - alpha / 2.0 / f64::from(looks));
        if looks == 1 {
            return vec![low];
        }
        // Find the critical value by regula falsi (false position). As in the Illinois variant, halve the function's
        // value at the end of the bracket that did not move, so that both ends converge.
        let mut above = excess(low);
        let mut below = excess(high);
        while high - low > 1e-9 {
            let middle = (low * below - high * above) / (below - above);
            let found = excess(middle);
            if found.abs() < 1e-10 {
                return bounds(middle);
            } else if found > 0.0 {
                (low, above, below) = (middle, found, below / 2.0);
            } else {
                (high, below, above) = (middle, found, above / 2.0);
            }
        }
        bounds(low)
    }
}

/// Returns, for each analysis, the probability that the experiment stops there because the absolute z-score reaches its
/// boundary. `mean` is the expected z-score at the last analysis. It is 0 without an effect, and about 2.8 for an
/// effect that a single test detects with 80% power.
pub fn stops(bounds: &[f64], mean: f64) -> Vec<f64> {
    const STEP: f64 = 0.2;
    let drift = mean / (bounds.len() as f64).sqrt();
    let tail = |x: f64| 0.5 * libm::erfc(x * std::f64::consts::FRAC_1_SQRT_2);
    let density = |x: f64| libm::exp(-0.5 * x * x) / (2.0 * std::f64::consts::PI).sqrt();
    // Track the distribution of the running sum behind the z-score, which gains one normal term per analysis. The
    // distribution is stored as pairs of grid point and probability. The sum starts at zero.
    let mut places = vec![(0.0, 1.0)];
    let mut look = |(index, bound): (usize, &f64)| {
        let edge = bound * ((index + 1) as f64).sqrt();
        let beyond = |(at, chance): &(f64, f64)| chance * (tail(edge - at - drift) + tail(edge + at + drift));
        let stops = places.iter().map(beyond).sum();
        // Experiments whose sum stays within the boundary continue to the next analysis. Integrate over those sums with
        // Simpson's rule.
        let pairs = (edge / STEP).ceil() as usize;
        let width = edge / pairs as f64;
        let next = |node: usize| {
            let at = node as f64 * width - edge;
            let weight = if node == 0 || node == 2 * pairs { 1.0 } else { (2 + 2 * (node % 2)) as f64 };
            let here: f64 = places.iter().map(|(from, chance)| chance * density(at - from - drift)).sum();
            (at, weight * width / 3.0 * here)
        };
        places = (0..=2 * pairs).map(next).collect();
        stops
    };
    bounds.iter().enumerate().map(&mut look).collect()
}

impl Difference {
    /// The likelihood ratio of the hypothesis that there is an effect to the hypothesis that there is none. `spread` is
    /// the prior variance of the effect. The reciprocal of the largest ratio so far is a p-value that stays valid
    /// however often it is checked.
    pub fn likelihood_ratio(self, spread: f64) -> f64 {
        let variance = self.error * self.error;
        let both = variance + spread;
        (variance / both).sqrt() * libm::exp(self.value * self.value * spread / (2.0 * variance * both))
    }
}

/// Returns how many times more samples an experiment with interim analyses at these `bounds` needs than a single test
/// with the same power.
pub fn inflation(bounds: &[f64], aim: Aim) -> f64 {
    let needed = |bounds: &[f64]| {
        let mut low = 0.0;
        let mut high = 2.0 * bounds.iter().copied().fold(4.0, f64::max);
        while high - low > 1e-6 {
            let middle = (low + high) / 2.0;
            *if stops(bounds, middle).iter().sum::<f64>() < aim.power { &mut low } else { &mut high } = middle;
        }
        high * high
    };
    needed(bounds) / needed(&[normal_quantile(1.0 - aim.alpha / 2.0)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::RequestRng;
    use crate::ziggurat::normal;

    #[test]
    fn pocock_sample_size_inflation_matches_the_published_value() {
        // The expected values are from the Pocock example of SAS/STAT's SEQDESIGN procedure: four analyses, a 5%
        // significance level, and 90% power to detect a difference of 0.4.
        let aim = Aim { alpha: 0.05, power: 0.9 };
        let single = normal_quantile(0.975) + normal_quantile(aim.power);
        let information = inflation(&Rule::Pocock.bounds(4, aim.alpha), aim) * single * single / 0.16;
        // Allow a small tolerance. The published value is 77.6984, but that comes from a coarse integration: a finer
        // grid gives 77.6936.
        assert!((information / 77.6984 - 1.0).abs() < 1e-4, "{information}");
    }

    #[test]
    fn continuous_testing_does_not_inflate_the_false_positive_rate() {
        let mut rng = RequestRng::new(3);
        let is_false_positive = |_: &u32| {
            let mut sum = 0.0;
            (1..=500).any(|count| {
                sum += normal(&mut rng);
                let count = f64::from(count);
                Difference { value: sum / count, error: 1.0 / count.sqrt() }.likelihood_ratio(0.1) > 20.0
            })
        };
        let false_positives = (0..2_000).filter(is_false_positive).count();
        // A false positive rate of 5% allows at most 100 of the 2,000 experiments.
        assert!((20..=100).contains(&false_positives), "{false_positives}");
    }
}
