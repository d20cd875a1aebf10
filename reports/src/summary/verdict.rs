//! States the verdict of a run in a few words.

use sim_core::condition::{Condition, ConditionKind, is_judged};
use sim_core::results::{Results, Verdict};

use super::requests;
use crate::verdict::{counted_conditions, label};
use crate::{check_descriptions, format, summary};

/// The verdict, followed by anything that makes it doubtful.
pub(crate) fn text(results: &Results) -> String {
    let mut text = verdict_text(results);
    if summary::is_incomplete(results) {
        text = match results.verdict() {
            Verdict::Fail => format!("{text}; {}", summary::INCOMPLETE),
            _ => "INCOMPLETE (the run was stopped early)".to_owned(),
        };
    }
    let doubts =
        check_descriptions::miss_count(results).into_iter().chain(summary::unreliable(results).map(str::to_owned));
    doubts.fold(text, |text, doubt| format!("{text}; {doubt}"))
}

/// The verdict in words: "FAILED (2 of 3 checks passed)", or "FAILED (unrecovered incident)" if only a condition
/// failed.
///
/// Unless the run failed, the text also names any incidents, data loss or backlog, so that a pass cannot hide them.
fn verdict_text(results: &Results) -> String {
    let verdict = results.verdict();
    let conditions = counted_conditions(results);
    let problems = summary::problems(results);
    let problems = format::list(&problems, problems.len());
    let with = if problems.is_empty() { String::new() } else { format!(", with {problems}") };
    let deciding = conditions.iter().find(|condition| condition.verdict == verdict);
    let because = match (results.checked(verdict), deciding) {
        (0, Some(_)) if verdict == Verdict::Pass => "steady state".to_owned(),
        (0, Some(condition)) if is_in_title(results, condition) => check_descriptions::totals(results),
        (0, Some(condition)) => label(condition).to_owned(),
        _ => format!("{} of {} checks passed", results.checked(Verdict::Pass), results.checks.len()),
    };
    if verdict == Verdict::Fail {
        format!("FAILED ({because})")
    } else if verdict == Verdict::Pass {
        format!("PASSED ({because}){with}")
    } else if is_judged(&results.checks, &conditions) {
        format!("INCONCLUSIVE ({because}){with}")
    } else if !problems.is_empty() {
        format!("DEGRADED ({problems}; no checks)")
    } else {
        let errors = requests::error_rate(results).filter(|rate| *rate > 0.0);
        let errors = errors.map_or_else(String::new, |rate| format!("{} error rate; ", format::percent(rate)));
        // Mention slow requests in the verdict, because they may not appear as an incident. Incident detection ignores
        // slowness that lasts the whole run, since it may be intended.
        let slow = requests::slow(results)
            .map(|share| format!("{} slower than {}; ", format::percent(share), format::duration(results.limit_s)));
        format!("NO INCIDENTS ({errors}{}no checks)", slow.unwrap_or_default())
    }
}

/// Whether [`text`] appends `condition` to the verdict, after the totals of the checks.
fn is_in_title(results: &Results, condition: &Condition) -> bool {
    let is_missed = condition.kind == ConditionKind::NoEffect && check_descriptions::miss_count(results).is_some();
    !results.checks.is_empty() && (is_missed || condition.kind == ConditionKind::Calibration)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    fn text(results: &Results) -> String {
        verdict_text(results)
    }

    #[test]
    fn the_worst_check_decides_the_verdict() {
        let mut results = run_fixtures::checked();
        assert_eq!(text(&results), "FAILED (2 of 4 checks passed)");
        results.checks.remove(1);
        assert_eq!(text(&results), "INCONCLUSIVE (2 of 3 checks passed), with 1 incident");
        results.checks.remove(1);
        assert_eq!(text(&results), "PASSED (2 of 2 checks passed), with 1 incident");
        let mut failed = results.clone();
        failed.conditions = vec![Condition::new(ConditionKind::Abort, "", Verdict::Fail, String::new(), String::new())];
        assert_eq!(text(&failed), "FAILED (aborted by the guard)");
        results.troubles.clear();
        assert_eq!(text(&results), "PASSED (2 of 2 checks passed)");
    }

    #[test]
    fn run_without_checks_is_labelled_no_incidents_or_degraded_instead_of_passed() {
        assert_eq!(text(&run_fixtures::quiet()), "NO INCIDENTS (no checks)");
        let errors = Results { troubles: Vec::new(), ..run_fixtures::outage() };
        assert_eq!(text(&errors), "NO INCIDENTS (2.70% error rate; no checks)");
        assert_eq!(text(&run_fixtures::explained()), "DEGRADED (1 incident and data loss; no checks)");
        let mut backlog = run_fixtures::quiet();
        backlog.figures[0].value *= 2.0;
        assert_eq!(text(&backlog), "DEGRADED (backlog; no checks)");
    }
}
