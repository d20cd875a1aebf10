//! The first screen of the report of `gameday compare`.

use gameday_studies::study::gate::Change;
use reports::answer::Answer;
use reports::ranking::Ranking;
use sim_core::results::Verdict;
use sim_core::study;

use super::gate::Gate;

/// The maximum number of further findings below the headline.
const FINDINGS_MAX: usize = 2;

/// Answers for a choice among several alternatives, with the verdict of the best.
pub fn choice(ranking: &Ranking, gate: &Gate) -> Answer {
    let verdict = ranking.choice().and_then(|point| *ranking.verdicts.get(point)?);
    let (verdict, label) = match verdict {
        Some(Verdict::Pass) => (Verdict::Pass, "Passed with the best choice"),
        Some(verdict) => (verdict, "Ranked, but the best is not shown to pass"),
        None => (Verdict::Inconclusive, "Inconclusive: ranked, but there are no checks"),
    };

    let mut answer = Answer::new(verdict, label, &ranking.headline());
    for text in gate.with(Change::Regression).into_iter().take(FINDINGS_MAX) {
        answer.reason("Regression", text);
    }
    if let Some(text) = gate.warning() {
        answer.reason("Warning", text);
    }
    answer.next("To judge the change alone, compare only the baseline and your choice.", "");
    answer
}

/// Answers for a comparison with this `verdict`. `worse` describes the metrics that count against it.
pub fn answer(ranking: &Ranking, gate: &Gate, (verdict, worse): (Verdict, &[String])) -> Answer {
    let [regressions, doubts] = [Change::Regression, Change::Inconclusive].map(|change| gate.with(change));
    let worse_metrics = Vec::from_iter(worse.iter().map(String::as_str));
    let is_shared = gate.fails_already && verdict == Verdict::Inconclusive;
    let order = if is_shared { [regressions, doubts, worse_metrics] } else { [regressions, worse_metrics, doubts] };
    let mut findings = order.into_iter().flatten();
    let results = &ranking.results;
    let ranking = ranking.headline();
    let headline = findings.next().map_or(ranking.clone(), |first| match first.strip_prefix("in ") {
        Some(rest) => format!("In {rest}."),
        None => format!("{first}."),
    });
    let label = match verdict {
        Verdict::Fail => "Regression",
        Verdict::Inconclusive if gate.fails_already => "Inconclusive: it fails with and without the change",
        Verdict::Inconclusive => "Inconclusive",
        Verdict::Pass => "No regression",
    };
    let mut answer = Answer::new(verdict, label, &headline);
    findings.take(FINDINGS_MAX).for_each(|text| answer.reason("Also", text));
    gate.incident.iter().filter(|_| verdict != Verdict::Pass).for_each(|(label, text)| answer.reason(label, text));
    let tolerated =
        results.comparisons.iter().find(|own| verdict == Verdict::Pass && own.verdict == study::Verdict::Worse);
    tolerated
        .iter()
        .for_each(|own| answer.reason("Worse, but within the limit", &reports::describe_regression(results, own)));
    gate.with(Change::Improved).iter().take(FINDINGS_MAX).for_each(|text| answer.reason("Improved", text));
    gate.warning().iter().for_each(|text| answer.reason("Warning", text));
    for (label, own) in [("Worse", study::Verdict::Worse), ("Better", study::Verdict::Better)] {
        let found = Vec::from_iter(results.comparisons.iter().filter(|comparison| comparison.verdict == own));
        let name =
            if let [only] = found[..] { format!(": {}", results.metrics[only.metric].label()) } else { String::new() };
        answer.number(
            label,
            &found.len().to_string(),
            &format!("of {} compared metrics{name}", results.comparisons.len()),
        );
    }
    answer.next(
        match verdict {
            Verdict::Fail => "Keep the baseline. `gameday run` of the worse variant has the details.",
            Verdict::Inconclusive if gate.fails_already => {
                "The change is no fix. Run `gameday advise` on the baseline to find one."
            }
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
