//! Compares study configurations for which only means and confidence intervals were stored, not individual
//! replications.
//!
//! They cannot be paired, so they are compared with Welch's t-test (Welch 1947). It ignores the positive correlation
//! that identical traffic causes, so its intervals are wider than paired ones.

use gameday_analysis::metrics::PROBABILITY;
use sim_core::stats::{Welford, student, student_p_value};
use sim_core::study::{Comparison, Estimate, Point, Verdict};

/// The confidence level of recorded intervals and of comparisons.
pub(super) const LEVEL: f64 = crate::paired::Margin::COMPARE.level;

/// The recorded means of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Summary {
    replications: u32,
    digest: u64,
    means: Vec<(f64, Option<f64>)>,
}

impl Summary {
    /// Creates a summary of a recorded run. `means` has the mean and the half-width of the 95% interval for each
    /// metric, in the plan's order.
    pub fn new(replications: u32, digest: u64, means: Vec<(f64, Option<f64>)>) -> Summary {
        Summary { replications, digest, means }
    }

    pub(super) fn fill(&self, point: &mut Point) {
        let estimate = |&(mean, half_width): &(f64, Option<f64>)| match self.replications {
            // With one replication, the mean is the only sample, so keep it for a paired comparison.
            1 => Estimate { mean, half_width: None, median: None, samples: vec![mean] },
            _ => Estimate { mean, half_width, median: None, samples: Vec::new() },
        };
        (point.replications, point.digest) = (self.replications, self.digest);
        point.estimates = self.means.iter().map(estimate).collect();
    }
}

/// Compares a metric between two configurations with an unpaired test. The p-value is not yet corrected for multiple
/// comparisons. Returns `None` if either has no value.
pub(super) fn unpaired(
    points: &[Point],
    metric: usize,
    unit: &str,
    baseline: usize,
    other: usize,
) -> Option<Comparison> {
    let [a, b] = [baseline, other].map(|point| points[point].estimates[metric].mean);
    let difference = Some(b - a).filter(|difference| !difference.is_nan())?;
    let variance = |point: usize| variance_of_mean(&points[point], metric, unit);
    let test = variance(baseline).zip(variance(other)).map(|(a, b)| welch(difference, a, b));
    let interval = test.map(|(half_width, _)| (difference - half_width, difference + half_width));
    Some(Comparison {
        metric,
        baseline,
        other,
        pairs: 0,
        difference,
        interval,
        // Divide by the baseline mean as if it were exact, because its uncertainty is already in the difference.
        relative: interval.filter(|_| a > 0.0).map(|(low, high)| (difference / a, low / a, high / a)),
        p: test.map(|(_, p)| p),
        gain: None,
        verdict: Verdict::Inconclusive,
    })
}

/// The squared standard error of a mean, and its degrees of freedom.
fn variance_of_mean(point: &Point, metric: usize, unit: &str) -> Option<(f64, f64)> {
    let estimate = &point.estimates[metric];
    if !estimate.samples.is_empty() {
        let values: Welford = estimate.samples.iter().copied().filter(|value| !value.is_nan()).collect();
        return values.standard_error().map(|error| (error * error, values.count() as f64 - 1.0));
    }
    let freedom = f64::from(point.replications) - 1.0;
    let error = estimate.half_width? / student(freedom, LEVEL);
    // For a probability, derive the variance from the mean. Its recorded half-width comes from a Wilson interval, not a
    // t interval, so it does not give the standard error.
    Some((if unit == PROBABILITY { estimate.mean * (1.0 - estimate.mean) / freedom } else { error * error }, freedom))
}

/// Runs Welch's t-test on a difference of means. Returns the half-width of its confidence interval, and its p-value.
fn welch(difference: f64, (a, a_freedom): (f64, f64), (b, b_freedom): (f64, f64)) -> (f64, f64) {
    if a + b == 0.0 {
        return (0.0, if difference == 0.0 { 1.0 } else { 0.0 });
    }
    let freedom = ((a + b) * (a + b) / (a * a / a_freedom + b * b / b_freedom)).max(1.0);
    let error = (a + b).sqrt();
    (student(freedom, LEVEL) * error, student_p_value(freedom, difference / error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unpaired_comparison_of_recorded_means_matches_the_t_table() {
        // Each of the two points has six replications and a standard error of 1. The tabulated two-sided 95% critical
        // values of Student's t are 2.5706 for 5 degrees of freedom and 2.2281 for 10.
        let half_width = 2.2281 * 2_f64.sqrt();
        let points = [10.0, 10.0 + half_width].map(|mean| {
            let mut point =
                Point { label: String::new(), levels: vec![], replications: 0, digest: 0, estimates: vec![] };
            Summary::new(6, 0, vec![(mean, Some(2.5706))]).fill(&mut point);
            point
        });
        let found = unpaired(&points, 0, "ms", 0, 1).unwrap();
        assert!((found.p.unwrap() - 0.05).abs() < 1e-4 && found.interval.unwrap().0.abs() < 1e-3, "{found:?}");
    }
}
