//! Infers the call graph, and where requests enter the system.
//!
//! Configuration rarely declares calls, but a caller needs the address of its dependency:
//!
//! ```text
//! dependency_evidence ─▶ shared_address_lists ─▶ address_resolution
//!   ─▶ guessed_calls ─▶ graph_pruning ─▶ entry_points ─▶ CallGraph
//! ```
//!
//! An address does not say how often it is used. Addresses in a service registry are not seen, nor are those in source
//! code that the importer cannot find. `docs/reference/import/calls.md` lists the rules.

mod address_resolution;
mod address_setting_names;
mod addresses;
mod bad_addresses;
mod configured_hosts;
mod dependency_evidence;
mod entry_points;
mod graph_algorithms;
mod graph_pruning;
mod guessed_calls;
mod hosts;
mod sentinels;
mod shared_address_lists;
mod workload_index;

use std::collections::{BTreeMap, BTreeSet};

use self::address_resolution::{Callee, Link, Node};
pub(crate) use self::addresses::lines_by_section;
pub(crate) use self::configured_hosts::{ConfiguredHost, configured_hosts};
use self::dependency_evidence::{Clue, Mention, Scanner, Strength, Target};
pub(crate) use self::hosts::{Host, Hosts};
use self::workload_index::{Exposure, Survey};
use crate::applications::external_store;
use crate::field_accounting::Omission;
pub(crate) use crate::system::Known;
use crate::system::{
    Call, CallGraph, Controller, Edge, EntryPoint, Outgoing, Role, StoreUse, System, TriggerSource, UsedAddress,
    default_port,
};
use crate::value_origin::Origin;
use crate::yaml::shown_key;

/// The maximum number of entries in [`System::calls`] that come from `envFrom` or `env_file` variables. A list of N
/// addresses that all N services share gives N² calls.
const POSSIBLE_CALLS_MAX: usize = 20_000;

/// The scheme and the host of each address in `text`, which is the value of `key`.
pub(crate) fn hosts_in<'a>(key: &'a str, text: &'a str) -> Vec<(&'a str, &'a str)> {
    addresses::find(key, text).iter().map(|address| (address.scheme, address.host)).collect()
}

