//! Describes why pods of StatefulSets could not run.

use gameday_spec::layout::Layout;
use models::stateful::{Stall, StallReason, VolumeScope};
use sim_core::Time;
use sim_core::results::Table;

use super::Replication;

/// The name of a pod of a StatefulSet, such as "db-1".
fn pod_name(layout: &Layout<'_>, stall: &Stall, ordinal: u32) -> String {
    format!("{}-{ordinal}", layout.pods[usize::from(stall.replica_set.0)].name)
}

/// The stable identifier of a reason, for machine-readable output.
pub(super) fn kind(reason: StallReason) -> &'static str {
    match reason {
        StallReason::NodeUnreachable => "pod not replaced",
        StallReason::VolumeNotDetached => "volume not detached",
        StallReason::VolumeAttaching => "volume attachment",
        StallReason::VolumeOutOfReach(..) => "volume location",
        _ => "pod order",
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
        _ => "cannot run".to_owned(),
    };
    format!("pod {pod} {reason}")
}

/// The periods in which pods of StatefulSets could not run, if the scenario has a StatefulSet.
pub(super) fn table(layout: &Layout<'_>, replication: &Replication) -> Option<Table> {
    let seconds = |time: Time| time.as_secs_f64().to_string();
    let row = |stall: &Stall| {
        vec![
            seconds(stall.from),
            stall.until.map_or_else(String::new, seconds),
            pod_name(layout, stall, stall.ordinal),
            kind(stall.reason).replace(' ', "_"),
            describe(layout, replication, stall),
        ]
    };
    let rows = replication.measure.cluster.stalls.iter().filter(|stall| stall.until != Some(stall.from)).map(row);
    let has_stateful_sets = layout.scenario.services.values().any(|service| service.stateful.is_some());
    has_stateful_sets.then(|| Table::new("holdups", "t_s,until_s,pod,reason,details", rows.collect()))
}
