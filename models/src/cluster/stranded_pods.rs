//! Remembers the pods whose node stopped without unmounting their volumes.
//!
//! A database or a broker keeps its data on a volume even if its service declares none, so its component asks here
//! whether another pod can have that data. The timing is that of a StatefulSet's claim.

use std::collections::BTreeMap;

use gameday_algorithms::ids::PodId;
use gameday_algorithms::place::NodeId;
use gameday_algorithms::stateful::FORCE_DETACH_TIMEOUT;
use sim_core::Time;

use super::Cluster;

/// The stranded pods of each node, with the time from which their volumes are free.
#[derive(Clone, Default)]
pub(crate) struct StrandedPods(BTreeMap<NodeId, Vec<(PodId, Time)>>);

impl StrandedPods {
    pub(super) fn add(&mut self, node: NodeId, pod: PodId) {
        self.0.entry(node).or_default().push((pod, Time::MAX));
    }

    /// Frees the volumes on a node that has recovered or been marked out of service.
    pub(super) fn release(&mut self, node: NodeId) {
        self.0.remove(&node);
    }
}

impl Cluster {
    /// Starts the timeout after which the volume of a removed pod is detached from its lost node.
    pub(super) fn abandon_volume(&mut self, now: Time, pod: PodId) {
        let record = &self.pods[pod];
        let Some(node) = record.node.filter(|node| self.stranded.0.contains_key(node)) else { return };

        // The next pod of a StatefulSet does not start until its `volume`, if it has one, is attached.
        let is_stateful = self.stateful_set(record.replica_set).is_some();
        let free_from = if is_stateful { now } else { now + FORCE_DETACH_TIMEOUT };
        for (stranded, time) in self.stranded.0.entry(node).or_default() {
            if *stranded == pod {
                *time = free_from;
            }
        }
    }

    /// Whether the volume of `pod`, which may have been removed, is still attached to `node`, whose kubelet cannot
    /// report that it is unmounted.
    pub(crate) fn is_volume_stranded(&self, now: Time, node: NodeId, pod: PodId) -> bool {
        if self.pod(pod).is_some() && self.is_on_cut_off_node(pod) {
            return true;
        }

        let mut pods = self.stranded.0.get(&node).into_iter().flatten();
        pods.any(|(stranded, free_from)| *stranded == pod && now < *free_from)
    }
}
