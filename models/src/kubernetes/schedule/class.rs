//! Pod classes: the scheduling properties that all pods of one template share.
//!
//! Scheduling by template means that each selector is resolved only once. The fields follow the pod spec. Runtime
//! classes, scheduling gates and dynamic resources are not modelled, and never block scheduling.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, Cores, SimDuration};

use super::selector::{Labels, NodeAffinity, Selector};
use super::taints::Toleration;
use crate::kubernetes::pod::Resources;

/// The ID of a pod class (the pods of one template). IDs count up from 0 in order of registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClassId(pub u32);

impl ClassId {
    /// The index into vectors kept beside the classes.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// The ID of a pod, chosen by the caller. It must be unique among the pods that currently exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodKey(pub u64);

/// The resource requests of containers. An unset request is zero for filtering, but counts as 100m of CPU or 200 MiB of
/// memory for scoring.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// The CPU request.
    pub cpu: Option<Cores>,
    /// The memory request.
    pub memory: Option<Bytes>,
    /// The requests for extended resources, as pairs of name and amount.
    pub extended: Vec<(String, u64)>,
}

impl From<Resources> for Requests {
    /// Takes an amount of zero for one that is not stated.
    fn from(resources: Resources) -> Requests {
        Requests {
            cpu: (resources.cpu.as_milli() > 0).then_some(resources.cpu),
            memory: (resources.memory.count() > 0).then_some(resources.memory),
            extended: Vec::new(),
        }
    }
}

/// What starts before a pod's containers, one after the other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitContainer {
    /// What it asks for.
    pub requests: Requests,
    /// Whether it stays beside the containers (`restartPolicy: Always`) rather than run to its end before them.
    pub is_sidecar: bool,
}

/// In which namespaces a term looks for pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Namespaces {
    /// That of the pod whose term it is.
    #[default]
    Own,
    /// These.
    Named(Vec<String>),
    /// All of them.
    All,
}

/// Pods that a pod wants near or far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodTerm {
    /// Which pods.
    pub selector: Selector,
    /// In which namespaces.
    pub namespaces: Namespaces,
    /// The label that nodes share which are near each other.
    pub topology_key: String,
}

/// What a pod wants of the pods around it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodAffinity {
    /// Must hold, all of it.
    pub required: Vec<PodTerm>,
    /// Raises (or, as anti-affinity, lowers) a node's score by the weights.
    pub preferred: Vec<(i64, PodTerm)>,
}

/// What the scheduler does with a pod that would violate a topology spread constraint.
/// Upstream: Kubernetes `whenUnsatisfiable`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum WhenUnsatisfiable {
    /// Leaves the pod pending.
    #[default]
    DoNotSchedule,
    /// Schedules the pod anyway, preferring nodes that minimise the skew.
    ScheduleAnyway,
}

/// Whether a topology spread constraint takes the pod's node affinity, or the nodes' taints, into account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum NodePolicy {
    /// Excludes the nodes that the pod cannot run on for this reason from the skew calculation.
    Honor,
    /// Includes all nodes in the skew calculation.
    Ignore,
}

/// How evenly pods lie over the values of a label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpreadConstraint {
    /// The label.
    pub topology_key: String,
    /// By how many pods the fullest value may exceed the emptiest; at least 1.
    pub max_skew: u32,
    /// What if not.
    pub when_unsatisfiable: WhenUnsatisfiable,
    /// Which pods are counted.
    pub selector: Selector,
    /// With fewer eligible values than this, the emptiest counts as empty.
    pub min_domains: u32,
    /// Whether nodes that the pod's node affinity excludes count.
    pub node_affinity_policy: NodePolicy,
    /// Whether nodes with taints that the pod does not tolerate count.
    pub node_taints_policy: NodePolicy,
}

impl SpreadConstraint {
    /// A constraint with the defaults of Kubernetes: hard, affinity honoured, taints ignored.
    pub fn new(topology_key: &str, max_skew: u32, selector: Selector) -> SpreadConstraint {
        SpreadConstraint {
            topology_key: topology_key.to_owned(),
            max_skew,
            when_unsatisfiable: WhenUnsatisfiable::DoNotSchedule,
            selector,
            min_domains: 1,
            node_affinity_policy: NodePolicy::Honor,
            node_taints_policy: NodePolicy::Ignore,
        }
    }
}

/// Who put a pod on its node, as far as emptying the node is concerned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Owner {
    /// A controller that replaces it elsewhere when it is evicted.
    #[default]
    Replicated,
    /// A daemon set, which runs one on each node and none once the node is gone.
    DaemonSet,
    /// The node itself: the mirror of a static pod.
    Node,
    /// Nobody: evicted, it is lost, so it holds its node.
    Nobody,
}

/// The scheduling properties that all pods of one template share.
#[derive(Clone, Debug, PartialEq)]
pub struct ClassSpec {
    /// The namespace of the pods.
    pub namespace: String,
    /// The labels of the pods, which selectors match.
    pub labels: Labels,
    /// The pod priority. Pods with a higher priority are scheduled first and can preempt others.
    pub priority: i32,
    /// Whether the pods can preempt pods with a lower priority.
    pub preempts: bool,
    /// The total resource requests of the containers.
    pub requests: Requests,
    /// The init containers, in order.
    pub init_containers: Vec<InitContainer>,
    /// The pod overhead: resources that the runtime needs in addition to the containers.
    pub overhead: Requests,
    /// The nodes that the pods require or prefer.
    pub node_affinity: NodeAffinity,
    /// The tolerations for node taints.
    pub tolerations: Vec<Toleration>,
    /// The pod affinity: pods to be co-located with.
    pub pod_affinity: PodAffinity,
    /// The pod anti-affinity: pods to be kept apart from.
    pub pod_anti_affinity: PodAffinity,
    /// The topology spread constraints.
    pub spread: Vec<SpreadConstraint>,
    /// The selector of the owning service or replica set. If it is set and `spread` is empty, the default spread
    /// constraints apply.
    pub spread_with: Option<Selector>,
    /// The host ports that each pod occupies on its node.
    pub host_ports: Vec<u16>,
    /// The container images, including those of init containers.
    pub images: Vec<String>,
    /// The kind of owner, which determines what happens when the node is drained.
    pub owner: Owner,
    /// The termination grace period.
    pub grace: SimDuration,
}

impl Default for ClassSpec {
    fn default() -> ClassSpec {
        ClassSpec {
            namespace: "default".to_owned(),
            labels: Labels::new(),
            priority: 0,
            preempts: true,
            requests: Requests::default(),
            init_containers: Vec::new(),
            overhead: Requests::default(),
            node_affinity: NodeAffinity::default(),
            tolerations: Vec::new(),
            pod_affinity: PodAffinity::default(),
            pod_anti_affinity: PodAffinity::default(),
            spread: Vec::new(),
            spread_with: None,
            host_ports: Vec::new(),
            images: Vec::new(),
            owner: Owner::default(),
            grace: SimDuration::from_secs(30),
        }
    }
}
