//! Bandwidth limit: messages share a rate-limited link and queue behind each other.
//!
//! A message that finds the buffer full is dropped and retransmitted. Each direction has its own link, and all messages
//! have the same size.
//!
//! Not modelled: TCP congestion control, which slows senders before the link saturates.

use std::ops::RangeInclusive;

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Bytes, SettingsError, SimDuration};

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings};
use crate::world::World;

/// Bandwidth limit: messages share a rate-limited link with a finite buffer.
///
/// Limitations: all messages have the same size, and senders do not slow down before the link is saturated. All
/// targeted pods share one link, so to limit the interface of each, give each `pod` a fault of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bandwidth {
    /// Link bandwidth, in bytes per second.
    pub per_second: Bytes,
    /// Size of each message. Default: 10kB.
    #[serde(default = "message_default")]
    pub message: Bytes,
    /// Buffer size. Messages that do not fit are dropped and retransmitted. Default: 1MB.
    #[serde(default = "buffer_default")]
    pub buffer: Bytes,
    /// Whether the reverse direction is also limited. Default: false.
    #[serde(default)]
    pub both_ways: bool,
}

fn message_default() -> Bytes {
    Bytes::new(10_000)
}

fn buffer_default() -> Bytes {
    Bytes::new(1_000_000)
}

impl Bandwidth {
    /// The time that the link takes to transmit `bytes`.
    pub fn time_for(&self, bytes: Bytes) -> SimDuration {
        SimDuration::from_secs_f64(bytes.count() as f64 / self.per_second.count() as f64)
    }
}

impl Settings for Bandwidth {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            self.per_second.count() == 0,
            "per_second",
            "must be greater than 0; use Partition to block all messages"
        );
        refuse!(self.message.count() == 0, "message", "must be greater than 0");
        Ok(())
    }

    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties::causing(&[Impact::Delay(0.0)])
    }
}

impl Disrupt for Bandwidth {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.disturb_network(
            cx,
            injection,
            self.both_ways,
            Disturbance::Bandwidth { link: *self, free: Default::default() },
        );
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(self.per_second.count() as f64..=f64::INFINITY)
    }

    fn set_strength(&mut self, strength: f64) {
        self.per_second = Bytes::new(strength as u64);
    }
}
