//! Connects the endpoints that publish messages to those that process them, through queues.
//!
//! A consumer span is matched to its producer through its parent span or a span link, or else by destination name. If
//! no producer is traced, the messages become a workload.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::order::Order;
use telemetry::traces::Protocol;

use super::{Traced, routes};
use crate::base_scenario::{Base, Names};
use crate::duration_statistics::median;
use crate::formatting::time;
use crate::inferred_model::{Body, Endpoint, Model, Queue, Route};
use crate::span_grouping::{Cause, Request, seconds};

/// If a request publishes about one message on average, the number is rounded to exactly 1. This is the tolerance for
/// that rounding, to which the sampling error is added.
const ONE_MESSAGE_TOLERANCE: f64 = 0.1;
/// When deciding whether each request publishes exactly one message, allow this many standard errors of sampling noise.
const ONE_MESSAGE_SIGMAS: f64 = 4.0;
/// The sampling error in the number of messages per request is `ONE_MESSAGE_SIGMAS / sqrt(sample size)`. This is a
/// lower bound on that square root, so that the tolerance does not become too wide for small samples.
const SAMPLE_ROOT_MIN: f64 = 10.0;
/// To detect growing consumer lag, the messages are split by time into this many parts, and the first and last parts
/// are compared.
const LAG_PARTS: usize = 4;
/// A consumer is saturated only if its final lag exceeds this many seconds.
const LAG_MIN_S: f64 = 1.0;
/// A consumer is saturated only if its lag grows by more than this factor.
const LAG_GROWTH: f64 = 2.0;

