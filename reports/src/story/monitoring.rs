//! Describes gaps in observability: false alerts, missing traces and logs, and rules that cannot work as written.

use sim_core::metric;
use sim_core::results::Results;

use super::{LISTED_MAX, clauses, on_average};
use crate::words;

/// One sentence for each kind of gap that the run has.
pub(crate) fn sentences(results: &Results) -> Vec<String> {
    let all = [false_alerts(results), traced(results), broken_traces(results), lost_logs(results), flaws(results)];
    all.into_iter().flatten().collect()
}

/// "Alerts that fired without an incident: HighLatency."
fn false_alerts(results: &Results) -> Option<String> {
    let alerts =
        results.of_kind("alert").filter(|figure| figure.metric.name == metric::RANG_FOR_NOTHING && figure.value > 0.0);
    let names: Vec<String> = alerts.map(|figure| figure.metric.subject.clone()).collect();
    (!names.is_empty()).then(|| format!("Alerts that fired without an incident: {}.", words::list(&names, LISTED_MAX)))
}

/// "Traces cover 3 of 4,120 failed requests."
fn traced(results: &Results) -> Option<String> {
    let share = results.figure("telemetry", "traces", metric::TRACED_OF_FAILED)?.value;
    let failed = results.figure("run", "", metric::FAILED)?.value;
    let [traced, failed] = [share / 100.0 * failed, failed].map(|count| words::count(count.round()));
    Some(format!("Traces cover {traced} of {failed} failed requests{}.", on_average(results)))
}

/// "Traces break at shop: 0% of them are complete."
fn broken_traces(results: &Results) -> Option<String> {
    let complete = results.figure("telemetry", "traces", "whole").filter(|complete| complete.value < 100.0)?;
    let breaks = results.of_kind("telemetry").filter(|figure| figure.value > 0.0);
    let names: Vec<&str> = breaks.filter_map(|figure| figure.metric.name.strip_prefix("broken_by.")).collect();
    Some(format!("Traces break at {}: {} of them are complete.", names.join(", "), words::percent(complete.value)))
}

/// "87.0% of the log lines about failed calls were lost."
fn lost_logs(results: &Results) -> Option<String> {
    let lost = results.figure("telemetry", "logs", metric::LOST_OF_FAILED).filter(|lost| lost.value > 0.0)?;
    Some(format!("{} of the log lines about failed calls were lost.", words::percent(lost.value)))
}

/// The parts of the monitoring configuration that could not be evaluated as written, each with its reason.
fn flaws(results: &Results) -> Option<String> {
    let flaws = results.entries("monitoring", ["of", "flaw"]);
    let flaws: Vec<String> = flaws.iter().map(|[of, flaw]| format!("{of}: {flaw}")).collect();
    let file = if flaws.len() > LISTED_MAX { " in monitoring.csv" } else { "" };
    (!flaws.is_empty()).then(|| format!("Monitoring not evaluated as written: {}{file}.", clauses(&flaws)))
}
