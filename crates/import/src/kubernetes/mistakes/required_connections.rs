//! Lists the network connections that inferred calls and entry points need, so that they can be checked against
//! policies.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::services::is_port;
use crate::system::{Arrival, Service, System, UsedAddress, Workload, serving_ports};
use crate::value_origin::{Location, Origin};

/// The client side of a connection.
#[derive(Clone, Copy)]
pub(super) enum Client<'a> {
    Pod(&'a Workload),
    /// The gateway or ingress controller that serves the named route object.
    Gateway(&'a str),
    /// Clients outside the cluster, which connect through this LoadBalancer or NodePort Service.
    Outside(&'a Service),
    /// Callers that the imported manifests do not define.
    Unknown,
}

/// Whether the route object `source` is served by an ingress controller rather than by a Gateway's proxy.
pub(super) fn has_controller(source: &str) -> bool {
    ["Ingress", "Route ", "HTTPProxy"].iter().any(|kind| source.starts_with(kind))
}

pub(super) struct Connection<'a> {
    pub(super) client: Client<'a>,
    /// The name of the callee in the scenario.
    pub(super) callee: &'a str,
    /// The workload that accepts the connection, or `None` if the imported manifests do not define the callee.
    pub(super) server: Option<&'a Workload>,
    /// The candidate server ports, at least one of which must be reachable. Empty if unknown.
    pub(super) ports: Vec<u16>,
    /// The source location of the address from which the call was inferred.
    pub(super) address: Option<&'a Location>,
    /// Whether all the caller's addresses for the callee [are guesses](UsedAddress::is_guess).
    pub(super) is_guess: bool,
}

impl fmt::Display for Connection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let callee = self.callee;
        match self.client {
            Client::Pod(caller) => write!(f, "the calls of {} to {callee}", caller.name),
            Client::Gateway(source) => write!(f, "the requests of the {source} to {callee}"),
            Client::Outside(service) => write!(f, "the requests of the {} {} to {callee}", service.kind, service.name),
            Client::Unknown => write!(f, "all requests to {callee}"),
        }
    }
}

pub(super) fn all(system: &System) -> Vec<Connection<'_>> {
    let mut all = calls(system);
    all.extend(entries(system));
    all
}

fn calls(system: &System) -> Vec<Connection<'_>> {
    let mut addresses: BTreeMap<(&str, &str), Vec<(&Service, &UsedAddress)>> = BTreeMap::new();
    for address in &system.used_addresses {
        let Some(service) = system.service(&address.service) else { continue };
        for callee in &service.workloads {
            addresses.entry((&address.caller, callee)).or_default().push((service, address));
        }
    }
    let mut pairs: Vec<(&str, &str, Option<&Origin>)> = Vec::new();
    for (caller, outgoing) in &system.graph.outgoing {
        for edge in &outgoing.edges {
            let callees = edge.callees.iter().filter(|(share, _)| *share > 0.0).map(|(_, name)| name);
            let callees = callees.chain(edge.callees.is_empty().then_some(&edge.host));
            pairs.extend(callees.map(|callee| (caller.as_str(), callee.as_str(), edge.origins.first())));
        }
    }
    pairs.extend(
        system
            .store_uses
            .iter()
            .map(|store_use| (store_use.caller.as_str(), store_use.store.as_str(), Some(&store_use.origin))),
    );
    let mut all = Vec::new();
    for (caller, callee, origin) in pairs {
        let Some(pod) = system.workload(caller).filter(|pod| !pod.members.is_empty()) else { continue };
        let server = system.workload(callee);
        let known = addresses.get(&(caller, callee)).map_or(&[][..], Vec::as_slice);
        let mut ports = Vec::new();
        if let Some(server) = server {
            // If the caller has an explicit address, ignore guessed ones: they have no port, and would add all of the
            // Service's ports.
            let has_stated = known.iter().any(|(_, used)| !used.is_guess);
            for (service, address) in known.iter().filter(|(_, used)| !(has_stated && used.is_guess)) {
                ports.extend(pod_ports(service, address.port.map(|port| port.to_string()).as_deref(), server));
            }
            if known.is_empty() {
                ports.extend(system.services_of(callee).flat_map(|service| pod_ports(service, None, server)));
            }
        }
        let address = origin.into_iter().chain(known.iter().map(|(_, used)| &used.origin)).find_map(Origin::location);
        let is_guess = !known.is_empty() && known.iter().all(|(_, used)| used.is_guess) && !system.is_proxy(caller);
        let connection = |ports| Connection { client: Client::Pod(pod), callee, server, ports, address, is_guess };
        match system.graph.outside_ports.get(&(caller.to_owned(), callee.to_owned())) {
            // Every port that appears in one of the caller's addresses must be reachable.
            Some(outside) if server.is_none() && !outside.is_empty() => {
                all.extend(outside.iter().map(|port| connection(vec![*port])));
            }
            _ => all.push(connection(ports)),
        }
    }
    all
}

fn entries(system: &System) -> Vec<Connection<'_>> {
    let arrivals: BTreeMap<&str, &Arrival> =
        system.graph.traffic.iter().map(|entry| (entry.workload.as_str(), &entry.arrival)).collect();
    let mut entry_paths = Vec::new();
    let mut routed = BTreeSet::new();
    for table in &system.network.gateways {
        for backend in table.rules.iter().flat_map(|rule| &rule.backends).filter(|backend| backend.weight.value > 0.0) {
            let Some(service) = system.service(&backend.host) else { continue };
            routed.insert(&service.name);
            entry_paths.push((Client::Gateway(&table.source), service, backend.port.as_deref(), Arrival::Exposed));
        }
    }
    for service in system.services.iter().filter(|service| !routed.contains(&service.name)) {
        entry_paths.push(match service.kind.as_str() {
            "LoadBalancer" | "NodePort" => (Client::Outside(service), service, None, Arrival::Exposed),
            _ => (Client::Unknown, service, None, Arrival::UnknownCallers),
        });
    }
    let mut all = Vec::new();
    for (client, service, port, arrival) in entry_paths {
        let entered = service.workloads.iter().filter(|name| arrivals.get(name.as_str()) == Some(&&arrival));
        for server in entered.filter_map(|name| system.workload(name)) {
            let ports = pod_ports(service, port, server);
            if !ports.is_empty() || !matches!(client, Client::Unknown) {
                all.push(Connection {
                    client,
                    callee: &server.name,
                    server: Some(server),
                    ports,
                    address: None,
                    is_guess: false,
                });
            }
        }
    }
    all
}

/// The pod ports of `server` to which the Service's `port` forwards. If `port` is unknown, all of the Service's ports
/// that serve requests are used.
fn pod_ports(service: &Service, port: Option<&str>, server: &Workload) -> Vec<u16> {
    if let Some(number) = port.and_then(|port| port.parse().ok()).filter(|_| service.access.is_headless) {
        return vec![number];
    }
    let named = (0..service.ports.len()).find(|at| port.is_some_and(|port| is_port(service, *at, port)));
    let positions = named.map_or_else(|| serving_ports(service).collect(), |at| vec![at]);
    positions.into_iter().filter_map(|at| server.ports.resolve(&service.ports[at].target_port)).collect()
}
