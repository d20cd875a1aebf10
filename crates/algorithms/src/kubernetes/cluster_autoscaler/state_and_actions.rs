//! The input (cluster state) and output (actions) of the cluster autoscaler.

use sim_core::Time;

use crate::kubernetes::schedule::{Cluster, NodeSpec, Unplaced};
use crate::place::NodeId;

/// A pool's index, in the order in which the pools were given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolId(pub u32);

impl PoolId {
    /// Returns the ID as an index into per-pool vectors.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// A node pool: identical nodes that the autoscaler can add and remove.
#[derive(Clone, Debug, PartialEq)]
pub struct Pool {
    /// The template for new nodes. Its hostname label is replaced.
    pub template: NodeSpec,
    /// The minimum number of nodes.
    pub min: u32,
    /// The maximum number of nodes.
    pub max: u32,
    /// The price per node-hour, in any currency.
    pub price: f64,
}

/// A node of a pool that has joined the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// The node.
    pub node: NodeId,
    /// The node pool that the node belongs to.
    pub pool: PoolId,
    /// Whether the node reports that it is ready.
    pub ready: bool,
    /// Whether the node is marked as exempt from scale-down.
    pub scale_down_disabled: bool,
    /// The time at which the node's removal began, if it is being removed.
    pub deleting: Option<Time>,
}

/// A node that has been requested but has not joined the cluster yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Starting {
    /// The node pool that the node will join.
    pub pool: PoolId,
    /// The time at which the node was requested.
    pub since: Time,
}

/// The snapshot of the cluster's state that the autoscaler uses for one scan.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// Nodes and pods, as the scheduler knows them.
    pub cluster: &'a Cluster,
    /// The nodes of all pools that have joined.
    pub nodes: &'a [NodeView],
    /// The nodes that have been requested but have not joined yet.
    pub starting: &'a [Starting],
    /// Pods for which the scheduler found no node.
    pub pending: &'a [Unplaced],
}

impl View<'_> {
    /// The number of nodes in a pool, including starting nodes.
    pub(super) fn size(&self, pool: PoolId) -> u32 {
        let joined = self.nodes.iter().filter(|node| node.pool == pool).count();
        let starting = self.starting.iter().filter(|starting| starting.pool == pool).count();
        (joined + starting) as u32
    }
}

/// A node's topology labels, such as its zone, as name-value pairs.
pub(crate) type PlaceLabels<'a> = &'a [(String, String)];

/// Zone information for node pools that span several zones. For pods with volumes, such a pool acts as one node group
/// per zone.
#[derive(Debug, Default)]
pub struct Zones<'a> {
    /// The zones in which each pool can grow.
    pub open: Vec<(PoolId, PlaceLabels<'a>)>,
    /// The zone labels of each node in [`View::starting`]. They are empty for a node that was not requested in a
    /// specific zone.
    pub starting: Vec<PlaceLabels<'a>>,
}

impl Pool {
    /// Returns the pool's node template with the labels of `zone` added.
    pub(super) fn template_in(&self, zone: PlaceLabels<'_>) -> NodeSpec {
        let mut template = self.template.clone();
        template.labels.extend(zone.iter().cloned());
        template
    }
}

/// An action that the cluster autoscaler asks its caller to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Provision more nodes.
    Add { pool: PoolId, count: u32 },
    /// Drain a node, then delete it.
    Remove { node: NodeId },
    /// Stop waiting for the oldest starting nodes, whose provisioning has timed out.
    GiveUp { pool: PoolId, count: u32 },
}
