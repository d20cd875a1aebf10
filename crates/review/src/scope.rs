//! Decides which services a review tests: those that have changed, their callers and their dependencies.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::{Caller, each_call};
use gameday_loader::schema::{Scenario, Service, Step, split_reference, walk};
use gameday_loader::text;
use gameday_studies::drills::Part;

use super::shared_conditions::Candidate;

#[derive(Debug, Default)]
pub(super) struct Scope {
    /// The services of the new version whose own settings, or the policies of the calls to them, have changed.
    pub(super) changed: Vec<String>,
    /// The unchanged services that directly call a changed service.
    pub(super) callers: Vec<String>,
    /// The targets of dependency faults: the changed services and their dependencies. Each target maps to the callers
    /// whose calls to it are tested.
    pub(super) dependencies: BTreeMap<Part, BTreeSet<Part>>,
}

/// The call graph: maps each (caller, callee) pair to the policies of its calls.
pub(super) type Edges = BTreeMap<(Part, Part), BTreeSet<String>>;

pub(super) fn edges(scenario: &Scenario) -> Edges {
    let mut edges = Edges::new();
    each_call(scenario, &mut |caller, to, policies| {
        let caller = match caller {
            Caller::Service(id) => {
                scenario.services.get_index(id.0.into()).map(|(name, _)| Part::Service(name.clone()))
            }
            Caller::Workload(id) => {
                scenario.workloads.get_index(id.0.into()).map(|(name, _)| Part::Workload(name.clone()))
            }
            Caller::Probes | Caller::Component(_) => None,
        };
        if let Some(caller) = caller {
            let callee = Part::Service(split_reference(to).0.to_owned());
            edges.entry((caller, callee)).or_default().insert(text::write("", &policies));
        }
    });
    for (name, service) in &scenario.services {
        for steps in service.endpoints.values() {
            walk("", steps, &mut |_, step| {
                if let Step::Use(usage) = step {
                    edges.entry((Part::Service(name.clone()), Part::Component(usage.of.clone()))).or_default();
                    if let Some(host) = scenario.components.get(&usage.of).and_then(|own| own.host_endpoint()) {
                        let host = Part::Service(split_reference(host).0.to_owned());
                        edges.entry((Part::Service(name.clone()), host)).or_default();
                    }
                }
            });
        }
    }
    edges
}

fn is_same(old: &Service, new: &Service) -> bool {
    let plain = |service: &Service| {
        let mut service = service.clone();
        service.metadata = None;
        service
    };
    plain(old) == plain(new)
}

impl Scope {
    /// Finds the services to test, from the differences between two versions. Empty if either version is invalid.
    pub(super) fn between(base: &Candidate, head: &Candidate) -> Scope {
        let has_real_nodes = base.has_real_nodes || head.has_real_nodes;
        let Some((base, head)) = base.scenario().zip(head.scenario()) else { return Scope::default() };
        let old = edges(base);
        let new = edges(head);
        let changed = changed(base, head, [&old, &new], has_real_nodes);
        let is_changed = |part: &Part| matches!(part, Part::Service(name) if changed.contains(name));
        let mut scope = Scope::default();
        for (edge @ (caller, callee), policies) in new.iter().filter(|((caller, callee), _)| caller != callee) {
            if let (Part::Service(name), false, true) = (caller, is_changed(caller), is_changed(callee)) {
                scope.callers.push(name.clone());
            }
            let is_tested = match caller {
                Part::Workload(name) => base.workloads.contains_key(name) && old.get(edge) != Some(policies),
                _ => is_changed(caller) || is_changed(callee),
            };
            if is_tested {
                scope.dependencies.entry(callee.clone()).or_default().insert(caller.clone());
            }
        }
        scope.callers.dedup();
        Scope { changed: head.services.keys().filter(|name| changed.contains(*name)).cloned().collect(), ..scope }
    }

    /// Whether the service or component named `subject` is a changed service, or a caller or dependency of one.
    pub(super) fn includes(&self, subject: &str) -> bool {
        self.changed.iter().chain(&self.callers).any(|name| name == subject)
            || self.dependencies.keys().any(|part| part.name() == subject)
    }
}

fn changed(base: &Scenario, head: &Scenario, [old, new]: [&Edges; 2], has_real_nodes: bool) -> BTreeSet<String> {
    let is_new =
        |(name, service): &(&String, &Service)| base.services.get(*name).is_none_or(|old| !is_same(old, service));
    let mut changed: BTreeSet<String> = head.services.iter().filter(is_new).map(|(name, _)| name.clone()).collect();
    for (edge @ (caller, callee), policies) in new {
        let is_other = |name: &String| base.components.get(name) != head.components.get(name);
        match callee {
            Part::Service(name) if old.get(edge).is_some_and(|before| before != policies) => {
                _ = changed.insert(name.clone())
            }
            Part::Component(name) if is_other(name) => _ = changed.insert(caller.name().to_owned()),
            _ => {}
        }
    }
    for (name, component) in head.components.iter().filter(|(name, own)| base.components.get(*name) != Some(own)) {
        changed.extend(component.calls().into_iter().map(|(_, to)| split_reference(to).0.to_owned()));
        changed.extend(head.host(name).map(|(host, _)| host.to_owned()));
    }
    for (name, workload) in &head.workloads {
        if base.workloads.get(name).is_some_and(|old| old != workload) {
            changed.extend(workload.targets().into_iter().map(|(_, to)| split_reference(to).0.to_owned()));
        }
    }
    let is_shared = base.cluster != head.cluster
        || base.network != head.network
        || base.regions != head.regions
        || base.quotas != head.quotas;
    // A cluster-wide change affects every service. Guessed node pools are derived from the pods, so their differences
    // count only if no service changed.
    if is_shared || (has_real_nodes || changed.is_empty()) && base.nodes != head.nodes {
        changed.extend(head.services.keys().cloned());
    }
    changed
}
