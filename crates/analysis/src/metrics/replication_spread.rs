//! The spread between replications over time: the median and the central 50% and 95% ranges at each sampling interval.

use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::{Group, Series};
use sim_core::stats::interpolated_quantile as quantile;

use super::Replication;

/// The minimum number of replications for which quantiles across them are meaningful.
const REPLICATIONS_MIN: usize = 5;

/// The quantiles across replications, with their column names.
const LINES: [(f64, &str); 5] = [(0.025, "p2.5"), (0.25, "p25"), (0.5, "p50"), (0.75, "p75"), (0.975, "p97.5")];

/// For each sampling interval of one replication: its end in seconds, the failures per second and the p99 latency.
pub(super) struct Course(Vec<(f64, [f64; 2])>);

impl Course {
    pub(super) fn of(replication: &Replication) -> Course {
        let steps = replication.measure.run.steps.iter().map(|step| {
            let failed = step.failed as f64 / step.length.as_secs_f64();
            let p99_ms = step.quantiles.map_or(f64::NAN, |[_, _, p99]| p99 as f64 / 1e6);
            (step.end.as_secs_f64(), [failed, p99_ms])
        });
        Course(steps.collect())
    }
}

/// The quantiles across replications of the run's failures per second and p99 latency, at each sampling interval.
pub(super) fn series(courses: &[&Course]) -> Option<Series> {
    if courses.len() < REPLICATIONS_MIN {
        return None;
    }

    let length = courses.iter().map(|course| course.0.len()).min()?;
    let mut values = vec![Vec::new(); 2 * LINES.len()];
    for step in 0..length {
        for (quantity, columns) in values.chunks_mut(LINES.len()).enumerate() {
            let sorted = sorted(courses.iter().map(|course| course.0[step].1[quantity]).collect());
            for (column, (share, _)) in columns.iter_mut().zip(LINES) {
                column.push(quantile(&sorted, share));
            }
        }
    }

    let columns = |name: &str, unit: &'static str| LINES.map(|(_, line)| (format!("{name}.{line}"), unit));
    let t_s = courses[0].0[..length].iter().map(|(end_s, _)| *end_s).collect();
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
