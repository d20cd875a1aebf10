//! The scheduler's view of the cluster: nodes, pod classes (the pods of one template) and pod placements.
//!
//! kube-scheduler takes a snapshot of its cache and recounts the existing pods for each pod that it schedules. Here all
//! counts are updated incrementally as pods are added and removed. Cloning a `Cluster` gives an independent copy, which
//! the cluster autoscaler uses to simulate changes. This module holds only state and makes no decisions.

use std::sync::Arc;

use sim_core::{Bytes, Cores, Time};

use super::disruption_budgets::Budget;
use super::images::Images;
use super::node::{NodeSpec, Nodes, Placed};
use super::node_labels::{Columns, KeyId, NONE};
use super::pod_class::{ClassId, ClassSpec, PodKey};
use super::pod_class_registration::{Class, OwnedTerm};
use super::settings::DefaultSpread;
use super::taints::{Effect, Taint, TaintLists, Tolerance};
use super::topology_domain_counts::{Domains, Eligibility, Tally, TallyId};
use crate::kubernetes::pod::Resources;
use crate::place::NodeId;

/// The index of CPU among the resources.
pub(super) const CPU: usize = 0;
/// The index of memory among the resources.
pub(super) const MEMORY: usize = 1;

/// The allocatable and requested amounts of one resource, per node.
#[derive(Clone, Debug, Default)]
pub(super) struct Amounts {
    pub(super) allocatable: Vec<i64>,
    pub(super) requested: Vec<i64>,
}

/// The scheduler's view of the cluster: nodes, pod classes and pod placements. Plugins read it to filter and score
/// nodes.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(super) nodes: Nodes,
    pub(super) classes: Vec<Class>,
    pub(super) columns: Columns,
    pub(super) resource_names: Arc<Vec<String>>,
    pub(super) resources: Vec<Amounts>,
    /// The total CPU and memory requests on each node, as used for scoring. An unset request counts as 100m of CPU or
    /// 200 MiB of memory.
    pub(super) scored: [Vec<i64>; 2],
    pub(super) taints: TaintLists,
    pub(super) tallies: Vec<Tally>,
    pub(super) terms: Vec<OwnedTerm>,
    pub(super) budgets: Vec<Budget>,
    pub(super) images: Images,
    pub(super) cordoned: usize,
    pub(super) default_spread: DefaultSpread,
}

impl Cluster {
    /// Creates an empty cluster. Pods without topology spread constraints of their own use `default_spread`.
    pub fn new(default_spread: DefaultSpread) -> Cluster {
        Cluster {
            default_spread,
            nodes: Nodes::default(),
            classes: Vec::new(),
            columns: Columns::default(),
            resource_names: Arc::new(vec!["cpu".to_owned(), "memory".to_owned()]),
            resources: vec![Amounts::default(), Amounts::default()],
            scored: [Vec::new(), Vec::new()],
            taints: TaintLists::default(),
            tallies: Vec::new(),
            terms: Vec::new(),
            budgets: Vec::new(),
            images: Images::default(),
            cordoned: 0,
        }
    }

    /// Adds a node. IDs count up from 0 and are never reused.
    pub fn add_node(&mut self, spec: &NodeSpec) -> NodeId {
        let id = self.nodes.push(spec);
        let node = id.0 as usize;
        self.columns.push(&spec.labels);
        for amounts in &mut self.resources {
            amounts.allocatable.push(0);
            amounts.requested.push(0);
        }
        for scored in &mut self.scored {
            scored.push(0);
        }
        self.resources[CPU].allocatable[node] = to_amount(spec.allocatable.cpu.as_milli());
        self.resources[MEMORY].allocatable[node] = to_amount(spec.allocatable.memory.count());
        for (name, amount) in &spec.extended {
            let resource = self.resource(name);
            self.resources[resource].allocatable[node] = to_amount(*amount);
        }
        for class in &mut self.classes {
            class.push_node(&spec.labels);
        }
        self.images.push_node(&spec.images);
        self.cordoned += usize::from(spec.cordoned);
        self.intern_taints(node);
        self.update_domains(node, |_| true);
        id
    }

