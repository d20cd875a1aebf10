//! A tree of balancers, which implements `Tiers` and `Geographic`.
//!
//! Each node divides the backends below it into groups, and its balancer sees each group as one backend. A group is
//! open (able to take calls) if any member is. A group's weight is the total weight of its open members, and its
//! utilisation is their mean utilisation. Its calls in flight are those that passed through this node. Nodes in the
//! last tier see the real backends.
//!
//! Only DNS and anycast routing, which act on [stale information](super::region_routing), may choose a group that is
//! not open. If the group's machines are down, one of them gets the call and never responds.
//!
//! A `Copies` tier runs several instances of the next tier's balancer. A backend is then reachable through several
//! last-tier nodes, so each call records the node that it passed through.

use std::rc::Rc;

use sim_core::Time;
use sim_core::rng::hash_words;

use super::{BackendId, Backends, Balance, Choice, Follows, Picked, Settled, Split};
use crate::place::{Place, Reachability};

/// A tree of balancers; itself a balancer.
#[derive(Clone)]
pub(crate) struct Tree {
    splits: Vec<Split>,
    /// Makes the balancer of a node of the given tier.
    make: Rc<dyn Fn(usize) -> Box<dyn Balance>>,
    /// The nodes, starting with the root. Each comes before its descendants.
    nodes: Vec<Node>,
    /// For each backend, the index of the leaf node that contains it. With a `Copies` tier, several leaves contain each
    /// backend, and this is only one of them.
    homes: Vec<usize>,
    has_copies: bool,
}

#[derive(Clone)]
struct Node {
    tier: usize,
    /// The nearest ancestor that tracks calls in flight, as (node index, branch ID). The branch ID is the entry in that
    /// ancestor's `parts` that leads to this node.
    above: Option<(usize, BackendId)>,
    balancer: Box<dyn Balance>,
    /// The parts (groups or real backends) among which this node's balancer chooses.
    parts: Backends,
    /// The backend or child node that each entry of `parts` represents.
    contents: Vec<Content>,
    /// In a leaf node, maps each backend's ID in the pool to its ID in `parts`.
    part_of: Vec<Option<BackendId>>,
    /// The entries of `parts` that the current call must avoid. The buffer is reused to avoid allocations.
    tried: Vec<BackendId>,
    follows: Follows,
}

#[derive(Clone, Copy)]
enum Content {
    Backend(BackendId),
    Node(usize),
}

impl Tree {
    /// Creates a tree with one tier for each of `splits`. The last split must be `Backends`, and no other may be.
    pub(crate) fn new(splits: Vec<Split>, make: impl Fn(usize) -> Box<dyn Balance> + 'static) -> Tree {
        let has_copies = splits.iter().any(|split| matches!(split, Split::Copies(_)));
        let root = Node::new(0, None, make(0));
        Tree { splits, make: Rc::new(make), nodes: vec![root], homes: Vec::new(), has_copies }
    }

    /// Adds a new backend to the subtree of `node`, creating any missing nodes on the way to the leaves.
    fn insert(&mut self, node: usize, id: BackendId, place: Place, identity: u64) {
        let parts = &self.nodes[node].parts;
        let (first, last) = match self.splits[self.nodes[node].tier] {
            Split::Backends => {
                self.nodes[node].insert(id, place, identity);
                self.homes.resize(id.index() + 1, node);
                return;
            }
            Split::Copies(copies) => (0, copies as usize),
            Split::Region => single_part(parts.regions.iter().position(|&region| region == place.region), parts.len()),
            Split::Zone => single_part(parts.zones.iter().position(|&zone| zone == place.zone), parts.len()),
        };
        for part in first..last {
            let child = self.child(node, part, place);
            self.insert(child, id, place, identity);
        }
    }

    /// Returns the child of `node` at index `part`, creating it if it does not exist.
    fn child(&mut self, node: usize, part: usize, place: Place) -> usize {
        let tier = self.nodes[node].tier + 1;
        let made = self.nodes.len();
        let parent = &mut self.nodes[node];
        if let Some(&Content::Node(child)) = parent.contents.get(part) {
            return child;
        }
        let number = match self.splits[parent.tier] {
            Split::Region => u64::from(place.region.0),
            Split::Zone => u64::from(place.zone.0),
            Split::Copies(_) | Split::Backends => part as u64,
        };
        let part = parent.parts.push(0, place, hash_words(&[tier as u64, number]));
        parent.contents.push(Content::Node(made));
        let above = if parent.follows == Follows::Nothing { parent.above } else { Some((node, part)) };
        self.nodes.push(Node::new(tier, above, (self.make)(tier)));
        made
    }

    /// Picks the backend for a first attempt, and returns it with the last-tier node that chose it. Returns `None`
    /// without backtracking if any balancer on the way picks nothing.
    #[inline]
    fn pick_first(&mut self, now: Time, choice: &mut Choice<'_>) -> Option<(BackendId, usize)> {
        let mut at = 0;
        loop {
            let node = &mut self.nodes[at];
            choice.via = 0;
            let part = node.balancer.pick(now, choice, &node.parts)?;
            match node.contents[part.index()] {
                Content::Backend(id) => return Some((id, at)),
                Content::Node(child) => at = child,
            }
        }
    }

