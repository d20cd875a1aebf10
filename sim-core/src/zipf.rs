//! The Zipf distribution: the probability of rank k is proportional to k^-s, where s is the exponent.
//!
//! Sampling is exact and needs no table, for any number of keys. A point under the continuous curve x^-s is drawn by
//! inverting its integral, and rounded to the nearest rank. It is accepted if it also lies under the histogram of k^-s,
//! as almost all points do.
//!
//! Source: Hörmann and Derflinger, "Rejection-inversion to generate variates from monotone discrete distributions", ACM
//! TOMACS 6 (1996). Near s = 1 the integral becomes a logarithm, so it is computed with `expm1` and `log1p` to keep its
//! precision.

use crate::rng::Draw;

/// A sampler of ranks 1 to n, where rank k has probability proportional to k^-exponent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Zipf {
    keys: f64,
    exponent: f64,
    /// The range of the integral of x^-exponent. To sample, a uniform value is drawn from this range, and the inverse
    /// of the integral converts it to a rank.
    integral_low: f64,
    integral_high: f64,
    /// A sampled point at most this far below its rounded rank is accepted without the full rejection test.
    margin: f64,
}

impl Zipf {
    /// Creates a sampler of the ranks 1 to `keys`. An `exponent` of 0 makes them equally likely.
    ///
    /// # Panics
    ///
    /// If `keys` is 0 or above 2^53, or `exponent` is negative or not finite.
    pub fn new(keys: u64, exponent: f64) -> Zipf {
        assert!(keys > 0 && keys <= 1 << 53, "the number of keys must be between 1 and 2^53: {keys}");
        assert!(exponent >= 0.0 && exponent.is_finite(), "the exponent must be finite and not negative: {exponent}");
        let mut zipf = Zipf { keys: keys as f64, exponent, integral_low: 0.0, integral_high: 0.0, margin: 0.0 };
        // Sampled points up to 1.5 round to rank 1, whose weight is 1. Start the range at `integral(1.5) - 1`, so that
        // rank 1 gets exactly that weight.
        zipf.integral_low = zipf.integral(1.5) - 1.0;
        zipf.integral_high = zipf.integral(zipf.keys + 0.5);
        zipf.margin = 2.0 - zipf.inverse(zipf.integral(2.5) - zipf.weight(2.0));
        zipf
    }

    /// Draws a random rank, where 1 is the most popular.
    pub fn draw(&self, rng: &mut impl Draw) -> u64 {
        loop {
            let area = self.integral_high + rng.unit() * (self.integral_low - self.integral_high);
            let point = self.inverse(area);
            let rank = point.round().clamp(1.0, self.keys);
            if rank - point <= self.margin || area >= self.integral(rank + 0.5) - self.weight(rank) {
                return rank as u64;
            }
        }
    }

    /// The unnormalised probability of rank `x`: x^-exponent.
    fn weight(&self, x: f64) -> f64 {
        libm::exp(-self.exponent * libm::log(x))
    }

    /// The integral of the weight function from 1 to `x`. With exponent s, it is (x^(1-s) - 1) / (1 - s), or ln x if s
    /// is 1.
    fn integral(&self, x: f64) -> f64 {
        let rise = 1.0 - self.exponent;
        let log = libm::log(x);
        if rise == 0.0 { log } else { libm::expm1(rise * log) / rise }
    }

    /// The inverse of `Self::integral`. Returns infinity if rounding pushes the argument beyond the integral's limit.
    fn inverse(&self, integral: f64) -> f64 {
        let rise = 1.0 - self.exponent;
        let log = if rise == 0.0 { integral } else { libm::log1p((integral * rise).max(-1.0)) / rise };
        libm::exp(log)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::RequestRng;

    /// Runs a chi-square goodness-of-fit test on Zipf samples. Returns how many standard deviations the statistic is
    /// from its expected value.
    ///
    /// `edges` holds the highest rank of each bin in which samples are counted.
    fn deviation(keys: u64, exponent: f64, edges: &[u64], seed: u64) -> f64 {
        const SAMPLES: usize = 100_000;
        let zipf = Zipf::new(keys, exponent);
        let mut rng = RequestRng::new(seed);
        let mut counts = vec![0.0; edges.len()];
        for _ in 0..SAMPLES {
            let rank = zipf.draw(&mut rng);
            assert!((1..=keys).contains(&rank));
            counts[edges.partition_point(|edge| *edge < rank)] += 1.0;
        }
        let mut weights = vec![0.0; edges.len()];
        (1..=keys).for_each(|k| weights[edges.partition_point(|edge| *edge < k)] += libm::pow(k as f64, -exponent));
        let total: f64 = weights.iter().sum();
        let terms = counts.iter().zip(&weights).map(|(count, weight)| {
            let expected = SAMPLES as f64 * weight / total;
            assert!(expected > 5.0, "the band is too rare to test: {expected}");
            (count - expected) * (count - expected) / expected
        });
        let freedom = edges.len() as f64 - 1.0;
        (terms.sum::<f64>() - freedom) / (2.0 * freedom).sqrt()
    }

    #[test]
    fn ranks_have_their_exact_probabilities() {
        let every: Vec<u64> = (1..=10).collect();
        for (seed, exponent) in [0.0, 0.5, 0.99, 1.0, 1.000_001, 1.5, 3.0].into_iter().enumerate() {
            let off = deviation(10, exponent, &every, seed as u64);
            assert!(off < 4.0, "exponent {exponent}: {off}");
        }
        let bands = [1, 2, 3, 4, 6, 10, 30, 100, 1_000, 10_000, 200_000];
        for (seed, exponent) in [0.6, 1.0, 1.2].into_iter().enumerate() {
            let off = deviation(200_000, exponent, &bands[if exponent < 1.0 { 5 } else { 0 }..], 10 + seed as u64);
            assert!(off < 4.0, "exponent {exponent}: {off}");
        }
    }

    #[test]
    fn ranks_stay_in_range_for_extreme_parameters() {
        let mut rng = RequestRng::new(1);
        for (keys, exponent) in
            [(1, 0.0), (1, 1.0), (1, 2.0), (2, 300.0), (1 << 53, 0.0), (1 << 53, 1.0), (1 << 53, 9.0)]
        {
            let zipf = Zipf::new(keys, exponent);
            for _ in 0..2_000 {
                let rank = zipf.draw(&mut rng);
                assert!((1..=keys).contains(&rank), "{rank} of {keys}, exponent {exponent}");
                assert!(exponent < 300.0 || rank == 1);
            }
        }
    }
}
