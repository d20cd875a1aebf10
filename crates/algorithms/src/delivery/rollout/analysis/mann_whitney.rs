//! The Mann-Whitney U test, expressed as a confidence interval for the shift between two samples.
//!
//! The Hodges-Lehmann estimate of the shift is the median of all pairwise differences between the samples. Its
//! confidence interval is read from the same sorted differences, at the ranks where the Mann-Whitney statistic becomes
//! significant (normal approximation with tie correction). Kayenta classifies the new version as high if the whole
//! interval lies above a quarter of the estimate, so the shift must be both significant and precisely estimated.
//!
//! The samples are histograms with a resolution of 0.4%. Values in the same bucket count as ties.
//!
//! Sources: spinnaker/kayenta, kayenta-judge MannWhitneyClassifier.scala (which compares per-minute means, whereas this
//! test uses every request); Hollander, Wolfe and Chicken, Nonparametric Statistical Methods, chapter 4.

use sim_core::stats::{Histogram, normal_quantile};

/// The estimated shift between two samples, with its confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shift {
    /// The Hodges-Lehmann estimate.
    pub estimate: f64,
    /// The lower end of the interval.
    pub low: f64,
    /// The upper end of the interval.
    pub high: f64,
}

impl Shift {
    /// Whether the first sample is significantly larger: the whole interval lies above `tolerance` times the estimate.
    pub fn is_high(&self, tolerance: f64) -> bool {
        self.low > tolerance * self.estimate.abs()
    }
}

/// Estimates how much larger the values of `first` are than those of `second`. Panics if either is empty.
pub fn shift(first: &Histogram, second: &Histogram, confidence: f64) -> Shift {
    assert!(!first.is_empty() && !second.is_empty(), "both samples must be non-empty");
    let midpoints = |sample: &Histogram| -> Vec<(f64, u64)> {
        sample.buckets().map(|bucket| ((bucket.lower as f64 + bucket.upper as f64) / 2.0, bucket.count)).collect()
    };
    let first_values = midpoints(first);
    let second_values = midpoints(second);
    let mut differences: Vec<(f64, f64)> = Vec::with_capacity(first_values.len() * second_values.len());
    for &(value, count) in &first_values {
        differences
            .extend(second_values.iter().map(|&(base, base_count)| (value - base, count as f64 * base_count as f64)));
    }
    differences.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
    let m = first.count() as f64;
    let n = second.count() as f64;
    let z = normal_quantile(0.5 + confidence / 2.0);
    let reach = z * (m * n / 12.0 * (m + n + 1.0 - ties(first, second) / ((m + n) * (m + n - 1.0)))).max(0.0).sqrt();
    let half = m * n / 2.0;
    let at = |rank: f64| {
        let mut below = 0.0;
        let found = differences.iter().find(|(_, weight)| {
            below += weight;
            below >= rank
        });
        found.or(differences.last()).expect("non-empty samples have a difference").0
    };
    Shift { estimate: at(half), low: at((half - reach).max(1.0)), high: at((half + reach).min(m * n)) }
}

/// Returns the tie correction: the sum of t³ - t over all groups of t tied values.
fn ties(first: &Histogram, second: &Histogram) -> f64 {
    let mut both = first.clone();
    both.merge(second);
    both.buckets().map(|bucket| bucket.count as f64).map(|count| count * count * count - count).sum()
}
