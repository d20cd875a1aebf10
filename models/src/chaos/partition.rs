//! No message gets through, both ways or one way, until it is healed.
//!
//! The transport keeps trying: after the end, what somebody still waits for arrives with its next
//! retransmission, which after a minute of silence may be another minute away. Members of a control plane or a store on
//! two sides of it do not reach each other either.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::links::Disturbance;
use super::{Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// Which way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Partition {
    /// Whether only what goes to the target is lost: with the requests of those who call it, the answers
    /// to its own calls. Default false: neither way.
    pub one_way: bool,
}

impl Settings for Partition {
    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn befalls_members(&self) -> bool {
        true
    }
}

impl Disrupt for Partition {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, !self.one_way, Disturbance::Partition);
        world.part_members(cx);
    }
}
