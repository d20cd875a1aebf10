//! Describes the requests of a whole run: totals, errors, slow or degraded responses, backlog and latency.

use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use super::{LISTED_MAX, root_cause};
use crate::format;
use crate::metrics_by_subject::{self, PERCENTILES};

/// The smallest percentage of slow, degraded or unfinished requests that is reported.
const REPORTED_MIN: f64 = 1.0;
/// The system counts as overloaded if at least this percentage of requests is unfinished at the end of the run.
const OVERRUN: f64 = 10.0;
/// A latency is labelled unstable if the width of its confidence interval is at least this fraction of its value.
const UNSTABLE: f64 = 0.5;

/// Summarises all requests in a sentence: "2.70% of 2,053,411 requests in 29 min failed (81% timeout, 19% queue full),
/// p99 212 ± 6 ms."
pub(crate) fn sentence(results: &Results) -> String {
    let time = format::duration(measured_seconds(results));
    let time = match results.replications {
        ..=1 if results.sample().replications > 1 => format!("the {time} of {}", super::sample::name(results)),
        ..=1 => time,
        count => format!("{count} replications of {time}"),
    };
    if total(results) == 0.0 {
        return format!("No requests in {time}.");
    }
    let requests = format::plural(total(results), "request");
    let outcome = match error_rate(results) {
        Some(rate) if rate > 0.0 => {
            let errors = errors(results).map_or_else(String::new, |errors| format!(" ({errors})"));
            format!("{} of {requests} in {time} {}{errors}", format::percent(rate), failed(results))
        }
        Some(_) => format!("None of {requests} in {time} failed"),
        None => format!("{requests} in {time}"),
    };
    let clauses: Vec<String> = std::iter::once(outcome).chain(impaired(results)).chain(tail(results)).collect();
    format!("{}.", clauses.join(", "))
}

/// Formats the request count, rate and failures: "18,026 (60 req/s), 666 failed (3.70%)".
pub(crate) fn totals(results: &Results) -> String {
    let total = total(results);
    let replications = results.replications;
    if total == 0.0 {
        return "none".to_owned();
    }
    let over = match replications {
        ..=1 if results.sample().replications > 1 => format!(" in {}", super::sample::name(results)),
        ..=1 => String::new(),
        _ => format!(" in {replications} replications"),
    };
    let rate = root_cause::rate(total / f64::from(replications.max(1)) / measured_seconds(results));
    let outcome = match error_rate(results) {
        Some(share) if share > 0.0 => match failures(results).filter(|_| backlog(results).is_none()) {
            Some(count) => format!(", {} failed ({})", format::count(count), format::percent(share)),
            None => format!(", {} {}", format::percent(share), failed(results)),
        },
        Some(_) => ", none failed".to_owned(),
        None => String::new(),
    };
    format!("{}{over} ({rate}){outcome}", format::count(total))
}

/// Returns the phrase for unsuccessful requests: "failed", or "failed or got no response" if the run ended with a
/// backlog. In that case, the error rate includes requests that never completed.
fn failed(results: &Results) -> &'static str {
    if backlog(results).is_some() { "failed or got no response" } else { "failed" }
}

/// Returns the measured duration of one replication in seconds, which excludes the warm-up.
fn measured_seconds(results: &Results) -> f64 {
    results.simulated_seconds - results.warm_up_seconds
}

/// The number of requests in all replications, excluding the warm-up.
pub(crate) fn total(results: &Results) -> f64 {
    let mean = metrics_by_subject::run(results).and_then(|row| row.requests).map(|metric| metric.value);
    mean.map_or(results.requests as f64, |mean| (mean * f64::from(results.replications)).round())
}

/// The number of failed requests in all replications, if there are any.
fn failures(results: &Results) -> Option<f64> {
    let mean: f64 = metrics_by_subject::run(results)?.failed.iter().map(|(_, count)| count).sum();
    (mean > 0.0).then(|| (mean * f64::from(results.replications)).round())
}

/// The percentage of all requests that did not succeed.
pub(crate) fn error_rate(results: &Results) -> Option<f64> {
    if let Some(rate) = metrics_by_subject::run(results).and_then(|row| row.error_rate()) {
        return Some(rate);
    }
    let sum = |name: &str| {
        let of_name = results.of_kind("workload").filter(|metric| metric.metric.name == name);
        of_name.map(|metric| metric.value).sum::<f64>()
    };
    let ok = sum(metric::OK);
    let failed = sum(metric::FAILED);
    (ok + failed > 0.0).then(|| 100.0 * failed / (ok + failed))
}

/// Whether any requests failed, or enough were slow or unfinished to be reported.
pub(super) fn has_bad_requests(results: &Results) -> bool {
    backlog(results).is_some() || slow(results).is_some() || error_rate(results).is_some_and(|rate| rate > 0.0)
}

