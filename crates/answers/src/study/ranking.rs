//! Gathers what the first screen of a study shows: its verdicts, and the strategies in which its configurations differ.

use gameday_analysis::assessment::Assessment;
use gameday_studies::study::{Contrast, Plan, StudyAssessment};
use reports::Constraint;
use reports::ranking::Ranking;
use sim_core::condition::ConditionKind;
use sim_core::results::Verdict;
use sim_core::study::StudyResults;

/// Ranks the `results` of `plan`. A search has no `contrast`, because it does not keep its samples.
pub fn rank(plan: &Plan, results: &StudyResults, assessed: &StudyAssessment, contrast: Option<Contrast>) -> Ranking {
    let mut ranking = Ranking::new(contrast.as_ref().map_or(results, |contrast| &contrast.results));
    ranking.measured = results.metrics.len();
    ranking.keeps_winner = contrast.is_none();
    if let Some(contrast) = contrast {
        ranking.has_unequal_demands = contrast.has_unequal_demands;
        ranking.groups = contrast.groups;
        ranking.drawbacks.push(("A version without defects can be rolled back", contrast.rejects_good_release));
        ranking.slo = contrast.slo;
        ranking.series = contrast.series;
    }

    let does_not_recover = |point: &usize| {
        let mut objections = assessed.points[*point].iter().flat_map(Assessment::objections);
        objections
            .any(|(condition, ..)| condition.kind == ConditionKind::Unrecovered && condition.verdict != Verdict::Pass)
    };
    let unrecovered = (0..assessed.points.len()).filter(does_not_recover).collect();
    ranking.drawbacks.push(("In some replications, an incident lasts to the end", unrecovered));

    for limit in &plan.limits {
        if let Some(metric) = results.metrics.iter().position(|metric| *metric == limit.metric) {
            ranking.constraints.push(Constraint::new(&limit.text, metric, limit.value));
        }
    }

    ranking.measured_s = assessed.points.iter().flatten().map(|assessment| assessment.measured_s).collect();

    // Without checks, limits and broken conditions, every configuration is inconclusive, which is not worth showing.
    if plan.limits.is_empty() && !assessed.points.iter().flatten().any(Assessment::is_judged) {
        return ranking;
    }

    for (assessment, misses_limit) in assessed.points.iter().zip(&assessed.misses_limits) {
        let verdict = assessment.as_ref().filter(|assessment| assessment.is_judged()).map(Assessment::verdict);
        ranking.verdicts.push(if *misses_limit { Some(Verdict::Fail) } else { verdict });
        ranking.reasons.push(assessment.as_ref().and_then(|assessment| {
            reports::verdict::reasons(&assessment.check_results(), assessment.conditions()).into_iter().next()
        }));
        // A run that could not finish has no checks, and is not close to a pass.
        let finished =
            assessment.as_ref().filter(|assessment| !assessment.checks().is_empty() || assessment.is_eligible());
        ranking.margins.push(finished.map_or(f64::MIN, Assessment::margin));
    }
    ranking
}
