//! The reasons why a pod is unschedulable, worded as in `kubectl describe pod`.

use std::fmt;
use std::sync::Arc;

use sim_core::order::Order;

/// The reason that a filter rejected a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The node is cordoned.
    Cordoned,
    /// The node has a taint that the pod does not tolerate.
    UntoleratedTaint,
    /// The node does not match the pod's node selector or node affinity.
    NodeAffinity,
    /// The node has too little of the given resources.
    Insufficient(InsufficientResources),
    /// One of the pod's host ports is in use on the node.
    HostPorts,
    /// The pod would exceed the maximum skew of a topology spread constraint.
    TopologySpread,
    /// The node lacks the topology label of a spread constraint.
    TopologySpreadLabel,
    /// The pod's required pod affinity is not satisfied.
    PodAffinity,
    /// The pod's required anti-affinity matches an existing pod.
    PodAntiAffinity,
    /// An existing pod's required anti-affinity matches the pod.
    ExistingPodAntiAffinity,
}

/// The set of resources that are insufficient on a node, which can include pod slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct InsufficientResources(u64);

impl InsufficientResources {
    /// The node has no free pod slot.
    pub(super) const PODS: InsufficientResources = InsufficientResources(1);

    pub(super) fn resource(index: usize) -> InsufficientResources {
        InsufficientResources(1 << (index + 1).min(63))
    }

    pub(super) fn with(self, other: InsufficientResources) -> InsufficientResources {
        InsufficientResources(self.0 | other.0)
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    fn each(self) -> impl Iterator<Item = InsufficientResources> {
        (0..64).map(|bit| InsufficientResources(1 << bit)).filter(move |resource| self.0 & resource.0 != 0)
    }
}

/// A filter's rejection of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The reason for the rejection.
    pub reason: Reason,
    /// Whether the node would be rejected even without any pods on it, so that preemption cannot help.
    pub unresolvable: bool,
}

impl Rejection {
    /// Creates a rejection that evicting pods might resolve.
    pub fn resolvable(reason: Reason) -> Rejection {
        Rejection { reason, unresolvable: false }
    }

    /// Creates a rejection that evicting pods cannot resolve.
    pub fn unresolvable(reason: Reason) -> Rejection {
        Rejection { reason, unresolvable: true }
    }
}

/// The reasons why a pod fits on no node, with the number of nodes rejected for each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfit {
    /// The total number of nodes.
    pub nodes: usize,
    /// Each rejection reason, with the number of nodes that it applies to. A node that is short of two resources is
    /// counted under both.
    pub reasons: Vec<(Reason, u32)>,
    /// The nodes that cannot use the pod's volume. They are not in `reasons`.
    volume_conflicts: u32,
    resource_names: Arc<Vec<String>>,
}

impl Unfit {
    pub(super) fn new(nodes: usize, resource_names: Arc<Vec<String>>) -> Unfit {
        Unfit { nodes, reasons: Vec::new(), volume_conflicts: 0, resource_names }
    }

    pub(super) fn count_volume_conflict(&mut self) {
        self.volume_conflicts += 1;
    }

    pub(super) fn count(&mut self, reason: Reason) {
        match reason {
            Reason::Insufficient(short) => {
                short.each().for_each(|resource| self.count_one(Reason::Insufficient(resource)))
            }
            reason => self.count_one(reason),
        }
    }

    fn count_one(&mut self, reason: Reason) {
        match self.reasons.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, nodes)) => *nodes += 1,
            None => self.reasons.push((reason, 1)),
        }
    }

    fn text(&self, reason: Reason) -> String {
        let text = match reason {
            Reason::Cordoned => "node(s) were unschedulable",
            Reason::UntoleratedTaint => "node(s) had untolerated taint",
            Reason::NodeAffinity => "node(s) didn't match Pod's node affinity/selector",
            Reason::Insufficient(InsufficientResources::PODS) => "Too many pods",
            Reason::Insufficient(short) => {
                let index = short.0.trailing_zeros() as usize - 1;
                let name = self.resource_names.get(index).map_or("resources", String::as_str);
                return format!("Insufficient {name}");
            }
            Reason::HostPorts => "node(s) didn't have free ports for the requested pod ports",
            Reason::TopologySpread => "node(s) didn't match pod topology spread constraints",
            Reason::TopologySpreadLabel => {
                "node(s) didn't match pod topology spread constraints (missing required label)"
            }
            Reason::PodAffinity => "node(s) didn't match pod affinity rules",
            Reason::PodAntiAffinity => "node(s) didn't match pod anti-affinity rules",
            Reason::ExistingPodAntiAffinity => "node(s) didn't satisfy existing pods anti-affinity rules",
        };
        text.to_owned()
    }
}

impl fmt::Display for Unfit {
    /// Formats the reasons as Kubernetes does: "0/5 nodes are available: 2 node(s) had untolerated taint, 3
    /// Insufficient cpu."
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts: Vec<String> =
            self.reasons.iter().map(|(reason, nodes)| format!("{nodes} {}", self.text(*reason))).collect();
        if self.volume_conflicts > 0 {
            parts.push(format!("{} node(s) had volume node affinity conflict", self.volume_conflicts));
        }
        parts.order_by(Ord::cmp);
        let colon = if parts.is_empty() { "" } else { ": " };
        write!(f, "0/{} nodes are available{colon}{}.", self.nodes, parts.join(", "))
    }
}
