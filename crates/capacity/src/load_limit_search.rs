//! Finds the load at which the checks begin to fail.
//!
//! Loads lie on a geometric grid. Steps of growing size bracket the limit, and bisection narrows it to two neighbours.
//! That is repeated with more replications, starting from the previous result, until a load just below certainly passes
//! and one just above certainly fails. The sample of a run then confirms the passing load. The checks are assumed to
//! fail at every load above one at which they fail.

use std::ops::RangeInclusive;

use gameday_studies::trials::rounded;
use gameday_studies::trials::runner::Halt;

use crate::system_under_test::{INITIAL_REPLICATIONS, Point, PointOutcome, REPLICATION_GROWTH, System};

/// The lowest and highest loads that are tried, as multiples of the scenario's current load.
const FACTORS: RangeInclusive<f64> = 1.0 / 1_024.0..=65_536.0;
/// The search never lowers the load so far that a run has fewer than this many requests.
const REQUESTS_MIN: f64 = 50.0;
/// The load is not raised beyond this many requests per run, or `FACTOR_MIN` times the current load if that is higher.
const REQUESTS_MAX: f64 = 4e6;
const FACTOR_MIN: f64 = 16.0;
/// The search for each end of the load limit's confidence interval goes at most this many load steps from the limit.
const INTERVAL_STEPS_MAX: i32 = 32;
/// The range of loads searched always extends down to this fraction of the current load, or lower.
const LOWEST_FACTOR_MAX: f64 = 0.5;
/// One step of the search changes the load by at most this factor.
const STRIDE_MAX: f64 = 2.0;
/// A search starts at the load that brings the busiest service to this utilisation, in percent. Checks usually begin to
/// fail between 70% and 100%.
pub(crate) const LIKELY_UTILISATION: f64 = 85.0;
/// From there, the first step changes the load by this factor.
const LIKELY_STRIDE: f64 = 1.04;
/// The utilisation law raises the load by at most this factor, because something that it does not see can fail first.
const LIKELY_FACTOR_MAX: f64 = 16.0;

/// A geometric grid of load multipliers. Index 0 is the scenario's current load.
#[derive(Clone)]
pub(crate) struct Grid {
    log_ratio: f64,
    pub(crate) range: RangeInclusive<i32>,
}

impl Grid {
    /// Creates a grid of load multipliers whose neighbours differ by two thirds of `precision`, such as 2% for a
    /// precision of 3%. `requests` is the number of requests in a run at the current load, and determines the grid's
    /// range.
    pub(crate) fn new(precision: f64, requests: f64) -> Grid {
        let mut grid = Grid { log_ratio: libm::log1p(precision * 2.0 / 3.0), range: 0..=0 };
        let lowest = (REQUESTS_MIN / requests).clamp(*FACTORS.start(), LOWEST_FACTOR_MAX);
        grid.range = grid.index(lowest)..=grid.index((REQUESTS_MAX / requests).clamp(FACTOR_MIN, *FACTORS.end()));
        grid
    }

    /// The grid with every `step`th load of this one.
    pub(crate) fn coarser(&self, step: i32) -> Grid {
        Grid { log_ratio: self.log_ratio * f64::from(step), range: self.range.start() / step..=self.range.end() / step }
    }

    pub(crate) fn factor(&self, index: i32) -> f64 {
        rounded(libm::exp(self.log_ratio * f64::from(index)))
    }

    pub(crate) fn index(&self, factor: f64) -> i32 {
        (libm::log(factor) / self.log_ratio).round() as i32
    }

    /// Searches from the index `start`, with a first step of `stride`, for the highest index that `passes`.
    pub(crate) fn locate(
        &self,
        (start, mut stride): (i32, i32),
        passes: &mut dyn FnMut(i32) -> Result<bool, Halt>,
    ) -> Result<Located, Halt> {
        let clamp = |index: i32| index.clamp(*self.range.start(), *self.range.end());
        let mut near = clamp(start);
        let rises = passes(clamp(start))?;
        let far = loop {
            let next = clamp(if rises { near + stride } else { near - stride });
            if next == near {
                return Ok(if rises { Located::All } else { Located::None });
            }
            if passes(next)? != rises {
                break next;
            }
            (near, stride) = (next, (2 * stride).min(self.index(STRIDE_MAX)).max(1));
        };
        let mut low = near.min(far);
        let mut high = near.max(far);
        while high - low > 1 {
            let middle = low.midpoint(high);
            *(if passes(middle)? { &mut low } else { &mut high }) = middle;
        }
        Ok(Located::UpTo(low))
    }
}

