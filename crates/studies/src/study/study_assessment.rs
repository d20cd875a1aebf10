//! The verdict of a study: the assessment of each configuration, and of the ones that the study recommends.

use std::collections::BTreeSet;

use gameday_analysis::assessment::Assessment;
use indexmap::IndexMap;
use sim_core::results::Verdict;
use sim_core::study::{Point, StudyResults};

use super::analyse::{acceptable, meets_limits};
use super::contrast::varies_only_strategies;
use super::execute::{Sample, assessment, demands};
use super::objectives::Limit;
use super::plan::Plan;

/// The assessments of a study's configurations.
#[derive(Clone, Debug, PartialEq)]
pub struct StudyAssessment {
    /// The assessment of each configuration. `None` if an earlier release stored its runs.
    pub points: Vec<Option<Assessment>>,
    /// What decides the verdict.
    pub answer: Answer,
    /// Whether the configurations differ in their traffic, their faults or their checks.
    pub varies_demands: bool,
    /// Whether each configuration misses one of the study's limits.
    pub misses_limits: Vec<bool>,
}

/// The finding that decides the verdict of a study.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// Every configuration misses a limit or is rejected by its assessment.
    NoneAcceptable,
    /// Neither this point nor any of its alternatives is acceptable, but other configurations are.
    GroupUnacceptable(usize),
    /// Neither this point nor the alternatives that were run are acceptable, but the study left some out.
    AlternativesUntried(usize),
    /// A search chose this point among candidates with different traffic, faults or checks.
    UnequalDemands(usize),
    /// The confidence interval of this recommended point includes the limit with this text.
    NearLimit(usize, String),
    /// This is the recommended point with the worst verdict.
    Recommended(usize),
}

impl StudyAssessment {
    /// Assesses a sweep whose `samples` gave these `results`.
    pub fn new(plan: &Plan, samples: &[Vec<Sample>], results: &StudyResults) -> StudyAssessment {
        let points: Vec<_> = samples.iter().map(|samples| assessment(samples)).collect();
        let demands = Vec::from_iter(samples.iter().map(|samples| demands(samples)));
        let mut groups = alternatives(plan, results, &demands);
        if varies_only_strategies(results, samples) {
            groups = vec![groups.concat()];
        }
        // A pass names the choice of the first group, which should face the hardest demands and not the lightest.
        groups.sort_by_key(|group| group.iter().filter(|point| passes(&points[**point])).count());
        let all = Vec::from_iter(0..points.len());
        let is_whole_grid = is_grid(results, &all, &Vec::from_iter(0..results.factors.len()));
        let is_choice = |factor: &usize| groups.iter().any(|group| varies_in(results, group, *factor));
        let choices = Vec::from_iter((0..results.factors.len()).filter(is_choice));
        let is_complete = |group: &[usize]| is_whole_grid || !choices.is_empty() && is_grid(results, group, &choices);
        let choose = |group: &Vec<usize>| {
            let winners = results.winners.iter().map(|winner| winner.best).filter(|best| group.contains(best));
            let mut candidates = Vec::from_iter(winners);
            if candidates.is_empty() {
                candidates = acceptable(plan, &results.points, group, &|point| points[point].as_ref());
            }
            let passing = candidates.iter().copied().find(|point| passes(&points[*point]));
            let last = group[group.len() - 1];
            match passing.or(candidates.first().copied()) {
                Some(point) => Answer::Recommended(point),
                None if is_complete(group) => Answer::GroupUnacceptable(last),
                None => Answer::AlternativesUntried(last),
            }
        };
        let answers = Vec::from_iter(groups.iter().map(choose));
        StudyAssessment::of_answers(plan, points, results, varies_demands(samples), &answers)
    }

    /// Combines the `answers` of all groups of alternatives. The worst one decides.
    fn of_answers(
        plan: &Plan,
        points: Vec<Option<Assessment>>,
        results: &StudyResults,
        varies_demands: bool,
        answers: &[Answer],
    ) -> StudyAssessment {
        let chosen = || {
            answers.iter().filter_map(|answer| match answer {
                Answer::Recommended(point) => Some(*point),
                _ => None,
            })
        };
        let unacceptable = answers.iter().find(|answer| matches!(answer, Answer::GroupUnacceptable(_)));
        let untried = answers.iter().find(|answer| matches!(answer, Answer::AlternativesUntried(_)));
        let near = |point: usize| {
            let limit = plan.limits.iter().find(|limit| is_near(plan, &results.points[point], limit))?;
            Some(Answer::NearLimit(point, limit.text.clone()))
        };
        let is_undecided = |point: &usize| is_judged(&points[*point]) && !passes(&points[*point]);
        let answer = match chosen().next() {
            None => Answer::NoneAcceptable,
            Some(first) => unacceptable
                .cloned()
                .or_else(|| chosen().find(|point| fails_without_checks(&points[*point])).map(Answer::Recommended))
                .or_else(|| untried.cloned())
                .or_else(|| chosen().find(is_undecided).map(Answer::Recommended))
                .or_else(|| chosen().find_map(near))
                .unwrap_or(Answer::Recommended(first)),
        };
        let misses_limits = results.points.iter().map(|point| !meets_limits(plan, point)).collect();
        StudyAssessment { points, answer, varies_demands, misses_limits }
    }

