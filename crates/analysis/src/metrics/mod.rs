//! Turns measured replications into results: metrics with confidence intervals, time series and distributions.
//!
//! `confidence_intervals` combines the replications of a metric, and decides whether it has a confidence interval.

pub(crate) mod achieved_slowdown;
pub mod aggregation;
pub(crate) mod alerts;
pub(crate) mod assumed_fencing;
mod batched_calls;
mod call_graph;
mod chaos;
mod check_metrics;
pub(crate) mod check_samples;
mod check_validation;
mod cluster;
pub(crate) mod combined;
pub(crate) mod component_readings;
pub(crate) mod confidence_intervals;
mod connections;
mod containers;
pub(crate) mod cpu;
pub(crate) mod decisions;
mod derived_values;
mod dora;
mod faults_without_effect;
pub(crate) mod gitops;
pub mod harm;
mod health;
mod journeys;
pub mod names;
pub mod partitions;
pub(crate) mod pod_states;
mod queue_limits;
mod release;
mod replication_spread;
mod resource_time_series;
pub(crate) mod stateful_set_stalls;
mod telemetry;
pub mod timeline;

pub use chaos::journal;
pub use check_metrics::{catalogue, known};
pub use check_validation::expectations;
pub use confidence_intervals::over_replications;
use gameday_engine::alerting::Alerting;
use gameday_engine::measure::{Measure, Meter, Readings, ServiceMeter, StepMetrics, Tally};
use gameday_engine::telemetry::TelemetryStats;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Scenario, Service};
use models::cluster::ReplicaSetId;
use models::outcome::Outcome;
use models::schedule::Unfit;
pub use names::{Catalogue, NameError};
use sim_core::logs::Logs;
use sim_core::metric_value::MetricValue;
use sim_core::results::{Group, Series};
use sim_core::stats::{Histogram, mean};
use sim_core::{SimDuration, Time, metric};

use crate::diagnosis::first_causes;
use crate::incidents::detect_incidents;

/// The confidence level of all intervals.
pub(crate) const LEVEL: f64 = 0.95;

/// The unit of a yes-or-no outcome, which is 1 or 0 in each replication.
pub const PROBABILITY: &str = "of 1";

/// The latency assigned to a failed request in percentiles that include failures.
const FAILURE_LATENCY: SimDuration = SimDuration::from_millis(metric::FAILURE_MS as u64);

/// The percentiles of the latency of successful requests.
const PERCENTILES: [(&str, f64); 4] = [
    (metric::LATENCY_P50, 0.5),
    (metric::LATENCY_P95, 0.95),
    (metric::LATENCY_P99, 0.99),
    (metric::LATENCY_P999, 0.999),
];

/// The percentiles of the latency of all requests, in which failures rank as the slowest.
const PERCENTILES_OF_ALL: [(&str, f64); 2] = [(metric::LATENCY_ALL_P50, 0.5), (metric::LATENCY_ALL_P99, 0.99)];

/// Services with at most this many replicas get per-replica metrics.
const REPLICAS_LISTED: usize = 32;

/// The raw measurements of one replication.
pub struct Replication {
    /// The counts and time series that the engine recorded.
    pub measure: Measure,
    /// The simulated time at which the replication ended.
    pub end: Time,
    /// For each replica of each service, the attempts that it started after the warm-up and its mean number of busy
    /// cores. Empty if the run ended during the warm-up.
    pub replicas: Vec<Vec<(u64, f64)>>,
    /// The node-hours of each pool. The last entry is for nodes without a pool.
    pub node_hours: Vec<f64>,
    /// The node-hours of each pool that are charged at the on-demand price.
    pub on_demand_hours: Vec<f64>,
    /// The time at which the warm-up ended, paired with the on-demand node-hours used until then.
    pub warm: (Time, Vec<f64>),
    /// The pods that are unschedulable at the end: their replica set, their number and the reason.
    pub unplaced: Vec<(ReplicaSetId, u32, Unfit)>,
    /// The alerts, if the scenario has monitoring.
    pub alerts: Option<Alerting>,
    /// The numbers of traces and log lines that were produced and retained.
    pub telemetry: TelemetryStats,
    /// What the replication cost to simulate and to measure, in steps of [work](sim_core::work).
    pub work: u64,
    /// The cached result of [`detect_incidents`]. The other fields must not change once it is set.
    pub incidents: std::sync::OnceLock<Vec<sim_core::results::DegradedPeriod>>,
}

