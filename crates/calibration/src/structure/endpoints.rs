//! Assigns each traced request to an endpoint of the model.
//!
//! A traced service gets one endpoint per route. An untraced dependency gets one per calling endpoint and statement or
//! route, because their durations differ. Rarely used endpoints are merged.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::order::Order;
use telemetry::traces::{DatabaseAction, Kind, Protocol, StoreKind};

use super::{Traced, routes};
use crate::base_scenario::{Base, Role};
use crate::formatting::listed;
use crate::inferred_model::{Body, Endpoint, Flow, Model, Route};
use crate::span_grouping::Cause;

/// A dependency's endpoint with fewer requests than this is merged with the others for the same command.
const DEPENDENCY_REQUESTS_MIN: usize = 15;
/// A route with less than this fraction of its service's requests is merged into the catch-all route `other`, unless it
/// is the service's only such route.
const ROUTE_SHARE_MIN: f64 = 0.001;
/// The sentinel endpoint index for a request that is excluded from the model.
pub(super) const NONE: u32 = u32::MAX;
/// An endpoint is an entry point if it has at least this many requests from external clients.
const EXTERNAL_REQUESTS_MIN: usize = 5;
/// An endpoint is also an entry point if more than one in this many requests is external.
const EXTERNAL_ONE_IN: usize = 10;

/// The key by which traced requests are grouped into endpoints.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    route: Route,
    /// For an untraced dependency, the names of the base scenario's endpoints to use as a template.
    preferred: Option<&'static [&'static str]>,
    caller: Option<usize>,
    statement: u64,
}

/// The requests by service and key.
type Groups = BTreeMap<usize, BTreeMap<Key, Vec<usize>>>;

pub(super) fn assign(traced: &mut Traced<'_>, base: &Base<'_>, model: &mut Model) {
    let mut by_operation: BTreeMap<(u32, u32), Vec<usize>> = BTreeMap::new();
    for (index, request) in traced.requests.iter().enumerate().filter(|(_, request)| !request.is_dependency) {
        by_operation.entry((request.service, request.operation)).or_default().push(index);
    }
    let mut dependencies = Vec::new();
    for (index, request) in traced.requests.iter().enumerate().filter(|(_, request)| request.is_dependency) {
        by_operation.get_mut(&(request.service, request.operation)).unwrap_or(&mut dependencies).push(index);
    }
    let mut groups = Groups::new();
    for ((service, operation), requests) in by_operation {
        let route = routes::of_operation(traced.operation(operation));
        let key = Key { route, preferred: None, caller: None, statement: 0 };
        groups.entry(service as usize).or_default().entry(key).or_default().extend(requests);
    }
    create(groups, traced, base, model);
    let mut groups = Groups::new();
    for index in dependencies {
        let service = traced.requests[index].service as usize;
        groups.entry(service).or_default().entry(dependency_key(traced, index)).or_default().push(index);
    }
    create(groups, traced, base, model);
    while break_cycles(traced, model) {}
    traced.by_endpoint = vec![Vec::new(); model.endpoints.len()];
    for (index, request) in traced.requests.iter().enumerate().filter(|(_, request)| request.endpoint != NONE) {
        traced.by_endpoint[request.endpoint as usize].push(index);
    }
    traced.roots = traced.by_endpoint.iter().map(|all| roots(all, traced)).collect();
}

/// Selects the requests of an endpoint that come from external clients. Requests whose parent span is missing count as
/// external only if they are the majority. If they are a minority, their parent spans were probably lost.
fn roots(all: &[usize], traced: &Traced<'_>) -> Vec<usize> {
    let with = |cause: Cause| all.iter().copied().filter(move |index| traced.requests[*index].source == cause);
    let are_external = 2 * with(Cause::MissingParent).count() > all.len();
    let roots: Vec<usize> = with(Cause::Client).chain(with(Cause::MissingParent).filter(|_| are_external)).collect();
    // Ignore external requests if there are only a few: they are probably manual tests of an internal service.
    if roots.len() >= EXTERNAL_REQUESTS_MIN || EXTERNAL_ONE_IN * roots.len() > all.len() { roots } else { Vec::new() }
}

