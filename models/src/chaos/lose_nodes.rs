//! Machines lose power or network: silence. Healed, they boot again.
//!
//! Where it takes all machines of a place, none can be had there until it is over: that is a zone's or
//! a region's loss. A machine that two injections took is back when both are over.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// Loses its victims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseNodes {}

impl Settings for LoseNodes {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }
}

impl Disrupt for LoseNodes {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if injection.target().is_place() {
            world.close_places(injection);
        }
        world.lose_nodes(cx, injection);
    }
}
