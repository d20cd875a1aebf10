//! Reduces a call graph of any size to a few boxes.
//!
//! The paths from the entry points to the nodes involved in incidents are kept, root causes first. The middle of a long
//! path becomes one box. Every other node is counted in a healthy or a degraded group, one layer below the nearest box
//! that leads to it. Calls between such groups are not drawn.

use std::collections::{BTreeSet, VecDeque};

use crate::metrics_by_subject::subject_ranking::Subject;
use crate::plot::chart::GraphEdge;

/// A graph with no more nodes than this is drawn in full.
const WHOLE_MAX: usize = 20;
/// The maximum number of boxes that the diagram uses for call paths. `ABREAST_MAX` is the maximum per layer, which
/// leaves room for the boxes that summarise all other nodes.
const PATH_BOXES_MAX: usize = 14;
const ABREAST_MAX: usize = 2;
/// The maximum number of layers in the collapsed graph, unless the path to the first root cause needs more.
const LAYERS_MAX: usize = 8;
/// When the middle of a long call path is merged into one box, this many nodes stay separate at each end.
const PATH_ENDS: usize = 3;
/// This many of the top-ranked nodes involved in incidents get priority in the diagram. Such a node is never merged
/// into the middle of a path, and its path may exceed `ABREAST_MAX` by one box per layer.
const PROTECTED: usize = 6;

/// A workload, service or component.
pub(super) struct Node<'a> {
    pub(super) subject: Subject<'a>,
    /// The node's rank among the nodes involved in incidents, or `None` if it is not involved.
    pub(super) position: Option<usize>,
    /// The percentage of the node's requests that failed.
    pub(super) failed: f64,
    /// Whether the node had errors, was ever degraded or down, or is involved in an incident.
    pub(super) is_degraded: bool,
    pub(super) traffic: f64,
}

/// Which call graph nodes a box represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Single,
    /// Consecutive nodes in the middle of a path.
    Path,
    Healthy,
    Degraded,
}

/// A box of the collapsed graph.
pub(super) struct Group {
    pub(super) content: Content,
    /// The indices of the call graph nodes in this box.
    pub(super) members: Vec<usize>,
    layer: usize,
}

/// A call graph whose nodes are assigned to the boxes that will be drawn.
pub(super) struct Collapsed<'g> {
    nodes: &'g [Node<'g>],
    edges: &'g [GraphEdge],
    /// For each node, the edges that start there.
    calls: Vec<Vec<&'g GraphEdge>>,
    /// For each node, its caller on the most relevant path from an entry point.
    callers: Vec<Option<usize>>,
    /// For each node, the index of its box.
    homes: Vec<Option<usize>>,
    /// Pairs of box indices that are always joined by an edge. In each pair, the second box summarises nodes that are
    /// reached from the first.
    anchors: Vec<(usize, usize)>,
    pub(super) groups: Vec<Group>,
}

impl<'g> Collapsed<'g> {
    /// Collapses a graph. `order` lists its nodes, most important first.
    pub(super) fn new(nodes: &'g [Node<'g>], edges: &'g [GraphEdge], order: &[usize]) -> Collapsed<'g> {
        let calls = by_node(nodes, edges, |edge| edge.from);
        let callers = callers(nodes, &calls);
        let homes = vec![None; nodes.len()];
        let mut graph = Collapsed { nodes, edges, calls, callers, homes, anchors: Vec::new(), groups: Vec::new() };
        if nodes.len() <= WHOLE_MAX {
            (0..nodes.len()).for_each(|node| graph.open(Content::Single, 0, node));
            return graph;
        }
        let is_healthy = !nodes.iter().any(|node| node.is_degraded);
        // Do not draw a separate path to a node that is degraded only because a dependency has an incident. That path
        // would add no information.
        let is_victim = upstream_of_incidents(nodes, edges);
        for &node in order {
            if is_healthy || nodes[node].position.is_some() || (nodes[node].is_degraded && !is_victim[node]) {
                graph.keep_path(node);
            }
        }
        graph.group_callees((0..nodes.len()).filter(|node| graph.homes[*node].is_some()).collect());
        // Group the nodes that no kept path reaches, starting from the remaining entry points and then from cycles that
        // have no entry point.
        let (entries, others): (Vec<usize>, Vec<usize>) =
            order.iter().partition(|node| graph.callers[**node].is_none());
        for node in entries.into_iter().chain(others) {
            if graph.homes[node].is_none() {
                graph.join(0, node);
                graph.group_callees(vec![node]);
            }
        }
        graph
    }

