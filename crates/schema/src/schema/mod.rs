//! The scenario file's schema: every field, with its unit and default.
//!
//! The doc comments on these types are the descriptions in `gameday list`, in the JSON schema and in `docs/reference/`.
//! `gameday explain` prints a scenario with all defaults resolved. Maps keep the order of the file.

mod actions;
mod allow;
mod calibration;
mod candidate_changes;
mod chaos;
mod cluster;
mod connections;
mod containers;
mod derived_values;
mod expect;
mod fault_duration;
mod fault_search;
mod gaps;
mod initial_state;
mod metric_sources;
mod monitoring;
mod name_or_number;
mod nested_pool_use;
mod outage_exercise;
mod override_sections;
mod pipeline;
mod pod_rules;
mod pod_selector;
mod prometheus_names;
mod release;
mod routing;
mod service_role;
mod sla;
mod stateful_set;
mod steps;
mod unknown_values;
mod unknowns;
mod workload_rates;

pub use self::allow::Allowance;
pub use self::gaps::{Exposure, Gap, GapEntry};
pub use self::initial_state::{CONTROL_PLANE_LABELS, NamedNode, PodCondition, Region, RunningPod};
pub use self::metric_sources::{CountedMessages, MetricFallback, MetricSource, SourcedSignal, sourced_signals};
pub use self::name_or_number::NameOrNumber;
pub use self::nested_pool_use::{NestedUse, nested_use, nested_use_warnings};
pub use self::pod_rules::{Overhead, PodOwner, Quota, Toleration};
pub use self::service_role::ServiceRole;
pub use self::sla::Sla;
pub use self::unknowns::{Unknown, UnknownRange};
pub use actions::Action;
pub use calibration::{Calibration, CalibrationUnknown, CalibrationVerdict};
pub use chaos::{Fault, InjectionSpec, SteadyState, Target};
pub use cluster::{Cluster, ControlPlane, Neighbour, NodePool, Pod, PoolScale, Probes, Reserved, Scope, Spot, Spread};
pub use connections::ConnectionUse;
pub use containers::PodContainer;
pub use derived_values::{by_name, replicas_max, sizes_max, split_reference};
pub use expect::{Bound, During, Expect, LIMIT_DEFAULT};
pub use fault_duration::FaultDuration;
pub use fault_search::Search;
use indexmap::IndexMap;
use models::balance::{Balancer, Outliers, PassiveHealth, Proxy};
use models::component::Component;
use models::connection::{ClientConnections, ServerConnections};
pub use models::consensus::RaftGroup;
use models::gitops::GitOps;
use models::network::NetworkSettings;
use models::outcome::ErrorStatuses;
use models::pod::budget::DisruptionBudget;
use models::policy::CallPolicy;
use models::requests::tokens::Tokens;
use models::rollout::Rollout;
use models::scale::Autoscaler;
use models::service::{Discipline, Memory, Shedding};
use models::stateful::StatefulSet;
use models::traffic::{Arrivals, Clients, Profile, Users, Visit};
pub use monitoring::{Anomaly, BOUNDS_MILLIS, BurnRates, HttpMetrics, METRICS, Monitoring, Propagation, Silence, Slo};
pub use monitoring::{INTERVAL_MAX, SLO_PERIODS};
pub use outage_exercise::Task;
pub use override_sections::Sections;
pub use pipeline::{Pipeline, Rework, Team};
pub use pod_selector::PodSelector;
pub use prometheus_names::{ControllerKind, SeriesMapping, ServiceMetadata};
pub use release::{Leak, Migration, Release, UnderLoad, Version, When};
pub use routing::Routing;
use schema_derive::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sim_core::strategy::CandidateChange;
use sim_core::{Keys, Ratio, SimDuration};
pub use steps::{BalancedCalls, Call, Key, Short, Step, Usage, Way, walk};

