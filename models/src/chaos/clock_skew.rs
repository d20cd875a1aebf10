//! Clocks of some pods are wrong: ahead or behind, and drifting.
//!
//! A deadline travels as a time of day. A server whose clock is ahead drops requests that still have
//! time; one whose clock is behind works on what nobody waits for any more. Durations are measured by
//! another, monotonic clock and stay right. (Jepsen's bumps and strobes; Chaos Mesh's TimeChaos.) Members of a store have
//! one clock only: they wait for a leader, and trust in a lease, by the wrong one.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, SimDuration, Time, forward_check};

use super::{Disrupt, Hits, Injection, Settings};
use crate::council::MemberFault;
use crate::service::Effect;
use crate::world::World;

/// How wrong the clocks are.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClockSkew {
    /// By how much at the beginning. Default not at all.
    #[serde(default)]
    pub offset: SimDuration,
    /// By how much more with time, as a share of it. Default 0%.
    #[serde(default)]
    pub drift: Ratio,
    /// Whether they are behind, not ahead. Default false.
    #[serde(default)]
    pub behind: bool,
}

impl ClockSkew {
    /// What a clock shows that is wrong from now on, and how many seconds it counts in a second.
    pub(crate) fn clock(&self, now: Time) -> (Time, f64) {
        match self.behind {
            true => {
                (Time::from_nanos(now.as_nanos().saturating_sub(self.offset.as_nanos())), 1.0 - self.drift.fraction())
            }
            false => (now + self.offset, 1.0 + self.drift.fraction()),
        }
    }
}

impl Settings for ClockSkew {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.offset > SimDuration::ZERO || self.drift > Ratio::ZERO {
            true => Ok(()),
            false => Err(SettingsError::new(format_args!("a clock without offset and drift is right"))),
        }
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn befalls_members(&self) -> bool {
        true
    }
}

impl Disrupt for ClockSkew {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Clock(*self, cx.now));
        world.trouble_members(cx, injection.id(), &injection.members, MemberFault::Clock(*self));
    }
}
