//! Adds the number of replicas to the results of a sweep, as its cost if it has measured no other.

use gameday_analysis::cell::{Cell, CellName};
use gameday_analysis::derived_metrics::REPLICAS;
use sim_core::metric_value::MetricValue;
use sim_core::study::{Estimate, Point, StudyResults};

use super::plan::Plan;
use super::work_sharing::{Record, Store};

/// The maximum number of stored runs that are read for this.
const READS_MAX: usize = 1_000;

/// Returns `results` with one more metric: the mean number of replicas in the first replication of each configuration.
#[doc(hidden)]
pub fn with_replicas(plan: &Plan, results: &StudyResults, store: &dyn Store) -> StudyResults {
    let mut results = results.clone();
    if results.points.len() > READS_MAX {
        return results;
    }
    let mut metric = MetricValue::new("run", "", REPLICAS, "replicas", 0.0).metric;
    let measured = |point: &Point| {
        let planned = plan.points.iter().find(|planned| planned.label == point.label)?;
        Some(Cell::parse(&store.load(CellName { point: planned.fingerprint, replication: 0 })?)?.value(&metric))
    };
    let mut means = Vec::from_iter(results.points.iter().map(|point| measured(point).unwrap_or(f64::NAN)));
    // The runs of a scenario without a cluster do not record its replicas, but the sweep knows those that it sets.
    if means.iter().any(|mean| mean.is_nan()) {
        let swept = |point: &Point| {
            let own =
                results.factors.iter().zip(&point.levels).filter(|(factor, _)| factor.path.ends_with(".replicas"));
            own.filter_map(|(factor, level)| factor.levels[*level].magnitude).sum::<f64>()
        };
        means = results.points.iter().map(swept).collect();
        metric.unit = "swept replicas".to_owned();
    }
    for (point, mean) in results.points.iter_mut().zip(means) {
        point.estimates.push(Estimate { mean, half_width: None, median: None, samples: vec![mean] });
    }
    results.metrics.push(metric);
    results
}
