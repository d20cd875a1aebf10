//! Renders the report of `gameday capacity`.

use sim_core::results::Verdict;

use super::page::Page;
use super::parts;
use super::table::{Column, table};
use crate::answer::Answer;
use crate::capacity::{Curve, LoadPoint};
use crate::format;
use crate::plot::capacity_for_page;

/// Renders the capacity report of the scenario `name` as HTML. `command` is the shell command that reproduces the
/// results. All text is escaped.
pub fn capacity(name: &str, headline: (&str, Verdict), details: &[String], curve: &Curve, command: &str) -> String {
    capacity_with(name, &Answer::of(headline.1, headline.0), details, curve, command)
}

/// Renders the capacity report like [`capacity`], with a whole answer.
pub fn capacity_with(name: &str, answer: &Answer, details: &[String], curve: &Curve, command: &str) -> String {
    let mut page = Page::new("capacity", name, answer);
    page.lead = capacity_for_page(curve);
    page.section("more", "Findings", parts::list(details));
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
        page.section("loads", "Loads", table("Requests at each load", &columns));
    }
    page.section("again", "Reproduce", parts::command(command));
    page.render()
}
