//! Lists the changes that GitOps controllers reverted.

use gameday_spec::layout::Layout;
use models::gitops::{Drift, Reverted};
use sim_core::results::Table;

use super::Replication;

/// What a controller did to revert a change: "scaled from 8 back to 4".
pub(super) fn describe(layout: &Layout<'_>, drift: Drift) -> String {
    match drift {
        Drift::Replicas(live, in_git) => format!("scaled from {live} back to {in_git}"),
        Drift::Settings(action) => format!("undid {}", layout.faults[usize::from(action.0)]),
        _ => "deployed the version in Git again".to_owned(),
    }
}

/// One row for each reverted change, if any service has a GitOps controller.
pub(super) fn table(layout: &Layout<'_>, replication: &Replication) -> Option<Table> {
    let services = &layout.scenario.services;
    let row = |revert: &Reverted| {
        let kind = match revert.drift {
            Drift::Replicas(..) => "replicas",
            Drift::Settings(_) => "settings",
            _ => "version",
        };
        let (service, _) = services.get_index(usize::from(revert.service.0)).expect("a service of the scenario");
        vec![revert.at.as_secs_f64().to_string(), service.clone(), kind.to_owned(), describe(layout, revert.drift)]
    };
    let rows = replication.measure.cluster.reverted.iter().map(row);
    let is_used = services.values().any(|service| service.gitops.is_some());
    is_used.then(|| Table::new("gitops", "t_s,service,reverted,details", rows.collect()))
}