/// The total number of queued and running requests over all services, in each sampling interval.
pub(crate) fn requests_in_system(layout: &Layout<'_>, replication: &Replication) -> Vec<f64> {
    let all = series(layout, replication);
    let Some(queue) = all.iter().find(|series| series.name == "queue") else { return Vec::new() };
    let steps = queue.groups.first().map_or(0, |group| group.t_s.len());
    let at =
        |step: usize| queue.groups.iter().flat_map(|group| &group.values).filter_map(|column| column.get(step)).sum();
    (0..steps).map(at).collect()
}

/// The metrics of one replication, without confidence intervals. Every replication has the same metrics in the same
/// order, with NaN for undefined ones.
pub(crate) fn metrics(layout: &Layout<'_>, replication: &Replication) -> Vec<MetricValue> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let span = measure.measured(replication.end);
    let predicts = scenario.predicts();
    let mut list = Vec::new();
    let has_cluster = scenario.has_cluster();
    let stream = |kind, subject: &str, meter: &Meter| {
        let total = meter.total();
        let unfinished = (total.begun - total.ended()) as f64;
        let mut list = stream(kind, subject, (&meter.sections, &total), span, predicts);
        list.push(MetricValue::new(kind, subject, "unfinished", "requests", unfinished).counted().lower().rare());
        let unsent = total.unsent() as f64;
        list.push(MetricValue::new(kind, subject, metric::UNSENT, "requests", unsent).counted().lower().rare());
        list
    };
    list.extend(stream("run", "", &measure.run));
    for (name, meter) in scenario.workloads.keys().zip(&measure.workloads) {
        list.extend(stream("workload", name, meter));
    }
    for (name, meter) in scenario.regions.keys().zip(&measure.regions) {
        list.extend(stream("region", name, meter));
    }
    for (index, (name, service)) in scenario.services.iter().enumerate() {
        let meter = &measure.services[index];
        list.extend(stream("service", name, &meter.calls));
        list.push(MetricValue::new("service", name, "attempts", "requests", meter.attempts as f64).counted());
        list.extend(load(name, &meter.gauges, service, &Readings::mean));
        list.extend(cpu::metrics(scenario, measure, models::service::ServiceId(index as u16), (name, service)));
        list.extend(connections::metrics(scenario, measure, models::service::ServiceId(index as u16), name));
        list.extend(waits(name, meter));
        if has_cluster {
            list.extend(cluster::service(layout, replication, index));
        }
        list.extend(containers::metrics(
            scenario,
            replication,
            models::service::ServiceId(index as u16),
            (name, service),
        ));
        let replicas = replication.replicas.get(index).map_or(&[][..], Vec::as_slice);
        if replicas.len() <= REPLICAS_LISTED && !has_cluster {
            list.extend(replicas.iter().enumerate().flat_map(|(number, &(taken, working))| {
                let subject = format!("{name}[{number}]");
                let metric = |metric: &str, unit, value| MetricValue::new("server", &subject, metric, unit, value);
                [metric("taken", "requests", taken as f64), metric("working", "cores", working)]
            }));
        }
    }
    list.extend(journeys::metrics(scenario, measure));
    list.extend(component_readings::metrics(layout, replication));
    list.extend(release::metrics(layout, replication));
    list.extend(dora::metrics(layout, replication));
    list.extend(cluster::metrics(layout, replication));
    if scenario.estimate_over.is_some() {
        // Only an estimate gives it a value.
        let unit = if scenario.has_prices() { "$" } else { "h" };
        list.push(MetricValue::new("run", "", metric::PERIOD_COST, unit, f64::NAN).lower());
    }
    let incidents = detect_incidents(layout, replication);
    list.extend(chaos::metrics(layout, replication, incidents));
    if let Some(monitoring) = &scenario.monitoring {
        list.extend(alerts::metrics(monitoring, replication, incidents));
    }
    list.extend(telemetry::metrics(layout, replication));
    list.extend(harm::metrics(incidents));
    list.extend(harm::by_subject(scenario, incidents));
    list
}

