//! The control plane, or a store, loses its leader: the machine of the member that leads falls silent, and boots when it is over.
//!
//! What it had promised is on its disk, and a torn write there is cut off. The others elect a new leader if they are enough; if
//! not, nothing is decided until it is back. One whose disk is gone does not come back by itself: [`council`](crate::council)
//! says why.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::council::MemberFault;
use crate::raft::Loss;
use crate::world::World;

/// Loses members of the control plane, or of the target's `component`, the leader first: one, unless the target says how many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LoseMembers {
    /// What is on their disks when they are back. Default Synced.
    pub disk: Disk,
}

/// What the loss of a machine leaves on its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Disk {
    /// What was safe there: all that the member has promised.
    #[default]
    Synced,
    /// That, and the first entry of the write that was under way.
    Torn,
    /// Nothing: the member stays away until it is replaced.
    Empty,
}

impl Settings for LoseMembers {
    fn hits(&self) -> Hits {
        Hits::Members
    }

    fn at_once(&self) -> Option<&'static str> {
        (self.disk == Disk::Empty)
            .then_some("who has lost its disk stays away until somebody does `Replace`; leave this out")
    }
}

impl Disrupt for LoseMembers {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let loss = match self.disk {
            Disk::Synced => Loss::Power,
            Disk::Torn => Loss::Torn(1),
            Disk::Empty => return world.lose_disks(cx, &injection.members),
        };
        world.trouble_members(cx, injection.id(), &injection.members, MemberFault::Silence(loss));
    }
}
