//! Finds the counterpart of a service that a change adds to the backends of a load balancer.
//!
//! If `app2` joins `app1` behind nginx, the loss of `app2` is compared with the loss of `app1` in the old version.
//! Compared with no fault at all, every added backend would be a regression. So would a move from one database to
//! another.

use std::collections::BTreeSet;

use gameday_loader::layout::{Caller, each_call};
use gameday_loader::schema::{Scenario, Step, split_reference, walk};

use super::testable_changes::calls;

/// The old backend that shares, or had, all calls to the service `name`, if only the new version calls that service.
pub(super) fn peer(name: &str, [old, new]: [&Scenario; 2]) -> Option<String> {
    if let Some(peer) = predecessor(name, [old, new]) {
        return Some(peer);
    }
    if is_called(old, name) {
        return None;
    }
    if let Some(peer) = behind_same_service(name, [old, new]) {
        return Some(peer);
    }

    let mut peers = Vec::new();
    for (caller, service) in &new.services {
        for (endpoint, steps) in &service.endpoints {
            let old_steps = old.services.get(caller).and_then(|service| service.endpoints.get(endpoint));
            let [before, after] = [old_steps.map_or(&[][..], Vec::as_slice), steps].map(calling_steps);
            for (at, step) in after.iter().enumerate().filter(|(_, step)| callees(step).any(|own| own == name)) {
                peers.push(before.get(at).filter(|_| before.len() == after.len()).and_then(|old| peer_in(old, step)));
            }
        }
    }
    peers.first()?.clone().filter(|first| peers.iter().all(|peer| peer.as_ref() == Some(first)))
}

/// The service that every caller of `name` has stopped calling, if none of them called `name` before.
fn predecessor(name: &str, [old, new]: [&Scenario; 2]) -> Option<String> {
    let [before, after] = [old, new].map(calls);
    let callers = BTreeSet::from_iter(after.iter().filter(|(_, callee)| callee == name).map(|(caller, _)| caller));
    let dropped = Vec::from_iter(before.difference(&after).filter(|(caller, _)| callers.contains(caller)));

    let (_, first) = dropped.first()?;
    let is_replaced = dropped.len() == callers.len() && dropped.iter().all(|(_, callee)| callee == first);
    let is_new = before.iter().all(|(_, callee)| callee != name);
    (is_replaced && is_new && old.services.contains_key(first)).then(|| first.clone())
}

/// An old workload that the same Kubernetes Service selects as the workload `name`.
fn behind_same_service(name: &str, [old, new]: [&Scenario; 2]) -> Option<String> {
    let shared = kubernetes_service(new, name)?;
    let is_peer = |other: &&String| kubernetes_service(new, other) == Some(shared) && is_called(old, other);
    old.services.keys().find(is_peer).cloned()
}

/// The namespace and the name of the Kubernetes Service that selects the workload `name`, if that was imported.
fn kubernetes_service<'a>(scenario: &'a Scenario, name: &str) -> Option<(Option<&'a String>, &'a String)> {
    let (name, service) = scenario.services.get_key_value(name)?;
    let metadata = service.metadata.as_ref()?;
    Some((metadata.namespace.as_ref(), metadata.service.as_ref().or(metadata.name.as_ref()).unwrap_or(name)))
}

/// Whether `peer` stands in for the service `name` in this version. An import guesses clients for a server without
/// callers, so those do not count if a service calls the peer.
pub(super) fn stands_in(scenario: &Scenario, peer: &str, name: &str) -> bool {
    let callees = BTreeSet::from_iter(calls(scenario).into_iter().map(|(_, callee)| callee));
    !is_called(scenario, name) || !callees.contains(name) && callees.contains(peer)
}

/// Whether anything but a probe calls the service `name`.
fn is_called(scenario: &Scenario, name: &str) -> bool {
    let mut is_called = false;
    each_call(scenario, &mut |caller, to, _| {
        is_called |= !matches!(caller, Caller::Probes) && split_reference(to).0 == name;
    });
    is_called
}

/// The first backend of the step `old`, if `new` balances its calls over all the old backends.
fn peer_in(old: &Step, new: &Step) -> Option<String> {
    let keeps_all = callees(old).all(|kept| callees(new).any(|own| own == kept));
    callees(old).next().filter(|_| keeps_all && matches!(new, Step::Balance(_))).map(str::to_owned)
}

fn calling_steps(steps: &[Step]) -> Vec<Step> {
    let mut found = Vec::new();
    walk("", steps, &mut |_, step| found.extend((!step.calls().is_empty()).then(|| step.clone())));
    found
}

fn callees(step: &Step) -> impl Iterator<Item = &str> {
    step.calls().iter().map(|call| split_reference(&call.to).0)
}
