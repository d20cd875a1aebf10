//! The verdict of a study: the assessment of each configuration, and of the ones that the study recommends.

use std::collections::BTreeSet;

use gameday_analysis::assessment::Assessment;
use indexmap::IndexMap;
use sim_core::results::Verdict;
use sim_core::study::{Point, StudyResults};

use super::analyse::{acceptable, meets_limits};
use super::execute::{Sample, assessment};
use super::objectives::Limit;
use super::plan::Plan;

/// The assessments of a study's configurations.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct StudyAssessment {
    /// The assessment of each configuration. `None` if an earlier release stored its runs.
    pub points: Vec<Option<Assessment>>,
    /// What decides the verdict.
    pub answer: Answer,
    /// Whether the configurations differ in their traffic or their faults.
    pub varies_load: bool,
    /// Whether each configuration misses one of the study's limits.
    pub misses_limits: Vec<bool>,
}

/// The finding that decides the verdict of a study.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Answer {
    /// Every configuration misses a limit or is rejected by its assessment.
    NoneAcceptable,
    /// Neither this point nor any of its alternatives is acceptable, but other configurations are.
    GroupUnacceptable(usize),
    /// Neither this point nor the alternatives that were run are acceptable, but the design left some out.
    AlternativesUntried(usize),
    /// The confidence interval of this recommended point includes the limit with this text.
    NearLimit(usize, String),
    /// This is the recommended point with the worst verdict.
    Recommended(usize),
}

impl StudyAssessment {
    /// Assesses a sweep whose `samples` gave these `results`.
    pub fn new(plan: &Plan, samples: &[Vec<Sample>], results: &StudyResults) -> StudyAssessment {
        let points: Vec<_> = samples.iter().map(|samples| assessment(samples)).collect();
        let loads = loads(samples);
        let groups = alternatives(plan, results, &loads);
        let choices = choices_of(results, &groups);
        let all_choices = BTreeSet::from_iter(&choices);
        let grid: f64 = results.factors.iter().map(|factor| factor.levels.len() as f64).product();
        let is_whole_grid = results.points.len() as f64 >= grid;
        let choose = |group: &Vec<usize>| {
            let winners = results.winners.iter().map(|winner| winner.best).filter(|best| group.contains(best));
            let mut candidates = Vec::from_iter(winners);
            if candidates.is_empty() {
                candidates = acceptable(plan, &results.points, group, &|point| points[point].as_ref());
            }
            let passing = candidates.iter().copied().find(|point| passes(&points[*point]));
            let last = group[group.len() - 1];
            let tried = BTreeSet::from_iter(group.iter().map(|point| &choices[*point]));
            match passing.or(candidates.first().copied()) {
                Some(point) => Answer::Recommended(point),
                None if is_whole_grid || tried.len() > 1 && tried == all_choices => Answer::GroupUnacceptable(last),
                None => Answer::AlternativesUntried(last),
            }
        };
        let answers = Vec::from_iter(groups.iter().map(choose));
        StudyAssessment::of_answers(plan, points, results, &loads, &answers)
    }

    /// Assesses a search that chose the point `best`, or none.
    pub(super) fn of_choice(
        plan: &Plan,
        samples: &[Vec<Sample>],
        results: &StudyResults,
        best: Option<usize>,
    ) -> StudyAssessment {
        let points = samples.iter().map(|samples| assessment(samples)).collect();
        let answer = best.map_or(Answer::NoneAcceptable, Answer::Recommended);
        StudyAssessment::of_answers(plan, points, results, &loads(samples), &[answer])
    }

    /// Combines the `answers` of all groups of alternatives. The worst one decides.
    fn of_answers(
        plan: &Plan,
        points: Vec<Option<Assessment>>,
        results: &StudyResults,
        loads: &[Option<u64>],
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
        let answer = match chosen().next() {
            None => Answer::NoneAcceptable,
            Some(first) => unacceptable
                .or(untried)
                .cloned()
                .or_else(|| chosen().find(|point| !passes(&points[*point])).map(Answer::Recommended))
                .or_else(|| chosen().find_map(near))
                .unwrap_or(Answer::Recommended(first)),
        };
        let varies_load = BTreeSet::from_iter(loads.iter().flatten()).len() > 1;
        let misses_limits = results.points.iter().map(|point| !meets_limits(plan, point)).collect();
        StudyAssessment { points, answer, varies_load, misses_limits }
    }

    /// The verdict. A study fails if a group has no acceptable configuration, and passes if all that it recommends pass.
    pub fn verdict(&self) -> Verdict {
        match self.answer {
            Answer::NoneAcceptable | Answer::GroupUnacceptable(_) => Verdict::Fail,
            Answer::Recommended(point) if passes(&self.points[point]) => Verdict::Pass,
            _ => Verdict::Inconclusive,
        }
    }
}

/// The hash of the traffic and the faults of each configuration. `None` if its runs have no evidence.
fn loads(samples: &[Vec<Sample>]) -> Vec<Option<u64>> {
    samples.iter().map(|samples| Some(samples.first()?.evidence.as_ref()?.load)).collect()
}

/// Groups the configurations of which a team can choose one in place of another.
///
/// They have the same traffic and faults, because passing at 40 req/s says nothing about 400 req/s. If the study compares
/// one parameter separately for each value of the others, they also agree in those others, unless these are sizes.
fn alternatives(plan: &Plan, results: &StudyResults, loads: &[Option<u64>]) -> Vec<Vec<usize>> {
    let mut conditions = vec![Vec::new(); loads.len()];
    for group in plan.groups.iter().filter(|_| plan.groups.len() > 1) {
        let levels = results.factors.iter().zip(&results.points[group[0]].levels).enumerate();
        let fixed = levels.filter(|(at, (factor, _))| !is_size(&factor.path) && !varies_in(results, group, *at));
        let fixed = Vec::from_iter(fixed.map(|(_, (_, level))| *level));
        group.iter().for_each(|point| conditions[*point].clone_from(&fixed));
    }
    let mut groups = IndexMap::<_, Vec<usize>>::new();
    for (point, key) in loads.iter().zip(conditions).enumerate() {
        groups.entry(key).or_default().push(point);
    }
    groups.into_values().collect()
}

/// For each configuration, its levels of the parameters in which alternatives differ.
fn choices_of(results: &StudyResults, groups: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let is_choice = |factor: &usize| groups.iter().any(|group| varies_in(results, group, *factor));
    let factors = Vec::from_iter((0..results.factors.len()).filter(is_choice));
    results.points.iter().map(|point| factors.iter().map(|factor| point.levels[*factor]).collect()).collect()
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

/// Whether the confidence interval of a limited metric includes the limit.
fn is_near(plan: &Plan, point: &Point, limit: &Limit) -> bool {
    let estimate = &point.estimates[plan.index_of(&limit.metric)];
    estimate.half_width.is_some_and(|half| (estimate.mean - limit.value).abs() < half)
}
