//! The node lifecycle controller: detects unreachable nodes and evicts their pods.
//!
//! By default, a kubelet renews its lease every 10 s and the controller checks every 5 s. A node without a heartbeat
//! for more than 40 s is unreachable: its pods become unready and no new pods are scheduled on it. At the next check,
//! the node joins its zone's queue of nodes to taint. Its pods are evicted 300 s after it is tainted. The queue's rate
//! limit depends on how many of the zone's nodes are ready. If no zone has a ready node, the controller assumes that it
//! is itself partitioned, removes all taints and evicts nothing.
//!
//! Source: Kubernetes, pkg/controller/nodelifecycle/node_lifecycle_controller.go and pkg/controller/tainteviction.
//!
//! Simplifications: lease renewals and node status updates are one signal, and the queue advances at each check instead
//! of every 100 ms. Only the default toleration is timed here.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rate, Ratio, SettingsError, SimDuration, Time};

use super::zone_eviction_rate::{NodeCounts, Zone};
pub use super::zone_eviction_rate::{UNHEALTHY_NODES_TOLERATED, ZoneState};
use crate::place::{NodeId, ZoneId};
use crate::support::validation::refuse;

/// The time between renewals of a kubelet's lease (`nodeLeaseDurationSeconds` times `nodeLeaseRenewIntervalFraction`).
pub const LEASE_RENEW_INTERVAL: SimDuration = SimDuration::from_secs(10);

/// The Kubernetes node lifecycle controller: how quickly failed nodes are detected and their pods evicted.
///
/// Limitations: lease renewals and node status updates are one signal. The pod garbage collector and the queue of nodes
/// to taint advance only at each check of node health; the real queue advances every 100ms. Automatic remediation acts
/// only on nodes that are really down, and a deleted node never registers again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LifecycleSettings {
    /// The time between checks of node health. Default: 5s. Upstream: Kubernetes `--node-monitor-period`.
    pub monitor_period: SimDuration,
    /// The time without a heartbeat after which a node is marked unreachable. Default: 40s. Kubernetes has 50s since
    /// 1.32, which `gameday import` writes for a cluster with Node objects. Upstream: Kubernetes `--node-monitor-grace-period`.
    pub monitor_grace_period: SimDuration,
    /// The time after which a new node that has never sent a heartbeat is marked unreachable. Default: 60s.
    /// Upstream: Kubernetes `--node-startup-grace-period`.
    pub startup_grace_period: SimDuration,
    /// The rate at which failed nodes are tainted for eviction, per zone. Default: 0.1/s.
    /// Upstream: Kubernetes `--node-eviction-rate`.
    pub eviction_rate: Rate,
    /// The eviction rate of a large zone in partial disruption. In a small zone, evictions stop instead.
    /// Default: 0.01/s. Upstream: Kubernetes `--secondary-node-eviction-rate`.
    pub secondary_eviction_rate: Rate,
    /// The number of nodes above which a zone counts as large. Default: 50.
    /// Upstream: Kubernetes `--large-cluster-size-threshold`.
    pub large_cluster_threshold: u32,
    /// The percentage of unready nodes at which a zone is in partial disruption, provided that more than two are
    /// unready. Default: 55%. Upstream: Kubernetes `--unhealthy-zone-threshold`.
    pub unhealthy_zone_threshold: Ratio,
    /// The time that pods stay on a tainted node before they are evicted, unless they have their own toleration for
    /// `node.kubernetes.io/unreachable`. Default: 300s.
    /// Upstream: Kubernetes `tolerationSeconds`.
    pub toleration: SimDuration,
    /// Automatic remediation: a node that is down is tainted out-of-service this long after it is marked unreachable.
    /// Its pods are then force-deleted, and its volumes detached. Default: never. Upstream: the Kubernetes taint
    /// `node.kubernetes.io/out-of-service`, as set by a node remediation operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub out_of_service_after: Option<SimDuration>,
    /// Automatic deletion of a node that is down, as when a cloud provider terminates the instance. The Node object is
    /// deleted this long after the node is marked unreachable. The node and its pods are permanently removed 40s to 60s
    /// later. Default: never. Upstream: the Kubernetes cloud node lifecycle controller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete_after: Option<SimDuration>,
}

