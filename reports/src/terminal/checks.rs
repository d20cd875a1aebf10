//! The checks of a run, one per line: the verdict, the observed value and the target.

use sim_core::order::Order;
use sim_core::results::{Results, Verdict};

use super::{BOLD, DIM, GAP, Pen, ROWS_MAX, color_of, indented};
use crate::check_descriptions;

/// Formats the CHECKS section, with failed checks first and inconclusive checks next.
pub(super) fn section(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    if results.checks.is_empty() {
        return Vec::new();
    }
    let mut shown: Vec<_> = results.checks.iter().collect();
    // The sort is stable, so checks with the same verdict keep the scenario's order.
    shown.order_by_key(|check| (check.verdict == Verdict::Pass, check.verdict != Verdict::Fail));
    shown.truncate(ROWS_MAX);
    let indent = shown.iter().map(|check| check.verdict.label().len()).max().unwrap_or(0) + 2 * GAP;
    let mut lines = vec![pen.paint(BOLD, "CHECKS")];
    for check in &shown {
        let label = format!("  {}", check.verdict.label().to_uppercase());
        let text = check_descriptions::describe(results, check, true);
        lines.extend(pen.labelled((color_of(check.verdict), &label), &text, indent, width));
        lines.extend(indented(&check.reason, indent, width).iter().map(|line| pen.paint(DIM, line)));
    }
    if results.checks.len() > shown.len() {
        lines.push(pen.paint(DIM, &format!("  … and {} more", results.checks.len() - shown.len())));
    }
    lines
}
