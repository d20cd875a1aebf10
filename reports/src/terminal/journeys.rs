//! The totals and the funnel of journeys.

use sim_core::results::Results;

use super::table::{self, Column};
use super::{Pen, wrapped};
use crate::journeys;

/// Empty if no workload has a journey.
pub(super) fn section(results: &Results, has_table: bool, width: usize, pen: Pen) -> Vec<String> {
    let Some(funnel) = journeys::funnel(results) else { return Vec::new() };
    let steps = Vec::from_iter(funnel.steps.iter().map(String::as_str));
    let columns = funnel.columns.into_iter().map(|(heading, cells)| Column::new(heading, 1, cells)).collect();
    let heading = format!("STEP{}", crate::summary::sample::in_described(results));

    let mut lines = Vec::from_iter(journeys::sentences(results).iter().flat_map(|sentence| wrapped(sentence, width)));
    if has_table {
        lines.extend(table::lines(&heading, &steps, columns, width, pen));
    }
    lines
}
