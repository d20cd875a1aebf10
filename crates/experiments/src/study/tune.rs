//! Tuning: finds the best of many configurations with few runs.
//!
//! Successive halving comes first (Karnin, Koren and Somekh 2013; Jamieson and Talwalkar 2016): all candidates get a
//! few replications, the better half get twice as many, and so on until a few remain. Ranking and selection
//! ([`sim_core::stats::Selection`]) then picks the best finalist that meets the limits, with a stated probability. All
//! candidates see identical traffic.
//!
//! That probability does not cover candidates dropped during halving, which were judged on few replications.

use std::collections::BTreeMap;
use std::io;

use sim_core::order::Order;
use sim_core::stats::{Interval, Selection};
use sim_core::study::StudyResults;

use super::analyse::{self, analyse};
use super::configurations::Configurations;
use super::execute::{Sample, Work, assessment};
use super::study_assessment::StudyAssessment;

/// The settings of a tuning search.
#[derive(Clone, Debug, PartialEq)]
pub struct Search {
    /// Replications of each candidate in the first round.
    pub first: u32,
    /// The number of candidates that go on to the final selection.
    pub finalists: usize,
    /// The probability with which the best finalist is selected.
    pub probability: f64,
    /// Finalists whose goal metrics differ by less than this fraction are treated as equally good.
    pub indifference: f64,
    /// The maximum number of replications per finalist.
    pub cap: u32,
}

impl Default for Search {
    fn default() -> Search {
        Search { first: 2, finalists: 8, probability: 0.95, indifference: 0.01, cap: 200 }
    }
}

/// The number of replications before the selection may eliminate a candidate.
pub(super) const FIRST_STAGE: u32 = 10;

/// The number of replications per finalist that are run at once, to keep all threads busy.
const BATCH: u32 = 4;

/// The result of a tuning search.
#[derive(Clone, Debug, PartialEq)]
pub struct Tuned {
    /// All candidates, each with the replications it got.
    pub results: StudyResults,
    /// The index of the best configuration that meets the limits, or `None` if no finalist meets them.
    pub best: Option<usize>,
    /// The finalists that were still statistically indistinguishable from the best after the maximum number of
    /// replications.
    pub rivals: Vec<usize>,
    /// For each round of successive halving, (the number of candidates, the number of replications of each).
    pub rounds: Vec<(usize, u32)>,
    /// The total number of runs.
    pub runs: u64,
}

/// Finds the point that is best by the plan's goal and meets its limits. Returns `None` if the work was stopped or
/// replications are missing.
/// The result includes the verdict on that point.
///
/// # Errors
///
/// If the store cannot be written.
///
/// # Panics
///
/// If the plan has no goal.
#[doc(hidden)]
pub fn tune_and_assess(
    work: &Work<'_>,
    configurations: &Configurations,
    search: &Search,
) -> io::Result<Option<(Tuned, StudyAssessment)>> {
    let mut race = Race { work, configurations, samples: vec![Vec::new(); work.plan.points.len()] };
    let mut candidates: Vec<usize> = (0..race.samples.len()).collect();
    let mut rounds = Vec::new();
    let mut replications = search.first.max(1);
    loop {
        if !race.extend(&candidates, replications)? {
            return Ok(None);
        }
        rounds.push((candidates.len(), replications));
        let ranks: BTreeMap<usize, f64> = candidates.iter().map(|&point| (point, race.rank(point))).collect();
        candidates.order_by(|a, b| ranks[a].total_cmp(&ranks[b]).then(a.cmp(b)));
        if candidates.len() <= search.finalists {
            break;
        }
        candidates.truncate(candidates.len().div_ceil(2).max(search.finalists));
        replications = replications.saturating_mul(2).min(search.cap);
    }
    if !race.extend(&candidates, replications.max(FIRST_STAGE))? {
        return Ok(None);
    }
    candidates.retain(|&point| race.violation(point) == 0.0);
    if candidates.iter().any(|&point| !race.is_harmed(point)) {
        candidates.retain(|&point| !race.is_harmed(point));
    }
    candidates.order_by(Ord::cmp);
    let selected = if candidates.is_empty() { Some((None, Vec::new())) } else { race.select(&candidates, search)? };
    let Some((best, mut rivals)) = selected else { return Ok(None) };
    // Drop the remaining finalists that are significantly worse than the best. The selection procedure may have kept
    // them: its indifference zone is proportional to the best value, so it eliminates little when that value is near
    // zero.
    let level = 1.0 - (1.0 - search.probability) / rivals.len().max(1) as f64;
    rivals.retain(|rival| best.is_some_and(|best| !race.is_clearly_better(best, *rival, level)));
    let runs = race.samples.iter().map(|samples| samples.len() as u64).sum();
    let results = race.results(best, &candidates);
    let assessed = StudyAssessment::of_choice(work.plan, &race.samples, &results, best);
    Ok(Some((Tuned { results, best, rivals, rounds, runs }, assessed)))
}

/// The competing candidates and their samples so far.
pub(super) struct Race<'a> {
    pub(super) work: &'a Work<'a>,
    pub(super) configurations: &'a Configurations,
    pub(super) samples: Vec<Vec<Sample>>,
}

