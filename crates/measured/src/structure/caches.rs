//! Recognises cache misses: calls that only some requests make, directly after they have read from a cache.

use models::traffic::Arrivals;
use sim_core::Keys;
use telemetry::traces::{DatabaseAction, Protocol, StoreKind};

use super::Traced;
use crate::base::{Base, workload_path};
use crate::model::{Body, Cache, Model, Node};
use crate::units::percent;

pub(super) fn infer(traced: &Traced<'_>, base: &Base<'_>, model: &mut Model) {
    let is_lookup = |endpoint: usize| {
        let protocol = traced.of(endpoint).next().map(|request| &traced.operation(request.operation).protocol);
        matches!(protocol, Some(Protocol::Database { store: StoreKind::Cache, action: DatabaseAction::Read, .. }))
    };
    for index in 0..model.endpoints.len() {
        let Body::Traced(mut flow) = model.endpoints[index].body.clone() else { continue };
        for position in 1..flow.nodes.len() {
            let [Node::Call(lookup), Node::Branch(ways)] = &flow.nodes[position - 1..=position] else { continue };
            let Some((hit_ratio, _)) = ways.iter().find(|(_, nodes)| nodes.is_empty()).filter(|_| is_lookup(*lookup))
            else {
                continue;
            };
            let (server, reference) = (model.endpoints[*lookup].service, model.reference(index));
            if !has_uniform_keys(base) {
                let limit =
                    format!("its hit ratio for {reference} stays at {}, even after it is emptied", percent(*hit_ratio));
                model.add_unknown(&model.services[server].name.clone(), limit, "model it with a `Cache` component");
                continue;
            }
            let misses = ways.iter().filter(|(_, nodes)| !nodes.is_empty());
            let mut misses: Vec<_> = misses.map(|(share, nodes)| (share / (1.0 - hit_ratio), nodes.clone())).collect();
            let number = model.caches.iter().filter(|cache| cache.server == server).count() + 1;
            let name = format!(
                "{}-entries{}",
                model.services[server].name,
                if number > 1 { format!("-{number}") } else { String::new() }
            );
            model.caches.push(Cache { name, server, hit_ratio: *hit_ratio, lookups: flow.requests });
            let nodes = if misses.len() == 1 { misses.remove(0).1 } else { vec![Node::Branch(misses)] };
            flow.nodes[position] = Node::Miss { cache: model.caches.len() - 1, nodes };
        }
        model.endpoints[index].body = Body::Traced(flow);
    }
}

/// Whether all workloads can have one number of equally popular keys, so that a cache's size gives its hit ratio.
fn has_uniform_keys(base: &Base<'_>) -> bool {
    base.scenario.workloads.iter().all(|(name, workload)| {
        let is_recorded = matches!(workload.arrivals, Arrivals::Times(_));
        let is_open = base.is_unknown(&format!("{}.keys", workload_path(name)));
        !is_recorded && (is_open || matches!(workload.keys, Some(Keys::Uniform { .. })))
    })
}
