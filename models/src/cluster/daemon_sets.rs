//! DaemonSets: one pod on each node that the pod's node affinity and tolerations allow.
//!
//! The number of those nodes is the desired size, and each new pod is tied to a node that lacks one. Rollouts are
//! those of a Deployment. Source: Kubernetes 1.34, `pkg/controller/daemon`.

use std::collections::BTreeSet;

use gameday_algorithms::ids::ReplicaSetId;
use gameday_algorithms::place::NodeId;
use gameday_algorithms::schedule::{Effect, Owner};
use sim_core::sim::Cx;

use super::{Cluster, ReplicaSet};
use crate::world::World;

impl World {
    /// Gives the DaemonSet of a replica set as many pods as it has nodes.
    pub(super) fn count_daemons(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        let head = self.cluster.head_of(id);
        let sets = self.cluster.sets_of_service(self.cluster[head].service);
        let count = self.cluster.daemon_homes(sets).len() + self.cluster.nodes_without_daemon(head).len();
        self.scale(cx, head, count as u32);
    }

    /// Resizes all DaemonSets after a node was added or removed, or its taints changed.
    pub(super) fn count_all_daemons(&mut self, cx: &mut Cx<'_, World>) {
        for id in self.cluster.replica_sets.ids() {
            if self.cluster[id].owner != Owner::DaemonSet {
                continue;
            }
            for pod in self.cluster[id].pods.clone() {
                if self.cluster[pod].home.is_some_and(|node| self.cluster[node].removed) {
                    self.delete_pod(cx, pod, None);
                }
            }
            self.count_daemons(cx, id);
        }
    }
}

impl Cluster {
    /// The nodes to which the active pods of `sets` are tied.
    fn daemon_homes<'a>(&self, sets: impl Iterator<Item = &'a ReplicaSet>) -> BTreeSet<NodeId> {
        let pods = sets.flat_map(|set| &set.pods).map(|pod| &self.pods[*pod]).filter(|record| record.is_active());
        pods.filter_map(|record| record.home).filter(|node| !self.nodes[*node].removed).collect()
    }

    /// The nodes that should have a pod of the DaemonSet of `id`, and have none of any version.
    pub(super) fn nodes_without_daemon(&self, id: ReplicaSetId) -> Vec<NodeId> {
        let (Some(scheduler), Some(class)) = (&self.scheduler, self[id].class) else { return Vec::new() };
        let homes = self.daemon_homes(self.sets_of_service(self[id].service));
        let is_allowed = |node| scheduler.cluster().allows(class, node, &[Effect::NoSchedule, Effect::NoExecute]);
        self.nodes.ids().filter(|node| !self[*node].removed && !homes.contains(node) && is_allowed(*node)).collect()
    }

    /// The node for a new pod of a DaemonSet. In a rollout with surge, it can still have a pod of another version.
    pub(super) fn daemon_home(&self, id: ReplicaSetId) -> Option<NodeId> {
        self.nodes_without_daemon(id).first().copied().or_else(|| {
            let all = self.daemon_homes(self.sets_of_service(self[id].service));
            all.difference(&self.daemon_homes(std::iter::once(&self[id]))).next().copied()
        })
    }
}
