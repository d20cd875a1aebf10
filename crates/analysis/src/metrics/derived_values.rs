//! The values of the [derived metrics](crate::derived_metrics) in a replication, or in a time window of it.
//!
//! Checks use these values instead of deriving them from the stored metrics. The confidence interval of a single
//! replication needs batch means, which this module also computes. For a time window, it also computes the metrics of
//! the incidents that overlap the window.

use gameday_engine::measure::subject::Subject;
use gameday_engine::measure::windows::Covered;
use gameday_engine::measure::{Measure, Tally};
use gameday_loader::layout::Layout;
use gameday_loader::schema::During;
use models::world::Gauge;
use sim_core::metric_value::MetricValue;
use sim_core::{Time, metric};

use super::check_metrics::tallies;
use super::{Replication, chunk_means, harm, mean};
use crate::derived_metrics::{ERROR_RATE, REPLICAS, THROUGHPUT};
use crate::incidents::detect_incidents;

/// System-wide values that are computed once and shared by all windows of a replication.
pub(super) struct Totals {
    /// Whether any service has a `Predict` step, which models a prediction that can be wrong.
    pub(super) predicts: bool,
    /// The running replicas of all services.
    running: Running,
}

/// The number of running replicas, as a pair: (overall mean, end time and count of each sampling interval).
type Running = (f64, Vec<(Time, f64)>);

impl Totals {
    pub(super) fn new(layout: &Layout<'_>, replication: &Replication) -> Totals {
        let mut total = 0.0;
        let mut steps = Vec::new();
        for running in replication.measure.services.iter().map(|meter| &meter.gauges[Gauge::Running as usize]) {
            total += running.mean();
            steps.resize(running.steps.len(), (Time::ZERO, 0.0));
            steps.iter_mut().zip(&running.steps).for_each(|(sum, (end, count))| *sum = (*end, sum.1 + count));
        }
        Totals { predicts: layout.scenario.predicts(), running: (total, steps) }
    }
}

/// Computes the derived metrics of `subjects` in the window `during`. Every replication gives the same metrics in the
/// same order.
pub(super) fn metrics(
    layout: &Layout<'_>,
    (replication, totals): (&Replication, &Totals),
    during: During,
    subjects: &[Subject],
) -> Vec<MetricValue> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let window = measure.windows.covered(during);
    let seconds = window.map_or(measure.measured(replication.end), |window| window.span).as_secs_f64();
    let part = Part { measure, during, window, seconds };
    let hours = |kind: &str, subject: &str, count: f64| {
        MetricValue::new(kind, subject, metric::REPLICA_HOURS, "h", count * (seconds / 3_600.0)).lower()
    };
    let mut list = Vec::new();
    let has_hours = window.is_none() && !scenario.has_cluster();
    for &subject in subjects {
        let (kind, name) = subject.label(scenario);
        list.extend(part.requests(subject, (kind, name)));
        if let Subject::Service(index) = subject {
            let running = &measure.services[index].gauges[Gauge::Running as usize];
            let (count, steps) = part.replicas(running.mean(), &running.steps);
            list.push(replicas((kind, name), count, &steps));
            list.extend(has_hours.then(|| hours(kind, name, count)));
        }
    }
    let (total, total_steps) = part.replicas(totals.running.0, &totals.running.1);
    list.push(replicas(("run", ""), total, &total_steps));
    list.extend(window.is_none().then(|| hours("run", "", total)));
    list.extend(window.map(|window| incidents(layout, replication, window)).unwrap_or_default());
    list
}

/// The part of a run over which metrics are derived: a check's time window, or the whole run.
struct Part<'a> {
    measure: &'a Measure,
    during: During,
    window: Option<&'a Covered>,
    seconds: f64,
}

impl Part<'_> {
    fn has_step(&self, end: Time) -> bool {
        self.window.is_none_or(|window| window.ends.binary_search(&end).is_ok())
    }

    /// The error rate and the throughput.
    fn requests(&self, subject: Subject, (kind, name): (&str, &str)) -> [MetricValue; 2] {
        let batches = tallies(self.measure, subject, self.during);
        let total = Tally::total(batches);
        // For throughput, count the responses that arrive within the window. A request that starts in the window may
        // finish long after it.
        let ok = self.measure.windows.requests(self.during, subject).map_or(total.ok(), |window| window.responses);
        let percent = |tally: &Tally| tally.success_ratio(None).map(|share| 100.0 - 100.0 * share);
        let error_rate = MetricValue {
            sections: batches.iter().filter_map(percent).collect(),
            ..MetricValue::new(kind, name, ERROR_RATE, "%", percent(&total).unwrap_or(f64::NAN))
        };
        let steps = subject.meter(self.measure).steps.iter().filter(|step| self.has_step(step.end));
        let rates: Vec<_> = steps.map(|step| (step.end, step.ok as f64 / step.length.as_secs_f64())).collect();
        let throughput = MetricValue {
            sections: chunk_means(&rates),
            ..MetricValue::new(kind, name, THROUGHPUT, "1/s", ok as f64 / self.seconds)
        };
        [error_rate.lower(), throughput.higher()]
    }

    /// Restricts a replica count to this time window. `whole` is the mean count over the whole run, and `all` is the
    /// count in each sampling interval.
    fn replicas(&self, whole: f64, all: &[(Time, f64)]) -> Running {
        let Some(window) = self.window else { return (whole, all.to_vec()) };
        let step = |end: &Time| all.binary_search_by_key(end, |(end, _)| *end).ok();
        let steps: Vec<(Time, f64)> = window.ends.iter().filter_map(step).map(|at| all[at]).collect();
        (mean(steps.iter().map(|(_, count)| *count)), steps)
    }
}

fn replicas((kind, name): (&str, &str), count: f64, steps: &[(Time, f64)]) -> MetricValue {
    MetricValue { sections: chunk_means(steps), ..MetricValue::new(kind, name, REPLICAS, "replicas", count).lower() }
}

/// Computes the metrics of the incidents that overlap `window`. Each incident counts in full, including its part
/// outside the window.
fn incidents(layout: &Layout<'_>, replication: &Replication, window: &Covered) -> Vec<MetricValue> {
    let step = layout.scenario.step().as_secs_f64();
    // Use a small margin, so that rounding cannot make an incident that is adjacent to the window overlap it.
    let margin = 1e-6 * step;
    let overlapping = detect_incidents(layout, replication).iter().filter(|incident| {
        let from = incident.from_s.unwrap_or(0.0);
        let to = incident.to_s.unwrap_or(f64::INFINITY);
        let first = window.ends.partition_point(|end| from >= end.as_secs_f64() - margin);
        window.ends.get(first).is_some_and(|end| to > end.as_secs_f64() - step + margin)
    });
    harm::metrics(overlapping)
}
