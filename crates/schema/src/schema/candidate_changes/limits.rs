//! Candidate changes that raise or remove a configured limit.
//!
//! A limit that is the bottleneck is often several times too low, so a small increase would show no effect and the
//! increases here are large. Some limits must be raised together, such as partitions and consumers, so a candidate can
//! change several settings. This module does not know whether a limit was reached: `gameday advise` orders the
//! candidates by the evidence from the run.

use models::amount::Amount;
use models::component::{Component, ComponentLimit, Relief};
use models::policy::CallPolicy;
use models::scale::Autoscaler;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, Cores, SimDuration};

use crate::schema::nested_use;
use crate::schema::{Fault, Scenario, Service, split_reference, walk};
use crate::text::{inline, key};

/// The factor by which most limits are raised.
const FACTOR: u32 = 4;
/// The preStop hook duration to propose. It outlasts the deregistration of a pod from a cloud load balancer.
const PRE_STOP: SimDuration = SimDuration::from_secs(25);
/// The proposed number of consecutive errors before a backend is ejected: Envoy's default for `consecutive_5xx`.
const EJECT_AFTER: u32 = 5;

/// Settings that are changed together.
type Changes = Vec<CandidateChange>;

impl Scenario {
    /// Returns the candidates that raise or remove a limit, in addition to [`Self::candidate_changes`]. Each is a list
    /// of changes that apply together, with full paths. The changed scenario is not validated.
    pub fn raised_limits(&self) -> Vec<Vec<CandidateChange>> {
        let mut all = Vec::new();
        let has_cluster = self.has_cluster();
        let requested = self.services.values().map(requested_cpu).sum();
        for (name, service) in &self.services {
            all.extend(self.capacity_limits(name, service, requested));
            all.extend(one_warm_replica(name, service));
            all.extend(self.lifecycle_limits(name, service, has_cluster));
            all.extend(service.container_changes(name));
            for (endpoint, steps) in &service.endpoints {
                walk(&format!("services.{}.endpoints.{}", key(name), key(endpoint)), steps, &mut |path, step| {
                    for (index, call) in step.calls().iter().enumerate() {
                        let scope = format!("on calls from {name} to {}", split_reference(&call.to).0);
                        let path = format!("{}.policies", step.path_of_call(path, index));
                        all.extend(policy_limits(&call.policies, &path, &scope));
                    }
                });
            }
        }
        for (name, component) in &self.components {
            all.extend(self.component_limits(name, component));
        }
        for (name, workload) in &self.workloads {
            let path = format!("workloads.{}.policies", key(name));
            all.extend(policy_limits(&workload.policies, &path, &format!("for {name}")));
        }
        for (name, policies) in &self.bundles {
            all.extend(policy_limits(policies, &format!("bundles.{}", key(name)), &format!("in bundle {name}")));
        }
        all.extend(self.more_nodes().into_iter().map(|change| vec![change]));
        all.retain(|changes| !changes.iter().any(|change| self.outgrows_budget(change)));
        all
    }

    /// Proposes changes to how pods share the CPU of a saturated node. Each change has the full path of its setting.
    pub fn cpu_share_changes(&self) -> Vec<CandidateChange> {
        let mut all = Vec::new();
        for (name, service) in self.services.iter().filter(|_| !self.nodes.is_empty()) {
            let Some(request) = service.pod.cpu.filter(|cpu| *cpu > Cores::default()) else { continue };
            let mut set = |field: &str, cores: Cores, about: String| {
                let change = CandidateChange::new(field, format!("\"{cores}\""), about);
                all.push(change.below(&format!("services.{}.pod", key(name))));
            };
            let more = Cores::milli(request.as_milli().saturating_mul(FACTOR.into()));
            if service.pod.cpu_limit.is_none_or(|limit| more <= limit) {
                set("cpu", more, format!("raise the CPU request of {name} to {more}"));
            }
            if service.pod.cpu_limit.is_none() {
                set("cpu_limit", request, format!("limit {name} to its CPU request of {request}"));
            }
        }
        all
    }

