//! The simulated cluster: replica sets, pods, nodes, and the controllers that reconcile them.
//!
//! ```text
//! autoscaler ─┐                                  ┌─▶ pods ─▶ kubelet: pull, start, probe, restart, stop
//! healing    ─┼─▶ command ─▶ control plane ─▶ apply                      │
//! scheduler  ─┘      (at once, or after a delay) └─▶ nodes               ▼
//!      ▲──────────────── readings, facts ──────────────────── replicas behind their balancer
//! ```
//!
//! Controllers never change the simulation directly. Each decision is a [`Command`], which takes effect when the
//! control plane applies it. The pure state machines (probes, backoff, scheduling, scaling and others) are in `pod/`,
//! `node/`, `schedule/` and `scale/`. This module connects them to the simulation.

mod api_objects;
mod api_server_traffic;
mod blocked_drains_and_rollouts;
mod cloud_provider;
mod command;
mod container_resource_metrics;
mod container_stats;
mod containers;
mod control_plane;
mod daemon_sets;
pub mod decisions;
mod delayed_commands;
mod drain;
mod fault_targets;
mod gauges;
mod gitops;
mod health_checks;
mod idle_controllers;
mod initial_state;
mod memory_pressure;
mod metric_sources;
mod node;
mod node_leases;
mod per_region_clusters;
mod pod;
mod pod_lifecycle;
mod probing;
mod provisioning;
mod quotas;
mod readiness_propagation;
mod release;
mod replica_set;
mod scaling;
mod scheduling;
mod scrape_targets;
mod sidecar;
mod startup_dependencies;
mod stateful_sets;
mod stranded_pods;
pub(crate) mod system_status;
mod taint_eviction;
mod termination;
mod version_defects;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use api_objects::{ContainerObject, ContainerState, NodeObject, PodObject, ReplicaSetObject, WorkloadObject};
pub(crate) use api_server_traffic::Api;
pub use blocked_drains_and_rollouts::{FailedStart, PendingStart, RefusedEvictions, Unready};
pub(crate) use cloud_provider::Provider;
pub use cloud_provider::ProviderSettings;
pub(crate) use command::Issued;
pub use command::{Command, IssuedId};
use container_stats::ContainerLog;
pub use container_stats::ContainerStats;
pub(crate) use containers::{Container, MAIN};
pub use control_plane::ControlPlane;
use control_plane::Decisions;
pub use delayed_commands::DelayedCommand;
use gameday_algorithms::api::ApiSettings;
pub use gameday_algorithms::ids::{DefectsId, DeploymentId, PodId, PoolId, ReleaseId, ReplicaSetId};
use gameday_algorithms::ids::{FaultId, Pod, ServiceId};
use gameday_algorithms::node::lifecycle::{Lifecycle, LifecycleSettings};
use gameday_algorithms::node::remediation::Remediation;
use gameday_algorithms::place::{NodeId, ZoneId};
use gameday_algorithms::pod::backoff::CrashLoopSettings;
use gameday_algorithms::schedule::{PodKey, Scheduler};
use gameday_algorithms::support::slots::Slots;
use gameday_algorithms::support::table::{Table, found_by_id};
pub use gauges::{ClusterGauge, PodState};
pub use initial_state::{InitialPod, Placement, PodCondition};
pub use memory_pressure::{EVICTION_MONITORING_PERIOD, EVICTION_PRESSURE_TRANSITION_PERIOD};
pub use metric_sources::SignalView;
pub(crate) use node::Node;
pub use pod::PodEvent;
pub(crate) use pod::PodRecord;
pub use probing::{ProbeCheck, ProbeTemplate};
pub(crate) use provisioning::NodeScaling;
pub use provisioning::Provision;
pub use quotas::QuotaAmounts;
pub(crate) use release::{Deployment, ReleaseRecord};
pub use release::{Release, ReleaseStatus, Version, VersionStatus};
pub(crate) use replica_set::ReplicaSet;
pub use replica_set::Template;
pub(crate) use scaling::Scaling;
pub use scaling::Source;
pub use scheduling::Pool;
use schema_derive::JsonSchema;
pub use scrape_targets::Scraped;
use serde::{Deserialize, Serialize};
use sim_core::dist::{Distribution, Recordings, Sampler};
use sim_core::{EventHandle, Seed, SimDuration, Time};
pub use startup_dependencies::Needs;
pub use system_status::SystemStatus;
pub use taint_eviction::UNREACHABLE_TAINT;
pub use version_defects::{Defects, Leak, UnderLoad};

/// The metrics pipeline that reports pod resource usage to autoscalers, like the Kubernetes metrics-server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MetricsSettings {
    /// The scrape interval. Usage is averaged between two scrapes. Default: 15s.
    /// Upstream: metrics-server `--metric-resolution`.
    pub every: SimDuration,
    /// The delay before a scrape is visible to autoscalers. Default: 0s.
    pub delay: SimDuration,
}

