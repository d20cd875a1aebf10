//! Self-healing records: the failures of pods and nodes, and the actions that recover from them.

use sim_core::{SimDuration, Time};

use crate::ids::ReplicaSetId;
use crate::place::NodeId;
use crate::support::labelled::labelled;

labelled! {
    /// What was wrong.
    pub enum Cause {
        /// The program ended by itself.
        Crash = "crash",
        /// It used more memory than its limit.
        OutOfMemory = "out_of_memory",
        /// Its startup probe gave up.
        StartupProbe = "startup_probe",
        /// Its liveness probe gave up.
        LivenessProbe = "liveness_probe",
        /// Its node was not heard of any more.
        NodeLost = "node_lost",
        /// Its node ran short of memory.
        NodePressure = "node_pressure",
        /// A pod of higher priority needed the room.
        Preempted = "preempted",
        /// Its node was drained.
        Drained = "drained",
        /// Its node was taken back by the provider.
        Reclaimed = "reclaimed",
        /// Somebody killed it.
        Killed = "killed",
        /// A service that it needs to start was not there.
        MissingDependency = "missing_dependency",
    }
}

impl Cause {
    /// Whether the program itself is to blame, rather than somebody else or its node.
    pub(crate) fn is_own(self) -> bool {
        matches!(self, Cause::Crash | Cause::OutOfMemory | Cause::StartupProbe | Cause::LivenessProbe)
    }
}

labelled! {
    /// What was done.
    pub enum Action {
        /// The container was started again where it was.
        Restart = "restart",
        /// Another pod took its place.
        Replace = "replace",
        /// The node was emptied, its pods moved.
        Drain = "drain",
        /// The node was found to be back.
        Rejoin = "rejoin",
    }
}

/// What was healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Affected {
    /// A pod, by its number among those of its replica set.
    Pod(ReplicaSetId, u32),
    /// A node.
    Node(NodeId),
}

/// Something that is wrong and not yet healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incident {
    /// Of whom.
    pub affected: Affected,
    /// Why.
    pub cause: Cause,
    /// What is being done.
    pub action: Action,
    /// Since when.
    pub since: Time,
}

/// How a healing ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// What was wrong, and what was done.
    pub incident: Incident,
    /// Whether that helped.
    pub success: bool,
    /// From the trouble to this end.
    pub took: SimDuration,
}
