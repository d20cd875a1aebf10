//! Formats checks and scorecard results for display: the observed value, the result and the totals.

use sim_core::condition::ConditionKind;
use sim_core::results::{Check, Mark, Results, Score, Verdict};
use sim_core::{Bytes, Rate, SimDuration};

use crate::{failed_request_latency, format};

/// The value of [`Check::during`] for a check that covers the whole run.
const WHOLE_RUN: &str = "whole run";

/// Formats a check's observed value, with its margin of error if `margin` is set: "212.0 ± 6.4 ms".
///
/// Prefer [`observed`]. A replication with too many failures to measure a latency reports one hour as a placeholder,
/// which distorts the mean. This function shows "n/a" only if the value itself is that placeholder, whereas `observed`
/// also does so if just some replications reported it.
pub(crate) fn format_value(check: &Check, margin: bool) -> String {
    let Some(value) = check.value else { return format::MISSING.to_owned() };
    match failed_request_latency::text(&check.figure)
        .filter(|_| failed_request_latency::is_placeholder(&check.figure, value))
    {
        Some(text) => text.to_owned(),
        None if value.is_infinite() => "n/a (no request succeeded)".to_owned(),
        None => {
            let interval = check.low.zip(check.high).filter(|_| margin);
            format::against_limits(value, interval, &check.unit, &limits(&check.demand, &check.unit))
        }
    }
}

/// The quantities in a target such as "above 1s, below 2s", in `unit`. They only decide how many digits are shown.
pub(crate) fn limits(target: &str, unit: &str) -> Vec<f64> {
    let quantity = |word: &str| {
        let seconds = word.parse().ok().map(SimDuration::as_secs_f64);
        match unit {
            "ms" => Some(1e3 * seconds?),
            "s" => seconds,
            "h" if seconds.is_some() => Some(seconds? / 3_600.0),
            "1/s" => word.parse().ok().map(Rate::as_per_second),
            "GiB" => word.parse::<Bytes>().ok().map(|size| size.count() as f64 / f64::from(1 << 30)),
            _ => word.trim_matches(['%', '$']).parse().ok(),
        }
    };
    target.split([' ', ',', '(', ')']).filter_map(quantity).collect()
}

/// Formats the observed value of a check in `results`, with its margin of error if `margin` is set.
pub(crate) fn observed(results: &Results, check: &Check, margin: bool) -> String {
    let replications = results.sample().replications;
    let is_in = |value| failed_request_latency::is_in_mean(&check.figure, value, check.high, replications);
    let text = failed_request_latency::text(&check.figure).filter(|_| check.value.is_some_and(is_in));
    text.map_or_else(|| format_value(check, margin), str::to_owned)
}

/// Whether the check reports that a consensus store violated its guarantees.
pub(crate) fn is_violation(check: &Check) -> bool {
    check.verdict == Verdict::Fail && check.guarantees_of().is_some()
}

/// The displayed name of a check: its metric, "users SLO (within 500ms)" or "consistency guarantees of config".
pub(crate) fn name(check: &Check) -> String {
    match (check.slo(), check.guarantees_of()) {
        (Some((workload, "")), _) => format!("{workload} SLO"),
        (Some((workload, within)), _) => format!("{workload} SLO ({})", within.trim_start()),
        (None, Some(store)) => format!("consistency guarantees of {store}"),
        (None, None) => check.figure.clone(),
    }
}

/// The displayed target of a check: "below 250ms".
pub(crate) fn target(check: &Check) -> &str {
    if is_violation(check) { "no violation" } else { &check.demand }
}

/// A check's result, without its reason: "users SLO: 96.20% of requests succeeded within 500ms (target: at least 99%)".
pub(crate) fn describe(results: &Results, check: &Check, margin: bool) -> String {
    describe_value(check, &observed(results, check, margin))
}

/// A check's result, followed by its reason if it has one.
pub(crate) fn with_reason(check: &Check) -> String {
    let text = describe_value(check, &format_value(check, true));
    if check.reason.is_empty() { text } else { format!("{text}; {}", check.reason) }
}

fn describe_value(check: &Check, value: &str) -> String {
    if is_violation(check) {
        return format!("{} were violated", name(check));
    }
    let during = if check.during == WHOLE_RUN { String::new() } else { format!(", {}", check.during) };
    let result = match (check.slo(), check.value) {
        (_, None) => format!("{}{during}: not measured", name(check)),
        (Some((workload, within)), _) => format!("{workload} SLO{during}: {value} of requests succeeded{within}"),
        (None, _) => format!("{}{during}: {value}", check.figure),
    };
    format!("{result} (target: {})", check.demand)
}