    /// Proposes more replicas, workers, connections, CPU and memory for a service. `requested` is the total CPU request
    /// of all pods in the scenario, in millicores.
    fn capacity_limits(&self, name: &str, service: &Service, requested: f64) -> Vec<Changes> {
        let mut all = vec![more_replicas(name, service, 2), more_replicas(name, service, FACTOR)];
        if !self.nodes.is_empty()
            && service.pod.requests().is_some()
            && self.is_short_of_cpu(service, FACTOR, requested)
        {
            all.push([more_replicas(name, service, FACTOR), self.more_nodes()].concat());
        }
        let mut raise = |field: &str, value: String, about: String| {
            all.push(vec![CandidateChange::new(field, value, about).below(&format!("services.{}", key(name)))]);
        };
        if let Some(workers) = service.workers.map(|workers| workers.saturating_mul(FACTOR)) {
            raise("workers", workers.to_string(), format!("raise the workers of {name} to {workers} per replica"));
            if service.queue < Service::default().queue {
                let queue = service.queue.max(1) * 10;
                raise("queue", queue.to_string(), format!("raise the queue limit of {name} to {queue}"));
            }
        }
        if let Some(max) = service.connections.map(|max| max.saturating_mul(FACTOR)) {
            raise("connections", max.to_string(), format!("raise the connection limit of {name} to {max}"));
        }
        if let Some(limit) = service.pod.cpu_limit {
            let limit = Cores::milli(limit.as_milli().saturating_mul(FACTOR.into()));
            raise("pod.cpu_limit", format!("\"{limit}\""), format!("raise the CPU limit of {name} to {limit}"));
            raise("pod.cpu_limit", "None".to_owned(), format!("remove the CPU limit of {name}"));
        }
        if let Some(cores) = service.cores.map(|cores| cores.saturating_mul(FACTOR)) {
            raise("cores", cores.to_string(), format!("raise the cores of {name} to {cores} per replica"));
        }
        if let Some(memory) = &service.memory {
            let limit = Bytes::new(memory.limit.count().saturating_mul(FACTOR.into()));
            raise("memory.limit", format!("\"{limit}\""), format!("raise the memory limit of {name} to {limit}"));
        }
        all
    }

    /// Whether the pods would request more than half of the nodes' total CPU if `service` grew by `factor`. Above one
    /// half, a lost zone or fragmented free capacity can leave pods without a node.
    fn is_short_of_cpu(&self, service: &Service, factor: u32, requested: f64) -> bool {
        let total = requested + f64::from(factor - 1) * requested_cpu(service);
        2.0 * total > self.nodes.values().map(|pool| f64::from(pool.count) * pool.cpu.as_milli() as f64).sum()
    }

