//! Operator action for online resharding: a database's empty shards take over their part of the data.
//!
//! Data is served from its old shard until it is fully copied. The database's settings decide how much moves and how
//! fast.

use gameday_algorithms::ids::ComponentId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Impact, Injection, Named, Properties, Settings};
use crate::world::World;

/// Reshards the named database, as in `Reshard("accounts")`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Reshard(pub String);

#[derive(Clone)]
struct ReshardComponent(ComponentId);

impl Settings for Reshard {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Divided(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("resharding cannot be reverted; remove this field")
    }

    fn properties(&self) -> Properties {
        Properties { is_response: true, ..Properties::causing(&[Impact::Other]) }
    }
}

impl Act for Reshard {
    fn words(&self) -> Option<String> {
        Some(self.0.clone())
    }

    fn is_command(&self) -> bool {
        false
    }
}

impl Build<dyn Disrupt> for Reshard {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(ReshardComponent(names.component(&self.0)))
    }
}

impl Disrupt for ReshardComponent {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, _: &mut Injection) {
        world.with_component(cx, self.0, |component, env| component.reshard(env));
    }
}
