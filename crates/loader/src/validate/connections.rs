//! Validates connection settings. Warns about idle timeouts that allow the keep-alive race, and about callers that
//! bypass a load balancer.

use std::collections::{BTreeMap, BTreeSet};

use models::balance::Balancer;
use models::component::Component;
use models::connection::{ClientConnections, NameResolution};
use models::policy::CallPolicy;
use models::rollout::Rollout;
use sim_core::{Distribution, SimDuration};

use super::Check;
use crate::schema::{ConnectionUse, Scenario, Service, Step, Workload, split_reference, walk};
use crate::text::{Code, Problem, key};

/// The maximum number of client processes of a workload. It guards against typos.
const CLIENTS_MAX: u32 = 1_000_000;

impl Check<'_> {
    pub(super) fn connections(&mut self) {
        let scenario = self.scenario;
        let uses = scenario.connection_uses();
        // The keys are the services to which callers keep connections. A value is true if any of those callers
        // multiplexes requests (HTTP/2 or gRPC).
        let mut connected: BTreeMap<&str, bool> = BTreeMap::new();
        let pooled = scenario.components.values().filter_map(|component| component.connects_to());
        let persistent =
            scenario.workloads.values().filter(|workload| workload.clients.is_some()).flat_map(Workload::callees);
        pooled.chain(persistent).for_each(|name| _ = connected.insert(name, false));
        uses.iter()
            .for_each(|connection| *connected.entry(connection.to).or_default() |= connection.client.is_multiplexed());
        for (name, service) in &scenario.services {
            self.server(name, service, connected.get(name.as_str()).copied());
            let mut callees = Callees::default();
            for steps in service.endpoints.values().filter(|_| !service.upstreams.is_empty()) {
                callees.add(scenario, steps, &[]);
            }
            for (to, client) in &service.upstreams {
                self.upstream(&format!("services.{}.upstreams.{}", key(name), key(to)), (name, &callees), to, client);
            }
        }
        for (name, to) in scenario.pools_that_keep_former_primary() {
            if !scenario.services.get(to).is_some_and(|service| scenario.keeps_data(service)) {
                let path = format!("components.{}.keeps_former_primary", key(name));
                self.invalid(&path, "this has no effect, because the pool connects to no `Database`");
            }
        }
        for (name, workload) in &scenario.workloads {
            if let Some(client) = &workload.connection {
                self.workload_connection(&format!("workloads.{}.connection", key(name)), workload, client);
            }
        }
        if self.problems.is_empty() {
            self.connect_timeouts();
        }
        uses.iter()
            .filter(|connection| !connection.client.is_balanced_per_request())
            .for_each(|connection| self.sticky(connection));
    }

    /// Validates a service's `server` connection settings. `is_multiplexed` says whether any caller uses HTTP/2 or
    /// gRPC, and is `None` if no caller keeps connections.
    fn server(&mut self, name: &str, service: &Service, is_multiplexed: Option<bool>) {
        let server = service.server;
        if server.is_default() {
            return;
        }
        let path = format!("services.{}.server", key(name));
        self.model(&path, server.validate());
        if server.max_streams.is_some() && is_multiplexed != Some(true) {
            let message = format!("`max_streams` has no effect, because no caller of {name} uses HTTP/2 or gRPC");
            let help = "set `protocol: Http2` or `Grpc` in a service's `upstreams` or a workload's `connection`";
            self.advise(Code::InvalidValue, format!("{path}.max_streams"), message, help);
        }
        for (field, setting) in [("idle_timeout", server.idle_timeout), ("max_age", server.max_age)] {
            if setting.is_some() && is_multiplexed.is_none() {
                let message = format!("`{field}` has no effect, because no caller keeps connections to {name}");
                let help = format!("add {name:?} to a service's `upstreams`, or set a workload's `connection`");
                self.advise(Code::InvalidValue, format!("{path}.{field}"), message, help);
            }
        }
    }

    fn upstream(&mut self, path: &str, (name, callees): (&str, &Callees<'_>), to: &str, client: &ClientConnections) {
        self.model(path, client.validate());
        self.named_service(path, to);
        if self.scenario.services.contains_key(to) && !callees.all.contains(to) {
            let message = format!("these settings have no effect, because {name} does not call {to}");
            match self.connections_of_cache(to) {
                Some(help) => self.advise(Code::InvalidValue, path, message, help),
                None => self.invalid(path, message),
            }
        } else if callees.all.contains(to) && !callees.direct.contains(to) {
            self.invalid(path, format!("these settings have no effect, because {name} calls {to} only through a pool"));
        }
        if client.clients.is_some() {
            self.invalid(&format!("{path}.clients"), "applies only to workloads; each replica is one client");
        }
    }

    /// Says how to declare connections to the service `host`, if a cache runs on its pods.
    pub(super) fn connections_of_cache(&self, host: &str) -> Option<String> {
        let (name, _) = self.scenario.components.iter().find(|(_, component)| {
            let is_there = component.host_endpoint().is_some_and(|to| split_reference(to).0 == host);
            is_there && component.properties().cache.is_some()
        })?;
        Some(format!("the lookups of {name:?} have connections of their own; set its `connections` instead"))
    }

    /// Rejects a `ConnectTimeout` on a call that opens no connection.
    fn connect_timeouts(&mut self) {
        let scenario = self.scenario;
        let has_one = |policies: &[CallPolicy]| {
            scenario.expand_bundles(policies).iter().any(|policy| matches!(policy, CallPolicy::ConnectTimeout(_)))
        };
        let message = "`ConnectTimeout` has no effect, because the caller has no connection settings";
        for (name, service) in &scenario.services {
            for (endpoint, steps) in &service.endpoints {
                walk(&format!("services.{}.endpoints.{}", key(name), key(endpoint)), steps, &mut |path, step| {
                    for call in step.calls().iter().filter(|call| has_one(&call.policies)) {
                        let to = split_reference(&call.to).0;
                        if !service.upstreams.contains_key(to) {
                            self.advise(Code::InvalidValue, path, message, format!("add {to:?} to its `upstreams`"));
                        }
                    }
                });
            }
        }
        for (name, workload) in &scenario.workloads {
            if workload.connection.is_none() && has_one(&workload.policies) {
                self.advise(
                    Code::InvalidValue,
                    format!("workloads.{}.policies", key(name)),
                    message,
                    "set its `connection`",
                );
            }
        }
    }

    fn workload_connection(&mut self, path: &str, workload: &Workload, client: &ClientConnections) {
        self.model(path, client.validate());
        let count = client.clients.unwrap_or(0) as usize;
        self.at_most(&format!("{path}.clients"), "clients", count, CLIENTS_MAX as usize);
        if workload.clients.is_some() {
            self.invalid(path, "`connection` and `clients` cannot both be set; persistent clients send no requests");
        } else if workload.users.is_none() && client.clients.is_none() {
            let message = "an open workload must say how many client processes share its requests";
            self.advise(Code::InvalidValue, path, message, "add `clients: 10`, for example");
        }
    }

    /// Rejects a connection that bypasses per-request load balancing when the called service depends on it. A service
    /// does so if it routes requests by key or queues them in a proxy.
    fn sticky(&mut self, connection: &ConnectionUse<'_>) {
        let scenario = self.scenario;
        let Some(service) = scenario.services.get(connection.to) else { return };
        let reason = if scenario.keeps_data(service) && !has_one_primary(scenario, connection.to, service) {
            "keeps data in several shards or reads it from several replicas, so each request is routed by itself"
        } else if service.filled_proxy().is_some_and(|proxy| proxy.maxconn.is_some() || proxy.hold == Some(true)) {
            "has a proxy that queues requests (`maxconn` or `hold`)"
        } else {
            return;
        };
        let help = "use `balancing: L7` with the default `resolve`";
        self.advise(Code::InvalidValue, &connection.path, format!("{} {reason}", connection.to), help);
    }
}

