//! Searches the candidate changes of `gameday advise` for the best fix, within a limited number of simulation runs.
//!
//! Each candidate is screened alone, and successive halving drops the worse half until a few remain. The best are then
//! tested with larger steps and in combination. Ranking and selection picks the winner.

use std::io;

use gameday_loader::text::key;
use sim_core::harm::Harm;
use sim_core::order::Order;

use super::INDIFFERENCE;
use super::candidate_order::Ordered;
use super::candidates::{Offers, offered};
use super::criteria::{Criteria, Score};
use super::race::{FIRST_STAGE, PROBABILITY, REPLICATIONS_MAX};
use super::ranking::LISTED;
use super::release_promotion_check::Controls;
use super::report::{Reason, Rejection};
use super::runner::{Runner, path, same_paths};
use crate::study::Level;

/// The number of top candidate changes that are also tested in pairs.
const PAIRED: usize = 4;
/// The number of candidates that go on to the final statistical selection.
const FINALISTS: usize = 8;
/// The maximum number of times that a helpful but insufficient change is retried with a larger step.
const ENLARGEMENTS: usize = 2;
/// The maximum number of runs reserved for verifying the recommended changes.
const RESERVE_MAX: u64 = 20;

/// The state of the search for a fix: the candidate changes, the criteria that judge them, and the run budget.
/// Configurations are identified by an index (a point), and point 0 is the unchanged scenario.
pub(super) struct CandidateSearch<'a> {
    pub(super) offers: Offers,
    pub(super) runner: Runner<'a>,
    pub(super) criteria: Criteria,
    controls: Controls<'a>,
    /// Returns the total number of runs that can be afforded, given the number that have been spent.
    budget: &'a dyn Fn(u64) -> u64,
    /// The latest value that `budget` returned.
    pub(super) runs: u64,
    /// The indices of the candidate changes, ordered by relevance to the root cause. This order breaks ties between
    /// equal scores.
    pub(super) order: Vec<usize>,
    /// The changes that have been announced as the best so far.
    announced: Vec<usize>,
}