/// The loads on the search grid at which the checks pass: none, those up to an index, or all.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Located {
    None,
    UpTo(i32),
    All,
}

/// The result of searching for the highest load at which the checks pass.
#[derive(Clone)]
pub(crate) enum Found {
    Limit(Limit),
    /// The checks fail at every load. Holds the outcome at the lowest load tried.
    Fails(PointOutcome),
    /// The checks pass at every load tried. Holds the outcome at the highest, and the reason if a higher load could not
    /// be simulated.
    Passes(PointOutcome, Option<String>),
}

#[derive(Clone)]
pub(crate) struct Limit {
    /// The outcome at the highest passing load. `above` is the outcome at the next higher load, which fails.
    pub(crate) below: PointOutcome,
    pub(crate) above: PointOutcome,
    /// The confidence interval of the load limit, as multiples of the current load. The checks pass at `low` and fail
    /// at `high`, both with statistical significance.
    pub(crate) low: Option<f64>,
    pub(crate) high: Option<f64>,
    pub(crate) replications: u32,
}

impl Limit {
    /// Estimates the multiple of the current load at which the checks only just pass, by interpolating between the
    /// passing and failing loads.
    pub(crate) fn factor(&self) -> f64 {
        let left = self.below.trial.margin();
        let beyond = self.above.trial.margin();
        let share = if left > beyond { left / (left - beyond) } else { 0.0 };
        self.below.factor + share.clamp(0.0, 1.0) * (self.above.factor - self.below.factor)
    }
}

/// A search for the highest passing load, with the overrides `set` applied to every run.
pub(crate) struct Search<'a> {
    pub(crate) system: &'a System<'a>,
    pub(crate) grid: &'a Grid,
    pub(crate) set: &'a [String],
}

