//! Says when a replication lost no more writes only because its database's former primary was assumed to be fenced.

use gameday_loader::layout::Layout;
use models::requests::attribution::Mechanism;
use sim_core::qualifications::Caveat;

use super::Replication;

/// A caveat for each such database.
pub(crate) fn notes(layout: &Layout<'_>, replication: &Replication) -> Vec<Caveat> {
    let mut rows = Vec::new();
    for (name, component) in &layout.scenario.components {
        let is_assumed =
            component.properties().data.and_then(|data| data.primary).is_some_and(|primary| primary.assumes_fencing);
        let mechanism = Mechanism::RunningPrimaryReplaced(layout.component(name));
        if is_assumed && replication.measure.cluster.mechanisms.contains_key(&mechanism) {
            let message =
                format!("the former primary of {name} kept running, and was assumed to be fenced; see `fencing`");
            rows.push(Caveat { path: "fencing".to_owned(), message, help: String::new() });
        }
    }
    rows
}
