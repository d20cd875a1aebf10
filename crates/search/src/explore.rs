//! The search loop. It runs a baseline without faults, replays the schedules of earlier findings, and then tries new
//! schedules in rounds. A violation is confirmed on a second seed and shrunk.
//!
//! Rounds have fixed sizes and are evaluated in order, so the result does not depend on the number of threads.
//!
//! A search stores its own trials instead of the cells of a study, because it needs checks on time windows and abstract
//! states, which cells lack. It names a single point of failure instead of removing it, which would only confirm the
//! obvious.

mod confirm_violation;
mod shrink;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use gameday_analysis::assessment::assess_stored;
use gameday_analysis::record;
use gameday_studies::driver::{ClaimResult, Driver, gather};
use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::Verdict;
use sim_core::rng::{hash_name, mix};
use sim_core::search::{Coverage, Explorer};
use sim_core::{Seed, SimDuration, Time};

use crate::fault::ScheduledFault;
use crate::goal::{Goal, Measured};
use crate::outcome::{Finding, Missed, Outcome};
use crate::run_record::{CompletedRun, SearchTrial};
use crate::searched_scenario::{Case, Edits, SearchedScenario};
use crate::state_coverage::magnitude;
use crate::tested_scope::Scope;

/// The minimum and maximum number of schedules per round. Rounds start small, so that an easy finding is confirmed
/// early.
const ROUND: (u64, u64) = (2, 16);
/// The maximum number of predefined fault schedules (`Faults::obvious`) per search round. In a large system, trying
/// them all at once would leave no runs to confirm a finding.
const OBVIOUS_MAX: usize = 32;
/// The search gives up if this many proposed schedules include none that is new.
const PROPOSALS_MAX: usize = 2_000;
/// Guided search counts it as new coverage when a run comes closer to violating a goal. To measure this, the fraction
/// of the goal's error budget that the run used is squared and multiplied by this value. Each doubling of that
/// fraction, from 1/32 upwards, then gives a new coverage state.
const NEARNESS_SCALE: f64 = 1_024.0;

/// When a search ends, and where it reports progress.
pub struct Limits<'a> {
    /// The maximum number of runs, including those that confirm and shrink a finding.
    pub runs: u64,
    /// Runs the schedules, and shares them with other processes through its store.
    pub driver: Driver<'a>,
    /// Is called with the violated goal before a finding is shrunk.
    pub found: &'a (dyn Fn(&Goal) + Sync),
}

/// How a search chooses its next schedule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strategy {
    /// Draws every schedule independently.
    #[default]
    Random,
    /// Mostly mutates schedules whose runs reached rare abstract states.
    Guided,
}

/// The inputs that determine a run: the scenario overrides and the replication number.
type Job = (Edits, u32);

struct FaultSearch<'a> {
    subject: &'a mut SearchedScenario,
    limits: &'a Limits<'a>,
    strategy: Strategy,
    explorer: Explorer<Vec<ScheduledFault>>,
    states: BTreeSet<u64>,
    /// The finished trials, keyed by the hash of the overrides and the replication. Their coverage is not kept.
    trials: BTreeMap<(u64, u32), SearchTrial>,
    /// The first replication without faults.
    baseline: CompletedRun,
    /// Whether the search must end, because it has used up its run budget, was stopped, or could not store a run.
    is_exhausted: bool,
    /// The error that ended the search, if a run could not be stored.
    store_error: Option<io::Error>,
    outcome: Outcome,
    scope: Scope,
}

/// Searches for a fault schedule that violates a goal, using the current rayon thread pool. The `known` schedules of
/// earlier findings are tried first.
///
/// Goals of `subject` that are violated without faults are relaxed or removed.
///
/// # Errors
///
/// If the store cannot be written.
pub fn explore(
    subject: &mut SearchedScenario,
    known: &[Vec<ScheduledFault>],
    limits: &Limits<'_>,
    strategy: Strategy,
) -> io::Result<(Outcome, Scope)> {
    let explorer = Explorer::new(Seed::new(subject.given.scenario.seed));
    let allowed = known.iter().filter(|schedule| subject.faults.allow(&subject.given.scenario, schedule));
    let known: Vec<Vec<ScheduledFault>> = allowed.cloned().collect();
    let mut search = FaultSearch {
        subject,
        limits,
        strategy,
        explorer,
        states: BTreeSet::new(),
        trials: BTreeMap::new(),
        baseline: CompletedRun::default(),
        is_exhausted: false,
        store_error: None,
        outcome: Outcome::default(),
        scope: Scope::default(),
    };
    if search.run_baseline() {
        // Replay earlier findings one at a time and stop at the first that recurs, because the simplest is listed
        // first.
        let mut finding = known.into_iter().find_map(|schedule| search.round(&[schedule], true));
        search.outcome.known = search.outcome.tried.values().sum();
        let obvious = search.subject.faults.obvious();
        finding = finding.or_else(|| obvious.chunks(OBVIOUS_MAX).find_map(|schedules| search.round(schedules, false)));
        while finding.is_none() && !search.is_exhausted {
            let schedules = search.propose();
            search.is_exhausted = schedules.is_empty();
            finding = search.round(&schedules, false);
        }
        if finding.is_none() {
            search.scope.gaps.extend(own_failure(search.subject, limits));
        }
        // A goal that is missed even without faults has left the search, but it still covers its harm.
        let missed = &search.outcome.missed;
        search.scope.other_harm.retain(|harm, _| missed.iter().all(|missed| missed.goal.harm() != Some(*harm)));
        search.outcome.finding = finding;
    }
    match search.store_error {
        Some(error) => Err(error),
        None => Ok((Outcome { states: search.states.len(), ..search.outcome }, search.scope.finish(search.subject))),
    }
}