    /// Removes a node and its pods, and returns those pods.
    pub fn remove_node(&mut self, id: NodeId) -> Vec<Placed> {
        let node = self.index(id);
        let pods = self.nodes.pods[node].clone();
        for placed in &pods {
            self.unbind(placed.pod, id);
        }
        self.cordoned -= usize::from(self.nodes.cordoned[node]);
        self.nodes.remove(id);
        self.images.remove_node(node);
        self.update_domains(node, |_| true);
        pods
    }

    /// Removes a node temporarily. Its pods must already have been unbound.
    pub(crate) fn set_aside(&mut self, id: NodeId) {
        let node = self.index(id);
        assert!(self.nodes.pods[node].is_empty(), "a node that is set aside is empty");
        self.nodes.remove(id);
        self.update_domains(node, |_| true);
    }

    /// Undoes [`set_aside`](Cluster::set_aside).
    pub(crate) fn put_back(&mut self, id: NodeId) {
        self.nodes.restore(id);
        self.update_domains(id.0 as usize, |_| true);
    }

    /// Cordons or uncordons a node.
    pub fn set_cordoned(&mut self, id: NodeId, cordoned: bool) {
        let node = self.index(id);
        self.cordoned -= usize::from(self.nodes.cordoned[node]);
        self.cordoned += usize::from(cordoned);
        self.nodes.cordoned[node] = cordoned;
        self.retaint(node);
    }

    /// Sets whether a node is ready. An unready node has the taint `node.kubernetes.io/not-ready`.
    pub fn set_ready(&mut self, id: NodeId, ready: bool) {
        let node = self.index(id);
        self.nodes.ready[node] = ready;
        self.retaint(node);
    }

    /// Replaces the taints of a node.
    pub fn set_taints(&mut self, id: NodeId, taints: Vec<Taint>) {
        let node = self.index(id);
        self.nodes.explicit_taints[node] = taints;
        self.retaint(node);
    }

    /// Puts a pod on a node, whether it fits or not.
    pub fn bind(&mut self, pod: PodKey, class: ClassId, node: NodeId, now: Time) {
        self.place(Placed { pod, class, start: now, ending: None }, node);
    }

    /// Places a pod on a node, keeping its start and termination times.
    pub(crate) fn place(&mut self, placed: Placed, id: NodeId) {
        let node = self.index(id);
        let class = &mut self.classes[placed.class.index()];
        for &(resource, amount) in &class.requests {
            self.resources[resource].requested[node] += amount;
        }
        for (scored, amount) in self.scored.iter_mut().zip(class.scored) {
            scored[node] += amount;
        }
        class.placed[node] += 1;
        class.pods += 1;
        class.ending[node] += u32::from(placed.ending.is_some());
        for &tally in &class.counted_in {
            let tally = &mut self.tallies[tally.index()];
            if !(tally.skips_terminating && placed.ending.is_some()) {
                tally.add(node);
            }
        }
        self.nodes.ports[node].extend(&class.spec.host_ports);
        self.nodes.pods[node].push(placed);
        self.nodes.changes[node] = self.nodes.changes[node].wrapping_add(1);
    }

    /// Takes a pod off a node; `None` if it is not there.
    pub fn unbind(&mut self, pod: PodKey, id: NodeId) -> Option<Placed> {
        let node = self.index(id);
        let at = self.nodes.pods[node].iter().position(|placed| placed.pod == pod)?;
        let placed = self.nodes.pods[node].remove(at);
        self.nodes.changes[node] = self.nodes.changes[node].wrapping_add(1);
        let class = &mut self.classes[placed.class.index()];
        for &(resource, amount) in &class.requests {
            self.resources[resource].requested[node] -= amount;
        }
        for (scored, amount) in self.scored.iter_mut().zip(class.scored) {
            scored[node] -= amount;
        }
        class.placed[node] -= 1;
        class.pods -= 1;
        class.ending[node] -= u32::from(placed.ending.is_some());
        for &tally in &class.counted_in {
            let tally = &mut self.tallies[tally.index()];
            if !(tally.skips_terminating && placed.ending.is_some()) {
                tally.subtract(node);
            }
        }
        for port in &class.spec.host_ports {
            let ports = &mut self.nodes.ports[node];
            let at = ports.iter().position(|used| used == port).expect("a pod's ports are in use");
            ports.swap_remove(at);
        }
        Some(placed)
    }

