//! Finds the service that each call without a server span went to, and records a request to that service.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::ServiceRole;
use telemetry::traces::{DatabaseAction, Kind, Operation, Protocol, StoreKind};

use super::{Call, Cause, Request};
use crate::base_scenario::{Base, Names, is_anonymous};

/// Identifies a kind of outgoing call, as three indices: (calling service, operation of the client span, operation of
/// the span that names the called peer).
type Client = (u32, u32, u32);
/// A host and a port.
type Address<'a> = (&'a str, Option<u16>);

/// The kind of store that `operation` calls, if it calls one.
pub(crate) fn store_role(operation: &Operation) -> Option<ServiceRole> {
    match operation.protocol {
        Protocol::Database { store: StoreKind::Cache, .. } => Some(ServiceRole::Cache),
        Protocol::Database { .. } => Some(ServiceRole::Database),
        Protocol::Messaging { .. } => Some(ServiceRole::Broker),
        _ => matches!(operation.kind, Kind::Producer | Kind::Consumer).then_some(ServiceRole::Broker),
    }
}

/// The name of the database product that `operation` calls, such as "postgresql". Empty if it is unknown.
fn system(operation: &Operation) -> &str {
    match &operation.protocol {
        Protocol::Database { system, .. } if !matches!(system.as_str(), "sql" | "other_sql") => system,
        _ => "",
    }
}