impl Search<'_> {
    fn point(&self, index: i32) -> Point {
        Point::new(self.grid.factor(index), self.set)
    }

    /// Where to search for the limit: the multiple of the current load that the utilisation law suggests, and a first
    /// stride.
    fn likely_start(&self) -> Result<(f64, i32), Halt> {
        let from_today = (1.0, self.grid.index(STRIDE_MAX));
        if !self.system.runner.takes_shortcuts() {
            return Ok(from_today);
        }

        let trial = self.system.test(&self.point(0), 1)?.trial;
        let is_fixed = |name: &str| !self.system.scenario().is_scaled(&self.system.scenario().services[name]);
        Ok(match trial.busiest().first() {
            Some((name, percent))
                if trial.passes() && is_fixed(name) && LIKELY_UTILISATION / percent <= LIKELY_FACTOR_MAX =>
            {
                ((LIKELY_UTILISATION / percent).max(1.0), self.grid.index(LIKELY_STRIDE).max(1))
            }
            _ => from_today,
        })
    }

    /// Finds the highest passing load with a fixed number of replications. The search starts at `from` times the
    /// current load.
    pub(crate) fn roughly(&self, from: f64, stride: i32, replications: u32) -> Result<Found, Halt> {
        self.bracket(self.approach(from, stride, replications)?, replications)
    }

    /// Gets close to the limit with few replications, so that all `replications` are needed only for the last step.
    /// Returns the index and the stride with which to go on.
    fn approach(&self, from: f64, stride: i32, replications: u32) -> Result<(i32, i32), Halt> {
        let start = (self.grid.index(from), stride);
        if !self.system.runner.takes_shortcuts() {
            return Ok(start);
        }

        let passes = &mut |index| self.system.screen(&self.point(index), replications.min(INITIAL_REPLICATIONS));
        Ok(match self.grid.locate(start, passes)? {
            Located::None => start,
            Located::UpTo(index) => (index, 1),
            Located::All => (*self.grid.range.end(), stride),
        })
    }

    /// Searches from the index `start` for a passing load whose neighbour fails, each with all `replications`.
    fn bracket(&self, (mut start, stride): (i32, i32), replications: u32) -> Result<Found, Halt> {
        let test = |index| self.system.test(&self.point(index), replications);
        loop {
            start = match self.grid.locate((start, stride), &mut |index| Ok(test(index)?.trial.passes()))? {
                Located::None => return Ok(Found::Fails(test(*self.grid.range.start())?)),
                Located::UpTo(index) => index,
                Located::All => *self.grid.range.end(),
            };
            if !self.system.add_worst_loss(&self.point(start), replications)? {
                break;
            }
        }
        let below = test(start)?;
        let above =
            if start < *self.grid.range.end() { test(start + 1)? } else { return Ok(Found::Passes(below, None)) };
        Ok(match above.trial.error.clone() {
            Some(error) => Found::Passes(below, Some(error)),
            None => Found::Limit(Limit { below, above, low: None, high: None, replications }),
        })
    }

    /// Finds the highest passing load and its confidence interval. `best` always holds the latest result, in case the
    /// search is interrupted.
    pub(crate) fn precisely(&self, best: &mut Option<Found>) -> Result<(), Halt> {
        let fixed = self.system.question.replications;
        let mut replications = fixed.unwrap_or(INITIAL_REPLICATIONS);
        let (from, stride) = self.likely_start()?;
        let (mut start, mut stride) = self.approach(from, stride, replications)?;

        loop {
            let found = best.insert(self.bracket((start, stride), replications)?);
            let (Found::Limit(Limit { below: last, .. }) | Found::Fails(last) | Found::Passes(last, _)) = found;
            let mut most = self.system.replications_max(&last.trial);
            let mut is_settled = last.trial.is_certain();
            let mut answer = (last.factor, last.trial.passes());
            start = self.grid.index(last.factor);

            if let Found::Limit(limit) = found {
                // Choose how many grid steps to search for each end of the confidence interval. Skip the search (-1) if
                // only the initial two replications have run, because they can agree by chance.
                let steps = if replications >= most {
                    INTERVAL_STEPS_MAX
                } else if replications > INITIAL_REPLICATIONS {
                    1
                } else {
                    -1
                };
                limit.low = self.certain(start, -1, steps, replications)?;
                if limit.low.is_some() || replications >= most {
                    limit.high = self.certain(start + 1, 1, steps, replications)?;
                }
                is_settled = limit.high.is_some();
                answer = (limit.low.unwrap_or(answer.0), true);
            }

            if is_settled || replications >= most {
                // A few replications can all have, or all lack, a harm that only some runs have.
                let (factor, passes) = answer;
                let trial = self.system.confirm(&Point::new(factor, self.set), replications)?.trial;
                most = trial.assessment.replications();
                if trial.passes() == passes && (trial.is_certain() || !is_settled) || replications >= most {
                    return Ok(());
                }
            }
            (stride, replications) = (1, most.min(REPLICATION_GROWTH * replications));
        }
    }

    /// Searches up to `steps` from the index `start` for a load with a statistically certain result: a pass if
    /// `direction` is downwards, or a failure if it is upwards.
    fn certain(&self, start: i32, direction: i32, steps: i32, replications: u32) -> Result<Option<f64>, Halt> {
        for offset in [0, 1, 2, 4, 8, 16, 32].into_iter().filter(|offset| *offset <= steps) {
            let PointOutcome { factor, trial, .. } =
                self.system.test(&self.point(start + direction * offset), replications)?;
            if trial.is_certain() && trial.passes() == (direction < 0) {
                return Ok(Some(factor));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_finds_the_highest_passing_load_from_any_starting_point() {
        let grid = Grid::new(0.15, 1_000.0);
        let first = *grid.range.start();
        let last = *grid.range.end();
        for limit in first - 1..=last {
            for start in [(first, 1), (0, 7), (last + 3, 1)] {
                let expected = match limit {
                    _ if limit < first => Located::None,
                    _ if limit == last => Located::All,
                    _ => Located::UpTo(limit),
                };
                assert!(grid.locate(start, &mut |index| Ok(index <= limit)).is_ok_and(|found| found == expected));
            }
        }
    }
}
