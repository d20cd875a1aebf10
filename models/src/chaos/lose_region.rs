//! A region goes dark, drawn from those of the target, as Chaos Kong does it: all machines of all its zones
//! fall silent, and none can be had there until it is over. Its customers stay, and ask elsewhere.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::council::MemberFault;
use crate::raft::Loss;
use crate::world::World;

/// Loses whole regions: one, unless the target says how many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseRegion {}

impl Settings for LoseRegion {
    fn hits(&self) -> Hits {
        Hits::Regions
    }
}

impl Disrupt for LoseRegion {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.close_places(injection);
        world.lose_nodes(cx, injection);
        world.trouble_members(cx, injection.id(), &injection.members, MemberFault::Silence(Loss::Power));
    }
}
