//! Flush: a component loses its contents.
//!
//! A cache goes cold and a queue is emptied; both refill with use. A database's tables are dropped on all its replicas
//! at once, and only a restore from backup recovers them.

use gameday_algorithms::ids::ComponentId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Build, BuildContext, Disrupt, Hits, Injection, Named, Settings};
use crate::world::World;

/// Empties the named component, as in `Flush("pages")`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Flush(pub String);

/// The runtime form of the `Flush` fault, with the component name resolved to its id.
#[derive(Clone)]
struct FlushComponent(ComponentId);

impl Settings for Flush {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Emptied(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("a flush is instantaneous and data returns only with use or from a backup; remove this field")
    }
}

impl Build<dyn Disrupt> for Flush {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(FlushComponent(names.component(&self.0)))
    }
}

impl Disrupt for FlushComponent {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, _: &mut Injection) {
        world.with_component(cx, self.0, |component, env| component.flush(env));
    }
}
