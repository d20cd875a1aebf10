//! Algorithms on a directed graph whose nodes are indices. None of them recurses.

use std::collections::VecDeque;

/// The successors of each node.
pub(super) type Successors = Vec<Vec<usize>>;

/// A set of nodes.
#[derive(Clone, Default)]
pub(super) struct Nodes(Vec<u64>);

impl Nodes {
    pub(super) fn insert(&mut self, node: usize) {
        self.0.resize(self.0.len().max(node / 64 + 1), 0);
        self.0[node / 64] |= 1 << (node % 64);
    }

    pub(super) fn contains(&self, node: usize) -> bool {
        self.0.get(node / 64).is_some_and(|word| word & (1 << (node % 64)) != 0)
    }

    pub(super) fn add_all(&mut self, other: &Nodes) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| *own |= other);
    }

    pub(super) fn count(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }
}

/// Appends the unseen nodes that `start` reaches to `order`, each after its successors.
fn visit(graph: &Successors, start: usize, seen: &mut [bool], order: &mut Vec<usize>) {
    let mut stack = Vec::from_iter((!std::mem::replace(&mut seen[start], true)).then_some((start, 0)));
    while let Some((node, next)) = stack.pop() {
        let Some(&successor) = graph[node].get(next) else {
            order.push(node);
            continue;
        };
        stack.push((node, next + 1));
        if !std::mem::replace(&mut seen[successor], true) {
            stack.push((successor, 0));
        }
    }
}

/// Sorts the nodes topologically. Nodes within a cycle are in no particular order.
pub(super) fn topological(graph: &Successors) -> Vec<usize> {
    let mut seen = vec![false; graph.len()];
    let mut order = Vec::new();
    (0..graph.len()).for_each(|node| visit(graph, node, &mut seen, &mut order));
    order.reverse();
    order
}

/// For each node, a representative of its strongly connected component (Kosaraju's algorithm).
pub(super) fn components(graph: &Successors) -> Vec<usize> {
    let mut reversed = vec![Vec::new(); graph.len()];
    for (node, successors) in graph.iter().enumerate() {
        successors.iter().for_each(|successor| reversed[*successor].push(node));
    }
    let mut seen = vec![false; graph.len()];
    let mut components = vec![0; graph.len()];
    for root in topological(graph) {
        let mut members = Vec::new();
        visit(&reversed, root, &mut seen, &mut members);
        members.into_iter().for_each(|member| components[member] = root);
    }
    components
}

/// Lists all nodes breadth first from `entries`. Unreached nodes follow, starting from those that have no predecessor.
pub(super) fn breadth_first(graph: &Successors, entries: &[usize]) -> Vec<usize> {
    let mut seen = vec![false; graph.len()];
    let mut order = Vec::new();
    let starts = std::iter::once(entries.to_vec()).chain(topological(graph).into_iter().map(|node| vec![node]));
    for mut queue in starts.map(VecDeque::from) {
        while let Some(node) = queue.pop_front() {
            if !std::mem::replace(&mut seen[node], true) {
                order.push(node);
                queue.extend(&graph[node]);
            }
        }
    }
    order
}

/// Whether there is a path from one of `starts` to `goal`.
pub(super) fn reaches(graph: &Successors, starts: &[usize], goal: usize) -> bool {
    let mut seen = Nodes::default();
    let mut open = starts.to_vec();
    while let Some(node) = open.pop() {
        if node == goal {
            return true;
        }
        if !seen.contains(node) {
            seen.insert(node);
            open.extend(&graph[node]);
        }
    }
    false
}
