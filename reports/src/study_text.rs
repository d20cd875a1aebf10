//! Describes a sweep or comparison in text: the names of its configurations, their differences and what was run.
//!
//! The terminal, the HTML report and the charts all use these functions, so they agree. The placeholder latency of
//! failed requests is never shown as a measurement.

mod short_names;

pub(crate) use self::short_names::with_short_names;
use sim_core::metric;
use sim_core::results::possible;
use sim_core::stats::Interval;
use sim_core::study::{Comparison, Estimate, Factor, StudyResults, Winner};

use crate::{failed_request_latency, format};

/// The confidence level of all intervals.
pub(crate) const LEVEL: f64 = 0.95;
/// A difference below this fraction of the value is a rounding error.
const ROUNDING: f64 = 1e-9;

/// A constraint of a sweep (`--subject-to`). Callers pass constraints alongside the results, because [`StudyResults`]
/// records only which configurations violate a constraint.
#[derive(Clone, Debug, PartialEq)]
pub struct Constraint {
    /// The constraint as written: `good_share > 99%`.
    pub text: String,
    /// The index of the constrained metric in [`StudyResults::metrics`].
    pub metric: usize,
    /// The limit, in the metric's unit.
    pub limit: f64,
    /// Whether the metric must stay below the limit.
    pub(crate) is_upper: bool,
}

impl Constraint {
    /// A constraint written as `text`, which limits the metric with the index `metric`.
    pub fn new(text: &str, metric: usize, limit: f64) -> Constraint {
        Constraint { text: text.to_owned(), metric, limit, is_upper: text.contains('<') }
    }
}

/// Describes a comparison whose verdict is "worse": "latency.p99 of pr is worse by 12.3% (from 100 ms to 112 ms)",
/// where `pr` is a configuration's label.
///
/// The `latency_all` metrics count a failed request as taking one hour. If either side includes that placeholder value,
/// the text gives the change in error rate instead: "latency_all.p99 of pr is n/a (over 1% failed); error rate from 0%
/// to 1.70%".
pub fn describe_regression(results: &StudyResults, comparison: &Comparison) -> String {
    let metric = &results.metrics[comparison.metric];
    let subject = format!("{} of {}", metric.label(), configuration_label(results, comparison.other));
    if let Some(text) = placeholder_text(results, comparison) {
        let instead = failure_change(results, comparison).map_or_else(String::new, |change| format!("; {change}"));
        return format!("{subject} is {text}{instead}");
    }
    // A success rate of 99.92% is 0.1% below one of 99.99%, which says nothing about its bad requests.
    let relative = comparison.relative.filter(|_| metric.unit != "%");
    let by = relative.map(|(share, ..)| format!(" by {}%", format::grouped(100.0 * share.abs(), 1)));
    let [from, to] = [comparison.baseline, comparison.other]
        .map(|point| format::quantity(results.points[point].estimates[comparison.metric].mean, &metric.unit));
    let bad_before = 100.0 - results.points[comparison.baseline].estimates[comparison.metric].mean;
    let is_success_rate = [sim_core::metric::GOOD_SHARE, sim_core::metric::OK_SHARE].contains(&metric.name.as_str());
    let more = (is_success_rate && bad_before > 0.0).then(|| {
        format!(", with {}% more bad requests", format::grouped(-100.0 * comparison.difference / bad_before, 0))
    });
    format!("{subject} is worse{} (from {from} to {to})", by.or(more).unwrap_or_default())
}

/// Describes how the error rate differs between the two sides of a comparison, falling back to the good request rate.
/// Returns `None` if neither was recorded.
pub(crate) fn failure_change(results: &StudyResults, comparison: &Comparison) -> Option<String> {
    let compared = &results.metrics[comparison.metric];
    let means = |name: &str| {
        let at = results.metrics.iter().position(|known| {
            (&known.kind, &known.subject, known.name.as_str()) == (&compared.kind, &compared.subject, name)
        })?;
        Some([comparison.baseline, comparison.other].map(|point| results.points[point].estimates[at].mean))
    };
    let errors = means(metric::OK_SHARE).map(|means| ("error rate", means.map(|ok| 100.0 - ok)));
    let (name, [from, to]) = errors.or_else(|| Some(("good request rate", means(metric::GOOD_SHARE)?)))?;
    let [from, to] = [from, to].map(format::percent);
    Some(if from == to { format!("{name} {from} in both") } else { format!("{name} from {from} to {to}") })
}

