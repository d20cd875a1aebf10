//! A share of the answers of some pods are errors, after all the work for them.
//!
//! It comes on top of what these pods fail by themselves: of 10 % and 10 % become 19 %. Probes that ask an
//! endpoint fail as well, and take such pods out.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use super::{Disrupt, Hits, Injection, Settings, check_share};
use crate::service::Effect;
use crate::world::World;

/// This share of answers are errors; written `Errors("20%")`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Errors(pub Ratio);

impl Settings for Errors {
    fn validate(&self) -> Result<(), SettingsError> {
        check_share("", self.0)
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Pods
    }
}

impl Disrupt for Errors {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Errors(self.0.fraction()));
    }
}
