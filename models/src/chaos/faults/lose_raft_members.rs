//! Loss of Raft members: machines of the control plane or a store fail, leader first, and reboot when the fault ends.
//!
//! Synced writes survive on disk, and a torn write is truncated. The remaining members elect a new leader if they have
//! a quorum; otherwise nothing commits until enough members return. A member that loses its disk does not rejoin by
//! itself; see [`consensus`](crate::consensus).

use gameday_algorithms::raft::Loss;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings};
use crate::consensus::MemberFault;
use crate::world::World;

/// Loss of Raft members of the control plane, or of the target's `component`, leader first. One member fails unless the
/// target gives a count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseMembers {
    /// State of the members' disks after the failure. Default: `Synced`.
    pub disk: Disk,
}

/// The state of a Raft member's disk after its machine fails.
///
/// Limitations: silent corruption, such as flipped bits and misdirected writes, is not modelled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Disk {
    /// All synced writes survive, which covers everything that the member acknowledged.
    #[default]
    Synced,
    /// Torn write: synced writes survive, plus the first entry of the write in progress.
    Torn,
    /// The disk is lost. The member stays down until it is replaced.
    Empty,
}

impl Settings for LoseMembers {
    fn hits(&self) -> Hits {
        Hits::Members
    }

    fn at_once(&self) -> Option<&'static str> {
        (self.disk == Disk::Empty)
            .then_some("a member that loses its disk stays down until a `Replace` action; remove this field")
    }

    fn properties(&self) -> Properties {
        Properties::causing(&[Impact::Outage])
    }
}

impl Disrupt for LoseMembers {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let loss = match self.disk {
            Disk::Synced => Loss::Power,
            Disk::Torn => Loss::Torn(1),
            Disk::Empty => return world.lose_disks(cx, &injection.members),
        };
        world.inject_member_fault(cx, injection.id(), &injection.members, MemberFault::Silence(loss));
    }
}
