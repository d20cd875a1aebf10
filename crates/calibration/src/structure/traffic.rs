//! Infers the workloads: the rate at each entry point over time, and its mix of routes.
//!
//! If the base scenario has a workload for an entry point, that workload is reused. Its rate comes from logs and
//! metrics, or else from root spans.

use std::collections::BTreeMap;

use sim_core::SimDuration;
use telemetry::Interval;
use telemetry::traces::Kind;

use super::logs_and_metrics::{Counted, combined};
use super::proxies::Proxies;
use super::recording_period::{Coverage, arrival};
use super::{SAMPLED_SHARE, Traced};
use crate::base_scenario::workload_path;
use crate::duration_statistics::merged;
use crate::formatting::{count, counted};
use crate::inferred_model::{Body, Model, Observed, Workload};
use crate::load_profile::LoadProfile;
use crate::span_grouping::Request;

/// Thresholds on the variance-to-mean ratio of the request counts per interval. Arrivals count as evenly spaced below
/// `EVEN`, and as bursty above `BURSTY`.
const EVEN: f64 = 0.25;
const BURSTY: f64 = 4.0;
/// Arrivals count as random (Poisson-like) if the variance-to-mean ratio of their counts is at least this value.
const RANDOM: f64 = 0.7;
/// The minimum number of traces needed to estimate the spacing of requests.
const SPACED_MIN: usize = 5;

