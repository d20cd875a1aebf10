//! Operator action that gracefully stops a Raft member, as for an upgrade.
//!
//! On SIGTERM, etcd first transfers leadership, so a new leader takes over within milliseconds without failure
//! detection. A member that cannot transfer leadership within an election timeout stops anyway.

use gameday_algorithms::raft::Loss;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings};
use crate::consensus::MemberFault;
use crate::world::World;

/// Gracefully stops Raft members of the control plane, or of the target's `component`, leader first. One member stops
/// unless the target gives a count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Stop {}

/// The interval at which a stopping member checks whether its leadership transfer has finished.
const POLL_INTERVAL: SimDuration = SimDuration::from_millis(1);

impl Settings for Stop {
    fn hits(&self) -> Hits {
        Hits::Members
    }

    fn properties(&self) -> Properties {
        Properties::causing(&[Impact::Outage])
    }
}

impl Act for Stop {
    /// Returns false, because operators stop a Raft member directly on its machine rather than through a control plane
    /// command.
    fn is_command(&self) -> bool {
        false
    }
}

impl Disrupt for Stop {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.hand_over(cx, &injection.members);
        self.advance(world, cx, injection);
    }

    fn advance(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        match world.are_handing_over(&injection.members) {
            true => injection.advance_after(cx, POLL_INTERVAL),
            false => {
                world.inject_member_fault(cx, injection.id(), &injection.members, MemberFault::Silence(Loss::Process))
            }
        }
    }
}
