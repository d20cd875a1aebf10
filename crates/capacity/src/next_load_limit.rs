//! Estimates the load limit of a system whose bottleneck has been given more capacity.
//!
//! These runs have several times the load of the others, so the search starts at a prediction and takes coarse steps.

use gameday_studies::trials::results::Trial;
use gameday_studies::trials::runner::Halt;

use crate::bottleneck::{RELIEF, ROUNDS};
use crate::load_limit_search::{Found, LIKELY_UTILISATION, Limit, Search};
use crate::system_under_test::{INITIAL_REPLICATIONS, Point};

/// Without a prediction, the search first raises the load by this factor.
const STRIDE: f64 = 1.3;
/// It interpolates between two loads that differ by about this factor. Its few replications cannot resolve less.
const STEP: f64 = 1.06;
/// Each of its loads needs no more replications once it has this many requests.
const REQUESTS: f64 = 200_000.0;

/// Finds the limit after the `first`. The overrides of `search` relieve the `bottleneck`.
pub(crate) fn find(search: &Search<'_>, first: &Limit, bottleneck: &str, today: &Trial) -> Result<Found, Halt> {
    let (grid, predicted) = if search.system.runner.takes_shortcuts() {
        (search.grid.coarser(search.grid.index(STEP).max(1)), predict(search, first, bottleneck)?)
    } else {
        (search.grid.clone(), None)
    };
    let (from, stride) = match predicted {
        Some(factor) => (factor, 1),
        None => (first.factor(), grid.index(STRIDE).max(1)),
    };

    let requests = from * today.metric("run", "", "requests").unwrap_or(0.0);
    let replications = ((REQUESTS / requests).ceil() as u32).clamp(1, 2 * INITIAL_REPLICATIONS);
    Search { grid: &grid, ..*search }.roughly(from, stride, replications)
}

/// The multiple of today's load at which the bottleneck has used up its relief, or another service is likely to fail.
/// `None` if the relief does not help.
fn predict(search: &Search<'_>, first: &Limit, bottleneck: &str) -> Result<Option<f64>, Halt> {
    let Search { system, set, .. } = search;
    // This is the run that has confirmed the bottleneck.
    let relieved = system.test(&Point::new(ROUNDS[0] * first.factor(), set), 1)?;
    if !relieved.trial.passes() {
        return Ok(None);
    }

    // Utilisation follows the request rate, which for `users` is not in proportion to their number.
    let rate = system.load.rate(relieved.factor, &relieved.trial);
    let first_rate = system.load.rate(first.factor(), &first.below.trial);
    let busiest_other = relieved.trial.busiest().into_iter().find(|(name, _)| *name != bottleneck);
    let growth = busiest_other.map_or(RELIEF, |(_, percent)| rate / first_rate * LIKELY_UTILISATION / percent);
    Ok(Some(relieved.factor.max(first.factor() * growth.min(RELIEF))))
}
