//! Measures each traced endpoint: its call sequence, its time outside calls, its failures, and how much longer a call
//! takes as seen by the caller (client span) than by the endpoint (server span).

use std::collections::BTreeMap;

use telemetry::traces::Status;

use super::proxies::Targets;
use super::request_stages::{self, Item, Timeline};
use super::{FAST_FAILURE, SLOW_FAILURE, Traced, call_sequences};
use crate::distribution_fit::Shape;
use crate::duration_statistics::{latency, mean, quantile, sorted};
use crate::formatting::{count, counted};
use crate::inferred_model::{Body, Failure, Flow, Model, Observed, OwnTime, Transit};
use crate::span_grouping::{Call, Cause, Request};

/// The maximum number of traced requests from which an endpoint's call sequence is inferred. Larger sets are sampled
/// evenly.
const FLOW_REQUESTS_MAX: usize = 4_000;
/// This quantile of the gaps between client and server spans estimates the overhead of a call that did not queue.
const UNQUEUED_QUANTILE: f64 = 0.1;
/// The part of a connection checkout beyond this multiple of the uncontended checkout time counts as waiting for the
/// pool.
const CHECKOUT_WAIT_FACTOR: f64 = 1.5;
/// This quantile of the connection checkout durations estimates the uncontended checkout time.
const FREE_CHECKOUT_QUANTILE: f64 = 0.25;

/// Stores the measurements of every traced endpoint in `model`, and returns the timing summary of each request.
pub(super) fn measure(traced: &Traced<'_>, targets: &Targets, model: &mut Model) -> Vec<Timeline> {
    let mut timelines = vec![Timeline::default(); traced.requests.len()];
    let mut clients: Vec<Option<&Call>> = vec![None; traced.requests.len()];
    for call in traced.requests.iter().flat_map(|request| &request.calls).filter(|call| call.has_span) {
        if let Some(callee) = call.callee.filter(|callee| !traced.requests[*callee as usize].is_dependency) {
            clients[callee as usize] = Some(call);
        }
    }
    for (endpoint, all) in traced.by_endpoint.iter().enumerate().filter(|(_, all)| !all.is_empty()) {
        let typical = typical(all, traced);
        let stride = typical.len().div_ceil(FLOW_REQUESTS_MAX);
        let mut sequences = Vec::new();
        for index in all {
            let (timeline, items, tail) = request_stages::from_request(&traced.requests[*index], traced, targets);
            timelines[*index] = timeline;
            if typical.binary_search(index).is_ok_and(|rank| rank % stride == 0) {
                sequences.push((items, tail));
            }
        }
        let endpoint = &mut model.endpoints[endpoint];
        endpoint.observed = observed(all, &clients, traced);
        if endpoint.body == Body::Fixed {
            continue;
        }
        if let Body::Traced(own) = &mut endpoint.body {
            *own = Flow { requests: typical.len(), ..flow(&sequences) };
        }
        endpoint.time = Some(own_time(&typical, &timelines, traced));
        endpoint.failure = failure(all, &typical, &timelines, traced);
        let gap = |index: &usize| {
            let client = clients[*index].filter(|client| client.is_ok())?;
            Some((client.seconds() - traced.requests[*index].seconds()).max(0.0))
        };
        let gaps: Vec<f64> = typical.iter().filter_map(gap).collect();
        if 2 * gaps.len() > typical.len() {
            let measured = mean(&gaps);
            let gaps = sorted(gaps);
            let typical = quantile(&gaps, 0.5);
            endpoint.transit = Transit {
                measured: Some(measured),
                typical: typical.min(measured),
                fitted: typical.min(measured),
                least: Some(quantile(&gaps, UNQUEUED_QUANTILE)),
                own_max: 0.0,
            };
        }
    }
    timelines
}

/// Selects the requests that represent an endpoint's normal behaviour, preferring successful requests that have server
/// spans.
fn typical(all: &[usize], traced: &Traced<'_>) -> Vec<usize> {
    let rank = |index: &usize| (traced.requests[*index].is_ok(), !traced.requests[*index].is_dependency);
    let best = all.iter().map(rank).max();
    all.iter().copied().filter(|index| Some(rank(index)) == best).collect()
}

