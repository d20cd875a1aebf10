//! Self-healing records: the failures of pods and nodes, and the actions that recover from them.

use sim_core::{SimDuration, Time};

use crate::ids::ReplicaSetId;
use crate::place::NodeId;
use crate::support::labelled::labelled;

labelled! {
    /// The cause of a pod or node failure.
    pub enum Cause {
        /// The process exited unexpectedly.
        Crash = "crash",
        /// The container exceeded its memory limit.
        OutOfMemory = "out_of_memory",
        /// The container failed its startup probe.
        StartupProbe = "startup_probe",
        /// The container failed its liveness probe.
        LivenessProbe = "liveness_probe",
        /// The node became unreachable.
        NodeLost = "node_lost",
        /// The pod's node ran short of memory.
        NodePressure = "node_pressure",
        /// A pod of higher priority needed the room.
        Preempted = "preempted",
        /// The pod's node was drained.
        Drained = "drained",
        /// The cloud provider reclaimed the node.
        Reclaimed = "reclaimed",
        /// The pod was killed externally.
        Killed = "killed",
        /// A startup dependency was unavailable.
        MissingDependency = "missing_dependency",
    }
}

impl Cause {
    /// Whether the cause lies in the process itself, rather than in its node or an external action.
    pub fn is_own(self) -> bool {
        matches!(self, Cause::Crash | Cause::OutOfMemory | Cause::StartupProbe | Cause::LivenessProbe)
    }
}

labelled! {
    /// The action taken to recover from a failure.
    pub enum Action {
        /// The container was restarted in place.
        Restart = "restart",
        /// The pod was replaced.
        Replace = "replace",
        /// The node was drained and its pods were rescheduled.
        Drain = "drain",
        /// The node rejoined the cluster.
        Rejoin = "rejoin",
    }
}

/// The pod or node that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Affected {
    /// A pod, identified by its replica set and its number within that set.
    Pod(ReplicaSetId, u32),
    /// A node.
    Node(NodeId),
}

/// A failure that has not been recovered from yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The pod or node that failed.
    pub affected: Affected,
    /// The cause of the failure.
    pub cause: Cause,
    /// The recovery action in progress.
    pub action: Action,
    /// The time at which the incident began.
    pub since: Time,
}

/// The result of a recovery attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The failure and the action taken.
    pub incident: Incident,
    /// Whether the recovery succeeded.
    pub success: bool,
    /// The time from the start of the incident to the end of the attempt.
    pub took: SimDuration,
}
