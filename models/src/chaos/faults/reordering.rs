//! Message reordering: a percentage of messages is delayed, so that later ones overtake them.

use std::ops::RangeInclusive;

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, SimDuration};

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, ReplicationReach, Settings, check_share};
use crate::world::World;

/// Message reordering: delays a percentage of messages, so that later ones overtake them.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reordering {
    /// Percentage of messages that are delayed.
    pub share: Ratio,
    /// Delay added to each affected message.
    pub gap: SimDuration,
    /// Whether the reverse direction is also affected. Default: false.
    #[serde(default)]
    pub both_ways: bool,
}

impl Settings for Reordering {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.gap == SimDuration::ZERO, "gap", "must be longer than 0s");
        check_share("share", self.share)
    }

    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties { reaches: ReplicationReach::Data, ..Properties::causing(&[Impact::Delay(self.gap.as_secs_f64())]) }
    }
}

impl Disrupt for Reordering {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let disturbance = Disturbance::Reordering { share: self.share.fraction(), gap: self.gap };
        world.disturb_network(cx, injection, self.both_ways, disturbance);
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(0.0..=self.share.fraction())
    }

    fn set_strength(&mut self, strength: f64) {
        self.share = Ratio::new(strength);
    }
}