fn flow(sequences: &[(Vec<Item>, f64)]) -> Flow {
    let items: Vec<&[Item]> = sequences.iter().map(|(items, _)| &items[..]).collect();
    let (nodes, mut gaps): (Vec<_>, Vec<f64>) = call_sequences::infer(&items).into_iter().unzip();
    gaps.push(sequences.iter().map(|(_, tail)| tail).sum());
    let longest = gaps.iter().enumerate().rev().max_by(|a, b| a.1.total_cmp(b.1));
    Flow { nodes, time_position: longest.map_or(0, |(position, _)| position), requests: sequences.len() }
}

fn own_time(typical: &[usize], timelines: &[Timeline], traced: &Traced<'_>) -> OwnTime {
    // A checkout takes some time even if a connection is free. Count that much as service time, and only the rest as
    // waiting.
    let checkouts = typical.iter().map(|index| timelines[*index].checkout).filter(|time| *time > 0.0);
    let usual = CHECKOUT_WAIT_FACTOR * quantile(&sorted(checkouts.collect()), FREE_CHECKOUT_QUANTILE);
    let own = |index: &usize| {
        let timeline = &timelines[*index];
        (timeline.own + timeline.checkout.min(usual)) / f64::from(traced.requests[*index].messages)
    };
    let waits: Vec<f64> = typical.iter().map(|index| (timelines[*index].checkout - usual).max(0.0)).collect();
    let source = format!("{} in {}", counted(typical.len(), "span"), traced.files);
    OwnTime { known_wait: mean(&waits), ..OwnTime::new(Shape::fit(&sorted(typical.iter().map(own).collect())), source) }
}

/// Measures the failures that an endpoint causes itself: failed requests in which no outgoing call failed.
fn failure(all: &[usize], typical: &[usize], timelines: &[Timeline], traced: &Traced<'_>) -> Option<Failure> {
    let (failed, passed): (Vec<usize>, Vec<usize>) = all.iter().partition(|index| !traced.requests[**index].is_ok());
    let own = failed.iter().filter(|index| !timelines[**index].has_failed_call);
    let own: Vec<&Request> = own.map(|index| &traced.requests[*index]).collect();
    let mut statuses: BTreeMap<u16, usize> = BTreeMap::new();
    for request in &own {
        *statuses.entry(if let Status::Response(status) = request.status { status } else { 500 }).or_default() += 1;
    }
    let (status, _) = statuses.into_iter().max_by_key(|(_, count)| *count)?;
    let times = sorted(own.iter().map(|request| request.seconds()).collect());
    let usual = mean(&typical.iter().map(|index| traced.requests[*index].seconds()).collect::<Vec<_>>());
    let has_no_calls = 2 * own.iter().filter(|request| request.calls.is_empty()).count() > own.len();
    let is_different = !(FAST_FAILURE * usual..SLOW_FAILURE * usual).contains(&mean(&times));
    let time = (has_no_calls && is_different).then(|| Shape::fit(&times));
    let total = if time.is_some() { all.len() } else { own.len() + passed.len() };
    let source = format!("{} of {} spans in {}", count(own.len() as f64), count(total as f64), traced.files);
    Some(Failure { share: own.len() as f64 / total as f64, status, time, source })
}

fn observed(all: &[usize], clients: &[Option<&Call>], traced: &Traced<'_>) -> Observed {
    let is_seen = |index: &&usize| clients[**index].is_some() || traced.requests[**index].is_dependency;
    let includes_queue = 2 * all.iter().filter(is_seen).count() > all.len();
    let outcome = |index: &usize| match (clients[*index], &traced.requests[*index]) {
        (Some(client), _) if includes_queue => client.is_ok().then(|| client.seconds()),
        (_, request) => request.is_ok().then(|| request.seconds() / f64::from(request.messages)),
    };
    let successes: Vec<f64> = all.iter().filter_map(outcome).collect();
    let is_message = |request: &&Request| matches!(request.source, Cause::Message(_));
    let batched =
        all.iter().map(|index| &traced.requests[*index]).filter(is_message).map(|message| message.messages - 1);
    Observed {
        count: all.len() as f64 + batched.map(f64::from).sum::<f64>(),
        rate: None,
        failed: Some(1.0 - successes.len() as f64 / all.len() as f64),
        latency: latency(successes, &format!("spans in {}", traced.files)),
        includes_queue,
    }
}
