//! Writes a workload as a service: its pod template, probes, load balancer and endpoints.

use sim_core::{Bytes, Cores};

use super::{Graph, amount, number, span, work};
use crate::ron::{Entry, Ron, element, entry, field, fields, list, map, plain, text};
use crate::system::{Call, Container, Probe, System, Upstream, Workload};

/// The concurrent requests of a container with a CPU limit: Tomcat's default. Without any bound, an overloaded pod
/// would spread its CPU over ever more requests, and complete fewer than its limit allows.
const WORKERS: u32 = 200;

impl System {
    /// How many pods there are when the run begins: an autoscaler keeps its minimum.
    pub(crate) fn replicas(&self, workload: &Workload) -> u32 {
        let least = self.autoscaler(workload).map_or(0, |scaler| scaler.min_replicas);
        workload.replicas.max(least).max(1)
    }

    pub(super) fn service_entry(&self, workload: &Workload, graph: &mut Graph) -> Entry {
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
        if let Some(limit) = cpu_limit {
            let cores = (limit / 1e3).ceil().max(1.0);
            let sharing = fields("Sharing", vec![field("cores", plain(cores))]);
            all.extend([field("workers", plain(WORKERS)).guess(true), field("discipline", sharing)]);
        }
        if let Some(limit) = limits.memory_bytes {
            let none = || text("0B");
            let memory = vec![field("base", none()), field("per_request", none()), field("limit", bytes(limit))];
            all.push(field("memory", fields("", memory)));
        }
        let pod = self.pod(workload, cpu_limit);
        if !pod.is_empty() {
            all.push(field("pod", fields("", pod)));
        }
        all.extend(workload.main().and_then(probes));
        all.extend(super::stateful::stateful(workload));
        all.extend(self.scaling(workload));
        let is_many = replicas > 1 || self.autoscaler(workload).is_some();
        all.extend(self.balancing(workload).into_iter().filter(|_| is_many));
        all.extend(self.rollout(workload));
        all.push(field("endpoints", map(self.endpoints(workload, graph, &mut comments))));
        entry(name, fields("", all)).comments(comments)
    }

    fn pod(&self, workload: &Workload, cpu_limit: Option<f64>) -> Vec<Entry> {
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
        pod.extend(super::containers::containers(workload, is_named));
        pod
    }

    /// How calls are spread over its pods, and when one of them is left alone.
    fn balancing(&self, workload: &Workload) -> Vec<Entry> {
        let leads_here = |host: &str| self.behind(host, None).iter().any(|(_, name)| *name == workload.name);
        if let Some(upstream) = self.upstreams.iter().find(|upstream| leads_here(&upstream.name)) {
            return choice(upstream);
        }
        let service = self.services.iter().find(|service| service.workloads.contains(&workload.name));
        let Some(service) = service.filter(|service| service.kind != "Container") else { return Vec::new() };
        // Without a mesh kube-proxy draws one for each connection.
        let mut all = vec![field("balancer", plain(service.traffic.balancer.unwrap_or("Random()")))];
        if let Some(outliers) = &service.traffic.outliers {
            let settings = vec![
                field("in_a_row", plain(outliers.in_a_row)),
                field("interval", span(outliers.interval_seconds)),
                field("ejection", span(outliers.ejection_seconds)),
                field("share_max", text(format!("{}%", outliers.share_max.clamp(1, 100)))),
            ];
            all.push(field("outliers", fields("", settings)));
        }
        all
    }

    fn endpoints(&self, workload: &Workload, graph: &mut Graph, comments: &mut Vec<String>) -> Vec<Entry> {
        let locations = self.locations(&workload.name);
        if locations.is_empty() {
            return vec![entry("request", list(self.steps(workload, graph, comments)))];
        }
        let mut endpoints = Vec::new();
        for (name, route) in locations {
            let ways = self.ways_of(route);
            let ways: Vec<_> = ways.into_iter().filter(|(_, to)| graph.add(&workload.name, to)).collect();
            let policies = self.proxy_policies(route, &ways);
            let has_default = !route.on_error.is_empty();
            let steps =
                if ways.is_empty() { vec![work()] } else { vec![element(calls(&ways, &policies, has_default))] };
            endpoints.push(entry(&name, list(steps)));
        }
        endpoints
    }

    /// Work, and calls of all whose addresses it knows; those that it surely knows first.
    fn steps(&self, workload: &Workload, graph: &mut Graph, comments: &mut Vec<String>) -> Vec<Entry> {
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

/// How nginx chooses among the servers of an upstream, and when it leaves one alone.
fn choice(upstream: &Upstream) -> Vec<Entry> {
    let balancer = match upstream.balancer {
        "least connections" | "least time" => "LeastConnections()",
        "ip hash" | "hash" | "consistent hash" => "ConsistentHash()",
        "random" => "Random()",
        _ => "SmoothWeightedRoundRobin()",
    };
    let health = upstream.servers.first().map(|server| {
        let settings =
            [field("max_fails", plain(server.max_fails)), field("fail_timeout", span(server.fail_timeout_seconds))];
        field("health", fields("", settings.into()))
    });
    std::iter::once(field("balancer", plain(balancer))).chain(health).collect()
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