/// The search leaves out the scenario's own faults. If the scenario fails with them, finding nothing is no pass.
fn own_failure(subject: &SearchedScenario, limits: &Limits<'_>) -> Option<Condition> {
    let is_left_out = !subject.given.scenario.faults.is_empty() && !subject.keeps_faults;
    let record = is_left_out.then(|| record::simulate(&subject.given, 0, None, &(), limits.driver.stop))??;
    let assessment = assess_stored([&record.evidence]).filter(|found| !found.is_eligible())?;
    let objections = || assessment.objections().map(|(own, ..)| own);
    let loss = objections().find(|own| own.verdict == Verdict::Fail && own.harm.is_some_and(Harm::is_permanent));
    let what = loss.or_else(|| objections().next()).map_or("a check is not met", |own| &own.message);
    let message = format!("the scenario does not pass with its own faults, which the search left out: {what}");
    let verdict = if loss.is_some() { Verdict::Fail } else { Verdict::Inconclusive };
    Some(Condition::new(ConditionKind::Gap, "faults", verdict, message, "see `gameday run`".to_owned()))
}

fn key((edits, replication): &Job) -> (u64, u32) {
    (edits.iter().fold(0, |hash, edit| mix(hash ^ hash_name(edit))), *replication)
}

impl FaultSearch<'_> {
    /// Runs in parallel the `jobs` that have not run before, as far as the run budget allows. Returns each run's
    /// coverage, keyed by its index in `jobs`.
    fn run(&mut self, jobs: &[Job]) -> BTreeMap<usize, Coverage> {
        let mut new: Vec<usize> = (0..jobs.len()).filter(|at| !self.trials.contains_key(&key(&jobs[*at]))).collect();
        let subject = &*self.subject;
        let limits = self.limits;
        let left = usize::try_from(limits.runs - self.outcome.runs).unwrap_or(usize::MAX);
        self.is_exhausted |= new.len() > left;
        new.truncate(left);
        let ran = gather(&new, |index| SearchTrial::load_or_run(subject, &jobs[*index].0, jobs[*index].1, limits));
        let ran = ran.map_err(|error| self.store_error = Some(error)).unwrap_or_default();
        self.is_exhausted |= limits.driver.is_stopped() || self.store_error.is_some();
        let mut states = BTreeMap::new();
        for (index, claim) in new.into_iter().zip(ran) {
            let ClaimResult::Done(mut trial) = claim else { continue };
            let coverage = match &mut trial {
                SearchTrial::Completed(_, coverage) => std::mem::take(coverage),
                SearchTrial::Oversized | SearchTrial::Invalid => Coverage::default(),
            };
            self.outcome.runs += 1;
            self.trials.insert(key(&jobs[index]), trial);
            states.insert(index, coverage);
        }
        states
    }

    fn completed(&self, job: &Job) -> Option<&CompletedRun> {
        match self.trials.get(&key(job))? {
            SearchTrial::Completed(run, _) => Some(run),
            SearchTrial::Oversized | SearchTrial::Invalid => None,
        }
    }

    /// Runs `jobs` and returns their results, or `None` if any of them cannot be completed.
    fn runs<const N: usize>(&mut self, jobs: [(&Edits, u32); N]) -> Option<[CompletedRun; N]> {
        let jobs = jobs.map(|(edits, replication)| (edits.clone(), replication));
        self.run(&jobs);
        let all: Option<Vec<CompletedRun>> = jobs.iter().map(|job| self.completed(job).cloned()).collect();
        all?.try_into().ok()
    }

    fn learn(&mut self, schedule: &Vec<ScheduledFault>, coverage: &Coverage) {
        self.states.extend(coverage.0.keys());
        // Only guided search gets coverage feedback. Without it, schedules stay random.
        if self.strategy == Strategy::Guided {
            self.explorer.learn(schedule, coverage);
        }
    }

    /// Runs the scenario without faults, and relaxes or removes the goals that it already violates. Returns whether any
    /// goal remains to be tested.
    fn run_baseline(&mut self) -> bool {
        let case = self.subject.case(Vec::new());
        let control = self.subject.control(&case);
        for coverage in self.run(&[(control.clone(), 0), (control.clone(), 1)]).values() {
            self.learn(&Vec::new(), coverage);
        }
        let Some(runs) = self.runs([(&control, 0), (&control, 1)]) else {
            self.outcome.unjudged += u64::from(!self.is_exhausted);
            return false;
        };
        let [first, second] = runs.each_ref().map(|run| self.subject.evaluate(&case, run));
        let mut left = Vec::new();
        for (mut goal, (in_first, in_second)) in
            self.subject.goals.clone().into_iter().zip(first.into_iter().zip(second))
        {
            let baseline = if in_second.used > in_first.used { in_second } else { in_first };
            if baseline.is_met() {
                runs.iter().for_each(|run| goal.excuse(&run.incidents));
                left.push(goal);
                continue;
            }
            let eased = goal.relaxed(&baseline);
            left.extend(eased.clone());
            self.outcome.missed.push(Missed { goal, calm: baseline, eased });
        }
        let [first, second] = runs;
        self.scope.baseline_incidents =
            if first.incidents.is_empty() { second.incidents } else { first.incidents.clone() };
        self.baseline = first;
        self.subject.goals = left;
        !self.subject.goals.is_empty()
    }

    /// Proposes untried fault schedules for the next round.
    fn propose(&mut self) -> Vec<Vec<ScheduledFault>> {
        let subject = &*self.subject;
        let mut round = Vec::new();
        let size = self.outcome.tried.values().sum::<u64>().clamp(ROUND.0, ROUND.1) as usize;
        for _ in 0..PROPOSALS_MAX {
            let schedule = self.explorer.propose(&subject.faults);
            let is_new = || !self.trials.contains_key(&key(&(subject.edits(&subject.case(schedule.clone())), 0)));
            if subject.faults.allow(&subject.given.scenario, &schedule) && !round.contains(&schedule) && is_new() {
                round.push(schedule);
            }
            if round.len() == size {
                break;
            }
        }
        round
    }

    /// Runs one round of fault `schedules`, and returns the worst goal violation that can be confirmed, if any.
    fn round(&mut self, schedules: &[Vec<ScheduledFault>], is_known: bool) -> Option<Finding> {
        if self.is_exhausted {
            return None;
        }
        let cases: Vec<Case> = schedules.iter().map(|schedule| self.subject.case(schedule.clone())).collect();
        let jobs: Vec<Job> = cases.iter().map(|case| (self.subject.edits(case), 0)).collect();
        let mut suspects = Vec::new();
        for (index, mut coverage) in self.run(&jobs) {
            let schedule = &schedules[index];
            let results = self.record(&cases[index], &jobs[index]);
            for (goal, measured) in results.into_iter().enumerate() {
                // Add how close the run came to violating the goal to its coverage, so that guided search follows near
                // misses.
                let nearness = magnitude((measured.used * measured.used * NEARNESS_SCALE) as u64);
                coverage.reach(Time::ZERO + SimDuration::from_secs(schedule[0].at), &[goal as u64, nearness]);
                if measured.is_clearly_missed() {
                    suspects.push((measured.clone(), index, goal));
                }
                if measured.used > self.outcome.closest.as_ref().map_or(0.0, |(.., closest)| closest.used) {
                    self.outcome.closest = Some((schedule.clone(), self.subject.goals[goal].clone(), measured));
                }
            }
            self.learn(schedule, &coverage);
        }
        suspects.order_by(|(a, ..), (b, ..)| b.is_ongoing.cmp(&a.is_ongoing).then(b.used.total_cmp(&a.used)));
        suspects.into_iter().find_map(|(measured, index, goal)| {
            let proof = self.confirm(&cases[index], goal, &|_| true);
            self.outcome.open += u64::from(proof.is_none() && (self.is_exhausted || self.is_lasting(goal, &measured)));
            let proof = proof?;
            (self.limits.found)(&self.subject.goals[goal]);
            Some(self.finding(&cases[index], goal, proof, is_known))
        })
    }

    /// Counts a schedule that has been tried. Returns the result of each goal, or none if the run was not completed.
    fn record(&mut self, case: &Case, job: &Job) -> Vec<Measured> {
        *self.outcome.tried.entry(case.schedule.len()).or_default() += 1;
        let mut results = Vec::new();
        match &self.trials[&key(job)] {
            SearchTrial::Completed(run, _) => {
                self.scope.record(self.subject, &case.schedule, run, &self.baseline);
                results = self.subject.evaluate(case, run);
            }
            SearchTrial::Oversized => self.scope.oversized.push(case.schedule.clone()),
            SearchTrial::Invalid => {}
        }
        self.outcome.unjudged +=
            u64::from(results.is_empty() || results.iter().any(|measured| measured.value.is_nan()));
        self.outcome.doubtful += u64::from(!results.iter().all(Measured::is_met));
        results
    }
}
