//! Memory stress: another process takes memory in the target pods' containers.
//!
//! The usual mechanisms then apply: an OOM kill at the memory limit, repeated after each restart while too little
//! memory is left, and kubelet eviction under node memory pressure. The service must declare its memory.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Bytes;
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Replaced, Settings};
use crate::service::Effect;
use crate::world::World;

/// Memory stress: another process takes this much memory in each target pod, as in `MemoryStress("300MiB")`.
///
/// Limitations: the service must declare its `memory`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct MemoryStress(pub Bytes);

impl Settings for MemoryStress {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn replaced(&self) -> Replaced {
        Replaced::Pods
    }

    fn needs_memory(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            affects_containers: true,
            extends_to_new_pods: true,
            stresses_node: true,
            ..Properties::causing(&[Impact::Outage])
        }
    }
}

impl Disrupt for MemoryStress {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Memory(self.0.count()));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(0.0..=self.0.count() as f64)
    }

    fn set_strength(&mut self, strength: f64) {
        self.0 = Bytes::new(strength as u64);
    }
}
