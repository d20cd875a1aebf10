//! Describes why pods of StatefulSets could not run.

use language::layout::Layout;
use models::stateful::{Holdup, HoldupReason, VolumeScope};
use sim_core::Time;
use sim_core::results::Table;

use super::Replication;

/// The name of a pod of a StatefulSet, such as "db-1".
fn pod_name(layout: &Layout<'_>, holdup: &Holdup, ordinal: u32) -> String {
    format!("{}-{ordinal}", layout.pods[usize::from(holdup.replica_set.0)].name)
}

/// The stable identifier of a reason, for machine-readable output.
pub(super) fn kind(reason: HoldupReason) -> &'static str {
    match reason {
        HoldupReason::NodeUnreachable => "pod not replaced",
        HoldupReason::VolumeNotDetached => "volume not detached",
        HoldupReason::VolumeAttaching => "volume attachment",
        HoldupReason::VolumeOutOfReach(..) => "volume location",
        _ => "pod order",
    }
}

/// "pod db-1 is not replaced while its node is unreachable".
pub(super) fn describe(layout: &Layout<'_>, holdup: &Holdup) -> String {
    let pod = pod_name(layout, holdup, holdup.ordinal);
    let reason = match holdup.reason {
        HoldupReason::NodeUnreachable => "is not replaced while its node is unreachable".to_owned(),
        HoldupReason::VolumeNotDetached => "waits for its volume to be detached from a lost node".to_owned(),
        HoldupReason::VolumeAttaching => "waits for its volume to be attached".to_owned(),
        HoldupReason::VolumeOutOfReach(VolumeScope::Node, home) => {
            format!("is Pending: its volume is on node-{}, which cannot run it", home.node.0)
        }
        HoldupReason::VolumeOutOfReach(scope, home) => {
            let region = layout.scenario.regions.get_index(usize::from(home.region.0)).map(|(name, _)| name.clone());
            let place = region.filter(|_| scope == VolumeScope::Region);
            let place = place.unwrap_or_else(|| layout.place((home.region, home.zone)));
            format!("is Pending: its volume is in {place}, where no node can run it")
        }
        HoldupReason::Predecessor(lower) => {
            format!("is not created until {} is ready (OrderedReady)", pod_name(layout, holdup, lower))
        }
        _ => "cannot run".to_owned(),
    };
    format!("pod {pod} {reason}")
}

/// The periods in which pods of StatefulSets could not run, if the scenario has a StatefulSet.
pub(super) fn table(layout: &Layout<'_>, replication: &Replication) -> Option<Table> {
    let seconds = |time: Time| time.as_secs_f64().to_string();
    let row = |holdup: &Holdup| {
        vec![
            seconds(holdup.from),
            holdup.until.map_or_else(String::new, seconds),
            pod_name(layout, holdup, holdup.ordinal),
            kind(holdup.reason).replace(' ', "_"),
            describe(layout, holdup),
        ]
    };
    let rows = replication.measure.cluster.holdups.iter().filter(|holdup| holdup.until != Some(holdup.from)).map(row);
    let has_stateful_sets = layout.scenario.services.values().any(|service| service.stateful.is_some());
    has_stateful_sets.then(|| Table::new("holdups", "t_s,until_s,pod,reason,details", rows.collect()))
}
