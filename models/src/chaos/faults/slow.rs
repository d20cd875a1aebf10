//! Slowdown: work on the target pods takes longer, as with a noisy neighbour, CPU throttling or a debug build.
//!
//! Work that has already started keeps its speed.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings, Slowdown, check_factor};
use crate::service::Effect;
use crate::world::World;

/// Slowdown: CPU work (`Work` steps) takes longer by this factor, as in `Slow(5.0)`. With `whole: true` in the fault,
/// `Sleep` steps do too.
///
/// Limitations: work that has already started keeps its speed. A Raft member, a broker or a shared cache is taken to need
/// 200us per message, plus a member's `sync`. That time grows by the factor. If it would saturate a component, the run is
/// inconclusive.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Slow(pub f64);

impl Settings for Slow {
    fn validate(&self) -> Result<(), SettingsError> {
        check_factor(self.0)
    }

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            needs: Some(Prerequisite::Work),
            slowdown: Some(Slowdown::Factor(self.0)),
            affects_containers: true,
            keeps_connections_open: true,
            extends_to_new_pods: true,
            ..Properties::causing(&[Impact::Slowdown(self.0)])
        }
    }
}

impl Disrupt for Slow {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if injection.is_outside_pods {
            return world.slow_servers(cx, injection, self.0);
        }
        world.apply_effect(cx, injection, Effect::Slow(self.0));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(1.0..=self.0)
    }

    fn set_strength(&mut self, strength: f64) {
        self.0 = strength;
    }
}

/// A [`Slow`] fault with `whole: true`: both CPU work and `Sleep` steps take longer by the factor.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SlowResponse(Slow);

impl SlowResponse {
    /// Extends `slow` to the waits of the target pods.
    pub fn new(slow: Slow) -> SlowResponse {
        SlowResponse(slow)
    }
}

impl Disrupt for SlowResponse {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let Slow(factor) = self.0;
        world.apply_effect(cx, injection, Effect::Slow(factor));
        world.apply_effect(cx, injection, Effect::Disk(factor));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        self.0.strengths()
    }

    fn set_strength(&mut self, strength: f64) {
        self.0.set_strength(strength);
    }
}
