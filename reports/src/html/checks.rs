//! The Checks section: each `expect` entry with its result and observed value, and the other conditions of a pass.

use maud::{Markup, html};
use sim_core::condition::Condition;
use sim_core::results::{Check, Results};

use super::table::{Column, table};
use crate::verdict::counted_conditions;
use crate::{check_descriptions, format};

pub(super) fn section(results: &Results) -> Markup {
    let conditions = counted_conditions(results);
    let cells = |text: fn(&Condition) -> String| conditions.iter().map(text).collect::<Vec<_>>();
    let columns = [
        Column::verdicts("result", cells(|condition| condition.verdict.label().to_owned())),
        Column::long_text("finding", cells(Condition::describe)),
    ];
    html! {
        @if !results.checks.is_empty() { (checks(results)) }
        @if !conditions.is_empty() { (table("Other conditions of a pass", &columns)) }
    }
}

fn checks(results: &Results) -> Markup {
    let cells = |cell_text: &dyn Fn(&Check) -> String| results.checks.iter().map(cell_text).collect::<Vec<_>>();
    let mut columns = vec![
        Column::names("check", cells(&check_descriptions::name)),
        Column::verdicts("result", cells(&|check| check.verdict.label().to_owned())),
        Column::text("expected", cells(&|check| check_descriptions::target(check).to_owned())),
        Column::text("time window", cells(&|check| check.during.clone())),
        Column::numbers("observed", cells(&|check| check_descriptions::observed(results, check, true))),
        Column::long_text(
            "reason",
            cells(&|check| match check.reason.is_empty() {
                true => format::MISSING.to_owned(),
                false => check.reason.clone(),
            }),
        ),
    ];
    columns.retain(Column::has_content);
    table("Expected and observed values", &columns)
}
