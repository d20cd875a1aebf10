//! The Causes section: failed and slow requests, grouped by the first cause that affected them.

use sim_core::results::Results;

use super::table::{Column, table};
use crate::words;

/// Causes that the page has; causes.csv has all of them.
const CAUSES_MAX: usize = 12;

/// Writes the table, if any request went badly.
pub(super) fn section(page: &mut String, results: &Results) {
    let all = results.entries("causes", ["cause", "at", "caller", "workload", "failed", "late", "from_s", "to_s"]);
    if all.is_empty() {
        return;
    }
    let text = |at: usize| all.iter().take(CAUSES_MAX).map(|row| row[at].to_owned()).collect::<Vec<_>>();
    let number = |at: usize, shown: fn(f64) -> String| {
        text(at).into_iter().map(|cell| cell.parse().map_or(cell, shown)).collect()
    };
    let columns = [
        Column::names("first cause", text(0).iter().map(|cause| words::cause(cause).to_owned()).collect()),
        Column::text("location", text(1)),
        Column::text("caller", text(2)),
        Column::text("workload", text(3)),
        Column::numbers("failed", number(4, words::count)),
        Column::numbers("slow", number(5, words::count)),
        Column::numbers("start", number(6, words::clock)),
        Column::numbers("end", number(7, words::clock)),
    ];
    let whose = if results.replications > 1 { " in the first replication" } else { "" };
    let more = if all.len() > CAUSES_MAX { "; see causes.csv for less frequent causes" } else { "" };
    page.push_str("<section aria-labelledby=\"causes\">\n<h2 id=\"causes\">Causes</h2>\n");
    table(page, &format!("Failed or slow requests{whose}, by first cause{more}"), &columns);
    page.push_str("</section>\n");
}