pub(super) fn add(
    requests: &mut Vec<Request>,
    operations: &[Operation],
    (base, names): (&Base<'_>, &mut Names),
    notes: &mut Vec<String>,
) {
    let mut clients: BTreeMap<Client, Option<u32>> = BTreeMap::new();
    for request in requests.iter() {
        for call in &request.calls {
            let example = clients.entry((request.service, call.operation, call.peer)).or_default();
            *example = example.or(call.callee);
        }
    }
    let unanswered: Vec<Client> =
        clients.iter().filter(|(_, example)| example.is_none()).map(|entry| *entry.0).collect();
    let services = services(&unanswered, operations, (base, names), notes);
    for index in 0..requests.len() {
        let mut calls = std::mem::take(&mut requests[index].calls);
        calls.retain_mut(|call| {
            if call.callee.is_some() {
                return true;
            }
            let client = (requests[index].service, call.operation, call.peer);
            // This call has no server span, perhaps because the span was dropped or the connection failed. If a similar
            // call has one, assume that both calls went to the same service.
            let like = clients[&client].map(|example| &requests[example as usize]);
            let like = like.map(|example| (example.service, example.operation));
            let Some((service, operation)) = like.or(services.get(&client).map(|found| (*found, call.operation)))
            else {
                return false;
            };
            let protocol = &operations[call.operation as usize].protocol;
            if matches!(protocol, Protocol::Database { action: DatabaseAction::Checkout, .. }) {
                call.database = Some(service);
            } else {
                call.callee = Some(requests.len() as u32);
                requests.push(dependency(&requests[index], index, call, (service, operation)));
            }
            true
        });
        requests[index].calls = calls;
    }
}

fn dependency(caller: &Request, index: usize, call: &Call, (service, operation): (u32, u32)) -> Request {
    Request {
        trace: caller.trace,
        start: call.start,
        end: call.end,
        service,
        process: caller.process,
        operation,
        endpoint: 0,
        status: call.status,
        source: Cause::Call(index as u32),
        is_dependency: true,
        messages: 1,
        partition: None,
        calls: Vec::new(),
    }
}

/// Maps each kind of outgoing call to the service that it reaches. A client span with no peer and no protocol is
/// omitted, and counts as time in the caller.
fn services(
    clients: &[Client],
    operations: &[Operation],
    (base, names): (&Base<'_>, &mut Names),
    notes: &mut Vec<String>,
) -> BTreeMap<Client, u32> {
    // Ignore a data store's peer name if it matches the caller: a database is often named after the service that owns
    // it.
    let without_caller = |client @ (caller, operation, peer): &Client| {
        let mut peer = operations[*peer as usize].clone();
        let is_store = store_role(&operations[*operation as usize]).is_some();
        if is_store && names.find(&peer.peer_service) == Some(*caller as usize) {
            peer.peer_service.clear();
        }
        (*client, peer)
    };
    let peers: BTreeMap<Client, Operation> = clients.iter().map(without_caller).collect();
    let named = |names: &Names, peer: &Operation| {
        let host = Some(&peer.peer_host).filter(|host| !is_anonymous(host));
        [Some(&peer.peer_service), host].into_iter().flatten().find_map(|name| names.find(name))
    };
    let taken: BTreeSet<usize> = peers.values().filter_map(|peer| named(names, peer)).collect();
    // Collect the data store addresses that match no service, keyed by (calling service, kind of store).
    let mut unmatched: BTreeMap<(u32, ServiceRole), BTreeSet<Address<'_>>> = BTreeMap::new();
    for ((caller, operation, _), peer) in &peers {
        let kind = store_role(&operations[*operation as usize]);
        if let Some(kind) = kind.filter(|_| named(names, peer).is_none() && !peer.peer_host.is_empty()) {
            unmatched.entry((*caller, kind)).or_default().insert((&peer.peer_host, peer.peer_port));
        }
    }
    let mut found = BTreeMap::new();
    for (client @ (caller, operation, _), peer) in &peers {
        let operation = &operations[*operation as usize];
        let kind = store_role(operation);
        let addresses = kind.and_then(|kind| unmatched.get(&(*caller, kind))).map_or(0, BTreeSet::len);
        let configured = || {
            let store = configured_store(base, *caller, kind?).filter(|_| addresses <= 1)?;
            (is_anonymous(&peer.peer_host) || !taken.contains(&store)).then_some(store)
        };
        let service = named(names, peer).or_else(|| {
            let store = configured()?;
            if !is_anonymous(&peer.peer_host) {
                names.add_alias(&peer.peer_host, store);
                notes.push(format!("the host {} is taken to be {}", peer.peer_host, names.all()[store]));
            }
            Some(store)
        });
        // If a span has no host, as for a pool checkout, assign it to the data store of the same kind that its service
        // calls, provided there is only one.
        let sibling = || {
            let is_sibling = |other: &Client| {
                let other = &operations[other.1 as usize];
                let [own, theirs] = [operation, other].map(system);
                store_role(other) == kind && (own.is_empty() || theirs.is_empty() || own == theirs)
            };
            let own = peers.range((*caller, 0, 0)..=(*caller, u32::MAX, u32::MAX));
            let peers = own.filter(|(other, _)| is_sibling(other)).map(|(_, peer)| peer);
            let mut labels = peers.filter(|peer| !peer.peer_host.is_empty()).map(|peer| label(operation, peer, false));
            let first = labels.next().filter(|_| kind.is_some() && peer.peer_host.is_empty())?;
            labels.all(|other| other == first).then_some(first).flatten()
        };
        let name = || sibling().filter(|_| peer.peer_service.is_empty()).or(label(operation, peer, addresses > 1));
        let service = service.or_else(|| name().map(|name| names.find_or_add(&name)));
        found.extend(service.map(|service| (*client, service as u32)));
    }
    found
}

/// Finds the data store that `caller` calls in the base scenario and that has this `role`. `None` unless there is
/// exactly one.
fn configured_store(base: &Base<'_>, caller: u32, role: ServiceRole) -> Option<usize> {
    let sites = base.endpoints_of(caller as usize).iter().flat_map(|candidate| &candidate.sites);
    let is_store = |service: &usize| base.is_store(*service, role);
    let stores: BTreeSet<usize> = sites.map(|site| site.service).filter(is_store).collect();
    stores.first().copied().filter(|_| stores.len() == 1)
}

/// Chooses a name for a dependency that is not in the configuration. `has_twins` is true if the product name alone,
/// such as "redis", would be ambiguous.
fn label(operation: &Operation, peer: &Operation, has_twins: bool) -> Option<String> {
    if !peer.peer_service.is_empty() {
        return Some(peer.peer_service.clone());
    }
    if !is_anonymous(&peer.peer_host) {
        return Some(peer.peer_host.clone());
    }
    let address = peer.peer_port.map_or(peer.peer_host.clone(), |port| format!("{}-{port}", peer.peer_host));
    let product = match &operation.protocol {
        Protocol::Database { system, .. } if system.is_empty() => "database",
        Protocol::Database { system, .. } => system,
        Protocol::Messaging { system, .. } if !system.is_empty() => system,
        _ if store_role(operation).is_some() => "broker",
        Protocol::Rpc { method } if address.is_empty() => method.trim_matches('/').split('/').next()?,
        Protocol::Unknown if address.is_empty() => return None,
        _ if address.is_empty() => "external",
        _ => return Some(address),
    };
    Some(if has_twins && !address.is_empty() { format!("{product}-{address}") } else { product.to_owned() })
}
