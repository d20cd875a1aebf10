//! Cleans up the pods of a node that stays down. Models the out-of-service taint, deletion of the Node object, and the
//! pod garbage collector that reacts to both.
//!
//! Source: `pkg/controller/podgc` of Kubernetes 1.34. The collector runs on the ticks of the node monitor.

use std::collections::BTreeMap;

use sim_core::{SimDuration, Time};

use super::lifecycle::LifecycleSettings;
use crate::place::NodeId;

/// The time between runs of the pod garbage collector (`gcCheckPeriod`).
const COLLECTION_PERIOD: SimDuration = SimDuration::from_secs(20);
/// How long the collector waits for a deleted node to register again (`quarantineTime`).
const QUARANTINE: SimDuration = SimDuration::from_secs(40);

/// What to do about a node that is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Apply the `node.kubernetes.io/out-of-service` taint to the node.
    OutOfService,
    /// Force-delete the node's terminating pods.
    CollectPods,
    /// Remove the node and all its pods.
    Remove,
}

#[derive(Clone, Copy, Debug, Default)]
struct LostNode {
    unreachable_since: Option<Time>,
    is_out_of_service: bool,
    is_deleted: bool,
    /// When the pod garbage collector first noticed that the Node object had been deleted.
    quarantined_since: Option<Time>,
}

#[derive(Clone, Debug, Default)]
pub struct Remediation {
    nodes: BTreeMap<NodeId, LostNode>,
    /// When the pod garbage collector last ran, as the number of whole `COLLECTION_PERIOD`s since the start of the run.
    collections: u64,
}

impl Remediation {
    /// Records the out-of-service taint of a node that is down.
    pub fn taint(&mut self, node: NodeId) {
        self.nodes.entry(node).or_default().is_out_of_service = true;
    }

    /// Records that the Node object of a node that is down was deleted.
    pub fn delete(&mut self, node: NodeId) {
        self.nodes.entry(node).or_default().is_deleted = true;
    }

    /// Clears the record of a node that has come back, so that it is registered and untainted again. Returns whether it
    /// had been tainted or deleted.
    pub fn forget(&mut self, node: NodeId) -> bool {
        self.nodes.remove(&node).is_some_and(|lost| lost.is_out_of_service || lost.is_deleted)
    }

    /// Returns the remediation actions that are due now. `down` lists each node that is down, and whether it is marked
    /// unreachable.
    pub fn step(&mut self, now: Time, settings: &LifecycleSettings, down: &[(NodeId, bool)]) -> Vec<(NodeId, Remedy)> {
        let periods = now.as_nanos() / COLLECTION_PERIOD.as_nanos();
        let collects = std::mem::replace(&mut self.collections, periods) < periods;
        let mut remedies = Vec::new();
        for &(node, is_unreachable) in down {
            let lost = self.nodes.entry(node).or_default();
            let since = is_unreachable.then(|| *lost.unreachable_since.get_or_insert(now));
            let is_due = |after: Option<SimDuration>| since.zip(after).is_some_and(|(at, after)| at + after <= now);
            lost.is_deleted |= is_due(settings.delete_after);
            if is_due(settings.out_of_service_after) && !std::mem::replace(&mut lost.is_out_of_service, true) {
                remedies.push((node, Remedy::OutOfService));
            } else if collects && lost.is_out_of_service && is_unreachable {
                remedies.push((node, Remedy::CollectPods));
            }
            if collects && lost.is_deleted && *lost.quarantined_since.get_or_insert(now) + QUARANTINE <= now {
                remedies.push((node, Remedy::Remove));
            }
        }
        remedies
    }
}
