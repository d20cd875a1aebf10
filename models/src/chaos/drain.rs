//! Nodes are cordoned and emptied, as `kubectl drain` does it and as budgets allow. Healed, they take
//! pods again, unless another drain holds them or they are to go.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::kubernetes::incident::Cause;
use crate::world::World;

/// Drains its victims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Drain {}

impl Settings for Drain {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }
}

impl Disrupt for Drain {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &node in injection.nodes() {
            world.cluster.node(node).cordons.push(injection.id());
            world.drain(cx, node, Cause::Drained);
        }
    }

    fn revert(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &Injection) {
        for &node in injection.nodes() {
            let cordons = &mut world.cluster.node(node).cordons;
            cordons.retain(|other| *other != injection.id());
            if cordons.is_empty() {
                world.uncordon(cx, node);
            }
        }
    }
}
