//! Makes the calls an acyclic graph in which the work of one request is bounded.

use std::rc::Rc;

use super::Survey;
use super::address_resolution::{Callee, Link, Node};
use super::dependency_evidence::Strength;
use super::graph_algorithms::{self, Nodes, Successors};

/// Limits fan-out. If one client request reaches a service more often than this, the service's outgoing calls are
/// sampled so that they happen once per client request on average.
const VISITS_MAX: f64 = 8.0;
const CYCLE: &str = "the call is not imported, because a scenario cannot have a cycle of calls";

pub(super) fn successors(nodes: &[Node]) -> Successors {
    nodes.iter().map(|node| node.links.iter().flat_map(Link::workloads).collect()).collect()
}

/// Breaks cycles in the call graph. Removes the calls with the weakest evidence first and, among equals, the calls
/// farthest from `entries`.
pub(super) fn break_cycles(survey: &Survey<'_>, nodes: &mut [Node], entries: &[usize]) {
    let graph = successors(nodes);
    let components = graph_algorithms::components(&graph);
    let mut cyclic = Vec::new();
    for from in graph_algorithms::breadth_first(&graph, entries) {
        for (at, link) in nodes[from].links.iter().enumerate() {
            let inside: Vec<usize> = link.workloads().filter(|to| components[*to] == components[from]).collect();
            cyclic.extend((!inside.is_empty()).then_some((link.strength, from, at, inside)));
        }
    }
    // Rank addresses from `envFrom`, `env_file` and mounted files the same as the workload's own variables. Ties among
    // them are then decided by the distance from the entry points.
    cyclic.sort_by_key(|(strength, ..)| match strength {
        Strength::Listed | Strength::Mounted => Strength::Own,
        other => *other,
    });
    let mut kept = vec![Vec::new(); nodes.len()];
    let mut dropped = vec![Nodes::default(); nodes.len()];
    for (_, from, at, inside) in cyclic {
        if graph_algorithms::reaches(&kept, &inside, from) {
            nodes[from].links[at].mention.log_rejection(&survey.workload(from).name, "closes a cycle");
            dropped[from].insert(at);
        } else {
            kept[from].extend(inside);
        }
    }
    for (node, dropped) in nodes.iter_mut().zip(dropped) {
        let is_certain = |(at, link): &(usize, &Link)| dropped.contains(*at) && link.strength <= Strength::Listed;
        let certain = node.links.iter().enumerate().filter(is_certain);
        node.omitted.extend(certain.map(|(_, link)| (Rc::clone(&link.mention), CYCLE.to_owned())));
        for call in remove(node, |at, _| dropped.contains(at)) {
            node.remarks.push(format!("The call to {call} is not imported, because it would create a cycle."));
        }
    }
}

/// Removes weakly evidenced calls to services that the caller already reaches indirectly, because `depends_on` often
/// lists transitive dependencies.
pub(super) fn drop_shortcuts(survey: &Survey<'_>, nodes: &mut [Node]) {
    let graph = successors(nodes);
    let mut reached = vec![Nodes::default(); nodes.len()];
    for from in graph_algorithms::topological(&graph).into_iter().rev() {
        let mut indirect = Nodes::default();
        graph[from].iter().for_each(|to| indirect.add_all(&reached[*to]));
        if !nodes[from].is_router {
            let is_shortcut =
                |_, link: &Link| link.strength >= Strength::Startup && link.workloads().any(|to| indirect.contains(to));
            for (_, link) in nodes[from].links.iter().enumerate().filter(|(at, link)| is_shortcut(*at, link)) {
                link.mention.log_rejection(&survey.workload(from).name, "reached through other calls");
            }
            let calls = remove(&mut nodes[from], is_shortcut).join(", ");
            let remark =
                (!calls.is_empty()).then(|| format!("Is assumed to reach {calls} only through its other calls."));
            nodes[from].remarks.extend(remark);
        }
        graph[from].iter().for_each(|to| indirect.insert(*to));
        reached[from] = indirect;
    }
}

/// Removes the calls to workloads for which `is_removed` is true. Returns a description of each, with its host and
/// where its address was found.
fn remove(node: &mut Node, is_removed: impl Fn(usize, &Link) -> bool) -> Vec<String> {
    let mut removed = Vec::new();
    for (at, link) in std::mem::take(&mut node.links).into_iter().enumerate() {
        match &link.callee {
            Callee::Workloads(host, _) if is_removed(at, &link) => {
                let by = if link.mention.by.is_empty() { String::new() } else { format!(" ({})", link.mention.by) };
                removed.push(format!("{host}{by}"));
            }
            _ => node.links.push(link),
        }
    }
    removed
}

/// Returns a sampling period N for each workload: it makes its outgoing calls for one request in N. N is 1 unless
/// fan-out exceeds `VISITS_MAX`.
pub(super) fn sampling(survey: &Survey<'_>, nodes: &[Node], roots: &[usize]) -> Vec<u32> {
    let mut visits = vec![0.0; nodes.len()];
    let mut sources = vec![Nodes::default(); nodes.len()];
    for (number, root) in roots.iter().enumerate() {
        visits[*root] = 1.0;
        sources[*root].insert(number);
    }
    let mut periods = vec![1; nodes.len()];
    for from in graph_algorithms::topological(&successors(nodes)) {
        let node = &nodes[from];
        let own = sources[from].clone();
        let per_request = visits[from] / f64::from(own.count().max(1));
        let calls = node.links.iter().filter(|link| matches!(link.callee, Callee::Workloads(..))).count();
        if per_request > VISITS_MAX && calls > 0 && !survey.system.is_proxy(&survey.workload(from).name) {
            periods[from] = per_request.round() as u32;
            tracing::debug!(
                caller = survey.workload(from).name,
                one_in = periods[from],
                "calls sampled to limit fan-out"
            );
        }
        let each = visits[from] / f64::from(periods[from]) / if node.is_router { calls as f64 } else { 1.0 };
        for link in &node.links {
            let Callee::Workloads(_, destinations) = &link.callee else { continue };
            for (share, to) in destinations {
                visits[*to] += each * share;
                sources[*to].add_all(&own);
            }
        }
    }
    periods
}