/// The most frequent errors with their share of all failures: "81% timeout, 19% queue full".
pub(crate) fn errors(results: &Results) -> Option<String> {
    let failed = metrics_by_subject::run(results)?.failed;
    let total: f64 = failed.iter().map(|(_, count)| count).sum();
    let main = failed.iter().take(LISTED_MAX).filter(|(_, count)| *count >= 0.01 * total);
    let main = main.map(|(error, count)| format!("{:.0}% {}", 100.0 * count / total, error_in_words(error)));
    Some(main.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
}

fn error_in_words(error: &str) -> String {
    match error {
        "dependency" => "failed call to a dependency".to_owned(),
        "error" => "error response".to_owned(),
        "no_backend" => "no available replica".to_owned(),
        _ => error.replace(['_', '-'], " "),
    }
}

/// One clause each for slow, degraded and incorrect responses, if there are enough to report.
pub(crate) fn impaired(results: &Results) -> Vec<String> {
    let value = |name: &str| results.figure("run", "", name).map(|metric| metric.value);
    let degraded = value(metric::DEGRADED_SHARE).filter(|share| *share >= REPORTED_MIN);
    let incorrect = value(metric::ACCURACY).map(|accuracy| 100.0 - accuracy).filter(|share| *share > 0.0);
    let clauses = [
        slow(results)
            .map(|share| format!("{} took over {}", format::percent(share), format::duration(results.limit_s))),
        degraded.map(|share| format!("{} got a degraded response", format::percent(share))),
        incorrect.map(|share| format!("{} got an incorrect response", format::percent(share))),
    ];
    clauses.into_iter().flatten().collect()
}

/// The percentage of requests that succeeded but exceeded the latency threshold, if it is worth reporting.
pub(crate) fn slow(results: &Results) -> Option<f64> {
    let share = |name: &str| results.figure("run", "", name).map(|metric| metric.value);
    let slow = share(metric::OK_SHARE)? - share(metric::GOOD_SHARE)?;
    (slow >= REPORTED_MIN && results.limit_s.is_finite()).then_some(slow)
}

/// The percentage of requests that were still in flight at the end of the run.
fn unfinished(results: &Results) -> Option<f64> {
    let row = metrics_by_subject::run(results)?;
    let requests = row.requests?.value;
    let ended = row.ended?;
    Some(100.0 * (requests - ended) / requests)
}

/// Whether so many requests were unfinished at the end that the system did not keep up with its load.
pub(super) fn is_overrun(results: &Results) -> bool {
    unfinished(results).is_some_and(|share| share >= OVERRUN)
}

/// Describes a significant backlog: "42.2% of requests were still waiting for a response at the end of the run".
pub(crate) fn backlog(results: &Results) -> Option<String> {
    let share = unfinished(results).filter(|share| *share >= REPORTED_MIN)?;
    Some(format!("{} of requests were still waiting for a response at the end of the run", format::percent(share)))
}

/// Formats the run's latency percentiles: "p50 57.0 ms, p95 88.9 ms, p99 108 ms (successful requests)".
pub(crate) fn latency(results: &Results, with_margins: bool) -> Option<String> {
    let percentiles = PERCENTILES.iter().zip(metrics_by_subject::run(results)?.percentiles).take(3);
    let percentiles = percentiles.filter_map(|((_, name), metric)| {
        let metric = metric.filter(|metric| metric.value.is_finite())?;
        let value = if with_margins { percentile(metric)? } else { format::milliseconds(metric.value) };
        Some(format!("{name} {value}"))
    });
    let percentiles: Vec<String> = percentiles.collect();
    let mixed = if metrics_by_subject::rows(results, "workload").len() > 1 { ", all workloads" } else { "" };
    let list = percentiles.join(", ");
    (!list.is_empty()).then(|| match list.ends_with(')') {
        true => format!("{list} for successful requests{mixed}"),
        false => format!("{list} (successful requests{mixed})"),
    })
}

/// Formats the run's tail latency: "p99 212 ms". Returns `None` with several workloads, because their combined p99
/// describes none of them.
fn tail(results: &Results) -> Option<String> {
    let metric = match &metrics_by_subject::rows(results, "workload")[..] {
        [only] => only.percentiles[2]?,
        [] => results.figure("run", "", metric::LATENCY_P99)?,
        _ => return None,
    };
    let scope = if error_rate(results).is_some_and(|rate| rate > 1.0) { " of successful requests" } else { "" };
    Some(format!("p99{scope} {}", percentile(metric)?))
}

/// Formats a latency with its margin of error, or with "(unstable)" instead if it varied too much during the run.
fn percentile(metric: &MetricValue) -> Option<String> {
    let interval = metrics_by_subject::interval(metric);
    let is_stable = interval.is_none_or(|(low, high)| high - low < UNSTABLE * metric.value);
    let shown = format::with_margin(metric.value, interval.filter(|_| is_stable), &metric.metric.unit);
    metric.value.is_finite().then(|| if is_stable { shown } else { format!("{shown} (unstable)") })
}
