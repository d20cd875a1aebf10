//! Infers the scenario's availability zones and node pools from the imported Kubernetes files.
//!
//! A scenario gets nodes only if the files describe some, or have a setting that needs them: a scheduling constraint, a
//! DaemonSet, a local volume, or a volume that blocks a release. Otherwise no cluster is guessed, because its total CPU
//! and zone layout would affect the results with no basis in the files. Node faults work without node pools, since each
//! pod then has its own node.

mod objects;
mod pools;
mod sizing;
mod volume_constraints;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::objects::{Blueprint, Machine, node, node_pool};
use super::placement::{EVICTION_SECONDS, REGION, ZONE};
use crate::Reading;
use crate::system::{self, Operator, Pool, Reach, Requirement, Scope, System, Workload};
use crate::value_origin::{Origin, Sourced};

/// The number of zones to assume if the files do not list them.
const ZONES: usize = 3;
/// The maximum number of guessed zones. No region of a cloud provider has more.
const ZONES_MAX: usize = 6;

/// The default value of the node label `key` on guessed nodes, used unless a pod requires another value.
fn usual_value(key: &str) -> Option<&'static str> {
    match key.strip_prefix("beta.").unwrap_or(key) {
        "kubernetes.io/os" => Some("linux"),
        "kubernetes.io/arch" => Some("amd64"),
        _ => None,
    }
}

/// Fills in `System::cluster`, and the replicas of DaemonSets.
pub(super) fn plan(reading: &mut Reading<'_>) {
    let mut machines = std::mem::take(&mut reading.kubernetes.machines);
    let mut blueprints = std::mem::take(&mut reading.kubernetes.blueprints);
    let system = &mut reading.system;
    evictions(system);
    volume_constraints::report(system);
    if system.workloads.is_empty()
        || machines.is_empty() && blueprints.is_empty() && !system.workloads.iter().any(needs_nodes)
    {
        return without_nodes(system);
    }
    system.cluster.zones = zones(system, &machines, &blueprints);
    rename_places(system, &mut machines, &mut blueprints);
    let zones = system.cluster.zones.value.len();
    volume_constraints::pin(&mut system.workloads, zones);
    system.cluster.pools = pools::pools(system, &machines, &blueprints);
    if machines.len() != 1 {
        volume_constraints::keep_exclusive(system);
    }
    for position in 0..system.workloads.len() {
        if system.workloads[position].kind == "DaemonSet" {
            count_daemons(system, position);
        }
    }
}

fn needs_nodes(workload: &Workload) -> bool {
    let placement = &workload.placement;
    let is_usual =
        |requirement: &Requirement| usual_value(&requirement.key).is_some_and(|value| requirement.accepts(Some(value)));
    let volume = workload.stateful.as_ref().and_then(|stateful| stateful.volume.as_ref());
    workload.kind == "DaemonSet"
        || volume_constraints::blocks_release(workload)
        || volume.is_some_and(|volume| volume.reach == Reach::Node)
        || !(placement.spread.is_empty() && placement.neighbours.is_empty() && placement.preferred.is_empty())
        || !placement.terms().iter().any(|term| term.iter().all(is_usual))
}

/// Clears the placement constraints when the scenario has no nodes. Node selectors are dropped silently, and
/// tolerations are reported as not modelled.
fn without_nodes(system: &mut System) {
    for workload in &mut system.workloads {
        let placement = &mut workload.placement;
        let selector = placement.selector.drain(..);
        let required = placement.required.drain(..);
        for origin in selector.map(|setting| setting.origin).chain(required.map(|setting| setting.origin)) {
            system.ledger.accept(&origin);
        }
        for toleration in placement.tolerations.drain(..) {
            system.ledger.omit(&toleration.origin, "the files describe no tainted nodes");
        }
    }
}

/// Imports `tolerationSeconds` only if all workloads use the same value, because a scenario has a single eviction delay
/// for the whole cluster.
fn evictions(system: &mut System) {
    let longest =
        |workload: &Workload| workload.placement.eviction_seconds.iter().map(|time| time.value).reduce(f64::max);
    let evicted = || system.workloads.iter().filter(|workload| workload.kind != "DaemonSet");
    let mut times = evicted().map(|workload| longest(workload).unwrap_or(EVICTION_SECONDS));
    let common = times.next().filter(|first| first.is_finite() && times.all(|time| time == *first));
    let applied = common.unwrap_or(EVICTION_SECONDS);
    system.cluster.eviction_seconds = common.filter(|seconds| *seconds != EVICTION_SECONDS);
    for workload in &system.workloads {
        for time in &workload.placement.eviction_seconds {
            if time.value == applied || workload.kind == "DaemonSet" {
                system.ledger.accept(&time.origin);
            } else {
                let reason = "all pods leave a lost node after the same time, `cluster.node_lifecycle.toleration`";
                system.ledger.omit(&time.origin, reason);
            }
        }
    }
}

