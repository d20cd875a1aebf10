//! Region outage, as in Chaos Kong: all nodes in a random region of the target fail.
//!
//! No new nodes are available there until the fault ends. The region's clients keep sending requests, to other regions.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, NodeLoss, Properties, Settings};
use crate::world::World;

/// Region outage: all nodes in a region fail. One region fails unless the target gives a count or percentage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseRegion {}

impl Settings for LoseRegion {
    fn hits(&self) -> Hits {
        Hits::Regions
    }

    fn properties(&self) -> Properties {
        Properties { node_loss: Some(NodeLoss::Temporary), ..Properties::causing(&[Impact::Outage]) }
    }
}

impl Disrupt for LoseRegion {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.close_places(injection);
        world.lose_nodes(cx, injection);
    }
}
