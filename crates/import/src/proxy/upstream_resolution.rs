//! Resolves a proxy's upstream servers to workloads. Creates stub workloads for servers that the imported files do not
//! define.
//!
//! The name of a Compose service or a headless Service resolves to one address per replica. The name of a Service with
//! a ClusterIP resolves to a single address. This matters because a proxy fails over between addresses and ejects
//! addresses, so it cannot avoid one bad pod behind a ClusterIP.

use std::collections::{BTreeMap, BTreeSet};

use crate::Reading;
use crate::calls::{Host, Hosts};
use crate::field_accounting::{Missing, Omission, Reason};
use crate::system::{
    Failure, Forward, NameServer, PoolServer, PoolTarget, Proxy, ProxyBackend, ServerPool, System, Workload,
};
use crate::value_origin::{Origin, Sourced};

pub(crate) const SAME_POD: &str = "the proxy shares its pod with the application, so it is not a hop of its own";
const MISSING: &str =
    "no service in the files has this name, so the proxy fails to start or to connect unless it exists";
const LOOP: &str = "it leads back to this proxy, and a scenario cannot have a cycle of calls";

/// Resolves the addresses of all proxies.
pub(crate) struct Resolver {
    /// Resolved addresses, keyed by the proxy's namespace and the server's address.
    addresses: BTreeMap<(String, String), Address>,
    /// The names of the placeholder workloads created for unknown servers, keyed by the servers' addresses.
    placeholders: BTreeMap<Vec<String>, String>,
}

/// The result of resolving an upstream server's address.
#[derive(Clone)]
enum Address {
    Service(String),
    /// The address of a single replica behind the named Service.
    Replica(String),
    /// A host name in the cluster or the Compose network that matches nothing in the imported files.
    Missing,
    Unknown,
}

/// Strips the port from a `host:port` address.
pub(crate) fn host(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, port)) if host != "unix" && !port.ends_with(']') => host,
        _ => authority,
    }
}

fn is_local(address: &str) -> bool {
    let host = host(address);
    address.starts_with("unix:") || host.starts_with("127.") || matches!(host, "localhost" | "[::1]" | "0.0.0.0")
}

/// Whether an address is one of the proxy's own `ports`.
fn is_own(address: &str, ports: &BTreeSet<u32>) -> bool {
    let port = address[host(address).len()..].strip_prefix(':').map_or(Some(80), |port| port.parse().ok());
    is_local(address) && !address.starts_with("unix:") && port.is_some_and(|port| ports.contains(&port))
}

/// Whether `pool` has a server that is another process in the proxy's own pod. `ports` are the proxy's listening ports.
pub(crate) fn is_in_same_pod(pool: &ServerPool, ports: &BTreeSet<u32>) -> bool {
    pool.servers.iter().any(|server| is_local(&server.address.value) && !is_own(&server.address.value, ports))
}

/// Returns `wanted`, with a number appended if it is reserved or already used by a workload or a Service.
pub(crate) fn free_name(wanted: &str, system: &System, is_reserved: impl Fn(&str) -> bool) -> String {
    numbered(wanted, |name| system.workload(name).is_some() || system.service(name).is_some() || is_reserved(name))
}

fn numbered(wanted: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut names = std::iter::once(wanted.to_owned()).chain((2_u64..).map(|number| format!("{wanted}-{number}")));
    names.find(|name| !is_taken(name)).expect("the sequence of names is infinite")
}

fn look_up(hosts: &Hosts<'_>, host: &str, namespace: &str) -> Address {
    let service = |host: &str| match hosts.resolve(host, namespace) {
        Host::Service(service) | Host::LikelyService(service) => Some(service.to_owned()),
        _ => None,
    };
    let (first, rest) = host.split_once('.').unwrap_or((host, ""));
    let stem = first.rsplit_once(['-', '_']).filter(|(_, number)| number.parse::<u32>().is_ok()).map(|(stem, _)| stem);
    match (service(host), stem) {
        // The host is a single pod of a StatefulSet, such as `web-0.web`.
        (Some(found), Some(_)) if service(rest).as_ref() == Some(&found) => Address::Replica(found),
        (Some(found), _) => Address::Service(found),
        // Compose names a container PROJECT-SERVICE-NUMBER.
        (None, Some(stem)) if rest.is_empty() => stem
            .match_indices(['-', '_'])
            .find_map(|(at, _)| service(&stem[at + 1..]))
            .map_or(Address::Unknown, Address::Replica),
        (None, _) => Address::Unknown,
    }
}

