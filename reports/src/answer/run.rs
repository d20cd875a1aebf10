//! The answer of a run.

use std::collections::BTreeMap;

use sim_core::condition::{self, ConditionKind};
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::{Check, Results, Verdict};

use super::Answer;
use crate::summary::root_cause::{self, EFFECT, Explained};
use crate::summary::{self, incident, requests};
use crate::verdict::counted_conditions;
use crate::{check_descriptions, format, journeys};

/// The maximum number of checks among the numbers, and of facts about the worst incident.
const CHECKS_MAX: usize = 2;
const FACTS_MAX: usize = 4;

/// Answers for `results`. `scenario` names their scenario in a command, with its options.
pub(crate) fn of_run(results: &Results, scenario: &str) -> Answer {
    let mut answer = Answer::new(summary::colour(results), &summary::verdict::text(results), &headline(results));
    reasons(&mut answer, results);
    numbers(&mut answer, results);
    let (text, arguments) = next_step(results);
    let command = arguments.map(|(subcommand, option)| format!("gameday {subcommand} {scenario}{option}"));
    answer.next(&text, &command.unwrap_or_default());
    answer
}

fn is_judged(results: &Results) -> bool {
    condition::is_judged(&results.checks, &results.conditions())
}

/// The check or condition that decides the verdict. Without any, what happened to the requests.
fn headline(results: &Results) -> String {
    let verdict = results.verdict();
    let check = results.checks.iter().find(|check| check.verdict == verdict);
    let condition = counted_conditions(results).into_iter().find(|own| own.verdict == verdict);
    let incident = incident::incidents(results).into_iter().next().map(|own| own.impact);
    match (verdict, check, condition, incident) {
        (_, _, _, Some(impact)) if !is_judged(results) => format!("Incident: {impact}."),
        (.., None) if !is_judged(results) => requests::sentence(results),
        (Verdict::Pass, ..)
            if results.troubles.iter().all(|incident| incident.to_s.is_some() && !incident.harm().is_permanent()) =>
        {
            let harm = incident::incidents(results)
                .first()
                .map(|worst| format!(", but there was an incident: {}", worst.impact));
            format!("{}{}.", survived(results), harm.unwrap_or_default())
        }
        (Verdict::Pass, _, _, incident) => {
            let passed = match results.checks.len() {
                0 => "The steady state held".to_owned(),
                _ => format::capitalised(&check_descriptions::totals(results)),
            };
            incident.map_or(format!("{passed}."), |impact| format!("{passed}, but there was an incident: {impact}."))
        }
        (Verdict::Fail, Some(check), ..) => format!("{}.", check_descriptions::describe(results, check, false)),
        (_, Some(check), ..) => format!("Not decided: {}.", check_descriptions::describe(results, check, true)),
        (_, _, Some(condition), _) => format!("{}.", format::capitalised(&condition.message)),
        _ => requests::sentence(results),
    }
}

/// What a run that passes has been through, without a final full stop.
fn survived(results: &Results) -> String {
    let mut events = Vec::new();
    let faults = Vec::from_iter(results.logs.faults.iter().map(|injection| &injection.fault));
    let actions = Vec::from_iter(results.logs.actions.iter().map(|action| &action.action));
    for (names, kind) in [(faults, "fault"), (actions, "action")] {
        let mut counts = BTreeMap::<&str, u32>::new();
        for name in names {
            *counts.entry(name).or_default() += 1;
        }
        for (name, count) in counts {
            let times = if count > 1 { format!(" ({} times)", format::count(f64::from(count))) } else { String::new() };
            events.push(format!("the {kind} {name}{times}"));
        }
    }
    for value in results.of_kind("release").filter(|value| value.metric.name == metric::ROLLED_BACK) {
        let fate = if value.value == 1.0 { " (rolled back)" } else { "" };
        events.push(format!("the release {}{fate}", value.metric.subject));
    }

    if events.is_empty() && results.sample().replications > results.replications {
        return format!("The system met its targets in {} replications", results.sample().replications);
    }
    if events.is_empty() {
        let requests = format::plural(requests::total(results), "request");
        return format!("The system met its targets for {requests}, without any fault");
    }
    format!("The system survived {}", format::list(&events, FACTS_MAX))
}

