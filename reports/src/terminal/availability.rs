//! Formats the result of `gameday availability`.

use super::{BOLD, DIM, Pen, WIDTH_MIN, color_of, indented, joined};
use crate::availability::{Availability, downtime, share};

/// The column at which the values of facts start.
const INDENT: usize = 19;
const SUBJECTS_MAX: usize = 6;
const CAUSES_MAX: usize = 5;

/// Formats an estimate for a terminal of `width` columns.
#[doc(hidden)]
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
            let text = format!("{}: {} ({})", share(cause.share), cause.description(), details.join("; "));
            lines.extend(pen.labelled((DIM, &format!("  Cause {rank}")), &text, INDENT, width));
        }
        sections.push(lines);
    }
    if subjects.len() > SUBJECTS_MAX {
        sections.push(vec![format!("… and {} more in the report", subjects.len() - SUBJECTS_MAX)]);
    }

    sections.push(list("NOT COVERED", &result.not_covered));
    sections.push(indented(&result.method(), 0, width));
    joined(sections)
}
