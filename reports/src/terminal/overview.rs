//! The first sections of a run summary: the verdict, incidents, other findings, requests and latency.

use sim_core::condition::{Condition, ConditionKind, has_criteria};
use sim_core::results::{Results, Verdict};

use super::{BOLD, GAP, Pen, YELLOW, color_of, cut, display_width, indented, wrapped};
use crate::summary::incident::{self, Incident};
use crate::summary::{self, cluster, data_anomalies, monitoring, releases_and_dora, requests};
use crate::verdict::{counted_conditions, label};
use crate::{check_descriptions, format};

/// The column at which the text beside a section heading starts.
const INDENT: usize = 10;

/// The scenario's name and verdict, with the duration, seed and replications beside or below them.
pub(super) fn title(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let (verdict, mut text) = (summary::colour(results), verdict_text(results));
    if summary::is_incomplete(results) {
        text = match verdict {
            Verdict::Fail => format!("{text}; {}", summary::INCOMPLETE),
            _ => "INCOMPLETE (the run was stopped early)".to_owned(),
        };
    }
    for doubt in
        check_descriptions::miss_count(results).into_iter().chain(summary::unreliable(results).map(str::to_owned))
    {
        text = format!("{text}; {doubt}");
    }
    let title = format!("{}: {text}", cut(&results.scenario, width - 1));
    let paint = |line: &str| pen.paint(BOLD, &pen.paint(color_of(verdict), line));
    let settings = format!(
        "{} simulated, seed {}, {}",
        format::duration(results.simulated_seconds),
        results.seed,
        format::plural(f64::from(results.replications), "replication")
    );
    if display_width(&title) + 2 * GAP + display_width(&settings) <= width {
        return vec![format!("{}{:2$}{settings}", paint(&title), "", 2 * GAP)];
    }
    wrapped(&title, width).iter().map(|line| paint(line)).chain(wrapped(&settings, width)).collect()
}

/// The verdict in words: "FAILED (1 of 3 checks)", or "FAILED (unrecovered incident)" if only a condition failed.
///
/// Unless the run failed, the text also names any incidents, data loss or backlog, so that a pass cannot hide them.
fn verdict_text(results: &Results) -> String {
    let verdict = results.verdict();
    let conditions = counted_conditions(results);
    let problems = summary::problems(results);
    let problems = format::list(&problems, problems.len());
    let with = if problems.is_empty() { String::new() } else { format!(", with {problems}") };
    let deciding = conditions.iter().find(|condition| condition.verdict == verdict);
    let because = match (results.checked(verdict), deciding) {
        (0, Some(_)) if verdict == Verdict::Pass => "steady state".to_owned(),
        (0, Some(condition)) if is_in_title(results, condition) => check_descriptions::totals(results),
        (0, Some(condition)) => label(condition).to_owned(),
        (count, _) => format!("{count} of {} checks", results.checks.len()),
    };
    if verdict == Verdict::Fail {
        format!("FAILED ({because})")
    } else if verdict == Verdict::Pass {
        format!("PASSED ({because}){with}")
    } else if has_criteria(&results.checks, &conditions) {
        format!("INCONCLUSIVE ({because}){with}")
    } else if !problems.is_empty() {
        format!("DEGRADED ({problems}; no checks)")
    } else {
        let errors = requests::error_rate(results).filter(|rate| *rate > 0.0);
        let errors = errors.map_or_else(String::new, |rate| format!("{} error rate; ", format::percent(rate)));
        // Mention slow requests in the verdict, because they may not appear as an incident. Incident detection ignores
        // slowness that lasts the whole run, since it may be intended.
        let slow = requests::slow(results)
            .map(|share| format!("{} slower than {}; ", format::percent(share), format::duration(results.limit_s)));
        format!("NO INCIDENTS ({errors}{}no checks)", slow.unwrap_or_default())
    }
}

/// Whether [`title`] appends `condition` to the verdict, after the totals of the checks.
fn is_in_title(results: &Results, condition: &Condition) -> bool {
    let is_missed = condition.kind == ConditionKind::NoEffect && check_descriptions::miss_count(results).is_some();
    !results.checks.is_empty() && (is_missed || condition.kind == ConditionKind::Calibration)
}

/// Formats the warnings about faults that matched no target, behaviour that is not simulated, and guessed input values.
pub(super) fn warning(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let warnings = check_descriptions::misses(results)
        .into_iter()
        .chain(summary::caveats(results))
        .chain(summary::guesses(results));
    warnings.flat_map(|warning| wrapped(&warning, width)).map(|line| pen.paint(YELLOW, &line)).collect()
}

