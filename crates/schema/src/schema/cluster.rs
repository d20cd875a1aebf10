//! Schema of the Kubernetes cluster: control plane, node pools, pod scheduling and probes.

use models::api::ApiSettings;
use models::cluster::{MetricsSettings, ProviderSettings};
use models::cluster_autoscaler::ClusterAutoscalerSettings;
use models::consensus::RaftGroup;
use models::cpu::ProcessWarmUp;
use models::node::lifecycle::LifecycleSettings;
use models::pod::backoff::CrashLoopSettings;
use models::pod::probe::ProbeSettings;
use models::pod::termination::{OnTerm, Termination};
use models::schedule::defaults::{HOSTNAME_KEY, REGION_KEY, ZONE_KEY};
use models::schedule::{Labels, NodeAffinity, SchedulerSettings, Taint, WhenUnsatisfiable};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, Cores, Distribution, SimDuration};

use super::{Overhead, PodContainer, Toleration, one, yes};

/// Cluster-wide Kubernetes settings: control plane, scheduler, node lifecycle and cluster autoscaler.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// Control plane model, which sets the delay between a controller's decision and its effect. Default: Instant.
    pub control_plane: ControlPlane,
    /// Whether each region is a separate cluster with these settings, and so has its own control plane. Each group of
    /// replicas and each node pool must then be in one region. The clusters share one scheduler queue and one cluster
    /// autoscaler, and `api` is not supported. A release needs a separate service in each region. An operator action on
    /// several regions waits for all their control planes. Default: false, one cluster across all regions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub per_region: bool,
    /// Capacity of the API server, which controllers, kubelets and DNS servers depend on. If omitted, its capacity is
    /// unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<ApiSettings>,
    /// Endpoint propagation delay: the time from a change in a pod's readiness until load balancers see it. Default:
    /// 1s.
    pub endpoint_lag: Distribution,
    /// The metrics pipeline (metrics-server) from which autoscalers read pod resource usage. Default: sampled every
    /// 15s, with no delay.
    pub metrics: MetricsSettings,
    /// Restart backoff for containers that exit (CrashLoopBackOff). Default: the Kubernetes defaults.
    pub crash_loop: CrashLoopSettings,
    /// Node failure detection: when an unresponsive node is marked NotReady and its pods are evicted. Default: the
    /// Kubernetes defaults.
    pub node_lifecycle: LifecycleSettings,
    /// Cluster Autoscaler settings for the node pools that have `scale`. Default: the Cluster Autoscaler defaults.
    pub node_autoscaler: ClusterAutoscalerSettings,
    /// How pods are assigned to nodes. Applies only if `nodes` is set. Default: the default profile of kube-scheduler.
    pub scheduler: SchedulerSettings,
    /// Limit on how fast the cloud provider supplies new nodes. If omitted, there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<ProviderSettings>,
}

impl Default for Cluster {
    fn default() -> Cluster {
        Cluster {
            control_plane: ControlPlane::Instant,
            per_region: false,
            api: None,
            endpoint_lag: Distribution::Constant(SimDuration::from_secs(1)),
            metrics: MetricsSettings::default(),
            crash_loop: CrashLoopSettings::default(),
            node_lifecycle: LifecycleSettings::default(),
            node_autoscaler: ClusterAutoscalerSettings::default(),
            scheduler: SchedulerSettings::default(),
            provider: None,
        }
    }
}

impl Cluster {
    /// Candidate changes to the cluster settings, for scenarios that have node pools.
    pub(super) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let change =
            CandidateChange::new("node_lifecycle.toleration", "30s", "replace the pods of lost nodes after 30s");
        vec![change]
    }
}

/// Control plane model: how long a controller's decision takes to have an effect.
///
/// Limitations: the control plane does not run on the scenario's nodes. A run that loses half of the nodes with the
/// label `node-role.kubernetes.io/control-plane` at once is therefore inconclusive, unless one of its faults hits the
/// control plane's members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum ControlPlane {
    /// Decisions take effect immediately.
    Instant,
    /// Decisions take effect after this fixed delay.
    Delay(SimDuration),
    /// Decisions take effect once a majority of a Raft group has written them to disk, as with etcd. Without a leader,
    /// nothing is scheduled, scaled or rolled back.
    Raft(RaftGroup),
}