/// Infers the calls, data store usage and incoming traffic of `system`. Each workload's role must already be known.
pub(crate) fn infer(system: &mut System, known: &[Known]) {
    sentinels::attach(system, known);

    let hosts = Hosts::new(known, system);
    let mut scanner = Scanner::new(&hosts);
    let mut clues: Vec<Vec<Clue>> = system.workloads.iter().map(|workload| scanner.clues(workload)).collect();
    let servers = metric_servers(system, &hosts);
    list_calls(system, &clues);
    // An outside host in a configuration file is often an example or a link, so it does not become a call.
    for of_workload in &mut clues {
        of_workload.retain(|clue| clue.container.is_some() || clue.mention.service().is_some());
    }
    system.scaling.metric_servers = servers;
    system.known_hosts = known.to_vec();

    let survey = Survey::new(system);
    shared_address_lists::mark(&survey, &mut clues);
    shared_address_lists::check_against_code(&survey, &mut clues);
    let unused_addresses = shared_address_lists::prune(&survey, &mut clues);
    let mut nodes = address_resolution::nodes(&survey, &clues);
    guessed_calls::secret_stores(&survey, &mut nodes);
    bad_addresses::unknown_hosts(&survey, &mut nodes);
    bad_addresses::local_stores(&survey, &mut nodes);
    let unused_stores = guessed_calls::store_callers(&survey, &mut nodes);
    guessed_calls::gateway_routes(&survey, &mut nodes);
    let mut entries: Vec<usize> =
        survey.serving().filter(|index| survey.exposure[*index] == Exposure::Public).collect();
    if entries.is_empty() {
        entries.extend(survey.serving().filter(|index| survey.exposure[*index] == Exposure::Port));
    }
    if entries.is_empty() {
        let is_front = |index: &usize| survey.role(*index) == Role::Proxy || survey.names[*index].is_front();
        entries.extend(survey.serving().filter(is_front));
    }
    entries.sort_by_key(|index| !survey.names[*index].is_front());
    graph_pruning::break_cycles(&survey, &mut nodes, &entries);
    graph_pruning::drop_shortcuts(&survey, &mut nodes);
    let traffic = entry_points::traffic(&survey, &nodes, &clues);
    let periods =
        graph_pruning::sampling(&survey, &nodes, &traffic.iter().map(|(index, _)| *index).collect::<Vec<_>>());

    let name = |index: usize| survey.workload(index).name.clone();
    let stream =
        |(index, arrival)| EntryPoint { workload: name(index), front: survey.front(index).to_owned(), arrival };
    let order = graph_algorithms::topological(&graph_pruning::successors(&nodes)).into_iter().map(name).collect();
    let graph = CallGraph { order, traffic: traffic.into_iter().map(stream).collect(), ..CallGraph::default() };
    for (index, node) in nodes.iter_mut().enumerate() {
        node.remarks.extend(remark(&survey, index, unused_addresses[index]));
    }
    let has_calls = nodes.iter().flat_map(|node| &node.links).any(|link| link.strength < Strength::Named);
    system.graph = graph;
    for (index, (node, period)) in nodes.into_iter().zip(periods).enumerate() {
        record(system, index, node, period, &clues[index]);
    }
    if !has_calls && system.calls.is_empty() && system.workloads.len() > 1 {
        system.note("", "no calls between services were found in the files");
    }
    for store in unused_stores {
        let store = system.workloads[store].name.clone();
        if system.graph.traffic.is_empty() {
            let origin = Origin::guess("the files have no application");
            system.store_uses.push(StoreUse {
                caller: system.placeholder_name(),
                store,
                variable: String::new(),
                origin,
            });
        } else {
            system.note(&store, "no caller of this store was found, so it gets guessed traffic of its own");
        }
    }
}

/// Records the facts that follow directly from addresses: [`System::calls`], the called ports, and the services behind
/// database proxies.
fn list_calls(system: &mut System, clues: &[Vec<Clue>]) {
    let mut possible = 0;
    for (index, own) in clues.iter().enumerate() {
        let from = system.workloads[index].name.clone();
        let mut seen = BTreeSet::new();
        for Clue { mention, container, strength } in own {
            let Some(to) = mention.service() else { continue };
            let is_listed = container.is_some_and(|(_, is_listed)| is_listed);
            possible += usize::from(is_listed);
            let is_own = || system.service(to).is_some_and(|service| service.workloads.contains(&from));
            if (is_listed && possible > POSSIBLE_CALLS_MAX) || is_own() {
                continue;
            }
            if let Some(port) = mention.port {
                system.called_ports.entry((from.clone(), to.to_owned())).or_default().push(port.to_string());
            }
            if !mention.is_telemetry && mention.doubt.is_none() {
                let caller = from.clone();
                let service = to.to_owned();
                let by = mention.by.clone();
                let origin = mention.origin.clone();
                let is_guess = mention.is_in_code || (*strength == Strength::Startup && container.is_none());
                let port = mention.port;
                system.used_addresses.push(UsedAddress { caller, service, port, by, origin, is_guess });
            }
            let Some((container, _)) = *container else { continue };
            if seen.insert(to) {
                let certainty = if is_listed || mention.doubt.is_some() { "possible" } else { "certain" };
                system.calls.push(Call { from: from.clone(), to: to.to_owned(), by: mention.by.clone(), certainty });
            }
            let workload = &mut system.workloads[index];
            let name = &workload.process.containers[container].name;
            let proxy =
                workload.members.iter_mut().find(|member| member.is_egress_proxy() && member.container.name == *name);
            if let Some(proxy) = proxy.filter(|proxy| !proxy.egress.iter().any(|known| known == to)) {
                proxy.egress.push(to.to_owned());
            }
        }
    }
}

