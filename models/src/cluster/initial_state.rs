//! Creates the pods that exist when the run begins, on the nodes that the scenario names or else where they fit.
//!
//! A pod stays on its node whatever its placement rules say, because Kubernetes ignores them once a pod is scheduled.
//! It goes to the scheduler only if its node has no room for it, as after its requests were raised.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{PodId, ReplicaSetId};
use gameday_algorithms::place::NodeId;
use gameday_algorithms::schedule::{Owner, PodKey, Scheduler};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::order::Order;
use sim_core::sim::Cx;

use super::Cluster;
use crate::world::World;

/// The condition of a pod when the run begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PodCondition {
    /// The pod is ready.
    #[default]
    Ready,
    /// The pod begins its start-up.
    Starting,
    /// The pod never becomes ready. If that holds for all pods of a version, it also holds for their replacements.
    Unready,
    /// The pod has long waited for a node. If one can take it at once, the scenario lacks the real obstacle, so the pod
    /// never becomes ready.
    Pending,
}

/// A pod that exists when the run begins.
#[derive(Clone, Copy, Debug)]
pub struct InitialPod {
    set: ReplicaSetId,
    node: Option<NodeId>,
    condition: PodCondition,
    age: SimDuration,
}

impl InitialPod {
    /// A pod of `set`. The scheduler places it if it has no `node`.
    pub fn new(set: ReplicaSetId, node: Option<NodeId>, condition: PodCondition, age: SimDuration) -> InitialPod {
        InitialPod { set, node, condition, age }
    }
}

/// The number of pods of each replica set on each node, when the run began and now.
pub type Placement = BTreeMap<(NodeId, ReplicaSetId), [u32; 2]>;

#[derive(Clone, Default)]
pub(super) struct InitialState {
    /// The listed pods of each service, by its first replica set. A pod's position is its serial number.
    pods: BTreeMap<ReplicaSetId, Vec<InitialPod>>,
    cordoned: Vec<NodeId>,
    down: Vec<NodeId>,
    placement: Placement,
}

impl World {
    /// Lists the pods with which the service of the replica set `head` begins. If some belong to another version, its
    /// release is under way. Call this before the world starts.
    pub fn set_initial_pods(&mut self, head: ReplicaSetId, pods: Vec<InitialPod>) {
        self.cluster.initial.pods.insert(head, pods);
    }

    /// Lists the nodes that are cordoned, and those that are down, when the run begins.
    pub fn set_initial_nodes(&mut self, cordoned: Vec<NodeId>, down: Vec<NodeId>) {
        (self.cluster.initial.cordoned, self.cluster.initial.down) = (cordoned, down);
    }

    /// Where the pods ran at the start, and where they run now. Empty unless nodes have names.
    pub fn placement(&self) -> Placement {
        let mut placement = self.cluster.initial.placement.clone();
        self.cluster.count_pods(&mut placement, 1);
        placement
    }

    /// Creates the pods that run at time zero.
    pub(crate) fn start_replica_sets(&mut self, cx: &mut Cx<'_, World>, stopped: &dyn Fn() -> bool) {
        let InitialState { pods, cordoned, down, .. } = std::mem::take(&mut self.cluster.initial);
        for &node in cordoned.iter().chain(&down) {
            self.cluster.node(node).cordoned = true;
            self.cluster.cordon(cx, node, true);
        }
        let mut unplaced = BTreeMap::new();
        for (head, listed) in pods {
            self.start_listed_pods(cx, head, listed, &down, &mut unplaced);
        }
        let (daemons, mut others): (Vec<_>, Vec<_>) =
            self.cluster.replica_sets.ids().partition(|id| self.cluster[*id].owner == Owner::DaemonSet);
        for &id in &daemons {
            self.start_daemons(cx, id);
        }
        // A pod that fits only one node must get there before others fill it.
        others.order_by_key(|id| !self.cluster.lacks_pinned_pods(*id));
        for id in others {
            self.start_missing_pods(cx, id);
        }
        self.place_first_pods(cx, stopped, &|pod| unplaced.get(&pod) == Some(&PodCondition::Starting));
        for (pod, _) in unplaced.into_iter().filter(|(_, condition)| *condition == PodCondition::Pending) {
            if let Some(record) = self.cluster.pods.get_mut(pod).filter(|record| record.assigned.is_none()) {
                record.is_never_ready = false;
            }
        }
        cordoned.iter().for_each(|node| self.cluster.node(*node).stays_cordoned = true);
        for &node in &down {
            self.cluster.node(node).cordoned = cordoned.contains(&node);
            self.cluster.cordon(cx, node, cordoned.contains(&node));
            self.begin_down(cx, node);
        }
        for node in self.cluster.nodes.ids() {
            self.evict_intolerant_pods(cx, node);
        }
        let mut placement = Placement::new();
        self.cluster.count_pods(&mut placement, 0);
        self.cluster.initial.placement = placement;
    }

