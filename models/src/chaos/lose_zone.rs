//! A zone goes dark, drawn from those of the target, as Chaos Gorilla does it: all its machines fall
//! silent, and none can be had there until it is over.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::council::MemberFault;
use crate::raft::Loss;
use crate::world::World;

/// Loses whole zones: one, unless the target says how many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseZone {}

impl Settings for LoseZone {
    fn hits(&self) -> Hits {
        Hits::Zones
    }
}

impl Disrupt for LoseZone {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.close_places(injection);
        world.lose_nodes(cx, injection);
        world.trouble_members(cx, injection.id(), &injection.members, MemberFault::Silence(Loss::Power));
    }
}