/// Computes the request metrics of `subject` from its batches and their total, which lasts for `span`. `predicts` is set
/// if the scenario has `Predict` steps, whose responses can be wrong.
fn stream(
    kind: &str,
    subject: &str,
    (sections, total): (&[Tally], &Tally),
    span: SimDuration,
    predicts: bool,
) -> Vec<MetricValue> {
    let count = |name: &str, value: u64| MetricValue::new(kind, subject, name, "requests", value as f64).counted();
    let mut list =
        vec![count("requests", total.begun), count("ok", total.ok()).higher(), count("failed", total.failed()).lower()];
    let failures = Outcome::ALL.into_iter().filter(|outcome| !outcome.is_served());
    list.extend(
        failures.map(|outcome| count(&format!("failed.{}", outcome.label()), total.count(outcome)).lower().rare()),
    );
    list.push(count("degraded", total.count(Outcome::Degraded)).lower().rare());
    list.push(count("invalid", total.count(Outcome::Invalid)).rare());
    list.push(MetricValue::new(kind, subject, "rate", "1/s", total.begun as f64 / span.as_secs_f64()));
    let spread = |name: &str, unit, select: &dyn Fn(&Tally) -> Option<f64>| MetricValue {
        sections: sections.iter().filter_map(select).collect(),
        ..MetricValue::new(kind, subject, name, unit, select(total).unwrap_or(f64::NAN))
    };
    // Latency needs no batch means: its intervals come from the histograms of the batches.
    let latency = |name, ms: Option<f64>| MetricValue::new(kind, subject, name, "ms", ms.unwrap_or(f64::NAN)).lower();
    // Studies report these metrics of the whole run by default.
    let headline = |metric: MetricValue| if kind == "run" { metric.headline() } else { metric };
    if kind != "service" {
        list.push(headline(spread(metric::GOOD_SHARE, "%", &|tally| tally.good().map(|share| 100.0 * share)).higher()));
        for (name, q) in PERCENTILES_OF_ALL {
            list.push(headline(latency(
                name,
                total.latency_of_all(q, FAILURE_LATENCY).map(|all| all.as_nanos() as f64 / 1e6),
            )));
        }
    }
    list.push(headline(
        spread(metric::OK_SHARE, "%", &|tally| tally.success_ratio(None).map(|share| 100.0 * share)).higher(),
    ));
    let degraded = |tally: &Tally| {
        (tally.ended() > 0).then(|| 100.0 * tally.count(Outcome::Degraded) as f64 / tally.ended() as f64)
    };
    list.push(spread(metric::DEGRADED_SHARE, "%", &degraded).lower().rare());
    if predicts {
        let accuracy = |tally: &Tally| {
            let responses = tally.ok() - tally.count(Outcome::Invalid);
            (responses > 0).then(|| 100.0 - 100.0 * tally.count(Outcome::Wrong) as f64 / responses as f64)
        };
        list.push(headline(spread("accuracy", "%", &accuracy).higher()));
    }
    list.push(latency(metric::LATENCY_MEAN, (total.ok() > 0).then(|| total.latency.mean() / 1e6)));
    list.extend(PERCENTILES.map(|(name, q)| latency(name, quantile_ms(&total.latency, q))));
    list
}

fn quantile_ms(histogram: &Histogram, q: f64) -> Option<f64> {
    (histogram.count() > 0).then(|| histogram.quantile(q) as f64 / 1e6)
}

