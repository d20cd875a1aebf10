//! Operator action that restores a database from a backup.
//!
//! The data is unavailable during the restore, and writes made after the backup are lost. The database chooses the
//! backup and the duration. It uses the latest backup from before the data loss or, if no data was lost, from before
//! the last release that changed the schema.

use gameday_algorithms::ids::ComponentId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Impact, Injection, Named, Properties, Settings};
use crate::world::World;

/// Restores the named database from a backup, as in `Restore("accounts")`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Restore(pub String);

#[derive(Clone)]
struct RestoreComponent(ComponentId);

impl Settings for Restore {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Restored(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("a restore cannot be reverted; remove this field")
    }

    fn properties(&self) -> Properties {
        Properties { is_response: true, ..Properties::causing(&[Impact::Other]) }
    }
}

impl Act for Restore {
    fn words(&self) -> Option<String> {
        Some(self.0.clone())
    }

    fn is_command(&self) -> bool {
        false
    }
}

impl Build<dyn Disrupt> for Restore {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(RestoreComponent(names.component(&self.0)))
    }
}

impl Disrupt for RestoreComponent {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, _: &mut Injection) {
        world.with_component(cx, self.0, |component, env| component.restore(env));
    }
}
