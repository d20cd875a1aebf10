//! Confidence intervals over replications and over paired differences.
//!
//! - The mean of n independent replications has a Student's t interval: ± t * s / sqrt(n), where t is the quantile of
//!   Student's distribution and s is the sample standard deviation.
//! - Strategies that ran on identical traffic are compared by their difference in each replication. Shared noise
//!   cancels, so the interval is much narrower than that of either strategy.
//! - Ratios use the jackknife (Quenouille, 1956), because a mean of ratios is not the ratio of the means.
//! - Medians use order statistics, which do not assume normality.
//! - Proportions use Wilson's score interval (1927), because Student's has zero width when all n samples agree.

use super::student::{binomial_below, normal_quantile};
use super::{Welford, student};

/// An estimate and the bounds of its confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Interval {
    /// The point estimate.
    pub value: f64,
    /// The lower bound.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
}

impl Interval {
    /// The mean of independent samples, with its Student's t interval at `level` (0.95 for 95%). `None` for fewer than
    /// two samples, because their variance cannot be estimated.
    ///
    /// # Panics
    ///
    /// If `level` is not strictly between 0 and 1.
    pub fn of(samples: &[f64], level: f64) -> Option<Interval> {
        samples.iter().copied().collect::<Welford>().interval(level)
    }

    /// The mean of `a[i] - b[i]` with its Student interval; `None` for fewer than two pairs.
    ///
    /// # Panics
    ///
    /// If `a` and `b` differ in length, or `level` is not strictly between 0 and 1.
    pub fn paired(a: &[f64], b: &[f64], level: f64) -> Option<Interval> {
        assert_eq!(a.len(), b.len(), "paired samples must have the same length");
        a.iter().zip(b).map(|(a, b)| a - b).collect::<Welford>().interval(level)
    }

    /// The ratio of the mean of `a` to the mean of `b`, jackknifed over pairs; `None` for fewer than two
    /// pairs, or where a mean of `b` is zero.
    ///
    /// # Panics
    ///
    /// If `a` and `b` differ in length, or `level` is not strictly between 0 and 1.
    pub fn ratio(a: &[f64], b: &[f64], level: f64) -> Option<Interval> {
        assert_eq!(a.len(), b.len(), "paired samples must have the same length");
        let sum_a = a.iter().sum::<f64>();
        let sum_b = b.iter().sum::<f64>();
        let n = a.len() as f64;
        let pseudo = |(a, b): (&f64, &f64)| n * sum_a / sum_b - (n - 1.0) * (sum_a - a) / (sum_b - b);
        let values: Vec<f64> = a.iter().zip(b).map(pseudo).collect();
        if values.iter().any(|value| !value.is_finite()) {
            return None;
        }
        Interval::of(&values, level)
    }

    /// The median, with an interval between two order statistics whose coverage is at least `level`. `None` if there
    /// are too few samples for that coverage.
    pub fn median(samples: &[f64], level: f64) -> Option<Interval> {
        let n = samples.len() as u64;
        let miss = (1.0 - level) / 2.0;
        let rank = (1..=n / 2).take_while(|&rank| binomial_below(rank, n, 0.5) <= miss).last()? as usize;
        let mut sorted = samples.to_vec();
        sorted.sort_by(f64::total_cmp);
        let middle = (sorted[(sorted.len() - 1) / 2] + sorted[sorted.len() / 2]) / 2.0;
        Some(Interval { value: middle, low: sorted[rank - 1], high: sorted[sorted.len() - rank] })
    }

    /// The proportion of `times` successes in `n` trials, with Wilson's score interval at `level`. `None` if `n` is
    /// zero.
    ///
    /// # Panics
    ///
    /// If `level` is not strictly between 0 and 1, or `times` is above `n`.
    pub fn share(times: u64, n: u64, level: f64) -> Option<Interval> {
        assert!(times <= n, "successes must not exceed trials");
        if n == 0 {
            return None;
        }
        let all = n as f64;
        let share = times as f64 / n as f64;
        let z = normal_quantile(0.5 + level / 2.0);
        let shrunk = 1.0 + z * z / all;
        let middle = (share + z * z / (2.0 * all)) / shrunk;
        let half = z / shrunk * (share * (1.0 - share) / all + z * z / (4.0 * all * all)).sqrt();
        // Set the bounds 0 and 1 exactly, because the formula would leave a rounding error.
        let low = if times == 0 { 0.0 } else { middle - half };
        let high = if times == n { 1.0 } else { middle + half };
        Some(Interval { value: share, low, high })
    }

    /// Half the distance between the bounds.
    pub fn half_width(&self) -> f64 {
        (self.high - self.low) / 2.0
    }

    /// Whether `value` is within the interval, ends included.
    pub fn contains(&self, value: f64) -> bool {
        (self.low..=self.high).contains(&value)
    }
}