impl Default for LifecycleSettings {
    fn default() -> LifecycleSettings {
        LifecycleSettings {
            monitor_period: SimDuration::from_secs(5),
            monitor_grace_period: SimDuration::from_secs(40),
            startup_grace_period: SimDuration::from_secs(60),
            eviction_rate: Rate::per_second(0.1),
            secondary_eviction_rate: Rate::per_second(0.01),
            large_cluster_threshold: 50,
            unhealthy_zone_threshold: Ratio::new(0.55),
            toleration: SimDuration::from_secs(300),
            out_of_service_after: None,
            delete_after: None,
        }
    }
}

impl LifecycleSettings {
    /// Returns an error if the settings are invalid.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.monitor_period == SimDuration::ZERO, "monitor_period", "must be greater than 0s");
        refuse!(
            self.monitor_grace_period < self.monitor_period,
            "monitor_grace_period",
            "{} is too short; must be at least `monitor_period` ({})",
            self.monitor_grace_period,
            self.monitor_period
        );
        refuse!(self.unhealthy_zone_threshold > Ratio::ONE, "unhealthy_zone_threshold", "must be at most 100%");
        refuse!(
            self.out_of_service_after.zip(self.delete_after).is_some_and(|(taint, delete)| taint > delete),
            "out_of_service_after",
            "must be at most `delete_after`, because a deleted node cannot be tainted"
        );
        Ok(())
    }
}

/// A node as the API server knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// The node's ID.
    pub node: NodeId,
    /// The node's zone.
    pub zone: ZoneId,
    /// When the node was registered.
    pub created: Time,
    /// The time of the kubelet's last lease renewal, and whether it reported the node ready. `None` before the first
    /// renewal.
    pub heartbeat: Option<(Time, bool)>,
}

/// An action of the node lifecycle controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The node has stopped sending heartbeats. Its pods count as unready, and no pods are scheduled on it.
    Unreachable { node: NodeId },
    /// The node reports that it is not ready, which has the same effect as `Unreachable`.
    NotReady { node: NodeId },
    /// The node is ready, so the readiness of its pods depends only on the pods themselves.
    Ready { node: NodeId },
    /// The node is tainted: its pods will be evicted unless it recovers.
    Taint { node: NodeId },
    /// The taint is removed, which cancels the eviction.
    Untaint { node: NodeId },
    /// The toleration has expired, so the pods are deleted and replaced elsewhere. On an unreachable node they stay
    /// terminating until it is reachable again.
    Evict { node: NodeId },
    /// A zone has changed state.
    Zone { zone: ZoneId, state: ZoneState },
}

/// A node's condition, as the controller sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The node has sent no heartbeat yet, but is within its startup grace period.
    New,
    /// The node reports that it is ready.
    Ready,
    /// The node reports that it is not ready.
    NotReady,
    /// The node's heartbeat is overdue.
    Unknown,
}

#[derive(Clone, Debug)]
struct Node {
    zone: ZoneId,
    condition: Condition,
    /// When the controller last observed a new heartbeat.
    last_seen: Time,
    heartbeat: Option<Time>,
    taint: Taint,
    /// Whether the node was listed in the current check.
    present: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Taint {
    None,
    Queued,
    Since(Time),
    Evicted,
}

/// The node lifecycle controller.
#[derive(Clone, Debug)]
pub struct Lifecycle {
    settings: LifecycleSettings,
    nodes: BTreeMap<NodeId, Node>,
    zones: BTreeMap<ZoneId, Zone>,
}

impl Lifecycle {
    /// A controller that has not seen any node.
    pub fn new(settings: LifecycleSettings) -> Lifecycle {
        Lifecycle { settings, nodes: BTreeMap::new(), zones: BTreeMap::new() }
    }

    /// Returns the condition of a node, or `None` if the controller has not seen it.
    pub fn condition(&self, node: NodeId) -> Option<Condition> {
        self.nodes.get(&node).map(|node| node.condition)
    }

    /// Restarts the grace period of every node. Heartbeats missed while the controller was partitioned do not count.
    pub fn reset_grace_periods(&mut self, now: Time) {
        self.nodes.values_mut().for_each(|node| node.last_seen = now);
    }

    /// Checks all nodes, and appends the resulting actions to `effects`.
    pub fn monitor(&mut self, now: Time, nodes: &[NodeView], effects: &mut Vec<Effect>) {
        sim_core::work::count(nodes.len() as u64);
        for zone in self.zones.values_mut() {
            zone.counts = NodeCounts::default();
        }
        for view in nodes {
            self.check_node(now, view, effects);
        }
        self.forget_absent();
        self.handle_disruption(now, effects);
        self.taint_and_evict(now, effects);
    }

