//! Nodes: their actual state, their failures, and the control plane's view of them.
//!
//! If a scenario declares no nodes, each pod gets a dedicated one.

use std::sync::Arc;

use gameday_algorithms::ids::{InjectionId, PodId, PoolId, ReplicaSetId};
use gameday_algorithms::node::lifecycle::{Effect, LEASE_RENEW_INTERVAL, NodeView};
use gameday_algorithms::node::remediation::Remedy;
use gameday_algorithms::place::{NodeId, Place, Reachability};
use gameday_algorithms::pod::Resources;
use gameday_algorithms::self_healing::{Action, Affected, Cause, Incident, Recovery};
use gameday_algorithms::support::table::Id;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::taint_eviction::AddedTaint;
use super::{Cluster, Command};
use crate::world::{Event, Fact, World};

/// The cluster's record of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) place: Place,
    /// The resources available to pods.
    pub(crate) allocatable: Resources,
    /// The node's pool, or `None` for a node dedicated to one pod. If the node is in a pool, `identity` is the hash of
    /// its name, and seeds its random choices.
    pub(crate) pool: Option<PoolId>,
    pub(crate) identity: u64,
    /// The name that the scenario gives the node, if any.
    pub(crate) name: Option<Arc<str>>,
    pub(crate) created: Time,
    /// Whether the machine is running. `changed` is when that last changed.
    pub(crate) alive: bool,
    pub(crate) changed: Time,
    /// The latest renewal of the node's lease, while the network keeps further ones from the control plane.
    pub(super) cut_off_since: Option<Time>,
    /// Whether the control plane considers the node ready.
    pub(crate) ready: bool,
    /// Whether the node is cordoned, so that no new pods are scheduled on it.
    pub(crate) cordoned: bool,
    /// Whether it was cordoned before the run, so that the end of a fault leaves it so.
    pub(super) stays_cordoned: bool,
    /// The time of the earliest timer for the eviction of a pod by a taint.
    pub(super) eviction_due: Option<Time>,
    /// The taints beyond those of its pool. `unreachable_since` is when it was tainted as lost.
    pub(super) taints: Vec<AddedTaint>,
    pub(super) unreachable_since: Option<Time>,
    /// Whether the node has been down since before the run, so that the control plane has seen no heartbeat.
    is_silent: bool,
    /// Whether a rolling replacement has yet to remove the node.
    pub(crate) awaits_replacement: bool,
    /// The replica sets whose image the node has or is pulling.
    pub(crate) images: Vec<ReplicaSetId>,
    /// The pods on the node, including terminating ones.
    pub(crate) pods: Vec<PodId>,
    /// The open incident that records the loss of the node. It is closed when the control plane detects that the node
    /// is back.
    pub(crate) incident: Option<Incident>,
    /// The open incident for a drain in progress.
    pub(crate) drain: Option<Incident>,
    /// When memory pressure was last detected.
    pub(crate) pressure_at: Option<Time>,
    /// When the cluster autoscaler decided to remove the node.
    pub(crate) leaving: Option<Time>,
    /// The fault injections that have taken the node down. `cordons` holds those that have cordoned it.
    pub(crate) outages: Vec<InjectionId>,
    pub(crate) cordons: Vec<InjectionId>,
    /// Whether the node has ever been lost, drained or reclaimed.
    pub(crate) was_disrupted: bool,
    /// Whether the node has been removed from the cluster.
    pub(crate) removed: bool,
}

impl Node {
    pub(crate) fn new(now: Time, place: Place) -> Node {
        Node { place, created: now, alive: true, changed: now, ready: true, ..Node::default() }
    }

    /// Whether the node's kubelet runs and reaches the control plane.
    pub(super) fn is_in_contact(&self) -> bool {
        self.alive && self.cut_off_since.is_none()
    }

    /// When this node's kubelet last renewed its lease.
    pub(super) fn heartbeat(&self, now: Time) -> Time {
        // Lease renewals are periodic. Count the periods from the node's latest boot if it is running, and otherwise
        // from its creation.
        let from = if self.alive { self.changed } else { self.created };
        let until = if self.alive { now } else { self.changed };
        let passed = until.since(from).as_nanos();
        from + SimDuration::from_nanos(passed - passed % LEASE_RENEW_INTERVAL.as_nanos())
    }
}