    /// The nodes from an entry point to `node`.
    pub(super) fn path(&self, node: usize) -> Vec<usize> {
        let mut path: Vec<usize> = std::iter::successors(Some(node), |node| self.callers[*node]).collect();
        path.reverse();
        path
    }

    /// Creates boxes for the nodes on the call path to `target`, if the whole path fits.
    fn keep_path(&mut self, target: usize) {
        let path = self.path(target);
        let new = path.iter().rposition(|node| self.homes[*node].is_some()).map_or(0, |at| at + 1);
        let first_layer =
            path[..new].last().and_then(|node| self.homes[*node]).map_or(0, |at| self.groups[at].layer + 1);
        let is_protected = |node: usize| self.nodes[node].position.is_some_and(|position| position < PROTECTED);
        let is_single = |at: usize| at < PATH_ENDS || at + PATH_ENDS >= path.len() || is_protected(path[at]);
        let places: Vec<usize> = (new..path.len()).collect();
        let runs: Vec<&[usize]> = places.chunk_by(|a, b| !is_single(*a) && !is_single(*b)).collect();
        let abreast = ABREAST_MAX + usize::from(is_protected(target));
        let has_room = |layer: usize| self.groups.iter().filter(|group| group.layer == layer).count() < abreast;
        let fits = (first_layer..first_layer + runs.len()).all(has_room)
            && self.groups.len() + runs.len() <= PATH_BOXES_MAX
            && (first_layer + runs.len() <= LAYERS_MAX || is_protected(target));
        if !fits && !self.groups.is_empty() {
            return;
        }
        for (layer, run) in (first_layer..).zip(runs) {
            self.open(if run.len() == 1 { Content::Single } else { Content::Path }, layer, path[run[0]]);
            run[1..].iter().for_each(|at| self.add(self.groups.len() - 1, path[*at]));
        }
    }

    /// Adds each node that is reachable from `sources` and has no box yet to a summary box, in breadth-first order.
    fn group_callees(&mut self, sources: Vec<usize>) {
        let mut queue: VecDeque<(usize, usize)> =
            sources.into_iter().filter_map(|node| Some((node, self.homes[node]?))).collect();
        while let Some((node, anchor)) = queue.pop_front() {
            for edge in self.calls[node].clone() {
                if self.homes[edge.to].is_none() {
                    let group = self.join(self.groups[anchor].layer + 1, edge.to);
                    if !self.anchors.contains(&(anchor, group)) {
                        self.anchors.push((anchor, group));
                    }
                    queue.push_back((edge.to, anchor));
                }
            }
        }
    }

    /// Adds `node` to the summary box for healthy or degraded nodes in `layer`, and returns the index of that box.
    fn join(&mut self, layer: usize, node: usize) -> usize {
        let content = if self.nodes[node].is_degraded { Content::Degraded } else { Content::Healthy };
        let found = self.groups.iter().position(|group| group.layer == layer && group.content == content);
        match found {
            Some(group) => self.add(group, node),
            None => self.open(content, layer, node),
        }
        found.unwrap_or(self.groups.len() - 1)
    }

    fn open(&mut self, content: Content, layer: usize, node: usize) {
        self.groups.push(Group { content, members: Vec::new(), layer });
        self.add(self.groups.len() - 1, node);
    }

    fn add(&mut self, group: usize, node: usize) {
        self.groups[group].members.push(node);
        self.homes[node] = Some(group);
    }

