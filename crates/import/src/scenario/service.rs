//! Writes a workload as a service: its pod template, probes and endpoints.

use std::collections::BTreeMap;

use sim_core::{Bytes, Cores};

use super::connections::Client;
use super::{Graph, amount, number, span, work};
use crate::ron::{Entry, Ron, element, entry, field, fields, list, map, plain, text};
use crate::system::{Call, Container, Probe, Route, System, Upstream, Workload};

/// The concurrent requests of a container with a CPU limit: Tomcat's default. Without any bound, an overloaded pod
/// would spread its CPU over ever more requests, and complete fewer than its limit allows.
const WORKERS: u32 = 200;

/// The connection settings of a caller, by the called service.
type Clients = BTreeMap<String, Client>;

impl System {
    /// How many pods there are when the run begins: an autoscaler keeps its minimum.
    pub(crate) fn replicas(&self, workload: &Workload) -> u32 {
        let least = self.autoscaler(workload).map_or(0, |scaler| scaler.min_replicas);
        workload.replicas.max(least).max(1)
    }

    pub(super) fn service_entry(&self, workload: &Workload, is_zonal: bool, graph: &mut Graph) -> Entry {
        let name = &workload.name;
        let mut comments = self.comments(name);
        if workload.replicas == 0 {
            comments.push("The files specify 0 replicas; imported with 1.".to_owned());
        }
        let after: Vec<&str> = workload
            .depends_on
            .iter()
            .filter(|one| one.condition != "service_healthy")
            .map(|one| one.service.as_str())
            .collect();
        if !after.is_empty() {
            comments.push(format!("Starts after {}, without waiting for a health check.", after.join(", ")));
        }
        let replicas = self.replicas(workload);
        let mut all = Vec::new();
        let upstream = self.upstreams.iter().find(|upstream| upstream.name == *name);
        match upstream.filter(|_| workload.kind == "Server") {
            Some(upstream) => all.extend(servers(upstream, &mut comments)),
            None if replicas > 1 => all.push(field("replicas", plain(replicas))),
            None => {}
        }
        let limits = workload.main().map(Container::effective_limits).unwrap_or_default();
        let cpu_limit = limits.cpu_millis;
        let is_nginx = self.proxy.as_ref() == Some(name);
        if is_nginx {
            // nginx is event-driven, so only its connections limit the requests in progress.
            all.push(field("workers", plain("None")));
            all.extend(self.proxy_server());
        } else if cpu_limit.is_some() {
            all.push(field("workers", plain(WORKERS)).guess(true));
        }
        if let Some(limit) = cpu_limit {
            let cores = (limit / 1e3).ceil().max(1.0);
            let sharing = fields("Sharing", vec![field("cores", plain(cores))]);
            all.push(field("discipline", sharing));
        }
        if let Some(limit) = limits.memory_bytes {
            let none = || text("0B");
            let memory = vec![field("base", none()), field("per_request", none()), field("limit", bytes(limit))];
            all.push(field("memory", fields("", memory)));
        }
        let endpoints = self.endpoints(workload, graph, &mut comments);
        let pod = self.pod(workload, cpu_limit, graph);
        if !pod.is_empty() {
            all.push(field("pod", fields("", pod)));
        }
        all.extend(workload.main().and_then(probes));
        all.extend(super::stateful::stateful(workload));
        all.extend(self.scaling(workload));
        all.extend(self.balancing(workload, is_zonal, &mut comments));
        all.extend(self.rollout(workload));
        all.extend(endpoints);
        entry(name, fields("", all)).comments(comments)
    }

