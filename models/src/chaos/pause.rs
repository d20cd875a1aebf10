//! Programs stand still and go on afterwards: SIGSTOP, a long garbage collection, a frozen machine.
//!
//! Work in progress stops where it is and goes on from there. The kernel still accepts connections, so
//! arrivals queue and probes that only connect succeed, while those that want an answer time out.
//! TERM waits with everything else, KILL does not. It is the process that is stopped: a container that
//! starts again runs. Left out: a stopped caller's own timeouts, which go on running here.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::service::Effect;
use crate::world::World;

/// Stops the programs of its victims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Pause {}

impl Settings for Pause {
    fn hits(&self) -> Hits {
        Hits::Pods
    }
}

impl Disrupt for Pause {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Paused);
    }
}