impl Resolver {
    /// Resolves the upstream server addresses of `proxies`. Each proxy is paired with the name of the workload that
    /// runs it, if that is known yet.
    pub(crate) fn new<'a>(
        reading: &Reading<'_>,
        proxies: impl Iterator<Item = (Option<&'a str>, &'a Proxy)>,
    ) -> Resolver {
        let hosts = Hosts::new(&reading.known, &reading.system);
        let mut addresses = BTreeMap::new();
        for (workload, proxy) in proxies {
            let namespace =
                workload.and_then(|name| reading.system.workload(name)).map_or("", |workload| &workload.namespace);
            for address in proxy.pools.iter().flat_map(|pool| &pool.servers).map(|server| &server.address.value) {
                let is_missing = workload.is_some() && hosts.resolve(host(address), namespace) == Host::Missing;
                let found = match look_up(&hosts, host(address), namespace) {
                    Address::Unknown if is_missing && !is_local(address) && !address.contains('$') => Address::Missing,
                    found => found,
                };
                addresses.insert((namespace.to_owned(), address.clone()), found);
            }
        }
        Resolver { addresses, placeholders: BTreeMap::new() }
    }

    /// Resolves the pools of the proxy that the workload `name` runs, and makes the names of its endpoints unique.
    pub(crate) fn resolve(&mut self, name: &str, proxy: &mut Proxy, ports: &BTreeSet<u32>, system: &mut System) {
        self.report_missing(name, proxy, system);
        let mut statuses: BTreeMap<usize, BTreeSet<u16>> = BTreeMap::new();
        for forward in proxy.forwards() {
            // An HTTP status counts as a server failure only if the proxy reacts to it by trying another server.
            let counted = forward.retry_on.value.iter().filter(|_| forward.tries.value != 1);
            let counted =
                counted.filter_map(|failure| if let Failure::Status(status) = failure { Some(*status) } else { None });
            statuses.entry(forward.pool).or_default().extend(counted);
        }
        let mut loops = BTreeSet::new();
        for (index, pool) in proxy.pools.iter_mut().enumerate() {
            if pool.servers.is_empty() {
                system.note(
                    name,
                    format!("the upstream {} has no servers in the file; they are added at run time", pool.name),
                );
            }
            let Some(statuses) = statuses.remove(&index) else { continue };
            pool.statuses = statuses.into_iter().collect();
            if !pool.servers.iter().any(|server| is_own(&server.address.value, ports)) {
                pool.targets = self.targets(name, pool, system);
                if !pool.targets.iter().any(|target| reaches(system, &target.workload, name)) {
                    add_backends(name, pool, system);
                    continue;
                }
            }
            pool.targets.clear();
            loops.insert(index);
        }
        remove_loops(proxy, &loops, system);
        name_endpoints(proxy);
    }

    fn report_missing(&self, name: &str, proxy: &Proxy, system: &mut System) {
        let namespace = system.workload(name).map_or_else(String::new, |workload| workload.namespace.clone());
        for forward in proxy.forwards() {
            for server in proxy.pools[forward.pool].servers.iter().filter(|server| server.down.is_none()) {
                let address = self.addresses.get(&(namespace.clone(), server.address.value.clone()));
                let mut places =
                    [&server.address.origin].into_iter().chain(&forward.origins).filter_map(Origin::location);
                if let (Some(Address::Missing), Some(place)) = (address, places.next()) {
                    let reason = Reason::missing(Missing::ExpectedObject, MISSING);
                    system.ledger.report_as_is(Omission::new(place.clone(), "proxy", name, "server").reason(reason));
                }
            }
        }
    }

    fn targets(&mut self, proxy: &str, pool: &mut ServerPool, system: &mut System) -> Vec<PoolTarget> {
        let namespace = system.workload(proxy).map_or_else(String::new, |workload| workload.namespace.clone());
        let mut targets = Vec::new();
        for is_backup in [false, true] {
            let mut unknown = Vec::new();
            let mut replicas = BTreeMap::<String, Vec<usize>>::new();
            let is_used =
                |(_, server): &(usize, &PoolServer)| server.down.is_none() && server.backup.is_some() == is_backup;
            for (index, server) in pool.servers.iter().enumerate().filter(is_used) {
                match self
                    .addresses
                    .get(&(namespace.clone(), server.address.value.clone()))
                    .cloned()
                    .unwrap_or(Address::Unknown)
                {
                    Address::Service(service) if !workloads(system, &service).is_empty() => {
                        targets.extend(service_targets(system, &service, index, server));
                    }
                    Address::Replica(service) if !workloads(system, &service).is_empty() => {
                        replicas.entry(workloads(system, &service)[0].clone()).or_default().push(index);
                    }
                    _ => unknown.push(index),
                }
            }
            if !unknown.is_empty() || (pool.servers.is_empty() && !is_backup) {
                let workload = self.stand_in(proxy, pool, &unknown, system);
                replicas.entry(workload).or_default().extend(unknown);
            }
            targets.extend(replicas.into_iter().map(|(workload, servers)| {
                let weight =
                    servers.iter().map(|index| f64::from(pool.servers[*index].weight.value)).sum::<f64>().max(1.0);
                PoolTarget {
                    workload,
                    addresses: servers.len().max(1) as u32,
                    servers,
                    weight,
                    is_backup,
                    is_cluster_ip: false,
                    name_server: None,
                }
            }));
        }
        if targets.iter().all(|target| target.is_backup) {
            targets.iter_mut().for_each(|target| target.is_backup = false);
        }
        targets
    }

    /// Chooses a workload for upstream `servers` whose addresses do not resolve. Uses a likely imported workload, or
    /// else creates a placeholder.
    fn stand_in(&mut self, proxy: &str, pool: &mut ServerPool, servers: &[usize], system: &mut System) -> String {
        let is_whole = servers.len() == pool.servers.len();
        let servers: Vec<PoolServer> = servers.iter().map(|index| pool.servers[*index].clone()).collect();
        let first = servers.first().map_or("", |server| &server.address.value);
        let named = workloads(system, &pool.name).first().filter(|name| is_whole && *name != proxy);
        let dependencies = system.workload(proxy).map_or(&[][..], |workload| &workload.depends_on);
        let beside = match dependencies {
            [only] if is_whole && is_local(first) && system.workload(&only.service).is_some() => Some(&only.service),
            _ => None,
        };
        if let Some(likely) = named.or(beside) {
            pool.origins
                .push(Origin::guess(format!("the addresses of this upstream are assumed to be those of {likely}")));
            return likely.clone();
        }
        let key = servers.iter().map(|server| format!("{} {}", server.address.value, server.weight.value));
        let key = std::iter::once(pool.name.clone()).chain(key).collect();
        let wanted = match servers.first() {
            Some(server) if pool.is_declared && server.backup.is_some() => format!("{}-backup", pool.name),
            _ if pool.is_declared => pool.name.clone(),
            _ if first.starts_with("unix:") => {
                crate::referenced_files::file_name(first).trim_end_matches(".sock").to_owned()
            }
            _ if is_local(first) => first.to_owned(),
            _ => host(first).to_owned(),
        };
        let name = self.placeholders.entry(key).or_insert_with(|| add_placeholder(&wanted, servers, system));
        name.clone()
    }
}