/// Returns a warning for each fault or action that matched no target, unless a condition reports it.
pub(crate) fn misses(results: &Results) -> Vec<String> {
    let conditions = crate::verdict::counted_conditions(results);
    let is_reported =
        |name: &str| conditions.iter().any(|own| own.kind == ConditionKind::NoEffect && own.subject == name);
    crate::summary::sample::missed(results)
        .iter()
        .filter(|missed| !is_reported(&missed.name))
        .map(|missed| format!("{}.", missed.describe()))
        .collect()
}

/// Counts the faults and actions that matched no target and were not allowed to, as in "1 fault hit nothing". Returns
/// `None` if there are none.
pub(crate) fn miss_count(results: &Results) -> Option<String> {
    let allowed: Vec<_> = results.conditions().into_iter().filter(|own| own.verdict == Verdict::Pass).collect();
    let mut missed = crate::summary::sample::missed(results);
    missed
        .retain(|missed| !allowed.iter().any(|own| own.kind == ConditionKind::NoEffect && own.subject == missed.name));
    let count = |kind| {
        let count = missed.iter().filter(|missed| missed.kind == kind).count();
        (count > 0).then(|| format::plural(count as f64, kind))
    };
    let counts: Vec<String> = ["fault", "action"].into_iter().filter_map(count).collect();
    (!counts.is_empty()).then(|| format!("{} hit nothing", counts.join(" and ")))
}

/// The displayed name of a scorecard mark. [`Mark::label`] is the value in JSON.
pub(crate) fn mark(mark: Mark) -> &'static str {
    match mark {
        Mark::Kept => "PASS",
        Mark::InPart => "PARTIAL",
        Mark::Not => "FAIL",
        Mark::Void => "N/A",
        Mark::Unmeasured => "NOT MEASURED",
    }
}

/// Formats the score line, such as "Resilience score: 75% (8 passed, 2 partial, 2 failed)". Returns `None` if the run
/// has no scorecard.
pub(crate) fn resilience_score(results: &Results) -> Option<String> {
    let score = Score::overall(&results.scorecard)?;
    let marks =
        [(Mark::Kept, "passed"), (Mark::InPart, "partial"), (Mark::Not, "failed"), (Mark::Unmeasured, "not measured")];
    let counts = marks.map(|(mark, word)| (results.scorecard.iter().filter(|score| score.mark == mark).count(), word));
    let counts: Vec<String> =
        counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
    Some(format!("Resilience score: {:.0}% ({})", score.floor(), counts.join(", ")))
}

/// The totals of all checks: "2 of 3 checks passed, 1 inconclusive".
pub(crate) fn totals(results: &Results) -> String {
    let [passed, failed, inconclusive] =
        [Verdict::Pass, Verdict::Fail, Verdict::Inconclusive].map(|verdict| results.checked(verdict));
    let mut text = match (results.checks.len(), passed) {
        (1, 1) => "the check passed".to_owned(),
        (all, passed) if all == passed => format!("all {all} checks passed"),
        (1, _) => "1 check".to_owned(),
        (all, passed) => format!("{passed} of {all} checks passed"),
    };
    for (count, what) in [(failed, "failed"), (inconclusive, "inconclusive")] {
        if count > 0 {
            text.push_str(&format!(", {count} {what}"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    #[test]
    fn placeholder_latency_of_failed_requests_is_shown_as_not_available() {
        let results = run_fixtures::checked();
        let check = |value: f64, high: f64| Check {
            figure: "crowd.latency_all.p99".to_owned(),
            value: Some(value),
            high: Some(high),
            ..results.checks[0].clone()
        };
        assert_eq!(format_value(&check(3_600_000.0, 3_600_000.0), true), "n/a (over 1% failed)");
        // One of five replications reports one hour, the placeholder latency of failed requests. That raises the mean
        // to 720,100 ms.
        let results = Results { checks: vec![Check { verdict: Verdict::Fail, ..check(720_100.0, 2.7e6) }], ..results };
        let junit = crate::junit::text(&results, true);
        let markdown = crate::markdown::summary(&results, "");
        for text in [crate::terminal::summary(&results, 120, false), junit, markdown] {
            assert!(text.contains("n/a (over 1% failed)") && !text.contains("12.0 min"), "{text}");
        }
    }
}
