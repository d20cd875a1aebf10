//! The difference between two arms of an experiment, and its standard error.
//!
//! Both proportions and means reduce to a difference and a standard error, which is all that a test needs. Adjusting
//! for each user's pre-experiment behaviour ([`slope`], CUPED) reduces the variance, and so the required sample size.
//!
//! Sources: Welch (1947); Newcombe (1998), method 10; Deng et al. (2013) for CUPED.

use crate::stats::{Interval, Welford, normal_quantile};

/// The variant minus the control, with its standard error.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Difference {
    /// The variant's value minus the control's value.
    pub value: f64,
    /// The standard error of the difference.
    pub error: f64,
}

impl Difference {
    /// The difference of two proportions, each given as `[successes, trials]`.
    pub fn of_shares(control: [u64; 2], variant: [u64; 2]) -> Difference {
        let variance = |arm: [u64; 2]| share(arm) * (1.0 - share(arm)) / arm[1] as f64;
        Difference { value: share(variant) - share(control), error: (variance(control) + variance(variant)).sqrt() }
    }

    /// The difference of two means.
    pub fn of_means(control: &Welford, variant: &Welford) -> Difference {
        let variance = |arm: &Welford| arm.variance() / arm.count() as f64;
        Difference { value: variant.mean() - control.mean(), error: (variance(control) + variance(variant)).sqrt() }
    }

    /// The z-score: the difference in standard errors. It is zero if the difference is zero.
    pub fn z(self) -> f64 {
        if self.value == 0.0 { 0.0 } else { self.value / self.error }
    }

    /// The normal confidence interval at `level`. For proportions, this is the Wald interval.
    ///
    /// # Panics
    ///
    /// If `level` is not strictly between 0 and 1.
    pub fn interval(self, level: f64) -> Interval {
        let half = normal_quantile(0.5 + level / 2.0) * self.error;
        Interval { value: self.value, low: self.value - half, high: self.value + half }
    }
}

fn share([times, of]: [u64; 2]) -> f64 {
    times as f64 / of as f64
}

/// The statistic of the classical two-proportion z-test, which pools both arms. Each arm is given as `[successes,
/// trials]`.
pub fn pooled_z(control: [u64; 2], variant: [u64; 2]) -> f64 {
    let both = share([control[0] + variant[0], control[1] + variant[1]]);
    let error = (both * (1.0 - both) * (1.0 / control[1] as f64 + 1.0 / variant[1] as f64)).sqrt();
    Difference { value: share(variant) - share(control), error }.z()
}

/// The difference of two proportions with Newcombe's interval, which combines two Wilson intervals and also suits rare
/// events. `None` without trials.
///
/// # Panics
///
/// If `level` is not strictly between 0 and 1, or an arm has more successes than trials.
pub fn newcombe(control: [u64; 2], variant: [u64; 2], level: f64) -> Option<Interval> {
    let of = |[times, of]: [u64; 2]| Interval::share(times, of, level);
    let control = of(control)?;
    let variant = of(variant)?;
    let value = variant.value - control.value;
    Some(Interval {
        value,
        low: value - libm::hypot(variant.value - variant.low, control.high - control.value),
        high: value + libm::hypot(variant.high - variant.value, control.value - control.low),
    })
}

/// Welch's t statistic for two means with possibly unequal variances, and its degrees of freedom.
pub fn welch(control: &Welford, variant: &Welford) -> (f64, f64) {
    let difference = Difference::of_means(control, variant);
    let square = |x: f64| x * x;
    let part = |arm: &Welford| square(arm.variance() / arm.count() as f64) / (arm.count() as f64 - 1.0);
    (difference.z(), square(difference.error * difference.error) / (part(control) + part(variant)))
}

/// The regression slope for CUPED variance reduction. Each pair holds one user's values before and during the
/// experiment. Using `during - slope * before` as the metric minimises its variance.
pub fn slope(pairs: &[[f64; 2]]) -> f64 {
    let mean = |index: usize| pairs.iter().map(|pair| pair[index]).sum::<f64>() / pairs.len() as f64;
    let before = mean(0);
    let during = mean(1);
    let together: f64 = pairs.iter().map(|pair| (pair[0] - before) * (pair[1] - during)).sum();
    together / pairs.iter().map(|pair| (pair[0] - before) * (pair[0] - before)).sum::<f64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newcombe_intervals_match_published_values() {
        // The expected intervals for 56/70 - 48/80 and 10/10 - 0/20 are from Newcombe, Statistics in Medicine 17
        // (1998), table II, method 10.
        for (variant, control, low, high) in [([56, 70], [48, 80], 0.0524, 0.3339), ([10, 10], [0, 20], 0.6791, 1.0)] {
            let found = newcombe(control, variant, 0.95).unwrap();
            assert!((found.low - low).abs() < 5e-5 && (found.high - high).abs() < 5e-5, "{found:?}");
        }
        assert_eq!(newcombe([0, 0], [1, 2], 0.95), None);
        assert_eq!(pooled_z([0, 20], [0, 30]), 0.0, "two samples without successes do not differ");
    }
}
