//! Capacity loss: nodes fail and the provider has no replacements. AWS FIS calls this insufficient capacity.
//!
//! The target selects the nodes that fail, for example 30% of a zone. Until the fault ends, no new node is available in
//! any of the target's zones or in its pool, either for pending pods or for the cluster autoscaler.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, NodeLoss, Properties, Settings};
use crate::world::World;

/// Capacity loss: the target nodes fail, and no replacements are available in their zones or pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CapacityLoss {}

impl Settings for CapacityLoss {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn properties(&self) -> Properties {
        Properties { node_loss: Some(NodeLoss::Temporary), ..Properties::causing(&[Impact::Outage]) }
    }
}

impl Disrupt for CapacityLoss {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.close_places(injection);
        world.lose_nodes(cx, injection);
    }
}