/// A scenario: the system to simulate, its traffic, the faults to inject and the checks to apply.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// Name of the scenario in reports.
    pub name: String,
    /// Free text that describes the scenario and what to look for in its results. Default: empty.
    #[serde(default)]
    pub description: String,
    /// Simulated time per replication.
    pub duration: SimDuration,
    /// Warm-up period at the start of the run, which is excluded from all metrics except those of lost data.
    /// Default: 0s.
    #[serde(default)]
    pub warm_up: SimDuration,
    /// Random seed. The same scenario and seed give identical results. Default: 1.
    #[serde(default = "one::<u64>")]
    pub seed: u64,
    /// Number of replications: independent runs, each with its own random numbers. Default: 1.
    #[serde(default = "one::<u32>")]
    pub replications: u32,
    /// Sampling interval of all time series and gauges. Default: the shortest round interval that gives at most 360
    /// samples, up to 1h.
    pub sample_every: Option<SimDuration>,
    /// Regions and their availability zones, by name. If omitted, there is one unnamed region with no network latency.
    #[serde(default)]
    pub regions: IndexMap<String, Region>,
    /// Network model, including the latency between nodes, availability zones and regions. Default: no latency without
    /// `regions`, otherwise latency by distance.
    pub network: Option<NetworkSettings>,
    /// Cluster-wide settings: control plane, scheduler, node lifecycle and cluster autoscaler. Default: the Kubernetes
    /// defaults.
    pub cluster: Option<Cluster>,
    /// Node pools that pods are scheduled on, by name. If omitted, each pod has a dedicated node.
    #[serde(default)]
    pub nodes: IndexMap<String, NodePool>,
    /// The services of the system, by name.
    pub services: IndexMap<String, Service>,
    /// Components that requests use in addition to services, such as caches, queues and locks, by name. Default: none.
    #[serde(default, skip_serializing_if = "IndexMap::is_empty")]
    pub components: IndexMap<String, Component>,
    /// Reusable lists of call policies, by name. `Bundle("payments")` applies one to a call. Default: none.
    #[serde(default, skip_serializing_if = "IndexMap::is_empty")]
    pub bundles: IndexMap<String, Vec<CallPolicy>>,
    /// Traffic sources, by name.
    pub workloads: IndexMap<String, Workload>,
    /// Faults to inject (chaos experiments). Default: none.
    #[serde(default)]
    pub faults: Vec<Fault>,
    /// Operator actions: manual interventions during the run. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<Action>,
    /// Checks that the run must pass: metric thresholds and SLOs. Default: none.
    #[serde(default)]
    pub expect: Vec<Expect>,
    /// Releases (deployments) of new service versions during the run. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<Release>,
    /// CI/CD pipelines that deliver changes to production, by name. Default: none.
    #[serde(default, skip_serializing_if = "IndexMap::is_empty")]
    pub pipelines: IndexMap<String, Pipeline>,
    /// Steady-state hypotheses that must hold throughout the run, by name. Default: none.
    #[serde(default)]
    pub steady_state: IndexMap<String, SteadyState>,
    /// Abort condition: if a `steady_state` check fails while a fault is active, all faults are cleared and no more are
    /// injected. Default: false.
    #[serde(default)]
    pub guard: bool,
    /// Monitoring and alerting: Prometheus rules, Alertmanager, SLO alerts, tracing and logs. If omitted, monitoring is
    /// not simulated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Monitoring>,
    /// Whether `gameday run` also produces a resilience scorecard, which tests the system against 15 principles by
    /// their effect on requests. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scorecard: bool,
    /// The minimum resilience score that `gameday run` needs to pass. Setting it enables `scorecard`. `gameday compare`
    /// also applies it as a check. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_resilience_score: Option<Ratio>,
    /// Limits on the faults that `gameday search` generates. Default: at most 3 faults, each lasting at most 2min.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search: Option<Search>,
    /// Success criteria for fixing a built-in outage or a copy of one, checked by `gameday run --task`. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<Task>,
    /// Parts of the real system that this scenario leaves out; `gameday import` lists them. A run that exposes one is
    /// inconclusive. An entry can be a plain text, which every run exposes. Delete an entry once you have modelled or
    /// ruled it out. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_modelled: Vec<GapEntry>,
    /// How well the scenario reproduces the recording that it was fitted to. `gameday import` writes it, and each run
    /// repeats it beside its verdict. If omitted, the scenario is not calibrated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calibration: Option<Calibration>,
    /// Results that do not prevent a pass, such as an outage that the scenario demonstrates. The checks in `expect`
    /// still apply. Default: none.
    #[serde(default)]
    pub allow: Vec<Allowance>,
    /// Properties of the real system of which only a range is known, by name. The values in the scenario are the
    /// estimate. A run passes or fails only if it does so across all ranges. Delete an entry once you have measured it.
    /// Default: none.
    #[serde(default)]
    pub unknowns: IndexMap<String, Unknown>,
    /// ResourceQuotas, by name. A pod that would exceed one is not created. Default: none.
    #[serde(default)]
    pub quotas: IndexMap<String, Quota>,
    /// A period, such as "1y". `test`, `compare` and `sweep` then judge the SLOs by their estimate over that period, as
    /// `gameday availability` does. Default: they simulate the `duration`, as `gameday run` always does.
    #[serde(default)]
    pub estimate_over: Option<SimDuration>,
}