impl Welford {
    /// The mean with its Student interval at `level`, if the values are independent; `None` for
    /// fewer than two.
    ///
    /// # Panics
    ///
    /// If `level` is not strictly between 0 and 1.
    pub fn interval(&self, level: f64) -> Option<Interval> {
        let half = student((self.count() as f64 - 1.0).max(1.0), level) * self.standard_error()?;
        Some(Interval { value: self.mean(), low: self.mean() - half, high: self.mean() + half })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::RequestRng;
    use crate::ziggurat::normal;

    #[test]
    fn the_t_interval_matches_a_textbook_example() {
        // Example 4.26 in Law, Simulation Modeling and Analysis: these ten observations have a mean of 1.34, and a 90%
        // interval of 1.34 ± 0.24.
        let samples = [1.20, 1.50, 1.68, 1.89, 0.95, 1.49, 1.58, 1.55, 0.50, 1.09];
        let interval = Interval::of(&samples, 0.90).unwrap();
        assert!((interval.value - 1.343).abs() < 1e-12);
        assert!((interval.half_width() - 0.241).abs() < 5e-3, "{}", interval.half_width());
        assert!(interval.contains(1.2) && !interval.contains(1.6));
        assert_eq!(Interval::of(&samples[..1], 0.9), None);
        assert_eq!(Interval::of(&[], 0.9), None);
    }

    #[test]
    fn pairing_cancels_shared_noise() {
        let shared = [10.0, 90.0, 40.0, 70.0];
        let gains = [1.0, 1.1, 0.9, 1.0];
        let better: Vec<f64> = shared.iter().zip(gains).map(|(shared, gain)| shared + gain).collect();
        let interval = Interval::paired(&better, &shared, 0.95).unwrap();
        assert!((interval.value - 1.0).abs() < 1e-12);
        // The half-width is t * s / sqrt(n), with Student's t = 3.18245 (95%, 3 degrees of freedom), standard deviation
        // s = 0.0816497 and n = 4 samples.
        assert!((interval.half_width() - 3.182_446 * 0.081_649_658 / 2.0).abs() < 1e-6);
    }

    #[test]
    fn paired_intervals_have_their_nominal_coverage() {
        // Run 1,000 experiments with ten paired replications each. The means of the two strategies differ by 0.3. In
        // each replication, both strategies get the same large noise term, plus a small one of their own.
        let mut rng = RequestRng::new(1);
        let mut covered = 0;
        for _ in 0..1_000 {
            let days: Vec<f64> = (0..10).map(|_| 5.0 * normal(&mut rng)).collect();
            let a: Vec<f64> = days.iter().map(|day| day + 1.3 + 0.5 * normal(&mut rng)).collect();
            let b: Vec<f64> = days.iter().map(|day| day + 1.0 + 0.2 * normal(&mut rng)).collect();
            covered += u32::from(Interval::paired(&a, &b, 0.95).unwrap().contains(0.3));
        }
        assert!((930..=970).contains(&covered), "{covered}");
    }

    #[test]
    fn ratio_and_median_intervals_have_their_nominal_coverage() {
        let mut rng = RequestRng::new(2);
        let mut ratios = 0;
        let mut medians = 0;
        for _ in 0..1_000 {
            let days: Vec<f64> = (0..20).map(|_| 10.0 + normal(&mut rng)).collect();
            let a: Vec<f64> = days.iter().map(|day| 1.2 * day + 0.3 * normal(&mut rng)).collect();
            ratios += u32::from(Interval::ratio(&a, &days, 0.95).unwrap().contains(1.2));
            // Draw a skewed (log-normal) sample, whose true median is e^0 = 1.
            let skewed: Vec<f64> = (0..20).map(|_| libm::exp(normal(&mut rng))).collect();
            medians += u32::from(Interval::median(&skewed, 0.95).unwrap().contains(1.0));
        }
        assert!((930..=970).contains(&ratios), "{ratios}");
        // The interval from the 6th to the 15th of 20 sorted values has 95.9% coverage, so slightly more than 950 of
        // the 1,000 intervals should contain the true median.
        assert!((935..=980).contains(&medians), "{medians}");
    }

    #[test]
    fn wilson_intervals_match_published_values() {
        // The expected intervals for 81 of 263, 15 of 148, 0 of 20 and 1 of 29 are from Newcombe, Statistics in
        // Medicine 17 (1998), table I, method 3.
        let published =
            [(81, 263, 0.2553, 0.3662), (15, 148, 0.0624, 0.1605), (0, 20, 0.0, 0.1611), (1, 29, 0.0061, 0.1718)];
        for (times, n, low, high) in published {
            let chance = Interval::share(times, n, 0.95).unwrap();
            assert!((chance.low - low).abs() < 5e-5 && (chance.high - high).abs() < 5e-5, "{chance:?}");
            let other = Interval::share(n - times, n, 0.95).unwrap();
            assert!((other.low + chance.high - 1.0).abs() < 1e-12, "success and failure intervals are complementary");
        }
        let all = Interval::share(30, 30, 0.95).unwrap();
        assert!((all.low - 0.8865).abs() < 5e-5 && all.high == 1.0 && all.value == 1.0, "{all:?}");
        assert_eq!(Interval::share(0, 0, 0.95), None);
    }

    #[test]
    fn median_intervals_use_the_tabulated_order_statistics() {
        // Conover, Practical Nonparametric Statistics: the 95% interval spans the 2nd to 9th of 10 sorted values, and
        // the 6th to 15th of 20. Five values are too few for an interval.
        let upto = |n: u32| (1..=n).map(f64::from).collect::<Vec<_>>();
        let ends = |n: u32| Interval::median(&upto(n), 0.95).map(|interval| (interval.low, interval.high));
        assert_eq!(ends(10), Some((2.0, 9.0)));
        assert_eq!(ends(20), Some((6.0, 15.0)));
        assert_eq!(ends(5), None);
        assert_eq!(Interval::ratio(&[1.0, 2.0], &[0.0, 0.0], 0.95), None);
    }
}
