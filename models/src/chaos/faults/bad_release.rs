//! Deployment as a fault: starts a release, typically a bad one, during the run.
//!
//! The release's rollout strategy decides whether a problem is detected and whether the release is rolled back.

use gameday_algorithms::ids::ReleaseId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Build, BuildContext, Disrupt, Hits, Injection, Named, Properties, Settings};
use crate::world::World;

/// Starts a release, named by its service and version, as in `Deploy("shop v2")`.
///
/// With `Every`, `Random` or `BusinessHours`, each injection deploys a new copy of that version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Deploy(pub String);

/// The runtime form of the `Deploy` fault, with the release name resolved to its id.
#[derive(Clone)]
struct StartRelease(ReleaseId);

impl Settings for Deploy {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Release(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some(
            "a release is promoted or rolled back by its rollout strategy; remove this field, and undo the release \
             with an action, as `gameday new rates` does",
        )
    }

    fn properties(&self) -> Properties {
        // The impacts are those of the version that is released.
        Properties { is_response: true, ..Properties::causing(&[]) }
    }
}

impl Build<dyn Disrupt> for Deploy {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(StartRelease(names.release(&self.0)))
    }
}

impl Disrupt for StartRelease {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.release_by(cx, injection.fault(), self.0);
    }
}