// `Clone` is implemented by hand to save compile time. A derived `clone` is `#[inline]`, so every calling crate would
// compile and optimise it for the whole schema.
impl Clone for Scenario {
    #[inline(never)]
    fn clone(&self) -> Scenario {
        Scenario {
            name: self.name.clone(),
            description: self.description.clone(),
            regions: self.regions.clone(),
            network: self.network.clone(),
            cluster: self.cluster.clone(),
            nodes: self.nodes.clone(),
            services: self.services.clone(),
            components: self.components.clone(),
            bundles: self.bundles.clone(),
            workloads: self.workloads.clone(),
            faults: self.faults.clone(),
            actions: self.actions.clone(),
            expect: self.expect.clone(),
            releases: self.releases.clone(),
            pipelines: self.pipelines.clone(),
            steady_state: self.steady_state.clone(),
            monitoring: self.monitoring.clone(),
            search: self.search.clone(),
            task: self.task.clone(),
            not_modelled: self.not_modelled.clone(),
            calibration: self.calibration.clone(),
            allow: self.allow.clone(),
            unknowns: self.unknowns.clone(),
            quotas: self.quotas.clone(),
            ..*self
        }
    }
}

/// The serde default for numeric fields that default to 1.
fn one<T: From<u8>>() -> T {
    T::from(1)
}

/// The serde default for flags that default to true.
fn yes() -> bool {
    true
}