    /// Marks a pod as terminating: it keeps its resources, but no longer counts for topology spread. Returns whether
    /// the pod is on the node.
    pub fn set_terminating(&mut self, pod: PodKey, id: NodeId, now: Time) -> bool {
        let node = self.index(id);
        let Some(placed) = self.nodes.pods[node].iter_mut().find(|placed| placed.pod == pod) else { return false };
        if placed.ending.replace(now).is_none() {
            let class = &mut self.classes[placed.class.index()];
            class.ending[node] += 1;
            for &tally in &class.counted_in {
                let tally = &mut self.tallies[tally.index()];
                if tally.skips_terminating {
                    tally.subtract(node);
                }
            }
        }
        true
    }

    /// The nodes in the cluster, interleaved by zone.
    pub fn nodes(&self) -> &[NodeId] {
        self.nodes.order()
    }

    /// Whether the node is currently in the cluster.
    pub fn has_node(&self, id: NodeId) -> bool {
        self.nodes.present.get(id.0 as usize).copied().unwrap_or(false)
    }

    /// The pods on a node, in order of placement.
    pub fn pods(&self, id: NodeId) -> &[Placed] {
        &self.nodes.pods[id.0 as usize]
    }

    /// The allocatable CPU and memory of a node.
    pub fn allocatable(&self, id: NodeId) -> Resources {
        self.amounts(id, |amounts| &amounts.allocatable)
    }

    /// The total CPU and memory requests of the pods on a node.
    pub fn requested(&self, id: NodeId) -> Resources {
        self.amounts(id, |amounts| &amounts.requested)
    }

    /// Whether the node affinity and the tolerations of a class allow a node, whether or not it is ready or has room.
    /// Only the taints with one of `effects` count.
    pub fn allows(&self, class: ClassId, id: NodeId, effects: &[Effect]) -> bool {
        let (class, node) = (&self.classes[class.index()], id.0 as usize);
        let mut taints = self.nodes.explicit_taints[node].iter().filter(|taint| effects.contains(&taint.effect));
        class.allowed.as_ref().is_none_or(|allowed| allowed[node])
            && taints.all(|taint| class.spec.tolerations.iter().any(|own| own.tolerates(taint)))
    }

    /// Whether a node has the resources and a slot for another pod of a class.
    pub fn has_room(&self, class: ClassId, id: NodeId) -> bool {
        let node = id.0 as usize;
        let fits = |&(resource, amount): &(usize, i64)| {
            self.resources[resource].requested[node] + amount <= self.resources[resource].allocatable[node]
        };
        self.nodes.pods[node].len() < self.nodes.slots[node] as usize
            && self.classes[class.index()].requests.iter().all(fits)
    }

    /// Returns the specification shared by all pods of this scheduling class.
    pub fn class(&self, class: ClassId) -> &ClassSpec {
        &self.classes[class.index()].spec
    }

    /// The effective CPU and memory requests of one pod of a class, including its init containers.
    pub fn requests(&self, class: ClassId) -> Resources {
        let request_for = |wanted| {
            let found = self.classes[class.index()].requests.iter().find(|(resource, _)| *resource == wanted);
            found.map_or(0, |(_, amount)| amount.unsigned_abs())
        };
        Resources { cpu: Cores::milli(request_for(CPU)), memory: Bytes::new(request_for(MEMORY)) }
    }

    /// Returns the index of the resource with this name, registering the resource if it is new.
    pub(super) fn resource(&mut self, name: &str) -> usize {
        let known = self.resource_names.iter().position(|known| known == name);
        known.unwrap_or_else(|| {
            let none = vec![0; self.nodes.present.len()];
            Arc::make_mut(&mut self.resource_names).push(name.to_owned());
            self.resources.push(Amounts { allocatable: none.clone(), requested: none });
            self.resources.len() - 1
        })
    }

    pub(super) fn tally(&self, id: TallyId) -> &Tally {
        &self.tallies[id.index()]
    }

    pub(super) fn values(&self, key: KeyId) -> &[u32] {
        self.columns.values(key)
    }

    /// Returns the cached result of checking a pod class's tolerations against a node's taints.
    pub(super) fn tolerance(&self, class: ClassId, node: NodeId) -> Tolerance {
        self.classes[class.index()].tolerances[self.nodes.taints[node.0 as usize].index()]
    }

