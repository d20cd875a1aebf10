//! A component loses what it holds: a cache is cold, a queue is empty, and fills again by itself. The tables of a database are dropped: every
//! copy follows at once, and only a backup brings them back.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Build, BuildContext, Disrupt, Hits, Injection, Named, Settings};
use crate::ids::ComponentId;
use crate::world::World;

/// Empties a component; written `Flush("pages")`, by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Flush(pub String);

/// A component that is emptied.
#[derive(Clone)]
struct Empty(ComponentId);

impl Settings for Flush {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Emptied(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("what is lost is lost at once, and comes back by use or from a backup; leave this out")
    }
}

impl Build<dyn Disrupt> for Flush {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(Empty(names.component(&self.0)))
    }
}

impl Disrupt for Empty {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, _: &mut Injection) {
        world.ask_component(cx, self.0, |component, env| component.flush(env));
    }
}
