//! The Resilience scorecard section: each principle with its result, finding and recommendation.

use sim_core::results::{Results, Score};

use super::table::{Column, table};
use crate::{check_descriptions, format};

pub(super) fn section(page: &mut String, results: &Results) {
    if results.scorecard.is_empty() {
        return;
    }
    page.push_str("<section aria-labelledby=\"scorecard\">\n<h2 id=\"scorecard\">Resilience scorecard</h2>\n");
    page.extend(check_descriptions::resilience_score(results).map(|score| format!("<p>{score}.</p>\n")));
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
    table(page, "Results of two-minute experiments, each with a different disruption", &columns);
    page.push_str("</section>\n");
}
