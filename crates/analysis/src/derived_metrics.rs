//! Metrics that can be named in checks and studies but are not stored: they are derived from stored metrics at lookup.
//!
//! | Name | Subjects | Unit | Definition |
//! |---|---|---|---|
//! | `error_rate` | run, workload, region, service | % | 100 minus `ok_share`, so requests that hang count as errors |
//! | `throughput` | run, workload, region, service | 1/s | Successful requests per second. `rate` is the offered load. |
//! | `replicas` | run, service | replicas | The mean replica count. For the run, the total of all services. |
//! | `replica_hours` | run | h | The total of all services |
//!
//! Because they are derived, these metrics are also available for results stored by earlier gameday releases. A
//! scenario without a cluster stores no replica metrics, because its replica counts cannot change. The counts are read
//! from the scenario instead.

use std::collections::BTreeMap;

use gameday_loader::Loaded;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Scenario, Service};
pub use sim_core::metric::{AVAILABILITY, ERROR_RATE};
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::results::Results;
use sim_core::{Time, metric};

/// Successful requests per second.
pub const THROUGHPUT: &str = "throughput";
/// The name of the metric for a service's mean replica count or, for the whole run, the sum over all services.
pub const REPLICAS: &str = "replicas";

/// A stored metric's key and value. The key is the kind of object measured (such as `service`), that object's name and
/// the metric's name.
pub type Row = ([String; 3], f64);

/// Whether `metric` is derived from other metrics and never stored.
pub fn is_derived(metric: &Metric) -> bool {
    matches!(
        (metric.kind.as_str(), metric.name.as_str()),
        ("run" | "workload" | "region" | "service", ERROR_RATE | THROUGHPUT)
            | ("run" | "service", REPLICAS)
            | ("run", metric::REPLICA_HOURS)
    )
}

/// Whether `metric` is a replica count or replica-hours. For a scenario without a cluster, these come from
/// `fixed_replicas`.
pub fn counts_replicas(metric: &Metric) -> bool {
    matches!((metric.kind.as_str(), metric.name.as_str()), ("run" | "service", REPLICAS | metric::REPLICA_HOURS))
}

/// Computes each service's mean replicas and replica-hours from its fixed replica count, because a run without a
/// cluster does not store them. Empty if the scenario has a cluster.
pub(crate) fn fixed_replicas(scenario: &Scenario) -> Vec<Row> {
    if scenario.has_cluster() {
        return Vec::new();
    }
    let warm_up = gameday_engine::event_loop::measured_from(scenario).since(Time::ZERO);
    let hours = scenario.duration.saturating_sub(warm_up).as_secs_f64() / 3_600.0;
    let rows = |(service, settings): (&String, &Service)| {
        let count = f64::from(settings.replica_count());
        [(metric::REPLICAS_MEAN, count), (metric::REPLICA_HOURS, count * hours)]
            .map(|(name, value)| (["service", service.as_str(), name].map(str::to_owned), value))
    };
    scenario.services.iter().flat_map(rows).collect()
}

/// Looks up the stored metric called `name` for the same service, workload or other object as `metric`. Returns NaN if
/// it is missing.
fn stored(metric: &Metric, name: &str, rows: &[Row]) -> f64 {
    let found = rows.iter().find(|(key, _)| key[0] == metric.kind && key[1] == metric.subject && key[2] == name);
    found.map_or(f64::NAN, |(_, value)| *value)
}

/// The value of `metric`, stored in `rows` or derived from them. NaN if it is undefined.
pub(crate) fn value(metric: &Metric, rows: &[Row]) -> f64 {
    let own = |name: &str| stored(metric, name, rows);
    let total = |name: &str| {
        let services = rows.iter().filter(|(key, _)| key[0] == "service" && key[2] == name);
        services.map(|(_, value)| *value).reduce(|sum, value| sum + value).unwrap_or(f64::NAN)
    };
    match metric.name.as_str() {
        name if !is_derived(metric) => own(name),
        ERROR_RATE => 100.0 - own(metric::OK_SHARE),
        THROUGHPUT if own(metric::OK) == 0.0 => 0.0,
        // Divide the successful requests by the measurement's duration. That duration is not stored, but equals
        // `requests / rate`.
        THROUGHPUT => own(metric::OK) / own(metric::REQUESTS) * own(metric::RATE),
        REPLICAS if metric.kind == "service" => own(metric::REPLICAS_MEAN),
        REPLICAS => total(metric::REPLICAS_MEAN),
        _ => total(metric::REPLICA_HOURS),
    }
}

/// Estimates the mean of `metric` and the half-width of its confidence interval, for a run whose individual
/// replications were not kept. `recorded` holds the mean and half-width of each stored metric.
///
/// The interval of `error_rate` is that of `ok_share`, its complement. The interval of a total is
/// the sum of its parts' intervals, which is an upper bound. Returns `None` if the metric is undefined.
pub fn estimate(
    metric: &Metric,
    scenario: &Scenario,
    recorded: &BTreeMap<[String; 3], (f64, Option<f64>)>,
) -> Option<(f64, Option<f64>)> {
    let mut means: Vec<Row> = Vec::new();
    let mut half_widths: Vec<Row> = Vec::new();
    let fixed = fixed_replicas(scenario).into_iter().filter(|(key, _)| !recorded.contains_key(key));
    let fixed = fixed.map(|(key, value)| (key, (value, Some(0.0))));
    for (key, (mean, half_width)) in recorded.clone().into_iter().chain(fixed) {
        means.push((key.clone(), mean));
        half_widths.push((key, half_width.unwrap_or(f64::NAN)));
    }
    let mean = value(metric, &means);
    let half_width = match metric.name.as_str() {
        ERROR_RATE if is_derived(metric) => stored(metric, metric::OK_SHARE, &half_widths),
        THROUGHPUT if is_derived(metric) => {
            let ok = stored(metric, metric::OK, &means);
            if ok == 0.0 { 0.0 } else { stored(metric, metric::OK, &half_widths) * mean / ok }
        }
        _ => value(metric, &half_widths),
    };
    (!mean.is_nan()).then_some((mean, Some(half_width).filter(|width| !width.is_nan())))
}

/// Resolves a metric name, as written in a check of the scenario `loaded`, and returns its stored or derived value from
/// `results`.
///
/// # Errors
///
/// If the name matches no metric, or several.
pub fn named(loaded: &Loaded, results: &Results, name: &str) -> Result<MetricValue, String> {
    let catalogue = crate::metrics::catalogue(&Layout::of(&loaded.scenario), &loaded.inputs, During::Whole);
    let metric = catalogue.find(name)?.clone();
    if let Some(stored) = results.figure(&metric.kind, &metric.subject, &metric.name) {
        return Ok(stored.clone());
    }
    let recorded = results.figures.iter().map(|stored| {
        let key = [&stored.metric.kind, &stored.metric.subject, &stored.metric.name].map(String::clone);
        (
            key,
            (
                stored.value,
                stored.low.zip(stored.high).map(|(low, high)| (high - stored.value).max(stored.value - low)),
            ),
        )
    });
    // Results omit counters that are zero, so treat a missing counter as 0. Any other missing metric, including an
    // alert's, is undefined.
    let missing = if metric.counted && !metric.kind.starts_with("alert") { 0.0 } else { f64::NAN };
    let (value, half_width) = estimate(&metric, &loaded.scenario, &recorded.collect()).unwrap_or((missing, None));
    let (low, high) = half_width.map(|half_width| sim_core::results::possible(&metric.unit, value, half_width)).unzip();
    Ok(MetricValue { metric, value, low, high, sections: Vec::new() })
}
