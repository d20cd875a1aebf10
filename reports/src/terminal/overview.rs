//! The first sections of a run summary: the verdict, incidents, other findings, requests and latency.

use sim_core::results::Results;

use super::{BOLD, GAP, Pen, YELLOW, color_of, cut, display_width, indented, wrapped};
use crate::format;
use crate::summary::incident::{self, Incident};
use crate::summary::{self, cluster, data_anomalies, monitoring, releases_and_dora, requests};

/// The column at which the text beside a section heading starts.
const INDENT: usize = 10;

/// The scenario's name and verdict, with the duration, seed and replications beside or below them.
pub(super) fn title(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let verdict = summary::colour(results);
    let text = summary::verdict::text(results);
    let title = format!("{}: {text}", cut(&results.scenario, width - 1));
    let paint = |line: &str| pen.paint(BOLD, &pen.paint(color_of(verdict), line));
    let settings = format!(
        "{} simulated, seed {}, {}",
        format::duration(results.simulated_seconds),
        results.seed,
        summary::sample::text(results)
    );
    if display_width(&title) + 2 * GAP + display_width(&settings) <= width {
        return vec![format!("{}{:2$}{settings}", paint(&title), "", 2 * GAP)];
    }
    wrapped(&title, width).iter().map(|line| paint(line)).chain(wrapped(&settings, width)).collect()
}

/// Formats the warnings about faults that matched no target, behaviour that is not simulated, and guessed input values.
pub(super) fn warning(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let warnings = summary::warning_sentences(results);
    warnings.flat_map(|warning| wrapped(&warning, width)).map(|line| pen.paint(YELLOW, &line)).collect()
}

/// Formats a section for each of the `most` worst incidents, followed by a count of the remaining incidents. Without
/// incidents, it names the replication that the later sections describe.
pub(super) fn incidents(results: &Results, most: usize, width: usize, pen: Pen) -> Vec<Vec<String>> {
    let section = |Incident { period, impact, context, causes, alerts }| {
        let facts: Vec<_> = [("Impact", impact)].into_iter().chain(context).chain(causes).chain(alerts).collect();
        let indent = facts.iter().map(|(label, _)| display_width(label)).max().unwrap_or(0) + 2 * GAP;
        let mut lines = pen.labelled((BOLD, "INCIDENT"), &period, INDENT, width);
        for (label, text) in facts {
            lines.extend(pen.labelled((BOLD, &format!("  {label}")), &text, indent, width));
        }
        lines
    };
    let mut sections = Vec::from_iter(incident::incidents(results).into_iter().take(most).map(section));
    let omitted = incident::omitted(results, sections.len());
    sections.extend(summary::sample::described(results).map(|text| wrapped(&text, width)));
    sections.last_mut().into_iter().zip(omitted).for_each(|(last, text)| last.extend(wrapped(&text, width)));
    sections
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

/// The request totals with their errors and causes, and with `has_latency` the latency percentiles.
pub(super) fn requests(results: &Results, has_latency: bool, width: usize, pen: Pen) -> Vec<String> {
    let mut lines = pen.labelled((BOLD, "REQUESTS"), &requests::totals(results), INDENT, width);
    let details = [
        requests::errors(results).map(|errors| format!("errors: {errors}")),
        Some(requests::impaired(results).join(", ")),
        requests::backlog(results),
        summary::first_causes(results),
    ];
    lines.extend(details.iter().flatten().flat_map(|detail| indented(detail, INDENT, width)));
    if let Some(latency) = requests::latency(results).filter(|_| has_latency) {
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
