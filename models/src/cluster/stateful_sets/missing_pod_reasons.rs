//! Records why the ordinals of StatefulSets have no running pod. The record never affects the simulation.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{PodId, ReplicaSetId};
use gameday_algorithms::stateful::{Member, Stall, StallReason, VolumeScope, Wait};
use sim_core::Time;

use crate::cluster::Cluster;

/// The log keeps at most this many periods in which a StatefulSet ordinal had no running pod.
const PERIODS_MAX: usize = 10_000;

#[derive(Clone, Default)]
pub(super) struct StallLog {
    periods: Vec<Stall>,
    /// The index in `periods` of each ongoing stall, by StatefulSet and ordinal.
    open: BTreeMap<(ReplicaSetId, u32), usize>,
}

impl StallLog {
    pub(super) fn periods(&self) -> &[Stall] {
        &self.periods
    }

    /// Closes the stall periods that have ended and opens new ones. `reasons` says why each stalled ordinal currently
    /// has no running pod.
    pub(super) fn update(&mut self, now: Time, replica_set: ReplicaSetId, reasons: &BTreeMap<u32, StallReason>) {
        let StallLog { periods, open } = self;
        open.retain(|(set, ordinal), index| {
            let period = &mut periods[*index];
            if *set == replica_set && reasons.get(ordinal) != Some(&period.reason) {
                period.until = Some(now);
            }
            period.until.is_none()
        });
        for (&ordinal, &reason) in reasons {
            if periods.len() < PERIODS_MAX && !open.contains_key(&(replica_set, ordinal)) {
                open.insert((replica_set, ordinal), periods.len());
                periods.push(Stall::begin(replica_set, ordinal, reason, now));
            }
        }
    }
}

impl Cluster {
    /// Explains, for each ordinal below `replicas` whose pod cannot run, what is blocking it.
    pub(super) fn stall_reasons(
        &self,
        head: ReplicaSetId,
        replicas: u32,
        pods: &BTreeMap<u32, PodId>,
        members: &BTreeMap<u32, Member>,
    ) -> BTreeMap<u32, StallReason> {
        let controller = &self.stateful.sets[&head].controller;
        let predecessor = controller.predecessor(replicas, members).map(StallReason::Predecessor);
        // Report only the first missing ordinal as waiting for its predecessor, so that a large scale-out does not
        // flood the log.
        let next = (0..replicas).find(|ordinal| controller.is_vacant(*ordinal, members));
        let mut reasons = BTreeMap::new();
        for (&ordinal, &pod) in pods.range(..replicas) {
            reasons.extend(self.stall_of(pod).map(|reason| (ordinal, reason)));
        }
        reasons.extend(next.zip(predecessor));
        reasons
    }

    fn stall_of(&self, pod: PodId) -> Option<StallReason> {
        let record = &self.pods[pod];
        if record.node.is_some_and(|node| !self.nodes[node].is_in_contact()) {
            return Some(StallReason::NodeUnreachable);
        }
        let (volume, claim) = self.claim(pod)?;
        if record.node.is_some() {
            return claim.wait().map(|wait| match wait {
                Wait::Detach(_) => StallReason::VolumeNotDetached,
                Wait::Attach => StallReason::VolumeAttaching,
            });
        }
        let has_zones = !self.replica_sets[record.replica_set].template.zones.is_empty();
        let is_confined = (has_zones || volume.scope == VolumeScope::Node) && self.waits_for_node(pod);
        claim.home().filter(|_| is_confined).map(|home| StallReason::VolumeOutOfReach(volume.scope, home))
    }
}
