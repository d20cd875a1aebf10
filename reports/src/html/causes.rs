//! The Causes section: failed and slow requests, grouped by the first cause that affected them.

use std::collections::BTreeMap;

use maud::Markup;
use sim_core::results::Results;

use super::table::{Column, table};
use crate::format;
use crate::metrics_by_subject::subject_ranking::Ranking;

/// The maximum number of rows in the Causes table. causes.csv has all causes.
const CAUSES_MAX: usize = 12;

/// The table of causes, if any request failed or was slow.
pub(super) fn section(results: &Results) -> Markup {
    let mut all = results.entries("causes", ["cause", "at", "caller", "workload", "failed", "late", "from_s", "to_s"]);
    if all.is_empty() {
        return Markup::default();
    }
    let ranking = Ranking::new(results);
    // Insert in reverse, so that the higher-ranked entry wins if, say, a service and a component share a name.
    let involved: BTreeMap<_, _> = ranking.involved().iter().rev().map(|(subject, _)| (subject.1, *subject)).collect();
    // Causes at a service or component that is involved in an incident come first. The sort is stable, so ties stay
    // ordered by frequency.
    ranking.sort(&mut all, |row| (involved.get(row[1]).copied().unwrap_or_default(), 0.0));
    let text = |at: usize| all.iter().take(CAUSES_MAX).map(|row| row[at].to_owned()).collect::<Vec<_>>();
    let number = |at: usize, shown: fn(f64) -> String| {
        text(at).into_iter().map(|cell| cell.parse().map_or(cell, shown)).collect()
    };
    let columns = [
        Column::names("first cause", text(0).iter().map(|cause| format::cause(cause).to_owned()).collect()),
        Column::text("location", text(1)),
        Column::text("caller", text(2)),
        Column::text("workload", text(3)),
        Column::numbers("failed", number(4, format::count)),
        Column::numbers("slow", number(5, format::count)),
        Column::numbers("start", number(6, format::clock)),
        Column::numbers("end", number(7, format::clock)),
    ];
    let scope = crate::summary::sample::in_described(results);
    let more = match all.len() {
        ..=CAUSES_MAX => String::new(),
        all => format!(": {CAUSES_MAX} of {all}; causes.csv has all"),
    };
    table(&format!("Failed or slow requests{scope}, by first cause{more}"), &columns)
}
