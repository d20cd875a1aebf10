//! Messages take longer: `tc netem delay`, toxiproxy's latency, Netflix's Latency Monkey.
//!
//! Each message that is hit takes a time of its own more; a distribution is delay and jitter in one.
//! By default the way there alone is slow, so that calls take longer by this once.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Distribution, Ratio, Sampler, SettingsError, forward_check};

use super::links::Disturbance;
use super::{Build, BuildContext, Disrupt, Hits, Injection, Settings, check_share};
use crate::world::World;

/// How much longer, and how many of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Latency {
    /// What is added to a message's time.
    pub delay: Distribution,
    /// The share of messages that are hit. Default 100%.
    #[serde(default = "all")]
    pub share: Ratio,
    /// Whether the way back is slow too. Default false.
    #[serde(default)]
    pub both_ways: bool,
}

pub(super) fn all() -> Ratio {
    Ratio::ONE
}

impl Settings for Latency {
    fn validate(&self) -> Result<(), SettingsError> {
        self.delay.validate().map_err(|error| error.under("delay"))?;
        check_share("share", self.share)
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn distribution(&self) -> Option<&Distribution> {
        Some(&self.delay)
    }
}

impl Build<dyn Disrupt> for Latency {
    fn build(&self, surroundings: &BuildContext) -> Box<dyn Disrupt> {
        let delay = self.delay.sampler(&surroundings.recordings);
        Box::new(Slower { delay, share: self.share.fraction(), both_ways: self.both_ways })
    }
}

#[derive(Clone)]
struct Slower {
    delay: Sampler,
    share: f64,
    both_ways: bool,
}

impl Disrupt for Slower {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        let disturbance = Disturbance::Latency { delay: self.delay.clone(), share: self.share };
        world.chaos.disturb(injection, self.both_ways, disturbance);
    }
}
