//! The call graph at the level of endpoints. It finds the calls that lead to a component, and the calls that a workload
//! causes.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{Step, walk};
use models::component::ComponentId;
use models::requests::plan::SiteId;

/// A node of the call graph: an endpoint, a workload or a component.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Node {
    /// The indices of a service and of its endpoint.
    Endpoint(usize, usize),
    /// A workload or a component.
    Other(Caller),
}

impl Node {
    pub(crate) fn component(id: ComponentId) -> Node {
        Node::Other(Caller::Component(id))
    }
}

/// An edge of the call graph. It links a caller to an endpoint or component, or an endpoint to its replacement in a new
/// version.
#[derive(Clone, Copy)]
pub(crate) struct Edge {
    pub(crate) from: Node,
    pub(crate) to: Node,
    pub(crate) site: Option<SiteId>,
}

pub(crate) struct Graph {
    /// The edges by the node at which they end.
    incoming: BTreeMap<Node, Vec<Edge>>,
    /// The edges by the node at which they start.
    outgoing: BTreeMap<Node, Vec<Edge>>,
}

impl Graph {
    pub(crate) fn new(layout: &Layout<'_>) -> Graph {
        let scenario = layout.scenario;
        let endpoint = |to: &str| scenario.resolve(to).map(|(service, endpoint)| Node::Endpoint(service, endpoint));
        let mut edges = Vec::new();
        // Collect the callers in the order of `layout.sites`, which lists the call sites of endpoints first.
        let mut callers = Vec::new();
        for (service, settings) in scenario.services.values().enumerate() {
            for (index, steps) in settings.endpoints.values().enumerate() {
                let from = Node::Endpoint(service, index);
                walk("", steps, &mut |_, step| {
                    callers.extend(step.calls().iter().map(|_| from));
                    if let Step::Use(usage) = step {
                        edges.push(Edge { from, to: Node::component(layout.component(&usage.of)), site: None });
                    }
                });
            }
        }
        let mut site = 0;
        gameday_loader::layout::each_call(scenario, &mut |caller, to, _| {
            let from = callers.get(usize::from(site)).copied().unwrap_or(Node::Other(caller));
            edges.extend(endpoint(to).map(|to| Edge { from, to, site: Some(SiteId(site)) }));
            site += 1;
        });
        for release in &scenario.releases {
            for (old, new) in &release.version.endpoints {
                let [from, to] = [old, new].map(|name| endpoint(&format!("{}/{name}", release.service)));
                edges.extend(from.zip(to).map(|(from, to)| Edge { from, to, site: None }));
            }
        }
        let mut graph = Graph { incoming: BTreeMap::new(), outgoing: BTreeMap::new() };
        for edge in edges {
            graph.incoming.entry(edge.to).or_default().push(edge);
            graph.outgoing.entry(edge.from).or_default().push(edge);
        }
        graph
    }

    /// The edges of all paths that end at `node`.
    pub(crate) fn above(&self, node: Node) -> Vec<Edge> {
        follow(&self.incoming, node, |edge| edge.from)
    }

    /// The edges of all paths that start at `node`.
    pub(crate) fn below(&self, node: Node) -> Vec<Edge> {
        follow(&self.outgoing, node, |edge| edge.to)
    }
}

/// Collects the edges that are reachable from `start`. `far_end` returns the node to visit after following an edge.
fn follow(edges: &BTreeMap<Node, Vec<Edge>>, start: Node, far_end: fn(&Edge) -> Node) -> Vec<Edge> {
    let mut seen = BTreeSet::from([start]);
    let mut open = vec![start];
    let mut found = Vec::new();
    while let Some(node) = open.pop() {
        for edge in edges.get(&node).into_iter().flatten() {
            found.push(*edge);
            open.extend(seen.insert(far_end(edge)).then(|| far_end(edge)));
        }
    }
    found
}