impl Default for MetricsSettings {
    fn default() -> MetricsSettings {
        MetricsSettings { every: SimDuration::from_secs(15), delay: SimDuration::ZERO }
    }
}

/// The cluster-wide settings.
#[derive(Clone, Debug)]
pub struct ClusterSettings {
    /// How the control plane applies commands.
    pub control_plane: ControlPlane,
    /// The API servers that commands must pass through first, if they are modelled.
    pub api: Option<ApiSettings>,
    /// The delay until load balancers learn of a change in a pod's readiness.
    pub endpoint_lag: Sampler,
    /// The pipeline that reports pod resource usage to autoscalers.
    pub metrics: MetricsSettings,
    /// The restart backoff of containers that exit.
    pub crash_loop: CrashLoopSettings,
    /// When unresponsive nodes are marked as lost and their pods are evicted.
    pub lifecycle: LifecycleSettings,
    /// The cloud provider's rate limit on launching nodes, if any.
    pub provider: Option<ProviderSettings>,
}

impl Default for ClusterSettings {
    fn default() -> ClusterSettings {
        let endpoint_lag = Distribution::Constant(SimDuration::ZERO).sampler(&Recordings::default());
        ClusterSettings {
            control_plane: ControlPlane::After(SimDuration::ZERO),
            api: None,
            endpoint_lag,
            metrics: MetricsSettings::default(),
            crash_loop: CrashLoopSettings::default(),
            lifecycle: LifecycleSettings::default(),
            provider: None,
        }
    }
}

/// The state of the cluster: its pods, nodes and controllers.
#[derive(Clone)]
pub(crate) struct Cluster {
    settings: ClusterSettings,
    /// The services that override the cluster's endpoint lag.
    endpoint_lags: BTreeMap<ServiceId, Sampler>,
    health_checks: health_checks::HealthChecks,
    exec_probes: probing::ExecProbes,
    slept_probes: probing::SleptProbes,
    idle: idle_controllers::Idle,
    /// Whether the autoscalers of pods make no decisions, because the traffic is paused.
    pub(crate) are_autoscalers_paused: bool,
    /// The clock of scheduled autoscalers, if it is not that of the simulation.
    pub(crate) calendar: Option<crate::requests::workload::CalendarClock>,
    /// Seeds the network's draws for the messages of nodes and proxies.
    message_seed: u64,
    replica_sets: Table<ReplicaSetId, ReplicaSet>,
    /// The replica sets of each service.
    service_sets: BTreeMap<ServiceId, Vec<ReplicaSetId>>,
    /// The services that share a disruption budget, for each of them.
    budget_peers: BTreeMap<ServiceId, Arc<[ServiceId]>>,
    quotas: Vec<quotas::Quota>,
    initial: initial_state::InitialState,
    pods: Slots<PodRecord, Pod>,
    containers: ContainerLog,
    /// The bugs configured for released versions, such as error rates and memory leaks.
    defects: Table<DefectsId, Defects>,
    releases: Table<ReleaseId, ReleaseRecord>,
    deployments: Table<DeploymentId, Deployment>,
    /// The commands that have been issued and not applied yet.
    commands: Slots<command::Issued>,
    delayed: Vec<DelayedCommand>,
    /// The API servers that commands must pass through first, if they are modelled.
    api: Option<Api>,
    /// The Raft groups that commit commands: none, one, or one for each region's cluster.
    decisions: Vec<Decisions>,
    /// The services that each operator action names.
    action_services: BTreeMap<FaultId, Vec<ServiceId>>,
    gitops: gitops::Controllers,
    /// The pod scheduler. If `None`, each pod gets a dedicated node.
    scheduler: Option<Scheduler>,
    /// The scheduler's next wake-up.
    wake: Option<(Time, EventHandle)>,
    /// Whether the metrics pipeline is scraping the pods' resource usage.
    is_scraped: bool,
    pools: Table<PoolId, Pool>,
    node_scaling: Option<NodeScaling>,
    decision_log: decisions::Decisions,
    /// The number of times that a replica has stopped listening.
    stops: u64,
    provider: Option<Provider>,
    nodes: Table<NodeId, Node>,
    /// Retired dedicated nodes whose ids can be reused.
    free_nodes: Vec<NodeId>,
    /// The zones in which no node can currently be provisioned.
    lost_zones: Vec<ZoneId>,
    /// The pools in which no node can currently be provisioned.
    lost_pools: Vec<PoolId>,
    /// The requests for new nodes that are waiting for a zone or pool to become available, as (pool, request number).
    overdue: Vec<(PoolId, u32)>,
    /// The pods that wait for a dedicated node because their zones are unavailable.
    without_node: Vec<PodId>,
    /// The node lifecycle controllers: a single one, or one per region if each region is its own cluster.
    lifecycles: Vec<Lifecycle>,
    /// The node-hours of removed nodes, by pool. The last entry is for dedicated nodes.
    hours: Vec<f64>,
    /// The periods in which disruption budgets refused evictions.
    refusals: blocked_drains_and_rollouts::RefusalLog,
    /// The services whose unready pods can always be evicted.
    evict_unready: Vec<ServiceId>,
    /// The services whose containers are not restarted.
    stay_down: Vec<ServiceId>,
    stateful: stateful_sets::StatefulSets,
    stranded: stranded_pods::StrandedPods,
    remediation: Remediation,
    seed: Seed,
}

