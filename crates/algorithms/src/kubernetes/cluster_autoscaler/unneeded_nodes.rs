//! Tracks how long each node has been unneeded, and finds those that are due for removal.
//!
//! Source: `core/scaledown/unneeded/nodes.go`.

use std::collections::BTreeMap;

use sim_core::Time;

use super::settings::ClusterAutoscalerSettings;
use super::state_and_actions::{NodeView, PoolId};
use crate::place::NodeId;

/// The node counts that determine how many more nodes can be removed from a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolSize {
    /// The number of nodes, including those that are starting or being removed.
    pub size: u32,
    /// The number of nodes being removed.
    pub deletions: u32,
    /// The minimum number of nodes.
    pub min: u32,
}

/// Nodes that may be removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Removable {
    /// The nodes that have no pods to reschedule.
    pub empty: Vec<NodeId>,
    /// The nodes that must be drained first.
    pub drain: Vec<NodeId>,
}

/// The unneeded nodes, and the time at which each became unneeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unneeded {
    nodes: BTreeMap<NodeId, (Time, bool)>,
}

impl Unneeded {
    /// Replaces the set of unneeded nodes. Each item of `nodes` is a pair: (node, whether it needs draining). Nodes
    /// that were already unneeded keep their start time.
    pub fn update(&mut self, now: Time, nodes: impl IntoIterator<Item = (NodeId, bool)>) {
        let before = std::mem::take(&mut self.nodes);
        let since = |node| before.get(&node).map_or(now, |&(since, _)| since);
        self.nodes = nodes.into_iter().map(|(node, drains)| (node, (since(node), drains))).collect();
    }

    /// Returns the time at which the node became unneeded, or `None` if it is needed.
    pub fn since(&self, node: NodeId) -> Option<Time> {
        self.nodes.get(&node).map(|&(since, _)| since)
    }

    /// Returns all unneeded nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.keys().copied()
    }

    /// Returns the nodes that have been unneeded for long enough and whose pools may shrink, empty nodes first. `nodes`
    /// must be sorted by ID. For each returned node, the size of its pool in `pools` is reduced by one.
    pub fn removable_at(
        &self,
        now: Time,
        settings: &ClusterAutoscalerSettings,
        nodes: &[NodeView],
        pools: &mut BTreeMap<PoolId, PoolSize>,
    ) -> Removable {
        let mut removable = Removable::default();
        for drained in [false, true] {
            for (&node, &(since, _)) in self.nodes.iter().filter(|(_, (_, drains))| *drains == drained) {
                let Some(view) = nodes.iter().find(|view| view.node == node) else { continue };
                if try_reserve_removal(now, since, settings, view, pools) {
                    if drained { &mut removable.drain } else { &mut removable.empty }.push(node);
                }
            }
        }
        removable
    }
}

fn try_reserve_removal(
    now: Time,
    since: Time,
    settings: &ClusterAutoscalerSettings,
    node: &NodeView,
    pools: &mut BTreeMap<PoolId, PoolSize>,
) -> bool {
    let wait = if node.ready { settings.scale_down_unneeded_time } else { settings.scale_down_unready_time };
    let Some(pool) = pools.get_mut(&node.pool) else { return false };
    let removable =
        !node.scale_down_disabled && since + wait < now && pool.size.saturating_sub(pool.deletions) > pool.min;
    if removable {
        pool.size -= 1;
    }
    removable
}