    fn check_node(&mut self, now: Time, view: &NodeView, effects: &mut Vec<Effect>) {
        let node = self.nodes.entry(view.node).or_insert_with(|| Node {
            zone: view.zone,
            condition: Condition::New,
            last_seen: view.created,
            heartbeat: None,
            taint: Taint::None,
            present: true,
        });
        node.present = true;
        let zone = self.zones.entry(node.zone).or_insert_with(|| Zone::new(self.settings.eviction_rate));
        let observed = node.observe_heartbeat(now, view, effects);
        let grace = match node.condition {
            Condition::New => self.settings.startup_grace_period,
            _ => self.settings.monitor_grace_period,
        };
        if now > node.last_seen + grace && node.condition != Condition::Unknown {
            node.condition = Condition::Unknown;
            effects.push(Effect::Unreachable { node: view.node });
        }
        zone.counts.count(node.condition == Condition::Ready);
        match observed {
            Condition::Ready => node.cancel_eviction(view.node, zone, effects),
            Condition::New if node.condition == Condition::New => {}
            _ if node.taint == Taint::None => {
                node.taint = Taint::Queued;
                zone.enqueue(view.node);
            }
            _ => {}
        }
    }

    fn forget_absent(&mut self) {
        let zones = &mut self.zones;
        self.nodes.retain(|&id, node| {
            if !node.present
                && let Some(zone) = zones.get_mut(&node.zone)
            {
                zone.dequeue(id);
            }
            std::mem::take(&mut node.present)
        });
        zones.retain(|_, zone| zone.counts.size() > 0);
    }

    fn handle_disruption(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let all_disrupted =
            self.zones.values().all(|zone| zone.counts.state(&self.settings) == ZoneState::FullDisruption);
        let all_were_disrupted = self.zones.values().all(|zone| zone.state == ZoneState::FullDisruption);
        if all_disrupted && all_were_disrupted {
            return;
        }
        if all_disrupted {
            for (&id, node) in &mut self.nodes {
                let zone = self.zones.get_mut(&node.zone).expect("a node's zone is known");
                node.cancel_eviction(id, zone, effects);
            }
        } else if all_were_disrupted {
            // Every zone was down until now, which suggests that the controller was partitioned. Restart the grace
            // periods, so that the missed heartbeats do not count.
            self.reset_grace_periods(now);
        }
        for (&id, zone) in &mut self.zones {
            let state = zone.counts.state(&self.settings);
            let rate = if all_disrupted { Rate::default() } else { zone.counts.eviction_rate(state, &self.settings) };
            if all_disrupted || all_were_disrupted || zone.state != state {
                zone.set_rate(now, rate);
            }
            if zone.state != state {
                zone.state = state;
                effects.push(Effect::Zone { zone: id, state });
            }
        }
    }

    fn taint_and_evict(&mut self, now: Time, effects: &mut Vec<Effect>) {
        for zone in self.zones.values_mut() {
            while let Some(id) = zone.next(now) {
                let node = self.nodes.get_mut(&id).expect("removed nodes are not queued");
                node.taint = Taint::Since(now);
                effects.push(Effect::Taint { node: id });
            }
        }
        for (&id, node) in &mut self.nodes {
            if let Taint::Since(since) = node.taint
                && now >= since + self.settings.toleration
            {
                node.taint = Taint::Evicted;
                effects.push(Effect::Evict { node: id });
            }
        }
    }
}

impl Node {
    /// Records a new heartbeat, if any, and returns the node's condition. It does not check whether the heartbeat is
    /// overdue.
    fn observe_heartbeat(&mut self, now: Time, view: &NodeView, effects: &mut Vec<Effect>) -> Condition {
        let Some((at, ready)) = view.heartbeat else { return self.condition };
        if self.heartbeat.is_none_or(|last| last < at) {
            self.heartbeat = Some(at);
            self.last_seen = now;
            let node = view.node;
            let (condition, effect) = match ready {
                true => (Condition::Ready, Effect::Ready { node }),
                false => (Condition::NotReady, Effect::NotReady { node }),
            };
            if self.condition != condition {
                self.condition = condition;
                effects.push(effect);
            }
        }
        self.condition
    }

    /// Removes the node's taint, or takes it out of the taint queue.
    fn cancel_eviction(&mut self, id: NodeId, zone: &mut Zone, effects: &mut Vec<Effect>) {
        match std::mem::replace(&mut self.taint, Taint::None) {
            Taint::None => {}
            Taint::Queued => zone.dequeue(id),
            Taint::Since(_) | Taint::Evicted => effects.push(Effect::Untaint { node: id }),
        }
    }
}