    /// Relaxes the settings that take replicas out of service: ejection, probes, termination and eviction.
    fn lifecycle_limits(&self, name: &str, service: &Service, has_cluster: bool) -> Vec<Changes> {
        let change = |field: &str, value: &str, about: String| {
            CandidateChange::new(field, value, about).below(&format!("services.{}", key(name)))
        };
        let mut all = Vec::new();
        if service.outliers.is_some() {
            all.push(vec![change("outliers", "None", format!("disable outlier detection for {name}"))]);
        }
        if let Some(outliers) = service.outliers.as_ref().filter(|outliers| outliers.in_a_row == 0) {
            let about = format!("eject replicas of {name} after {EJECT_AFTER} consecutive 5xx errors");
            let mut changes = vec![change("outliers.in_a_row", &EJECT_AFTER.to_string(), about)];
            // Gateway errors also count as 5xx errors, so a gateway error threshold is valid only if it is below the
            // new 5xx threshold. Remove it if it is not.
            if outliers.gateway_errors >= Some(EJECT_AFTER) {
                changes.push(change(
                    "outliers.gateway_errors",
                    "None",
                    "remove the gateway error threshold".to_owned(),
                ));
            }
            all.push(changes);
        }
        let evicts = |fault: &Fault| fault.what.properties().evicts_pods;
        if service.budget.is_some() || service.replica_count() > 1 && self.faults.iter().any(evicts) {
            let budgets =
                [(Amount::Count(1), "1", "1 replica"), (Amount::Percent(50), "\"50%\"", "50% of the replicas")];
            for (_, value, amount) in budgets.into_iter().filter(|(max, ..)| !service.could_lose_majority(*max)) {
                let about = format!("let drains evict {amount} of {name}");
                all.push(vec![change("budget", &format!("MaxUnavailable({value})"), about)]);
            }
        }
        if service.probes.readiness.as_ref().is_some_and(|probe| probe.endpoint.is_some()) {
            let about = format!("make the readiness probe of {name} check only the container");
            all.push(vec![change("probes.readiness.endpoint", "None", about)]);
        }
        if service.probes.deep.is_some() {
            all.push(vec![change("probes.deep", "None", format!("remove the deep health check of {name}"))]);
        }
        if has_cluster {
            let termination = &service.pod.termination;
            let grace = |period: SimDuration| {
                let about = format!("raise the grace period of {name} to {period}");
                change("pod.termination.grace_period", &period.to_string(), about)
            };
            let hook = PRE_STOP.max(termination.pre_stop * 2);
            let about = format!("lengthen the preStop hook of {name} to {hook}");
            let mut longer = vec![change("pod.termination.pre_stop", &hook.to_string(), about)];
            // The preStop hook counts towards the grace period, so extend a grace period that the hook would use up.
            longer.extend((termination.grace_period <= hook).then(|| grace(termination.grace_period + hook)));
            all.extend([longer, vec![grace(termination.grace_period * 10)]]);
        }
        all
    }

    fn component_limits(&self, name: &str, component: &Component) -> Vec<Changes> {
        let properties = component.properties();
        let mut all = Vec::new();

        if let Some(limit) = properties.pool_limit()
            && let Some(nested) = nested_use(self, name)
            && let Some(size) = nested.safe_size.filter(|size| *size > nested.size)
        {
            all.push(vec![component_change(name, limit.setting, "raise the pool size", size.to_string())]);
        }

        for limit in &properties.limits {
            all.push(vec![relaxed(name, *limit)]);
        }

        // Raise partitions and consumer replicas together: a partition has only one consumer, so neither helps alone.
        if let Some(partitions) = properties.partitions()
            && let Some((_, to)) = component.calls().first()
            && let Some((consumer, service)) = self.services.get_key_value(split_reference(to).0)
        {
            let limit = ComponentLimit { setting: "partitions", noun: "partitions", relief: Relief::Raise(partitions) };
            all.push([vec![relaxed(name, limit)], more_replicas(consumer, service, FACTOR)].concat());
        }
        all
    }

    /// Doubles each node pool that has no autoscaler.
    fn more_nodes(&self) -> Changes {
        let fixed = self.nodes.iter().filter(|(_, pool)| pool.scale.is_none());
        fixed
            .map(|(name, pool)| {
                let count = pool.count.saturating_mul(2);
                let about = format!("run {count} nodes in pool {name}");
                CandidateChange::new("count", count, about).below(&format!("nodes.{}", key(name)))
            })
            .collect()
    }
}

/// Relaxes a limit of the component `name`.
fn relaxed(name: &str, limit: ComponentLimit) -> CandidateChange {
    let (verb, value) = match limit.relief {
        Relief::Raise(count) => ("raise", count.saturating_mul(FACTOR).to_string()),
        Relief::Lengthen(duration) => ("raise", (duration * 10).to_string()),
        Relief::LowerTo(count) => ("lower", count.to_string()),
    };
    component_change(name, limit.setting, &format!("{verb} the {}", limit.noun), value)
}

/// Changes a setting of the component `name`. `action` begins the description, as in "raise the pool size".
fn component_change(name: &str, setting: &str, action: &str, value: String) -> CandidateChange {
    let about = format!("{action} of {name} to {value}");
    CandidateChange::new(setting, value, about).below(&format!("components.{}", key(name)))
}

/// The total CPU request of a service's pods at its maximum replica count, in millicores.
fn requested_cpu(service: &Service) -> f64 {
    let max = service.autoscaler.limits().map_or(service.replica_count(), |limits| limits.max);
    f64::from(max) * service.pod.effective_cpu().unwrap_or_default().as_milli() as f64
}

