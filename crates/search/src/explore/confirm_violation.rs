//! Confirms that a fault schedule violates a goal. On two seeds, the goal must be missed with the faults and met
//! without them. The violation must also be large enough to fail the goal's check.

use sim_core::stats::Interval;

use super::FaultSearch;
use crate::goal::Measured;
use crate::searched_scenario::{Case, Edits};

/// The maximum number of replications that are run to make a violated goal's check fail.
const REPLICATIONS_MAX: u32 = 4;
/// If a violation is still going on at the end of a run, at most this many other seeds are tried to reproduce it. Such
/// a violation may depend on a race or on a randomly chosen target.
const SEEDS_MAX: u32 = 12;
/// The confidence level of a check.
const LEVEL: f64 = 0.95;

/// The evidence that a case violates a goal.
#[derive(Clone)]
pub(super) struct Proof {
    pub(super) with: [Measured; 2],
    pub(super) without: [Measured; 2],
    /// The number of replications with which the check fails.
    pub(super) replications: u32,
}

impl FaultSearch<'_> {
    /// Whether a violation is still in effect at the end of the run. Even one occurrence of such a violation cannot be
    /// dismissed as noise.
    pub(super) fn is_lasting(&self, goal: usize, measured: &Measured) -> bool {
        self.subject.goals[goal].is_never() || measured.is_ongoing
    }

    /// Runs `jobs`, which simulate `case` with or without its faults, and returns the goal's result in each.
    fn measure<const N: usize>(&mut self, case: &Case, goal: usize, jobs: [(&Edits, u32); N]) -> Option<[Measured; N]> {
        Some(self.runs(jobs)?.map(|run| self.subject.evaluate(case, &run).swap_remove(goal)))
    }

    /// Confirms that `case` violates a goal. The result on the first seed must also satisfy `is_alike`.
    pub(super) fn confirm(&mut self, case: &Case, goal: usize, is_alike: &dyn Fn(&Measured) -> bool) -> Option<Proof> {
        let edits = self.subject.edits(case);
        let control = self.subject.control(case);
        let [first] =
            self.measure(case, goal, [(&edits, 0)]).filter(|[first]| first.is_clearly_missed() && is_alike(first))?;
        let mut other = 1;
        while self.is_lasting(goal, &first)
            && other < SEEDS_MAX
            && !self.measure(case, goal, [(&edits, other)])?[0].is_clearly_missed()
        {
            other += 1;
        }
        let [second, without @ ..] = self.measure(case, goal, [(&edits, other), (&control, 0), (&control, other)])?;
        if !second.is_clearly_missed() || !without.iter().all(Measured::is_met) {
            return None;
        }
        // A short incident gives a single run a wide confidence interval, so add replications until the check fails.
        let mut values = vec![first.value];
        let mut fails = first.fails;
        while !fails && values.len() < REPLICATIONS_MAX as usize {
            let [next] = self.measure(case, goal, [(&edits, values.len() as u32)])?;
            values.push(next.value);
            let Interval { low, high, .. } = Interval::of(&values, LEVEL)?;
            let is_missed = |value: f64| self.subject.goals[goal].used(value.max(0.0), &first.unit) > 1.0;
            fails = is_missed(low) && is_missed(high);
        }
        fails.then_some(Proof { with: [first, second], without, replications: values.len() as u32 })
    }
}