/// A service: replicas of one application behind a load balancer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Service {
    /// Number of identical replicas, spread evenly over `regions` and their availability zones. Default: 1. Upstream:
    /// Kubernetes `spec.replicas`.
    pub replicas: Option<u32>,
    /// The regions that the service runs in. Default: all regions.
    pub regions: Vec<String>,
    /// Groups of replicas with different settings, instead of `replicas`.
    pub groups: Vec<Group>,
    /// Concurrency limit: the number of requests that each replica processes at once, or `None` for no limit. A replica
    /// is only a set of workers and a queue. Garbage collection is not modelled; approximate it with `Pause` faults.
    /// Default: 4.
    pub workers: Option<u32>,
    /// CPU cores that the requests of each replica share. If omitted, each worker runs on its own core, within
    /// `pod.cpu_limit` and the CPU of its node. Threads share the cores evenly and continuously: time slices, context
    /// switches, scheduling latency and hyper-threading are not modelled. Upstream: Go `GOMAXPROCS`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cores: Option<u32>,
    /// Whether each of the replica's `cores` is an event loop, as in Node.js, asyncio or Redis. It runs one `Work` step
    /// to completion, while the others wait in FIFO order. Without `cores`, there is one loop. `workers` still limits
    /// the requests in progress. The loops of a replica share one queue. Real processes each keep their own
    /// connections, so their load is less even. Default: false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub event_loop: bool,
    /// Maximum number of requests that wait for a worker, per replica. Further requests are rejected. Default: 1000.
    pub queue: u32,
    /// Queueing discipline: the order in which a replica processes requests. Default: Fifo.
    pub discipline: Discipline,
    /// Load shedding: which requests an overloaded replica rejects to keep latency low, such as `Waited("1s")` or
    /// `CoDel()`. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shedding: Option<Shedding>,
    /// Delay that a replica advertises when it rejects a request. Retry policies honour it. If omitted, no delay is
    /// advertised. Upstream: HTTP `Retry-After`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after: Option<SimDuration>,
    /// Contention: CPU time added to a request for each request already in progress on the replica. Default: 0s.
    pub contention: SimDuration,
    /// Connection limit per replica (file descriptors or threads), counting persistent clients and requests in
    /// progress. Further connections are refused. Each concurrent HTTP/2 request counts as one connection. Default:
    /// unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<u32>,
    /// How replicas treat the connections that they accept: idle timeout, stream limit, maximum age and
    /// `worker_connections`. Default: no limits.
    #[serde(skip_serializing_if = "ServerConnections::is_default")]
    pub server: ServerConnections,
    /// The connections that each replica keeps to the services that it calls, by service name, such as
    /// `{"api": (protocol: Grpc)}`. Default: none, so each call is balanced separately and connects in no time.
    #[serde(skip_serializing_if = "IndexMap::is_empty")]
    pub upstreams: IndexMap<String, ClientConnections>,
    /// Memory usage and memory limit of each replica. Load balancers can use the resulting utilisation. If omitted,
    /// memory is not modelled and utilisation is 0%.
    pub memory: Option<Memory>,
    /// Baseline error rate: the percentage of responses that are errors. Default: 0%.
    pub error_rate: Ratio,
    /// HTTP statuses of failed responses, which callers' policies can match. Default: 503 for overload, otherwise 500.
    #[serde(skip_serializing_if = "ErrorStatuses::is_default")]
    pub statuses: ErrorStatuses,
    /// Whether all replicas refuse connections. Default: false.
    pub down: bool,
    /// Pod template: resource requests and limits, scheduling constraints, startup and termination. If omitted, all its
    /// fields have their defaults. Upstream: Kubernetes `spec.template`.
    pub pod: Pod,
    /// Runs the service as a StatefulSet, such as `(volume: (scope: Zone))`. With `groups`, each group is one
    /// StatefulSet. If omitted, it is a Deployment. Upstream: Kubernetes `StatefulSet`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stateful: Option<StatefulSet>,
    /// Startup, liveness and readiness probes. If omitted, every running replica is ready.
    pub probes: Probes,
    /// The `probes` that run a command inside the container, such as `["liveness"]`. Network faults do not reach them.
    /// Default: none. Upstream: Kubernetes `exec`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exec_probes: Vec<String>,
    /// Autoscaler that adjusts the number of replicas to the load, such as a HorizontalPodAutoscaler (HPA). With
    /// `groups`, each group is scaled separately. Default: None.
    #[serde(serialize_with = "plain_none")]
    pub autoscaler: Autoscaler,
    /// PodDisruptionBudget (PDB): how many replicas may be unavailable during a node drain. If omitted, there is no
    /// limit. Upstream: Kubernetes `PodDisruptionBudget`.
    pub budget: Option<DisruptionBudget>,
    /// Whether a drain evicts pods that are not ready even if `budget` is not met. Requires `budget`. It applies only
    /// to drains: preemption and the Cluster Autoscaler count every pod against its budget. Default: false. Upstream:
    /// Kubernetes `unhealthyPodEvictionPolicy: AlwaysAllow`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub evict_unready: bool,
    /// Load balancer algorithm that distributes calls over the replicas. Default: RoundRobin.
    pub balancer: Balancer,
    /// Same-zone routing, slow start and the deregistration lag of the load balancer. Default: none of these.
    #[serde(skip_serializing_if = "Routing::is_default")]
    pub routing: Routing,
    /// Reverse proxy in front of the replicas, modelled on HAProxy: a concurrency limit per replica with a queue in the
    /// proxy, and active health checks. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
    /// Passive health checks: the load balancer temporarily ejects a replica after failed calls. If omitted, they are
    /// disabled. Upstream: nginx `max_fails`.
    pub health: Option<PassiveHealth>,
    /// Outlier detection: the load balancer temporarily ejects replicas that perform far worse than the rest. If
    /// omitted, it is disabled. Upstream: Envoy `outlier_detection`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outliers: Option<Outliers>,
    /// Trace context propagation. Applies only if `monitoring.tracing` is set. Default: HandsOn.
    #[serde(skip_serializing_if = "Propagation::hands_on")]
    pub tracing: Propagation,
    /// The namespace, workload name and labels that the service has in Prometheus series, and the selector of its pods.
    /// Default: the namespace `default`, and the service's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<ServiceMetadata>,
    /// Name of the version that runs at the start. Default: v1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Deployment strategy for new versions, such as a rolling update, canary or blue-green. Default: Rolling, or
    /// `Rolling(max_surge: 0, max_unavailable: 1)` for a StatefulSet. Upstream: Kubernetes `spec.strategy`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// A GitOps controller that deploys the service from Git and reverts manual changes. `()` is Argo CD with
    /// self-healing. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gitops: Option<GitOps>,
    /// For a dependency that others run: the uptime that they promise, as in `(uptime: "99.95%")`. Only an estimate of
    /// availability uses it. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sla: Option<Sla>,
    /// The endpoints of the service, by name, each with the steps that it runs per request.
    pub endpoints: IndexMap<String, Vec<Step>>,
    /// What kind of software the service is. Only `gameday import` reads it, to match telemetry to the service. Default:
    /// a store if it has an endpoint named `read`, `get` or `publish`, and a proxy if it only forwards calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<ServiceRole>,
    /// The pods that exist when the run begins, numbered from 0. The scheduler places any further `replicas`, and any pod
    /// for which its node has no room. An empty list allows `replicas: 0`. Default: the scheduler places all pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<Vec<RunningPod>>,
    /// What creates and replaces the service's pods. Any other than Controller requires `nodes`. Default: Controller.
    pub owner: PodOwner,
    /// A name for `budget`. All services with this name have one disruption budget, which counts their pods together.
    /// Default: the budget covers only this service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_budget: Option<String>,
}