/// Stops a service from scaling to zero, which avoids its cold starts.
fn one_warm_replica(name: &str, service: &Service) -> Option<Changes> {
    service.autoscaler.limits().filter(|limits| limits.min == 0)?;
    let mut changes = vec![CandidateChange::new("min", 1, format!("keep at least 1 replica of {name}"))];
    // Also remove the scale-to-zero retention period, which is valid only with a minimum of 0 replicas.
    if matches!(&service.autoscaler, Autoscaler::Kpa(kpa) if kpa.retention > SimDuration::ZERO) {
        changes.push(CandidateChange::new("retention", "0s", "remove its retention period"));
    }
    Some(changes.into_iter().map(|change| change.below(&format!("services.{}.autoscaler", key(name)))).collect())
}

/// Multiplies the replica count of a service, or the maximum of its autoscaler, by `factor`.
fn more_replicas(name: &str, service: &Service, factor: u32) -> Changes {
    let change = |prefix: &str, subject: &str, autoscaler: &Autoscaler, replicas: u32| {
        let change = match autoscaler.limits() {
            Some(limits) => {
                let max = limits.max.saturating_mul(factor);
                let about = format!("raise the autoscaler's maximum to {max} replicas for {subject}");
                CandidateChange::new(&format!("{prefix}autoscaler.max"), max, about)
            }
            None => {
                let more = replicas.saturating_mul(factor);
                CandidateChange::new(&format!("{prefix}replicas"), more, format!("scale {subject} to {more} replicas"))
            }
        };
        change.below(&format!("services.{}", key(name)))
    };
    let is_scaled = service.autoscaler.limits().is_some();
    let whole = (service.groups.is_empty() || is_scaled)
        .then(|| change("", name, &service.autoscaler, service.replica_count()));
    let groups = service.groups.iter().enumerate().filter(|(_, group)| !is_scaled || group.autoscaler.is_some());
    let groups = groups.map(|(at, group)| {
        let autoscaler = group.autoscaler.as_ref().unwrap_or(&service.autoscaler);
        change(&format!("groups[{at}]."), &format!("group {at} of {name}"), autoscaler, group.replicas)
    });
    whole.into_iter().chain(groups).collect()
}

/// Proposes raising each timeout and bulkhead in the `policies` at `path`, and removing each other limit and each
/// hedge.
fn policy_limits(policies: &[CallPolicy], path: &str, scope: &str) -> Vec<Changes> {
    let longer = |name: &str, limit: SimDuration| {
        let about = format!("set the {} to {} {scope}", name.to_lowercase(), limit * 10);
        CandidateChange::new("", format!("{name}(\"{}\")", limit * 10), about)
    };
    let without = |at: usize, what: &str| {
        let others = policies.iter().enumerate().filter(|(index, _)| *index != at);
        let others: Vec<String> = others.map(|(_, policy)| inline(policy)).collect();
        vec![CandidateChange::new(path, format!("[{}]", others.join(", ")), format!("remove the {what} {scope}"))]
    };
    let raised = |(at, policy): (usize, &CallPolicy)| {
        let change = match policy {
            CallPolicy::Timeout(timeout) => longer("Timeout", timeout.0),
            CallPolicy::Deadline(deadline) => longer("Deadline", deadline.0),
            CallPolicy::Bulkhead(bulkhead) => {
                let max = bulkhead.at_once.saturating_mul(FACTOR);
                CandidateChange::new("at_once", max, format!("raise the concurrency limit to {max} {scope}"))
            }
            CallPolicy::RateLimit(_) => return Some(without(at, "rate limit")),
            CallPolicy::AdaptiveConcurrency(_) => return Some(without(at, "adaptive concurrency limit")),
            CallPolicy::Hedge(_) => return Some(without(at, "hedge")),
            _ => return None,
        };
        Some(vec![change.below(&format!("{path}[{at}]"))])
    };
    policies.iter().enumerate().filter_map(raised).collect()
}
