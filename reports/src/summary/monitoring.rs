//! Describes the outcome of the alerting rules, and gaps in observability such as missing traces and logs.

use sim_core::alert::{AlertOutcome, AlertRule};
use sim_core::metric;
use sim_core::results::Results;

use super::{LISTED_MAX, clauses, on_average};
use crate::format;

/// The maximum number of alert names listed in one sentence.
const NAMES_MAX: usize = 8;
const SILENT: &str = "Alerts that did not fire";

/// Returns one sentence per alert outcome (such as fired or silent), and one per observability gap (such as lost logs).
pub(crate) fn sentences(results: &Results) -> Vec<String> {
    let rules = &results.logs.alert_rules;
    let gaps =
        [false_alerts(results), traced(results), broken_traces(results), lost_logs(results), flaws(results, rules)];
    outcomes(results, rules).into_iter().chain(gaps.into_iter().flatten()).collect()
}

/// The display label of an outcome.
pub(crate) fn label(outcome: AlertOutcome) -> &'static str {
    match outcome {
        AlertOutcome::Fired => "fired",
        AlertOutcome::FiredWithoutFault => "fired without the fault",
        AlertOutcome::Silent => "silent",
        AlertOutcome::NotApplicable => "not applicable",
        _ => "not evaluable",
    }
}

/// Counts the alerting rules by outcome: "63 alerting rules: 2 fired, 21 silent, 40 not evaluable".
pub(crate) fn tally(rules: &[AlertRule]) -> String {
    let counts = AlertOutcome::ALL.iter().filter_map(|&outcome| {
        let count = rules.iter().filter(|rule| rule.outcome == outcome).count();
        (count > 0).then(|| format!("{} {}", format::count(count as f64), label(outcome)))
    });
    format!("{}: {}", format::plural(rules.len() as f64, "alerting rule"), counts.collect::<Vec<_>>().join(", "))
}

/// Returns the alert status of an incident that no alert detected: "no alert fired; 3 of 5 rules could not be
/// evaluated".
pub(super) fn undetected(results: &Results) -> String {
    let rules = &results.logs.alert_rules;
    let count = |outcome| rules.iter().filter(|rule| rule.outcome == outcome).count();
    let holds_anyway = |rule: &AlertRule| rule.outcome == AlertOutcome::FiredWithoutFault || rule.fired_s == Some(0.0);
    let text = if rules.iter().any(holds_anyway) { "no alert detected it" } else { "no alert fired" };
    match count(AlertOutcome::NotEvaluable) {
        0 => text.to_owned(),
        blind => format!("{text}; {blind} of {} could not be evaluated", format::plural(rules.len() as f64, "rule")),
    }
}

/// Lists the alerts by outcome, in sentences such as "Alerts that fired: HighErrorRate." Long lists are truncated.
fn outcomes(results: &Results, rules: &[AlertRule]) -> Vec<String> {
    let with = |outcome| rules.iter().filter(move |rule| rule.outcome == outcome);
    let silent = names(with(AlertOutcome::Silent).filter(|rule| rule.reason.is_empty()));
    let with_reason = if silent.is_empty() { SILENT } else { "Other alerts that did not fire" };
    let lists = [
        ("Alerts that fired", names(with(AlertOutcome::Fired))),
        ("Fired with a caveat", explained(with(AlertOutcome::Fired).filter(|rule| !rule.reason.is_empty()))),
        ("Fired without the fault too (not a detection)", names(with(AlertOutcome::FiredWithoutFault))),
        (SILENT, silent),
        (with_reason, explained(with(AlertOutcome::Silent).filter(|rule| !rule.reason.is_empty()))),
        ("Alerts that could not be evaluated", explained(with(AlertOutcome::NotEvaluable))),
        ("Not applicable (absence of something that is not simulated)", names(with(AlertOutcome::NotApplicable))),
    ];
    let replication = crate::summary::sample::in_described(results);
    let has_total = rules.len() > LISTED_MAX || (results.replications > 1 && !rules.is_empty());
    let total = has_total.then(|| format!("{}{replication} (see alert_rules.csv).", tally(rules)));
    let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
    total.into_iter().chain(lists.map(|(heading, list)| format!("{heading}: {list}."))).collect()
}

