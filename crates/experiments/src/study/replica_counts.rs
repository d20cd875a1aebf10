//! Adds the number of replicas to the results of a sweep, as its cost if it has measured no other.

use gameday_analysis::cell::{Cell, CellName};
use gameday_analysis::derived_metrics::REPLICAS;
use sim_core::metric_value::MetricValue;
use sim_core::study::{Estimate, StudyResults};

use super::plan::Plan;
use super::work_sharing::{Record, Store};

/// The maximum number of stored runs that are read for this.
const POINTS_MAX: usize = 1_000;

/// Returns `results` with one more metric: the mean number of replicas in the first replication of each configuration.
#[doc(hidden)]
pub fn with_replicas(plan: &Plan, results: &StudyResults, store: &dyn Store) -> StudyResults {
    let mut results = results.clone();
    if results.points.len() > POINTS_MAX {
        return results;
    }
    let metric = MetricValue::new("run", "", REPLICAS, "replicas", 0.0).metric;
    for point in &mut results.points {
        let planned = plan.points.iter().find(|planned| planned.label == point.label);
        let cell =
            planned.and_then(|own| Cell::parse(&store.load(CellName { point: own.fingerprint, replication: 0 })?));
        let mean = cell.map_or(f64::NAN, |cell| cell.value(&metric));
        point.estimates.push(Estimate { mean, half_width: None, median: None, samples: vec![mean] });
    }
    results.metrics.push(metric);
    results
}