    /// Returns the edges between boxes, merging edges that connect the same two boxes by summing their calls.
    pub(super) fn edges(&self) -> Vec<GraphEdge> {
        let is_on_path = |group: usize| matches!(self.groups[group].content, Content::Single | Content::Path);
        let mut merged: Vec<GraphEdge> = Vec::new();
        for edge in self.edges {
            let Some((from, to)) = self.homes[edge.from].zip(self.homes[edge.to]) else { continue };
            // Also draw the edge from a group of degraded callers to the top-ranked root cause, to show how far the
            // failure spread.
            let spreads = self.groups[from].content == Content::Degraded
                && self.nodes[edge.to].position == Some(0)
                && self.groups[from].layer < self.groups[to].layer;
            let is_drawn = (is_on_path(from) && is_on_path(to)) || spreads || self.anchors.contains(&(from, to));
            if from == to || !is_drawn {
                continue;
            }
            match merged.iter_mut().find(|known| (known.from, known.to) == (from, to)) {
                Some(known) => add_calls(known, edge),
                None => merged.push(GraphEdge { from, to, ..*edge }),
            }
        }
        for &(from, to) in &self.anchors {
            if !merged.iter().any(|edge| (edge.from, edge.to) == (from, to)) {
                merged.push(GraphEdge { from, to, ..GraphEdge::default() });
            }
        }
        merged
    }

    /// The index of the box of `node`.
    pub(super) fn home(&self, node: usize) -> Option<usize> {
        self.homes[node]
    }
}

/// Groups the edges by node. `end` selects whether an edge belongs to its source or its target.
fn by_node<'g>(nodes: &[Node<'_>], edges: &'g [GraphEdge], end: fn(&GraphEdge) -> usize) -> Vec<Vec<&'g GraphEdge>> {
    let mut lists = vec![Vec::new(); nodes.len()];
    edges.iter().for_each(|edge| lists[end(edge)].push(edge));
    lists
}

/// Returns, for each node, whether it directly or indirectly calls a node involved in an incident.
fn upstream_of_incidents(nodes: &[Node<'_>], edges: &[GraphEdge]) -> Vec<bool> {
    let mut is_upstream = vec![false; nodes.len()];
    let incoming = by_node(nodes, edges, |edge| edge.to);
    let mut pending: Vec<usize> = (0..nodes.len()).filter(|node| nodes[*node].position.is_some()).collect();
    while let Some(node) = pending.pop() {
        for edge in &incoming[node] {
            if !std::mem::replace(&mut is_upstream[edge.from], true) {
                pending.push(edge.from);
            }
        }
    }
    is_upstream
}

fn add_calls(total: &mut GraphEdge, more: &GraphEdge) {
    let Some(rate) = more.rate else { return };
    let before = total.rate.unwrap_or(0.0);
    let failed = before * total.failed.unwrap_or(0.0) + rate * more.failed.unwrap_or(0.0);
    total.rate = Some(before + rate);
    total.failed = (before + rate > 0.0).then(|| failed / (before + rate));
}

/// Finds each node's caller on the cheapest path from an entry point, with Dijkstra's algorithm. The costs favour paths
/// that start at a workload with an incident, and that follow the causal chain and failing calls.
fn callers(nodes: &[Node<'_>], calls: &[Vec<&GraphEdge>]) -> Vec<Option<usize>> {
    let node_cost = |node: &Node<'_>| match node {
        Node { position: Some(_), .. } => 0.0,
        Node { is_degraded: true, .. } => 2.0,
        _ => 8.0,
    };
    let edge_cost = |edge: &GraphEdge| {
        let healthy = if edge.failed.is_some_and(|failed| failed > 0.0) { 0.0 } else { 1.0 };
        // The last term breaks ties in favour of the edge with the higher call rate.
        node_cost(&nodes[edge.to]) + healthy + 1.0 / (2.0 + edge.rate.unwrap_or(0.0))
    };
    let mut costs: Vec<f64> = nodes.iter().map(node_cost).collect();
    calls.iter().flatten().for_each(|edge| costs[edge.to] = f64::INFINITY);
    let mut callers = vec![None; nodes.len()];
    // Order the queue by the bit patterns of the costs, which is valid because no cost is negative.
    let mut open: BTreeSet<(u64, usize)> = costs.iter().map(|cost| cost.to_bits()).zip(0..).collect();
    while let Some((_, node)) = open.pop_first() {
        for edge in &calls[node] {
            let cost = costs[node] + edge_cost(edge);
            if cost < costs[edge.to] && open.remove(&(costs[edge.to].to_bits(), edge.to)) {
                (costs[edge.to], callers[edge.to]) = (cost, Some(node));
                open.insert((cost.to_bits(), edge.to));
            }
        }
    }
    callers
}
