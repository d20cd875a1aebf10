//! The Causes section: failed and slow requests, grouped by the first cause that affected them.

use std::collections::BTreeMap;

use maud::Markup;
use sim_core::logs::FirstCause;
use sim_core::results::Results;

use super::table::{Column, table};
use crate::format;
use crate::metrics_by_subject::subject_ranking::Ranking;

/// The maximum number of rows in the Causes table. causes.csv has all causes.
const CAUSES_MAX: usize = 12;

/// The table of causes, if any request failed or was slow.
pub(super) fn section(results: &Results) -> Markup {
    let mut all = Vec::from_iter(&results.logs.causes);
    if all.is_empty() {
        return Markup::default();
    }
    let ranking = Ranking::new(results);
    // Insert in reverse, so that the higher-ranked entry wins if, say, a service and a component share a name.
    let involved: BTreeMap<_, _> = ranking.involved().iter().rev().map(|(subject, _)| (subject.1, *subject)).collect();
    // Causes at a service or component that is involved in an incident come first. The sort is stable, so ties stay
    // ordered by frequency.
    ranking.sort(&mut all, |row| (involved.get(row.at.as_str()).copied().unwrap_or_default(), 0.0));
    let cells = |cell: fn(&FirstCause) -> String| all.iter().take(CAUSES_MAX).map(|row| cell(row)).collect();
    let columns = [
        Column::names("first cause", cells(|row| format::cause(row.cause).to_owned())),
        Column::text("location", cells(|row| row.at.clone())),
        Column::text("caller", cells(|row| row.caller.clone())),
        Column::text("workload", cells(|row| row.workload.clone())),
        Column::numbers("failed", cells(|row| format::count(row.failed as f64))),
        Column::numbers("slow", cells(|row| format::count(row.late as f64))),
        Column::numbers("start", cells(|row| format::clock(row.from_s))),
        Column::numbers("end", cells(|row| format::clock(row.to_s))),
    ];
    let scope = crate::summary::sample::in_described(results);
    let more = match all.len() {
        ..=CAUSES_MAX => String::new(),
        all => format!(": {CAUSES_MAX} of {all}; causes.csv has all"),
    };
    table(&format!("Failed or slow requests{scope}, by first cause{more}"), &columns)
}
