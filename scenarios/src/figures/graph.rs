//! The call graph: call rate and error rate for each caller and callee.

use std::collections::BTreeMap;

use language::layout::{Caller, Layout, Site};
use language::schema::Scenario;
use sim_core::results::Table;

use super::Replication;
use crate::measure::Calls;

/// Every caller and whom it calls, with calls a second and the share of them that failed; nothing if no
/// service calls another.
pub(super) fn table(layout: &Layout<'_>, replication: &Replication) -> Option<Table> {
    let mut edges: BTreeMap<Site, Calls> = BTreeMap::new();
    for (site, calls) in layout.sites.iter().zip(&replication.measure.sites) {
        edges.entry(*site).or_default().merge(calls);
    }
    if !edges.keys().any(|site| matches!(site.caller, Caller::Service(_) | Caller::Component(_))) {
        return None;
    }
    let seconds = replication.measure.measured(replication.end).as_secs_f64();
    let Scenario { services, workloads, components, .. } = layout.scenario;
    let row = |(Site { caller, callee }, calls): (Site, Calls)| {
        let (kind, caller) = match caller {
            Caller::Workload(id) => ("workload", workloads.get_index(usize::from(id.0))?.0),
            Caller::Service(id) => ("service", services.get_index(usize::from(id.0))?.0),
            Caller::Component(id) => ("component", components.get_index(usize::from(id.0))?.0),
            Caller::Probes => return None,
        };
        let number = |value: f64| if value.is_finite() { format!("{value:.4}") } else { String::new() };
        let rate = number(calls.begun as f64 / seconds);
        let failed = number(100.0 * calls.failed as f64 / calls.ended as f64);
        let callee = services.get_index(usize::from(callee.0))?.0.clone();
        Some(vec![kind.to_owned(), caller.clone(), callee, rate, failed])
    };
    let header = "caller_kind,caller,callee,calls_per_s,failed_pct";
    Some(Table::new("call_graph", header, edges.into_iter().filter_map(row).collect()))
}