impl Default for Service {
    fn default() -> Service {
        Service {
            replicas: None,
            regions: Vec::new(),
            groups: Vec::new(),
            workers: Some(4),
            cores: None,
            event_loop: false,
            queue: 1_000,
            discipline: Discipline::Fifo,
            shedding: None,
            retry_after: None,
            contention: SimDuration::ZERO,
            connections: None,
            server: ServerConnections::default(),
            upstreams: IndexMap::new(),
            memory: None,
            error_rate: Ratio::ZERO,
            statuses: ErrorStatuses::default(),
            down: false,
            pod: Pod::default(),
            stateful: None,
            probes: Probes::default(),
            exec_probes: Vec::new(),
            autoscaler: Autoscaler::default(),
            budget: None,
            evict_unready: false,
            balancer: Balancer::RoundRobin(Default::default()),
            routing: Routing::default(),
            proxy: None,
            health: None,
            outliers: None,
            tracing: Propagation::default(),
            metadata: None,
            version: None,
            rollout: None,
            gitops: None,
            sla: None,
            endpoints: IndexMap::new(),
            role: None,
            running: None,
            owner: PodOwner::Controller,
            shared_budget: None,
        }
    }
}

impl Service {
    /// Proposes changes to the fields of the service called `name`, such as its workers and queue. Strategies, such as
    /// the balancer, propose changes to their own settings separately.
    fn candidate_changes(&self, name: &str) -> Vec<CandidateChange> {
        let mut changes = Vec::new();
        if self.workers.is_none() {
            let about = format!("limit {name} to 100 concurrent requests per replica");
            changes.push(CandidateChange::new("workers", 100, about));
        } else {
            // Propose shorter queues: if the wait in a full queue exceeds the callers' timeout, every request completes
            // too late.
            let shorter = [20, 100].into_iter().filter(|queue| *queue < self.queue);
            let limit = |queue| CandidateChange::new("queue", queue, format!("limit the queue of {name} to {queue}"));
            changes.extend(shorter.map(limit));
            if self.discipline == Discipline::Fifo {
                let about = format!("make the queue of {name} LIFO (newest request first)");
                changes.push(CandidateChange::new("discipline", "Lifo", about));
            }
            if self.shedding.is_none() {
                changes.push(CandidateChange::new("shedding", "CoDel()", format!("add CoDel load shedding to {name}")));
            }
        }
        if let Some(maxconn) = self.proxy.and_then(|proxy| proxy.maxconn) {
            let more = maxconn.saturating_mul(2);
            let about = format!("raise the proxy limit of {name} to {more} concurrent requests per replica");
            changes.push(CandidateChange::new("proxy.maxconn", more, about));
        }
        let (health, about) = match &self.health {
            None => ("(max_fails: 3)", format!("eject failing replicas of {name} for 10s")),
            Some(_) => ("None", format!("stop ejecting failing replicas of {name}")),
        };
        changes.push(CandidateChange::new("health", health, about).of_choice());
        changes.extend(self.routing_changes(name));
        if self.autoscaler.limits().is_none() {
            let scale = |path: &str, subject: &str, replicas: u32| {
                let more = replicas.saturating_add(replicas.div_ceil(2));
                CandidateChange::new(path, more, format!("scale {subject} to {more} replicas"))
            };
            changes.extend(self.replicas.map(|replicas| scale("replicas", name, replicas)));
            changes.extend(self.groups.iter().enumerate().map(|(at, group)| {
                scale(&format!("groups[{at}].replicas"), &format!("group {at} of {name}"), group.replicas)
            }));
            // Propose an HPA only if the pod has a CPU request, because the utilisation target is relative to that
            // request.
            changes.extend(self.replicas.filter(|_| self.pod.cpu.is_some()).map(|replicas| {
                let max = replicas.saturating_mul(2);
                let scaled = format!("Hpa(min: {replicas}, max: {max}, cpu: \"70%\")");
                CandidateChange::new("autoscaler", scaled, format!("autoscale {name} up to {max} replicas"))
            }));
        }
        changes
    }
}

