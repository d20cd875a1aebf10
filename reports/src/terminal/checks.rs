//! The checks and conditions of a run, one per line: the verdict, the observed value and the target.

use sim_core::order::Order;
use sim_core::results::{Results, Verdict};

use super::{BOLD, DIM, GAP, Pen, ROWS_MAX, color_of, indented};
use crate::check_descriptions;
use crate::verdict::counted_conditions;

/// Formats the CHECKS section, with failures first and inconclusive results next. It lists at most `passed_max`
/// of those that passed.
pub(super) fn section(results: &Results, passed_max: usize, width: usize, pen: Pen) -> Vec<String> {
    let checks = results.checks.iter();
    let checks =
        checks.map(|check| (check.verdict, check_descriptions::describe(results, check, true), check.reason.clone()));
    let conditions = counted_conditions(results).into_iter().map(|own| (own.verdict, own.message, own.help));
    let mut shown: Vec<(Verdict, String, String)> = checks.chain(conditions).collect();
    if shown.is_empty() {
        return Vec::new();
    }
    // The sort is stable, so checks with the same verdict keep the scenario's order.
    shown.order_by_key(|(verdict, ..)| (*verdict == Verdict::Pass, *verdict != Verdict::Fail));
    let listed = shown.partition_point(|(verdict, ..)| *verdict != Verdict::Pass) + passed_max;
    let omitted = shown.split_off(shown.len().min(listed).min(ROWS_MAX)).len();
    let indent = shown.iter().map(|(verdict, ..)| verdict.label().len()).max().unwrap_or(0) + 2 * GAP;
    let mut lines = vec![pen.paint(BOLD, "CHECKS")];
    for (verdict, text, reason) in &shown {
        let label = format!("  {}", verdict.label().to_uppercase());
        lines.extend(pen.labelled((color_of(*verdict), &label), text, indent, width));
        lines.extend(indented(reason, indent, width).iter().map(|line| pen.paint(DIM, line)));
    }
    lines.extend((omitted > 0).then(|| pen.paint(DIM, &format!("  … and {omitted} more"))));
    lines
}
