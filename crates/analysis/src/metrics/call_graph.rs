//! The call graph: call rate and error rate for each caller and callee, and the components that services use.

use std::collections::{BTreeMap, BTreeSet};

use gameday_engine::measure::Calls;
use gameday_loader::layout::{Caller, Layout, Site};
use gameday_loader::schema::{Scenario, Step, walk};
use sim_core::logs::{CallEdge, ComponentUse};

use super::Replication;

/// The calls per second and the error rate of each caller and callee pair. Empty if only workloads make calls, and
/// there is no component.
pub(super) fn edges(layout: &Layout<'_>, replication: &Replication) -> Vec<CallEdge> {
    let mut edges: BTreeMap<Site, Calls> = BTreeMap::new();
    for (site, calls) in layout.sites.iter().zip(&replication.measure.sites) {
        edges.entry(*site).or_default().merge(calls);
    }
    if layout.scenario.components.is_empty()
        && !edges.keys().any(|site| matches!(site.caller, Caller::Service(_) | Caller::Component(_)))
    {
        return Vec::new();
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
        let finite = |value: f64| value.is_finite().then_some(value);
        Some(CallEdge {
            caller_kind: kind,
            caller: caller.clone(),
            callee: services.get_index(usize::from(callee.0))?.0.clone(),
            calls_per_s: finite(calls.begun as f64 / seconds),
            failed_pct: finite(100.0 * calls.failed as f64 / calls.ended as f64),
        })
    };
    edges.into_iter().filter_map(row).collect()
}

/// Each service and the components that it uses.
pub(super) fn component_uses(scenario: &Scenario) -> Vec<ComponentUse> {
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
        rows.extend(used.into_iter().map(|component| ComponentUse {
            service: name.clone(),
            component: component.to_owned(),
            component_type: scenario.components[component].name(),
        }));
    }
    rows
}
