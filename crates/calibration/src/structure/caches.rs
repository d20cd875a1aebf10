//! Recognises cache misses: calls that only some requests make, directly after they have read from a cache.

use std::collections::{BTreeMap, BTreeSet};

use models::traffic::Arrivals;
use sim_core::Keys;
use telemetry::traces::{DatabaseAction, Protocol, StoreKind};

use super::Traced;
use crate::base_scenario::{Base, workload_path};
use crate::formatting::{listed, percent};
use crate::inferred_model::{Body, Cache, Model, Node, Workload};

/// The number of distinct keys to assume for a workload without `keys`. It affects only how long a flushed cache takes
/// to refill.
const KEYS: u64 = 10_000;
/// The maximum number of keys of an inferred cache. A larger cache would take too long to fill in each run.
const KEYS_MAX: u64 = 1_000_000;
/// The threshold for a warning about cache lookups that are modelled as plain calls instead of a `Cache`, in lookups
/// per request.
const LOOKUPS_MIN: f64 = 0.01;

pub(super) fn infer(traced: &Traced<'_>, base: &Base<'_>, model: &mut Model) {
    let is_lookup = |endpoint: usize| {
        let protocol = traced.requests_of(endpoint).next().map(|request| &traced.operation(request.operation).protocol);
        matches!(protocol, Some(Protocol::Database { store: StoreKind::Cache, action: DatabaseAction::Read, .. }))
    };
    let mut unmodelled: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for index in 0..model.endpoints.len() {
        let Body::Traced(mut flow) = model.endpoints[index].body.clone() else { continue };
        // For each cache server, the lookups per request that are not yet modelled by a `Cache` component.
        let mut lookups: BTreeMap<usize, f64> = BTreeMap::new();
        for (callee, times) in model.callees(index).into_iter().filter(|(callee, _)| is_lookup(*callee)) {
            *lookups.entry(model.endpoints[callee].service).or_default() += times;
        }
        for position in 1..flow.nodes.len() {
            let [Node::Call(lookup), Node::Branch(ways)] = &flow.nodes[position - 1..=position] else { continue };
            let Some((hit_ratio, _)) = ways.iter().find(|(_, nodes)| nodes.is_empty()).filter(|_| is_lookup(*lookup))
            else {
                continue;
            };
            let server = model.endpoints[*lookup].service;
            let reference = model.reference(index);
            *lookups.entry(server).or_default() -= 1.0;
            if !has_uniform_keys(base) {
                let limit =
                    format!("its hit ratio for {reference} stays at {}, even after it is emptied", percent(*hit_ratio));
                model.add_unknown(&model.services[server].name.clone(), limit, "model it with a `Cache` component");
                continue;
            }
            let misses = ways.iter().filter(|(_, nodes)| !nodes.is_empty());
            let mut misses: Vec<_> = misses.map(|(share, nodes)| (share / (1.0 - hit_ratio), nodes.clone())).collect();
            let number = model.caches.iter().filter(|cache| cache.server == server).count() + 1;
            let name = format!(
                "{}-entries{}",
                model.services[server].name,
                if number > 1 { format!("-{number}") } else { String::new() }
            );
            model.caches.push(Cache {
                name,
                server,
                endpoint: index,
                keys: KEYS,
                hit_ratio: *hit_ratio,
                lookups: flow.requests,
            });
            let nodes = if misses.len() == 1 { misses.remove(0).1 } else { vec![Node::Branch(misses)] };
            flow.nodes[position] = Node::Miss { cache: model.caches.len() - 1, nodes };
        }
        model.endpoints[index].body = Body::Traced(flow);
        for (server, _) in lookups.into_iter().filter(|(_, times)| *times > LOOKUPS_MIN) {
            unmodelled.entry(server).or_default().push(model.reference(index));
        }
    }
    report_unmodelled(unmodelled, model);
}

