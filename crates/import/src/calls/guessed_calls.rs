//! Guesses the calls whose addresses the importer cannot see, because they are in source code, in an image or in a
//! Secret that is not in the imported files.

use std::collections::{BTreeMap, BTreeSet};

use super::address_resolution::{Callee, Link, Node, callee};
use super::address_setting_names::Name;
use super::dependency_evidence::{Strength, Target};
use super::{Exposure, Survey};
use crate::system::{Engine, Role, Topology, Workload};

pub(super) fn engine(workload: &Workload) -> Option<Engine> {
    workload.application.store.as_ref().map(|store| store.engine)
}

/// Returns the workload indices of the imported data stores. Read replicas are omitted, because they are used through
/// their primary.
pub(super) fn stores(survey: &Survey<'_>) -> Vec<usize> {
    let is_primary = |workload: &Workload| {
        workload.application.store.as_ref().is_some_and(|store| store.topology.value != Topology::ReadReplicas)
    };
    (0..survey.serves.len()).filter(|index| is_primary(survey.workload(*index))).collect()
}

pub(super) fn uses(survey: &Survey<'_>, node: &Node, engines: &[Engine]) -> bool {
    node.links.iter().any(|link| match link.callee {
        Callee::Store(store) => engine(survey.workload(store)).is_some_and(|engine| engines.contains(&engine)),
        _ => false,
    })
}

/// Resolves each variable such as `DATABASE_URL` whose Secret is missing to an imported data store of the matching
/// kind.
pub(super) fn secret_stores(survey: &Survey<'_>, nodes: &mut [Node]) {
    let stores = stores(survey);
    for (index, node) in nodes.iter_mut().enumerate() {
        let (secret, others) = node.links.drain(..).partition(|link| link.mention.target == Target::SecretStore);
        node.links = others;
        for link in Vec::into_iter(secret) {
            let engines = Name::new(&link.mention.by).engines();
            let fits = |store: &usize| engine(survey.workload(*store)).is_some_and(|engine| engines.contains(&engine));
            let own = survey.names[index].stem();
            let namespace = &survey.workload(index).namespace;
            let distance =
                |store: &usize| (survey.workload(*store).namespace != *namespace, survey.names[*store].stem() != own);
            if !uses(survey, node, engines) {
                let store = stores.iter().copied().filter(fits).min_by_key(distance);
                node.links.push(Link { callee: store.map_or(Callee::Outside, Callee::Store), ..link });
            }
        }
    }
}

/// The imported data stores that no workload calls.
pub(super) fn unused_stores(survey: &Survey<'_>, nodes: &[Node]) -> Vec<usize> {
    let store_of = |link: &Link| if let Callee::Store(store) = link.callee { Some(store) } else { None };
    let routed = nodes.iter().flat_map(|node| &node.links).flat_map(|link| link.workloads().chain(store_of(link)));
    let used: BTreeSet<usize> = routed.collect();
    stores(survey).into_iter().filter(|store| !used.contains(store)).collect()
}

/// Uses workload names to guess the callers of each data store that has no known caller. Returns the stores that remain
/// unused.
pub(super) fn store_callers(survey: &Survey<'_>, nodes: &mut [Node]) -> Vec<usize> {
    let mut unused = unused_stores(survey, nodes);
    let applications: Vec<usize> = survey.serving().filter(|index| survey.role(*index) != Role::Proxy).collect();
    let mut by_stem: BTreeMap<Vec<&str>, Vec<usize>> = BTreeMap::new();
    applications.iter().for_each(|index| by_stem.entry(survey.names[*index].stem()).or_default().push(*index));
    let link = |nodes: &mut [Node], callers: &[usize], store: usize, why: &str| {
        let reason = format!("no caller of {} was found, and {why}", survey.workload(store).name);
        callers
            .iter()
            .for_each(|caller| nodes[*caller].links.push(Link::guessed(Callee::Store(store), reason.clone())));
        callers.is_empty()
    };
    unused.retain(|store| {
        let stem = survey.names[*store].stem();
        let callers = by_stem.get(&stem).filter(|_| !stem.is_empty()).map_or(&[][..], Vec::as_slice);
        link(nodes, callers, *store, "it is named after this workload")
    });
    // A variable such as `REDIS_PASSWORD` suggests that a workload uses Redis, but not which instance. Apply such hints
    // only to the first unused store of each engine.
    let mut tried = Vec::new();
    unused.retain(|store| {
        let Some(engine) = engine(survey.workload(*store)).filter(|engine| !tried.contains(engine)) else {
            return true;
        };
        tried.push(engine);
        let has_hint = |index: &usize| {
            let mut variables =
                survey.workload(*index).process.main().into_iter().flat_map(|main| main.all_variables());
            variables.any(|variable| {
                let name = Name::new(&variable.name);
                let engines = name.engines();
                engines.contains(&engine) && name.is_connection_setting() && !uses(survey, &nodes[*index], engines)
            })
        };
        let callers: Vec<usize> = applications.iter().copied().filter(has_hint).collect();
        link(nodes, &callers, *store, "this workload has variables for such a store")
    });
    let fronts: BTreeSet<&str> = applications.iter().map(|index| survey.front(*index)).collect();
    if fronts.len() == 1 {
        unused.retain(|store| link(nodes, &applications, *store, "this is the only application"));
    }
    unused
}