/// Formats a section for each of the worst incidents, followed by a count of the remaining incidents.
pub(super) fn incidents(results: &Results, width: usize, pen: Pen) -> Vec<Vec<String>> {
    let section = |Incident { period, impact, context, causes, alerts }| {
        let facts: Vec<_> = [("Impact", impact)].into_iter().chain(context).chain(causes).chain(alerts).collect();
        let indent = facts.iter().map(|(label, _)| display_width(label)).max().unwrap_or(0) + 2 * GAP;
        let mut lines = pen.labelled((BOLD, "INCIDENT"), &period, INDENT, width);
        for (label, text) in facts {
            lines.extend(pen.labelled((BOLD, &format!("  {label}")), &text, indent, width));
        }
        lines
    };
    let omitted = incident::omitted(results).map(|text| wrapped(&text, width));
    incident::incidents(results).into_iter().map(section).chain(omitted).collect()
}

/// The findings about data, releases, the cluster and monitoring. A section without findings is empty.
pub(super) fn findings(results: &Results, width: usize, pen: Pen) -> [Vec<String>; 5] {
    let sections = [
        ("DATA LOSS", data_anomalies::lost(results)),
        ("DATA ANOMALIES", data_anomalies::anomalies(results)),
        ("RELEASES", releases_and_dora::sentences(results)),
        ("CLUSTER", cluster::sentences(results)),
        ("MONITORING", monitoring::sentences(results)),
    ];
    sections.map(|(heading, findings)| {
        let mut lines = Vec::from_iter((!findings.is_empty()).then(|| pen.paint(BOLD, heading)));
        for finding in findings {
            // Continuation lines are indented further, to show where the next finding starts.
            let parts = wrapped(&finding, width - 2 * GAP).into_iter().enumerate();
            lines.extend(parts.map(|(at, part)| format!("{:1$}{part}", "", if at == 0 { GAP } else { 2 * GAP })));
        }
        lines
    })
}

/// The request totals with their errors and causes, and the latency percentiles.
pub(super) fn requests(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let mut lines = pen.labelled((BOLD, "REQUESTS"), &requests::totals(results), INDENT, width);
    let details = [
        requests::errors(results).map(|errors| format!("errors: {errors}")),
        Some(requests::impaired(results).join(", ")),
        requests::backlog(results),
        summary::first_causes(results),
    ];
    lines.extend(details.iter().flatten().flat_map(|detail| indented(detail, INDENT, width)));
    if let Some(latency) = requests::latency(results) {
        lines.extend(pen.labelled((BOLD, "LATENCY"), &latency, INDENT, width));
    }
    let range = |(metric, low, high): (&str, f64, f64)| {
        let (name, unit) = metric.strip_prefix("latency.").map_or(("errors", "%"), |name| (name, "ms"));
        format!("{name} {} to {}", super::quantity(low, unit), super::quantity(high, unit))
    };
    let ranges = Vec::from_iter(results.ranges().into_iter().map(range)).join(", ");
    if !ranges.is_empty() {
        let seeds = if results.replications == 1 { ", for this seed" } else { " and the replications" };
        lines.extend(pen.labelled((BOLD, "RANGE"), &format!("across the unknowns{seeds}: {ranges}"), INDENT, width));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    fn text(results: &Results) -> String {
        verdict_text(results)
    }

    #[test]
    fn the_worst_check_decides_the_verdict() {
        let mut results = run_fixtures::checked();
        assert_eq!(text(&results), "FAILED (1 of 4 checks)");
        results.checks.remove(1);
        assert_eq!(text(&results), "INCONCLUSIVE (1 of 3 checks), with 1 incident");
        results.checks.remove(1);
        assert_eq!(text(&results), "PASSED (2 of 2 checks), with 1 incident");
        let mut failed = results.clone();
        failed.set_conditions(&[Condition::new(ConditionKind::Abort, "", Verdict::Fail, String::new(), String::new())]);
        assert_eq!(text(&failed), "FAILED (aborted by the guard)");
        results.troubles.clear();
        assert_eq!(text(&results), "PASSED (2 of 2 checks)");
    }

    #[test]
    fn run_without_checks_is_labelled_no_incidents_or_degraded_instead_of_passed() {
        assert_eq!(text(&run_fixtures::quiet()), "NO INCIDENTS (no checks)");
        let errors = Results { troubles: Vec::new(), ..run_fixtures::outage() };
        assert_eq!(text(&errors), "NO INCIDENTS (2.70% error rate; no checks)");
        assert_eq!(text(&run_fixtures::explained()), "DEGRADED (1 incident and data loss; no checks)");
        let mut backlog = run_fixtures::quiet();
        backlog.figures[0].value *= 2.0;
        assert_eq!(text(&backlog), "DEGRADED (backlog; no checks)");
    }
}