/// Warns, for each cache server, about the endpoints whose lookups are modelled as plain calls instead of a `Cache`.
fn report_unmodelled(unmodelled: BTreeMap<usize, Vec<String>>, model: &mut Model) {
    for (server, endpoints) in unmodelled {
        let limit = format!(
            "lookups by {} are not modelled as a cache, so the load that a cold cache causes cannot be predicted",
            listed(endpoints)
        );
        model.add_unknown(&model.services[server].name.clone(), limit, "model them with a `Cache` component");
    }
}

/// Whether every workload has, or can be given, uniformly distributed keys. A cache's size then determines its hit
/// ratio.
fn has_uniform_keys(base: &Base<'_>) -> bool {
    base.scenario.workloads.iter().all(|(name, workload)| {
        let is_recorded = matches!(workload.arrivals, Arrivals::Times(_));
        let is_open = base.is_unknown(&format!("{}.keys", workload_path(name)));
        !is_recorded && (is_open || matches!(workload.keys, Some(Keys::Uniform { keys: ..=KEYS_MAX })))
    })
}

/// The number of distinct keys to give a workload whose `keys` setting is missing or guessed.
pub(crate) fn guessed_keys(base: &Base<'_>) -> u64 {
    let mut counts = base.scenario.workloads.values().filter_map(uniform_keys);
    counts.find(|keys| *keys <= KEYS_MAX).unwrap_or(KEYS)
}

fn uniform_keys(workload: &gameday_loader::schema::Workload) -> Option<u64> {
    if let Some(Keys::Uniform { keys }) = workload.keys { Some(keys) } else { None }
}

/// Gives each cache the number of keys of the busiest workload that reaches it.
pub(super) fn count_keys(base: &Base<'_>, model: &mut Model) {
    if model.caches.is_empty() {
        return;
    }
    let keys = |name: &String| {
        let own =
            base.scenario.workloads.get(name).filter(|_| !base.is_unknown(&format!("{}.keys", workload_path(name))));
        own.and_then(uniform_keys).unwrap_or_else(|| guessed_keys(base))
    };
    let by_service = model.by_service();
    let describe = |workload: &Workload| {
        (workload.observed.count, keys(&workload.name), reached(workload, &by_service, base, model))
    };
    let workloads: Vec<(f64, u64, BTreeSet<usize>)> = model.workloads.iter().map(describe).collect();
    for index in 0..model.caches.len() {
        let cache = &mut model.caches[index];
        let users: Vec<_> = workloads.iter().filter(|user| user.2.contains(&cache.endpoint)).collect();
        cache.keys = users.iter().max_by(|a, b| a.0.total_cmp(&b.0)).map_or_else(|| guessed_keys(base), |user| user.1);
        if users.iter().any(|user| user.1 != cache.keys) {
            let name = cache.name.clone();
            let limit = "its workloads have different numbers of keys, so only the busiest has the measured hit ratio";
            model.add_unknown(&name, limit.to_owned(), "give them the same `keys`");
        }
    }
}

/// The endpoints that the requests of a workload can reach.
fn reached(workload: &Workload, by_service: &[Vec<usize>], base: &Base<'_>, model: &Model) -> BTreeSet<usize> {
    let mut pending: Vec<usize> = workload.mix.iter().map(|(endpoint, _)| *endpoint).collect();
    let mut reached: BTreeSet<usize> = pending.iter().copied().collect();
    while let Some(index) = pending.pop() {
        let endpoint = &model.endpoints[index];
        let kept = endpoint.base.filter(|_| matches!(endpoint.body, Body::Fixed | Body::Kept));
        let sites = kept.iter().flat_map(|own| &base.endpoints[endpoint.service][*own].sites);
        let callees = sites.flat_map(|site| &by_service[site.service]).copied().chain(model.callees(index).into_keys());
        pending.extend(callees.filter(|callee| reached.insert(*callee)));
    }
    reached
}
