//! The scheduler's plugin traits and their registry: filters reject nodes, and scores rank the remaining ones.
//!
//! A new plugin needs one file and one entry in [`FilterPlugin`] or [`ScorePlugin`]. Each call to a plugin handles many
//! nodes, so that the plugin can do its lookups once, outside the loop over the nodes.

use dyn_clone::DynClone;
use sim_core::strategies;

use super::balanced_allocation::NodeResourcesBalancedAllocation;
use super::cluster::Cluster;
use super::cordoned_nodes::NodeUnschedulable;
use super::image_locality::ImageLocality;
use super::inter_pod_affinity::InterPodAffinity;
use super::node_affinity::NodeAffinityMatch;
use super::node_ports::NodePorts;
use super::pod_class::ClassId;
use super::resources_fit::NodeResourcesFit;
use super::taint_toleration::TaintToleration;
use super::topology_spread::PodTopologySpread;
use super::unschedulable_reasons::Rejection;
use crate::place::NodeId;

/// A filter plugin: rejects the nodes on which a pod cannot run.
///
/// After any change to the cluster or the class, the scheduler calls [`prepare`](Self::prepare) before
/// [`check`](Self::check). The result of `check` must then stay the same until the next change. To make an
/// implementation available, add a variant to [`FilterPlugin`].
pub trait Filter: DynClone {
    /// Precomputes state for scheduling a pod of `class`, like kube-scheduler's PreFilter. Returns false if no node can
    /// be rejected, in which case the filter is skipped.
    fn prepare(&mut self, cluster: &Cluster, class: ClassId) -> bool;

    /// Returns `Ok` if a pod of the prepared `class` can run on `node`, and otherwise the reason why it cannot.
    fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), Rejection>;

    /// Whether the result for a node depends only on that node and its pods, and not on the rest of the cluster. The
    /// default is true. Filters that count pods across nodes must return false.
    fn is_local(&self) -> bool {
        true
    }

    /// Removes the rejected nodes from `nodes`, keeping the order. Override it only for speed: the result must match
    /// [`check`](Self::check).
    fn retain(&self, cluster: &Cluster, class: ClassId, nodes: &mut Vec<NodeId>) {
        nodes.retain(|&node| self.check(cluster, class, node).is_ok());
    }
}

dyn_clone::clone_trait_object!(Filter);

/// A score plugin: ranks the nodes that passed all filters. The node with the highest weighted sum of scores wins.
///
/// To make an implementation available, add a variant to [`ScorePlugin`].
pub trait Score: DynClone {
    /// Scores `nodes` for a pod of `class`.
    ///
    /// `scores` is empty on entry. Push one score from 0 (worst) to 100 (best) per node, in the order of `nodes`, and
    /// return true. Return false to contribute nothing for this pod, like kube-scheduler's Skip.
    fn score(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool;

    /// Whether a node's score depends only on the class and on the pods on that node. If true, the score is cached
    /// until a pod is added to or removed from the node, so it must not be normalised across `nodes`. The default is
    /// false.
    fn is_local(&self) -> bool {
        false
    }
}

dyn_clone::clone_trait_object!(Score);

/// Builds a plugin from its settings. Implemented for every [`Filter`] and [`Score`] that is `Clone`.
pub trait Plug<T: ?Sized> {
    /// Creates the plugin, by default as a clone of its settings.
    fn build(&self) -> Box<T>;
}

impl<T: Filter + Clone + 'static> Plug<dyn Filter> for T {
    fn build(&self) -> Box<dyn Filter> {
        Box::new(self.clone())
    }
}

impl<T: Score + Clone + 'static> Plug<dyn Score> for T {
    fn build(&self) -> Box<dyn Score> {
        Box::new(self.clone())
    }
}

strategies! {
    /// A kube-scheduler filter plugin, which rejects the nodes on which a pod cannot run.
    pub enum FilterPlugin: Plug<dyn Filter> {
        /// Rejects cordoned nodes.
        NodeUnschedulable(NodeUnschedulable),
        /// Rejects nodes with a `NoSchedule` or `NoExecute` taint that the pod does not tolerate.
        TaintToleration(TaintToleration),
        /// Rejects nodes that do not match the pod's node selector or required node affinity.
        NodeAffinity(NodeAffinityMatch),
        /// Rejects nodes on which one of the pod's host ports is in use.
        NodePorts(NodePorts),
        /// Rejects nodes without enough free resources for the pod's requests.
        NodeResourcesFit(NodeResourcesFit),
        /// Rejects nodes on which the pod would violate a `DoNotSchedule` topology spread constraint.
        PodTopologySpread(PodTopologySpread),
        /// Rejects nodes that violate required pod affinity or anti-affinity.
        InterPodAffinity(InterPodAffinity),
    }
}

crate::plugin::open_strategies! {
    /// A kube-scheduler score plugin, which ranks the feasible nodes.
    pub enum ScorePlugin: Plug<dyn Score> {
        /// Prefers nodes with fewer `PreferNoSchedule` taints that the pod does not tolerate.
        TaintToleration(TaintToleration),
        /// Prefers nodes that match the pod's preferred node affinity.
        NodeAffinity(NodeAffinityMatch),
        /// Prefers topology domains with fewer matching pods.
        PodTopologySpread(PodTopologySpread),
        /// Prefers nodes that satisfy the preferred affinity and anti-affinity of the pod and of existing pods.
        InterPodAffinity(InterPodAffinity),
        /// Scores nodes by resource allocation: least allocated, most allocated or a custom curve.
        NodeResourcesFit(NodeResourcesFit),
        /// Prefers nodes whose CPU and memory are evenly allocated.
        NodeResourcesBalancedAllocation(NodeResourcesBalancedAllocation),
        /// Prefers nodes that already have the pod's large container images.
        ImageLocality(ImageLocality),
    }
}

/// Rescales raw values to scores, so that the highest becomes 100 (or 0 if `reverse` is set).
pub(super) fn normalize(scores: &mut [i64], reverse: bool) {
    const MAX: i64 = super::defaults::MAX_NODE_SCORE;
    let most = scores.iter().copied().max().unwrap_or(0);
    for score in scores {
        let share = if most == 0 { 0 } else { MAX * *score / most };
        *score = if reverse { MAX - share } else { share };
    }
}
