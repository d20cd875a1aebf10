//! Decides which imported workloads are entry points and so receive generated client traffic.

use std::collections::BTreeSet;

use super::address_resolution::{Callee, Node};
use super::dependency_evidence::Clue;
use super::{Exposure, Survey};
use crate::system::{Arrival, Role};

/// Lists the workloads that get generated traffic, each with the reason: exposed workloads, and workloads with no
/// caller.
pub(super) fn traffic(survey: &Survey<'_>, nodes: &[Node], clues: &[Vec<Clue>]) -> Vec<(usize, Arrival)> {
    let mut called = BTreeSet::new();
    let mut proxied = BTreeSet::new();
    // The few calls of a CronJob do not stand for the traffic of the services that it calls.
    for (_, node) in nodes.iter().enumerate().filter(|(index, _)| survey.workload(*index).cron_job.is_none()) {
        for link in &node.links {
            // Count all backends of the Service as called. Otherwise, a version that the route gives no traffic would
            // be mistaken for an entry point.
            let Callee::Workloads(host, _) = &link.callee else { continue };
            let callees = || link.workloads().chain(survey.backends(host));
            called.extend(callees());
            proxied.extend(callees().filter(|_| node.is_router));
        }
    }
    let is_store_proxy = |index: usize| {
        let links = &nodes[index].links;
        let is_store = |callee: &Callee| matches!(callee, Callee::Store(_));
        survey.role(index) == Role::Proxy && !links.is_empty() && links.iter().all(|link| is_store(&link.callee))
    };
    let servers: Vec<usize> = survey.serving().filter(|index| survey.role(*index) != Role::Worker).collect();
    let with_ports = servers.iter().filter(|index| survey.exposure[**index] != Exposure::Internal).count();
    // If most servers publish a port, the ports are probably for developers. A port then makes a server an entry point
    // only if it has no caller.
    let are_ports_for_developers = 2 * with_ports > servers.len();
    // Check whether the system has a gateway or front end. If it does, an exposed port alone does not make another
    // service an entry point.
    let is_front = |index: &usize| survey.exposure[*index] == Exposure::Public || survey.names[*index].is_front();
    let is_entry = |index: &&usize| survey.exposure[**index] != Exposure::Internal && !called.contains(*index);
    let has_front = servers.iter().filter(is_entry).any(|index| is_front(index) && nodes[*index].links.len() > 1);
    let loaded = load_targets(survey, clues, &called);
    let arrival = |index: usize| {
        let is_called = called.contains(&index);
        let is_behind = is_called || (has_front && !is_front(&index));
        let is_inner = (is_behind && are_ports_for_developers) || proxied.contains(&index);
        let arrival = match survey.exposure[index] {
            _ if is_called && is_store_proxy(index) => None,
            Exposure::Public => Some(Arrival::Exposed),
            Exposure::Port if !is_inner && (!nodes[index].is_sink || is_called) => Some(Arrival::Exposed),
            _ => match loaded[index] {
                Some(generator) => Some(Arrival::Generated(survey.workload(generator).name.clone())),
                None if is_called || nodes[index].is_sink => None,
                None if survey.has_service(index) && survey.role(index) != Role::Worker => {
                    Some(Arrival::UnknownCallers)
                }
                None => Some(Arrival::Background),
            },
        };
        tracing::debug!(
            workload = survey.workload(index).name,
            ?arrival,
            exposure = ?survey.exposure[index],
            is_called,
            is_inner,
            is_telemetry_sink = nodes[index].is_sink,
            "entry point decided"
        );
        arrival
    };
    survey.serving().filter_map(|index| Some((index, arrival(index)?))).collect()
}

/// For each workload, the index of a load generator that sends requests to it, if there is one.
fn load_targets(survey: &Survey<'_>, clues: &[Vec<Clue>], called: &BTreeSet<usize>) -> Vec<Option<usize>> {
    let mut generators = vec![None; clues.len()];
    for generator in (0..clues.len()).filter(|index| survey.role(*index) == Role::LoadGenerator) {
        let mut targets = Vec::new();
        for clue in clues[generator].iter().filter(|clue| !clue.mention.is_telemetry) {
            let backends = clue.mention.service().into_iter().flat_map(|service| survey.backends(service));
            // Rank internal services last: a load generator may have their addresses for other purposes, such as
            // feature flags.
            let is_inner = |index: usize| called.contains(&index) && survey.exposure[index] == Exposure::Internal;
            let serving = backends.filter(|index| survey.serves[*index]);
            targets.extend(serving.map(|index| ((is_inner(index), clue.strength), index)));
        }
        let best = targets.iter().map(|(rank, _)| *rank).min();
        for (_, index) in targets.into_iter().filter(|(rank, _)| Some(*rank) == best) {
            generators[index] = Some(generator);
        }
    }
    generators
}
