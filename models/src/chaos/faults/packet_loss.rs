//! Packet loss: lost messages are retransmitted after at least 200 ms, with exponential backoff.
//!
//! Callers see loss as latency, because the transport gives up only after many minutes.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError};

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, ReplicationReach, Settings, check_share};
use crate::world::World;

/// Packet loss: messages to the target are lost and retransmitted.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Loss {
    /// Percentage of transmissions that are lost; less than 100%. Upstream: Chaos Mesh `loss.loss`.
    pub share: Ratio,
    /// Whether the reverse direction is also affected. Default: false.
    #[serde(default)]
    pub both_ways: bool,
}

impl Settings for Loss {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.share {
            Ratio::ONE => Err(SettingsError::at(
                "share",
                format_args!("must be less than 100%; use Partition to block all messages"),
            )),
            share => check_share("share", share),
        }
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
        Properties {
            reaches: ReplicationReach::Data,
            fails_metric_queries: true,
            ..Properties::causing(&[Impact::PacketLoss(self.share.fraction())])
        }
    }
}

impl Disrupt for Loss {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.disturb_network(cx, injection, self.both_ways, Disturbance::Loss(self.share.fraction()));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(0.0..=self.share.fraction())
    }

    fn set_strength(&mut self, strength: f64) {
        self.share = Ratio::new(strength);
    }
}
