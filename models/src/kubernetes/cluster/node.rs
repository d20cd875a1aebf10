//! Nodes: their actual state, their failures, and the control plane's view of them.
//!
//! If a scenario declares no nodes, each pod gets a dedicated one.

use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::{Cluster, Command};
use crate::ids::{InjectionId, PodId, PoolId, ReplicaSetId};
use crate::kubernetes::incident::{Action, Affected, Cause, Incident, Recovery};
use crate::kubernetes::node::lifecycle::{Effect, LEASE_RENEW_INTERVAL, NodeView};
use crate::kubernetes::pod::Resources;
use crate::place::{NodeId, Place, Reachability};
use crate::support::table::Id;
use crate::world::{Event, Fact, World};

/// A machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) place: Place,
    /// What it has for pods.
    pub(crate) allocatable: Resources,
    /// Of which pool it is, if it was declared, and what its chance goes by then: its name.
    pub(crate) pool: Option<PoolId>,
    pub(crate) identity: u64,
    pub(crate) created: Time,
    /// Whether the machine works and can be reached; since when.
    pub(crate) alive: bool,
    pub(crate) changed: Time,
    /// Whether the control plane takes it for ready.
    pub(crate) ready: bool,
    /// Whether pods may be sent there.
    pub(crate) cordoned: bool,
    /// The replica sets whose image it has, or is fetching.
    pub(crate) images: Vec<ReplicaSetId>,
    /// Those on it, the ones that are ending among them.
    pub(crate) pods: Vec<PodId>,
    /// That it was lost, until it is found to be back.
    pub(crate) incident: Option<Incident>,
    /// That it is being emptied, until it is.
    pub(crate) drain: Option<Incident>,
    /// When its memory was last seen to run short.
    pub(crate) pressed: Option<Time>,
    /// Since when it is to be given back.
    pub(crate) leaving: Option<Time>,
    /// The injections that took it, and those that keep pods off it.
    pub(crate) outages: Vec<InjectionId>,
    pub(crate) cordons: Vec<InjectionId>,
    /// Whether it was ever lost, drained or called back.
    pub(crate) is_struck: bool,
    /// Whether it has left the cluster.
    pub(crate) removed: bool,
}

impl Node {
    pub(crate) fn new(now: Time, place: Place) -> Node {
        Node { place, created: now, alive: true, changed: now, ready: true, ..Node::default() }
    }

    /// When its kubelet last renewed its lease.
    pub(super) fn heartbeat(&self, now: Time) -> Time {
        // From its start on, or from its return.
        let from = if self.alive { self.changed } else { self.created };
        let until = if self.alive { now } else { self.changed };
        let passed = until.since(from).as_nanos();
        from + SimDuration::from_nanos(passed - passed % LEASE_RENEW_INTERVAL.as_nanos())
    }
}

impl World {
    /// A pod has left its machine; one of its own leaves the cluster with it.
    pub(crate) fn vacate(&mut self, cx: &mut Cx<'_, World>, id: NodeId, pod: PodId) {
        let node = self.cluster.node(id);
        node.pods.retain(|&other| other != pod);
        self.drain_done(cx, id);
        let node = self.cluster.node(id);
        if node.pool.is_none() {
            let (is_struck, alive) = (node.is_struck, node.alive);
            self.cluster.node_recovered(cx, id, alive);
            self.cluster.retire(cx.now, id);
            // What struck a node may still follow it; only one that nothing struck is used again.
            if !is_struck {
                self.cluster.free_nodes.push(id);
            }
        }
    }

    /// A machine loses its power, or its network: what runs there is gone, and nobody is told.
    pub(crate) fn lose_node(&mut self, cx: &mut Cx<'_, World>, id: NodeId) -> bool {
        let node = self.cluster.node(id);
        if !node.alive || node.removed {
            return false;
        }
        (node.alive, node.changed, node.is_struck) = (false, cx.now, true);
        let incident =
            Incident { affected: Affected::Node(id), cause: Cause::NodeLost, action: Action::Rejoin, since: cx.now };
        node.incident = Some(incident);
        for index in 0..self.cluster.node(id).pods.len() {
            let pod = self.cluster.node(id).pods[index];
            self.end_container(cx, pod, None);
        }
        true
    }

    /// A machine is back: its kubelet ends what was to end, and starts the rest again.
    pub(crate) fn revive_node(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let node = self.cluster.node(id);
        if node.alive || node.removed {
            return;
        }
        (node.alive, node.changed) = (true, cx.now);
        if node.ready {
            self.cluster.node_recovered(cx, id, true);
        }
        for pod in self.cluster.node(id).pods.clone() {
            if let Some(replica) = self.cluster.pods[pod].replica {
                self.set_reachability(cx, replica, Reachability::Refusing);
                // It knows nothing of the connections that pools still believe to have.
                self.cut_connections(cx, replica);
            }
            self.after_container(cx, pod);
        }
    }

