//! Request duplication: requests are delivered and executed twice, as with an at-least-once transport or a retrying
//! proxy.
//!
//! The caller uses the first response and ignores the second. The cost is the second execution and its downstream
//! calls.
//!
//! Not modelled: duplicate responses, which cost nothing.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError};

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{
    Disrupt, Hits, Impact, Injection, Prerequisite, Properties, ReplicationReach, Settings, check_share,
};
use crate::world::World;

/// Request duplication: this percentage of requests is delivered twice, as in `Duplication("10%")`.
///
/// Limitations: responses are not duplicated.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Duplication(pub Ratio);

impl Settings for Duplication {
    fn validate(&self) -> Result<(), SettingsError> {
        check_share("", self.0)
    }

    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn properties(&self) -> Properties {
        Properties {
            needs: Some(Prerequisite::Requests),
            reaches: ReplicationReach::Everything,
            ..Properties::causing(&[Impact::Other])
        }
    }
}

impl Disrupt for Duplication {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, false, Disturbance::Duplication(self.0.fraction()));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(0.0..=self.0.fraction())
    }

    fn set_strength(&mut self, strength: f64) {
        self.0 = Ratio::new(strength);
    }
}
