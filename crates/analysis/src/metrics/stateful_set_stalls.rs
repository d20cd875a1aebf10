//! Describes why pods of StatefulSets could not run.

use gameday_loader::layout::Layout;
use models::stateful::{Stall, StallReason, VolumeScope};
use sim_core::cause_kind::CauseKind;
use sim_core::{Time, logs};

use super::Replication;

/// The name of a pod of a StatefulSet, such as "db-1".
fn pod_name(layout: &Layout<'_>, stall: &Stall, ordinal: u32) -> String {
    format!("{}-{ordinal}", layout.pods[usize::from(stall.replica_set.0)].name)
}

/// The stable identifier of a reason, for machine-readable output.
pub(crate) fn kind(reason: StallReason) -> CauseKind {
    match reason {
        StallReason::NodeUnreachable => CauseKind::PodNotReplaced,
        StallReason::VolumeNotDetached => CauseKind::VolumeNotDetached,
        StallReason::VolumeAttaching => CauseKind::VolumeAttachment,
        StallReason::VolumeOutOfReach(..) => CauseKind::VolumeLocation,
        _ => CauseKind::PodOrder,
    }
}

/// Describes a stall, for example "pod db-1 is not replaced while its node is unreachable".
pub(crate) fn describe(layout: &Layout<'_>, replication: &Replication, stall: &Stall) -> String {
    let pod = pod_name(layout, stall, stall.ordinal);
    let reason = match stall.reason {
        StallReason::NodeUnreachable => "is not replaced while its node is unreachable".to_owned(),
        StallReason::VolumeNotDetached => "waits for its volume to be detached from a lost node".to_owned(),
        StallReason::VolumeAttaching => "waits for its volume to be attached".to_owned(),
        StallReason::VolumeOutOfReach(VolumeScope::Node, home) => {
            let name = replication.measure.cluster.node_names.get(&home.node).cloned();
            let name = name.unwrap_or_else(|| format!("node-{}", home.node.0));
            format!("is Pending: its volume is on {name}, which cannot run it")
        }
        StallReason::VolumeOutOfReach(scope, home) => {
            let region = layout.scenario.regions.get_index(usize::from(home.region.0)).map(|(name, _)| name.clone());
            let place = region.filter(|_| scope == VolumeScope::Region);
            let place = place.unwrap_or_else(|| layout.place((home.region, home.zone)));
            format!("is Pending: its volume is in {place}, where no node can run it")
        }
        StallReason::Predecessor(lower) => {
            format!("is not created until {} is ready (OrderedReady)", pod_name(layout, stall, lower))
        }
    };
    format!("pod {pod} {reason}")
}

/// The periods in which pods of StatefulSets could not run.
pub(crate) fn log(layout: &Layout<'_>, replication: &Replication) -> Vec<logs::Stall> {
    let entry = |stall: &Stall| logs::Stall {
        from_s: stall.from.as_secs_f64(),
        until_s: stall.until.map(Time::as_secs_f64),
        pod: pod_name(layout, stall, stall.ordinal),
        reason: kind(stall.reason),
        details: describe(layout, replication, stall),
    };
    replication.measure.cluster.stalls.iter().filter(|stall| stall.until != Some(stall.from)).map(entry).collect()
}
