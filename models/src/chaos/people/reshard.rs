//! Shards that were empty take their part of the data: a database grows while it is in use.
//!
//! What moves lives where it lived until its copy is whole. How much moves, and how fast, is up to the database.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Injection, Named, Settings};
use crate::ids::ComponentId;
use crate::world::World;

/// The database, by its name; written `Reshard("accounts")`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Reshard(pub String);

#[derive(Clone)]
struct Growth(ComponentId);

impl Settings for Reshard {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Divided(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("data that have moved stay where they are; leave this out")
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
        Box::new(Growth(names.component(&self.0)))
    }
}

impl Disrupt for Growth {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, _: &mut Injection) {
        world.ask_component(cx, self.0, |component, env| component.reshard(env));
    }
}