    /// Picks a backend in the subtree of `node`, and returns it with the leaf node that chose it.
    #[inline(never)]
    fn pick_below(&mut self, node: usize, now: Time, choice: &mut Choice<'_>) -> Option<(BackendId, usize)> {
        let mut tried = std::mem::take(&mut self.nodes[node].tried);
        tried.clear();
        let part_of = &self.nodes[node].part_of;
        tried.extend(choice.tried.iter().filter_map(|id| part_of.get(id.index()).copied().flatten()));
        let found = loop {
            let Node { balancer, parts, contents, .. } = &mut self.nodes[node];
            let mut below = Choice { tried: &tried, draws: &mut *choice.draws, via: 0, ..*choice };
            let Some(part) = balancer.pick(now, &mut below, parts) else { break None };
            let via = below.via;
            match contents[part.index()] {
                Content::Backend(id) => {
                    choice.via = via;
                    break Some((id, node));
                }
                Content::Node(child) => {
                    let is_dead = !parts.is_open(part) && parts.reached(part) == Reachability::Unreachable;
                    match self.pick_below(child, now, choice) {
                        None if is_dead => break Some(self.dead_below(child)),
                        // All available backends in this group have been tried, so exclude the group and pick again.
                        None => tried.push(part),
                        found => break found,
                    }
                }
            }
        };
        self.nodes[node].tried = tried;
        found
    }

    /// Descends from an unreachable tree node to one of its unreachable backends. Returns the backend and the leaf node
    /// that contains it.
    fn dead_below(&self, mut node: usize) -> (BackendId, usize) {
        loop {
            let Node { parts, contents, .. } = &self.nodes[node];
            let mut ids = (0..parts.len() as u32).map(BackendId);
            let dead = ids.find(|id| parts.reached(*id) == Reachability::Unreachable);
            match contents[dead.expect("an unreachable node has an unreachable child").index()] {
                Content::Backend(id) => return (id, node),
                Content::Node(child) => node = child,
            }
        }
    }

    /// Walks a call's path through the tree from leaf to root, and calls `visit` on each node whose balancer tracks
    /// calls.
    #[inline]
    fn visit_path(&mut self, picked: Picked, mut visit: impl FnMut(&mut Node, Picked)) {
        // In a tree with a `Copies` tier, `via` is the index of the leaf node that picked the backend. A call that
        // bypassed the balancer has `via` 0, which is the root and never a leaf. Attribute such a call to the first of
        // the parallel balancer instances.
        let is_chosen = self.has_copies && picked.via > 0;
        let leaf = if is_chosen { picked.via as usize } else { self.homes[picked.backend.index()] };
        let part = self.nodes[leaf].part_of[picked.backend.index()].expect("a call went to a backend of this node");
        let mut step = Some((leaf, part));
        // Choose the `via` value to pass to the leaf node's balancer. With a `Copies` tier, `picked.via` holds this
        // tree's own node index, so pass 0. Otherwise pass back the value that the leaf's balancer set when it picked.
        let mut via = if self.has_copies { 0 } else { picked.via };
        while let Some((node, part)) = step {
            let node = &mut self.nodes[node];
            if node.follows != Follows::Nothing {
                visit(node, Picked { backend: part, via });
            }
            via = 0;
            step = node.above;
        }
    }

    /// Applies Envoy's panic mode: in each group that the node's balancer reports as panicking, ejected backends
    /// receive traffic again.
    fn panic(&mut self, now: Time, node: usize) {
        for part in self.nodes[node].balancer.panicking().to_vec() {
            let Content::Node(child) = self.nodes[node].contents[part.index()] else { continue };
            let Node { balancer, parts, .. } = &mut self.nodes[child];
            (0..parts.len() as u32).for_each(|id| _ = parts.reopen(BackendId(id), false));
            parts.refresh();
            balancer.changed(now, parts);
            let is_open = !self.nodes[child].parts.open_ids().is_empty();
            let Node { parts, .. } = &mut self.nodes[node];
            parts.weights[part.index()] = parts.weights[part.index()].max(u32::from(is_open));
            parts.reopen(part, !is_open);
            parts.refresh();
        }
    }

