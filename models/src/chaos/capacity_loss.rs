//! Machines are gone, and none can be had in their place: the provider has run out of them.
//!
//! The target says whose machines, and how many of them go ("30%" of a zone, say). Until it is over, no
//! machine can be had in all of those places, or of that pool: neither for pods that wait nor by the
//! cluster autoscaler, whose orders come to nothing. (AWS FIS calls this insufficient capacity.)

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// Loses its victims, and closes where they were.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CapacityLoss {}

impl Settings for CapacityLoss {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }
}

impl Disrupt for CapacityLoss {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.close_places(injection);
        world.lose_nodes(cx, injection);
    }
}
