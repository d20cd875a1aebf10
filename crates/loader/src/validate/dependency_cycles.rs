//! Detects dependency cycles.
//!
//! A cycle of calls is an error, because a request would never finish. A cycle of startup dependencies is a warning,
//! because the services keep running until all of them are down at once.

use std::collections::BTreeSet;

use crate::schema::{Scenario, Step, walk};
use crate::text::{Code, Problem, key};

/// An error about a long cycle names only this many endpoints at the cycle's start, and as many at its end.
const CYCLE_ENDS: usize = 5;

/// The index of a service, and the index of one of its endpoints.
pub(super) type Endpoint = (usize, usize);

/// A call: the endpoint it goes to, and its path in the file.
pub(super) type Edge = (Endpoint, String);

/// Finds the first cycle of calls, if any. All references in the scenario must resolve.
pub(super) fn find(scenario: &Scenario) -> Option<Problem> {
    let mut search = Search { scenario, cleared: BTreeSet::new() };
    scenario.services.values().enumerate().find_map(|(service, settings)| {
        (0..settings.endpoints.len()).find_map(|endpoint| search.visit((service, endpoint)))
    })
}

/// Returns a warning for each cycle of startup dependencies, and for each pool or lock that nested use can deadlock.
/// The scenario must be valid.
pub fn deadlocks(scenario: &Scenario) -> Vec<Problem> {
    let services = &scenario.services;
    let cycle_from = |first: usize| {
        // Breadth-first search that records each service's predecessor. A cycle is reported once, at its first service.
        let mut reached = vec![(first, 0)];
        let mut seen = BTreeSet::new();
        let mut next = 0;
        while let Some(&(at, _)) = reached.get(next) {
            let pod = &services[at].pod;
            let needs = pod.needs.iter().chain(pod.containers.iter().flat_map(|container| &container.needs));
            for needed in needs.filter_map(|name| services.get_index_of(name)) {
                if needed == first {
                    let back = |index: &usize| (*index > 0).then(|| reached[*index].1);
                    let mut names: Vec<&str> = std::iter::successors(Some(next), back)
                        .filter_map(|index| Some(services.get_index(reached[index].0)?.0.as_str()))
                        .collect();
                    names.reverse();
                    return Some(names);
                }
                if needed > first && seen.insert(needed) {
                    reached.push((needed, next));
                }
            }
            next += 1;
        }
        None
    };
    let problem = |names: Vec<&str>| {
        let message = format!("circular startup dependency: {} -> {}", names.join(" -> "), names[0]);
        let field = if services[names[0]].pod.needs.is_empty() { "containers" } else { "needs" };
        Problem::new(Code::StartOrder, format!("services.{}.pod.{field}", key(names[0])), message)
            .help("if all of them are down at once, none can restart; remove one of these `needs`")
    };
    (0..services.len())
        .filter_map(cycle_from)
        .map(problem)
        .chain(crate::schema::nested_use_warnings(scenario))
        .collect()
}

/// Whether any endpoint of service `from` calls service `to`. False if either name is unknown.
pub(super) fn calls_between(scenario: &Scenario, from: &str, to: &str) -> bool {
    let (Some((from, _, settings)), Some(to)) = (scenario.services.get_full(from), scenario.services.get_index_of(to))
    else {
        return false;
    };
    let mut called = (0..settings.endpoints.len()).flat_map(|endpoint| calls(scenario, (from, endpoint)));
    called.any(|((service, _), _)| service == to)
}

struct Search<'a> {
    scenario: &'a Scenario,
    /// The endpoints from which no cycle can be reached.
    cleared: BTreeSet<Endpoint>,
}

impl Search<'_> {
    /// Searches depth first for a call cycle reachable from `start`. It uses an explicit stack, because a chain of
    /// calls can be very long.
    fn visit(&mut self, start: Endpoint) -> Option<Problem> {
        if self.cleared.contains(&start) {
            return None;
        }
        // The current search path: each endpoint with its calls that have not been followed yet.
        let mut trail = vec![(start, calls(self.scenario, start).into_iter())];
        let mut entered = BTreeSet::from([start]);
        while let Some((at, remaining)) = trail.last_mut() {
            let Some((target, path)) = remaining.next() else {
                self.cleared.insert(*at);
                trail.pop();
                continue;
            };
            if self.cleared.contains(&target) {
                continue;
            }
            if !entered.insert(target) {
                let cycle = trail.iter().map(|(at, _)| *at).skip_while(|at| *at != target).chain([target]);
                let mut names: Vec<String> = cycle.map(|at| name(self.scenario, at)).collect();
                if let Some(more @ 2..) = names.len().checked_sub(2 * CYCLE_ENDS) {
                    names.splice(CYCLE_ENDS..CYCLE_ENDS + more, [format!("({more} more)")]);
                }
                let message = format!("calls form a cycle: {}", names.join(" -> "));
                return Some(Problem::new(Code::Cycle, format!("{path}.to"), message));
            }
            trail.push((target, calls(self.scenario, target).into_iter()));
        }
        None
    }
}

fn name(scenario: &Scenario, (service, endpoint): Endpoint) -> String {
    let (service, settings) = scenario.services.get_index(service).expect("resolved names exist");
    let (endpoint, _) = settings.endpoints.get_index(endpoint).expect("resolved names exist");
    format!("{service}/{endpoint}")
}

/// The calls that an endpoint makes, and those that components make on its behalf.
pub(super) fn calls(scenario: &Scenario, (service, endpoint): Endpoint) -> Vec<Edge> {
    let (service, settings) = scenario.services.get_index(service).expect("resolved names exist");
    let (endpoint, steps) = settings.endpoints.get_index(endpoint).expect("resolved names exist");
    let mut edges = Vec::new();
    let path = format!("services.{}.endpoints.{}", key(service), key(endpoint));
    walk(&path, steps, &mut |path, step| {
        for (index, call) in step.calls().iter().enumerate() {
            edges.extend(scenario.resolve(&call.to).map(|target| (target, step.path_of_call(path, index))));
        }
        if let Step::Use(usage) = step
            && let Some(component) = scenario.components.get(&usage.of)
        {
            let called = component.calls().into_iter().filter_map(|(_, to)| scenario.resolve(to));
            edges.extend(called.map(|target| (target, path.to_owned())));
        }
    });
    edges
}