fn dependency_key(traced: &Traced<'_>, index: usize) -> Key {
    let request = &traced.requests[index];
    let operation = traced.operation(request.operation);
    let caller = match request.source {
        Cause::Call(caller) => Some(traced.requests[caller as usize].endpoint as usize),
        _ => None,
    };
    let mut route = routes::of_operation(operation);
    let (preferred, statement): (&[&str], u64) = match operation.protocol {
        Protocol::Database { store: StoreKind::Cache, statement, .. } => (&["get", "read"], statement),
        Protocol::Database { action: DatabaseAction::Write, statement, .. } => (&["write", "read"], statement),
        Protocol::Database { statement, .. } => (&["read"], statement),
        _ if matches!(operation.kind, Kind::Producer | Kind::Consumer) => {
            "publish".clone_into(&mut route.method);
            route.path = if let Protocol::Messaging { destination, .. } = &operation.protocol {
                destination.clone()
            } else {
                String::new()
            };
            (&["publish", "get", "write"], 0)
        }
        Protocol::Messaging { .. } => (&["publish", "get", "write"], 0),
        _ => (&[], 0),
    };
    Key { route, preferred: Some(preferred), caller, statement }
}

fn create(groups: Groups, traced: &mut Traced<'_>, base: &Base<'_>, model: &mut Model) {
    let limit = routes::limit(model);
    for (service, groups) in groups {
        let mut groups = merge_rare(groups, limit);
        groups.order_by_key(|(_, requests)| usize::MAX - requests.len());
        for (key, requests) in &groups {
            let endpoint = endpoint(key, (service, groups.len() == 1), base, model);
            requests.iter().for_each(|index| traced.requests[*index].endpoint = endpoint as u32);
        }
    }
}

/// Merges rare groups of requests to limit the number of endpoints: first by command or route, then into the catch-all
/// route `other`.
fn merge_rare(groups: BTreeMap<Key, Vec<usize>>, limit: usize) -> Vec<(Key, Vec<usize>)> {
    let total: usize = groups.values().map(Vec::len).sum();
    let is_few = |key: &Key, count: usize| key.preferred.is_some() && count < DEPENDENCY_REQUESTS_MIN;
    let groups = merge(groups, limit, &is_few, &|key| Key { caller: None, statement: 0, ..key.clone() });
    let is_rare = |key: &Key, count: usize| key.preferred.is_none() && (count as f64) < ROUTE_SHARE_MIN * total as f64;
    let other = |key: &Key| Key { route: routes::other(), caller: None, statement: 0, ..key.clone() };
    let rare = groups.iter().filter(|(key, requests)| is_rare(key, requests.len())).count();
    if rare <= 1 && groups.len() <= limit {
        return groups.into_iter().collect();
    }
    merge(groups, limit, &is_rare, &other).into_iter().collect()
}

fn merge(
    groups: BTreeMap<Key, Vec<usize>>,
    limit: usize,
    is_rare: &dyn Fn(&Key, usize) -> bool,
    coarser: &dyn Fn(&Key) -> Key,
) -> BTreeMap<Key, Vec<usize>> {
    let mut groups: Vec<(Key, Vec<usize>)> = groups.into_iter().collect();
    groups.order_by_key(|(_, requests)| usize::MAX - requests.len());
    let mut merged: BTreeMap<Key, Vec<usize>> = BTreeMap::new();
    for (rank, (key, requests)) in groups.into_iter().enumerate() {
        let key = if rank >= limit || is_rare(&key, requests.len()) { coarser(&key) } else { key };
        merged.entry(key).or_default().extend(requests);
    }
    merged
}

