//! The HTML report of a fault search.

use crate::{Goal, ScheduledFault};
use reports::answer::{Answer, PRECEDED_BY, worst_incident_facts};
use reports::html::SearchPage;
use sim_core::results::Verdict;

use super::{SearchReport, format_measured};

/// The width of the description of the outcome, in columns.
const WIDTH: usize = 140;

/// The page. `command` repeats the search, and `scenario` is its file with its overrides, as in a command.
pub fn page(report: &SearchReport<'_>, command: &str, scenario: &str) -> String {
    let SearchReport { subject, outcome, scope, analysis, .. } = report;
    let verdict = outcome.verdict(scope);
    let missed = outcome.missed.iter().map(|own| (own.goal.words(), Verdict::Fail, "violated without faults"));
    let result = |goal: &Goal| match &outcome.finding {
        Some(finding) if finding.goal.words() == goal.words() => (goal.words(), Verdict::Fail, "violated"),
        _ if verdict == Verdict::Pass => (goal.words(), Verdict::Pass, "met"),
        _ => (goal.words(), Verdict::Inconclusive, "undecided"),
    };
    let page = SearchPage {
        scenario: &subject.given.scenario.name,
        run: analysis.results.as_ref(),
        goals: missed.chain(subject.goals.iter().map(result)).collect(),
        outcome: report.describe_outcome(WIDTH),
        timeline: &analysis.timeline,
        remarks: report.remarks(),
        command,
    };
    reports::html::search(&answer(report, scenario), &page)
}

fn answer(report: &SearchReport<'_>, scenario: &str) -> Answer {
    let SearchReport { outcome, scope, analysis, file, .. } = report;
    let verdict = outcome.verdict(scope);
    let faults = |schedule: &[ScheduledFault]| Vec::from_iter(schedule.iter().map(ScheduledFault::written)).join(", ");
    let mut answer = match (&outcome.finding, outcome.missed.first()) {
        (Some(finding), _) => {
            let mut answer = Answer::of(verdict, &format!("Faults violate a goal: {}.", finding.goal.words()));
            answer.reason("Faults", &faults(&finding.schedule));
            for (label, text) in analysis.results.iter().flat_map(worst_incident_facts) {
                if label != PRECEDED_BY {
                    answer.reason(label, &text);
                }
            }
            let goal = format!("goal: {}", finding.goal.words());
            answer.number("With the faults", &format_measured(&finding.with[0]), &goal);
            answer.number("Without them", &format_measured(&finding.without[0]), &goal);
            let command = file.as_ref().map(|file| format!("gameday advise {file}")).unwrap_or_default();
            answer.next(
                "Keep this file as a regression test. To find a fix, run this in the folder of this report:",
                &command,
            );
            answer
        }
        (None, Some(missed)) => {
            let mut answer =
                Answer::of(verdict, &format!("A goal is violated without any fault: {}.", missed.goal.words()));
            answer.number("Without faults", &format_measured(&missed.calm), "");
            answer.next("Fix that first:", &format!("gameday advise {scenario}"));
            answer
        }
        (None, None) if verdict == Verdict::Pass => {
            let mut answer = Answer::of(verdict, "No tested fault violates a goal.");
            answer.next("Nothing needs a fix. More runs (--runs) test rarer combinations of faults.", "");
            answer
        }
        (None, None) if scope.has_lost_data() => {
            let mut answer = Answer::of(verdict, "Data was lost, although no goal was violated.");
            for harm in scope.other_harm.keys() {
                answer.reason("Harm that no goal covers", &harm.label());
            }
            for gap in &scope.gaps {
                answer.reason(if gap.verdict == Verdict::Fail { "Failed" } else { "Undecided" }, &gap.describe());
            }
            answer.next("Add a goal for that harm, or accept it in the scenario's `allow`.", "");
            answer
        }
        (None, None) => {
            let is_untried = outcome.tried.is_empty();
            let headline = if is_untried {
                report.untried()
            } else {
                "No violation was confirmed, but the search is not conclusive."
            };
            let mut answer = Answer::of(verdict, headline);
            scope.gaps.iter().for_each(|gap| answer.reason("Undecided", &gap.describe()));
            if outcome.doubtful + outcome.unjudged > 0 {
                let counts =
                    format!("{} unconfirmed, and {} that could not be evaluated", outcome.doubtful, outcome.unjudged);
                answer.reason("Open schedules", &counts);
            }
            answer.next("Resolve what is undecided, or search again with more runs (--runs, --budget).", "");
            answer
        }
    };
    if let Some((schedule, goal, measured)) = outcome.closest.as_ref().filter(|_| outcome.finding.is_none()) {
        answer.reason("Closest to a violation", &format!("{}, for {}", faults(schedule), goal.words()));
        answer.number("Closest value", &format_measured(measured), "");
    }
    answer.number(
        "Fault schedules",
        &outcome.tried.values().sum::<u64>().to_string(),
        &format!("in {} runs", outcome.runs),
    );
    answer
}
