//! The taints of nodes, and the eviction of pods that do not tolerate a `NoExecute` taint or no longer do.
//!
//! The first toleration that matches a taint decides. A pod without one for the taint of a lost node has the cluster's
//! default, which the node lifecycle controller times. Source: Kubernetes 1.34, `pkg/controller/tainteviction`.

use gameday_algorithms::ids::{InjectionId, PodId, ReplicaSetId};
use gameday_algorithms::place::NodeId;
use gameday_algorithms::schedule::{Effect, Taint, Toleration};
use gameday_algorithms::self_healing::Cause;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::Cluster;
use crate::world::{Event, World};

/// The key of the `NoExecute` taint of a lost node.
pub const UNREACHABLE_TAINT: &str = "node.kubernetes.io/unreachable";

/// A taint of a node, with the time from which the node has it.
#[derive(Clone, Debug)]
pub(crate) struct AddedTaint {
    taint: Taint,
    since: Time,
    /// The fault that added it. `None` for the kubelet or the pool.
    by: Option<InjectionId>,
}

impl World {
    /// Sets the tolerations that decide how long the pods of a replica set stay on a node with a `NoExecute` taint.
    /// One without a time holds for ever. Call this after [`set_class`](World::set_class), and before the world starts.
    pub fn set_tolerations(&mut self, id: ReplicaSetId, tolerations: Vec<(Toleration, Option<SimDuration>)>) {
        self.cluster.replica_sets[id].tolerations = tolerations;
    }

    /// The number of pods that a taint will evict.
    ///
    /// A replacement can return to the node for ever. A pod that is newer than the taint therefore counts only until
    /// the run has shown the loss of a pod of its replica set.
    pub fn pods_to_evict(&self) -> usize {
        let cluster = &self.cluster;

        let mut count = 0;
        for (id, node) in cluster.nodes.entries().filter(|(_, node)| node.alive && !node.removed) {
            for &pod in node.pods.iter().filter(|pod| cluster[**pod].is_active()) {
                let must_leave = cluster.taints_of(id).any(|added| {
                    let is_repeat =
                        cluster[pod].created > added.since && cluster[cluster[pod].replica_set].has_lost_pod;
                    let lasts = added.by.and_then(|injection| self.chaos.duration_of(injection));
                    let is_in_time = |time: Time| lasts.is_none_or(|duration| time <= added.since + duration);
                    !is_repeat && cluster.eviction_by(&added, pod).is_some_and(is_in_time)
                });
                count += usize::from(must_leave);
            }
        }
        count
    }

    /// Replaces the taint that `by` has given a node.
    pub(crate) fn set_taint(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: NodeId,
        by: Option<InjectionId>,
        taint: Option<Taint>,
    ) {
        let node = &mut self.cluster.nodes[id];
        if node.removed {
            return;
        }
        node.taints.retain(|own| own.by != by);
        node.taints.extend(taint.map(|taint| AddedTaint { taint, since: cx.now, by }));
        let all = Vec::from_iter(self.cluster.taints_of(id).map(|added| added.taint));
        if let Some(scheduler) = &mut self.cluster.scheduler {
            scheduler.set_taints(cx.now, id, all);
        }
        self.evict_intolerant_pods(cx, id);
        self.count_all_daemons(cx);
        self.schedule(cx);
    }

    /// Evicts the pods of a node whose time there is over, and sets a timer for the next.
    pub(crate) fn evict_intolerant_pods(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let cluster = &self.cluster;
        let pods = cluster[id].pods.iter().filter(|pod| cluster[**pod].is_active());
        let due = Vec::from_iter(pods.filter_map(|pod| Some((*pod, cluster.eviction_time(*pod, id)?))));
        let now = cx.now;
        for &(pod, _) in due.iter().filter(|(_, at)| *at <= now) {
            let cause = if self.cluster[id].is_in_contact() { Cause::Drained } else { Cause::NodeLost };
            self.mark_for_deletion(cx, pod, Some(cause));
        }
        let timer = &mut self.cluster.nodes[id].eviction_due;
        if let Some(next) = due.iter().map(|(_, at)| *at).filter(|at| *at > now).min()
            && timer.is_none_or(|set| set <= now || next < set)
        {
            *timer = Some(next);
            cx.at(next, Event::EvictIntolerantPods(id));
        }
    }

    /// Evicts the pods of a lost node that have the default toleration, once that has run out.
    pub(super) fn end_default_toleration(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let taint = Taint::new(UNREACHABLE_TAINT, Effect::NoExecute);
        for pod in self.cluster.node(id).pods.clone() {
            if self.cluster.toleration(pod, &taint).is_none() {
                self.mark_for_deletion(cx, pod, Some(Cause::NodeLost));
            }
        }
    }
}

impl Cluster {
    /// The taints of a node's pool and its own, each with the time from which it has them.
    fn taints_of(&self, id: NodeId) -> impl Iterator<Item = AddedTaint> {
        let node = &self.nodes[id];
        let of_pool = node.pool.into_iter().flat_map(|pool| &self.pools[pool].node.taints);
        let of_pool = of_pool.map(|taint| AddedTaint { taint: taint.clone(), since: node.created, by: None });
        of_pool.chain(node.taints.iter().cloned())
    }

    fn toleration(&self, pod: PodId, taint: &Taint) -> Option<&(Toleration, Option<SimDuration>)> {
        self[self[pod].replica_set].tolerations.iter().find(|(own, _)| own.tolerates(taint))
    }

    /// When a taint evicts a pod, if it stays that long.
    fn eviction_by(&self, added: &AddedTaint, pod: PodId) -> Option<Time> {
        if added.taint.effect != Effect::NoExecute {
            return None;
        }

        match self.toleration(pod, &added.taint) {
            Some((_, stays_for)) => stays_for.map(|duration| added.since.max(self[pod].created) + duration),
            None => Some(added.since),
        }
    }

    fn eviction_time(&self, pod: PodId, id: NodeId) -> Option<Time> {
        let from = |since: Time| since.max(self[pod].created);
        let ends = self.taints_of(id).filter_map(|added| self.eviction_by(&added, pod));
        let lost = self[id].unreachable_since.and_then(|since| {
            Some(from(since) + self.toleration(pod, &Taint::new(UNREACHABLE_TAINT, Effect::NoExecute))?.1?)
        });
        ends.chain(lost).min()
    }
}