/// Returns the endpoint for the requests grouped under `key`, adding it unless the base scenario has it. `is_only` is
/// true if the service has no other group.
fn endpoint(key: &Key, (service, is_only): (usize, bool), base: &Base<'_>, model: &mut Model) -> usize {
    let bases = base.endpoints_of(service);
    let is_dependency = key.preferred.is_some();
    let body = if is_dependency { Body::Dependency(Vec::new()) } else { Body::Traced(Flow::default()) };
    let mut name = routes::name(&key.route);
    let mut description = key.route.label();
    if let Some(caller) = key.caller {
        name = format!(
            "{name}-for-{}",
            routes::name(&Route { method: String::new(), path: model.endpoints[caller].name.clone() })
        );
        description = format!("{description} from {}", model.reference(caller));
    }
    // Several statements of one caller have the same name, and an earlier calibration has numbered them in this order.
    let is_taken = |name: &String| {
        let mut own = model.endpoints.iter().filter(|own| own.service == service && own.route != Route::default());
        own.any(|own| own.name == *name)
    };
    let numbered = (2..).map(|number| format!("{name}-{number}")).find(|name| !is_taken(name));
    if let Some(numbered) = numbered.filter(|_| key.caller.is_some() && is_taken(&name)) {
        name = numbered;
    }
    let exactly = bases.iter().position(|endpoint| endpoint.name == name && !(is_dependency && endpoint.is_generic()));
    let named = exactly.or_else(|| {
        routes::named(bases, &key.route)
            .filter(|index| !is_dependency || !bases[*index].is_generic() && !bases[*index].name.contains("-for-"))
    });
    let template = named.or_else(|| routes::default(bases, key.preferred.unwrap_or_default()));
    let Some(index) = template else {
        return routes::add(
            model,
            Endpoint { service, name, route: key.route.clone(), description, body, ..Endpoint::default() },
        );
    };
    let own = routes::of_base(base, service, index);
    let is_free = is_only && model.endpoints[own].body == Body::Fixed;
    let body = match bases[index].role {
        Role::Fixed => Body::Fixed,
        Role::Forwarder if is_dependency => Body::Fixed,
        Role::Structured => Body::Kept,
        _ if named.is_some() || is_free => body,
        _ => {
            let route = key.route.clone();
            let endpoint =
                Endpoint { service, name, route, description, base: Some(index), body, ..Endpoint::default() };
            return routes::add(model, endpoint);
        }
    };
    let endpoint = &mut model.endpoints[own];
    if endpoint.route == Route::default() {
        (endpoint.route, endpoint.description, endpoint.body) = (key.route.clone(), description, body);
    }
    own
}

/// Breaks call cycles by removing the requests that would make an endpoint call itself, directly or indirectly. Each
/// removed request's time and calls move to its caller. Returns whether any were removed.
fn break_cycles(traced: &mut Traced<'_>, model: &mut Model) -> bool {
    let parent = |request: &crate::span_grouping::Request| match request.source {
        Cause::Call(parent) | Cause::Message(Some(parent)) if request.endpoint != NONE => Some(parent as usize),
        _ => None,
    };
    let mut counts: BTreeMap<(u32, u32), usize> = BTreeMap::new();
    for request in &traced.requests {
        if let Some(parent) = parent(request) {
            *counts.entry((traced.requests[parent].endpoint, request.endpoint)).or_default() += 1;
        }
    }
    let mut edges: Vec<((u32, u32), usize)> = counts.into_iter().collect();
    edges.order_by_key(|(_, count)| usize::MAX - count);
    let mut graph = vec![Vec::new(); model.endpoints.len()];
    let mut removed = BTreeSet::new();
    for ((from, to), _) in edges.into_iter().filter(|((from, _), _)| *from != NONE) {
        match reaches(&graph, to, from) {
            true => _ = removed.insert((from, to)),
            false => graph[from as usize].push(to),
        }
    }
    let is_removed = |request: &&crate::span_grouping::Request| {
        parent(request).is_some_and(|parent| removed.contains(&(traced.requests[parent].endpoint, request.endpoint)))
    };
    let left_out: Vec<bool> = traced.requests.iter().map(|request| is_removed(&request)).collect();
    for (request, is_left_out) in traced.requests.iter_mut().zip(&left_out) {
        request.calls.retain(|call| call.callee.is_none_or(|callee| !left_out[callee as usize]));
        request.endpoint = if *is_left_out { NONE } else { request.endpoint };
    }
    // Iterate in reverse, callees before callers, so that calls can move up through several removed requests.
    for index in (0..left_out.len()).rev().filter(|index| left_out[*index]) {
        let calls = std::mem::take(&mut traced.requests[index].calls);
        let cause = traced.requests[index].source;
        let Cause::Call(caller) = cause else { continue };
        calls.iter().filter_map(|call| call.callee).for_each(|callee| traced.requests[callee as usize].source = cause);
        traced.requests[caller as usize].calls.extend(calls);
        traced.requests[caller as usize].calls.order_by_key(|call| call.start);
    }
    if !removed.is_empty() {
        let call = |(from, to): &(u32, u32)| {
            format!("{} -> {}", model.reference(*from as usize), model.reference(*to as usize))
        };
        let calls = listed(removed.iter().map(call));
        model.add_unknown(
            "calls",
            format!("recursive calls are modelled as part of their callers: {calls}"),
            "check the workers that they hold",
        );
    }
    !removed.is_empty()
}

fn reaches(graph: &[Vec<u32>], from: u32, to: u32) -> bool {
    let mut pending = vec![from];
    let mut seen = BTreeSet::new();
    while let Some(endpoint) = pending.pop() {
        if endpoint == to {
            return true;
        }
        pending.extend(graph[endpoint as usize].iter().filter(|next| seen.insert(**next)));
    }
    false
}
