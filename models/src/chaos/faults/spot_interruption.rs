//! Spot interruption: the provider reclaims nodes. They are drained during the notice period, then removed permanently.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, NodeLoss, Properties, Replaced, Settings};
use crate::world::World;

/// Spot interruption: reclaims the target nodes after this notice period, as in `Reclaim("2min")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Reclaim(pub SimDuration);

impl Settings for Reclaim {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("reclaimed nodes are removed permanently; remove this field")
    }

    fn replaced(&self) -> Replaced {
        Replaced::Nodes
    }

    fn properties(&self) -> Properties {
        Properties {
            node_loss: Some(NodeLoss::Permanent),
            evicts_pods: true,
            qualifier: Some(format!("after {}", self.0)),
            ..Properties::causing(&[Impact::Outage])
        }
    }
}

impl Disrupt for Reclaim {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &node in injection.nodes() {
            world.reclaim(cx, node, self.0);
        }
    }
}
