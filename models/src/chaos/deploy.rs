//! A bad deploy: somebody releases a version in the middle of it all.
//!
//! What follows is the release's own: its strategy finds out or does not, and goes back or does not.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Build, BuildContext, Disrupt, Hits, Injection, Named, Settings};
use crate::ids::ReleaseId;
use crate::world::World;

/// A release begins; written `Deploy("shop v2")`, by the service and its version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Deploy(pub String);

/// A release that begins.
#[derive(Clone)]
struct Begin(ReleaseId);

impl Settings for Deploy {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Release(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("a release goes its own way, and back if its strategy says so; leave this out")
    }
}

impl Build<dyn Disrupt> for Deploy {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(Begin(names.release(&self.0)))
    }
}

impl Disrupt for Begin {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, _: &mut Injection) {
        world.release(cx, self.0);
    }
}