    fn pod(&self, workload: &Workload, cpu_limit: Option<f64>, graph: &Graph) -> Vec<Entry> {
        let requests = workload.main().map(|main| main.requests).unwrap_or_default();
        let mut pod = Vec::new();
        pod.extend(requests.cpu_millis.map(|millis| field("cpu", cores(millis))));
        pod.extend(cpu_limit.map(|millis| field("cpu_limit", cores(millis))));
        pod.extend(requests.memory_bytes.map(|size| field("memory", bytes(size))));
        let healthy = workload.depends_on.iter().filter(|one| one.condition == "service_healthy");
        let needs: Vec<Entry> = healthy
            .filter(|one| self.workload(&one.service).is_some())
            .map(|one| element(text(&one.service)))
            .collect();
        if !needs.is_empty() {
            pod.extend([field("needs", list(needs)), field("waits", plain(true))]);
        }
        let hook = workload.main_member().map_or(workload.pre_stop_seconds, |main| main.pre_stop_seconds);
        let grace = workload.termination_grace_period_seconds;
        let grace = (grace != 30.0 && !matches!(workload.kind.as_str(), "Proxy" | "Server"))
            .then(|| field("grace_period", span(grace)));
        let hook = (hook > 0.0).then(|| field("pre_stop", span(hook)));
        let termination: Vec<Entry> = grace.into_iter().chain(hook).collect();
        if !termination.is_empty() {
            pod.push(field("termination", fields("", termination)));
        }
        let is_named = self.metrics(workload).iter().any(|(_, container)| container.is_some());
        let is_called = |name: &String| graph.calls.get(&workload.name).is_some_and(|called| called.contains(name));
        let callees = |host: &str| -> Vec<String> {
            self.ways(host).into_iter().map(|(_, name)| name).filter(is_called).collect()
        };
        pod.extend(super::containers::containers(workload, is_named, &callees));
        pod
    }

    /// The fields `upstreams`, if any call has connection settings, and `endpoints`.
    pub(super) fn endpoints(&self, workload: &Workload, graph: &mut Graph, comments: &mut Vec<String>) -> Vec<Entry> {
        let locations = self.locations(&workload.name);
        let (mut endpoints, mut clients) = (Vec::new(), Clients::new());
        if locations.is_empty() {
            endpoints.push(entry("request", list(self.steps(workload, graph, &mut clients, comments))));
        }
        let mut routes: BTreeMap<String, Vec<&Route>> = BTreeMap::new();
        for (name, route) in locations {
            let ways = self.ways_of(route);
            let ways: Vec<_> = ways.into_iter().filter(|(_, to)| graph.add(&workload.name, to)).collect();
            let policies = self.proxy_policies(route, &ways);
            let has_default = !route.on_error.is_empty();
            let steps =
                if ways.is_empty() { vec![work()] } else { vec![element(calls(&ways, &policies, has_default))] };
            endpoints.push(entry(&name, list(steps)));
            for (_, to) in ways {
                routes.entry(to).or_default().push(route);
            }
        }
        clients.extend(routes.into_iter().filter_map(|(to, routes)| Some((to, self.proxy_client(&routes)?))));
        let upstreams: Vec<Entry> = clients.into_iter().map(|(to, client)| client.upstream(&to)).collect();
        let upstreams = (!upstreams.is_empty()).then(|| field("upstreams", map(upstreams)));
        upstreams.into_iter().chain([field("endpoints", map(endpoints))]).collect()
    }

    /// Placeholder work, and a call to each service whose address the workload has. Certain calls come first.
    fn steps(
        &self,
        workload: &Workload,
        graph: &mut Graph,
        clients: &mut Clients,
        comments: &mut Vec<String>,
    ) -> Vec<Entry> {
        let mut steps = vec![work()];
        let own = || self.calls.iter().filter(|call| call.from == workload.name);
        let is_certain = |call: &&Call| call.certainty == "certain";
        for call in own().filter(is_certain).chain(own().filter(|call| !is_certain(call))) {
            let Call { to, by, certainty, .. } = call;
            let ways = self.ways(to);
            if by.starts_with("OTEL_") {
                graph.reached.extend(ways.into_iter().map(|(_, name)| name));
                comments.push(format!("Sends telemetry to {to}; requests do not wait for it, so no call is imported."));
            } else if ways.is_empty() {
                comments
                    .push(format!("Has the address of {to} ({by}), but no workload backs it, so no call is imported."));
            } else if ways.iter().all(|(_, name)| graph.add(&workload.name, name)) {
                let step = element(calls(&ways, &self.policies(to), false)).guess(*certainty == "possible");
                steps.push(step);
                if let Some(client) = self.client(workload, to) {
                    clients.extend(ways.into_iter().map(|(_, name)| (name, client.clone())));
                }
            } else {
                comments.push(format!("The call to {to} ({by}) is not imported, because it would create a cycle."));
            }
        }
        steps
    }
}