impl<'a> CandidateSearch<'a> {
    pub(super) fn new(
        offers: Offers,
        runner: Runner<'a>,
        criteria: Criteria,
        budget: &'a dyn Fn(u64) -> u64,
    ) -> CandidateSearch<'a> {
        let controls = Controls::new(&runner);
        let runs = budget(runner.runs());
        CandidateSearch { offers, controls, runner, criteria, budget, runs, order: Vec::new(), announced: Vec::new() }
    }

    /// Recomputes the run budget, because the number of runs that fit in a time limit depends on how long runs have
    /// taken so far.
    pub(super) fn revise(&mut self) {
        self.runs = (self.budget)(self.spent());
    }

    pub(super) fn spent(&self) -> u64 {
        self.runner.runs() + self.controls.runner.runs()
    }

    pub(super) fn left(&self) -> u64 {
        self.runs.saturating_sub(self.spent())
    }

    /// Returns the number of runs left for the search, after reserving some to verify the recommended changes.
    pub(super) fn spare(&self) -> u64 {
        self.left().saturating_sub((self.runs / 6).min(RESERVE_MAX))
    }

    /// The candidates that have been run.
    pub(super) fn tested(&self) -> Vec<usize> {
        (1..self.runner.samples.len()).filter(|point| !self.runner.samples[*point].is_empty()).collect()
    }

    /// The most replications that any of `points` has had.
    pub(super) fn most(&self, points: &[usize]) -> u32 {
        points.iter().map(|point| self.runner.samples[*point].len() as u32).max().unwrap_or(0)
    }

    pub(super) fn score(&self, point: usize) -> Score {
        let mut score = self.criteria.score(&self.runner, point);
        if self.criteria.failure(&self.runner, point).is_none() {
            score.reasons.splice(0..0, self.controls.reasons(&self.runner, &self.criteria, point));
        }
        score
    }

    /// Runs `points` and the baseline up to `replications`, or as far as the budget allows. Returns whether all of
    /// those runs completed.
    pub(super) fn extend(&mut self, points: &[usize], replications: u32) -> io::Result<bool> {
        let all = [&[0], points].concat();
        let each = (0..=replications).rev().find(|each| self.runner.missing(&all, *each) <= self.left()).unwrap_or(0);
        let is_complete = self.runner.extend(&all, each)? && each == replications;
        for point in self.sorted(points) {
            if self.spare() > 0 && !self.runner.is_stopped() {
                self.control(&[point], 1)?;
            }
        }
        self.revise();
        Ok(is_complete)
    }

    /// Where needed, reruns each helpful candidate in `points` with defect-free releases, to check that it does not
    /// also block good releases.
    pub(super) fn control(&mut self, points: &[usize], replications: u32) -> io::Result<()> {
        for &point in points {
            if !self.runner.samples[point].is_empty() && self.criteria.score(&self.runner, point).helps() {
                let budget = self.left();
                self.controls.test((&self.runner, point), replications, budget)?;
            }
        }
        Ok(())
    }

    /// Sorts the candidates in `points` best first, omitting any that are untested or unsafe.
    fn sorted(&self, points: &[usize]) -> Vec<usize> {
        let run = points.iter().filter(|point| !self.runner.samples[**point].is_empty());
        let mut safe: Vec<(usize, Score)> = run.map(|point| (*point, self.score(*point))).collect();
        safe.retain(|(_, score)| score.reasons.is_empty());
        safe.order_by(|(_, a), (_, b)| {
            b.is_within_limits.cmp(&a.is_within_limits).then(a.tier.cmp(&b.tier)).then(b.gain.total_cmp(&a.gain))
        });
        safe.into_iter().map(|(point, _)| point).collect()
    }

    /// Returns up to `count` helpful candidates from `points`, best first. Of several that change the same settings,
    /// only the best is kept.
    fn best(&self, points: &[usize], count: usize) -> Vec<usize> {
        let mut best: Vec<usize> = Vec::new();
        for point in self.sorted(points) {
            let set = &self.runner.change(point).settings;
            let is_new = !best.iter().any(|other| same_paths(set, &self.runner.change(*other).settings));
            if best.len() < count && is_new && self.score(point).helps() {
                best.push(point);
            }
        }
        best
    }

    /// Announces the best of `points`, unless it has been the best before.
    pub(super) fn announce(&mut self, points: &[usize]) {
        if let Some(best) = self.best(points, 1).pop().filter(|best| !self.announced.contains(best)) {
            self.announced.push(best);
            self.runner.announce(best);
        }
    }

    pub(super) fn has_complete_fix(&self) -> bool {
        self.tested().into_iter().map(|point| self.score(point)).any(|score| score.helps() && score.is_complete)
    }

    /// Tests the candidate changes, starting with `each` replications per candidate. Returns the probability that the
    /// winner is really the best, if it is known.
    pub(super) fn search(&mut self, ordered: Ordered, each: u32) -> io::Result<Option<f64>> {
        let by_cause = [&ordered.related[..], &ordered.unrelated].concat();
        let screened = self.screen(ordered, each)?;
        self.order = self.offers.points(&by_cause);
        if self.runner.is_stopped() {
            return Ok(None);
        }
        let (mut field, each) = self.halve(screened, each)?;
        self.announce(&field);
        for _ in 0..ENLARGEMENTS {
            if !self.runner.is_stopped() && !self.has_complete_fix() {
                let larger = self.enlarge(&self.best(&field, 2));
                self.admit(larger, each, &mut field)?;
            }
        }
        let singles = self.best(&field, PAIRED);
        let pairs = singles.iter().enumerate().flat_map(|(at, a)| singles[..at].iter().map(move |b| (*b, *a)));
        let pairs: Vec<(usize, usize)> = self.remedied().into_iter().chain(pairs).collect();
        self.admit(self.combine(&pairs), each, &mut field)?;
        if let Some(&first) = self.best(&field, 1).first().filter(|_| !self.has_complete_fix()) {
            let triples: Vec<(usize, usize)> = singles.iter().map(|single| (first, *single)).collect();
            self.admit(self.combine(&triples), each, &mut field)?;
        }
        self.announce(&field);
        self.select(&self.best(&field, FINALISTS))
    }

    /// Repeatedly drops the worse half of the candidates and doubles the replications, using up to half of the run
    /// budget. Returns the surviving candidates and their replication count.
    fn halve(&mut self, screened: Vec<usize>, mut each: u32) -> io::Result<(Vec<usize>, u32)> {
        let mut field = self.sorted(&screened);
        while field.len() > FINALISTS {
            let half = &field[..field.len().div_ceil(2).max(FINALISTS)];
            if self.left() < self.runs / 2 + self.runner.missing(half, 2 * each) || !self.extend(half, 2 * each)? {
                break;
            }
            (field, each) = (self.sorted(half), 2 * each);
        }
        Ok((field, each))
    }

    /// Runs the `changes` that are valid and not yet in `field`, and adds them to it. Uses at most a third of the
    /// remaining run budget.
    fn admit(&mut self, changes: Vec<Level>, each: u32, field: &mut Vec<usize>) -> io::Result<()> {
        let mut added = Vec::new();
        let room = (self.left() / 3).min(self.spare()) / u64::from(each);
        for change in changes {
            if (added.len() as u64) < room
                && let Some((point @ 1.., _)) = self.runner.add(change)
                && !field.contains(&point)
                && !added.contains(&point)
            {
                added.push(point);
            }
        }
        self.extend(&added, each)?;
        field.extend(added);
        Ok(())
    }

    /// For each candidate in `points`, proposes a larger change to the same settings.
    fn enlarge(&self, points: &[usize]) -> Vec<Level> {
        let steps = |point: &usize| {
            let mut steps = offered(&self.runner.configs.configurations.get(*point));
            steps.retain(|step| same_paths(&step.settings, &self.runner.change(*point).settings));
            // Take the last candidate change, which is the largest step.
            steps.pop()
        };
        points.iter().filter_map(steps).collect()
    }

    /// Merges each pair of candidates into one change, skipping pairs whose settings overlap.
    fn combine(&self, pairs: &[(usize, usize)]) -> Vec<Level> {
        let overlap = |a: &String, b: &String| path(a).starts_with(path(b)) || path(b).starts_with(path(a));
        let combined = |&(a, b): &(usize, usize)| {
            let a = self.runner.change(a);
            let b = self.runner.change(b);
            let are_apart = !a.settings.iter().any(|setting| b.settings.iter().any(|other| overlap(setting, other)));
            are_apart.then(|| Level {
                label: format!("{}, and {}", a.label, b.label),
                settings: [&a.settings[..], &b.settings].concat(),
            })
        };
        pairs.iter().filter_map(combined).collect()
    }

    /// Finds the most effective candidate that causes duplicate operations, such as a retry, and pairs it with the
    /// candidates that add idempotency keys.
    fn remedied(&mut self) -> Vec<(usize, usize)> {
        let metric = self.criteria.metric_of(Harm::RepeatedOperations);
        let repeats = |point: &usize| self.runner.mean(*point, metric) > self.runner.mean(0, metric);
        let gains = self.tested().into_iter().filter(repeats).map(|point| (point, self.score(point).gain));
        let Some((best, _)) = gains.filter(|(_, gain)| *gain > 0.0).max_by(|a, b| a.1.total_cmp(&b.1)) else {
            return Vec::new();
        };
        let ledgers = self
            .runner
            .configs
            .base()
            .components
            .iter()
            .filter(|(_, component)| component.properties().deduplicates.is_some());
        let paths: Vec<String> = ledgers.map(|(name, _)| format!("components.{}.", key(name))).collect();
        let is_of_ledger =
            |at: &usize| paths.iter().any(|path| self.offers.all[*at].change.settings[0].starts_with(path));
        let of_ledgers: Vec<usize> = (0..self.offers.all.len()).filter(is_of_ledger).collect();
        self.runner.grow(|configurations, stop| self.offers.load(&of_ledgers, configurations, stop));
        let traits = &self.runner.configs.differences;
        (1..traits.len())
            .filter(|point| traits[*point].idempotent > traits[0].idempotent)
            .map(|keys| (best, keys))
            .collect()
    }

    /// Selects the best finalist by statistical ranking and selection, if the run budget allows. Only the `finalists`
    /// with the fewest failed checks and the least harm compete. Returns the probability that the selection is correct.
    fn select(&mut self, finalists: &[usize]) -> io::Result<Option<f64>> {
        // Also reserve runs for the recommended changes and the baseline, because they later need as many replications
        // as the winner.
        let all = (finalists.len() + LISTED + 1) as u64;
        if self.left() < all * u64::from(FIRST_STAGE) || !self.extend(finalists, FIRST_STAGE)? {
            return Ok(None);
        }
        let mut finalists = self.best(finalists, FINALISTS);
        let Some(top) = finalists.first().map(|first| self.score(*first).tier) else { return Ok(None) };
        finalists.retain(|point| self.score(*point).tier == top);
        let affordable = u64::from(self.most(&finalists)) + self.left() / all;
        let cap = affordable.min(REPLICATIONS_MAX.into()) as u32;
        let selected = self.runner.race(|race| race.select(&finalists, cap))?;
        self.extend(&[], self.most(&finalists))?;
        let is_upheld = |best: &usize| self.score(*best).helps() && self.score(*best).tier == top;
        let is_sure = selected.is_some_and(|(best, rivals)| rivals.is_empty() && best.as_ref().is_some_and(is_upheld));
        Ok(is_sure.then_some(PROBABILITY))
    }

    /// The tested candidates that are unsafe or failed to run. Those that improve the goal most come first.
    pub(super) fn rejections(&self) -> Vec<Rejection> {
        let mut all: Vec<(usize, Score)> = self.tested().into_iter().map(|point| (point, self.score(point))).collect();
        all.retain(|(_, score)| !score.reasons.is_empty());
        all.order_by(|(_, a), (_, b)| b.gain.total_cmp(&a.gain));
        let scores = self.tested().into_iter().map(|point| self.score(point));
        let noise = INDIFFERENCE * scores.map(|score| score.gain).fold(0.0, f64::max);
        let plan = &self.runner.configs.plan;
        let goal = plan.index_of(&plan.goal.as_ref().expect("the goal is set").metric);
        let rejection = |(point, score): (usize, Score)| {
            let has_failed = matches!(score.reasons[..], [Reason::Panicked | Reason::TooLarge]);
            Rejection {
                change: self.runner.change(point).label.clone(),
                set: self.runner.change(point).settings.clone(),
                value: Some(self.runner.mean(point, goal)).filter(|value| !has_failed && !value.is_nan()),
                helps: score.improves() && (score.repairs || score.gain > noise),
                reasons: score.reasons,
            }
        };
        all.into_iter().map(rejection).collect()
    }
}
