//! Network latency injection, like `tc netem delay`, Toxiproxy's latency toxic or Netflix's Latency Monkey.
//!
//! Each affected message draws its own extra delay, so the distribution expresses both delay and jitter. By default
//! only messages to the target are affected, so a call is delayed once. The responses to the target's own calls are
//! also messages to the target, so they are delayed too, unless `from` restricts the fault to one sender. Between
//! Raft members, a delayed message also holds up the later ones on its connection.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Distribution, Ratio, Recordings, Sampler, SettingsError};

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{
    Build, BuildContext, Disrupt, Hits, Impact, Injection, Properties, ReplicationReach, Settings, Slowdown,
    check_share,
};
use crate::world::World;

/// Network latency injection: delays messages to the target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Latency {
    /// Distribution of the delay added to each affected message. Without `from` in the fault, the responses to the
    /// target's own calls are delayed too, so one request can be delayed several times. To delay only the calls from
    /// web to stock, write `target: (service: "stock"), from: (service: "web")`. Upstream: Chaos Mesh `delay.latency`.
    pub delay: Distribution,
    /// Percentage of messages that are delayed. Default: 100%.
    #[serde(default = "all")]
    pub share: Ratio,
    /// Whether the reverse direction is also delayed. Default: false.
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

    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn distribution(&self) -> Option<&Distribution> {
        Some(&self.delay)
    }

    fn properties(&self) -> Properties {
        // The samples of a recorded delay are not loaded yet.
        let mean = self.delay.mean(&Recordings::default());
        Properties {
            slowdown: Some(Slowdown::Unstated),
            reaches: ReplicationReach::Data,
            fails_metric_queries: true,
            ..Properties::causing(&[Impact::Delay(mean.unwrap_or(f64::INFINITY))])
        }
    }
}

impl Build<dyn Disrupt> for Latency {
    fn build(&self, context: &BuildContext) -> Box<dyn Disrupt> {
        let delay = self.delay.sampler(&context.recordings);
        let mean = self.delay.mean(&context.recordings).filter(|_| self.delay.recordings().is_empty());
        let scalable = mean.filter(|mean| *mean > 0.0).map(|mean| (self.delay.clone(), mean));
        Box::new(AddLatency { delay, scalable, share: self.share.fraction(), both_ways: self.both_ways })
    }
}

#[derive(Clone)]
struct AddLatency {
    delay: Sampler,
    /// The configured delay and its mean in seconds, unless it is a recording.
    scalable: Option<(Distribution, f64)>,
    share: f64,
    both_ways: bool,
}

impl Disrupt for AddLatency {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let disturbance = Disturbance::Latency { delay: self.delay.clone(), share: self.share };
        world.disturb_network(cx, injection, self.both_ways, disturbance);
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        self.scalable.as_ref().map(|(_, mean)| 0.0..=*mean)
    }

    fn set_strength(&mut self, strength: f64) {
        let (mut delay, mean) = self.scalable.clone().expect("the fault has strengths");
        // Some distributions need a mean above zero.
        delay.scale(strength.max(1e-6) / mean);
        self.delay = delay.sampler(&Recordings::default());
    }
}
