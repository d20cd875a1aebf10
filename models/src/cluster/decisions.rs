//! Records why controllers decided as they did. Root-cause analysis reads the record, and the simulation does not.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ConsensusGroupId, PoolId, ReleaseId, ReplicaSetId};
use gameday_algorithms::raft::elections;
use gameday_algorithms::rollout::analysis::Measurement;
use gameday_algorithms::scale::constraint::Constraint;
use sim_core::Time;

use crate::world::World;

/// The maximum number of entries for one controller.
const ENTRIES_MAX: usize = 100_000;

/// The decisions of all controllers.
#[derive(Clone, Debug, Default)]
pub struct Decisions {
    pub autoscalers: BTreeMap<ReplicaSetId, Changes<Evaluation>>,
    /// What keeps the cluster autoscaler from giving the pending pods a node, if any are pending.
    pub node_pools: BTreeMap<PoolId, Changes<Option<NodeWait>>>,
    pub analyses: BTreeMap<ReleaseId, Changes<Measurement>>,
    pub elections: BTreeMap<ConsensusGroupId, Vec<elections::Decision>>,
}

/// One evaluation of an autoscaler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evaluation {
    /// The replica count that the autoscaler asked for.
    pub desired: u32,
    /// The setting behind that count. Scripts and plug-ins name none.
    pub constraint: Option<Constraint>,
    pub ready: u32,
    /// The pods without a node.
    pub unscheduled: u32,
}

/// Why a node pool has no node yet for a pending pod. Among several pools, the earliest variant is the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeWait {
    /// Nodes have been ordered.
    Provisioning,
    /// The provider has no more nodes.
    SoldOut,
    /// The pods have not been pending for long enough.
    Delay,
    /// The cluster has its maximum size.
    ClusterMaximum,
    /// The pool has its maximum size.
    Maximum,
}

/// The values of something over time. Each entry holds until the next one.
#[derive(Clone, Debug)]
pub struct Changes<T>(pub Vec<(Time, T)>);

impl<T> Default for Changes<T> {
    fn default() -> Changes<T> {
        Changes(Vec::new())
    }
}

impl<T: PartialEq> Changes<T> {
    pub(super) fn set(&mut self, now: Time, value: T) {
        if self.0.len() < ENTRIES_MAX && self.0.last().is_none_or(|(_, last)| *last != value) {
            self.0.push((now, value));
        }
    }

    /// The entry that holds at `time`. Nothing is known about the time after a full record ends.
    pub fn at(&self, time: Time) -> Option<&(Time, T)> {
        let count = self.0.partition_point(|(at, _)| *at <= time);
        self.0[..count].last().filter(|_| count < ENTRIES_MAX)
    }
}

impl World {
    /// Returns the decisions of all controllers so far.
    pub fn decisions(&self) -> Decisions {
        let elections = self.consensus_groups().map(|(id, group)| (id, group.decisions())).collect();
        Decisions { elections, ..self.cluster.decision_log.clone() }
    }
}
