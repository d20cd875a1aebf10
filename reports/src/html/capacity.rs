//! Renders the report of `gameday capacity`.

use sim_core::results::Verdict;

use super::page_layout;
use super::table::{Column, table};
use crate::capacity::{Curve, LoadPoint};
use crate::format;
use crate::plot::capacity_for_page;

/// Renders the capacity report of the scenario `name` as HTML. `command` is the shell command that reproduces the
/// results. All text is escaped.
pub fn capacity(name: &str, headline: (&str, Verdict), details: &[String], curve: &Curve, command: &str) -> String {
    let mut page = String::new();
    page_layout::begin(&mut page, name);
    page_layout::opening(&mut page, name, "", headline, details);
    page.push_str("<main>\n");
    let charts = page.len();
    if !curve.points.is_empty() {
        let cells = |unit: &str, value: fn(&LoadPoint) -> Option<f64>| {
            curve.points.iter().map(|point| format::quantity(value(point).unwrap_or(f64::NAN), unit)).collect()
        };
        let columns = [
            Column::names("offered load", cells("1/s", |point| Some(point.rate))),
            Column::numbers("good requests", cells("%", |point| point.good_share)),
            Column::numbers("p50", cells("ms", |point| point.p50_ms)),
            Column::numbers("p99", cells("ms", |point| point.p99_ms)),
        ];
        page.push_str("<section aria-labelledby=\"loads\">\n<h2 id=\"loads\">Loads</h2>\n");
        table(&mut page, "Requests at each load", &columns);
        page.push_str("</section>\n");
    }
    page_layout::reproduction(&mut page, "Reproduce this search", command, &[]);
    page_layout::end(&mut page);
    page_layout::charts(&mut page, charts, &capacity_for_page(curve), 0);
    page
}
