//! The tables of injected faults, with their impact and recovery, and of steady-state checks.

use std::collections::BTreeSet;

use sim_core::metric;
use sim_core::results::Results;

use super::table::{self, Column};
use super::{GAP, Pen, indented};
use crate::format;
use crate::metrics_by_subject::index::Index;

/// A slowdown below this fraction of the requested factor is shown beside that factor.
const ACHIEVED_MIN: f64 = 0.8;

/// The sections on faults and on steady-state checks. Either may be empty.
pub(super) fn sections(results: &Results, width: usize, pen: Pen) -> [Vec<String>; 2] {
    let faults = [
        ColumnSpec("injections", 7, |subject| format::count(subject.metric(metric::STRIKES))),
        ColumnSpec("targets", 4, |subject| format::count(subject.metric(metric::VICTIMS))),
        ColumnSpec("detected", 3, |subject| format::count(subject.metric(metric::DETECTED))),
        ColumnSpec("time to detect", 5, |subject| format::measured_duration(subject.metric(metric::DETECT_MEAN))),
        ColumnSpec("time to recover", 6, |subject| format::measured_duration(subject.metric(metric::RECOVER_MEAN))),
        ColumnSpec("good requests", 2, |subject| {
            format::good_rate(subject.metric(metric::GOOD_BEFORE), subject.metric(metric::GOOD_DURING))
        }),
    ];
    let checks = [
        ColumnSpec("violations", 2, |subject| format::count(subject.metric(metric::BREAKS))),
        ColumnSpec("total duration", 1, |subject| format::measured_duration(subject.metric(metric::BROKEN))),
    ];
    let mut faults = section(results, "fault", "FAULT", &faults, width, pen);
    faults.extend(slowdowns(results).iter().flat_map(|(sentence, _)| indented(sentence, GAP, width)));
    [faults, section(results, "check", "STEADY STATE", &checks, width, pen)]
}

/// Describes the slowdown that each fault achieved: "Slow payment: mean response time of its target went from 201 ms to
/// 220 ms (1.1x, not 20x)." Also returns whether it fell short of the requested one.
pub(super) fn slowdowns(results: &Results) -> Vec<(String, bool)> {
    let metrics = &Index::new(results);
    let measured = results.of_kind("fault").filter(|found| found.metric.name == metric::SLOWDOWN);
    let describe = |name: &str| {
        let fault = Subject { metrics, kind: "fault", name };
        let achieved = Some(fault.metric(metric::SLOWDOWN)).filter(|factor| factor.is_finite())?;
        let requested = fault.metric(metric::SLOWDOWN_REQUESTED);
        let shortfall = if achieved < ACHIEVED_MIN * requested {
            format!(", not {}x", format::trimmed(requested, 1))
        } else {
            String::new()
        };
        let [before, during] = [metric::RESPONSE_BEFORE, metric::RESPONSE_DURING]
            .map(|name| format::measured_duration(fault.metric(name) / 1e3));
        let factor = format::trimmed(achieved, 1);
        let text =
            format!("{name}: mean response time of its target went from {before} to {during} ({factor}x{shortfall}).");
        Some((text, !shortfall.is_empty()))
    };
    measured.filter_map(|found| describe(&found.metric.subject)).collect()
}

/// A table column: its heading, its priority when a narrow terminal drops columns, and the function that formats a
/// cell.
struct ColumnSpec(&'static str, u8, fn(&Subject<'_>) -> String);

/// A fault or a steady-state check.
struct Subject<'a> {
    metrics: &'a Index<'a>,
    kind: &'a str,
    name: &'a str,
}

impl Subject<'_> {
    /// The value of the metric `name`; NaN if it was not measured.
    fn metric(&self, name: &str) -> f64 {
        self.metrics.metric((self.kind, self.name), name).map_or(f64::NAN, |metric| metric.value)
    }
}

fn section(results: &Results, kind: &str, heading: &str, specs: &[ColumnSpec], width: usize, pen: Pen) -> Vec<String> {
    let metrics = &Index::new(results);
    let mut seen = BTreeSet::new();
    let subjects = results.of_kind(kind).map(|metric| metric.metric.subject.as_str());
    let names: Vec<&str> = subjects.filter(|name| seen.insert(*name)).collect();
    let column = |ColumnSpec(heading, importance, cell): &ColumnSpec| {
        let cells = names.iter().map(|name| cell(&Subject { metrics, kind, name }));
        Column::new(heading, *importance, cells.collect())
    };
    table::lines(heading, &names, specs.iter().map(column).collect(), width, pen)
}