impl World {
    /// Removes a pod from its node. A dedicated node is retired with its pod.
    pub(crate) fn vacate(&mut self, cx: &mut Cx<'_, World>, id: NodeId, pod: PodId) {
        let node = self.cluster.node(id);
        node.pods.retain(|&other| other != pod);
        self.drain_done(cx, id);
        let node = self.cluster.node(id);
        if node.pool.is_none() {
            let was_disrupted = node.was_disrupted;
            let alive = node.alive;
            self.cluster.node_recovered(cx, id, alive);
            self.cluster.retire(cx.now, id);
            // Pending events of a fault may still refer to a disrupted node, so only undisrupted nodes are reused.
            if !was_disrupted {
                self.cluster.free_nodes.push(id);
            }
        }
    }

    /// Takes a node down. Its containers stop without notice to callers or the control plane.
    pub(crate) fn lose_node(&mut self, cx: &mut Cx<'_, World>, id: NodeId) -> bool {
        self.cluster.wake_node_controller();
        let node = self.cluster.node(id);
        if !node.alive || node.removed {
            return false;
        }
        (node.alive, node.changed, node.was_disrupted) = (false, cx.now, true);
        let incident =
            Incident { affected: Affected::Node(id), cause: Cause::NodeLost, action: Action::Rejoin, since: cx.now };
        node.incident = Some(incident);
        for index in 0..self.cluster.node(id).pods.len() {
            let pod = self.cluster.node(id).pods[index];
            self.cluster.strand_volume(pod, id);
            self.end_containers(cx, pod, None);
            self.queue_sync(self.cluster.pods[pod].replica_set);
        }
        true
    }

    /// Takes down a node that the control plane already knows to be lost when the run begins. No fault brings it back.
    pub(super) fn begin_down(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        self.lose_node(cx, id);
        self.cluster.node(id).is_silent = true;
        self.set_node_ready(cx, id, false);
    }

    /// The names of the nodes that have one.
    pub fn node_names(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.cluster.nodes.entries().filter_map(|(id, node)| Some((id, node.name.as_deref()?)))
    }

    /// The number of nodes that a rolling replacement has yet to reach or to drain.
    pub fn nodes_to_replace(&self) -> usize {
        self.cluster.nodes.iter().filter(|node| node.awaits_replacement && !node.removed).count()
    }

    /// Brings a node back. Its kubelet removes the terminating pods and restarts the others.
    pub(crate) fn revive_node(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let was_fenced = self.cluster.remediation.forget(id);
        let node = &self.cluster.nodes[id];
        // Release the node's volumes, even if it is a dedicated node that was removed together with its pod, because
        // the machine still comes back and unmounts them.
        if !node.removed || node.pool.is_none() && !was_fenced {
            self.release_volumes(cx, id);
        }
        let node = self.cluster.node(id);
        if node.alive || node.removed || node.is_silent {
            return;
        }
        (node.alive, node.changed) = (true, cx.now);
        let is_ready = node.ready;
        if is_ready {
            self.cluster.node_recovered(cx, id, true);
        }
        for pod in self.cluster.node(id).pods.clone() {
            if let Some(replica) = self.cluster.pods[pod].replica {
                self.set_reachability(cx, replica, Reachability::Refusing);
                // Close the connections that callers' pools still hold, because the reboot has lost them.
                self.cut_connections(cx, replica);
            }
            self.queue_sync(self.cluster.pods[pod].replica_set);
            self.restart_or_remove(cx, pod);
            if self.cluster.pod(pod).is_some() && self.cluster.awaits_volume(pod) {
                self.cluster.launch(cx, pod);
            }
        }
        if was_fenced && is_ready {
            self.cluster.set_schedulable(cx.now, id, true);
            self.schedule(cx);
        }
    }

    /// Adds the out-of-service taint to a node that is down. This evicts its pods, and allows its volumes to be
    /// detached.
    pub(crate) fn take_out_of_service(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        self.cluster.remediation.taint(id);
        self.cluster.set_schedulable(cx.now, id, false);
        self.release_volumes(cx, id);
        self.evict_all(cx, id);
    }