    /// The verdict. A study fails if a group has no acceptable configuration, and passes if all that it recommends pass.
    pub fn verdict(&self) -> Verdict {
        match self.answer {
            Answer::NoneAcceptable | Answer::GroupUnacceptable(_) => Verdict::Fail,
            Answer::Recommended(point) if passes(&self.points[point]) => Verdict::Pass,
            Answer::Recommended(point) if fails_without_checks(&self.points[point]) => Verdict::Fail,
            _ => Verdict::Inconclusive,
        }
    }

    /// False if the verdict is inconclusive only because the scenario has no checks.
    pub fn is_judged(&self) -> bool {
        match self.answer {
            Answer::Recommended(point) => is_judged(&self.points[point]),
            _ => true,
        }
    }
}

fn varies_demands(samples: &[Vec<Sample>]) -> bool {
    BTreeSet::from_iter(samples.iter().filter_map(|samples| demands(samples))).len() > 1
}

/// Groups the configurations of which a team can choose one in place of another.
///
/// They face the same demands, because passing at 40 req/s says nothing about 400 req/s. If the study compares
/// one parameter separately for each value of the others, they also agree in those others, unless these are sizes.
fn alternatives(plan: &Plan, results: &StudyResults, demands: &[Option<u64>]) -> Vec<Vec<usize>> {
    let mut conditions = vec![Vec::new(); demands.len()];
    for group in plan.groups.iter().filter(|_| plan.groups.len() > 1) {
        let levels = results.factors.iter().zip(&results.points[group[0]].levels).enumerate();
        let fixed = levels.filter(|(at, (factor, _))| !is_size(&factor.path) && !varies_in(results, group, *at));
        let fixed = Vec::from_iter(fixed.map(|(_, (_, level))| *level));
        group.iter().for_each(|point| conditions[*point].clone_from(&fixed));
    }
    let mut groups = IndexMap::<_, Vec<usize>>::new();
    for (point, key) in demands.iter().zip(conditions).enumerate() {
        groups.entry(key).or_default().push(point);
    }
    groups.into_values().collect()
}

/// Whether `group` has every combination of the levels of the parameters with the indices `factors`.
fn is_grid(results: &StudyResults, group: &[usize], factors: &[usize]) -> bool {
    let levels = |point: &usize| Vec::from_iter(factors.iter().map(|factor| results.points[*point].levels[*factor]));
    let combinations: f64 = factors.iter().map(|factor| results.factors[*factor].levels.len() as f64).product();
    BTreeSet::from_iter(group.iter().map(levels)).len() as f64 >= combinations
}

/// Whether the configurations in `group` differ in the parameter with the index `factor`.
fn varies_in(results: &StudyResults, group: &[usize], factor: usize) -> bool {
    let level = |point: usize| results.points[point].levels[factor];
    group.iter().any(|point| level(*point) != level(group[0]))
}

/// Whether the setting at `path` is a size that the team chooses, unlike the load or a fault.
fn is_size(path: &str) -> bool {
    match path.split('.').collect::<Vec<_>>()[..] {
        ["services", _, "replicas" | "workers" | "cores"] | ["nodes", _, "count"] => true,
        ["services", _, "autoscaler", .., bound] => ["min", "max"].contains(&bound),
        _ => false,
    }
}

fn passes(assessment: &Option<Assessment>) -> bool {
    assessment.as_ref().is_some_and(|assessment| assessment.verdict() == Verdict::Pass)
}

/// Without checks, a configuration that breaks a condition is still ranked if all its alternatives break one too.
fn fails_without_checks(assessment: &Option<Assessment>) -> bool {
    assessment.as_ref().is_some_and(|assessment| !assessment.has_criteria() && assessment.verdict() == Verdict::Fail)
}

/// Runs that were stored without their evidence may have had checks.
fn is_judged(assessment: &Option<Assessment>) -> bool {
    assessment.as_ref().is_none_or(Assessment::is_judged)
}

/// Whether the confidence interval of a limited metric includes the limit.
fn is_near(plan: &Plan, point: &Point, limit: &Limit) -> bool {
    let estimate = &point.estimates[plan.index_of(&limit.metric)];
    estimate.half_width.is_some_and(|half| (estimate.mean - limit.value).abs() < half)
}