    /// Returns the topology domain (such as a zone) under which a node's pods are counted, or `NONE` if the node is
    /// removed or not eligible.
    pub(super) fn domain(&self, domains: &Domains, node: usize) -> u32 {
        match domains {
            _ if !self.nodes.present[node] => NONE,
            Domains::Nodes => u32::try_from(node).expect("fewer than 2^32 nodes"),
            Domains::Values(_, Some(eligibility)) if !self.is_eligible(eligibility, node) => NONE,
            Domains::Values(key, _) => self.values(*key)[node],
        }
    }

    /// Returns the number of pods on `node` that the pod counter `tally` includes.
    pub(super) fn counted(&self, tally: TallyId, node: usize) -> u32 {
        if self.nodes.pods[node].is_empty() {
            return 0;
        }
        let living = self.tally(tally).skips_terminating;
        let members = self.classes.iter().filter(|class| class.counted_in.contains(&tally));
        members.map(|class| class.placed[node] - if living { class.ending[node] } else { 0 }).sum()
    }

    fn is_eligible(&self, eligibility: &Eligibility, node: usize) -> bool {
        let Eligibility { class, keys, by_affinity, by_taints } = eligibility;
        let resolved = &self.classes[class.index()];
        let refused = || {
            resolved.tolerances[self.nodes.taints[node].index()].refused_by.is_some()
                || self.nodes.cordoned[node] && !resolved.tolerates_cordon
        };
        keys.iter().all(|key| self.values(*key)[node] != NONE)
            && !(*by_affinity && resolved.allowed.as_ref().is_some_and(|allowed| !allowed[node]))
            && !(*by_taints && refused())
    }

    /// Whether adding or removing pods of class `other` can change where pods of `class` fit.
    pub(super) fn is_affected_by(&self, class: ClassId, other: ClassId) -> bool {
        let class = &self.classes[class.index()];
        let spread = class.hard_spread.iter().map(|spread| spread.tally);
        let terms = class
            .affinity
            .iter()
            .chain(&class.anti_affinity)
            .chain(&class.existing_anti_affinity)
            .map(|(_, tally)| *tally);
        let counted = &self.classes[other.index()].counted_in;
        spread.chain(terms).any(|tally| counted.contains(&tally))
    }

    fn index(&self, id: NodeId) -> usize {
        assert!(self.has_node(id), "node {} is not in the cluster", id.0);
        id.0 as usize
    }

    fn amounts(&self, id: NodeId, column: impl Fn(&Amounts) -> &Vec<i64>) -> Resources {
        let amount = |resource: usize| column(&self.resources[resource])[id.0 as usize].unsigned_abs();
        Resources { cpu: Cores::milli(amount(CPU)), memory: Bytes::new(amount(MEMORY)) }
    }

    /// Updates the cached state after a node's taints have changed, including the topology spread constraints that
    /// exclude tainted nodes.
    fn retaint(&mut self, node: usize) {
        self.intern_taints(node);
        self.update_domains(node, |domains| matches!(domains, Domains::Values(_, Some(rule)) if rule.by_taints));
    }

    /// Interns a node's taint list. A new list is checked against the tolerations of every class.
    fn intern_taints(&mut self, node: usize) {
        let (id, is_new) = self.taints.intern(self.nodes.effective_taints(node));
        self.nodes.taints[node] = id;
        if is_new {
            for class in &mut self.classes {
                class.tolerances.push(Tolerance::new(&class.spec.tolerations, self.taints.get(id)));
            }
        }
    }

    /// Recomputes a node's topology domain in each pod counter for which `affected` returns true.
    fn update_domains(&mut self, node: usize, affected: impl Fn(&Domains) -> bool) {
        for index in 0..self.tallies.len() {
            if affected(&self.tallies[index].domains) {
                let domain = self.domain(&self.tallies[index].domains, node);
                let pods = self.counted(TallyId(index as u32), node);
                self.tallies[index].set_domain(node, domain, pods);
            }
        }
    }
}

pub(super) fn to_amount(amount: u64) -> i64 {
    i64::try_from(amount).expect("an amount is below 2^63")
}
