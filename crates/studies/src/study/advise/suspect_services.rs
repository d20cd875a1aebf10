//! Ranks services, components and workloads by how likely changing them is to help, without relying on incident
//! analysis.
//!
//! Those named by a failing check, the optimisation goal or a constraint come first, followed by their dependencies.
//! Within each group, services are ordered by error rate and then by utilisation.

use std::collections::BTreeMap;

use gameday_loader::schema::{Scenario, Step, split_reference, walk};
use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::{Results, Verdict};

use crate::study::Plan;

/// How a service, component or workload relates to the failing checks, the goal and the limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Involvement {
    Named,
    Downstream,
    None,
}

/// Gives each workload, component and service a sort key: its involvement, then its rank by error rate and utilisation.
/// Lower keys come first.
pub(super) fn ranks<'a>(
    plan: &Plan,
    scenario: &'a Scenario,
    baseline: &Results,
) -> BTreeMap<&'a str, (Involvement, usize)> {
    let others = scenario.workloads.keys().chain(scenario.components.keys()).map(|name| (name.as_str(), 0));
    let all = others.chain(by_pressure(scenario, baseline).into_iter().zip(0..));
    let mut ranks: BTreeMap<&str, _> = all.map(|(name, pressure)| (name, (Involvement::None, pressure))).collect();

    let results = baseline.checks.iter().filter(|check| check.guarantees_of().is_none());
    let failing = scenario.expect.iter().zip(results).filter(|(_, check)| check.verdict != Verdict::Pass);
    let mut named: Vec<&str> = Vec::new();
    for (expect, _) in failing {
        named.extend(expect.slo.as_deref());
        // Find the service or workload that a metric name refers to. Its name may itself contain dots, so try every
        // prefix that ends at a dot. Also try without the first segment, which may be a kind such as `services.`.
        let texts =
            expect.metric.iter().flat_map(|text| [Some(text.as_str()), text.split_once('.').map(|(_, rest)| rest)]);
        named.extend(texts.flatten().flat_map(|text| text.match_indices('.').map(|(dot, _)| &text[..dot])));
    }
    let objectives = plan.goal.iter().map(|goal| &goal.metric).chain(plan.limits.iter().map(|limit| &limit.metric));
    named.extend(objectives.map(|metric| metric.subject.as_str()));

    let mut open: Vec<(&str, Involvement)> = named.into_iter().map(|name| (name, Involvement::Named)).collect();
    while let Some((name, involvement)) = open.pop() {
        if let Some((known, _)) = ranks.get_mut(name).filter(|(known, _)| involvement < *known) {
            *known = involvement;
            open.extend(dependencies(scenario, name).into_iter().map(|name| (name, Involvement::Downstream)));
        }
    }
    ranks
}

/// The services, by their share of failed requests and then by their utilisation, highest first.
fn by_pressure<'a>(scenario: &'a Scenario, baseline: &Results) -> Vec<&'a str> {
    let mut all: Vec<(&str, f64, f64)> = scenario.services.keys().map(|name| (name.as_str(), 0.0, 0.0)).collect();
    for measured in
        baseline.figures.iter().filter(|measured| measured.metric.kind == "service" && !measured.value.is_nan())
    {
        let Some(index) = scenario.services.get_index_of(&measured.metric.subject) else { continue };
        match measured.metric.name.as_str() {
            metric::OK_SHARE => all[index].1 = 100.0 - measured.value,
            metric::UTILISATION | metric::CPU => all[index].2 = all[index].2.max(measured.value),
            _ => {}
        }
    }
    all.order_by(|a, b| b.1.total_cmp(&a.1).then(b.2.total_cmp(&a.2)));
    all.into_iter().map(|(name, ..)| name).collect()
}

/// Returns the direct dependencies (services and components) of any workload, component or service called `name`.
fn dependencies<'a>(scenario: &'a Scenario, name: &str) -> Vec<&'a str> {
    let mut found = scenario.workloads.get(name).map(|workload| workload.callees()).unwrap_or_default();
    let of_component = scenario.components.get(name).into_iter().flat_map(|component| component.calls());
    found.extend(of_component.map(|(_, to)| split_reference(to).0));
    for steps in scenario.services.get(name).into_iter().flat_map(|service| service.endpoints.values()) {
        walk("", steps, &mut |_, step| {
            found.extend(step.calls().iter().map(|call| split_reference(&call.to).0));
            if let Step::Use(usage) = step {
                found.push(&usage.of);
            }
        });
    }
    found
}