fn add_placeholder(wanted: &str, servers: Vec<PoolServer>, system: &mut System) -> String {
    // Replace punctuation with hyphens: a dot would need quoting in `--set` paths, and a slash would be read as
    // `service/endpoint`.
    let wanted = wanted.replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
    let wanted = Some(wanted.trim_matches('-')).filter(|name| !name.is_empty()).unwrap_or("upstream");
    let name = free_name(wanted, system, |_| false);
    let replicas = servers.len().max(1) as u32;
    let mut workload = Workload { name: name.clone(), kind: "Server".to_owned(), replicas, ..Workload::default() };
    servers.iter().take(1).for_each(|server| workload.origins.keep("", server.address.with(())));
    system.add_workload(workload);
    system.proxies.placeholders.insert(name.clone(), servers);
    name
}

fn workloads<'a>(system: &'a System, service: &str) -> &'a [String] {
    system.service(service).map_or(&[], |service| &service.workloads)
}

/// Builds a pool target for each workload behind the Service `name`. `server` is the pool's server that refers to this
/// Service, and `index` is its position in the pool.
fn service_targets(system: &System, name: &str, index: usize, server: &PoolServer) -> Vec<PoolTarget> {
    let name_server = system.service(name).and_then(|service| match service.kind.as_str() {
        "Container" => Some(NameServer::Docker),
        _ => service.access.is_headless.then_some(NameServer::Cluster),
    });
    let is_cluster_ip = name_server.is_none();
    let replicas = |name: &String| system.workload(name).map_or(1, |workload| system.replicas(workload).max(1));
    let all: u32 = workloads(system, name).iter().map(replicas).sum();
    let target = |workload: &String| PoolTarget {
        workload: workload.clone(),
        servers: vec![index],
        addresses: if is_cluster_ip { 1 } else { replicas(workload) },
        weight: f64::from(server.weight.value) * f64::from(replicas(workload))
            / if is_cluster_ip { f64::from(all) } else { 1.0 },
        is_backup: server.backup.is_some(),
        is_cluster_ip,
        name_server,
    };
    workloads(system, name).iter().map(target).collect()
}

