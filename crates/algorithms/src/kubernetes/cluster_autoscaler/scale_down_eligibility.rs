//! Selects the nodes that are eligible for scale-down, before checking whether their pods fit elsewhere.
//!
//! Source: `core/scaledown/eligibility/eligibility.go` as of release 1.35. Earlier releases differ in two cases: a node
//! whose utilisation was exactly at the threshold was not eligible, and a node without allocatable resources was
//! eligible.

use sim_core::{SimDuration, Time};

use super::settings::ClusterAutoscalerSettings;
use super::state_and_actions::NodeView;
use super::utilization::utilization;
use crate::kubernetes::schedule::Cluster;

/// A node whose removal takes longer than this no longer counts as being deleted.
const MAX_NODE_DELETION_TIME: SimDuration = SimDuration::from_secs(300);

/// Why a node is not eligible for scale-down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ineligible {
    /// The node is already being removed.
    BeingDeleted,
    /// Scale-down is disabled for the node.
    ScaleDownDisabled,
    /// The node is not ready, and `scale_down_unready` is false.
    Unready,
    /// The node's utilisation exceeds the threshold.
    WellUsed,
    /// The node has no allocatable CPU or memory, so its utilisation is undefined.
    OffersNothing,
}

/// Checks whether a node is eligible for scale-down.
pub fn eligible(
    settings: &ClusterAutoscalerSettings,
    cluster: &Cluster,
    node: &NodeView,
    now: Time,
) -> Result<(), Ineligible> {
    if is_being_deleted(node, now) {
        return Err(Ineligible::BeingDeleted);
    }
    if node.scale_down_disabled {
        return Err(Ineligible::ScaleDownDisabled);
    }
    if !node.ready && !settings.scale_down_unready {
        return Err(Ineligible::Unready);
    }
    let used = utilization(settings, cluster, node.node, now).ok_or(Ineligible::OffersNothing)?;
    if used.most() > settings.scale_down_utilization_threshold.fraction() {
        return Err(Ineligible::WellUsed);
    }
    Ok(())
}

/// Whether the removal of a node started less than `MAX_NODE_DELETION_TIME` ago.
pub(super) fn is_being_deleted(node: &NodeView, now: Time) -> bool {
    node.deleting.is_some_and(|since| now < since + MAX_NODE_DELETION_TIME)
}
