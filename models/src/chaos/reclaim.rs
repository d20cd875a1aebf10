//! The provider takes nodes back, as it does with spot nodes: after a notice, in which they are drained,
//! they are gone for good.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Replaced, Settings};
use crate::world::World;

/// Takes its victims back after this notice; written `Reclaim("2min")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Reclaim(pub SimDuration);

impl Settings for Reclaim {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("nodes that are taken back are gone for good; remove this")
    }

    fn replaced(&self) -> Replaced {
        Replaced::Nodes
    }
}

impl Disrupt for Reclaim {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &node in injection.nodes() {
            world.reclaim(cx, node, self.0);
        }
    }
}
