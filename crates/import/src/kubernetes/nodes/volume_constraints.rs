//! Approximates a Deployment's PersistentVolumeClaim with scheduling constraints, because only StatefulSets have
//! volumes in a scenario.

use super::super::placement::{HOST, HOSTNAME, REGION, ZONE};
use super::Machine;
use super::places::STATED_ZONE;
use crate::system::{
    Neighbours, Operator, Places, Reach, Requirement, Scope, Sharing, Strategy, System, Workload, is_zero,
};
use crate::value_origin::Sourced;

/// Whether a second pod of `workload` may be unable to mount its volume.
fn is_exclusive(workload: &Workload) -> bool {
    let placement = &workload.placement;
    let Some(Sourced { value: volume, .. }) = &placement.claim else { return false };
    let mut rules = placement.neighbours.iter().map(|rule| &rule.value);
    // Pods on the same node can share the volume. With a local volume they are always on the same node, because the
    // scheduler places them where the volume is.
    let is_on_one_node = volume.reach == Reach::Node
        || placement.terms().iter().all(|term| {
            let mut hosts = term.iter().filter(|own| [HOST, HOSTNAME].contains(&&*own.key));
            hosts.any(|own| own.operator == Operator::In && own.values.len() == 1)
        })
        || rules.any(|rule| !rule.is_apart && rule.on == Scope::Node && rule.weight.is_none());
    volume.sharing == Sharing::OnePod || (volume.sharing == Sharing::OneNode && !is_on_one_node)
}

/// Whether a rollout deadlocks: the only pod holds its volume until the new pod is ready, but the new pod needs it.
pub(super) fn blocks_release(workload: &Workload) -> bool {
    let keeps_old_pod = match &workload.strategy {
        // With one replica, a `maxUnavailable` below 100% rounds down to zero, so the old pod stays. If `maxSurge` is
        // zero too, Kubernetes allows one unavailable pod.
        Some(Strategy::RollingUpdate { max_surge, max_unavailable }) => {
            let is_none = max_unavailable == "0" || (max_unavailable.ends_with('%') && max_unavailable != "100%");
            is_none && !is_zero(max_surge)
        }
        None | Some(Strategy::Recreate | Strategy::OnDelete) => false,
        Some(_) => true,
    };
    keeps_old_pod && workload.replicas == 1 && workload.kind != "DaemonSet" && is_exclusive(workload)
}

/// Reports the mounted claims that are only approximated. Only a single-pod StatefulSet's claim is fully modelled.
pub(super) fn report(system: &mut System) {
    for workload in &system.workloads {
        let Some(claim) = &workload.placement.claim else { continue };
        let reason = if workload.stateful.is_some() && workload.replicas <= 1 {
            system.ledger.accept(&claim.origin);
            continue;
        } else if blocks_release(workload) {
            "a release hangs if its pod lands on another node, as the scenario assumes; use the strategy Recreate"
        } else if workload.replicas > 1 && is_exclusive(workload) {
            "its pods share a volume that attaches to one node, so those on other nodes never start"
        } else {
            "a new pod does not wait for the volume, and stays in its zone only if the scenario has nodes"
        };
        system.ledger.omit(&claim.origin, reason);
    }
}

/// Pins each Deployment that has a zonal volume to the zone of its pod. Without a pod, guesses one, unless the Deployment
/// already selects zones or hosts, or has a required pod affinity or anti-affinity rule.
pub(super) fn pin(workloads: &mut [Workload], places: &Places, machines: &[Machine]) {
    let mut turn = 0;
    for workload in workloads.iter_mut().filter(|workload| workload.stateful.is_none() && workload.kind != "DaemonSet")
    {
        let placement = &mut workload.placement;
        let is_free = !placement
            .requirements()
            .any(|requirement| [ZONE, STATED_ZONE, HOST, HOSTNAME].contains(&&*requirement.key))
            && placement.neighbours.iter().all(|rule| rule.value.weight.is_some());
        let regions = Vec::from_iter(placement.requirements().filter(|own| own.key == REGION).map(|own| own.clone()));
        let is_allowed = |(_, region): &(&String, &String)| regions.iter().all(|own| own.accepts(Some(region)));
        let zones = Vec::from_iter(places.zones.iter().zip(&places.regions).filter(is_allowed).map(|(zone, _)| zone));
        let Some(claim) = placement.claim.as_ref().filter(|claim| claim.value.reach <= Reach::Zone) else { continue };
        let node = workload.live.pods.iter().find_map(|pod| pod.node.as_ref());
        let home = node.and_then(|node| machines.iter().find(|machine| machine.name == *node)).map(|machine| {
            let own = match claim.value.reach {
                Reach::Node => Requirement::equal(HOSTNAME, &machine.name),
                _ => Requirement::equal(ZONE, &machine.labels[ZONE]),
            };
            Sourced::new(own, machine.origin.clone())
        });
        let reason = "its volume is in one zone, which the files do not name";
        let guess = || {
            turn += 1;
            Some(Sourced::guess(Requirement::equal(ZONE, zones.iter().cycle().nth(turn - 1)?), reason))
        };
        placement.selector.extend(home.or_else(|| is_free.then(guess)?));
    }
}

/// Models a rollout that is blocked by an exclusive volume: adds region-wide anti-affinity, so that only one of the
/// workload's pods can run at a time.
pub(super) fn keep_exclusive(system: &mut System) {
    for (position, workload) in system.workloads.iter_mut().enumerate().filter(|(_, workload)| blocks_release(workload))
    {
        let rule = Neighbours {
            is_apart: true,
            on: Scope::Region,
            is_same_version: false,
            weight: None,
            namespaces: Vec::new(),
            selector: Vec::new(),
            label: ("app".to_owned(), workload.name.clone()),
            workloads: [position].into(),
        };
        let reason = "a second pod is assumed to land on another node, where it waits for the volume";
        workload.placement.neighbours.push(Sourced::guess(rule, reason));
    }
}