/// The zones named in the files, in alphabetical order. Adds unnamed zones if the files do not describe the nodes.
fn zones(system: &mut System, machines: &[Machine], blueprints: &[Blueprint]) -> Sourced<Vec<String>> {
    let is_zone = |requirement: &&Requirement| requirement.key == ZONE;
    let machine_zones = machines.iter().filter_map(|machine| machine.labels.get(ZONE));
    let pool_zones = blueprints.iter().flat_map(|blueprint| &blueprint.requirements).filter(is_zone);
    let pool_zones = pool_zones
        .filter(|requirement| requirement.operator == Operator::In)
        .flat_map(|requirement| &requirement.values);
    let mut names: BTreeSet<String> = machine_zones.chain(pool_zones).cloned().collect();
    let is_open =
        |item: &Blueprint| !item.requirements.iter().any(|item| item.key == ZONE && item.operator == Operator::In);
    let described = match machines.first() {
        Some(machine) => Some(machine.origin.clone()),
        None => blueprints
            .first()
            .and_then(|blueprint| blueprint.origin.clone())
            .filter(|_| !blueprints.iter().any(is_open)),
    };
    for workload in &mut system.workloads {
        let named = workload.placement.requirements().filter(|requirement| requirement.key == ZONE);
        names.extend(named.flat_map(|requirement| requirement.values.iter().cloned()));
    }
    // Required zone anti-affinity implies at least as many zones as the workload has replicas.
    let apart = |(position, workload): (usize, &Workload)| {
        let mut rules = workload.placement.neighbours.iter().map(|rule| &rule.value);
        let is_apart = rules.any(|rule| {
            rule.is_apart && rule.on == Scope::Zone && rule.weight.is_none() && rule.workloads.contains(&position)
        });
        if is_apart { system.replicas(workload) as usize } else { 0 }
    };
    let needed = system.workloads.iter().enumerate().map(apart).max().unwrap_or(0).clamp(ZONES, ZONES_MAX);
    let mut names: Vec<String> = names.into_iter().collect();
    names.resize(names.len().max(if described.is_some() { 1 } else { needed }), String::new());
    Sourced::new(names, described.unwrap_or_else(|| Origin::guess("the files do not list the zones")))
}

/// The value of the zone label in the scenario.
fn zone_label(zone: usize) -> String {
    format!("{}-{zone}", system::REGION)
}

/// Replaces the names of zones and regions with those of the scenario.
fn rename_places(system: &mut System, machines: &mut [Machine], blueprints: &mut [Blueprint]) {
    let zones: BTreeMap<&String, String> =
        system.cluster.zones.value.iter().enumerate().map(|(zone, name)| (name, zone_label(zone))).collect();
    let rename = |requirement: &mut Requirement| match (requirement.key.as_str(), requirement.operator) {
        (ZONE, _) => {
            for value in &mut requirement.values {
                *value = zones.get(value).unwrap_or(value).clone();
            }
        }
        (REGION, Operator::In) => requirement.values = vec![system::REGION.to_owned()],
        _ => {}
    };
    system.workloads.iter_mut().flat_map(|workload| workload.placement.requirements()).for_each(rename);
    blueprints.iter_mut().flat_map(|blueprint| &mut blueprint.requirements).for_each(rename);
    for machine in machines {
        let zone = machine.labels.get(ZONE).and_then(|name| zones.get(name)).cloned();
        machine.labels.insert(ZONE.to_owned(), zone.unwrap_or_else(|| zone_label(0)));
    }
}

/// Whether the nodes of `pool` in `zone` meet every requirement of the node selector `term`.
fn meets(pool: &Pool, zone: usize, term: &[Requirement]) -> bool {
    term.iter().all(|requirement| match requirement.key.as_str() {
        ZONE => requirement.accepts(Some(&zone_label(zone))),
        REGION => requirement.accepts(Some(system::REGION)),
        _ => requirement.is_met(&pool.labels),
    })
}

/// The number of nodes in `pool` that can run the pods of `workload`. `zones` is the cluster's zone count.
fn eligible(pool: &Pool, zones: usize, workload: &Workload) -> u32 {
    if !workload.placement.tolerates(&pool.taints) {
        return 0;
    }
    let terms = workload.placement.terms();
    let turns: Vec<usize> = if pool.zones.is_empty() { (0..zones).collect() } else { pool.zones.clone() };
    let count = pool.count.value as usize;
    let nodes = |(turn, zone): (usize, &usize)| match terms.iter().any(|term| meets(pool, *zone, term)) {
        true => (count + turns.len() - 1 - turn) / turns.len(),
        false => 0,
    };
    turns.iter().enumerate().map(nodes).sum::<usize>() as u32
}

/// Gives the DaemonSet at `position` a pod on each node that it can run on.
fn count_daemons(system: &mut System, position: usize) {
    let workload = &system.workloads[position];
    let cluster = &system.cluster;
    let mut replicas = Sourced::new(0, Origin::Default(super::field_values::KUBERNETES));
    for pool in &cluster.pools {
        let nodes = eligible(pool, cluster.zones.value.len(), workload);
        replicas.value += nodes;
        if nodes > 0 && pool.count.origin.is_guess() {
            replicas.origin = Origin::guess("one pod on each of the guessed nodes");
        }
    }
    let workload = &mut system.workloads[position];
    workload.replicas = workload.origins.keep("replicas", replicas);
}
