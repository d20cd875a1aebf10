//! Cuts a connected system down to the slice around one service, so that its drills simulate less.
//!
//! If `web` calls `cart` and `search`, and `search` calls `index`, a drill on `cart` leaves out `search` and `index`. The
//! call from `web` becomes a `Sleep` for as long as those two take. That is right only for a service that always answers
//! in the same time, so any other one stays, together with everything that sends it requests.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::split_reference;
use gameday_syntax::tree::Item;
use sim_core::SimDuration;

use super::independent_groups::{LeftOut, REPLACED, bound_by_pod_rules, mentions, shares_resources};

/// The fields that cannot delay or refuse a request to a healthy service with little load.
const PLAIN_FIELDS: [&str; 14] = [
    "metadata",
    "replicas",
    "workers",
    "cores",
    "queue",
    "memory",
    "pod",
    "probes",
    "autoscaler",
    "budget",
    "balancer",
    "gitops",
    "rollout",
    "endpoints",
];
/// The policies that do nothing as long as the callee is healthy.
const PLAIN_POLICIES: [&str; 2] = ["Timeout", "Retry"];
/// The sections whose entries go with the one service that they are about.
const CAVEATS: [&str; 2] = ["not_modelled", "unknowns"];

/// What the slices of a system can leave out. The default leaves out nothing.
#[derive(Debug, Default)]
pub(super) struct Slices {
    /// The services that each service mentions.
    callees: BTreeMap<String, BTreeSet<String>>,
    /// The services that mention each service.
    callers: BTreeMap<String, Vec<String>>,
    /// The services that every slice keeps.
    fixed: BTreeSet<String>,
}

impl Slices {
    /// `is_idle` says whether a service has so little load that no request waits for it.
    pub(super) fn of(scenario: &Item, is_idle: &dyn Fn(&str) -> bool) -> Slices {
        let services = scenario.all("services");
        let names = BTreeSet::from_iter(services.iter().map(|service| service.name.clone()));
        let has_distances = scenario.get("network").is_some() || scenario.all("regions").len() > 1;
        if has_distances || shares_resources(scenario, &names) {
            return Slices::default();
        }

        let mut slices = Slices { fixed: bound_by_pod_rules(services), ..Slices::default() };
        for service in services {
            let callees = BTreeSet::from_iter(mentions(service, &names));
            for callee in &callees {
                slices.callers.entry(callee.clone()).or_default().push(service.name.clone());
            }
            slices.callees.insert(service.name.clone(), callees);

            let mut rest = service.clone();
            for_each_step(&mut rest, &mut |step| {
                if plain_callee(step).is_some() {
                    step.replace(Item::new("()"));
                }
            });
            slices.fixed.extend(mentions(&rest, &names).into_iter().filter(|name| *name != service.name));
            if !is_plain(service) || !is_idle(&service.name) {
                slices.fixed.insert(service.name.clone());
            }
        }

        for section in scenario.members() {
            let name = section.name.as_str();
            if CAVEATS.contains(&name) {
                let entries = section.members().iter().map(|entry| BTreeSet::from_iter(mentions(entry, &names)));
                slices.fixed.extend(entries.filter(|mentioned| mentioned.len() > 1).flatten());
            } else if name != "services" && !REPLACED.contains(&name) {
                slices.fixed.extend(mentions(section, &names));
            }
        }
        slices
    }

    /// The services outside the slice of `subject`. The slice has the subject, its callees, and all callers of those.
    pub(super) fn beyond(&self, subject: &str) -> LeftOut {
        let Some((subject, callees)) = self.callees.get_key_value(subject) else { return LeftOut::new() };
        let mut left_out = LeftOut::from_iter(self.callees.keys().cloned());
        let mut open = Vec::from_iter(self.fixed.iter().chain(callees).chain([subject]));
        while let Some(name) = open.pop() {
            if left_out.remove(name) {
                open.extend(self.callers.get(name).into_iter().flatten());
            }
        }
        left_out
    }
}

/// Replaces each call that crosses into `left_out` with a wait of the same length.
pub(super) fn replace_calls(scenario: &mut Item, left_out: &LeftOut) {
    let services = scenario.all("services");
    let kept = services.iter().filter(|service| !left_out.contains(&service.name));
    let callees = kept.flat_map(steps).filter_map(plain_callee);
    let crossing = callees.filter(|to| left_out.contains(split_reference(to).0));
    let times = BTreeMap::from_iter(crossing.filter_map(|to| response_time(scenario, &to).map(|time| (to, time))));
    if times.is_empty() {
        return;
    }

    for service in scenario.at_mut(&["services"]).into_iter().flat_map(Item::members_in_place) {
        for_each_step(service, &mut |step| {
            if let Some(time) = plain_callee(step).and_then(|to| times.get(&to)) {
                step.replace(Item::new(format!("Sleep(\"{time}\")")));
            }
        });
    }
}

/// How long the endpoint that `reference` names takes, with all its calls. `None` if that varies.
fn response_time(scenario: &Item, reference: &str) -> Option<SimDuration> {
    let (service, endpoint) = split_reference(reference);
    let endpoints = scenario.at(&["services", service, "endpoints"])?;
    let endpoint = match (endpoint, endpoints.members()) {
        (None, [only]) => only,
        _ => endpoints.get(endpoint.unwrap_or("request"))?,
    };
    let time = |step: &Item| own_time(step).or_else(|| response_time(scenario, &plain_callee(step)?));
    endpoint.members().iter().map(time).sum()
}

/// Whether `service` takes a constant time and never fails, as long as it is healthy and its callees are plain too.
fn is_plain(service: &Item) -> bool {
    let mut containers = service.at(&["pod", "containers"]).into_iter().flat_map(Item::members);
    service.members().iter().all(|field| PLAIN_FIELDS.contains(&field.name.as_str()))
        && containers.all(|container| container.get("work").is_none())
        && steps(service).all(|step| own_time(step).is_some() || plain_callee(step).is_some())
}

/// The time of a step that calls nothing, if it is constant and the step succeeds.
fn own_time(step: &Item) -> Option<SimDuration> {
    match (step.head(), step.members()) {
        ("Work" | "Sleep", [time]) => time.as_string()?.parse().ok(),
        ("Answer", [outcome]) if outcome.is("Ok") => Some(SimDuration::ZERO),
        _ => None,
    }
}

/// The endpoint that `step` calls, if it is a single call that only waits for the answer.
fn plain_callee(step: &Item) -> Option<String> {
    let is_plain = step.head() == "Call"
        && step.members().iter().all(|field| ["to", "policies"].contains(&field.name.as_str()))
        && step.all("policies").iter().all(|policy| PLAIN_POLICIES.contains(&policy.head()));
    step.get("to").filter(|_| is_plain)?.as_string()
}

/// The steps of all endpoints of `service`, without those inside other steps.
fn steps(service: &Item) -> impl Iterator<Item = &Item> {
    service.all("endpoints").iter().flat_map(Item::members)
}

fn for_each_step(service: &mut Item, edit: &mut dyn FnMut(&mut Item)) {
    let endpoints = service.members_in_place().iter_mut().filter(|field| field.name == "endpoints");
    for step in endpoints.flat_map(Item::members_in_place).flat_map(Item::members_in_place) {
        edit(step);
    }
}