/// The requests of one workload, as seen in traces and in logs or metrics.
#[derive(Default)]
struct Traffic<'a> {
    /// For each traced route, a triple: the endpoint that clients call (possibly a proxy), the endpoint that handles
    /// the requests, and the root requests of the route's traces.
    traced: Vec<(usize, usize, Vec<&'a Request>)>,
    /// The request counts from logs or metrics. Each entry is a triple: the endpoint that clients call (if it is
    /// known), the counts, and the fraction of the counted requests that come from external clients.
    counted: Vec<(Option<usize>, &'a Counted, f64)>,
}

/// Infers the workloads and adds them to `model`. Returns the time that the recording covers.
pub(super) fn infer(
    (traced, counted): (&Traced<'_>, &[Counted]),
    publishers: &[(usize, usize)],
    has_one_entry: Option<bool>,
    proxies: &mut Proxies<'_, '_>,
    model: &mut Model,
) -> Coverage {
    let mut all: BTreeMap<String, Traffic<'_>> = BTreeMap::new();
    let mut external = vec![0.0; model.endpoints.len()];
    let served: Vec<usize> = traced
        .requests
        .iter()
        .filter(|request| traced.operation(request.operation).kind == Kind::Server)
        .map(|request| request.service as usize)
        .collect::<std::collections::BTreeSet<_>>()
        .into_iter()
        .collect();
    for (endpoint, external) in external.iter_mut().enumerate() {
        let roots: Vec<&Request> = traced.roots(endpoint).collect();
        let Some(first) = roots.first() else { continue };
        let service = model.endpoints[endpoint].service;
        let is_job = traced.operation(first.operation).kind == Kind::Internal && served.contains(&service);
        let found = match is_job {
            true => Some((format!("{}-jobs", model.services[service].name), endpoint)),
            false => {
                enter(service, Some(endpoint), proxies, model).map(|(name, target)| (name, target.unwrap_or(endpoint)))
            }
        };
        if let Some((name, target)) = found {
            *external = roots.len() as f64;
            if target == endpoint && 2 * roots.len() > traced.count(endpoint) {
                model.endpoints[endpoint].transit.own_max = f64::MAX;
            }
            all.entry(name).or_default().traced.push((target, endpoint, roots));
        }
    }
    for (publisher, consumer) in publishers {
        let name = format!("{}-publishers", model.services[model.endpoints[*publisher].service].name);
        all.entry(name).or_default().traced.push((*publisher, *publisher, traced.requests_of(*consumer).collect()));
    }
    let by_service = model.by_service();
    for counts in counted {
        let endpoints = counts.endpoint.map_or(by_service[counts.service].clone(), |endpoint| vec![endpoint]);
        let spans: usize = endpoints.iter().map(|endpoint| traced.count(*endpoint)).sum();
        let roots: f64 = endpoints.iter().filter_map(|endpoint| external.get(*endpoint)).sum();
        let share = if spans == 0 { 1.0 } else { roots / spans as f64 };
        if let Some((name, target)) =
            (share > 0.0).then(|| enter(counts.service, counts.endpoint, proxies, model)).flatten()
        {
            all.entry(name).or_default().counted.push((target, counts, share));
        }
    }
    let is_only = all.len() == 1 && has_one_entry != Some(false) && proxies.base.scenario.workloads.is_empty();
    let roots: Vec<&Request> =
        all.values().flat_map(|traffic| &traffic.traced).flat_map(|traffic| &traffic.2).copied().collect();
    let coverage = Coverage::new(traced, &roots, counted, model);
    for (name, traffic) in all {
        let name = if is_only { "customers".to_owned() } else { name };
        let workload = workload(name, &traffic, (traced, &coverage), model);
        model.workloads.push(workload);
    }
    find_obsolete(traced, proxies, model);
    coverage
}

/// Decides where external requests to `service` enter the system. Returns the workload's name and the endpoint that it
/// calls, or `None` if the base scenario shows that the requests come from an untraced service instead.
fn enter(
    service: usize,
    endpoint: Option<usize>,
    proxies: &mut Proxies<'_, '_>,
    model: &mut Model,
) -> Option<(String, Option<usize>)> {
    let base = proxies.base;
    let route = endpoint.map(|endpoint| model.endpoints[endpoint].route.clone()).unwrap_or_default();
    let own = endpoint.and_then(|endpoint| model.endpoints[endpoint].base);
    let candidates = proxies
        .fronts
        .iter()
        .enumerate()
        .filter_map(|(index, fronts)| Some((index, proxies.choose(fronts, Some(service), &route)?.clone())));
    let best = candidates.min_by_key(|(_, front)| (Some(front.endpoint) != own, front.proxies.is_empty()));
    if let Some((index, front)) = best {
        let name = base.scenario.workloads.get_index(index)?.0.clone();
        return Some((name, endpoint.map(|endpoint| proxies.lead(&front, endpoint, model))));
    }
    let is_traced = |caller: usize| {
        model.endpoints.iter().any(|candidate| candidate.service == caller && matches!(candidate.body, Body::Traced(_)))
    };
    let calls = |endpoints: &Vec<crate::base_scenario::BaseEndpoint<'_>>| {
        endpoints.iter().flat_map(|candidate| &candidate.sites).any(|site| site.service == service)
    };
    let has_caller =
        base.endpoints.iter().enumerate().any(|(caller, endpoints)| calls(endpoints) && !is_traced(caller));
    let is_consumer = endpoint.is_none_or(|index| !matches!(model.endpoints[index].body, Body::Traced(_)))
        && base.is_consumer(service);
    (!has_caller && !is_consumer).then(|| (format!("{}-customers", model.services[service].name), endpoint))
}

fn workload(
    name: String,
    traffic: &Traffic<'_>,
    (traced, coverage): (&Traced<'_>, &Coverage),
    model: &mut Model,
) -> Workload {
    let ratio = model.sampling.unwrap_or(traced.traces.kept_share());
    let roots = || traffic.traced.iter().flat_map(|(.., roots)| roots);
    let arrivals: Vec<Interval> = roots().map(|root| arrival(root)).collect();
    let from_traces = LoadProfile::fit(&arrivals, &traced.period, &coverage.gaps).filter(|_| coverage.has_traced_rate);
    let timed: Vec<_> = traffic.counted.iter().filter(|(_, counts, _)| counts.rate().is_some()).collect();
    let scaled = |(_, counts, share): &&(_, &Counted, f64)| {
        counts
            .stats
            .arrivals
            .iter()
            .map(|interval| Interval { count: interval.count * share, ..*interval })
            .collect::<Vec<_>>()
    };
    let period =
        timed.iter().map(|(_, counts, _)| counts.period.clone()).reduce(|a, b| a.start.min(b.start)..a.end.max(b.end));
    let from_counts = period.and_then(|period| {
        LoadProfile::fit(&timed.iter().flat_map(scaled).collect::<Vec<_>>(), &period, &coverage.gaps)
    });
    // Use counts to judge burstiness only at a resolution of 1 s or finer. Counters scraped a few times per minute
    // cannot show it.
    let is_exact = timed.iter().flat_map(|(_, counts, _)| &counts.stats.arrivals).all(|counts| counts.length <= 1.0);
    let dispersion = from_traces
        .as_ref()
        .filter(|_| ratio == 1.0 && arrivals.len() >= SPACED_MIN)
        .or(from_counts.as_ref().filter(|_| is_exact))
        .and_then(|profile| profile.dispersion);
    let length = |profile: &LoadProfile| SimDuration::from_secs(profile.seconds.round() as u64);
    let (mut profile, source) = match (from_counts, from_traces) {
        (Some(profile), _) => {
            let source = format!(
                "{} requests in {}, {}",
                count(profile.mean * profile.seconds),
                length(&profile),
                timed[0].1.stats.source
            );
            (Some(profile), source)
        }
        (None, Some(mut profile)) => {
            profile.scale(1.0 / ratio);
            let source = format!("{} in {}, {}", counted(arrivals.len(), "trace"), length(&profile), traced.files);
            (Some(profile), source)
        }
        (None, None) => {
            (None, traffic.counted.first().map_or(traced.files, |(_, counts, _)| &counts.stats.source).to_owned())
        }
    };
    if let Some(dispersion) = dispersion.filter(|dispersion| *dispersion > BURSTY) {
        let limit = format!(
            "its requests per second vary {dispersion:.0} times as much as the random arrivals that are simulated"
        );
        model.add_unknown(&name, limit, "set `arrivals` to `Bursty`, or replay the log with `Times`");
    }
    let is_even = dispersion.is_some_and(|dispersion| dispersion < EVEN);
    if is_even {
        model.notes.push(format!(
            "the requests of {name} are evenly spaced, as from a load generator; they were fitted so, but the \
             scenario has random arrivals, which queue more"
        ));
    }
    let per_trace = coverage.factor / ratio / (traced.period.end - traced.period.start).max(1e-9);
    let (mix, uncounted, mut observed) = mix(traffic, per_trace, coverage.factor, model);
    if let Some(profile) = profile.as_mut() {
        profile.scale(1.0 + uncounted / profile.mean.max(1e-12));
    }
    observed.rate = profile.as_ref().map(|profile| profile.mean);
    let is_random = dispersion.is_some_and(|dispersion| dispersion >= RANDOM);
    Workload { name, mix, profile, is_even, is_random, source, observed }
}

/// Computes a workload's mix of endpoints. Returns each endpoint's fraction of the traffic, the rate of the routes that
/// appear in traces but not in logs or metrics, and the combined measurements.
///
/// `per_trace` is the request rate that one trace represents. `factor` corrects the counts from logs and metrics for
/// gaps in the recording.
fn mix(traffic: &Traffic<'_>, per_trace: f64, factor: f64, model: &Model) -> (Vec<(usize, f64)>, f64, Observed) {
    // Each entry is (endpoint that clients call, endpoint that handles the request, weight).
    let mut parts: Vec<(usize, usize, f64)> = Vec::new();
    for (target, counts, share) in &traffic.counted {
        let of_service =
            traffic.traced.iter().filter(|(_, endpoint, _)| model.endpoints[*endpoint].service == counts.service);
        let roots: usize = of_service.clone().map(|(.., roots)| roots.len()).sum();
        let weight = counts.rate().unwrap_or(counts.stats.total).max(1e-12) * share * factor;
        match target.zip(counts.endpoint) {
            Some((target, endpoint)) => parts.push((target, endpoint, weight)),
            None => parts.extend(
                of_service
                    .map(|(target, endpoint, own)| (*target, *endpoint, weight * own.len() as f64 / roots as f64)),
            ),
        }
    }
    // Add the traced routes that the counts omit, such as routes that bypass the proxy whose log was read.
    let has_rate = traffic.counted.iter().any(|(_, counts, _)| counts.rate().is_some());
    if !has_rate && !traffic.traced.is_empty() {
        parts.clear();
    }
    let rest = traffic.traced.iter().filter(|(_, endpoint, _)| parts.iter().all(|part| part.1 != *endpoint));
    let rest: Vec<_> =
        rest.map(|(target, endpoint, roots)| (*target, *endpoint, per_trace * roots.len() as f64)).collect();
    let uncounted = if has_rate { rest.iter().map(|part| part.2).sum() } else { 0.0 };
    parts.extend(rest);
    let total: f64 = parts.iter().map(|part| part.2).sum();
    let mut mix: BTreeMap<usize, f64> = BTreeMap::new();
    parts.iter().for_each(|(target, _, weight)| *mix.entry(*target).or_default() += weight / total);
    let whole: Vec<&Counted> =
        traffic.counted.iter().map(|(_, counts, _)| *counts).filter(|counts| counts.endpoint.is_none()).collect();
    let mut weights: BTreeMap<usize, f64> = BTreeMap::new();
    parts.iter().for_each(|(_, endpoint, weight)| *weights.entry(*endpoint).or_default() += weight / total);
    let each: Vec<(f64, &Observed)> =
        weights.iter().map(|(endpoint, weight)| (*weight, &model.endpoints[*endpoint].observed)).collect();
    let latencies: Vec<_> =
        each.iter().filter_map(|(weight, measured)| Some((*weight, measured.latency.as_ref()?))).collect();
    let mut observed = Observed {
        count: each.iter().map(|(_, measured)| measured.count).sum(),
        rate: None,
        failed: each.iter().filter_map(|(weight, measured)| Some(weight * measured.failed?)).reduce(|a, b| a + b),
        latency: merged(&latencies),
        includes_queue: each.iter().any(|(_, measured)| measured.includes_queue),
    };
    if !whole.is_empty() {
        let whole = combined(&whole);
        observed.failed = whole.failed.or(observed.failed);
        if whole.latency.is_some() && (observed.latency.is_none() || observed.count < SAMPLED_SHARE * whole.count) {
            observed = Observed { failed: observed.failed, ..whole };
        }
    }
    (mix.into_iter().collect(), uncounted, observed)
}

/// Marks a guessed workload as obsolete if the traces show that its services receive requests only from other services.
fn find_obsolete(traced: &Traced<'_>, proxies: &Proxies<'_, '_>, model: &mut Model) {
    let by_service = model.by_service();
    let is_traced = |service: usize| {
        by_service[service].iter().any(|endpoint| {
            traced.count(*endpoint) > 0 || matches!(model.endpoints[*endpoint].body, Body::Dependency(_))
        })
    };
    for (name, fronts) in proxies.base.scenario.workloads.keys().zip(&proxies.fronts) {
        let is_measured = model.workloads.iter().any(|workload| workload.name == *name);
        let is_guess = proxies.base.is_guess(&format!("{}.rate", workload_path(name)));
        if !is_measured
            && is_guess
            && !model.workloads.is_empty()
            && fronts.iter().all(|front| is_traced(front.service))
        {
            model.obsolete_workloads.push(name.clone());
        }
    }
}
