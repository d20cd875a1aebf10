//! Messages get lost: the transport sends them again after 200 ms and more, twice as long each time.
//!
//! As on any route of the network, what callers see of loss is time; only after many minutes does the
//! transport give up.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use super::links::Disturbance;
use super::{Disrupt, Hits, Injection, Settings, check_share};
use crate::world::World;

/// How many are lost.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Loss {
    /// The share of transmissions that are lost.
    pub share: Ratio,
    /// Whether on the way back too. Default false.
    #[serde(default)]
    pub both_ways: bool,
}

impl Settings for Loss {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.share {
            Ratio::ONE => Err(SettingsError::at(
                "share",
                format_args!("all messages are lost in a Partition, which heals as one does"),
            )),
            share => check_share("share", share),
        }
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Messages
    }
}

impl Disrupt for Loss {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, self.both_ways, Disturbance::Loss(self.share.fraction()));
    }
}
