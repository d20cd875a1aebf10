//! Collects time series for a chart that overlays a study's configurations, using the first replication of each. They
//! are read from stored results, so nothing is simulated.

use gameday_analysis::cell::{Cell, CellName};
use gameday_analysis::metrics::timeline::{self, TIMELINES_MAX};
use sim_core::order::Order;
use sim_core::results::Series;
use sim_core::study::StudyResults;

use super::plan::Plan;
use crate::driver::{Record, Store};

/// Returns the time series of the compared configurations. If a chart cannot show them all, the baseline and the
/// winners come first.
///
/// Returns `None` for a sweep with too many configurations, because a few of them would not be representative.
pub fn variants(plan: &Plan, results: &StudyResults, store: &dyn Store) -> Option<Series> {
    let mut points: Vec<usize> = (0..results.points.len()).collect();
    if points.len() > TIMELINES_MAX {
        if !results.factors.is_empty() {
            return None;
        }
        points.order_by_key(|&at| at > 0 && results.winners.iter().all(|winner| winner.best != at));
    }
    let timelines = points.into_iter().filter_map(|at| {
        let planned = plan.points.iter().find(|planned| planned.label == results.points[at].label)?;
        let cell = Cell::parse(&store.load(CellName { point: planned.fingerprint, replication: 0 })?)?;
        Some((planned.label.clone(), cell.timeline))
    });
    timeline::series("variant", timelines)
}
