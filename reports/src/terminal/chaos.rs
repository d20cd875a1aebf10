//! Chaos in a few lines: each fault with what it did and how soon that was over; each check.

use sim_core::metric;
use sim_core::results::Results;

use super::Pen;
use super::cluster::lines;
use super::table::{Column, Table};
use crate::words;

/// A paragraph each for faults and checks, of which there may be none.
pub(super) fn paragraphs(results: &Results, width: usize, pen: Pen) -> [Vec<String>; 2] {
    let faults = [
        Shown("strikes", 7, |of| words::count(of.figure("strikes"))),
        Shown("victims", 4, |of| words::count(of.figure("victims"))),
        Shown("detected", 3, |of| words::count(of.figure("detected"))),
        Shown("after", 5, |of| words::lasting(of.figure(metric::DETECT_MEAN))),
        Shown("recovered after", 6, |of| words::lasting(of.figure(metric::RECOVER_MEAN))),
        Shown("served well meanwhile", 2, |of| {
            words::served(of.figure(metric::GOOD_BEFORE), of.figure(metric::GOOD_DURING))
        }),
    ];
    let checks = [
        Shown("broken, times", 2, |of| words::count(of.figure("breaks"))),
        Shown("in all", 1, |of| words::lasting(of.figure("broken"))),
    ];
    [table(results, "fault", &faults, width, pen), table(results, "check", &checks, width, pen)]
}

/// A column: its heading, how telling it is, and what it says of a fault or a check.
struct Shown(&'static str, u8, fn(&Subject<'_>) -> String);

/// A fault or a check, with its figures.
struct Subject<'a> {
    results: &'a Results,
    kind: &'a str,
    name: &'a str,
}

impl Subject<'_> {
    /// Not a number where it was not measured.
    fn figure(&self, name: &str) -> f64 {
        self.results.figure(self.kind, self.name, name).map_or(f64::NAN, |figure| figure.value)
    }
}

fn table(results: &Results, kind: &str, figures: &[Shown], width: usize, pen: Pen) -> Vec<String> {
    let mut names: Vec<&str> = Vec::new();
    for figure in results.of_kind(kind) {
        if !names.contains(&figure.metric.subject.as_str()) {
            names.push(&figure.metric.subject);
        }
    }
    let column = |Shown(heading, importance, cell): &Shown| {
        let cells = names.iter().map(|name| cell(&Subject { results, kind, name }));
        Column::new(heading, *importance, cells.collect())
    };
    let columns: Vec<Column> = figures.iter().map(column).filter(Column::tells).collect();
    lines(Table::fit(kind, &names, [columns], width), names.len(), &format!("{kind}s"), pen)
}
