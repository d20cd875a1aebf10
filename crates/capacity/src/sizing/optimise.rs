//! Finds the cheapest values of capacity settings (knobs), such as replica counts, at which the checks pass.
//!
//! Each knob is first lowered alone, while the others stay overprovisioned, which gives its lower bound. Starting from
//! these bounds, the knob that improves the checks most per unit of cost is raised until they pass (marginal
//! allocation; Fox, Management Science 13, 1966). Finally, the search tries lowering each knob by one step, alone or
//! while raising another.

use gameday_studies::trials::runner::Halt;
use rayon::iter::{IndexedParallelIterator, IntoParallelRefIterator, ParallelIterator};

use super::size_settings::{Kind, Knobs};
use crate::capacity_loss::Loss;
use crate::load_limit_search::LIKELY_UTILISATION;
use crate::system_under_test::{INITIAL_REPLICATIONS, Point, PointOutcome, System};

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
/// A service that needs at most this many replicas by the utilisation law starts there without a test, because raising it
/// takes few steps.
const FEW_REPLICAS: u32 = 3;
/// Besides the causes of a failure, this many of the busiest services are the first to be raised.
const SUSPECTS: usize = 2;

pub(super) struct Optimiser<'a> {
    pub(super) system: &'a System<'a>,
    pub(super) knobs: &'a Knobs,
    /// The indices of the capacity settings that the search may change.
    pub(super) free: Vec<usize>,
    /// The load to test, and further overrides that are applied after the capacity settings.
    pub(super) point: Point,
    pub(super) cost: &'a (dyn Fn(&[u32], &PointOutcome) -> f64 + Sync),
    /// An additional condition that an outcome must meet, besides passing the checks.
    pub(super) is_acceptable: &'a (dyn Fn(&PointOutcome) -> bool + Sync),
    /// The most replications that a configuration gets.
    pub(super) replications_max: u32,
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
        Ok(Tried { outcome: self.system.decide(&self.point(&values), self.replications_max)?, values })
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
        let lowest = self.free.par_iter().with_max_len(1).map(|index| self.lowest(*index, generous));
        for (index, value) in self.free.iter().zip(lowest.collect::<Result<Vec<u32>, Halt>>()?) {
            bounds[*index] = value;
        }
        let raised = self.raise(self.decide(bounds)?, &generous.values)?;
        self.improve(if self.passes(&raised) { raised } else { generous.clone() }, &generous.values)
    }

    /// The lowest value of one setting that passes while the others are `generous`.
    fn lowest(&self, index: usize, generous: &Tried) -> Result<u32, Halt> {
        let knob = &self.knobs.0[index];
        // The checks pass at `high` and fail below `low`.
        let mut low = knob.floor;
        let mut high = generous.values[index];
        let trial = &generous.outcome.trial;
        let percent = match knob.kind {
            _ if !self.system.runner.takes_shortcuts() => None,
            Kind::Replicas => trial.utilisation(&knob.part),
            Kind::Nodes => trial.metric("cluster", "", "cpu.used"),
            _ => None,
        };
        let likely = percent.map(|percent| (f64::from(high) * percent / LIKELY_UTILISATION).ceil() as u32);
        // After a loss, the remaining replicas must do, which the mean utilisation does not show.
        let is_few = |likely: &u32| {
            *likely <= FEW_REPLICAS && knob.kind == Kind::Replicas && generous.outcome.loss == Loss::Nothing
        };
        if let Some(likely) = likely.filter(is_few) {
            return Ok(likely.max(low).min(high));
        }
        let mut next = likely.unwrap_or(low).min(high.saturating_sub(1)).max(low);
        // From a likely value, the steps double until they are longer than those of a bisection.
        let mut stride = if likely.is_some() { 1 } else { u32::MAX };
        while low < high {
            if self.passes(&self.decide(with(&generous.values, index, next))?) {
                high = next;
                next = low.midpoint(high).max(high.saturating_sub(stride));
            } else {
                low = next + 1;
                next = low.midpoint(high).min(next.saturating_add(stride));
            }
            stride = stride.saturating_mul(2);
        }
        Ok(high)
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
            let trial = &current.outcome.trial;
            let busiest = trial.busiest();
            let is_suspect = |(at, _): &(usize, u32)| {
                let part = &self.knobs.0[*at].part;
                self.system.runner.takes_shortcuts()
                    && (trial.causes.iter().any(|(cause, _)| cause == part)
                        || busiest.iter().take(SUSPECTS).any(|(name, _)| name == part))
            };
            let (suspects, others): (Vec<_>, Vec<_>) = steps.iter().copied().partition(is_suspect);
            let best = match self.best_step(&current.values, &suspects)? {
                None => self.best_step(&current.values, &others)?,
                best => best,
            };
            let all = || steps.iter().fold(current.values.clone(), |values, (at, value)| with(&values, *at, *value));
            current = self.decide(best.unwrap_or_else(all))?;
        }
        Ok(current)
    }

    /// The `values` after the one of `steps` that improves the checks most for its cost, if any improves them.
    fn best_step(&self, values: &[u32], steps: &[(usize, u32)]) -> Result<Option<Vec<u32>>, Halt> {
        if steps.is_empty() {
            return Ok(None);
        }
        let candidates = Vec::from_iter(steps.iter().map(|(at, value)| with(values, *at, *value)));
        let points = [self.point(values)].into_iter().chain(candidates.iter().map(|values| self.point(values)));
        let outcomes = self.system.test_all(&Vec::from_iter(points), 4 * INITIAL_REPLICATIONS)?;
        let score = score_of(&outcomes[0]);
        let cost = (self.cost)(values, &outcomes[0]);
        let gains = candidates.into_iter().zip(&outcomes[1..]).map(|(values, outcome)| {
            ((score_of(outcome) - score) / ((self.cost)(&values, outcome) - cost).max(STEP_COST_MIN * cost), values)
        });
        Ok(gains.filter(|(gain, _)| *gain > 0.0).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, values)| values))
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
