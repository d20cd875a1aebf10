//! Node drain, as with `kubectl drain`: nodes are cordoned and their pods evicted, subject to PodDisruptionBudgets.
//!
//! When the fault ends, the nodes are uncordoned, unless another drain holds them or they are being removed.

use gameday_algorithms::self_healing::Cause;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// Node drain: cordons the target nodes and evicts their pods, subject to PodDisruptionBudgets.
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
