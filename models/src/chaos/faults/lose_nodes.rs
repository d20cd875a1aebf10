//! Node failure: nodes lose power or network and stop responding. They reboot when the fault ends.
//!
//! If the target is a whole zone or region, no new nodes are available there until the fault ends, and the Raft
//! members and remote components there fail too. If it is a component, its servers fail. A node affected by several
//! injections returns when all of them have ended.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, NodeLoss, Properties, Settings};
use crate::world::World;

/// Node failure: the target nodes stop responding, and reboot when the fault ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseNodes {}

impl Settings for LoseNodes {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties { node_loss: Some(NodeLoss::Temporary), is_silent: true, ..Properties::causing(&[Impact::Outage]) }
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