/// Serialises `Autoscaler::None` as a plain `None`. RON would otherwise escape the variant's name.
fn plain_none<S: Serializer>(autoscaler: &Autoscaler, serializer: S) -> Result<S::Ok, S::Error> {
    match autoscaler {
        Autoscaler::None(_) => serializer.serialize_none(),
        scaling => scaling.serialize(serializer),
    }
}

/// Serialises a replica group's autoscaler, writing `Autoscaler::None` as a plain `None`. In a group, an explicit
/// `None` overrides the service's autoscaler.
fn plain_none_of_some<S: Serializer>(autoscaler: &Option<Autoscaler>, serializer: S) -> Result<S::Ok, S::Error> {
    plain_none(autoscaler.as_ref().expect("what is not there is skipped"), serializer)
}

fn some<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Autoscaler>, D::Error> {
    Autoscaler::deserialize(deserializer).map(Some)
}

/// A group of identical replicas within a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// Number of replicas in the group.
    pub replicas: u32,
    /// The region that the group runs in. If omitted, its replicas are spread over the service's regions.
    pub region: Option<String>,
    /// Relative traffic weight of each replica, for weighted load balancers. Default: 1.
    #[serde(default = "one::<u32>")]
    pub weight: u32,
    /// Relative CPU speed of each replica: at 2.0, work takes half the time. Default: 1.0.
    #[serde(default = "one::<f64>")]
    pub speed: f64,
    /// Baseline error rate of the group: the percentage of responses that are errors. Default: the service's
    /// `error_rate`.
    pub error_rate: Option<Ratio>,
    /// Whether the group's replicas refuse connections. Default: false.
    #[serde(default)]
    pub down: bool,
    /// Autoscaler of the group, or `None` to keep its size fixed. Default: the service's `autoscaler`.
    #[serde(default, deserialize_with = "some", serialize_with = "plain_none_of_some")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaler: Option<Autoscaler>,
}

/// A workload: a source of client traffic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Workload {
    /// The region that the clients are in. Default: the first region.
    pub from: Option<String>,
    /// Client regions with their relative weights, instead of `from`.
    pub origins: IndexMap<String, f64>,
    /// The endpoint that clients call, as "service/endpoint". Set either this or `mix`.
    pub to: Option<String>,
    /// Traffic mix: several endpoints with their relative weights, instead of `to`.
    pub mix: IndexMap<String, f64>,
    /// Arrival rate of an open workload: constant, such as "100/s", or a load profile over time. Not needed with
    /// `users`, `clients` or recorded arrivals.
    pub rate: Option<Profile>,
    /// Arrival process: how requests are distributed in time around `rate`, or a recording to replay. Default: Poisson.
    pub arrivals: Arrivals,
    /// Closed workload, instead of `rate`: a fixed number of virtual users, each of which waits for a response before
    /// its next request.
    pub users: Option<Users>,
    /// Clients with persistent connections, instead of `rate`. A disconnected client calls `to`, and the replica that
    /// responds holds the connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<Clients>,
    /// The connections over which requests are sent, such as `(protocol: Grpc, clients: 2)`. If omitted, each request is
    /// balanced separately and connects in no time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection: Option<ClientConnections>,
    /// User sessions or journeys: each arrival sends several requests in sequence and waits for each response. If
    /// omitted, each arrival is one request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub visit: Option<Visit>,
    /// Distribution of request keys, such as cache keys or shard keys. If omitted, every request has a unique key.
    pub keys: Option<Keys>,
    /// Prompt length in tokens, for LLM services. Default: (mean: 1155, cv: 0.96), from Azure's 2023 conversation
    /// trace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prompt: Option<Tokens>,
    /// Output length in tokens, for LLM services. Default: (mean: 211, cv: 0.77), from Azure's 2023 conversation trace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<Tokens>,
    /// Request priority at services whose `discipline` is Priority. Higher values are processed first. Default: 0.
    pub priority: u8,
    /// Client-side call policies for each request, such as timeouts and retries, outermost first. Default: none.
    pub policies: Vec<CallPolicy>,
}
