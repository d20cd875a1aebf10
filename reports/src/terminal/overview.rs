//! The first sections of a run summary: the verdict, incidents, other findings, requests and latency.

use sim_core::harm::Harm;
use sim_core::results::{MetricRange, Results};

use super::{BOLD, GAP, Pen, YELLOW, color_of, cut, display_width, indented, paragraph, wrapped};
use crate::format;
use crate::summary::incident::{self, Incident};
use crate::summary::root_cause::{self, EFFECT, Explained};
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

/// The most supporting facts that are listed below a root cause, and below each of its effects.
#[derive(Clone, Copy)]
pub(super) struct Facts {
    pub(super) of_root: usize,
    pub(super) of_effects: usize,
}

impl Facts {
    pub(super) const ALL: Facts = Facts { of_root: usize::MAX, of_effects: usize::MAX };
}

/// How the latency percentiles of all requests are shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Latency {
    None,
    Plain,
    WithMargins,
}

/// Formats a section for each of the first `most` failed checks without an incident and of the `most` worst incidents,
/// followed by a count of the remaining incidents. Without incidents, it names the replication that the output
/// describes.
pub(super) fn causes(results: &Results, most: usize, facts: Facts, width: usize, pen: Pen) -> Vec<Vec<String>> {
    let mut sections = Vec::new();
    for (check, causes) in root_cause::of_checks(results).into_iter().take(most) {
        let title = format!("why {check} failed");
        sections.push(section(("CAUSE", &title), &causes, facts, width, pen));
    }

    let incidents = incident::incidents(results);
    // Lost writes cannot be undone, so a larger incident must not hide them.
    let loss = results.troubles.iter().position(|incident| incident.harm() == Harm::LostWrites);
    let most = most.max(loss.map_or(0, |index| index + 1));
    let listed = incidents.len().min(most);
    for Incident { period, impact, context, causes, alerts } in incidents.into_iter().take(most) {
        let mut rows: Vec<Explained> = [("Impact", impact)].into_iter().chain(context).map(Explained::bare).collect();
        rows.extend(causes);
        rows.extend(alerts.map(Explained::bare));
        sections.push(section(("INCIDENT", &period), &rows, facts, width, pen));
    }

    let last_sentence = incident::omitted(results, listed).or_else(|| summary::sample::described(results));
    let lines = last_sentence.map(|text| wrapped(&text, width)).unwrap_or_default();
    match sections.last_mut() {
        Some(last) => last.extend(lines),
        None => sections.push(lines),
    }
    sections
}

fn section((heading, title): (&str, &str), rows: &[Explained], most: Facts, width: usize, pen: Pen) -> Vec<String> {
    let indent = rows.iter().map(|row| display_width(row.label)).max().unwrap_or(0) + 2 * GAP;
    let mut lines = pen.labelled((BOLD, heading), title, INDENT, width);
    for Explained { label, claim, facts } in rows {
        lines.extend(pen.labelled((BOLD, &format!("  {label}")), claim, indent, width));

        let margin = if 2 * indent > width { 2 * GAP } else { indent };
        for fact in facts.iter().take(if *label == EFFECT { most.of_effects } else { most.of_root }) {
            lines.extend(paragraph(&format!("{:margin$}- ", ""), fact, width).lines().map(str::to_owned));
        }
    }
    lines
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

/// The request totals with their errors and causes, and the `latency` percentiles.
pub(super) fn requests(results: &Results, latency: Latency, width: usize, pen: Pen) -> Vec<String> {
    let mut lines = pen.labelled((BOLD, "REQUESTS"), &requests::totals(results), INDENT, width);
    let details = [
        requests::errors(results).map(|errors| format!("errors: {errors}")),
        Some(requests::impaired(results).join(", ")),
        requests::backlog(results),
        summary::first_causes(results),
    ];
    lines.extend(details.iter().flatten().flat_map(|detail| indented(detail, INDENT, width)));
    if let Some(text) = requests::latency(results, latency == Latency::WithMargins).filter(|_| latency != Latency::None)
    {
        lines.extend(pen.labelled((BOLD, "LATENCY"), &text, INDENT, width));
    }
    let range = |&MetricRange { metric, low, high }: &MetricRange| {
        let (name, unit) = metric.strip_prefix("latency.").map_or(("errors", "%"), |name| (name, "ms"));
        format!("{name} {} to {}", super::quantity(low, unit), super::quantity(high, unit))
    };
    let ranges = Vec::from_iter(results.ranges.iter().map(range)).join(", ");
    if !ranges.is_empty() {
        let seeds = if results.replications == 1 { ", for this seed" } else { " and the replications" };
        lines.extend(pen.labelled((BOLD, "RANGE"), &format!("across the unknowns{seeds}: {ranges}"), INDENT, width));
    }
    lines
}
