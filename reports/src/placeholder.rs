//! Detects latency values that are placeholders, so that no report prints one as a measurement.
//!
//! The `latency_all.*` metrics rank every request and count a failed one as one hour. When more than 1% of requests
//! fail, `latency_all.p99` is therefore one hour. That orders configurations correctly, but it is not a latency, and
//! neither is a mean, difference or ratio computed from it. Reports show [`text`]; CSV and JSON keep the number.
//!
//! A real latency of an hour or more cannot be distinguished from the placeholder.

use sim_core::metric::{self, FAILURE_MS};
use sim_core::study::{Comparison, StudyResults};

/// The metrics that can hold the placeholder, each with the text that replaces it.
const METRICS: [(&str, &str); 2] =
    [(metric::LATENCY_ALL_P50, "n/a (over 50% failed)"), (metric::LATENCY_ALL_P99, "n/a (over 1% failed)")];

/// The text to show in place of a placeholder value of the metric `name`, which may start with a subject
/// (`crowd.latency_all.p99`). `None` if the metric never holds a placeholder.
pub(crate) fn text(name: &str) -> Option<&'static str> {
    let is_named = |known: &str| name.strip_suffix(known).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
    METRICS.into_iter().find(|(known, _)| is_named(known)).map(|(_, text)| text)
}

/// Whether `value`, the metric `name` of one replication, is the placeholder.
pub(crate) fn is_placeholder(name: &str, value: f64) -> bool {
    value >= FAILURE_MS && text(name).is_some()
}

/// Whether the `mean` of several replications includes the placeholder, when their own values are not available.
///
/// One placeholder among n values raises the mean to at least 1/n of an hour, and the standard error to at least 1/n
/// of its distance from the mean. `high` is the upper end of the mean's confidence interval, if known.
pub(crate) fn is_in_mean(name: &str, mean: f64, high: Option<f64>, replications: u32) -> bool {
    let n = f64::from(replications.max(1));
    let is_wide = high.is_none_or(|high| (high - mean) * n >= FAILURE_MS - mean);
    is_placeholder(name, mean) || (is_placeholder(name, mean * n) && is_wide)
}

/// Whether the estimate of a metric at a point of a study includes the placeholder. Both arguments are indices.
pub(crate) fn is_in_estimate(results: &StudyResults, point: usize, metric: usize) -> bool {
    let name = &results.metrics[metric].name;
    let point = &results.points[point];
    let estimate = &point.estimates[metric];
    if estimate.samples.is_empty() {
        let high = estimate.half_width.map(|half| estimate.mean + half);
        return is_in_mean(name, estimate.mean, high, point.replications);
    }
    estimate.samples.iter().any(|value| is_placeholder(name, *value))
}

/// Whether either side of a comparison includes the placeholder, which makes its difference and ratio meaningless.
pub(crate) fn is_in_comparison(results: &StudyResults, comparison: &Comparison) -> bool {
    [comparison.baseline, comparison.other].into_iter().any(|point| is_in_estimate(results, point, comparison.metric))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_metrics_that_count_failures_hold_a_placeholder() {
        assert_eq!(text("crowd.latency_all.p99"), Some("n/a (over 1% failed)"));
        assert_eq!(text("latency_all.p50"), Some("n/a (over 50% failed)"));
        assert!(is_placeholder("latency_all.p99", FAILURE_MS));
        assert!(!is_placeholder("latency_all.p99", 90_000.0));
        assert!(!is_placeholder("latency.p99", FAILURE_MS));
    }

    #[test]
    fn one_placeholder_among_many_replications_is_detected() {
        let name = metric::LATENCY_ALL_P99;
        // 99 replications of 100 ms and one placeholder.
        assert!(is_in_mean(name, 36_099.0, Some(107_500.0), 100));
        // 100 replications that are all slow.
        assert!(!is_in_mean(name, 40_000.0, Some(41_000.0), 100));
        // In a single replication only the interval can reach the placeholder.
        assert!(!is_in_mean(name, 120.0, Some(FAILURE_MS), 1));
    }
}