    /// Aggregates the weight, health and utilisation of the backends below `node`, so that its parent's balancer can
    /// treat them as one backend.
    fn summary(&self, node: usize, is_copy: bool) -> Summary {
        let parts = &self.nodes[node].parts;
        let open = parts.open_ids();
        let mean = |readings: &[f64]| match open.len() {
            0 => 0.0,
            count => open.iter().map(|id| readings[id.index()]).sum::<f64>() / count as f64,
        };
        let weight = if is_copy { 1 } else { u32::try_from(parts.open_weight()).unwrap_or(u32::MAX) };
        let cpu = mean(&parts.cpu);
        let memory = mean(&parts.memory);
        let all_reached = || (0..parts.len() as u32).map(|id| parts.reached(BackendId(id)));
        let mut kinds = [Reachability::Listening, Reachability::Unreachable].into_iter();
        let reached = kinds.find(|kind| all_reached().any(|reachability| reachability == *kind));
        let reached = reached.unwrap_or(Reachability::Refusing);
        let in_service = parts.weights.iter().zip(&parts.members).filter(|(weight, _)| **weight > 0);
        let all = in_service.map(|(_, (_, all))| all).sum();
        let members = (open.iter().map(|id| parts.members[id.index()].0).sum(), all);
        Summary { identity: None, weight, is_open: !open.is_empty(), reached, members, cpu, memory }
    }
}

struct Summary {
    /// The identity of a real backend. `None` for a group, whose identity never changes.
    identity: Option<u64>,
    weight: u32,
    is_open: bool,
    /// The group's reachability: `Listening` if any member is listening, otherwise `Unreachable` if any member is
    /// unreachable, otherwise `Refusing`.
    reached: Reachability,
    members: (u32, u32),
    cpu: f64,
    memory: f64,
}

/// Returns a one-element range of child indices: the index in `found`, or `len` if a new child must be appended.
fn single_part(found: Option<usize>, len: usize) -> (usize, usize) {
    let part = found.unwrap_or(len);
    (part, part + 1)
}

impl Node {
    fn new(tier: usize, above: Option<(usize, BackendId)>, balancer: Box<dyn Balance>) -> Node {
        let parts = Backends::default();
        let contents = Vec::new();
        let part_of = Vec::new();
        let tried = Vec::new();
        let follows = balancer.follows();
        Node { tier, above, balancer, parts, contents, part_of, tried, follows }
    }

    fn insert(&mut self, id: BackendId, place: Place, identity: u64) {
        self.part_of.resize(id.index(), None);
        self.part_of.push(Some(self.parts.push(0, place, identity)));
        self.contents.push(Content::Backend(id));
    }
}

impl Balance for Tree {
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, _: &Backends) -> Option<BackendId> {
        let first = if choice.tried.is_empty() { self.pick_first(now, choice) } else { None };
        let (backend, leaf) = match first {
            Some(found) => found,
            None => self.pick_below(0, now, choice)?,
        };
        if self.has_copies {
            choice.via = leaf as u32;
        }
        Some(backend)
    }

    fn sent(&mut self, now: Time, picked: Picked, _: &Backends) {
        self.visit_path(picked, |node, picked| {
            node.parts.connect(picked.backend);
            if node.follows == Follows::Calls {
                node.balancer.sent(now, picked, &node.parts);
            }
        });
    }

    fn settled(&mut self, now: Time, picked: Picked, settled: &Settled, _: &Backends) {
        self.visit_path(picked, |node, picked| {
            node.parts.disconnect(picked.backend);
            if node.follows == Follows::Calls {
                node.balancer.settled(now, picked, settled, &node.parts);
            }
        });
    }

    fn renewed(&mut self, backend: BackendId) {
        for node in &mut self.nodes {
            if let Some(&Some(part)) = node.part_of.get(backend.index()) {
                node.balancer.renewed(part);
            }
        }
    }

    fn changed(&mut self, now: Time, backends: &Backends) {
        for id in (self.homes.len() as u32..backends.len() as u32).map(BackendId) {
            self.insert(0, id, backends.place(id), backends.identities[id.index()]);
        }
        // Update from the last tier upwards, because a node's summary depends on those of its children.
        for node in (0..self.nodes.len()).rev() {
            for part in (0..self.nodes[node].contents.len() as u32).map(BackendId) {
                let summary = match self.nodes[node].contents[part.index()] {
                    Content::Backend(id) => Summary {
                        identity: Some(backends.identities[id.index()]),
                        weight: if backends.is_in_service(id) { backends.weights[id.index()] } else { 0 },
                        is_open: backends.is_open(id),
                        reached: backends.reached(id),
                        members: (1, 1),
                        cpu: backends.cpu[id.index()],
                        memory: backends.memory[id.index()],
                    },
                    Content::Node(child) => {
                        self.summary(child, matches!(self.splits[self.nodes[node].tier], Split::Copies(_)))
                    }
                };
                let parts = &mut self.nodes[node].parts;
                if let Some(identity) = summary.identity {
                    parts.identities[part.index()] = identity;
                }
                parts.weights[part.index()] = summary.weight;
                parts.members[part.index()] = summary.members;
                parts.reach(part, summary.reached);
                parts.cpu[part.index()] = summary.cpu;
                parts.memory[part.index()] = summary.memory;
                parts.reopen(part, !summary.is_open);
            }
            let Node { balancer, parts, .. } = &mut self.nodes[node];
            parts.refresh();
            balancer.changed(now, parts);
            self.panic(now, node);
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
