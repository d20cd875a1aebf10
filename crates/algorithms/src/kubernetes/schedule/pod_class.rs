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
    /// Returns the ID as an index into per-class vectors.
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
    /// Treats an amount of zero as an unset request.
    fn from(resources: Resources) -> Requests {
        Requests {
            cpu: (resources.cpu.as_milli() > 0).then_some(resources.cpu),
            memory: (resources.memory.count() > 0).then_some(resources.memory),
            extended: Vec::new(),
        }
    }
}

/// An init container. Init containers start in sequence before the pod's regular containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitContainer {
    /// The container's resource requests.
    pub requests: Requests,
    /// Whether it is a native sidecar (`restartPolicy: Always`), which keeps running beside the regular containers.
    pub is_sidecar: bool,
}

/// The namespaces in which an affinity term matches pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Namespaces {
    /// The namespace of the pod that has the term.
    #[default]
    Own,
    /// The listed namespaces.
    Named(Vec<String>),
    /// All namespaces.
    All,
}

/// A pod affinity or anti-affinity term.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodTerm {
    /// Selects the pods that the term refers to.
    pub selector: Selector,
    /// The namespaces in which the selector applies.
    pub namespaces: Namespaces,
    /// The node label that defines co-location: nodes with the same value form one domain.
    pub topology_key: String,
}

/// A pod's affinity or anti-affinity to other pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodAffinity {
    /// The terms that must all be satisfied.
    pub required: Vec<PodTerm>,
    /// The preferred terms and their weights. A matching term raises a node's score by its weight, or lowers it for
    /// anti-affinity.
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
    /// Includes a node in the skew calculation only if the pod is allowed on it. Depending on the field, either the
    /// pod's node affinity or the node's taints decide that.
    Honor,
    /// Includes all nodes in the skew calculation.
    Ignore,
}

/// A topology spread constraint, which spreads pods evenly over the domains (values) of a node label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpreadConstraint {
    /// The node label whose values define the domains.
    pub topology_key: String,
    /// The maximum difference in pod count between the fullest and the emptiest domain. At least 1.
    pub max_skew: u32,
    /// The action to take if the constraint cannot be satisfied.
    pub when_unsatisfiable: WhenUnsatisfiable,
    /// Which pods are counted.
    pub selector: Selector,
    /// With fewer eligible domains than this, the lowest pod count is taken to be zero.
    pub min_domains: u32,
    /// Whether the skew calculation includes nodes that the pod's node affinity excludes.
    pub node_affinity_policy: NodePolicy,
    /// Whether the skew calculation includes nodes with taints that the pod does not tolerate.
    pub node_taints_policy: NodePolicy,
}

impl SpreadConstraint {
    /// Creates a constraint with the Kubernetes defaults: it is `DoNotSchedule`, honours node affinity and ignores
    /// taints.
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

/// The kind of a pod's owner, which determines what happens when its node is drained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Owner {
    /// A controller that recreates the pod on another node when it is evicted.
    #[default]
    Replicated,
    /// A DaemonSet, which runs one pod per node. The pod is not rescheduled when its node is removed.
    DaemonSet,
    /// The node itself. The pod is a mirror pod, which represents a static pod.
    Node,
    /// No owner (a bare pod). It would not be replaced, so it blocks the removal of its node.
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
