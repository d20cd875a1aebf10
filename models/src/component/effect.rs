//! Per-request side effects of components, for following a single request.
//!
//! Metrics count duplicated or lost work; these records identify the affected request. They are sent only if a
//! [listener](crate::world::World::tell_effects) is registered, and never affect the simulation.
//!
//! Not recorded: effects in stores, queues and caches, and which write a leaderless database lost.

use crate::ids::{ComponentId, ReplicaId};

/// Something that a component did for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effect {
    /// Which component.
    pub component: ComponentId,
    /// What.
    pub deed: SideEffect,
    /// The task's id as a word.
    pub task: u64,
    /// The number of its customer's request, and where it runs; unknown once it has ended.
    pub by: Option<(u64, ReplicaId)>,
}

/// What a component did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SideEffect {
    /// A ledger has it as done.
    Done,
    /// And that not for the first time.
    DoneAgain,
    /// A copy has taken a write.
    Written,
    /// A write that was acknowledged is gone: the oldest of those that go at once.
    Lost,
    /// A read has missed a write that was acknowledged.
    Stale,
}
