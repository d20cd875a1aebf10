//! The Alerts section: each alerting rule with its outcome.

use maud::{Markup, html};
use sim_core::alert::{AlertOutcome, AlertRule};
use sim_core::order::Order;
use sim_core::results::Results;

use super::parts;
use super::table::{Column, table};
use crate::format;
use crate::summary::monitoring::{label, tally};

/// The maximum number of rows in a table.
const RULES_MAX: usize = 400;
/// Up to this many rules share one table. Beyond that, rules that did not fire go in collapsed tables, one per outcome.
const UNFOLDED_MAX: usize = 15;

pub(super) fn section(results: &Results) -> Markup {
    let mut rules = results.logs.alert_rules.clone();
    if rules.is_empty() {
        return Markup::default();
    }
    rules.order_by_key(|rule| (rule.outcome, rule.fired_s.map(f64::to_bits), rule.reason.is_empty()));
    let replication = crate::summary::sample::in_described(results);
    let caption = format!("{}{replication}", tally(&rules));
    let shown =
        if rules.len() > UNFOLDED_MAX { rules.partition_point(|rule| rule.fired_s.is_some()) } else { rules.len() };
    let (open, folded) = rules.split_at(shown);
    let groups = Vec::from_iter(folded.chunk_by(|rule, next| rule.outcome == next.outcome));
    let is_cut = groups.iter().chain([&open]).any(|group| group.len() > RULES_MAX);
    let has = |outcome| rules.iter().any(|rule| rule.outcome == outcome);
    let notes = [
        (
            has(AlertOutcome::FiredWithoutFault),
            "An alert that also fires in a run without the faults and releases, on identical traffic, is not a detection.",
        ),
        (
            has(AlertOutcome::NotApplicable),
            "An alert on the absence of something that is not simulated is not applicable.",
        ),
        (is_cut, "The tables are truncated; alert_rules.csv has all rules."),
    ];
    let notes: Vec<&str> = notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note).collect();
    html! {
        @if open.is_empty() { p { (caption) "." } } @else { (table(&caption, &columns(open))) }
        @for group in groups {
            details {
                summary { (format::count(group.len() as f64)) " " (label(group[0].outcome)) }
                (table("", &columns(group)))
            }
        }
        (parts::note(&notes.join(" ")))
    }
}

fn columns(rules: &[AlertRule]) -> Vec<Column> {
    let cells = |cell_text: &dyn Fn(&AlertRule) -> String| {
        let cells = rules.iter().take(RULES_MAX).map(cell_text);
        cells.map(|cell| if cell.is_empty() { format::MISSING.to_owned() } else { cell }).collect::<Vec<_>>()
    };
    let columns = [
        Column::names("alert", cells(&|rule| rule.alert.clone())),
        Column::text("severity", cells(&|rule| rule.severity.clone())),
        Column::verdicts("outcome", cells(&|rule| label(rule.outcome).to_owned())),
        Column::numbers("fired at", cells(&|rule| rule.fired_s.map(format::clock).unwrap_or_default())),
        Column::long_text("reason", cells(&|rule| rule.reason.clone())),
    ];
    columns.into_iter().filter(Column::has_content).collect()
}
