//! Decides which service each traced process belongs to.

use std::collections::{BTreeMap, BTreeSet};

use telemetry::traces::{Kind, Traces};

use crate::base_scenario::{Base, Names, STORES};

/// The parent of a server span is looked for among this many spans of its trace.
const PARENT_SEARCH_MAX: usize = 1_000;

/// Returns the service index of each traced process. Services that are missing from the scenario are added to `names`.
pub(super) fn assign(traces: &Traces, base: &Base<'_>, names: &mut Names, notes: &mut Vec<String>) -> Vec<u32> {
    let processes = traces.processes();
    for process in processes {
        if let Some(service) = process.other_names.iter().find_map(|name| names.find(name)) {
            names.add_alias(&process.service, service);
        }
    }
    let unknown: BTreeSet<&str> =
        processes.iter().map(|process| process.service.as_str()).filter(|name| names.find(name).is_none()).collect();
    let taken: BTreeSet<usize> = processes.iter().filter_map(|process| names.find(&process.service)).collect();
    let is_application = |service: &usize| {
        let endpoints = base.endpoints_of(*service);
        let is_store = STORES.into_iter().any(|kind| base.is_store(*service, kind));
        !taken.contains(service) && !is_store && endpoints.iter().any(|endpoint| endpoint.has_open_time())
    };
    let mut free: Vec<usize> = (0..base.endpoints.len()).filter(is_application).collect();
    let hosts = if unknown.is_empty() || free.is_empty() { BTreeMap::new() } else { called_hosts(traces) };
    for name in &unknown {
        let by_host = hosts.get(name).and_then(|host| names.find(host)).filter(|service| free.contains(service));
        let only = free.first().copied().filter(|_| unknown.len() == 1 && free.len() == 1);
        let Some(service) = by_host.or_else(|| names.similar(name, &free)).or(only) else { continue };
        free.retain(|other| *other != service);
        names.add_alias(name, service);
        notes.push(format!(
            "the traced service {name} is taken to be {}; if it is not, add it to `metadata.aliases` of the right one",
            names.all()[service]
        ));
    }
    processes.iter().map(|process| names.find_or_add(&process.service) as u32).collect()
}

/// Maps each traced service to the host name that its callers use, taken from the first traced call to it.
fn called_hosts(traces: &Traces) -> BTreeMap<&str, &str> {
    let operation = |span: &telemetry::traces::Span| &traces.operations()[span.operation as usize];
    let mut hosts = BTreeMap::new();
    for trace in traces.spans().chunk_by(|a, b| a.trace == b.trace) {
        for server in trace.iter().filter(|span| operation(span).kind == Kind::Server && span.parent != 0) {
            let service = traces.processes()[server.process as usize].service.as_str();
            if !hosts.contains_key(service)
                && let Some(client) = trace.iter().take(PARENT_SEARCH_MAX).find(|span| span.id == server.parent)
            {
                hosts.insert(service, operation(client).peer_host.as_str());
            }
        }
    }
    hosts
}
