//! Another program takes memory in some pods' containers.
//!
//! What follows is left to what is there anyway: the limit's OOM kill, again after each restart while
//! too little is left, and the kubelet's eviction where the node runs short. Without a known memory of
//! the service there is nothing to take.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Bytes;
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Replaced, Settings};
use crate::service::Effect;
use crate::world::World;

/// Takes so much memory of each victim; written `MemoryStress("300MiB")`.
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
}

impl Disrupt for MemoryStress {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Memory(self.0.count()));
    }
}