/// Whether one replica of a service serves all reads and writes of the data that it keeps.
pub(super) fn has_one_primary(scenario: &Scenario, name: &str, service: &Service) -> bool {
    let is_led = |(component, settings): (&String, &Component)| {
        settings.properties().primary().is_some_and(|primary| primary.serves_all_reads)
            && scenario.keeps(service, component)
    };
    scenario.shards_of(name) == 1 && scenario.components.iter().any(is_led)
}

/// The services that a service calls.
#[derive(Default)]
struct Callees<'a> {
    all: BTreeSet<&'a str>,
    /// The services that are called without holding a pooled connection to them.
    direct: BTreeSet<&'a str>,
}

impl<'a> Callees<'a> {
    /// Records the services that `steps` call. `pooled` lists the services to which enclosing steps hold a pooled
    /// connection.
    fn add(&mut self, scenario: &Scenario, steps: &'a [Step], pooled: &[&str]) {
        for step in steps {
            for to in step.calls().iter().map(|call| split_reference(&call.to).0) {
                self.all.insert(to);
                self.direct.extend(Some(to).filter(|to| !pooled.contains(to)));
            }
            let pool = if let Step::Use(usage) = step { scenario.components.get(&usage.of) } else { None };
            let pooled: Vec<&str> = pooled.iter().copied().chain(pool.and_then(|pool| pool.connects_to())).collect();
            step.inside("").into_iter().for_each(|(_, inner)| self.add(scenario, inner, &pooled));
        }
    }
}