/// One call, or one of several by their shares.
fn calls(ways: &[(f64, String)], policies: &[Entry], has_default: bool) -> Ron {
    let call = |to: &String| {
        let policies = (!policies.is_empty()).then(|| field("policies", list(policies.to_vec())));
        let settings: Vec<Entry> = std::iter::once(field("to", text(to))).chain(policies).collect();
        if !has_default {
            return fields("Call", settings);
        }
        let of = list(vec![element(fields("", settings))]);
        fields("Fallback", vec![field("of", of), field("or_default", plain(true))])
    };
    if let [(_, only)] = ways {
        return call(only);
    }
    let way = |(weight, to): &(f64, String)| {
        let steps = list(vec![element(call(to))]);
        element(fields("", vec![field("weight", number(*weight)), field("steps", steps)]))
    };
    fields("Branch", vec![element(list(ways.iter().map(way).collect()))])
}

/// The servers of an upstream, and how nginx chooses among them.
fn servers(upstream: &Upstream, comments: &mut Vec<String>) -> Vec<Entry> {
    let backups: Vec<&str> = upstream.servers.iter().filter(|one| one.backup).map(|one| one.to.as_str()).collect();
    if !backups.is_empty() {
        comments.push(format!("Backup servers are not imported: {}.", backups.join(", ")));
    }
    if let Some(queue) = upstream.queue {
        comments.push(format!("The proxy's queue of {queue} requests is not imported."));
    }
    let own: Vec<_> = upstream.servers.iter().filter(|server| !server.backup).collect();
    let Some(first) = own.first() else { return vec![field("replicas", plain(1)).guess(true)] };
    let mut all = Vec::new();
    if own.iter().all(|server| (server.weight, server.down) == (first.weight, false)) {
        all.extend((own.len() > 1).then(|| field("replicas", plain(own.len()))));
    } else {
        let group = |server: &&crate::Server| {
            let down = server.down.then(|| field("down", plain(true)));
            let settings = [field("replicas", plain(1)), field("weight", plain(server.weight))];
            element(fields("", settings.into_iter().chain(down).collect()))
        };
        all.push(field("groups", list(own.iter().map(group).collect())));
    }
    all
}

/// The `probes` field of a container, if it has any.
pub(super) fn probes(container: &Container) -> Option<Entry> {
    let probe = |kind: &&str| Some(field(kind, fields("", probe_settings(container.probes.get(*kind)?))));
    let probes: Vec<Entry> = ["startup", "liveness", "readiness"].iter().filter_map(probe).collect();
    (!probes.is_empty()).then(|| field("probes", fields("", probes)))
}

/// What differs from Kubernetes' defaults, which are the scenario's too.
fn probe_settings(probe: &Probe) -> Vec<Entry> {
    let time = |name, seconds: f64, default: f64| (seconds != default).then(|| field(name, span(seconds)));
    let count = |name, count: u32, default: u32| (count != default).then(|| field(name, plain(count)));
    let settings = [
        time("initial_delay", probe.initial_delay_seconds, 0.0),
        time("period", probe.period_seconds, 10.0),
        time("timeout", probe.timeout_seconds, 1.0),
        count("success_threshold", probe.success_threshold, 1),
        count("failure_threshold", probe.failure_threshold, 3),
    ];
    settings.into_iter().flatten().collect()
}

pub(super) fn cores(millis: f64) -> Ron {
    text(Cores::milli((millis as u64).max(1)).to_string())
}

pub(super) fn bytes(size: f64) -> Ron {
    text(Bytes::new(size as u64).to_string())
}

/// Pods that a budget keeps.
pub(super) fn kept(name: &'static str, pods: &str) -> Ron {
    fields(name, vec![element(amount(pods))])
}
