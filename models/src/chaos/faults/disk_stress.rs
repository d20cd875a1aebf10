//! Slow disks: I/O waits on the target pods take longer.
//!
//! `Sleep` steps represent I/O waits. A wait that has already started keeps its duration. Members of a store take
//! longer to persist their writes.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings, Slowdown, check_factor};
use crate::consensus::MemberFault;
use crate::service::Effect;
use crate::world::World;

/// Slow disks: I/O waits (`Sleep` steps) take longer by this factor, as in `DiskStress(10.0)`.
///
/// On a zone or a region, it also slows the disks of the Raft members there.
///
/// Limitations: waits that have already started keep their length. A database follower is taken to need 1ms to flush a
/// write.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct DiskStress(pub f64);

impl Settings for DiskStress {
    fn validate(&self) -> Result<(), SettingsError> {
        check_factor(self.0)
    }

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            needs: Some(Prerequisite::Sleep),
            slowdown: Some(Slowdown::Factor(self.0)),
            extends_to_new_pods: true,
            ..Properties::causing(&[Impact::Slowdown(self.0)])
        }
    }
}

impl Disrupt for DiskStress {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Disk(self.0));
        world.inject_member_fault(cx, injection.id(), &injection.members, MemberFault::Disk(self.0));
    }

    fn includes_members(&self) -> bool {
        true
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(1.0..=self.0)
    }

    fn set_strength(&mut self, strength: f64) {
        self.0 = strength;
    }
}
