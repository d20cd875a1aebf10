//! Finds the cheapest values of capacity settings (knobs), such as replica counts, at which the checks pass.
//!
//! Each knob is first lowered alone, while the others stay overprovisioned, which gives its lower bound. Starting from
//! these bounds, the knob that improves the checks most per unit of cost is raised until they pass (marginal
//! allocation; Fox, Management Science 13, 1966). Finally, the search tries lowering each knob by one step, alone or
//! while raising another.

use super::size_settings::Knobs;
use crate::system_under_test::{INITIAL_REPLICATIONS, Point, PointOutcome, System};
use crate::variant_runner::Halt;

/// The maximum number of replications used to decide whether a configuration passes the checks.
pub(super) const REPLICATIONS_MAX: u32 = 32;
/// Lowering one setting while raising another is tried only if there are at most this many settings.
const EXCHANGED_MAX: usize = 6;
/// When ranking capacity increases by gain per cost, each is taken to cost at least this fraction of the total cost.
const STEP_COST_MIN: f64 = 0.01;
/// One search step raises a setting by its current value divided by this constant, and by at least 1.
const STEP_DIVISOR: u32 = 25;
/// When scoring a configuration, the margin by which its checks pass is capped at this fraction.
const MARGIN_MAX: f64 = 0.5;

pub(super) struct Optimiser<'a> {
    pub(super) system: &'a System<'a>,
    pub(super) knobs: &'a Knobs,
    /// The indices of the capacity settings that the search may change.
    pub(super) free: Vec<usize>,
    /// The load to test, and further overrides that are applied after the capacity settings.
    pub(super) point: Point,
    pub(super) cost: &'a dyn Fn(&[u32], &PointOutcome) -> f64,
    /// An additional condition that an outcome must meet, besides passing the checks.
    pub(super) is_acceptable: &'a dyn Fn(&PointOutcome) -> bool,
}

/// A tested configuration: the value of each capacity setting, and the simulation's outcome.
#[derive(Clone)]
pub(super) struct Tried {
    pub(super) values: Vec<u32>,
    pub(super) outcome: PointOutcome,
}

impl Optimiser<'_> {
    pub(super) fn point(&self, values: &[u32]) -> Point {
        Point::new(self.point.factor, &[self.knobs.overrides(values), self.point.set.clone()].concat())
    }

    pub(super) fn decide(&self, values: Vec<u32>) -> Result<Tried, Halt> {
        Ok(Tried { outcome: self.system.decide(&self.point(&values), REPLICATIONS_MAX)?, values })
    }

    pub(super) fn passes(&self, tried: &Tried) -> bool {
        tried.outcome.trial.passes() && (self.is_acceptable)(&tried.outcome)
    }

    fn cost(&self, tried: &Tried) -> f64 {
        (self.cost)(&tried.values, &tried.outcome)
    }

    /// Finds the cheapest capacity settings that pass the checks, starting from the overprovisioned, passing
    /// configuration `generous`.
    pub(super) fn minimise(&self, generous: &Tried) -> Result<Tried, Halt> {
        let mut bounds = generous.values.clone();
        for &index in &self.free {
            // Bisect for this setting's lowest passing value. The checks pass at `high` and fail below `low`.
            let mut low = self.knobs.0[index].floor;
            let mut high = generous.values[index];
            let mut next = low;
            while low < high {
                if self.passes(&self.decide(with(&generous.values, index, next))?) {
                    high = next
                } else {
                    low = next + 1
                }
                next = low.midpoint(high);
            }
            bounds[index] = high;
        }
        let raised = self.raise(self.decide(bounds)?, &generous.values)?;
        self.improve(if self.passes(&raised) { raised } else { generous.clone() }, &generous.values)
    }

    /// Raises the capacity settings step by step until the checks pass, or all have reached their overprovisioned
    /// values in `generous`.
    pub(super) fn raise(&self, mut current: Tried, generous: &[u32]) -> Result<Tried, Halt> {
        while !self.passes(&current) {
            let steps: Vec<(usize, u32)> =
                self.free.iter().filter_map(|at| self.step_up(&current.values, *at, generous)).collect();
            if steps.is_empty() {
                break;
            }
            let candidates: Vec<Vec<u32>> =
                steps.iter().map(|(at, value)| with(&current.values, *at, *value)).collect();
            let points: Vec<Point> =
                [&current.values].into_iter().chain(&candidates).map(|values| self.point(values)).collect();
            let outcomes = self.system.test_all(&points, 4 * INITIAL_REPLICATIONS)?;
            let score = score_of(&outcomes[0]);
            let cost = (self.cost)(&current.values, &outcomes[0]);
            let gains = candidates.into_iter().zip(&outcomes[1..]).map(|(values, outcome)| {
                ((score_of(outcome) - score) / ((self.cost)(&values, outcome) - cost).max(STEP_COST_MIN * cost), values)
            });
            let all = || steps.iter().fold(current.values.clone(), |values, (at, value)| with(&values, *at, *value));
            let best = gains.filter(|(gain, _)| *gain > 0.0).max_by(|a, b| a.0.total_cmp(&b.0));
            current = self.decide(best.map_or_else(all, |(_, values)| values))?;
        }
        Ok(current)
    }

    fn step_up(&self, values: &[u32], index: usize, generous: &[u32]) -> Option<(usize, u32)> {
        let value = values[index];
        let ceiling = self.knobs.0[index].ceiling(generous[index]);
        (value < ceiling).then(|| (index, ceiling.min(value + (value / STEP_DIVISOR).max(1))))
    }

    /// Local search: repeatedly lowers one setting, possibly raising another, while the result is cheaper and still
    /// passes the checks.
    fn improve(&self, mut best: Tried, generous: &[u32]) -> Result<Tried, Halt> {
        let others = if self.free.len() <= EXCHANGED_MAX { &self.free[..] } else { &[] };
        let mut is_improved = true;
        while std::mem::take(&mut is_improved) {
            for &down in &self.free {
                for up in [None].into_iter().chain(others.iter().filter(|up| **up != down).map(Some)) {
                    let Some(lower) =
                        best.values[down].checked_sub(1).filter(|value| *value >= self.knobs.0[down].floor)
                    else {
                        break;
                    };
                    let mut values = with(&best.values, down, lower);
                    if let Some((at, value)) = up.and_then(|up| self.step_up(&values, *up, generous)) {
                        values[at] = value;
                    }
                    // When lowering one setting and raising another, skip the simulation unless the estimated cost
                    // beats the best so far.
                    if up.is_some() && (self.cost)(&values, &best.outcome) >= self.cost(&best) {
                        continue;
                    }
                    let tried = self.decide(values)?;
                    if self.passes(&tried) && self.cost(&tried) < self.cost(&best) {
                        (best, is_improved) = (tried, true);
                    }
                }
            }
        }
        Ok(best)
    }
}

fn with(values: &[u32], index: usize, value: u32) -> Vec<u32> {
    let mut values = values.to_vec();
    values[index] = value;
    values
}

/// Scores the margin by which the checks pass. The scale is logarithmic, so halving a metric relative to its threshold
/// always adds the same amount.
fn score_of(outcome: &PointOutcome) -> f64 {
    -libm::log(1.0 - outcome.trial.margin().min(MARGIN_MAX))
}