/// The utilisation and queue length of a service, from its gauges. `mean` averages a gauge over the period of interest.
fn load(name: &str, gauges: &[Readings; 4], service: &Service, mean: &dyn Fn(&Readings) -> f64) -> Vec<MetricValue> {
    let [busy, working, waiting, running] = gauges;
    let number = |metric: &str, readings: &Readings| MetricValue {
        sections: chunk_means(&readings.steps),
        ..MetricValue::new("service", name, metric, "requests", mean(readings))
    };
    let share = |metric: &str, readings: &Readings, per_replica: f64| MetricValue {
        sections: chunk_means(&shares(readings, running, per_replica)),
        ..MetricValue::new("service", name, metric, "%", 100.0 * mean(readings) / (per_replica * mean(running)))
    };
    let mut list = Vec::new();
    list.extend(service.workers.map(f64::from).map(|workers| share("utilisation", busy, workers)));
    list.extend(service.usable_cores().map(|cores| share("cpu", working, cores)));
    list.push(number("in_service", busy));
    list.push(number("waiting", waiting).lower());
    list
}

/// The mean and p99 queueing time of attempts at a service.
fn waits(name: &str, meter: &ServiceMeter) -> [MetricValue; 2] {
    let mean = if meter.waits.is_empty() { f64::NAN } else { meter.waits.mean() / 1e6 };
    let p99 = quantile_ms(&meter.waits, 0.99).unwrap_or(f64::NAN);
    [(metric::WAIT_MEAN, mean), ("wait.p99", p99)]
        .map(|(metric, value)| MetricValue::new("service", name, metric, "ms", value).lower())
}

/// The utilisation in each sampling interval, in percent. Each running replica has a capacity of `per_replica`.
fn shares(used: &Readings, running: &Readings, per_replica: f64) -> Vec<(Time, f64)> {
    let steps = used.steps.iter().zip(&running.steps);
    steps.map(|(&(end, used), &(_, running))| (end, 100.0 * used / (per_replica * running))).collect()
}

/// Splits `steps` into at most twenty batches and returns their means.
fn chunk_means(steps: &[(Time, f64)]) -> Vec<f64> {
    let size = steps.len().div_ceil(20).max(1);
    steps.chunks(size).map(|chunk| mean(chunk.iter().map(|(_, mean)| *mean))).collect()
}

/// The event logs of one replication, except the states of its pods.
pub(crate) fn logs(layout: &Layout<'_>, replication: &Replication) -> Logs {
    let measure = &replication.measure;
    let mut logs = Logs {
        members: cluster::members(layout, replication),
        releases: release::log(layout, replication),
        decisions: decisions::log(layout, measure, replication.end),
        partitions: partitions::log(layout, measure),
        funnel: journeys::funnel(layout.scenario, measure),
        pushes: dora::log(layout, replication),
        call_graph: call_graph::edges(layout, replication),
        component_uses: call_graph::component_uses(layout.scenario),
        health: health::periods(layout, replication),
        causes: first_causes(layout, measure),
        ..cluster::logs(layout, replication)
    };
    if let Some(alerts) = &replication.alerts {
        alerts::add_logs(&mut logs, alerts, detect_incidents(layout, replication));
    }
    logs
}

/// The series of one replication.
pub(crate) fn series(layout: &Layout<'_>, replication: &Replication) -> Vec<Series> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let workloads: Vec<_> = scenario.workloads.keys().zip(&measure.workloads).collect();
    let mut list =
        vec![counts("traffic", "workload", "offered", &workloads), latencies("latency", "workload", &workloads)];
    list.extend(calls(scenario, measure));
    if workloads.len() > 1 {
        list.push(counts("traffic", "run", "offered", &[(&String::new(), &measure.run)]));
    }
    if scenario.regions.len() > 1 {
        let regions: Vec<_> = scenario.regions.keys().zip(&measure.regions).collect();
        list.push(counts("regions", "region", "offered", &regions));
        list.push(latencies("region_latency", "region", &regions));
    }
    list.extend(crate::diagnosis::root_cause::series(layout, measure));
    list.push(utilisation(scenario, measure));
    list.extend(resource_time_series::series(scenario, measure));
    list.extend(cluster::series(layout, replication));
    list.extend(release::series(layout, replication));
    list.extend(component_readings::series(layout, replication));
    list.extend(chaos::strengths(layout, measure));
    list.extend(journeys::series(scenario, measure));
    list.extend(alerts::budgets(replication));
    list.push(queues(scenario, measure));
    list
}