/// The pod template of a service: resource requests and limits, scheduling constraints, startup and termination.
/// Resources, startup and the preStop hook are those of the main container, which runs the service's endpoints.
///
/// Limitations: pods share a saturated node in exact proportion to their CPU requests. QoS classes, the coarser weights
/// of cgroup v2, the static CPU manager and system daemons are not modelled. Unlike in Kubernetes, a pod without `cpu`
/// requests one core per worker. Pod-level resources, ephemeral containers and postStart hooks, such as Istio's
/// `holdApplicationUntilProxyStarts`, are not modelled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Pod {
    /// CPU request, in cores. Used for scheduling, as the base of CPU utilisation, and as the pod's weight on a
    /// saturated node. Default: the cores that a replica can use, given its workers and `cpu_limit`. Upstream:
    /// Kubernetes `resources.requests.cpu`.
    pub cpu: Option<Cores>,
    /// CPU limit, in cores. Threads run at full speed until the pod has used this fraction of a 100ms period, and are
    /// then throttled until the next. The period cannot be changed. CFS burst, and the slice of the quota that each
    /// core keeps, are not modelled. Default: no limit. Upstream: Kubernetes `resources.limits.cpu`.
    pub cpu_limit: Option<Cores>,
    /// Memory request, in bytes with a unit. Default: the service's `memory.limit`, if set. Upstream: Kubernetes
    /// `resources.requests.memory`.
    pub memory: Option<Bytes>,
    /// Pod priority (PriorityClass). When nodes are full, pods with a higher value are scheduled first and preempt pods
    /// with a lower one. Default: 0. Upstream: Kubernetes `spec.priority`.
    pub priority: i32,
    /// Pod labels for selectors. Every pod also has `app` set to its service's name. Default: none. Upstream:
    /// Kubernetes `metadata.labels`.
    pub labels: Labels,
    /// Node selector and node affinity: the nodes that the pod requires or prefers. Default: any node. Upstream:
    /// Kubernetes `spec.nodeSelector` and `spec.affinity.nodeAffinity`.
    pub nodes: NodeAffinity,
    /// Tolerations for node taints. Default: none. Upstream: Kubernetes `spec.tolerations`.
    pub tolerations: Vec<Toleration>,
    /// Topology spread constraints: how evenly the service's pods are spread over nodes, availability zones or regions.
    /// Default: soft constraints with a maximum skew of 3 over nodes and 5 over zones. Upstream: Kubernetes
    /// `spec.topologySpreadConstraints`.
    pub spread: Vec<Spread>,
    /// Pod affinity: the pods to share a node, zone or region with. Default: none. Upstream: Kubernetes
    /// `spec.affinity.podAffinity`.
    pub near: Vec<Neighbour>,
    /// Pod anti-affinity: the pods not to share a node, zone or region with. Default: none. Upstream: Kubernetes
    /// `spec.affinity.podAntiAffinity`.
    pub apart: Vec<Neighbour>,
    /// Image pull time: from assignment to a node until the image is available. Default: 0s.
    pub pull: Option<Distribution>,
    /// Startup time: from container start until the process accepts connections. It depends on `cpu_limit` and on the
    /// node's load only with `startup_busy`. Default: 0s.
    pub startup: Option<Distribution>,
    /// Whether startup is CPU work, such as class loading. It then keeps the pod's cores busy for `startup`, and takes
    /// longer if a CPU limit below one core or a saturated node holds it back. A pod with a CPU limit, shared cores or
    /// a shared node starts on the whole cores that it requests. Any other pod uses all its workers. Default: false.
    pub startup_busy: bool,
    /// Warm-up after each start, such as JIT compilation: `(slowdown: 4, duration: "2min")`. The pods that exist at
    /// time zero are warm. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warm_up: Option<ProcessWarmUp>,
    /// Startup dependencies: services that must be reachable when startup finishes. Otherwise the process exits and is
    /// restarted with backoff (CrashLoopBackOff). This check ignores DNS failures, and is not repeated once the
    /// container has started. Default: none.
    pub needs: Vec<String>,
    /// Whether the container waits to start until the services in `needs` are available, as with a waiting init
    /// container. The container waits at every start, whereas Docker Compose waits only on a manual start. Default:
    /// false.
    pub waits: bool,
    /// Whether a main container that has exited stays down until its pod is replaced. Default: false. Upstream: Docker
    /// Compose `restart: "no"`, which is its default.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stays_down: bool,
    /// Graceful shutdown: termination grace period, preStop hook and SIGTERM handling. Default: a 30s grace period, no
    /// preStop hook, and in-flight requests are drained.
    pub termination: Termination,
    /// Name of the main container in metrics, fault targets and HPA metrics. Default: the service's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Sidecars and init containers. Init containers and native sidecars start in this order, and requests pass through
    /// proxies in this order. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub containers: Vec<PodContainer>,
    /// The ports that the pod takes on its node, so that no other pod with one of them fits there. Default: none.
    /// Upstream: Kubernetes `hostPort`.
    pub host_ports: Vec<u16>,
    /// Whether the pod evicts pods of a lower priority to make room. Default: true. Upstream: Kubernetes
    /// `preemptionPolicy`.
    pub preempts: bool,
    /// What the container runtime needs for the pod, beyond its containers' requests. Default: nothing. Upstream:
    /// Kubernetes `RuntimeClass.overhead`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overhead: Option<Overhead>,
}