/// The Service that each KEDA trigger queries, by the autoscaler's target and the host name.
fn metric_servers(system: &System, hosts: &Hosts<'_>) -> BTreeMap<(String, String), String> {
    let mut servers = BTreeMap::new();
    for workload in &system.workloads {
        let details = system.first_autoscaler(&workload.name).and_then(|(_, details)| details);
        let Some(Controller::Keda(keda)) = details.map(|details| &details.controller) else { continue };
        for source in keda.sources.values() {
            if let TriggerSource::Server(host) = &source.value
                && let Host::Service(name) | Host::LikelyService(name) = hosts.resolve(host, &workload.namespace)
            {
                servers.insert((workload.name.clone(), host.clone()), name.to_owned());
            }
        }
    }
    servers
}

/// Builds a comment that explains why a workload gets no traffic, or why some of its addresses did not become calls.
fn remark(survey: &Survey<'_>, index: usize, unused_addresses: usize) -> Option<String> {
    let what = match survey.role(index) {
        _ if survey.serves[index] => {
            let text = "Shares a list of addresses with other workloads, and is assumed to leave calls to them.";
            return (unused_addresses > 1).then(|| text.to_owned());
        }
        Role::Telemetry => "a part of the monitoring",
        Role::Job => "a job that runs once",
        Role::LoadGenerator => "a load generator",
        Role::Admin => "a tool for operators",
        Role::Infrastructure => "infrastructure",
        _ => return None,
    };
    Some(format!("Taken to be {what}: it gets no traffic, and requests do not depend on it."))
}

/// Stores the inferred calls of the workload at `index` in `system`.
fn record(system: &mut System, index: usize, node: Node, period: u32, clues: &[Clue]) {
    let caller = system.workloads[index].name.clone();
    let kind = system.workloads[index].kind.replace("Container", "compose");
    let omission =
        |mention: &Mention| Some(Omission::new(mention.origin.location()?.clone(), &kind, &caller, &mention.by));
    for (mention, reason) in node.omitted {
        if let Some(omission) = omission(&mention) {
            system.ledger.report(omission.reason(reason));
        }
    }
    for (mention, reason) in node.mistakes {
        if let Some(omission) = omission(&mention) {
            system.ledger.report_as_is(omission.reason(reason));
        }
    }

    let (edges, stores) = Default::default();
    let mut outgoing = Outgoing { edges, stores, is_router: node.is_router, period, remarks: node.remarks };
    for link in node.links {
        tracing::debug!(
            caller,
            callee = callee_names(system, &link),
            by = shown_key(&link.mention.by),
            at = link.mention.origin.redacted(),
            evidence = ?link.strength,
            "call inferred"
        );
        let mut origins = vec![link.mention.origin.clone()];
        origins.extend(link.doubt().map(Origin::Guess));
        let origin = origins[origins.len() - 1].clone();
        let store = match &link.callee {
            Callee::Store(store) => Some(system.workloads[*store].name.clone()),
            Callee::Outside => outside_store(system, &link, &origin),
            Callee::Workloads(..) => None,
        };
        let keep_ports = |system: &mut System, callee: &str| {
            let ports = system.graph.outside_ports.entry((caller.clone(), callee.to_owned())).or_default();
            ports.extend(outside_ports(&link.mention, clues));
        };
        if let (Some(store), Callee::Outside) = (&store, &link.callee) {
            keep_ports(system, store);
        }
        match (store, link.callee) {
            (Some(store), _) if outgoing.stores.insert(store.clone()) => {
                let variable = if link.strength == Strength::Startup { String::new() } else { link.mention.by.clone() };
                system.store_uses.push(StoreUse { caller: caller.clone(), store, variable, origin });
            }
            (None, Callee::Workloads(host, ways)) => {
                if ways.is_empty() {
                    keep_ports(system, &host);
                }
                let callees = ways.into_iter().map(|(share, to)| (share, system.workloads[to].name.clone())).collect();
                outgoing.edges.push(Edge {
                    host,
                    variable: link.mention.by.clone(),
                    callees,
                    origins,
                    is_external: false,
                });
            }
            (None, Callee::Outside) => {
                let entry = match &link.mention.target {
                    Target::Outside { host, .. } => system.external_host(host).map(str::to_owned),
                    _ => None,
                };
                if let Some((entry, port)) = entry.clone().zip(link.mention.port) {
                    system.called_ports.entry((caller.clone(), entry)).or_default().push(port.to_string());
                }
                // If the host has an Istio ServiceEntry, use the entry's name so that the mesh's routes and policies
                // apply.
                let is_external = entry.is_none();
                let host = entry.unwrap_or_else(|| external_name(system, &link.mention));
                keep_ports(system, &host);
                origins.push(Origin::guess("the host is not in the files, and requests may not need it"));
                if outgoing.edges.iter().all(|edge| edge.host != host) {
                    let variable = link.mention.by.clone();
                    outgoing.edges.push(Edge { host, variable, callees: Vec::new(), origins, is_external });
                }
            }
            _ => {}
        }
    }
    system.graph.outgoing.insert(caller, outgoing);
}