/// Infers message queues from the traces and adds them to `model`. Returns the endpoints at which messages enter the
/// system, each paired with the endpoint that consumes them.
pub(super) fn infer(
    traced: &Traced<'_>,
    (base, names): (&Base<'_>, &mut Names),
    model: &mut Model,
) -> Vec<(usize, usize)> {
    let mut entries = Vec::new();
    for consumer in 0..traced.by_endpoint.len() {
        let messages: Vec<&Request> =
            traced.requests_of(consumer).filter(|request| matches!(request.source, Cause::Message(_))).collect();
        let Some(example) = messages.first() else { continue };
        let (system, destination) = match &traced.operation(example.operation).protocol {
            Protocol::Messaging { system, destination, .. } => (system.as_str(), destination.as_str()),
            _ => ("", ""),
        };
        let partitions: BTreeSet<u16> = messages.iter().filter_map(|message| message.partition).collect();
        let partitions = partitions.last().filter(|_| system == "kafka").map(|last| usize::from(*last) + 1);
        let shares = publishers(traced, &messages, destination, model);
        let broker = shares.first().map(|(publisher, _)| model.endpoints[*publisher].service);
        let queue = add_queue(base, model, (broker, consumer), destination, partitions);
        let total: f64 = messages.iter().map(|message| f64::from(message.messages)).sum();
        for (publisher, share) in &shares {
            let sent = traced.requests_of(*publisher).filter(|request| request.is_ok()).count().max(1) as f64;
            let each = total * share / sent;
            // If each request publishes about one message, round that to exactly one. The two counts can differ because
            // some messages are still queued when the recording ends, and because linked traces are sampled separately.
            let each =
                if (each - 1.0).abs() < ONE_MESSAGE_TOLERANCE + ONE_MESSAGE_SIGMAS / sent.sqrt().max(SAMPLE_ROOT_MIN) {
                    1.0
                } else {
                    each
                };
            if let Body::Dependency(queues) = &mut model.endpoints[*publisher].body {
                queues.push((queue, each));
            }
        }
        report_lag(traced, &messages, consumer, model);
        if shares.is_empty() {
            let endpoint = add_publisher(base, names, model, queue, (system, destination));
            entries.push((endpoint, consumer));
        }
    }
    // If fewer messages are delivered than published, scale the deliveries up to one per message. A message without a
    // consumer span is still queued or was not sampled, so it must not be modelled as lost.
    for endpoint in &mut model.endpoints {
        if let Body::Dependency(queues) = &mut endpoint.body {
            let delivered = queues.iter().map(|(_, each)| each).sum::<f64>().min(1.0);
            queues.iter_mut().for_each(|(_, each)| *each /= delivered);
        }
    }
    entries
}

/// Warns if a consumer's lag grows during the recording, which means that it is saturated.
fn report_lag(traced: &Traced<'_>, messages: &[&Request], consumer: usize, model: &mut Model) {
    let wait = |message: &&Request| match message.source {
        Cause::Message(Some(published)) => {
            Some((message.start, seconds(traced.requests[published as usize].end, message.start)))
        }
        _ => None,
    };
    let mut waits: Vec<(u64, f64)> = messages.iter().filter_map(wait).collect();
    waits.order_by_key(|(start, _)| *start);
    let quarter = waits.len() / LAG_PARTS;
    let [first, last] = [&waits[..quarter], &waits[waits.len() - quarter..]]
        .map(|part| median(part.iter().map(|sample| sample.1).collect()));
    if last > LAG_MIN_S && last > LAG_GROWTH * first {
        let limit = format!(
            "its messages waited {} at the start of the recording and {} at the end, so it is already saturated",
            time(first),
            time(last)
        );
        model.add_unknown(
            &model.services[model.endpoints[consumer].service].name.clone(),
            limit,
            "add consumers, or record a calmer period",
        );
    }
}

/// Finds the endpoints that publish `messages`, each with the fraction that it publishes.
fn publishers(traced: &Traced<'_>, messages: &[&Request], destination: &str, model: &Model) -> Vec<(usize, f64)> {
    let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
    for message in messages {
        if let Cause::Message(Some(published)) = message.source {
            *counts.entry(traced.requests[published as usize].endpoint as usize).or_default() += 1;
        }
    }
    counts.retain(|endpoint, _| {
        model.endpoints.get(*endpoint).is_some_and(|candidate| matches!(candidate.body, Body::Dependency(_)))
    });
    if counts.is_empty() {
        let is_publisher =
            |candidate: &Endpoint| candidate.route.method == "publish" && candidate.route.path == destination;
        let publishers = (0..traced.by_endpoint.len()).filter(|index| is_publisher(&model.endpoints[*index]));
        counts.extend(publishers.map(|index| (index, traced.count(index))));
    }
    let total: usize = counts.values().sum();
    counts.into_iter().map(|(endpoint, count)| (endpoint, count as f64 / total as f64)).collect()
}

fn add_queue(
    base: &Base<'_>,
    model: &mut Model,
    (broker, consumer): (Option<usize>, usize),
    destination: &str,
    partitions: Option<usize>,
) -> usize {
    let service = model.endpoints[consumer].service;
    let reference = model.reference(consumer);
    let of_service: Vec<_> =
        base.queues().filter(|(_, to)| base.scenario.resolve(to).is_some_and(|to| to.0 == service)).collect();
    let is_unclaimed = |(name, to): &(&String, &str)| {
        let Some((own, index)) = base.scenario.resolve(to) else { return false };
        let consumer = &base.endpoints[own][index];
        match base.host_of(name) {
            Some(host) => Some(host) == broker && consumer.steps.is_empty(),
            None => Some(own) == broker && consumer.is_stand_in(),
        }
    };
    let configured = of_service.iter().find(|(_, to)| **to == reference).or(of_service.first()).copied();
    let configured = configured.or_else(|| base.queues().find(is_unclaimed)).map(|(name, _)| name.clone());
    let is_free = |name: &String| model.queues.iter().all(|queue| queue.name != *name);
    let topic = routes::name(&Route { method: String::new(), path: destination.to_owned() });
    let stem = if destination.is_empty() { &model.services[service].name } else { &topic };
    let new = (1..).map(|number| if number == 1 { format!("{stem}-queue") } else { format!("{stem}-queue-{number}") });
    let mut new = new.filter(|name| is_free(name) && !base.scenario.components.contains_key(name));
    let name = configured.clone().filter(is_free).or_else(|| new.next()).unwrap_or_default();
    let host = configured.as_ref().and_then(|name| base.host_of(name));
    model.queues.push(Queue { name, consumer, base: configured, host, prefetch: None, partitions });
    model.queues.len() - 1
}

/// Adds an endpoint to the broker that publishes to a queue.
fn add_publisher(
    base: &Base<'_>,
    names: &mut Names,
    model: &mut Model,
    queue: usize,
    (system, destination): (&str, &str),
) -> usize {
    let publishes = |endpoint: &crate::base_scenario::BaseEndpoint<'_>| {
        let component = model.queues[queue].base.as_deref().unwrap_or_default();
        endpoint.name == "publish" && base.scenario.uses(endpoint.steps, component).next().is_some()
    };
    let configured =
        base.endpoints.iter().enumerate().find_map(|(service, all)| Some((service, all.iter().position(publishes)?)));
    let broker = if system.is_empty() { "broker" } else { system };
    // The pods that host a queue do not publish to it.
    let is_hosted = model.queues[queue].host.is_some();
    let publisher = if is_hosted { format!("{broker}-producer") } else { broker.to_owned() };
    let service = configured.map_or_else(|| names.find_or_add(&publisher), |found| found.0);
    model.add_services(names.all());
    let route = Route { method: "publish".to_owned(), path: destination.to_owned() };
    let name = routes::name(&route);
    let description = route.label();
    let body = Body::Dependency(vec![(queue, 1.0)]);
    routes::add(
        model,
        Endpoint {
            service,
            name,
            route,
            description,
            base: configured.map(|found| found.1),
            body,
            ..Endpoint::default()
        },
    )
}
