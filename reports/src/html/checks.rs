//! The Checks section: each `expect` entry with its result and observed value, and the other conditions of a pass.

use sim_core::condition::Condition;
use sim_core::results::{Check, Results};

use super::table::{Column, table};
use crate::verdict::counted_conditions;
use crate::{check_descriptions, format};

pub(super) fn section(page: &mut String, results: &Results) {
    let conditions = counted_conditions(results);
    if results.checks.is_empty() && conditions.is_empty() {
        return;
    }
    page.push_str("<section aria-labelledby=\"checks\">\n<h2 id=\"checks\">Checks</h2>\n");
    if !results.checks.is_empty() {
        checks(page, results);
    }
    if !conditions.is_empty() {
        let cells = |text: fn(&Condition) -> String| conditions.iter().map(text).collect::<Vec<_>>();
        let columns = [
            Column::verdicts("result", cells(|condition| condition.verdict.label().to_owned())),
            Column::long_text("finding", cells(Condition::describe)),
        ];
        table(page, "Other conditions of a pass", &columns);
    }
    page.push_str("</section>\n");
}

fn checks(page: &mut String, results: &Results) {
    let cells = |cell_text: &dyn Fn(&Check) -> String| results.checks.iter().map(cell_text).collect::<Vec<_>>();
    let mut columns = vec![
        Column::names("check", cells(&check_descriptions::name)),
        // The result is the second column, so that it is visible on a phone.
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
    table(page, "Expected and observed values", &columns);
}
