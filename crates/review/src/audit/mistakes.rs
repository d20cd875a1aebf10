//! Tells the workloads that a mistake in the configuration can make fail from those that fail for another reason.

use std::collections::BTreeSet;

use gameday_loader::schema::{Scenario, Service, Step, walk};
use gameday_studies::drills::Part;
use models::outcome::Outcome;

use crate::scenario_versions::Flaw;
use crate::scope::edges;

/// The endings of the kinds of object that decide where a request goes.
const ROUTING_KINDS: [&str; 4] = ["Route", "Service", "Ingress", "DestinationRule"];

/// The workloads whose requests can reach one of `mistakes`.
///
/// That is a service with a mistake of its own or, if a route has one, a service that answers with an error in its place.
pub(super) fn affected_workloads(scenario: &Scenario, mistakes: &[Flaw]) -> BTreeSet<String> {
    let has_broken_route = mistakes.iter().any(is_of_route);
    let mut open = Vec::new();
    for (name, service) in &scenario.services {
        if mistakes.iter().any(|flaw| flaw.name == *name) || has_broken_route && has_failing_step(service) {
            open.push(Part::Service(name.clone()));
        }
    }

    let edges = edges(scenario);
    let mut affected = BTreeSet::new();
    while let Some(part) = open.pop() {
        if affected.insert(part.clone()) {
            open.extend(edges.keys().filter(|(_, callee)| *callee == part).map(|(caller, _)| caller.clone()));
        }
    }
    affected.iter().filter(|part| matches!(part, Part::Workload(_))).map(|part| part.name().to_owned()).collect()
}

fn is_of_route(flaw: &Flaw) -> bool {
    let kind = flaw.kind.split(' ').next().unwrap_or_default();
    ROUTING_KINDS.iter().any(|ending| kind.ends_with(ending))
}

fn has_failing_step(service: &Service) -> bool {
    let mut fails = false;
    for steps in service.endpoints.values() {
        walk("", steps, &mut |_, step| fails |= matches!(step, Step::Fail(_) | Step::Answer(Outcome::Error)));
    }
    fails
}
