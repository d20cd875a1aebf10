//! Lists the changes that GitOps controllers reverted.

use gameday_loader::layout::Layout;
use models::gitops::{Drift, Reverted};
use sim_core::logs::GitOpsRevert;

use super::Replication;

/// What a controller did to revert a change: "scaled from 8 back to 4".
pub(crate) fn describe(layout: &Layout<'_>, drift: Drift) -> String {
    match drift {
        Drift::Replicas(live, in_git) => format!("scaled from {live} back to {in_git}"),
        Drift::Settings(action) => format!("undid {}", layout.faults[usize::from(action.0)]),
        _ => "deployed the version in Git again".to_owned(),
    }
}

/// The reverted changes, in order.
pub(crate) fn log(layout: &Layout<'_>, replication: &Replication) -> Vec<GitOpsRevert> {
    let services = &layout.scenario.services;
    let row = |revert: &Reverted| {
        let kind = match revert.drift {
            Drift::Replicas(..) => "replicas",
            Drift::Settings(_) => "settings",
            _ => "version",
        };
        let (service, _) = services.get_index(usize::from(revert.service.0)).expect("a service of the scenario");
        GitOpsRevert {
            t_s: revert.at.as_secs_f64(),
            service: service.clone(),
            reverted: kind,
            details: describe(layout, revert.drift),
        }
    };
    replication.measure.cluster.reverted.iter().map(row).collect()
}