impl Default for Pod {
    fn default() -> Pod {
        Pod {
            cpu: None,
            cpu_limit: None,
            memory: None,
            priority: 0,
            labels: Labels::default(),
            nodes: NodeAffinity::default(),
            tolerations: Vec::new(),
            spread: Vec::new(),
            near: Vec::new(),
            apart: Vec::new(),
            pull: None,
            startup: None,
            startup_busy: false,
            warm_up: None,
            needs: Vec::new(),
            waits: false,
            stays_down: false,
            termination: Termination::default(),
            name: None,
            containers: Vec::new(),
            host_ports: Vec::new(),
            preempts: true,
            overhead: None,
        }
    }
}

/// The topology domain (topology key) of a spread constraint or an affinity rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Scope {
    /// A node. Upstream: Kubernetes `kubernetes.io/hostname`.
    Node,
    /// An availability zone. Upstream: Kubernetes `topology.kubernetes.io/zone`.
    Zone,
    /// A region. Upstream: Kubernetes `topology.kubernetes.io/region`.
    Region,
}

impl Scope {
    /// The node label that identifies the domain.
    pub fn key(self) -> &'static str {
        match self {
            Scope::Node => HOSTNAME_KEY,
            Scope::Zone => ZONE_KEY,
            Scope::Region => REGION_KEY,
        }
    }
}

/// A topology spread constraint: limits how unevenly a service's pods are spread over nodes, availability zones or
/// regions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Spread {
    /// The topology domain to spread pods over: Node, Zone or Region. Upstream: Kubernetes `topologyKey`.
    pub over: Scope,
    /// Maximum difference in pod count between the most and the least populated domain. Default: 1. Upstream:
    /// Kubernetes `maxSkew`.
    #[serde(default = "one::<u32>")]
    pub max_skew: u32,
    /// What the scheduler does with a pod that would violate the constraint. Default: DoNotSchedule. Upstream:
    /// Kubernetes `whenUnsatisfiable`.
    #[serde(default)]
    pub otherwise: WhenUnsatisfiable,
    /// With fewer domains than this, no domain may have more than `max_skew` pods. Default: 1. Upstream: Kubernetes
    /// `minDomains`.
    #[serde(default = "one::<u32>")]
    pub min_domains: u32,
    /// Whether to leave out the nodes whose taints the pod does not tolerate, such as cordoned and lost ones. Default:
    /// false. Upstream: Kubernetes `nodeTaintsPolicy: Honor`.
    #[serde(default)]
    pub honor_taints: bool,
    /// Whether to leave out the nodes that the pod's node affinity excludes. Default: true. Upstream: Kubernetes
    /// `nodeAffinityPolicy`.
    #[serde(default = "yes")]
    pub honor_affinity: bool,
    /// Whether to count only the pods of the same version. Default: false. Upstream: Kubernetes `matchLabelKeys:
    /// [pod-template-hash]`.
    #[serde(default)]
    pub per_version: bool,
    /// The labels of the pods that are counted. Default: the service's own pods. Upstream: Kubernetes `labelSelector`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted: Option<Labels>,
}