impl Race<'_> {
    /// Runs each of `points` up to `replications`. Returns false if the work was stopped or replications are missing.
    pub(super) fn extend(&mut self, points: &[usize], replications: u32) -> io::Result<bool> {
        Ok(self.work.extend(self.configurations, &mut self.samples, points, replications)? == Some(0))
    }

    /// The goal's score in each replication of `point`. Higher is better, and NaN means that the metric is undefined.
    pub(super) fn scores(&self, point: usize) -> Vec<f64> {
        let goal = self.work.plan.goal.as_ref().expect("a search has a goal");
        let metric = self.work.plan.index_of(&goal.metric);
        self.samples[point].iter().map(|sample| goal.score(sample.values[metric])).collect()
    }

    fn is_clearly_better(&self, point: usize, other: usize, level: f64) -> bool {
        let (own, others): (Vec<f64>, Vec<f64>) = self.scores(point).into_iter().zip(self.scores(other)).unzip();
        Interval::paired(&own, &others, level).is_some_and(|interval| interval.low > 0.0)
    }

    fn values(&self, point: usize, metric: usize) -> Vec<f64> {
        self.samples[point].iter().map(|sample| sample.values[metric]).collect()
    }

    /// The sum of the relative amounts by which `point` exceeds the limits and misses its checks. Infinite if a metric
    /// is undefined.
    pub(super) fn violation(&self, point: usize) -> f64 {
        let plan = self.work.plan;
        let beyond =
            plan.limits.iter().map(|limit| limit.excess_over(&self.values(point, plan.index_of(&limit.metric))));
        let rejected = assessment(&self.samples[point]).filter(analyse::is_rejected);
        let beyond = beyond.chain(rejected.map(|found| (-found.margin()).max(f64::MIN_POSITIVE)));
        let unknown = self.scores(point).iter().any(|score| score.is_nan());
        let sum: f64 = beyond.map(|excess| if excess.is_nan() { f64::INFINITY } else { excess.max(0.0) }).sum();
        if unknown { f64::INFINITY } else { sum }
    }

    /// The sort key of a candidate. Candidates that meet the limits come first, ordered by score. The others follow,
    /// ordered by how far they exceed the limits.
    pub(super) fn rank(&self, point: usize) -> f64 {
        let scores = self.scores(point);
        let score = scores.iter().sum::<f64>() / scores.len() as f64;
        let violation = self.violation(point);
        // Map scores to (-1, 1), add 2 for lasting harm, and put violations above 3, so that these classes stay apart.
        let harm = if self.is_harmed(point) { 2.0 } else { 0.0 };
        if violation > 0.0 { 3.0 + violation } else { harm - score / (1.0 + score.abs()) }
    }

    /// Whether `point` would be rejected if the scenario had checks.
    fn is_harmed(&self, point: usize) -> bool {
        assessment(&self.samples[point]).is_some_and(|found| !found.is_eligible())
    }

    /// Selects the best of `candidates` with the requested probability. Also returns the other candidates that were not
    /// eliminated within the maximum number of replications.
    pub(super) fn select(
        &mut self,
        candidates: &[usize],
        search: &Search,
    ) -> io::Result<Option<(Option<usize>, Vec<usize>)>> {
        // Use the replications that all candidates have as the selection's first stage.
        let first = candidates.iter().map(|&point| self.samples[point].len()).min().unwrap_or(0);
        let stage: Vec<Vec<f64>> = candidates.iter().map(|&point| self.scores(point)[..first].to_vec()).collect();
        let means = stage.iter().map(|list| list.iter().sum::<f64>() / first as f64);
        let scale = means.fold(f64::NEG_INFINITY, f64::max).abs();
        let zone = (search.indifference * scale).max(f64::MIN_POSITIVE.sqrt());
        let mut selection = Selection::new(&stage, search.probability, zone);
        while selection.survivors().len() > 1 && selection.replications() < search.cap {
            let alive: Vec<usize> = selection.survivors().iter().map(|&at| candidates[at]).collect();
            let ahead = (selection.replications() + BATCH).min(search.cap);
            if !self.extend(&alive, ahead)? {
                return Ok(None);
            }
            while selection.survivors().len() > 1 && selection.replications() < ahead {
                let next = selection.replications() as usize;
                let row: Vec<f64> = selection.survivors().iter().map(|&at| self.scores(candidates[at])[next]).collect();
                selection.record(&row);
            }
        }
        let best = candidates[selection.leader()];
        let rivals = selection.survivors().iter().map(|&at| candidates[at]).filter(|point| *point != best);
        Ok(Some((Some(best), rivals.collect())))
    }

    fn results(&self, best: Option<usize>, candidates: &[usize]) -> StudyResults {
        let mut plan = self.work.plan.clone();
        plan.groups.clear();
        let mut results = analyse(&plan, &self.samples);
        let others: Vec<usize> = candidates.iter().copied().filter(|point| Some(*point) != best).collect();
        if let (Some(best), Some(goal)) = (best, &plan.goal) {
            results.winners = vec![analyse::against(&plan, &results, plan.index_of(&goal.metric), best, &others)];
            results.unmet.clear();
        }
        results
    }
}
