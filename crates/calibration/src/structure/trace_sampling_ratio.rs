//! Estimates the trace sampling ratio, and looks for signs of biased sampling, such as tail sampling.

use std::collections::BTreeMap;

use sim_core::SimDuration;

use super::logs_and_metrics::{Counted, combined};
use super::recording_period::TRACES_MIN;
use super::{Evidence, Traced};
use crate::duration_statistics::{mean, variance};
use crate::formatting::{percent, time};
use crate::inferred_model::Model;
use crate::span_grouping::{Cause, Request};

/// A sampling ratio above this value is rounded up to 1. The missing traces are put down to recordings that start and
/// end at different times.
const COMPLETE: f64 = 0.9;
/// The Unix time of 1980. Earlier timestamps are taken to be relative to the start of the recording, as in a Chrome
/// trace, so their real date is unknown.
const UNDATED: f64 = 315_532_800.0;
/// A log or counter is considered incomplete if there are clearly more traces than the requests that it counted: at
/// least this multiple of its count, plus an allowance for sampling error.
const UNDERCOUNT_FACTOR: f64 = 1.1;
/// The sampling error allowed in a number of traces, in standard deviations.
const COUNT_SIGMAS: f64 = 4.0;
/// Request counts from logs or metrics are cut to the time range of the traces, provided that they cover at least this
/// fraction of that range.
const COMMON_PERIOD_MIN: f64 = 0.5;
/// Trace sampling counts as biased if the traced error rate exceeds this multiple of the rate in logs or metrics, plus
/// sampling error.
const ERROR_BIAS_FACTOR: f64 = 1.5;
/// Trace sampling counts as biased if the traced mean latency exceeds this multiple of the mean in logs or metrics,
/// plus sampling error.
const LATENCY_BIAS_FACTOR: f64 = 1.15;
/// The sampling error allowed in the mean latency of traces, in standard errors.
const LATENCY_SIGMAS: f64 = 3.0;
/// Without logs or metrics to compare with, tail sampling is suspected only if there are at least this many traces.
const BIAS_TRACES_MIN: f64 = 20.0;
/// Without logs or metrics to compare with, tail sampling is suspected if more than this fraction of the traces failed.
const FAILED_TRACES_MAX: f64 = 0.2;

/// Sets the model's sampling ratio, and the rate of each traced endpoint.
pub(super) fn infer(evidence: Evidence<'_>, traced: &Traced<'_>, counted: &mut [Counted], model: &mut Model) {
    if traced.requests.is_empty() {
        return;
    }
    report_other_period(traced, counted, model);
    complete_counts(traced, counted, model);
    let mut by_service: BTreeMap<usize, Vec<&Counted>> = BTreeMap::new();
    counted.iter().for_each(|counts| by_service.entry(counts.service).or_default().push(counts));
    let endpoints = model.by_service();
    // Estimate the sampling ratio at one service that has both traces and request counts from logs or metrics. Choose
    // the service with the most traced requests.
    let pairs = by_service.iter().map(|(service, counted)| {
        let is_counted = |index: &&usize| counted.iter().any(|counts| counts.endpoint.is_none_or(|own| own == **index));
        let requests: Vec<&Request> =
            endpoints[*service].iter().filter(is_counted).flat_map(|index| traced.requests_of(*index)).collect();
        let is_traced = |counts: &&&Counted| counts.endpoint.is_none_or(|index| traced.count(index) > 0);
        (requests, counted.iter().filter(is_traced).copied().collect::<Vec<_>>())
    });
    let pair = pairs
        .filter(|(requests, _)| requests.iter().any(|request| !request.is_dependency))
        .max_by_key(|pair| pair.0.len());
    let compared = pair.as_ref().and_then(|(requests, counted)| {
        let rate: f64 = counted.iter().filter_map(|counts| rate_during(counts, traced)).sum();
        let ratio = requests.len() as f64 / traced.seconds() / rate;
        ratio
            .is_finite()
            .then_some((if ratio > COMPLETE { 1.0 } else { ratio }, "their number and the counted requests"))
    });
    let kept = traced.traces.kept_share();
    let given = evidence.options.sample_ratio.map(|ratio| (ratio * kept, "--sample-ratio"));
    let stated = traced.traces.sampling().map(|stated| (stated.ratio * kept, stated.evidence));
    let found = compared.or(given).or(stated);
    tracing::debug!(chosen = ?found, ?given, ?stated, complete_above = COMPLETE, "sampling ratio");
    model.stated_sampling = Some(given.or(stated).map_or(kept, |(ratio, _)| ratio));
    model.sampling = found.map(|(ratio, _)| ratio);
    if let Some((ratio, basis)) = found.filter(|(ratio, _)| *ratio / kept <= COMPLETE) {
        model.notes.push(format!("the traces are {} of the requests, judging by {basis}", percent(ratio / kept)));
    }
    // Warn about an unknown sampling ratio, unless there are so few traces that the request rate itself is reported as
    // unknown.
    if found.is_none()
        && traced.requests.iter().filter(|request| !matches!(request.source, Cause::Call(_))).count() >= TRACES_MIN
    {
        let assumed = "so every request is assumed to have a trace";
        if model.has_ignored_counters {
            let limit = format!("the request counters cannot be used, {assumed}");
            model.add_doubt("traffic", limit, "pass --sample-ratio, or add an access log");
        } else {
            let limit = format!("no log or metric counts the requests, {assumed}");
            model.add_unknown("traffic", limit, "pass --sample-ratio, or add an access log or a request counter");
        }
    }
    let ratio = model.sampling.unwrap_or(kept);
    for endpoint in
        model.endpoints.iter_mut().filter(|endpoint| endpoint.observed.count > 0.0 && traced.seconds() > 0.0)
    {
        endpoint.observed.rate = Some(endpoint.observed.count / traced.seconds() / ratio);
    }
    let sign = match pair {
        Some((requests, counted)) if ratio < COMPLETE => bias(&requests, &counted),
        Some(_) => None,
        None => many_errors(traced).filter(|_| model.sampling != Some(1.0)),
    };
    if let Some(sign) = sign {
        let limit = format!("{sign}, as with tail sampling, so the fitted times and error rates are biased");
        model.add_doubt("traces", limit, "export traces before the tail sampler, or with head sampling only");
    }
}

