//! The verdict of a study: the assessment of each configuration, and of the ones that the study recommends.

use std::collections::{BTreeMap, BTreeSet};

use gameday_analysis::assessment::Assessment;
use sim_core::results::Verdict;
use sim_core::study::{Point, StudyResults};

use super::analyse::acceptable;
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
}

/// The finding that decides the verdict of a study.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Answer {
    /// Every configuration misses a limit or is rejected by its assessment.
    NoneAcceptable,
    /// No configuration of the group that starts with this point is acceptable, but other groups have one.
    GroupUnacceptable(usize),
    /// The confidence interval of this recommended point includes the limit with this text.
    NearLimit(usize, String),
    /// This is the recommended point with the worst verdict.
    Recommended(usize),
}

impl StudyAssessment {
    /// Assesses a sweep whose `samples` gave these `results`.
    pub fn new(plan: &Plan, samples: &[Vec<Sample>], results: &StudyResults) -> StudyAssessment {
        let points: Vec<_> = samples.iter().map(|samples| assessment(samples)).collect();
        let all = [Vec::from_iter(0..points.len())];
        let groups = if plan.groups.is_empty() { &all[..] } else { &plan.groups };
        let choice = |group: &Vec<usize>| {
            let winner = results.winners.iter().map(|winner| winner.best).find(|best| group.contains(best));
            let acceptable = acceptable(plan, &results.points, group, &|point| points[point].as_ref());
            let passing = acceptable.iter().copied().find(|point| passes(&points[*point]));
            winner.or(passing).or(acceptable.first().copied()).ok_or(group[0])
        };
        let mut choices: Vec<_> = groups.iter().map(choice).collect();
        // A group that is merely too small has an alternative: a group with other sizes, and otherwise the same values.
        let others = |point: usize| {
            let levels = results.factors.iter().zip(&results.points[point].levels);
            Vec::from_iter(levels.filter(|(factor, _)| !is_size(&factor.path)).map(|(_, level)| *level))
        };
        let solved = groups.iter().zip(&choices).filter(|(_, choice)| choice.is_ok());
        let solved: BTreeSet<_> = solved.map(|(group, _)| others(group[0])).collect();
        choices.retain(|choice| choice.err().is_none_or(|first| !solved.contains(&others(first))));
        // A group of numeric parameters can span several loads, and its lightest load says nothing about the others.
        for load in loads(results) {
            let is_solved = !acceptable(plan, &results.points, &load, &|point| points[point].as_ref()).is_empty();
            choices.extend((!is_solved).then_some(Err(load[load.len() - 1])));
        }
        StudyAssessment::of_choices(plan, points, results, &choices)
    }

    /// Assesses a search that chose the point `best`, or none.
    pub(super) fn of_choice(
        plan: &Plan,
        samples: &[Vec<Sample>],
        results: &StudyResults,
        best: Option<usize>,
    ) -> StudyAssessment {
        let points = samples.iter().map(|samples| assessment(samples)).collect();
        StudyAssessment::of_choices(plan, points, results, &[best.ok_or(0)])
    }

    /// Each of `choices` is the recommended point of a group, or the first point of a group that has none.
    fn of_choices(
        plan: &Plan,
        points: Vec<Option<Assessment>>,
        results: &StudyResults,
        choices: &[Result<usize, usize>],
    ) -> StudyAssessment {
        let chosen = || choices.iter().filter_map(|choice| choice.ok());
        let near = |point: usize| {
            let limit = plan.limits.iter().find(|limit| is_near(plan, &results.points[point], limit))?;
            Some(Answer::NearLimit(point, limit.text.clone()))
        };
        let answer = match chosen().next() {
            None => Answer::NoneAcceptable,
            Some(first) => (choices.iter().find_map(|choice| choice.err()).map(Answer::GroupUnacceptable))
                .or_else(|| chosen().find(|point| !passes(&points[*point])).map(Answer::Recommended))
                .or_else(|| chosen().find_map(near))
                .unwrap_or(Answer::Recommended(first)),
        };
        StudyAssessment { points, answer }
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

/// The configurations of each combination of the swept loads and faults. Empty unless the sweep ran its whole grid,
/// because a sample has no alternatives at the same load.
fn loads(results: &StudyResults) -> Vec<Vec<usize>> {
    let grid: f64 = results.factors.iter().map(|factor| factor.levels.len() as f64).product();
    let mut loads = BTreeMap::<Vec<usize>, Vec<usize>>::new();
    for (at, point) in results.points.iter().enumerate().filter(|_| results.points.len() as f64 == grid) {
        let levels = results.factors.iter().zip(&point.levels).filter(|(factor, _)| is_load_or_fault(&factor.path));
        loads.entry(levels.map(|(_, level)| *level).collect()).or_default().push(at);
    }
    loads.into_values().collect()
}

fn is_load_or_fault(path: &str) -> bool {
    match path.split('.').collect::<Vec<_>>()[..] {
        ["workloads", _, "rate" | "users" | "clients", ..] => true,
        _ => path.starts_with("faults"),
    }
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
