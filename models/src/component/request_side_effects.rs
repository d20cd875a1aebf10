//! Per-request side effects of components, for following a single request.
//!
//! Metrics count duplicated or lost work; these records identify the affected request. They are sent only if a
//! [listener](crate::world::World::report_effects) is registered, and never affect the simulation.
//!
//! Not recorded: effects in stores, queues and caches, and which write a leaderless database lost.

use gameday_algorithms::ids::{ComponentId, ReplicaId};

/// A side effect that a request had in a component, such as a write or a stale read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effect {
    /// The component that caused the effect.
    pub component: ComponentId,
    /// The kind of effect.
    pub deed: SideEffect,
    /// The task's id, encoded as a `u64`.
    pub task: u64,
    /// A pair: the number of the original client request, and the replica that runs the task. `None` if the task has
    /// ended.
    pub by: Option<(u64, ReplicaId)>,
}

/// The kind of side effect that a request had in a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SideEffect {
    /// A `Ledger` component (idempotency keys) recorded the operation as completed.
    Done,
    /// A `Ledger` component recorded a duplicate: the operation had already been completed.
    DoneAgain,
    /// A database replica accepted a write.
    Written,
    /// An acknowledged write was lost. If several are lost together, only the oldest is reported.
    Lost,
    /// A read has missed a write that was acknowledged.
    Stale,
}
