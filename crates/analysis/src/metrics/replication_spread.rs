//! The spread between replications over time: the median and the central 50% and 95% ranges at each sampling interval.

use gameday_engine::measure::StepMetrics;
use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::{Group, Series};
use sim_core::stats::interpolated_quantile as quantile;

use super::Replication;

/// The minimum number of replications for which quantiles across them are meaningful.
const REPLICATIONS_MIN: usize = 5;

/// The quantiles across replications, with their column names.
const LINES: [(f64, &str); 5] = [(0.025, "p2.5"), (0.25, "p25"), (0.5, "p50"), (0.75, "p75"), (0.975, "p97.5")];

/// The quantiles across replications of the run's failures per second and p99 latency, at each sampling interval.
pub(crate) fn series(replications: &[Replication]) -> Option<Series> {
    if replications.len() < REPLICATIONS_MIN {
        return None;
    }
    let steps: Vec<&[StepMetrics]> =
        replications.iter().map(|replication| replication.measure.run.steps.as_slice()).collect();
    let length = steps.iter().map(|steps| steps.len()).min()?;
    let failed = |step: &StepMetrics| step.failed as f64 / step.length.as_secs_f64();
    let slow = |step: &StepMetrics| step.quantiles.map_or(f64::NAN, |[_, _, p99]| p99 as f64 / 1e6);
    let mut values = Vec::new();
    for select in [&failed as &dyn Fn(&StepMetrics) -> f64, &slow] {
        let mut at_each = (0..length).map(|at| steps.iter().map(|steps| select(&steps[at])).collect::<Vec<f64>>());
        let sorted: Vec<Vec<f64>> = at_each.by_ref().map(sorted).collect();
        values
            .extend(LINES.map(|(share, _)| sorted.iter().map(|values| quantile(values, share)).collect::<Vec<f64>>()));
    }
    let columns = |name: &str, unit: &'static str| LINES.map(|(_, line)| (format!("{name}.{line}"), unit));
    let t_s = steps[0][..length].iter().map(|step| step.end.as_secs_f64()).collect();
    let columns = [columns("failed", "1/s"), columns(metric::LATENCY_P99, "ms")].concat();
    Some(Series::new("spread", "run", &columns, vec![Group { subject: String::new(), t_s, values }]))
}

/// Sorts `values` in ascending order and drops NaN.
fn sorted(mut values: Vec<f64>) -> Vec<f64> {
    values.retain(|value| !value.is_nan());
    values.order_by(f64::total_cmp);
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_interpolate_and_ignore_nan() {
        let values = sorted(vec![3.0, 1.0, f64::NAN, 2.0, 5.0, 4.0]);
        assert_eq!([0.0, 0.025, 0.25, 0.5, 1.0].map(|share| quantile(&values, share)), [1.0, 1.1, 2.0, 3.0, 5.0]);
        assert!(quantile(&[], 0.5).is_nan());
    }
}