/// Returns warnings about connection settings. They cover idle timeouts that allow the keep-alive race, races that the
/// run cannot show because it has no network latency, and balancer settings that a caller bypasses. The scenario must
/// be valid.
pub fn connection_hazards(scenario: &Scenario) -> Vec<Problem> {
    let mut problems = Vec::new();
    for connection in scenario.connection_uses() {
        if !connection.client.is_multiplexed()
            && connection.client.keepalive != Some(0)
            && connection.client.max_requests != Some(1)
        {
            problems.extend(race(
                scenario,
                (connection.caller, connection.is_workload),
                connection.to,
                connection.client.idle_timeout,
            ));
        }
        problems.extend(bypassed(scenario, &connection));
    }
    for (name, component) in &scenario.components {
        let Some((to, kept)) = component.connects_to().zip(component.properties().connections) else { continue };
        let idle_timeout = kept.idle_timeout.filter(|timeout| *timeout > SimDuration::ZERO).unwrap_or(kept.lifetime);
        problems.extend(race(scenario, (name, false), to, Some(idle_timeout.min(kept.lifetime))));
    }
    problems
}

/// Warns about the keep-alive race between a caller that does not multiplex and the service `to`. The race is possible
/// unless the caller's idle timeout, `client`, is shorter than the service's.
fn race(
    scenario: &Scenario,
    (caller, is_workload): (&str, bool),
    to: &str,
    client: Option<SimDuration>,
) -> Vec<Problem> {
    let server = scenario.services[to].server.idle_timeout;
    let Some(server) = server.filter(|server| client.is_none_or(|client| client >= *server)) else { return Vec::new() };
    let path = format!("services.{}.server.idle_timeout", key(to));
    let keeps = client.map_or_else(|| "indefinitely".to_owned(), |client| format!("for {client}"));
    let message = format!(
        "{to} closes idle connections after {server}, but {caller} keeps them {keeps}: a request that crosses the \
         close is reset"
    );
    let help = format!("make the idle timeout of {to} longer than that of {caller}");
    let mut problems = vec![Problem::new(Code::StartOrder, &path, message).help(help)];
    if !has_latency(scenario, is_workload) {
        let message = format!("the keep-alive race between {caller} and {to} is not simulated without network latency");
        let help = "add `network: ()` to the scenario, or give its latencies values above 0s";
        problems.push(Problem::new(Code::Unmeasured, path, message).help(help));
    }
    problems
}

/// Whether the scenario has non-zero network latency: from workloads to pods if `is_workload`, otherwise between pods
/// on different nodes.
fn has_latency(scenario: &Scenario, is_workload: bool) -> bool {
    let Some(network) = &scenario.network else { return !scenario.regions.is_empty() };
    let zero = Distribution::Constant(SimDuration::ZERO);
    // A workload's requests always count as cross-zone traffic, because its clients are in no pod's zone.
    let crosses_zones = is_workload || scenario.regions.values().any(|region| region.zones > 1);
    (!is_workload && network.same_zone != zero) || (crosses_zones && network.same_region != zero)
}

/// Returns a warning if a caller resolves pod addresses itself, and so bypasses the settings of the service's balancer.
fn bypassed(scenario: &Scenario, connection: &ConnectionUse<'_>) -> Option<Problem> {
    let service = &scenario.services[connection.to];
    let uses_balancer = connection.client.can_use_balancer() && service.health.is_some();
    let splits_traffic = scenario.releases.iter().filter(|release| release.service == connection.to).any(|release| {
        let rollout = release.rollout.as_ref().or(service.rollout.as_ref());
        matches!(rollout, Some(Rollout::Canary(_) | Rollout::Progressive(_) | Rollout::AbTest(_)))
    });
    let settings = [
        ("balancer", !matches!(service.balancer, Balancer::RoundRobin(_))),
        ("health", service.health.is_some()),
        ("outliers", service.outliers.is_some()),
        ("routing.locality", service.routing.locality.is_some()),
        ("routing.slow_start", service.routing.slow_start.is_some()),
        ("rollout", splits_traffic),
    ];
    let mut bypassed = settings.into_iter().filter(|(field, _)| !uses_balancer || *field == "rollout");
    let (field, _) = bypassed.find(|(_, is_set)| *is_set && connection.client.resolve != NameResolution::Watch)?;
    let message = format!(
        "`{field}` of {} does not route calls from {}, which selects replicas itself",
        connection.to, connection.caller
    );
    let problem = Problem::new(Code::Unmeasured, format!("{}.resolve", connection.path), message);
    Some(problem.help("remove `resolve` to use the service's load balancer"))
}
