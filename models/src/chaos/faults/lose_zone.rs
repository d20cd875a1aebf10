//! Zone outage, as in Chaos Gorilla: all nodes in a random zone of the target fail.
//!
//! No new nodes are available there until the fault ends.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, NodeLoss, Properties, Settings};
use crate::world::World;

/// Zone outage: all nodes in a zone fail. One zone fails unless the target gives a count or percentage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseZone {}

impl Settings for LoseZone {
    fn hits(&self) -> Hits {
        Hits::Zones
    }

    fn properties(&self) -> Properties {
        Properties { node_loss: Some(NodeLoss::Temporary), ..Properties::causing(&[Impact::Outage]) }
    }
}

impl Disrupt for LoseZone {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.close_places(injection);
        world.lose_nodes(cx, injection);
    }
}