/// Formats the callees of `link` for logging. External hosts are not named, because they come from variable values,
/// which may be secret.
fn callee_names(system: &System, link: &Link) -> String {
    let name = |index: usize| system.workloads[index].name.as_str();
    match link.callee {
        Callee::Workloads(..) => link.workloads().map(name).collect::<Vec<_>>().join(", "),
        Callee::Store(store) => name(store).to_owned(),
        Callee::Outside => "(external)".to_owned(),
    }
}

/// Lists the ports on which a workload calls the external host in `mention`. `clues` are all of the workload's
/// addresses.
fn outside_ports(mention: &Mention, clues: &[Clue]) -> Vec<u16> {
    let is_named = matches!(mention.target, Target::Outside { .. } | Target::Service(_));
    let others = clues.iter().filter(|clue| clue.strength < Strength::Startup).map(|clue| &*clue.mention);
    let others = others.filter(|other| is_named && other.target == mention.target && !other.is_telemetry);
    let port = |address: &Mention| match &address.target {
        Target::Outside { scheme, .. } => address.port.or_else(|| default_port(scheme)),
        _ => address.port,
    };
    others.chain([mention]).filter_map(port).collect()
}

/// Returns the name of the external data store that `link` calls, or `None` if its host is not a data store.
fn outside_store(system: &mut System, link: &Link, origin: &Origin) -> Option<String> {
    let Mention { target, by, port, .. } = &*link.mention;
    let (scheme, host) = match target {
        Target::Outside { host, scheme, .. } => (scheme.as_str(), host.as_str()),
        Target::Service(name) => ("", name.as_str()),
        Target::SecretHost | Target::SecretStore => ("", ""),
    };
    external_store(system, by, scheme, host, *port, origin)
}

/// The scenario's service name for an external host. A host from a Secret is named after its variable.
fn external_name(system: &mut System, mention: &Mention) -> String {
    let host = match &mention.target {
        Target::Service(host) | Target::Outside { host, .. } => host,
        Target::SecretHost | Target::SecretStore => &mention.by,
    };
    let mut name = host.to_ascii_lowercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    let is_taken = |name: &str| {
        let is_store = system.external_stores.values().any(|store| store.name == name);
        let is_other_host = system.graph.externals.get(name).is_some_and(|known| known != host);
        system.workload(name).is_some() || is_store || is_other_host
    };
    while is_taken(&name) || !name.starts_with(|letter: char| letter.is_ascii_alphabetic()) {
        name.insert_str(0, "external-");
    }
    if matches!(mention.target, Target::Service(_) | Target::Outside { .. }) {
        system.graph.external_hosts.insert(name.clone(), host.clone());
    }
    let externals: &mut BTreeMap<String, String> = &mut system.graph.externals;
    externals.entry(name.clone()).or_insert_with(|| host.clone());
    name
}
