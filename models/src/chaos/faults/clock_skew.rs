//! Clock skew: the clocks of the target pods are offset, drift, or both.
//!
//! Deadlines propagate as wall-clock times. A replica whose clock is ahead drops requests before their deadline, and
//! one whose clock is behind processes requests that have expired. Durations use a monotonic clock and are unaffected.
//! The Raft members of a `Store` component have no separate monotonic clock, so skew also affects their election
//! timeouts and leases.
//!
//! Comparable tools: Jepsen's clock bumps and strobes, and Chaos Mesh's TimeChaos.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings};
use crate::consensus::MemberFault;
use crate::service::Effect;
use crate::world::World;

/// Clock skew: the target's clocks are offset, drift, or both.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClockSkew {
    /// Initial clock offset. Default: 0s. Upstream: Chaos Mesh `timeOffset`.
    #[serde(default)]
    pub offset: SimDuration,
    /// Clock drift, as a percentage of the time since the injection. Default: 0%.
    #[serde(default)]
    pub drift: Ratio,
    /// Whether the clocks are behind instead of ahead. Default: false.
    #[serde(default)]
    pub behind: bool,
}

impl ClockSkew {
    /// The time that the skewed clock shows at `now`, and its rate relative to true time.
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
            false => Err(SettingsError::new(format_args!("`offset` or `drift` must be greater than 0"))),
        }
    }

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn validate_for_component(&self) -> Result<(), SettingsError> {
        if self.behind && self.drift >= Ratio::ONE {
            let reason = format_args!("`drift` must be less than 100% with `behind`, or the member's clock stops");
            return Err(SettingsError::at("drift", reason));
        }
        Ok(())
    }

    fn properties(&self) -> Properties {
        Properties {
            needs: Some(Prerequisite::Clock),
            extends_to_new_pods: true,
            ..Properties::causing(&[Impact::Other])
        }
    }
}

impl Disrupt for ClockSkew {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Clock(*self, cx.now));
        world.inject_member_fault(cx, injection.id(), &injection.members, MemberFault::Clock(*self));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        (self.drift == Ratio::ZERO).then(|| 0.0..=self.offset.as_secs_f64())
    }

    fn set_strength(&mut self, strength: f64) {
        self.offset = SimDuration::from_secs_f64(strength);
    }
}
