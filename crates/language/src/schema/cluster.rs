//! What a scenario file may say of its cluster: nodes, pods, probes, controllers.

use models::api::ApiSettings;
use models::cluster::{MetricsSettings, ProviderSettings};
use models::cluster_autoscaler::ClusterAutoscalerSettings;
use models::council::RaftGroup;
use models::node::lifecycle::LifecycleSettings;
use models::pod::Resources;
use models::pod::backoff::CrashLoopSettings;
use models::pod::probe::ProbeSettings;
use models::pod::termination::{OnTerm, Termination};
use models::schedule::defaults::{HOSTNAME_KEY, REGION_KEY, ZONE_KEY};
use models::schedule::{Labels, NodeAffinity, SchedulerSettings, Taint, Toleration, WhenUnsatisfiable};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, Cores, Distribution, SimDuration};

use super::one;

/// How the cluster as a whole works.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// From a controller's decision to its effect. Default Instant.
    pub control_plane: ControlPlane,
    /// The API that decisions, kubelets and name servers have to get through before. Default one that bears everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<ApiSettings>,
    /// From a pod's change of readiness until balancers know of it. Default 1s.
    pub endpoint_lag: Distribution,
    /// How autoscalers learn what pods use. Default each 15s, shown at once.
    pub metrics: MetricsSettings,
    /// How containers that end are started again. Default Kubernetes'.
    pub crash_loop: CrashLoopSettings,
    /// When nodes that are not heard of are given up. Default Kubernetes'.
    pub node_lifecycle: LifecycleSettings,
    /// How pools with bounds grow and shrink. Default the cluster autoscaler's.
    pub node_autoscaler: ClusterAutoscalerSettings,
    /// How pods find their node, where nodes are declared. Default kube-scheduler's profile.
    pub scheduler: SchedulerSettings,
    /// How fast the provider hands out new nodes. Default as fast as they are asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<ProviderSettings>,
}

impl Default for Cluster {
    fn default() -> Cluster {
        Cluster {
            control_plane: ControlPlane::Instant,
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
    /// Changes worth trying where there are nodes.
    pub(super) fn levers(&self) -> Vec<CandidateChange> {
        let soon = CandidateChange::new("node_lifecycle.toleration", "30s", "pods of lost nodes replaced after 30s");
        vec![soon]
    }
}

/// How soon decisions take effect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum ControlPlane {
    /// At once.
    Instant,
    /// After this span.
    Delay(SimDuration),
    /// Once most of its members have them on disk; without a leader nothing is scheduled, scaled or rolled back.
    Raft(RaftGroup),
}

/// What each pod of a service is like.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Pod {
    /// Processor it requests of its node; the base of its utilisation. Default what it can use.
    pub cpu: Option<Cores>,
    /// Processor it gets at most. Default what it can use.
    pub cpu_limit: Option<Cores>,
    /// Memory it requests of its node. Default the limit of the service's memory, if there is one.
    pub memory: Option<Bytes>,
    /// Who goes first, and who makes room, when nodes are full; higher is first. Default 0.
    pub priority: i32,
    /// What selectors find it by, besides `app`, the name of its service. Default nothing.
    pub labels: Labels,
    /// The nodes it may, and would rather, run on. Default any.
    pub nodes: NodeAffinity,
    /// The taints of nodes that it puts up with. Default none.
    pub tolerations: Vec<Toleration>,
    /// How evenly the pods of its service are spread. Default softly over nodes (skew 3) and zones (5).
    pub spread: Vec<Spread>,
    /// The pods it wants near. Default none.
    pub near: Vec<Neighbour>,
    /// The pods it wants far. Default none.
    pub apart: Vec<Neighbour>,
    /// From being sent to a node until its image is there. Default no time.
    pub pull: Option<Distribution>,
    /// From its container's start until it listens. Default no time.
    pub startup: Option<Distribution>,
    /// Whether that keeps its processors busy, as class loading and just-in-time compilation do. Default false.
    pub startup_busy: bool,
    /// Services that its program has to reach when its start-up is over; if not, it exits, and is started again with
    /// back-off. Default none.
    pub needs: Vec<String>,
    /// Whether it is not started before these are there, as with an init container that waits. Default false.
    pub waits: bool,
    /// How it ends. Default 30s of grace, no hook before, and it finishes what it has begun.
    pub termination: Termination,
}

/// What places have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Scope {
    /// The same node.
    Node,
    /// The same zone.
    Zone,
    /// The same region.
    Region,
}

impl Scope {
    /// The label of nodes that tells.
    pub fn key(self) -> &'static str {
        match self {
            Scope::Node => HOSTNAME_KEY,
            Scope::Zone => ZONE_KEY,
            Scope::Region => REGION_KEY,
        }
    }
}

