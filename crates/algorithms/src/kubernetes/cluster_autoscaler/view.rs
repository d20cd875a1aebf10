//! The input (cluster state) and output (actions) of the cluster autoscaler.

use sim_core::Time;

use crate::kubernetes::schedule::{Cluster, NodeSpec, Unplaced};
use crate::place::NodeId;

/// A pool's index, in the order in which the pools were given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolId(pub u32);

impl PoolId {
    /// The index into vectors kept beside the pools.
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
    /// Its pool.
    pub pool: PoolId,
    /// Whether the node reports that it is ready.
    pub ready: bool,
    /// Whether it is marked as not to be removed.
    pub scale_down_disabled: bool,
    /// The time at which the node's removal began, if it is being removed.
    pub deleting: Option<Time>,
}

/// A node that has been requested but has not joined the cluster yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Starting {
    /// Its pool.
    pub pool: PoolId,
    /// The time at which the node was requested.
    pub since: Time,
}

/// The cluster as the autoscaler finds it.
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

/// The labels that say where a node is.
pub(crate) type PlaceLabels<'a> = &'a [(String, String)];

/// The zones of pools that span several. For pods with volumes, such a pool acts as one node group per zone.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Zones<'a> {
    /// The zones in which each pool can grow.
    pub open: Vec<(PoolId, PlaceLabels<'a>)>,
    /// The zone of each node of [`View::starting`]; empty if it was not requested for one.
    pub starting: Vec<PlaceLabels<'a>>,
}

impl Pool {
    /// What a new node looks like in the zone with these labels.
    pub(super) fn template_in(&self, zone: PlaceLabels<'_>) -> NodeSpec {
        let mut template = self.template.clone();
        template.labels.extend(zone.iter().cloned());
        template
    }
}

/// What the autoscaler wants done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are ids and node counts")]
pub enum Action {
    /// Provision more nodes.
    Add { pool: PoolId, count: u32 },
    /// Drain a node, then delete it.
    Remove { node: NodeId },
    /// Stop waiting for the oldest starting nodes, whose provisioning has timed out.
    GiveUp { pool: PoolId, count: u32 },
}