    /// Adds the pods that are left to the scheduler to `unplaced`. `down` lists the nodes that are down.
    fn start_listed_pods(
        &mut self,
        cx: &mut Cx<'_, World>,
        head: ReplicaSetId,
        mut pods: Vec<InitialPod>,
        down: &[NodeId],
        unplaced: &mut BTreeMap<PodId, PodCondition>,
    ) {
        if let Some(newer) = pods.iter().map(|pod| pod.set).find(|set| *set != head) {
            let count = pods.iter().filter(|pod| pod.set == newer).count() as u32;
            self.resume_release(cx, newer, [pods.len() as u32 - count, count]);
        } else if self.cluster[head].owner != Owner::DaemonSet && pods.len() > self.cluster[head].desired as usize {
            if self.cluster.stateful_set(head).is_none() {
                pods.order_by_key(|pod| pod.condition != PodCondition::Ready);
            }
            pods.truncate(self.cluster[head].desired as usize);
        }
        for id in Vec::from_iter(self.cluster.versions(head)) {
            let own = || pods.iter().filter(|pod| pod.set == id && pod.node.is_some_and(|node| !down.contains(&node)));
            self.cluster.replica_sets[id].is_never_ready =
                own().next().is_some() && own().all(|pod| pod.condition == PodCondition::Unready);
        }
        for (InitialPod { set, node, condition, age }, serial) in pods.into_iter().zip(0..) {
            self.cluster.replica_sets[set].serial = serial;
            let pod = self.new_pod(cx.now, set);
            let record = &mut self.cluster.pods[pod];
            (record.age, record.home) =
                (age, node.filter(|_| self.cluster.replica_sets[set].owner == Owner::DaemonSet));
            record.is_never_ready |= matches!(condition, PodCondition::Unready | PodCondition::Pending);
            self.start_on(cx, pod, node, condition);
            if self.cluster[pod].assigned.is_none() {
                unplaced.insert(pod, condition);
            }
        }
    }

    fn start_daemons(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        if self.cluster.head_of(id) != id {
            return;
        }
        for node in self.cluster.nodes_without_daemon(id) {
            let pod = self.new_pod(cx.now, id);
            self.cluster.pods[pod].home = Some(node);
            self.start_on(cx, pod, Some(node), PodCondition::Ready);
        }
        self.count_daemons(cx, id);
    }

    /// Creates the pods that a replica set still lacks, as far as its quota allows.
    fn start_missing_pods(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        for _ in self.cluster[id].active..self.cluster[id].desired {
            if self.cluster.exceeds_quota(cx.now, id) {
                return self.reconcile(cx, id);
            }
            let pod = self.new_pod(cx.now, id);
            self.start_on(cx, pod, None, PodCondition::Ready);
        }
    }

    /// Runs a pod on `node` if that has room, and otherwise leaves its place to the scheduler.
    fn start_on(&mut self, cx: &mut Cx<'_, World>, pod: PodId, node: Option<NodeId>, condition: PodCondition) {
        let class = self.cluster[self.cluster[pod].replica_set].class;
        let cluster = self.cluster.scheduler.as_mut().map(Scheduler::cluster_mut);
        let place = cluster.zip(class.zip(node)).filter(|(cluster, (class, node))| cluster.has_room(*class, *node));
        if let Some((cluster, (class, node))) = place {
            cluster.bind(PodKey(pod.word()), class, node, cx.now);
            self.cluster.pods[pod].assigned = Some(node);
            self.settle_on(cx, pod, node);
        } else if self.cluster.await_node(cx.now, pod) {
            return;
        } else {
            self.assign_dedicated_node(cx, pod);
        }
        if condition == PodCondition::Starting {
            return self.cluster.launch(cx, pod);
        }
        self.cluster.mount_volume(pod);
        self.begin_running(cx, pod);
    }
}

impl Cluster {
    /// Whether a replica set has yet to create pods, and they can run on only one node.
    fn lacks_pinned_pods(&self, id: ReplicaSetId) -> bool {
        let (Some(scheduler), Some(class)) = (&self.scheduler, self[id].class) else { return false };
        let allowed = self.nodes.ids().filter(|node| scheduler.cluster().allows(class, *node, &[]));
        self[id].active < self[id].desired && allowed.take(2).count() == 1
    }

    /// Counts the active pods on the nodes in the `column` of `placement`, if any node has a name.
    fn count_pods(&self, placement: &mut Placement, column: usize) {
        if self.nodes.iter().all(|node| node.name.is_none()) {
            return;
        }
        for (id, node) in self.nodes.entries() {
            for record in node.pods.iter().map(|pod| &self.pods[*pod]).filter(|record| record.is_active()) {
                placement.entry((id, record.replica_set)).or_default()[column] += 1;
            }
        }
    }
}