/// Returns the total number of replications across all configurations.
pub(crate) fn runs(results: &StudyResults) -> u64 {
    results.points.iter().map(|point| u64::from(point.replications)).sum()
}

/// Formats the parameter values that a group of configurations share: "rate=100/s". Empty if there are none.
pub(crate) fn group_label(results: &StudyResults, shared: &[Option<usize>]) -> String {
    let shared = results.factors.iter().zip(shared);
    let shared = shared.filter_map(|(factor, level)| Some(setting(results, factor, (*level)?)));
    shared.collect::<Vec<_>>().join(" ")
}

/// Labels a configuration with its parameter values: "web.replicas=4 orders.replicas=7". When scenario files are
/// compared, uses the file's label.
pub fn configuration_label(results: &StudyResults, point: usize) -> String {
    let point = &results.points[point];
    let levels = results.factors.iter().zip(&point.levels);
    let settings =
        Vec::from_iter(levels.map(|(factor, level)| format!("{}={}", factor.name, factor.levels[*level].label)));
    if settings.is_empty() { point.label.clone() } else { settings.join(" ") }
}

/// The name of a configuration in text and charts: "rate=100/s Hpa".
pub(crate) fn point_label(results: &StudyResults, point: usize) -> String {
    label_without(results, point, &[])
}

/// The same without the parameters that are `shared`.
pub(crate) fn label_without(results: &StudyResults, point: usize, shared: &[Option<usize>]) -> String {
    let levels = results.points[point].levels.iter().enumerate();
    let own = levels.map(|(factor, level)| shared.get(factor).is_none_or(Option::is_none).then_some(*level));
    match group_label(results, &own.collect::<Vec<_>>()) {
        label if label.is_empty() => results.points[point].label.clone(),
        label => label,
    }
}

/// A value of a parameter. It has the parameter's name, unless it is a variant or an experiment, and the other
/// parameters are numbers.
fn setting(results: &StudyResults, factor: &Factor, level: usize) -> String {
    let name = factor.levels[level].label.clone();
    let named = results.factors.iter().filter(|factor| factor.levels[0].magnitude.is_none()).count();
    let is_name = name.starts_with(char::is_uppercase) && name != "None" || factor.path == "experiment";

    if is_name && named == 1 { name } else { format!("{}={name}", factor.name) }
}

/// Returns the index of the configuration with the best mean, followed by the configurations tied with it.
///
/// A tie is an equal mean or a difference that is not significant. A single replication has no significance test, so
/// only an equal value counts there.
pub(crate) fn leaders(results: &StudyResults, winner: &Winner) -> Vec<usize> {
    let is_tied = |comparison: &&Comparison| {
        is_equal(results, winner, comparison.other)
            || (comparison.p.is_some() && winner.rivals.contains(&comparison.other))
    };
    std::iter::once(winner.best)
        .chain(winner.comparisons.iter().filter(is_tied).map(|comparison| comparison.other))
        .collect()
}

/// Whether the configuration `point` has the same mean as the winner in the metric that ranks the study.
fn is_equal(results: &StudyResults, winner: &Winner, point: usize) -> bool {
    let [best, other] = [winner.best, point].map(|point| results.points[point].estimates[winner.metric].mean);
    (best - other).abs() <= ROUNDING * best.abs()
}

/// Formats an estimate with its margin of error, omitting a zero margin. Use [`value`] instead if the estimate may
/// include the one-hour placeholder latency of failed requests.
pub(crate) fn estimate(estimate: &Estimate, unit: &str) -> String {
    let half = estimate.half_width.filter(|half| *half > ROUNDING * estimate.mean.abs());
    let interval = half.map(|half| possible(unit, estimate.mean, half));
    if estimate.mean.is_nan() { format::MISSING.to_owned() } else { format::with_margin(estimate.mean, interval, unit) }
}

/// Formats a metric's estimate for one configuration, or returns "n/a (over 1% failed)" if too many requests failed for
/// that latency to be measured.
pub(crate) fn value(results: &StudyResults, point: usize, metric: usize) -> String {
    let definition = &results.metrics[metric];
    match failed_request_latency::text(&definition.name)
        .filter(|_| failed_request_latency::is_in_estimate(results, point, metric))
    {
        Some(text) => text.to_owned(),
        None => estimate(&results.points[point].estimates[metric], &definition.unit),
    }
}