/// A pod affinity or pod anti-affinity rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Neighbour {
    /// The rule applies to pods that have all these labels. Upstream: Kubernetes `labelSelector.matchLabels`.
    pub labels: Labels,
    /// The topology domain in which pods count as co-located: Node, Zone or Region. Upstream: Kubernetes `topologyKey`.
    pub on: Scope,
    /// Weight of a preferred (soft) rule, from 1 to 100. If omitted, the rule is required (hard). Upstream: Kubernetes
    /// `preferredDuringSchedulingIgnoredDuringExecution[].weight`.
    pub weight: Option<i64>,
    /// Whether the rule applies only to the pods of this service that have the same version. Default: false. Upstream:
    /// Kubernetes `matchLabelKeys: [pod-template-hash]`.
    #[serde(default)]
    pub same_version: bool,
}

impl Pod {
    /// Candidate changes to the pod's termination settings.
    pub(super) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let hook = || CandidateChange::new("termination.pre_stop", "6s", "add a 6s preStop hook");
        let mut changes = Vec::from_iter((self.termination.pre_stop == SimDuration::ZERO).then(hook));
        if self.termination.on_term != OnTerm::Drain {
            changes.push(CandidateChange::new("termination.on_term", "Drain", "drain in-flight requests on SIGTERM"));
        }
        changes
    }
}

/// The health checks that the kubelet runs on a service's pods: startup, liveness and readiness probes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Probes {
    /// Startup probe. The other probes wait until it succeeds; if it keeps failing, the container is restarted.
    /// Default: none. Upstream: Kubernetes `startupProbe`.
    pub startup: Option<ProbeSettings>,
    /// Liveness probe. The container is restarted when the probe fails. Default: none. Upstream: Kubernetes
    /// `livenessProbe`.
    pub liveness: Option<ProbeSettings>,
    /// Readiness probe. The pod receives no traffic while the probe fails. Default: none. Upstream: Kubernetes
    /// `readinessProbe`.
    pub readiness: Option<ProbeSettings>,
    /// Deep health check: a readiness probe that sends a sample request through the service's dependencies. Default:
    /// none.
    pub deep: Option<ProbeSettings>,
}

impl Probes {
    /// Candidate changes to the probes.
    pub(super) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let mut changes = Vec::new();
        if let Some(liveness) = &self.liveness {
            changes.push(CandidateChange::new("liveness", "None", "remove the liveness probe"));
            let failures = liveness.failure_threshold.saturating_mul(10);
            let about = format!("raise the liveness failure threshold to {failures}");
            changes.push(CandidateChange::new("liveness.failure_threshold", failures, about));
        }
        if self.readiness.is_none() {
            changes.push(CandidateChange::new("readiness", "(period: \"5s\")", "add a readiness probe"));
        }
        changes
    }
}

