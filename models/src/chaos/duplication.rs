//! Requests arrive twice and are executed twice: an at-least-once transport, a proxy that tries again.
//!
//! The caller takes the first answer and ignores the second. What costs is the second execution, with
//! all calls further down. Answers that arrive twice cost nothing and are left out.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use super::links::Disturbance;
use super::{Disrupt, Hits, Injection, Settings, check_share};
use crate::world::World;

/// This share of requests arrives twice; written `Duplication("10%")`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Duplication(pub Ratio);

impl Settings for Duplication {
    fn validate(&self) -> Result<(), SettingsError> {
        check_share("", self.0)
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Messages
    }
}

impl Disrupt for Duplication {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, false, Disturbance::Duplication(self.0.fraction()));
    }
}
