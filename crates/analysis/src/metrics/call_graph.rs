//! The call graph: call rate and error rate for each caller and callee, and the components that services use.

use std::collections::{BTreeMap, BTreeSet};

use gameday_engine::measure::Calls;
use gameday_spec::layout::{Caller, Layout, Site};
use gameday_spec::schema::{Scenario, Step, walk};
use sim_core::results::Table;

use super::Replication;

/// The calls per second and the error rate of each caller and callee pair. `None` if only workloads make calls, and
/// there is no component.
pub(super) fn table(layout: &Layout<'_>, replication: &Replication) -> Option<Table> {
    let mut edges: BTreeMap<Site, Calls> = BTreeMap::new();
    for (site, calls) in layout.sites.iter().zip(&replication.measure.sites) {
        edges.entry(*site).or_default().merge(calls);
    }
    if layout.scenario.components.is_empty()
        && !edges.keys().any(|site| matches!(site.caller, Caller::Service(_) | Caller::Component(_)))
    {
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

/// Each service and the components that it uses; `None` if no service uses any.
pub(super) fn component_uses(scenario: &Scenario) -> Option<Table> {
    let mut rows = Vec::new();
    for (name, service) in &scenario.services {
        let mut used = BTreeSet::new();
        for steps in service.endpoints.values() {
            walk("", steps, &mut |_, step| {
                if let Step::Use(usage) = step {
                    used.insert(usage.of.as_str());
                }
            });
        }
        rows.extend(used.into_iter().map(|component| {
            vec![name.clone(), component.to_owned(), scenario.components[component].name().to_owned()]
        }));
    }
    (!rows.is_empty()).then(|| Table::new("component_uses", "service,component,type", rows))
}