/// The names of `rules`, without duplicates.
fn distinct<'a>(rules: impl Iterator<Item = &'a AlertRule>) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    rules.filter(|&rule| seen.insert(&rule.alert)).map(|rule| rule.alert.clone()).collect()
}

fn names<'a>(rules: impl Iterator<Item = &'a AlertRule>) -> String {
    format::list(&distinct(rules), NAMES_MAX)
}

/// Lists alerts grouped by the reason for their outcome, for the first few reasons: "A and B (metric x is not
/// simulated); and 4 more".
fn explained<'a>(rules: impl Iterator<Item = &'a AlertRule>) -> String {
    let mut rest: Vec<&AlertRule> = rules.collect();
    let mut parts = Vec::new();
    while let Some(first) = rest.first().copied().filter(|_| parts.len() < LISTED_MAX) {
        let same = distinct(rest.extract_if(.., |rule| rule.reason == first.reason));
        parts.push(format!("{} ({})", format::list(&same, LISTED_MAX), first.reason));
    }
    parts.extend((!rest.is_empty()).then(|| format!("and {} more", rest.len())));
    parts.join("; ")
}

/// Lists the false alarms: "Alerts that fired without an incident: HighLatency." Alerts that fire even without the
/// fault are listed elsewhere.
fn false_alerts(results: &Results) -> Option<String> {
    let metrics = crate::metrics_by_subject::index::Index::new(results);
    let without_fault =
        |alert: &str| metrics.metric(("alert", alert), metric::FIRED_WITHOUT_FAULT).map_or(0.0, |count| count.value);
    let false_alarms = results.of_kind("alert").filter(|metric| metric.metric.name == metric::RANG_FOR_NOTHING);
    let alerts = false_alarms.filter(|metric| metric.value > without_fault(&metric.metric.subject));
    let names: Vec<String> = alerts.map(|metric| metric.metric.subject.clone()).collect();
    (!names.is_empty()).then(|| format!("Alerts that fired without an incident: {}.", format::list(&names, LISTED_MAX)))
}

/// Describes how many failures were traced: "Traces cover 3 of 4,120 failed requests."
fn traced(results: &Results) -> Option<String> {
    let share = results.figure("telemetry", "traces", metric::TRACED_OF_FAILED)?.value;
    let failed = results.figure("run", "", metric::FAILED)?.value;
    let [traced, failed] = [share / 100.0 * failed, failed].map(|count| format::count(count.round()));
    Some(format!("Traces cover {traced} of {failed} failed requests{}.", on_average(results)))
}

/// Names the services at which traces break: "Traces break at shop: 0% of them are complete."
fn broken_traces(results: &Results) -> Option<String> {
    let complete = results.figure("telemetry", "traces", "whole").filter(|complete| complete.value < 100.0)?;
    let breaks = results.of_kind("telemetry").filter(|metric| metric.value > 0.0);
    let names: Vec<&str> = breaks.filter_map(|metric| metric.metric.name.strip_prefix("broken_by.")).collect();
    Some(format!("Traces break at {}: {} of them are complete.", names.join(", "), format::percent(complete.value)))
}

/// Describes any log loss: "87.0% of the log lines about failed calls were lost."
fn lost_logs(results: &Results) -> Option<String> {
    let lost = results.figure("telemetry", "logs", metric::LOST_OF_FAILED).filter(|lost| lost.value > 0.0)?;
    Some(format!("{} of the log lines about failed calls were lost.", format::percent(lost.value)))
}

/// Returns a sentence that lists the parts of the monitoring configuration that did not work as written. Alerts that
/// could not be evaluated are left out.
fn flaws(results: &Results, rules: &[AlertRule]) -> Option<String> {
    let mut flaws = Vec::from_iter(&results.logs.monitoring_flaws);
    flaws.retain(|flaw| {
        !rules.iter().any(|rule| rule.outcome == AlertOutcome::NotEvaluable && rule.alert == flaw.subject)
    });
    let flaws: Vec<String> = flaws.iter().map(|own| format!("{}: {}", own.subject, own.flaw)).collect();
    let file = if flaws.len() > LISTED_MAX { " in monitoring.csv" } else { "" };
    (!flaws.is_empty()).then(|| format!("Monitoring not evaluated as written: {}{file}.", clauses(&flaws)))
}