    fn release_volumes(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        for pod in self.cluster.release_volumes(cx, id) {
            self.queue_sync(self.cluster.pods[pod].replica_set);
        }
    }

    /// Removes a pod without waiting for its kubelet.
    pub(crate) fn force_delete(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let is_alive = self.cluster.pods[pod].node.map(|node| self.cluster.nodes[node].alive);
        if is_alive == Some(true) {
            self.evict_at_once(cx, pod, Cause::Killed);
        } else {
            self.delete_pod(cx, pod, Some(if is_alive.is_some() { Cause::NodeLost } else { Cause::Killed }));
        }
        if self.cluster.pod(pod).is_some() {
            self.remove_pod(cx, pod);
        }
    }

    /// Runs automatic remediation and the pod garbage collector for the nodes that are down.
    fn remediate(&mut self, cx: &mut Cx<'_, World>) {
        let Cluster { nodes, remediation, settings, .. } = &mut self.cluster;
        let down = nodes.entries().filter(|(_, node)| !node.alive && !node.removed);
        let down: Vec<(NodeId, bool)> = down.map(|(id, node)| (id, !node.ready)).collect();
        for (id, remedy) in remediation.step(cx.now, &settings.lifecycle, &down) {
            match remedy {
                Remedy::OutOfService => self.take_out_of_service(cx, id),
                Remedy::CollectPods => {
                    for pod in self.cluster.node(id).pods.clone() {
                        match self.cluster.pods[pod].deleting {
                            Some(_) => self.remove_pod(cx, pod),
                            // This pod was bound after the node was tainted, so it has not been evicted yet.
                            None => self.mark_for_deletion(cx, pod, Some(Cause::NodeLost)),
                        }
                    }
                }
                Remedy::Remove => self.remove_node(cx, id),
            }
        }
    }

    /// Runs the node lifecycle controller, which checks the leases of all nodes.
    pub(crate) fn monitor_nodes(&mut self, cx: &mut Cx<'_, World>) {
        let again = self.cluster.settings.lifecycle.monitor_period;
        if self.cluster.idle.skips_check(cx.now) {
            cx.after(again, Event::MonitorNodes);
            return;
        }

        self.renew_leases(cx);
        if self.cluster.are_controllers_cut_off() {
            cx.after(again, Event::MonitorNodes);
            return;
        }
        for effect in self.cluster.check_nodes(cx.now) {
            match effect {
                Effect::Unreachable { node } | Effect::NotReady { node } => self.set_node_ready(cx, node, false),
                Effect::Ready { node } => self.set_node_ready(cx, node, true),
                Effect::Evict { node } => self.end_default_toleration(cx, node),
                Effect::Taint { node } => {
                    self.cluster.node(node).unreachable_since = Some(cx.now);
                    self.evict_intolerant_pods(cx, node);
                }
                Effect::Untaint { node } => self.cluster.node(node).unreachable_since = None,
                Effect::Zone { .. } => {}
            }
        }
        self.remediate(cx);
        self.note_check_of_nodes();
        cx.after(again, Event::MonitorNodes);
    }

    /// Sets the Ready condition of a node. The pods on a node that is not ready are not ready either.
    fn set_node_ready(&mut self, cx: &mut Cx<'_, World>, id: NodeId, ready: bool) {
        let node = self.cluster.node(id);
        if std::mem::replace(&mut node.ready, ready) == ready {
            return;
        }
        self.cluster.set_schedulable(cx.now, id, ready);
        match ready {
            true => self.cluster.node_recovered(cx, id, true),
            false => cx.emit(Fact::NodeLost { node: id }),
        }
        for pod in self.cluster.node(id).pods.clone() {
            self.update_readiness(cx, pod);
        }
        self.schedule(cx);
    }

    /// Evicts all pods of a lost node, so that they are replaced elsewhere.
    fn evict_all(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        for pod in self.cluster.node(id).pods.clone() {
            self.mark_for_deletion(cx, pod, Some(Cause::NodeLost));
        }
    }