/// A node pool: a group of identical nodes.
///
/// Limitations: node-pressure eviction has only a hard memory threshold, without soft thresholds or disk pressure. A
/// node that runs out of memory between two checks loses a container up to 10s late, and does not stall first. A node
/// that is reclaimed or scaled down loses its pods at once.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodePool {
    /// Number of nodes at the start of the run.
    pub count: u32,
    /// Allocatable CPU per node, in cores. Upstream: Kubernetes `status.allocatable.cpu`.
    pub cpu: Cores,
    /// Allocatable memory per node, in bytes with a unit. Upstream: Kubernetes `status.allocatable.memory`.
    pub memory: Bytes,
    /// Number of GPUs per node, for pods that serve models. Default: 0.
    #[serde(default)]
    pub gpus: u32,
    /// Maximum number of pods per node. Default: 110. Upstream: Kubernetes `maxPods`.
    #[serde(default = "default_pods")]
    pub pods: u32,
    /// The regions of the pool. Nodes are spread evenly over them and their availability zones. Default: all regions.
    #[serde(default)]
    pub regions: Vec<String>,
    /// The availability zones of the pool in each of its regions, numbered from 0. Nodes take them in turn, so
    /// `[0, 0, 1]` puts two of every three nodes in zone 0. Default: all zones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<u16>,
    /// Node labels for node selectors and node affinity, in addition to the region, zone and hostname labels. Default:
    /// none. Upstream: Kubernetes `metadata.labels`.
    #[serde(default)]
    pub labels: Labels,
    /// Node taints, which keep off pods without a matching toleration. Default: none. Upstream: Kubernetes
    /// `spec.taints`.
    #[serde(default)]
    pub taints: Vec<Taint>,
    /// On-demand cost per node-hour, in dollars. Default: 0.
    #[serde(default)]
    pub price: f64,
    /// Reserved instances: nodes that are billed for the whole run, whether or not they are running. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved: Option<Reserved>,
    /// Maximum number of nodes that the cloud provider can supply for this pool (quota or stock). The limit is for the
    /// whole pool, not per zone. Use the `CapacityLoss` fault to approximate other tenants. Default: unlimited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<u32>,
    /// Minimum and maximum pool size for the Cluster Autoscaler. If omitted, the pool is not autoscaled.
    pub scale: Option<PoolScale>,
    /// Node provisioning time: from the request for a node until it is ready. Default: 60s.
    #[serde(default = "default_provision")]
    pub provision: Distribution,
    /// Makes the nodes spot (preemptible) instances, which the provider reclaims. If omitted, nodes are never
    /// reclaimed.
    pub spot: Option<Spot>,
    /// The names of the pool's first nodes, in the order in which they take the zones. Faults, `running` and results use
    /// them, and each is its node's label `kubernetes.io/hostname`. Default: none.
    #[serde(default)]
    pub names: Vec<String>,
    /// The named nodes that take no new pods. Default: none. Upstream: Kubernetes `spec.unschedulable`.
    #[serde(default)]
    pub cordoned: Vec<String>,
    /// The named nodes that are not ready when the run begins, and never return. Default: none.
    #[serde(default)]
    pub down: Vec<String>,
}

/// Reserved instances of a node pool, which are billed whether or not they are running.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reserved {
    /// Number of reserved nodes. Additional nodes cost the pool's `price`.
    pub count: u32,
    /// Cost per reserved node-hour, in dollars.
    pub price: f64,
}

/// The size limits of an autoscaled node pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PoolScale {
    /// Minimum number of nodes. Default: 0.
    #[serde(default)]
    pub min: u32,
    /// Maximum number of nodes.
    pub max: u32,
}

impl PoolScale {
    /// Proposes doubling the node pool's maximum size, to at least 10 nodes so that a maximum of 0 also grows.
    pub(super) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let max = self.max.saturating_mul(2).max(10);
        vec![CandidateChange::new("max", max, format!("allow up to {max} nodes"))]
    }
}

/// Interruption settings of spot (preemptible) nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Spot {
    /// Time that each node runs before the provider reclaims it.
    pub lifetime: Distribution,
    /// Interruption notice: the time between the warning and the loss of the node. Default: 2min.
    #[serde(default = "default_notice")]
    pub notice: SimDuration,
}

fn default_provision() -> Distribution {
    Distribution::Constant(SimDuration::from_secs(60))
}

fn default_notice() -> SimDuration {
    SimDuration::from_secs(120)
}

fn default_pods() -> u32 {
    110
}