/// Returns the "n/a" text to show instead of a difference, if either side includes the one-hour placeholder latency of
/// failed requests.
pub(crate) fn placeholder_text(results: &StudyResults, comparison: &Comparison) -> Option<&'static str> {
    failed_request_latency::text(&results.metrics[comparison.metric].name)
        .filter(|_| failed_request_latency::is_in_comparison(results, comparison))
}

/// Formats a comparison's difference with its margin of error, or returns "n/a (over 1% failed)" if either side's
/// latency is unmeasurable because of failures.
pub(crate) fn difference(results: &StudyResults, comparison: &Comparison) -> String {
    let unit = difference_unit(&results.metrics[comparison.metric].unit);
    placeholder_text(results, comparison)
        .map_or_else(|| format::with_margin(comparison.difference, comparison.interval, unit), str::to_owned)
}

/// Returns the [`relative`] difference as text. That of a success rate is the change in its bad requests: "+700% bad".
pub(crate) fn relative_text(results: &StudyResults, comparison: &Comparison) -> Option<[String; 3]> {
    if ![metric::GOOD_SHARE, metric::OK_SHARE].contains(&results.metrics[comparison.metric].name.as_str()) {
        return Some(<[f64; 3]>::from(relative(results, comparison)?).map(percent));
    }

    let [before, after] = [comparison.baseline, comparison.other].map(|point| {
        let samples = results.points[point].estimates[comparison.metric].samples.iter();
        Vec::from_iter(samples.take(comparison.pairs as usize).map(|good| 100.0 - good))
    });
    let ratio = Interval::ratio(&after, &before, LEVEL).filter(|ratio| ratio.high.is_finite())?;
    let [change, low, high] = [ratio.value, ratio.low.max(0.0), ratio.high].map(|ratio| percent(ratio - 1.0));
    Some([format!("{change} bad"), low, high])
}

/// Returns the relative difference and its confidence bounds as fractions, or `None` if either side's latency is
/// unmeasurable because of failures.
pub(crate) fn relative(results: &StudyResults, comparison: &Comparison) -> Option<(f64, f64, f64)> {
    comparison.relative.filter(|_| !failed_request_latency::is_in_comparison(results, comparison))
}

/// Returns the unit of a difference: percentage points ("pp") for percentages, and otherwise `unit` itself.
fn difference_unit(unit: &str) -> &str {
    if unit == "%" { "pp" } else { unit }
}

/// A p-value with four decimals.
pub(crate) fn p_value(p: f64) -> String {
    if p < 1e-4 { "< 0.0001".to_owned() } else { format!("{p:.4}") }
}

/// A fraction as a signed percentage: "+12.3%".
pub(crate) fn percent(share: f64) -> String {
    format!("{}{}%", if share > 0.0 { "+" } else { "" }, format::grouped(100.0 * share, 1))
}

/// The mean of a metric over `points`, with the half-width of its 95% interval. `None` if the metric has no value.
///
/// All configurations see identical traffic, so their values are correlated and are first averaged within each
/// replication.
pub(crate) fn mean_over(results: &StudyResults, metric: usize, points: &[usize]) -> Option<(f64, Option<f64>)> {
    let estimates: Vec<&Estimate> = points.iter().map(|point| &results.points[*point].estimates[metric]).collect();
    if let [only] = estimates[..] {
        return only.mean.is_finite().then_some((only.mean, only.half_width));
    }
    let replications = estimates.iter().map(|estimate| estimate.samples.len()).min()?;
    let mean = |at: usize| estimates.iter().map(|estimate| estimate.samples[at]).sum::<f64>() / estimates.len() as f64;
    let means: Vec<f64> = (0..replications).map(mean).filter(|mean| mean.is_finite()).collect();
    let half = Interval::of(&means, LEVEL).map(|interval| interval.half_width());
    (!means.is_empty()).then(|| (means.iter().sum::<f64>() / means.len() as f64, half))
}

