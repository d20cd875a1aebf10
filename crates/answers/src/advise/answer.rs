//! What `gameday advise` adds to the report of its study.

use gameday_studies::study::{Recommendation, Standing};
use reports::answer::{Answer, REPLICATIONS, worst_incident_facts};
use sim_core::results::Verdict;

use super::text;
use crate::study::Addition;

/// What `advise` adds to the report of its study. `scenario` is the file and its overrides, as in a command.
pub fn addition(recommendation: &Recommendation, scenario: &str) -> Addition {
    let parts = [text::shortcomings, text::diagnosis, text::achievements, text::method];
    Addition {
        verdicts: Vec::new(),
        ranking: reports::ranking::Ranking::new(&recommendation.advice.results),
        overlaid: [0].into_iter().chain(recommendation.advice.cures.first().map(|best| best.point)).collect(),
        json: serde_json::json!({}),
        answer: ("advise", answer(recommendation, scenario)),
        sentences: parts.map(|part| part(recommendation)).concat(),
    }
}

fn answer(recommendation: &Recommendation, scenario: &str) -> Answer {
    let advice = &recommendation.advice;
    let outcome = recommendation.outcome();
    let best = advice.cures.first();
    let name = best.map(|best| &advice.results.points[best.point].label);
    let (label, headline) = match (name, outcome.verdict) {
        (Some(name), Verdict::Pass) => ("Fix found", format!("The checks pass with this change: {name}.")),
        (Some(name), _) if outcome.is_acceptable => {
            ("Inconclusive", format!("This change helps most, but is not shown to pass: {name}."))
        }
        (Some(name), _) => ("Not enough", format!("Even the best change does not pass: {name}.")),
        (None, Verdict::Inconclusive) if advice.standing == Standing::Well => {
            ("Inconclusive", "The scenario has no incident, but no check shows that it passes.".to_owned())
        }
        (None, _) if advice.standing == Standing::Well => {
            ("Nothing to fix", "The scenario needs no change.".to_owned())
        }
        (None, _) => ("Not fixed", "No safe change was found to help.".to_owned()),
    };
    let mut answer = Answer::new(outcome.verdict, label, &headline);
    text::shortcomings(recommendation).iter().skip(1).take(1).for_each(|own| answer.reason("Not met", own));
    if outcome.repeats_calls {
        answer.reason("Warning", text::REPEATS_CALLS);
    }

    let facts = worst_incident_facts(&recommendation.baseline);
    if facts.is_empty() {
        answer.reason("Baseline", text::no_incident(recommendation));
    }
    for (label, text) in facts {
        if label != REPLICATIONS {
            answer.reason(label, &text);
        }
    }

    let metric = &advice.results.metrics[advice.metric];
    let value = |point: usize| text::goal_value(metric, advice.results.points[point].estimates[advice.metric].mean);
    let (measure, _) = text::column(metric);
    answer.number("Today", &value(0), &measure);
    if let Some(best) = best {
        answer.number("With the change", &value(best.point), &measure);
        answer.number("Cost", &text::cost(best, outcome), "");
    }
    match best.filter(|_| outcome.is_acceptable) {
        Some(best) => {
            let scenario = format!("{scenario}{}", reports::shell_words::options(&best.set));
            answer.next("Run the scenario with the change, and then apply it:", &format!("gameday run {scenario}"));
        }
        None if advice.standing == Standing::Well => answer.next("To rank changes by a metric, add --goal.", ""),
        None => answer.next("Add candidates of your own with --vary, or allow more runs with --budget.", ""),
    }
    answer
}
