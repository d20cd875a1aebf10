//! Formats the resilience scorecard: each principle's result (such as PASS), the finding, and the suggested change.

use sim_core::results::{Mark, Results};

use super::{BOLD, DIM, GAP, GREEN, Pen, RED, YELLOW, cut, display_width, indented, wrapped};
use crate::{check_descriptions, format};

/// Formats the SCORECARD section, with one or more lines per resilience principle. Empty if the run has no scorecard.
pub(super) fn section(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let marks = results.scorecard.iter().map(|score| check_descriptions::mark(score.mark).len()).max().unwrap_or(0);
    let names = results.scorecard.iter().map(|score| display_width(&score.principle)).max().unwrap_or(0);
    let indent = marks + names + 3 * GAP;
    let mut lines = Vec::from_iter((marks > 0).then(|| pen.paint(BOLD, "SCORECARD")));
    for score in &results.scorecard {
        let code = match score.mark {
            Mark::Kept => GREEN,
            Mark::InPart => YELLOW,
            Mark::Not => RED,
            Mark::Void | Mark::Unmeasured => DIM,
        };
        let mark = pen.paint(code, &format!("{:marks$}", check_descriptions::mark(score.mark)));
        let principle = cut(&format::capitalised(&score.principle), width - marks - 2 * GAP);
        // Put the finding on the same line as the resilience principle's name if the terminal is wide enough, and
        // otherwise below it.
        if 2 * indent <= width {
            let mut finding = wrapped(&score.finding, width - indent).into_iter();
            lines.push(format!("  {mark}  {principle:names$}  {}", finding.next().unwrap_or_default()));
            lines.extend(finding.map(|line| format!("{:indent$}{line}", "")));
        } else {
            lines.push(format!("  {mark}  {principle}"));
            lines.extend(indented(&score.finding, 2 * GAP, width));
        }
        if !score.advice.is_empty() {
            let advice = indented(&format!("Try: {}", score.advice), 2 * GAP, width);
            lines.extend(advice.iter().map(|line| pen.paint(DIM, line)));
        }
    }
    lines.extend(check_descriptions::resilience_score(results).iter().flat_map(|score| indented(score, GAP, width)));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    #[test]
    fn each_principle_shows_its_result_finding_and_advice() {
        let lines = |width| section(&run_fixtures::scored(), width, Pen { color: false }).join("\n");
        insta::assert_snapshot!(lines(80), @r#"
        SCORECARD
          PASS     Bulkhead      with payment frozen, 0 % of <visitors> are served
                                 badly, who do not need it
          PARTIAL  Retry budget  payment gets 1.4 times the calls
            Try: --set 'shop.budget=Share("20%")'
          N/A      Fallback      no service is missed
          Resilience score: 75% (1 passed, 1 partial)
        "#);
    }
}
