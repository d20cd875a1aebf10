//! Detects the one-hour placeholder latency that stands in for failed requests, so that no report prints it as a
//! measurement.
//!
//! The `latency_all.*` metrics rank every request and count a failed one as one hour. When more than 1% of requests
//! fail, `latency_all.p99` is therefore one hour. That orders configurations correctly, but it is not a latency, and
//! neither is a mean, difference or ratio computed from it. Reports show [`text`]; CSV and JSON keep the number.
//!
//! A real latency of an hour or more cannot be distinguished from the placeholder.

use sim_core::metric::{self, FAILURE_MS};
use sim_core::study::{Comparison, StudyResults};

/// The metrics that count a failed request as a one-hour placeholder latency, each with the text to show instead of
/// that value.
const METRICS: [(&str, &str); 2] =
    [(metric::LATENCY_ALL_P50, "n/a (over 50% failed)"), (metric::LATENCY_ALL_P99, "n/a (over 1% failed)")];

/// Returns the text to show when the metric `name` has the one-hour placeholder latency of failed requests, or `None`
/// if that metric never has it. `name` may have a subject prefix, as in `crowd.latency_all.p99`.
pub(crate) fn text(name: &str) -> Option<&'static str> {
    let is_named = |known: &str| name.strip_suffix(known).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
    METRICS.into_iter().find(|(known, _)| is_named(known)).map(|(_, text)| text)
}

/// Whether one replication's `value` of the metric `name` is the one-hour placeholder latency of failed requests.
pub(crate) fn is_placeholder(name: &str, value: f64) -> bool {
    value >= FAILURE_MS && text(name).is_some()
}

/// Infers from a `mean` over replications whether any of them had the one-hour placeholder latency of failed requests.
/// Used when the individual values are unavailable. `high` is the upper end of the mean's confidence interval, if
/// known.
///
/// With n replications, one placeholder raises the mean to at least (1 h) / n, and the standard error to at least (1 h
/// − mean) / n.
pub(crate) fn is_in_mean(name: &str, mean: f64, high: Option<f64>, replications: u32) -> bool {
    let n = f64::from(replications.max(1));
    let is_wide = high.is_none_or(|high| (high - mean) * n >= FAILURE_MS - mean);
    is_placeholder(name, mean) || (is_placeholder(name, mean * n) && is_wide)
}

/// Whether a study's estimate includes the one-hour placeholder latency of failed requests. `point` and `metric` are
/// the indices of the configuration and the metric.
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

/// Whether either side of a comparison includes the one-hour placeholder latency of failed requests, which makes the
/// difference and ratio meaningless.
pub(crate) fn is_in_comparison(results: &StudyResults, comparison: &Comparison) -> bool {
    [comparison.baseline, comparison.other].into_iter().any(|point| is_in_estimate(results, point, comparison.metric))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_latency_metrics_that_include_failed_requests_can_have_the_placeholder_value() {
        assert_eq!(text("crowd.latency_all.p99"), Some("n/a (over 1% failed)"));
        assert_eq!(text("latency_all.p50"), Some("n/a (over 50% failed)"));
        assert!(is_placeholder("latency_all.p99", FAILURE_MS));
        assert!(!is_placeholder("latency_all.p99", 90_000.0));
        assert!(!is_placeholder("latency.p99", FAILURE_MS));
    }

    #[test]
    fn placeholder_latency_in_one_of_many_replications_is_detected_from_the_mean() {
        let name = metric::LATENCY_ALL_P99;
        // This is the mean of 99 replications at 100 ms and one at the one-hour placeholder latency.
        assert!(is_in_mean(name, 36_099.0, Some(107_500.0), 100));
        // A high mean with a narrow interval means that all 100 replications were really slow.
        assert!(!is_in_mean(name, 40_000.0, Some(41_000.0), 100));
        // A single replication of 120 ms is a real measurement, even if its interval extends to one hour.
        assert!(!is_in_mean(name, 120.0, Some(FAILURE_MS), 1));
    }
}
