//! The list of operator actions that a scenario can name.

use gameday_algorithms::open_strategies;

use super::switchover::Switchover;
use super::{
    Act, DeleteNodes, End, ForceDeletePods, Load, OutOfService, Replace, Reshard, Restore, Scale, Set, Stop, Throttle,
};
use crate::chaos::{DeletePods, Deploy, Drain};

open_strategies! {
    /// An operator action.
    #[serde(rename = "Deed")]
    pub enum OperatorAction: Act {
        /// Sets a service's replica count. An autoscaler may override it at its next evaluation.
        Scale(Scale),
        /// Rate-limits a workload and rejects the excess requests.
        Throttle(Throttle),
        /// Scales a workload's traffic to a percentage of its own rate.
        Load(Load),
        /// Changes settings at run time, everywhere at once or in stages.
        Set(Set),
        /// Cordons nodes and evicts their pods, subject to PodDisruptionBudgets. Reverting it uncordons them.
        Drain(Drain),
        /// Deletes all target pods at once. They terminate gracefully and are replaced.
        DeletePods(DeletePods),
        /// Rolls out a version, or rolls back to one: names one of the `releases`, such as "shop v2".
        Release(Deploy),
        /// Gracefully stops a Raft member of a store or the control plane. Reverting it restarts the member.
        Stop(Stop),
        /// Replaces a lost Raft member, or a follower if none is lost.
        Replace(Replace),
        /// Moves ranges or slots to a database's empty shards while it keeps serving requests.
        Reshard(Reshard),
        /// Restores a database from its latest backup before the incident. Later writes are lost.
        Restore(Restore),
        /// Hands the leadership of a database from the target pods to a follower, as planned maintenance does.
        Switchover(Switchover),
        /// Ends all active injections of the named fault.
        End(End),
        /// Adds the out-of-service taint to the target nodes that are down, which frees their pods and volumes.
        OutOfService(OutOfService),
        /// Deletes the target nodes that are down, along with their pods. Volumes are freed 6 minutes later.
        DeleteNodes(DeleteNodes),
        /// Force-deletes the target pods that are not ready or whose node is down.
        ForceDeletePods(ForceDeletePods),
    }
}
