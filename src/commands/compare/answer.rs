//! The first screen of the report of `gameday compare`.

use gameday_experiments::study::gate::Change;
use reports::answer::Answer;
use sim_core::results::Verdict;
use sim_core::study::{self, StudyResults};

use super::gate::Gate;

/// The maximum number of further findings below the headline.
const FINDINGS_MAX: usize = 2;

/// Answers for a comparison with this `verdict`. `worse` describes the metrics that count against it.
pub(super) fn answer(results: &StudyResults, gate: &Gate, (verdict, worse): (Verdict, &[String])) -> Answer {
    let [regressions, doubts] = [Change::Regression, Change::Inconclusive].map(|change| gate.with(change));
    let mut findings = regressions.into_iter().chain(worse.iter().map(String::as_str)).chain(doubts);
    let ranking = reports::study_headline(results);
    let headline = findings.next().map_or(ranking.clone(), |first| format!("{first}."));
    let label = match verdict {
        Verdict::Fail => "Regression",
        Verdict::Inconclusive => "Inconclusive",
        Verdict::Pass => "No regression",
    };
    let mut answer = Answer::new(verdict, label, &headline);
    findings.take(FINDINGS_MAX).for_each(|text| answer.reason("Also", text));
    let tolerated =
        results.comparisons.iter().find(|own| verdict == Verdict::Pass && own.verdict == study::Verdict::Worse);
    tolerated
        .iter()
        .for_each(|own| answer.reason("Worse, but within the limit", &reports::describe_regression(results, own)));
    gate.with(Change::Improved).iter().take(FINDINGS_MAX).for_each(|text| answer.reason("Improved", text));
    gate.warning().iter().for_each(|text| answer.reason("Warning", text));
    for (label, own) in [("Worse", study::Verdict::Worse), ("Better", study::Verdict::Better)] {
        let count = results.comparisons.iter().filter(|comparison| comparison.verdict == own).count();
        answer.number(label, &count.to_string(), &format!("of {} compared metrics", results.comparisons.len()));
    }
    answer.next(
        match verdict {
            Verdict::Fail => "Keep the baseline, or run the worse variant with `gameday run` to see the root cause.",
            Verdict::Inconclusive if !worse.is_empty() => "Say how much worse is acceptable with --fail-on-regression.",
            Verdict::Inconclusive => {
                "Resolve what the headline names, or compare again with more replications (--reps)."
            }
            Verdict::Pass if tolerated.is_some() => {
                "Decide whether that is acceptable, and set the limit with --fail-on-regression."
            }
            Verdict::Pass if gate.warning().is_some() => "Resolve the warning before you rely on this comparison.",
            Verdict::Pass => "Nothing that was compared got worse, so the change can go ahead.",
        },
        "",
    );
    answer
}
