//! Formats the result of `gameday availability` and of `gameday advise --over`.

use super::{BOLD, DIM, Pen, WIDTH_MIN, color_of, indented, joined};
use crate::availability::{Availability, NextNine, downtime, share};

/// The column at which the values of facts start.
const INDENT: usize = 19;
const SUBJECTS_MAX: usize = 6;
const CAUSES_MAX: usize = 5;
/// The availability without a cause is shown if that has this part of the downtime.
const MAJOR: std::ops::Range<f64> = 0.1..0.995;

/// Formats an estimate for a terminal of `width` columns.
pub fn availability(result: &Availability, width: usize, color: bool) -> String {
    let pen = Pen { color };
    let width = width.max(WIDTH_MIN);
    let label = result.verdict.label().to_uppercase();
    let mut sections =
        vec![pen.labelled((color_of(result.verdict), &label), &result.headline(), label.len() + 2, width)];
    let list = |heading: &str, items: &[String]| {
        let lines = items.iter().flat_map(|text| pen.labelled((DIM, "  -"), text, 4, width));
        Vec::from_iter(items.first().map(|_| pen.paint(BOLD, heading)).into_iter().chain(lines))
    };
    sections.push(list("FINDINGS", &result.findings()));

    let subjects = result.subjects();
    for subject in subjects.iter().take(SUBJECTS_MAX) {
        let mut lines = vec![pen.paint(BOLD, &super::cut(&subject.title, width))];
        for (label, text) in subject.facts(result) {
            lines.extend(pen.labelled((DIM, &format!("  {label}")), &text, INDENT, width));
        }
        for (rank, cause) in (1..).zip(subject.causes.iter().take(CAUSES_MAX)) {
            let frequency = cause.occurrences.map(|_| cause.frequency(result));
            let details = Vec::from_iter(
                [Some(downtime(cause.downtime_min)), frequency, cause.replay.clone()].into_iter().flatten(),
            );
            let mut text = format!("{}: {} ({})", share(cause.share), cause.description(), details.join("; "));
            if MAJOR.contains(&cause.share) {
                text += &format!(". Without it: {}", cause.remaining());
            }
            lines.extend(pen.labelled((DIM, &format!("  Cause {rank}")), &text, INDENT, width));
        }
        sections.push(lines);
    }
    if subjects.len() > SUBJECTS_MAX {
        sections.push(vec![format!("… and {} more in the report", subjects.len() - SUBJECTS_MAX)]);
    }

    let totals = result.totals().into_iter().flat_map(|(label, text)| pen.labelled((DIM, label), &text, INDENT, width));
    sections.push(totals.collect());
    sections.push(list("NOT COVERED", &result.not_covered));
    sections.push(indented(&result.method(), 0, width));
    joined(sections)
}

/// Formats the changes that would raise the availability, for a terminal of `width` columns.
pub fn next_nine(result: &NextNine, width: usize, color: bool) -> String {
    let pen = Pen { color };
    let width = width.max(WIDTH_MIN);
    let verdict = result.without_change.verdict;
    let label = verdict.label().to_uppercase();

    let mut answer = pen.labelled((color_of(verdict), &label), &result.headline(), label.len() + 2, width);
    for (label, text) in result.facts() {
        answer.extend(pen.labelled((DIM, &format!("  {label}")), &text, 14, width));
    }
    let mut sections = vec![answer];

    if let Some(best) = &result.best {
        let (heading, conclusion) = result.conclusion(best);
        let mut lines = vec![pen.paint(BOLD, heading)];
        for change in &best.changes {
            lines.extend(pen.labelled((DIM, "  -"), change, 4, width));
        }
        let caveat = if best.repeats_calls { " The calls that it retries must be safe to repeat." } else { "" };
        lines.extend(indented(&format!("{conclusion}{caveat}"), 2, width));
        sections.push(lines);
    }

    if result.steps.len() > 1 {
        let mut lines = vec![pen.paint(BOLD, "SINGLE CHANGES")];
        for (rank, step) in (1..).zip(&result.steps) {
            lines.extend(pen.labelled(
                (DIM, &format!("  {rank}")),
                &format!("{}. {}", step.description(), result.effect(step)),
                5,
                width,
            ));
        }
        sections.push(lines);
    }

    joined(sections)
}