/// Guesses the routes of a gateway whose configuration is not in the files. It routes to the servers that have
/// discovery labels, or else to the servers that have no other caller.
pub(super) fn gateway_routes(survey: &Survey<'_>, nodes: &mut [Node]) {
    let is_gateway = |index: &usize| {
        let workload = survey.workload(*index);
        // nginx is not in this list, because it more often serves files than routes requests.
        let is_proxy = workload.role() == Role::Proxy && Name::new(&workload.image).has("CADDY ENVOY HAPROXY TRAEFIK");
        survey.exposure[*index] != Exposure::Internal
            && (is_proxy || survey.names[*index].has("GATEWAY EDGE PROXY"))
            && !survey.system.is_proxy(&workload.name)
    };
    let [gateway] = survey.serving().filter(is_gateway).collect::<Vec<_>>()[..] else { return };
    let called: BTreeSet<usize> = nodes.iter().flat_map(|node| &node.links).flat_map(Link::workloads).collect();
    let own: BTreeSet<usize> = nodes[gateway].links.iter().flat_map(Link::workloads).collect();
    let servers = || survey.serving().filter(|index| *index != gateway && survey.has_service(*index));
    let mut targets: Vec<usize> = servers().filter(|index| is_labelled(survey.workload(*index))).collect();
    let mut reason = "the proxy is assumed to discover it by its labels";
    // Check whether the gateway already has known routes. Ignore start-up dependencies that other workloads share, such
    // as a service registry.
    let others = nodes.iter().enumerate().filter(|(index, _)| *index != gateway).flat_map(|(_, node)| &node.links);
    let common: BTreeSet<usize> =
        others.filter(|link| link.strength == Strength::Startup).flat_map(Link::workloads).collect();
    let is_route = |link: &Link| link.workloads().any(|to| link.strength != Strength::Startup || !common.contains(&to));
    if targets.is_empty() && !nodes[gateway].links.iter().any(is_route) && survey.role(gateway) != Role::Worker {
        let is_behind = |index: &usize| {
            survey.role(*index) == Role::Server
                && survey.exposure[*index] != Exposure::Public
                && !survey.names[*index].is_bootstrap()
        };
        targets =
            servers().filter(is_behind).filter(|index| !called.contains(index) && !nodes[*index].is_sink).collect();
        reason = "the routes of the gateway are not in the files, and nobody else calls this service";
    }
    let hosts: BTreeSet<&str> =
        targets.iter().filter(|index| !own.contains(index)).map(|index| survey.front(*index)).collect();
    nodes[gateway].is_router |= !hosts.is_empty();
    let links = hosts.into_iter().map(|host| Link::guessed(callee(survey, gateway, host), reason.to_owned()));
    nodes[gateway].links.extend(links);
}

/// Whether the workload has routing labels or variables for Traefik, caddy-docker-proxy or nginx-proxy.
fn is_labelled(workload: &Workload) -> bool {
    let labels = &workload.process.labels;
    let is_route = |label: &String| label.starts_with("traefik.http.") || label.starts_with("caddy");
    let has_variable = workload.process.main().is_some_and(|main| main.variable("VIRTUAL_HOST").is_some());
    labels.get("traefik.enable").map_or(has_variable || labels.keys().any(is_route), |value| value == "true")
}