/// How evenly pods are spread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Spread {
    /// Over what.
    pub over: Scope,
    /// By how many pods the fullest may exceed the emptiest. Default 1.
    #[serde(default = "one::<u32>")]
    pub max_skew: u32,
    /// What happens to a pod that would break this. Default DoNotSchedule.
    #[serde(default)]
    pub otherwise: WhenUnsatisfiable,
}

/// Pods that a pod wants near or far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Neighbour {
    /// Those with all these labels.
    pub labels: Labels,
    /// What near means.
    pub on: Scope,
    /// How much it matters, against other wishes, from 1 to 100. Default it must be.
    pub weight: Option<i64>,
}

impl Pod {
    /// Changes worth trying.
    pub(super) fn levers(&self) -> Vec<CandidateChange> {
        let hook =
            || CandidateChange::new("termination.pre_stop", "6s", "6s more for balancers to notice that a server ends");
        let mut levers = Vec::from_iter((self.termination.pre_stop == SimDuration::ZERO).then(hook));
        if self.termination.on_term != OnTerm::Drain {
            levers.push(CandidateChange::new(
                "termination.on_term",
                "Drain",
                "servers that finish their work before they end",
            ));
        }
        levers
    }

    /// What it requests of its node, if it requests anything.
    pub fn requests(&self) -> Option<Resources> {
        let asks = self.cpu.is_some() || self.memory.is_some();
        asks.then(|| Resources { cpu: self.cpu.unwrap_or_default(), memory: self.memory.unwrap_or_default() })
    }
}

/// What the kubelet asks the pods of a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Probes {
    /// Has it come up? Until then the others wait; if it never does, it is restarted.
    pub startup: Option<ProbeSettings>,
    /// Is it alive? If not, it is restarted.
    pub liveness: Option<ProbeSettings>,
    /// May it have traffic? If not, it gets none.
    pub readiness: Option<ProbeSettings>,
    /// Like readiness, by a sample call down its dependencies.
    pub deep: Option<ProbeSettings>,
}

impl Probes {
    /// Changes worth trying.
    pub(super) fn levers(&self) -> Vec<CandidateChange> {
        let mut levers = Vec::new();
        if let Some(liveness) = &self.liveness {
            levers.push(CandidateChange::new("liveness", "None", "no liveness probe"));
            let failures = liveness.failure_threshold.saturating_mul(10);
            let patient = format!("a liveness probe that may fail {failures} times");
            levers.push(CandidateChange::new("liveness.failure_threshold", failures, patient));
        }
        if self.readiness.is_none() {
            levers.push(CandidateChange::new("readiness", "(period: \"5s\")", "a readiness probe"));
        }
        levers
    }
}

/// Nodes that are alike.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodePool {
    /// How many there are when the run begins.
    pub count: u32,
    /// Processor of each, for pods.
    pub cpu: Cores,
    /// Memory of each, for pods.
    pub memory: Bytes,
    /// GPUs of each, for the models of its pods. Default none.
    #[serde(default)]
    pub gpus: u32,
    /// Pods that each takes at most. Default 110.
    #[serde(default = "default_pods")]
    pub pods: u32,
    /// The regions they are in, spread evenly over these and their zones. Default all.
    #[serde(default)]
    pub regions: Vec<String>,
    /// What can be asked for in their selectors, besides region, zone and hostname. Default nothing.
    #[serde(default)]
    pub labels: Labels,
    /// What keeps pods off that do not tolerate it. Default nothing.
    #[serde(default)]
    pub taints: Vec<Taint>,
    /// What a node costs an hour. Default nothing.
    #[serde(default)]
    pub price: f64,
    /// Nodes that are paid for all the time, whether they are there or not. Default none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved: Option<Reserved>,
    /// The most nodes of it that the provider has. Default as many as anybody wants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<u32>,
    /// The fewest and the most nodes that the cluster autoscaler keeps. Default it leaves the pool alone.
    pub scale: Option<PoolScale>,
    /// From asking for a node until it is ready. Default 60s.
    #[serde(default = "default_provision")]
    pub provision: Distribution,
    /// Whether the provider wants nodes back, and when. Default never.
    pub spot: Option<Spot>,
}

/// Nodes that are paid for in advance.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reserved {
    /// How many; more than these cost the pool's `price`.
    pub count: u32,
    /// What each costs an hour.
    pub price: f64,
}

/// Bounds of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PoolScale {
    /// The fewest nodes. Default 0.
    #[serde(default)]
    pub min: u32,
    /// The most nodes.
    pub max: u32,
}

impl PoolScale {
    /// Changes worth trying, also where the pool may have no nodes so far.
    pub(super) fn levers(&self) -> Vec<CandidateChange> {
        let most = self.max.saturating_mul(2).max(10);
        vec![CandidateChange::new("max", most, format!("up to {most} nodes"))]
    }
}

/// How long spot nodes stay.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Spot {
    /// How long each node is there before it is wanted back.
    pub lifetime: Distribution,
    /// How long before it goes it is known. Default 2min.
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