    /// Issues the command to delete a pod, unless its deletion is already in progress.
    pub(crate) fn mark_for_deletion(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Option<Cause>) {
        let record = &mut self.cluster.pods[pod];
        if record.deleting.is_some() || std::mem::replace(&mut record.marked, true) {
            return;
        }
        self.cluster.replica_sets[record.replica_set].marked += 1;
        if cause.is_some() {
            self.note_pod_failure(cx.now, pod);
        }
        self.command(cx, Command::Delete { pod, cause });
    }
}

impl Cluster {
    /// Shows the node lifecycle controllers the leases at `now`, and returns their decisions.
    pub(super) fn check_nodes(&mut self, now: Time) -> Vec<Effect> {
        let mut views = vec![Vec::new(); self.lifecycles.len()];
        for (id, node) in self.nodes.entries().filter(|(_, node)| !node.removed) {
            views[self.cluster_of(node.place.region)].push(NodeView {
                node: id,
                zone: node.place.zone,
                created: node.created,
                heartbeat: (!node.is_silent).then(|| (self.renewed(now, node), true)),
            });
        }

        let mut effects = Vec::new();
        for (index, views) in views.iter().enumerate() {
            match self.is_leaderless(index) {
                true => self.lifecycles[index].reset_grace_periods(now),
                false => self.lifecycles[index].monitor(now, views, &mut effects),
            }
        }
        effects
    }

    /// Deletes the Node object of a node that is down. The pod garbage collector removes it later.
    pub(crate) fn delete_node_object(&mut self, now: Time, id: NodeId) {
        self.remediation.delete(id);
        self.set_schedulable(now, id, false);
    }

    fn set_schedulable(&mut self, now: Time, id: NodeId, is_schedulable: bool) {
        if let Some(scheduler) = &mut self.scheduler {
            scheduler.set_ready(now, id, is_schedulable);
        }
    }

    /// Creates a dedicated node for a pod.
    pub(crate) fn dedicated_node(&mut self, now: Time, place: Place) -> NodeId {
        self.wake_node_controller();
        let nodes = &mut self.nodes;
        // The node lifecycle controller remembers the zone of each node id, so an id is reused only in the same zone.
        let is_in_zone = |id: &NodeId| nodes[*id].place.zone == place.zone;
        let free = self.free_nodes.iter().position(is_in_zone);
        let free = free.map(|index| self.free_nodes.swap_remove(index));
        let id = free.unwrap_or(nodes.next_id());
        let node = Node::new(now, Place { node: id, ..place });
        match free {
            Some(id) => nodes[id] = node,
            None => _ = nodes.push(node),
        }
        id
    }

    /// Marks a node as removed, and records its node-hours.
    pub(crate) fn retire(&mut self, now: Time, id: NodeId) {
        self.wake_node_controller();
        let node = &mut self.nodes[id];
        if !std::mem::replace(&mut node.removed, true) {
            let index = node.pool.map_or(self.hours.len() - 1, Id::index);
            self.hours[index] += now.since(node.created).as_secs_f64() / 3_600.0;
            if let Some(pool) = node.pool {
                let pool = &mut self.pools[pool];
                pool.resize(now, pool.size - 1);
            }
        }
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut Node {
        self.idle.wake_autoscaler();
        &mut self.nodes[id]
    }

    /// Closes the incident of a lost node, and records whether the node returned.
    pub(crate) fn node_recovered(&mut self, cx: &mut Cx<'_, World>, id: NodeId, success: bool) {
        if let Some(incident) = self.node(id).incident.take() {
            cx.emit(Fact::Recovered(Recovery { incident, success, took: cx.now.since(incident.since) }));
        }
    }

    /// Starts the node lifecycle controller if it is needed: a fault may take down a node (`any_may_fail`), or the
    /// scenario has node pools or API servers.
    pub(crate) fn start_monitoring(&self, cx: &mut Cx<'_, World>, any_may_fail: bool) {
        if self.needs_monitoring(any_may_fail) {
            cx.after(self.settings.lifecycle.monitor_period, Event::MonitorNodes);
        }
    }

    pub(crate) fn needs_monitoring(&self, any_may_fail: bool) -> bool {
        any_may_fail || !self.pools.is_empty() || self.api.is_some()
    }
}