/// Warns if the logs or metrics cover a different period than the traces, since comparing them then does not give the
/// sampling ratio.
fn report_other_period(traced: &Traced<'_>, counted: &[Counted], model: &mut Model) {
    let distance =
        |counts: &Counted| (counts.period.start - traced.period.end).max(traced.period.start - counts.period.end);
    let timed = counted.iter().filter(|counts| counts.rate().is_some());
    if let Some(other) =
        timed.min_by(|a, b| distance(a).total_cmp(&distance(b))).filter(|counts| distance(counts) > 0.0)
    {
        let apart = SimDuration::from_secs(distance(other).ceil() as u64);
        let source = &other.stats.source;
        let limit = format!("the traces are {apart} apart from {source}, and the traffic is assumed to be the same");
        let measure = "export the same period from every source";
        match traced.period.start.min(other.period.start) < UNDATED {
            true => model.add_unknown("traces", limit, measure),
            false => model.add_doubt("traces", limit, measure),
        }
    }
}

/// Scales up a service's request counts from logs or metrics if they are lower than its number of traced requests. This
/// happens when only one replica's log was supplied, for example.
fn complete_counts(traced: &Traced<'_>, counted: &mut [Counted], model: &mut Model) {
    for (service, endpoints) in model.by_service().into_iter().enumerate() {
        let is_traced =
            |counts: &&Counted| counts.service == service && counts.endpoint.is_none_or(|own| traced.count(own) > 0);
        let own: Vec<&Counted> = counted.iter().filter(is_traced).collect();
        let is_counted = |index: &usize| own.iter().any(|counts| counts.endpoint.is_none_or(|own| own == *index));
        let expected = own.iter().filter_map(|counts| rate_during(counts, traced)).sum::<f64>() * traced.seconds();
        let seen =
            endpoints.into_iter().filter(is_counted).map(|index| traced.roots(index).count()).sum::<usize>() as f64;
        if expected <= 0.0 || seen < UNDERCOUNT_FACTOR * expected + COUNT_SIGMAS * expected.sqrt() {
            continue;
        }
        let factor = seen / expected;
        let name = &model.services[service].name;
        model.notes.push(format!(
            "the logs or metrics count only {} of the traced requests of {name}, so their rate was scaled up",
            percent(1.0 / factor)
        ));
        for stats in counted.iter_mut().filter(|counts| counts.service == service).map(|counts| &mut counts.stats) {
            (stats.total, stats.failed) = (stats.total * factor, stats.failed.map(|failed| failed * factor));
            stats.arrivals.iter_mut().for_each(|interval| interval.count *= factor);
            stats.source += ", scaled up to the traces";
        }
    }
}

/// The request rate from a log or metric during the traced period. Falls back to its overall rate if the two periods
/// overlap too little.
fn rate_during(counted: &Counted, traced: &Traced<'_>) -> Option<f64> {
    let start = traced.period.start.max(counted.period.start);
    let end = traced.period.end.min(counted.period.end);
    if end - start < COMMON_PERIOD_MIN * traced.seconds() || counted.stats.arrivals.is_empty() {
        return counted.rate();
    }
    let inside = |interval: &telemetry::Interval| {
        interval.count
            * (((interval.start + interval.length).min(end) - interval.start.max(start)) / interval.length)
                .clamp(0.0, 1.0)
    };
    Some(counted.stats.arrivals.iter().map(inside).sum::<f64>() / (end - start))
}

/// Describes how the traced requests differ from all requests, if the difference is statistically significant.
fn bias(requests: &[&Request], counted: &[&Counted]) -> Option<String> {
    let all = combined(counted);
    let size = requests.len() as f64;
    let failed = requests.iter().filter(|request| !request.is_ok()).count() as f64;
    if let Some(share) = all
        .failed
        .filter(|share| failed > ERROR_BIAS_FACTOR * share * size + COUNT_SIGMAS * (share * size + 1.0).sqrt())
    {
        return Some(format!("{} of the traces fail but {} of the requests", percent(failed / size), percent(share)));
    }
    let times: Vec<f64> = requests.iter().filter(|request| request.is_ok()).map(|request| request.seconds()).collect();
    let traced = mean(&times);
    let error = (variance(&times) / size).sqrt();
    let latency = all.latency.filter(|latency| traced > LATENCY_BIAS_FACTOR * latency.mean + LATENCY_SIGMAS * error)?;
    Some(format!("traced requests take {} on average but all take {}", time(traced), time(latency.mean)))
}

fn many_errors(traced: &Traced<'_>) -> Option<String> {
    let roots = (0..traced.by_endpoint.len()).flat_map(|endpoint| traced.roots(endpoint));
    let (failed, all) = roots.fold((0.0, 0.0), |(failed, all), root| (failed + f64::from(!root.is_ok()), all + 1.0));
    (all >= BIAS_TRACES_MIN && failed > FAILED_TRACES_MAX * all)
        .then(|| format!("{} of the traces fail", percent(failed / all)))
}
