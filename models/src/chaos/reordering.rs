//! A share of messages is held back for a while, so that those sent later overtake them.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, SimDuration, forward_check};

use super::links::Disturbance;
use super::{Disrupt, Hits, Injection, Settings, check_share};
use crate::support::refuse::refuse;
use crate::world::World;

/// How many are held back, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reordering {
    /// The share that is held back.
    pub share: Ratio,
    /// For how long.
    pub gap: SimDuration,
    /// Whether on the way back too. Default false.
    #[serde(default)]
    pub both_ways: bool,
}

impl Settings for Reordering {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.gap == SimDuration::ZERO, "gap", "what is held back for no time is not overtaken");
        check_share("share", self.share)
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Messages
    }
}

impl Disrupt for Reordering {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        let disturbance = Disturbance::Reordering { share: self.share.fraction(), gap: self.gap };
        world.chaos.disturb(injection, self.both_ways, disturbance);
    }
}
