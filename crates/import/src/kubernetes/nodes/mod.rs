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
use super::placement::{HOST, HOSTNAME, REGION, UNREACHABLE, ZONE};
use crate::Reading;
use crate::field_accounting::{Ledger, Omission};
use crate::system::{self, Operator, Places, Pool, Reach, Requirement, Scope, System, Workload};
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
    volume_constraints::report(system);
    if system.workloads.is_empty()
        || machines.is_empty() && blueprints.is_empty() && !system.workloads.iter().any(needs_nodes)
    {
        return without_nodes(system);
    }
    let Sourced { value: zones, origin } = zones(system, &machines, &blueprints);
    let mut places = Places { region: merge_regions(system, &machines), zones };
    for zone in 0..places.zones.len() {
        if places.zones[zone].is_empty() {
            places.zones[zone] = places.default_name(zone);
        }
    }
    machines
        .iter_mut()
        .for_each(|machine| _ = machine.labels.entry(ZONE.to_owned()).or_insert(places.zones[0].clone()));
    blueprints.iter_mut().flat_map(|own| &mut own.requirements).for_each(|own| move_to_region(own, &places.region));
    name_hosts(system, &machines);
    volume_constraints::pin(&mut system.workloads, &places, &machines);
    system.cluster.places = Sourced::new(places, origin);
    system.cluster.pools = pools::pools(system, &machines, &blueprints);
    if machines.is_empty() {
        system.workloads.iter_mut().for_each(|workload| omit_host_ports(workload, &mut system.ledger));
    }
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
/// tolerations other than those for lost nodes are reported as not modelled.
fn without_nodes(system: &mut System) {
    for workload in &mut system.workloads {
        let placement = &mut workload.placement;
        let selector = placement.selector.drain(..);
        let required = placement.required.drain(..);
        for origin in selector.map(|setting| setting.origin).chain(required.map(|setting| setting.origin)) {
            system.ledger.accept(&origin);
        }
        placement.tolerations.retain_mut(|Sourced { value: own, origin }| {
            let is_for_lost_nodes = own.key.as_deref().is_none_or(|key| key == UNREACHABLE)
                && own.effect.is_none_or(|effect| effect == "NoExecute");
            match is_for_lost_nodes {
                true => own.key = Some(UNREACHABLE.to_owned()),
                false => system.ledger.omit(origin, "the files describe no tainted nodes"),
            }
            own.seconds.iter().for_each(|seconds| system.ledger.accept(&seconds.origin));
            is_for_lost_nodes
        });
        (placement.never_preempts, placement.overhead) = (None, None);
        omit_host_ports(workload, &mut system.ledger);
    }
}

/// Leaves out a workload's host ports, because a guessed number of nodes must not decide whether its pods fit.
fn omit_host_ports(workload: &mut Workload, ledger: &mut Ledger) {
    for port in workload.placement.host_ports.drain(..) {
        ledger.omit(&port.origin, "pods that share the ports of a node are kept apart only if the files have Nodes");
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

/// Moves everything to one region, and returns its name. Reports the others that the files name.
fn merge_regions(system: &mut System, machines: &[Machine]) -> String {
    let of_nodes = machines.iter().filter_map(|own| Some((own.labels.get(REGION)?.clone(), Some(own.origin.clone()))));
    let mut named: BTreeMap<String, Option<Origin>> = of_nodes.collect();
    for workload in &mut system.workloads {
        let origin = workload.origins.of("").next().cloned();
        let required =
            workload.placement.requirements().filter(|own| own.key == REGION && own.operator == Operator::In);
        named.extend(required.filter_map(|own| Some((own.values.first()?.clone(), origin.clone()))));
    }
    let region = named.keys().next().map_or(system::REGION, String::as_str).to_owned();
    for (name, location) in named.iter().skip(1).filter_map(|(name, own)| Some((name, own.as_ref()?.location()?))) {
        let reason = format!("it is merged with {region}, so the two have no latency between them and fail together");
        system.ledger.report(Omission::new(location.clone(), "Region", name, "").reason(reason));
    }
    let all = system.workloads.iter_mut().flat_map(|workload| workload.placement.requirements());
    all.for_each(|own| move_to_region(own, &region));
    region
}

fn move_to_region(requirement: &mut Requirement, region: &str) {
    if requirement.key == REGION && requirement.operator == Operator::In {
        requirement.values = vec![region.to_owned()];
    }
}

/// Makes the requirements on hosts that the files describe refer to the names of their nodes.
fn name_hosts(system: &mut System, machines: &[Machine]) {
    let names = machines.iter().flat_map(|own| [(&own.labels[HOST], &own.name), (&own.name, &own.name)]);
    let names = BTreeMap::from_iter(names);
    for requirement in system.workloads.iter_mut().flat_map(|workload| workload.placement.requirements()) {
        let known: Option<Vec<String>> =
            requirement.values.iter().map(|host| Some((*names.get(host)?).clone())).collect();
        if let Some(values) = known.filter(|_| requirement.key == HOST && !machines.is_empty()) {
            (requirement.key, requirement.values) = (HOSTNAME.to_owned(), values);
        }
    }
}

/// Whether a node of `pool`, in a zone and perhaps with a name, meets every requirement of the node selector `term`.
fn meets(pool: &Pool, (zone, name): (usize, Option<&str>), places: &Places, term: &[Requirement]) -> bool {
    term.iter().all(|requirement| match requirement.key.as_str() {
        ZONE => requirement.accepts(Some(&places.zones[zone])),
        REGION => requirement.accepts(Some(&places.region)),
        HOSTNAME => requirement.accepts(name),
        _ => requirement.is_met(&pool.labels),
    })
}

/// The nodes of `pool` that can run the pods of `workload`, by their position.
fn eligible(pool: &Pool, places: &Places, workload: &Workload) -> impl Iterator<Item = usize> {
    let terms = workload.placement.terms();
    let count = if workload.placement.tolerates(&pool.taints) { pool.count.value as usize } else { 0 };
    (0..count).filter(move |index| {
        let zone =
            if pool.zones.is_empty() { index % places.zones.len() } else { pool.zones[index % pool.zones.len()] };
        let name = pool.nodes.get(*index).map(|node| node.name.as_str());
        terms.iter().any(|term| meets(pool, (zone, name), places, term))
    })
}

/// Gives the DaemonSet at `position` a pod on each node that it can run on.
fn count_daemons(system: &mut System, position: usize) {
    let workload = &system.workloads[position];
    let cluster = &system.cluster;
    let mut replicas = Sourced::new(0, Origin::Default(super::field_values::KUBERNETES));
    for pool in &cluster.pools {
        let nodes = eligible(pool, &cluster.places.value, workload).count() as u32;
        replicas.value += nodes;
        if nodes > 0 && pool.count.origin.is_guess() {
            replicas.origin = Origin::guess("one pod on each of the guessed nodes");
        }
    }
    let workload = &mut system.workloads[position];
    workload.replicas = workload.origins.keep("replicas", replicas);
}
