//! Selects the nodes that are eligible for scale-down, before checking whether their pods fit elsewhere.
//!
//! Source: `core/scaledown/eligibility/eligibility.go` as of release 1.35. Earlier releases kept a node whose
//! utilisation was exactly at the threshold, and did not keep one without allocatable resources.

use sim_core::{SimDuration, Time};

use super::settings::ClusterAutoscalerSettings;
use super::utilization::utilization;
use super::view::NodeView;
use crate::kubernetes::schedule::Cluster;

/// A removal that takes longer than this is forgotten.
const MAX_NODE_DELETION_TIME: SimDuration = SimDuration::from_secs(300);

/// Why a node is not up for removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ineligible {
    /// It is being removed.
    BeingDeleted,
    /// It is marked as not to be removed.
    ScaleDownDisabled,
    /// It is not ready, and such nodes stay.
    Unready,
    /// Its pods ask for more of it than the threshold.
    WellUsed,
    /// It offers no processor or no memory, so nobody can say how well it is used.
    OffersNothing,
}

/// Whether a node is up for removal.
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

/// Whether a removal is under way, and has not been for so long that it must have been forgotten.
pub(super) fn is_being_deleted(node: &NodeView, now: Time) -> bool {
    node.deleting.is_some_and(|since| now < since + MAX_NODE_DELETION_TIME)
}