/// Whether requests to `from` can arrive at `goal` through the proxies that are known so far.
fn reaches(system: &System, from: &str, goal: &str) -> bool {
    let mut open = vec![from];
    let mut seen = BTreeSet::new();
    while let Some(name) = open.pop() {
        if let Some(proxy) = system.proxies.get(name).filter(|_| !seen.contains(name)) {
            open.extend(proxy.pools.iter().flat_map(|pool| &pool.targets).map(|target| target.workload.as_str()));
        }
        seen.insert(name);
    }
    seen.contains(goal)
}

/// Records the pool's balancing and health settings for each workload that it targets. The settings of a declared
/// `upstream` block replace those of a pool that is just an address in `proxy_pass`.
fn add_backends(proxy: &str, pool: &ServerPool, system: &mut System) {
    for target in pool.targets.iter().filter(|target| !target.is_cluster_ip) {
        let Some(server) = target.servers.first().map(|index| &pool.servers[*index]) else { continue };
        let backends = &mut system.proxies.backends;
        if backends.get(&target.workload).is_none_or(|known| pool.is_declared && !known.is_declared) {
            let backend = ProxyBackend {
                method: pool.method.clone(),
                max_fails: server.max_fails.clone(),
                fail_timeout: server.fail_timeout.clone(),
                statuses: pool.statuses.clone(),
                is_declared: pool.is_declared,
                check: server.check.clone(),
                queue: pool.queue_timeout_seconds.clone().map(|timeout| (server.max_conns.clone(), timeout)),
                proxy: proxy.to_owned(),
            };
            backends.insert(target.workload.clone(), backend);
        }
    }
}

/// Removes the routes to pools that have no usable server. These are the pools in `loops`, which lead back to the
/// proxy, and pools whose servers are all marked as down. An endpoint whose servers are all down fails with 502.
fn remove_loops(proxy: &mut Proxy, loops: &BTreeSet<usize>, system: &mut System) {
    let Proxy { endpoints, pools, .. } = proxy;
    let mut is_usable = |forward: &Forward| {
        let is_empty = pools[forward.pool].targets.is_empty();
        let reason = if loops.contains(&forward.pool) { LOOP } else { "all its servers are marked as down" };
        forward.origins.iter().filter(|_| is_empty).for_each(|origin| system.ledger.omit(origin, reason));
        !is_empty
    };
    endpoints.retain_mut(|endpoint| {
        let down = endpoint
            .forwards
            .iter()
            .find(|forward| pools[forward.pool].targets.is_empty() && !loops.contains(&forward.pool));
        let down = down.and_then(|forward| pools[forward.pool].servers.first()?.down.clone());
        endpoint.subrequests.retain(&mut is_usable);
        endpoint.forwards.retain(&mut is_usable);
        endpoint.recovery.take_if(|recovery| recovery.forward.as_ref().is_some_and(|forward| !is_usable(forward)));
        if endpoint.forwards.is_empty() && endpoint.failure.is_none() {
            endpoint.failure = down.map(|origin| Sourced::new(502, origin));
        }
        !endpoint.forwards.is_empty() || endpoint.failure.is_some()
    });
}

/// Moves the endpoint for the root path to the front, and appends numbers to duplicate endpoint names.
fn name_endpoints(proxy: &mut Proxy) {
    if let Some(root) = proxy.endpoints.iter().position(|endpoint| endpoint.name == "request") {
        proxy.endpoints[..=root].rotate_right(1);
    }
    let mut taken = BTreeSet::new();
    let mut counts = BTreeMap::<String, u32>::new();
    for endpoint in &mut proxy.endpoints {
        let count = counts.entry(endpoint.name.clone()).and_modify(|count| *count += 1).or_insert(1);
        let wanted = if *count == 1 { endpoint.name.clone() } else { format!("{}-{count}", endpoint.name) };
        endpoint.name = numbered(&wanted, |name| taken.contains(name));
        taken.insert(endpoint.name.clone());
    }
}