fn reasons(answer: &mut Answer, results: &Results) {
    let verdict = results.verdict();
    // In a single replication, an incident says more about a failure than the rule by which the check failed.
    let is_explained = verdict == Verdict::Fail && !results.troubles.is_empty() && results.sample().replications == 1;
    if let Some(check) =
        results.checks.iter().find(|own| !is_explained && own.verdict == verdict && !own.reason.is_empty())
    {
        answer.reason("Reason", &check.reason);
    }
    // The headline names the failed check. The incident below says if it did not recover.
    let failed = counted_conditions(results).into_iter().filter(|_| results.checked(Verdict::Fail) > 0);
    let mut failed = failed.filter(|own| own.verdict == Verdict::Fail && own.kind != ConditionKind::Unrecovered);
    failed.next().iter().for_each(|own| answer.reason("Also failed", &own.message));
    if let Some((_, causes)) = root_cause::of_checks(results).into_iter().next() {
        for (label, text) in causes.into_iter().take(2).map(Explained::in_sentences) {
            answer.reason(label, &text);
        }
    }
    if let Some(worst) = incident::incidents(results).into_iter().next() {
        let label = if results.troubles.len() > 1 { "Worst incident" } else { "Incident" };
        let label = match results.sample().replications {
            1 => label.to_owned(),
            _ => format!("{label} in {}", summary::sample::name(results)),
        };
        answer.reason(&label, &format!("{}: {}", worst.period, worst.impact));
        let trigger = worst
            .context
            .into_iter()
            .filter(|(label, _)| ["Trigger", incident::PRECEDED_BY, "Began before"].contains(label));
        let mut causes: Vec<_> = worst.causes.into_iter().map(Explained::in_sentences).collect();
        causes.order_by_key(|(label, _)| *label == EFFECT);
        trigger.take(1).chain(causes).take(FACTS_MAX).for_each(|(label, text)| answer.reason(label, &text));
    }
    summary::first_causes(results).iter().for_each(|text| answer.reason("Cause", text));
    if is_judged(results) && (verdict == Verdict::Pass || results.troubles.is_empty()) {
        let described = summary::sample::described(results).unwrap_or_default();
        answer.reason("Sample", format!("{}. {described}", summary::sample::text(results)).trim_end());
    }
    if let Some((label, text)) = summary::warnings(results).first() {
        answer.reason(label, text);
    }
}

fn numbers(answer: &mut Answer, results: &Results) {
    if let Some(worst) = results.troubles.first().filter(|worst| worst.harm() != Harm::Requests) {
        let label = format::capitalised(&worst.harm().label());
        answer.number(
            &label,
            &format::count(worst.size() as f64),
            &format!("{} in {}", worst.harm().unit(), worst.subject),
        );
    }
    let mut checks: Vec<&Check> = results.checks.iter().filter(|check| check.value.is_some()).collect();
    checks.order_by_key(|check| (check.verdict == Verdict::Pass, check.verdict != Verdict::Fail));
    for check in checks.into_iter().take(CHECKS_MAX) {
        let note = format!("{} (target: {})", check.verdict.label(), check_descriptions::target(check));
        answer.number(&check_descriptions::name(check), &check_descriptions::observed(results, check, false), &note);
    }
    if let Some(worst) = journeys::losses(results).max_by(|first, second| first.value.total_cmp(&second.value)) {
        let [count, value] = [metric::journey::LOST, metric::journey::VALUE_LOST]
            .map(|name| journeys::total(results, &worst.metric.subject, name));
        answer.number("Lost journeys", &count, &format!("of {}, with a value of {value}", worst.metric.subject));
    }
    let is_shown = answer.numbers.iter().any(|own| own.label == "error_rate");
    if let Some(rate) = requests::error_rate(results).filter(|_| !is_shown) {
        let all = format!("of {}", format::plural(requests::total(results), "request"));
        answer.number("Error rate", &format::percent(rate), &all);
    }
    if let Some(p99) = results.figure("run", "", metric::LATENCY_P99).filter(|p99| p99.value.is_finite()) {
        answer.number("p99 latency", &format::milliseconds(p99.value), "of successful requests");
    }
}

/// A sentence, and the subcommand with any further option.
fn next_step(results: &Results) -> (String, Option<(&'static str, &'static str)>) {
    let step = |text: &str, subcommand, option| (text.to_owned(), Some((subcommand, option)));
    let conditions = counted_conditions(results);
    let open = conditions.iter().find(|own| own.verdict == Verdict::Inconclusive && !own.help.is_empty());
    let is_undecided = |check: &Check| check.verdict == Verdict::Inconclusive && check.value.is_some();
    let has_problems = !summary::problems(results).is_empty();
    match (results.verdict(), open) {
        _ if summary::is_incomplete(results) => step("Run the scenario to its end:", "run", ""),
        (Verdict::Fail, _) => step("Find the change that fixes it:", "advise", ""),
        (Verdict::Inconclusive, Some(own)) if own.kind == ConditionKind::NoEffect => {
            (format!("Correct the timing or the settings of {}: {}.", own.subject, own.help), None)
        }
        (Verdict::Inconclusive, Some(condition)) if condition.kind == ConditionKind::Chance => {
            step("Add replications until the fault has hit everything that it can:", "run", " --reps auto")
        }
        (Verdict::Inconclusive, Some(condition)) => (format!("{}.", format::capitalised(&condition.help)), None),
        _ if results.checks.iter().any(is_undecided) => {
            step("Add replications until the verdict is clear:", "run", " --reps auto")
        }
        (Verdict::Inconclusive, _) if is_judged(results) => {
            ("Give each check something to measure, or remove it from `expect`.".to_owned(), None)
        }
        (Verdict::Pass, _) if has_problems => step(
            "If this harm is not acceptable, add a check for it to `expect`. To find a change that prevents it:",
            "advise",
            "",
        ),
        _ if has_problems => {
            step("Add an SLO to `expect`, so that the run can pass or fail. To find a fix:", "advise", "")
        }
        (Verdict::Inconclusive, _) => ("Add an SLO to `expect`, so that the run can pass or fail.".to_owned(), None),
        _ => step("Nothing needs a fix. Search for faults that the system does not survive:", "search", ""),
    }
}