    /// The node lifecycle controller looks at the leases.
    pub(crate) fn monitor_nodes(&mut self, cx: &mut Cx<'_, World>) {
        let again = self.cluster.settings.lifecycle.monitor_period;
        if self.cluster.are_controllers_cut_off() {
            cx.after(again, Event::MonitorNodes);
            return;
        }
        let nodes = self.cluster.nodes.entries().filter(|(_, node)| !node.removed);
        let views: Vec<NodeView> = nodes
            .map(|(id, node)| NodeView {
                node: id,
                zone: node.place.zone,
                created: node.created,
                heartbeat: Some((self.cluster.renewed(cx.now, node), true)),
            })
            .collect();
        let mut effects = Vec::new();
        self.cluster.lifecycle.monitor(cx.now, &views, &mut effects);
        for effect in effects {
            match effect {
                Effect::Unreachable { node } | Effect::NotReady { node } => self.set_node_ready(cx, node, false),
                Effect::Ready { node } => self.set_node_ready(cx, node, true),
                Effect::Evict { node } => self.evict_all(cx, node),
                Effect::Taint { .. } | Effect::Untaint { .. } | Effect::Zone { .. } => {}
            }
        }
        cx.after(again, Event::MonitorNodes);
    }

    /// What the control plane believes of a node; its pods are ready only if it is.
    fn set_node_ready(&mut self, cx: &mut Cx<'_, World>, id: NodeId, ready: bool) {
        let node = self.cluster.node(id);
        if std::mem::replace(&mut node.ready, ready) == ready {
            return;
        }
        if let Some(scheduler) = &mut self.cluster.scheduler {
            scheduler.set_ready(cx.now, id, ready);
        }
        match ready {
            true => self.cluster.node_recovered(cx, id, true),
            false => cx.emit(Fact::NodeLost { node: id }),
        }
        for pod in self.cluster.node(id).pods.clone() {
            self.judge(cx, pod);
        }
        self.schedule(cx);
    }

    /// All pods of a lost node are to be replaced elsewhere.
    fn evict_all(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        for pod in self.cluster.node(id).pods.clone() {
            self.mark_for_deletion(cx, pod, Some(Cause::NodeLost));
        }
    }

    /// Commands that a pod end, unless that is under way.
    pub(crate) fn mark_for_deletion(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Option<Cause>) {
        let record = &mut self.cluster.pods[pod];
        if record.deleting.is_some() || std::mem::replace(&mut record.marked, true) {
            return;
        }
        self.cluster.replica_sets[record.replica_set].marked += 1;
        self.command(cx, Command::Delete { pod, cause });
    }
}

impl Cluster {
    /// A machine for a pod that is to have its own.
    pub(crate) fn own_node(&mut self, now: Time, place: Place) -> NodeId {
        let nodes = &mut self.nodes;
        // The node lifecycle controller knows it by its number, and its zone with it.
        let is_there = |id: &NodeId| nodes[*id].place.zone == place.zone;
        let free = self.free_nodes.iter().position(is_there);
        let free = free.map(|index| self.free_nodes.swap_remove(index));
        let id = free.unwrap_or(nodes.next_id());
        let node = Node::new(now, Place { node: id, ..place });
        match free {
            Some(id) => nodes[id] = node,
            None => _ = nodes.push(node),
        }
        id
    }

    /// A node has left the cluster.
    pub(crate) fn retire(&mut self, now: Time, id: NodeId) {
        let node = &mut self.nodes[id];
        if !std::mem::replace(&mut node.removed, true) {
            let index = node.pool.map_or(self.hours.len() - 1, Id::index);
            self.hours[index] += now.since(node.created).as_secs_f64() / 3_600.0;
            if let Some(pool) = node.pool {
                let pool = &mut self.pools[pool];
                pool.resize(now, pool.there - 1);
            }
        }
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id]
    }

    /// A lost node is back, or will never be.
    pub(crate) fn node_recovered(&mut self, cx: &mut Cx<'_, World>, id: NodeId, success: bool) {
        if let Some(incident) = self.node(id).incident.take() {
            cx.emit(Fact::Recovered(Recovery { incident, success, took: cx.now.since(incident.since) }));
        }
    }

    /// The node lifecycle controller begins to look, where there are nodes of pools or `any_may_fail`.
    pub(crate) fn start_monitoring(&self, cx: &mut Cx<'_, World>, any_may_fail: bool) {
        if any_may_fail || !self.pools.is_empty() || self.api.is_some() {
            cx.after(self.settings.lifecycle.monitor_period, Event::MonitorNodes);
        }
    }
}