found_by_id!(Cluster {
    pods[PodId] => PodRecord,
    replica_sets[ReplicaSetId] => ReplicaSet,
    nodes[NodeId] => Node,
    pools[PoolId] => Pool,
    releases[ReleaseId] => ReleaseRecord,
    defects[DefectsId] => Defects,
});

impl Cluster {
    /// Returns a pod, if it still exists.
    pub(crate) fn pod(&self, id: PodId) -> Option<&PodRecord> {
        self.pods.get(id)
    }

    pub(crate) fn replica_sets(&self) -> &Table<ReplicaSetId, ReplicaSet> {
        &self.replica_sets
    }

    fn template_of(&self, id: ReplicaSetId) -> container_stats::Template {
        (self.replica_sets[id].service, id)
    }

    /// The replica sets of all groups and versions of a service.
    fn sets_of_service(&self, service: ServiceId) -> impl Iterator<Item = &ReplicaSet> + Clone {
        self.service_sets.get(&service).into_iter().flatten().map(|id| &self.replica_sets[*id])
    }

    /// Returns all nodes, including removed ones.
    pub(crate) fn nodes(&self) -> &Table<NodeId, Node> {
        &self.nodes
    }

    /// Returns the commands that have not been applied yet.
    pub(crate) fn issued(&self) -> impl Iterator<Item = &Issued> {
        self.commands.iter()
    }

    /// Whether a pod is waiting to be scheduled.
    pub(crate) fn waits_for_node(&self, pod: PodId) -> bool {
        match &self.scheduler {
            None => self.without_node.contains(&pod),
            Some(scheduler) => scheduler.is_pending(PodKey(pod.word())),
        }
    }

    /// Whether any zone or pool is currently unable to provide nodes.
    pub(crate) fn is_anything_closed(&self) -> bool {
        !(self.lost_zones.is_empty() && self.lost_pools.is_empty())
    }

    /// The services that have releases.
    pub(crate) fn deployments(&self) -> &Table<DeploymentId, Deployment> {
        &self.deployments
    }

    pub(crate) fn new(settings: ClusterSettings, seed: Seed) -> Cluster {
        let provider = settings.provider.as_ref().map(Provider::new);
        Cluster {
            endpoint_lags: BTreeMap::new(),
            health_checks: Default::default(),
            exec_probes: Default::default(),
            slept_probes: Default::default(),
            idle: Default::default(),
            are_autoscalers_paused: false,
            calendar: None,
            message_seed: sim_core::Draw::next_u64(&mut seed.stream("messages")),
            lifecycles: vec![Lifecycle::new(settings.lifecycle.clone())],
            api: settings.api.as_ref().map(|api| Api::new(api, seed)),
            decisions: Decisions::shared(&settings.control_plane, seed),
            action_services: BTreeMap::new(),
            gitops: gitops::Controllers::default(),
            settings,
            replica_sets: Table::default(),
            service_sets: BTreeMap::new(),
            budget_peers: BTreeMap::new(),
            quotas: Vec::new(),
            initial: initial_state::InitialState::default(),
            pods: Slots::default(),
            containers: ContainerLog::default(),
            defects: Table::default(),
            releases: Table::default(),
            deployments: Table::default(),
            commands: Slots::default(),
            delayed: Vec::new(),
            scheduler: None,
            wake: None,
            is_scraped: false,
            lost_zones: Vec::new(),
            lost_pools: Vec::new(),
            overdue: Vec::new(),
            without_node: Vec::new(),
            pools: Table::default(),
            node_scaling: None,
            decision_log: decisions::Decisions::default(),
            stops: 0,
            provider,
            nodes: Table::default(),
            hours: vec![0.0],
            refusals: blocked_drains_and_rollouts::RefusalLog::default(),
            evict_unready: Vec::new(),
            stay_down: Vec::new(),
            stateful: stateful_sets::StatefulSets::default(),
            stranded: stranded_pods::StrandedPods::default(),
            remediation: Remediation::default(),
            free_nodes: Vec::new(),
            seed,
        }
    }
}
