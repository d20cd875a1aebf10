//! Programs end at once, as by `kill -9`: the kubelet starts their containers again where they were.
//!
//! Chaos Monkey's and Chaos Mesh's "container kill". What the program had in hand is reset.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::kubernetes::incident::Cause;
use crate::world::World;

/// Ends the programs of its victims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Crash {}

impl Settings for Crash {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("there is nothing to heal: pods come back by themselves; remove this")
    }
}

impl Disrupt for Crash {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &pod in injection.pods() {
            world.crash(cx, pod, Cause::Killed);
        }
    }
}