/// Returns a study's footer, without a final full stop: what was run.
pub(crate) fn footer(results: &StudyResults) -> String {
    let mut text = format!(
        "Seed {}, {}, {} in total",
        results.seed,
        format::plural(results.points.len() as f64, "configuration"),
        format::plural(runs(results) as f64, "replication")
    );
    if results.warm_up_seconds > 0.0 {
        let detected = if results.warm_up_found { " (detected)" } else { "" };
        text.push_str(&format!(", warm-up {}{detected}", format::duration(results.warm_up_seconds)));
    }
    let mut pairs = results.comparisons.iter().chain(results.winners.iter().flat_map(|winner| &winner.comparisons));
    if pairs.any(|comparison| comparison.gain.is_some()) {
        text.push_str(". All get the same traffic");
    }
    text + ". ± is the half-width of the 95% confidence interval"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::study_fixtures::{balancers, failing, tied};

    fn headline(results: &StudyResults) -> String {
        crate::ranking::Ranking::new(results).headline()
    }

    #[test]
    fn headline_names_winners_and_their_significance() {
        let mut results = balancers();
        insta::assert_snapshot!(headline(&results), @"Choose LeastConnections: no other is significantly better in p99 latency at rate=100/s and rate=180/s. At rate=180/s, against Random, LeastConnections lowers the p99 latency from 150 ms to 90.0 ms.");
        results.winners.remove(0);
        insta::assert_snapshot!(headline(&results), @"No configuration passes at rate=100/s. Choose LeastConnections: no other is significantly better in p99 latency at rate=180/s. At rate=180/s, against Random, LeastConnections lowers the p99 latency from 150 ms to 90.0 ms.");
        results.winners.clear();
        insta::assert_snapshot!(headline(&results), @"2 comparisons: 1 better, 1 inconclusive.");
        results.comparisons.clear();
        insta::assert_snapshot!(headline(&results), @"8 replications of 4 configurations.");
        (results.frontier, results.frontier_metrics) = (vec![1, 3], vec![0]);
        insta::assert_snapshot!(headline(&results), @"The Pareto frontier of latency.p99 has 2 of 4 configurations.");
        results.unmet = vec!["p99 < 20ms".to_owned(), "cost < 5".to_owned()];
        insta::assert_snapshot!(headline(&results), @"No configuration meets p99 < 20ms and cost < 5.");
    }

    #[test]
    fn the_mean_over_configurations_is_computed_per_replication_before_its_confidence_interval() {
        let results = balancers();
        // The two configurations have the values (50, 52) and (49, 51), one per replication. The means per replication
        // are therefore 49.5 and 51.5.
        let (mean, half) = mean_over(&results, 0, &[0, 1]).unwrap();
        assert_eq!(mean, 50.5);
        assert!((half.unwrap() - 12.706).abs() < 0.01, "Student's quantile for one degree of freedom: {half:?}");
        assert_eq!(mean_over(&results, 0, &[3]), Some((90.0, Some(1.8))));
    }

    #[test]
    fn configuration_labels_include_parameter_names() {
        let results = balancers();
        assert_eq!(configuration_label(&results, 1), "rate=100/s balancer=LeastConnections");
        assert_eq!(point_label(&results, 1), "rate=100/s LeastConnections");
        assert_eq!(point_label(&failing(), 1), "pr");
    }

    #[test]
    fn headline_reports_ties() {
        insta::assert_snapshot!(headline(&tied()), @"Choose any of web=3 orders=8 and web=4 orders=7: there is no significant difference in node-hours. Against web=4 orders=8, web=3 orders=8 lowers the node-hours from 0.400 h to 0.367 h, but lowers the good request rate from 99.80% to 99.35%.");
        let mut results = failing();
        results.points[1].estimates = results.points[0].estimates.clone();
        insta::assert_snapshot!(headline(&results), @"Choose any of base and pr: there is no significant difference in p99 latency including failures.");
    }

    #[test]
    fn study_text_shows_placeholder_latency_of_failed_requests_as_not_available() {
        let results = failing();
        let worse = &results.comparisons[0];
        assert_eq!(value(&results, 1, 0), "n/a (over 1% failed)");
        assert_eq!((difference(&results, worse).as_str(), relative(&results, worse)), ("n/a (over 1% failed)", None));
        assert!(headline(&results).ends_with("Against pr, it raises the success rate from 98.30% to 100%."));
        assert_eq!(
            describe_regression(&results, worse),
            "latency_all.p99 of pr is n/a (over 1% failed); error rate from 0% to 1.70%"
        );
        assert_eq!(
            describe_regression(&results, &results.comparisons[1]),
            "ok_share of pr is worse (from 100% to 98.30%)"
        );
    }
}