/// Those of the [`series`] that show how the strategies of services behave.
pub(crate) fn strategy_series(layout: &Layout<'_>, replication: &Replication) -> Vec<Series> {
    let mut list = Vec::from(calls(layout.scenario, &replication.measure));
    list.extend(cluster::series(layout, replication));
    list.extend(release::series(layout, replication));
    list.push(queues(layout.scenario, &replication.measure));
    list
}

/// The rates and the latencies of the calls to each service.
fn calls(scenario: &Scenario, measure: &Measure) -> [Series; 2] {
    let meters = measure.services.iter().map(|service| &service.calls);
    let streams: Vec<_> = scenario.services.keys().zip(meters).collect();
    [counts("calls", "service", "calls", &streams), latencies("service_latency", "service", &streams)]
}

fn queues(scenario: &Scenario, measure: &Measure) -> Series {
    let queue = |(name, service): (&String, &ServiceMeter)| {
        let [busy, _, waiting, _] = &service.gauges;
        gauge_group(name, &[&waiting.steps, &busy.steps])
    };
    let groups = scenario.services.keys().zip(&measure.services).map(queue).collect();
    Series::new("queue", "service", &[("waiting", "requests"), ("in_service", "requests")], groups)
}

pub(crate) fn utilisation(scenario: &Scenario, measure: &Measure) -> Series {
    let groups = scenario.services.iter().enumerate().map(|(index, (name, service))| {
        let [busy, working, _, running] = &measure.services[index].gauges;
        let share = |used, per_replica: Option<f64>| shares(used, running, per_replica.unwrap_or(f64::NAN));
        gauge_group(name, &[&share(busy, service.workers.map(f64::from)), &share(working, service.usable_cores())])
    });
    Series::new("utilisation", "service", &[("busy", "%"), ("cpu", "%")], groups.collect())
}

fn gauge_group(subject: &str, gauges: &[&[(Time, f64)]]) -> Group {
    let t_s = gauges[0].iter().map(|(end, _)| end.as_secs_f64()).collect();
    let values = gauges.iter().map(|steps| steps.iter().map(|(_, mean)| *mean).collect());
    Group { subject: subject.to_owned(), t_s, values: values.collect() }
}

type Streams<'a> = [(&'a String, &'a Meter)];

/// Builds a series with one row per sampling interval.
fn stepped(
    name: &str,
    kind: &str,
    columns: [(&str, &str); 3],
    streams: &Streams<'_>,
    row: impl Fn(SimDuration, &StepMetrics) -> [f64; 3],
) -> Series {
    let group = |(subject, meter): &(&String, &Meter)| {
        let mut values = vec![Vec::new(); 3];
        for step in &meter.steps {
            let cells = row(step.length, step);
            values.iter_mut().zip(cells).for_each(|(column, cell)| column.push(cell));
        }
        Group {
            subject: (*subject).clone(),
            t_s: meter.steps.iter().map(|step| step.end.as_secs_f64()).collect(),
            values,
        }
    };
    Series::new(name, kind, &columns, streams.iter().map(group).collect())
}

/// The series of started, successful and failed requests per second.
fn counts(name: &str, kind: &str, begun: &str, streams: &Streams<'_>) -> Series {
    let columns = [begun, "ok", "failed"].map(|name| (name, "1/s"));
    stepped(name, kind, columns, streams, |length, step| {
        [step.begun, step.ok, step.failed].map(|count| count as f64 / length.as_secs_f64())
    })
}

/// Latency percentiles of each sampling interval.
fn latencies(name: &str, kind: &str, streams: &Streams<'_>) -> Series {
    let columns = ["p50", "p95", "p99"].map(|name| (name, "ms"));
    stepped(name, kind, columns, streams, |_, step| {
        step.quantiles.map_or([f64::NAN; 3], |quantiles| quantiles.map(|nanos| nanos as f64 / 1e6))
    })
}
