//! The Resilience scorecard section: each principle with its result, finding and recommendation.

use maud::{Markup, html};
use sim_core::results::{Results, Score};

use super::table::{Column, table};
use crate::{check_descriptions, format};

pub(super) fn section(results: &Results) -> Markup {
    if results.scorecard.is_empty() {
        return Markup::default();
    }
    let cells = |cell_text: &dyn Fn(&Score) -> String| results.scorecard.iter().map(cell_text).collect::<Vec<_>>();
    let columns = [
        Column::names("principle", cells(&|score| score.principle.clone())),
        Column::verdicts("result", cells(&|score| check_descriptions::mark(score.mark).to_lowercase())),
        Column::long_text("finding", cells(&|score| score.finding.clone())),
        Column::long_text(
            "recommendation",
            cells(&|score| match score.advice.is_empty() {
                true => format::MISSING.to_owned(),
                false => score.advice.clone(),
            }),
        ),
    ];
    html! {
        @if let Some(score) = check_descriptions::resilience_score(results) { p { (score) "." } }
        (table("Results of two-minute experiments, each with a different disruption", &columns))
    }
}
