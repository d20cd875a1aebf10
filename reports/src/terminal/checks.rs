//! The checks and conditions of a run, one per line: the verdict, the observed value and the target.

use sim_core::order::Order;
use sim_core::results::{Results, Verdict};

use super::{BOLD, DIM, GAP, Pen, ROWS_MAX, color_of, indented};
use crate::check_descriptions;
use crate::verdict::counted_conditions;

/// Which checks and conditions the section lists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Listed {
    All,
    /// Those that do not pass, and about this many that do. A failed run says nothing on how to decide the others.
    Deciding(usize),
}

/// Formats the CHECKS section, with failures first and inconclusive results next.
pub(super) fn section(results: &Results, listed: Listed, width: usize, pen: Pen) -> Vec<String> {
    let checks = results.checks.iter();
    let checks =
        checks.map(|check| (check.verdict, check_descriptions::describe(results, check, true), check.reason.clone()));
    let is_settled = listed != Listed::All && results.verdict() == Verdict::Fail;
    let conditions = counted_conditions(results).into_iter().map(|own| (own.verdict, own.message, own.help));
    let mut shown: Vec<(Verdict, String, String)> = checks.chain(conditions).collect();
    if shown.is_empty() {
        return Vec::new();
    }
    // The sort is stable, so checks with the same verdict keep the scenario's order.
    shown.order_by_key(|(verdict, ..)| (*verdict == Verdict::Pass, *verdict != Verdict::Fail));
    let unmet = shown.partition_point(|(verdict, ..)| *verdict != Verdict::Pass);
    let count = match listed {
        // The line that counts one omitted check would save nothing.
        Listed::Deciding(passed) if shown.len() > unmet + passed + 1 => unmet + passed,
        _ => shown.len(),
    };
    let omitted = shown.split_off(count.min(ROWS_MAX));

    let indent = shown.iter().map(|(verdict, ..)| verdict.label().len()).max().unwrap_or(0) + 2 * GAP;
    let mut lines = vec![pen.paint(BOLD, "CHECKS")];
    for (verdict, text, reason) in &shown {
        let label = format!("  {}", verdict.label().to_uppercase());
        lines.extend(pen.labelled((color_of(*verdict), &label), text, indent, width));
        if !is_settled || *verdict != Verdict::Inconclusive {
            lines.extend(indented(reason, indent, width).iter().map(|line| pen.paint(DIM, line)));
        }
    }
    if let Some((first, ..)) = omitted.first() {
        let outcome = if *first == Verdict::Pass { " passed" } else { "" };
        lines.push(pen.paint(DIM, &format!("  … and {} more{outcome}", omitted.len())));
    }
    lines
}
