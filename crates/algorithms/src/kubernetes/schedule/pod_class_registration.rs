//! Registers a pod class: resolves its selectors and sets up its counters, so that placing one of its pods needs only
//! integer arithmetic.

use std::collections::BTreeSet;

use sim_core::{Bytes, Cores};

use super::cluster::{CPU, Cluster, MEMORY, to_amount};
use super::defaults::{HOSTNAME_KEY, UNSCHEDULABLE_TAINT, UNSTATED_CPU, UNSTATED_MEMORY};
use super::node_labels::KeyId;
use super::pod_class::{
    ClassId, ClassSpec, Namespaces, NodePolicy, PodTerm, Requests, SpreadConstraint, WhenUnsatisfiable,
};
use super::selector::Labels;
use super::taints::{Effect, Taint, Tolerance};
use super::topology_domain_counts::{Domains, Eligibility, Match, Members, Tally, TallyId};
use super::volumes::Pin;

/// A class of identical pods, with its selectors and tolerations already evaluated against all nodes and all other
/// classes.
#[derive(Clone, Debug, Default)]
pub(super) struct Class {
    pub(super) spec: ClassSpec,
    /// Each pod's non-zero requests, as pairs of resource index and amount.
    pub(super) requests: Vec<(usize, i64)>,
    /// The CPU and memory requests used for scoring.
    pub(super) scored: [i64; 2],
    /// The result of checking this class's tolerations against each distinct list of node taints, indexed by
    /// `TaintsId`.
    pub(super) tolerances: Vec<Tolerance>,
    pub(super) tolerates_cordon: bool,
    /// Whether the node affinity allows each node. `None` if it has no requirements.
    pub(super) allowed: Option<Vec<bool>>,
    /// Restricts this class's pods to the nodes that can use their volumes. `None` if every node can use them.
    pub(super) pin: Option<Pin>,
    /// The node affinity score of each node. `None` if it has no preferred terms.
    pub(super) preference: Option<Vec<i64>>,
    pub(super) hard_spread: Vec<Spread>,
    pub(super) soft_spread: Vec<Spread>,
    /// Whether a node must have the topology labels of all `ScheduleAnyway` spread constraints to get a spread score.
    pub(super) spread_needs_all: bool,
    /// For each required pod affinity term, its topology key and the counter of matching pods.
    pub(super) affinity: Vec<(KeyId, TallyId)>,
    pub(super) matches_own_affinity: bool,
    /// The topology key and pod counter of each required anti-affinity term of this pod class. `existing_anti_affinity`
    /// holds the same pairs for the terms that other pods declare against this class.
    pub(super) anti_affinity: Vec<(KeyId, TallyId)>,
    pub(super) existing_anti_affinity: Vec<(KeyId, TallyId)>,
    pub(super) scoring_terms: Vec<ScoringTerm>,
    pub(super) images: Vec<usize>,
    pub(super) counted_in: Vec<TallyId>,
    /// `placed` is the number of this class's pods on each node. `ending` is how many of them are terminating.
    pub(super) placed: Vec<u32>,
    pub(super) ending: Vec<u32>,
    /// The total number of this class's pods on all nodes.
    pub(super) pods: u64,
}

/// A topology spread constraint, with its topology key interned and its selector replaced by a counter of matching
/// pods.
#[derive(Clone, Debug)]
pub(super) struct Spread {
    pub(super) key: KeyId,
    pub(super) tally: TallyId,
    pub(super) max_skew: u32,
    pub(super) min_domains: u32,
    /// Whether the pod being scheduled matches its own constraint's selector, and so adds to the count of its domain.
    pub(super) counts_itself: bool,
    /// Whether this is a soft constraint in which each node is its own domain.
    pub(super) by_node: bool,
}

/// A pod affinity or anti-affinity term used for scoring. `tally` counts the relevant pods, and nodes in the same
/// topology domain as those pods get a higher or lower score.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScoringTerm {
    pub(super) key: KeyId,
    pub(super) tally: TallyId,
    /// The term's weight. `None` for an existing pod's required affinity, which uses `hard_pod_affinity_weight`.
    pub(super) weight: Option<i64>,
    /// Whether the term belongs to the pod being scheduled, rather than to an existing pod.
    pub(super) own: bool,
}

/// An affinity term declared by one pod class. It also affects the scheduling of every class that its selector matches.
#[derive(Clone, Debug)]
pub(super) struct OwnedTerm {
    wanted: Match,
    key: KeyId,
    /// The counter of the pods whose class declares this term.
    tally: TallyId,
    effect: TermEffect,
}

#[derive(Clone, Copy, Debug)]
enum TermEffect {
    Excludes,
    Scores(Option<i64>),
}

impl Class {
    /// Extends this pod class's per-node tables for a newly added node.
    pub(super) fn push_node(&mut self, labels: &Labels) {
        let affinity = &self.spec.node_affinity;
        if let Some(allowed) = &mut self.allowed {
            allowed.push(affinity.allows(labels));
        }
        if let Some(preference) = &mut self.preference {
            preference.push(affinity.preference(labels));
        }
        self.placed.push(0);
        self.ending.push(0);
    }
}

impl Cluster {
    /// Registers a class of pods.
    pub fn add_class(&mut self, spec: ClassSpec) -> ClassId {
        let id = ClassId(u32::try_from(self.classes.len()).expect("fewer than 2^32 classes"));
        let class = self.resolve(spec);
        self.classes.push(class);
        self.join_tallies(id);
        self.resolve_spread(id);
        self.resolve_terms(id);
        id
    }

    /// Resolves the parts of a class that do not depend on other classes.
    fn resolve(&mut self, spec: ClassSpec) -> Class {
        let cordon = Taint::new(UNSCHEDULABLE_TAINT, Effect::NoSchedule);
        let affinity = &spec.node_affinity;
        let mut class = Class {
            requests: self.amounts_of(&spec),
            scored: scored(&spec),
            tolerances: self.taints.iter().map(|taints| Tolerance::new(&spec.tolerations, taints)).collect(),
            tolerates_cordon: spec.tolerations.iter().any(|toleration| toleration.tolerates(&cordon)),
            allowed: affinity.is_strict().then(Vec::new),
            preference: (!affinity.preferred.is_empty()).then(Vec::new),
            images: spec.images.iter().map(|name| self.images.intern(name)).collect(),
            spec,
            ..Class::default()
        };
        for labels in &self.nodes.labels {
            class.push_node(labels);
        }
        class
    }

    fn amounts_of(&mut self, spec: &ClassSpec) -> Vec<(usize, i64)> {
        let init = spec.init_containers.iter().map(|init| &init.requests);
        let extended = [&spec.requests, &spec.overhead].into_iter().chain(init).flat_map(|requests| &requests.extended);
        let names: BTreeSet<&String> = extended.map(|(name, _)| name).collect();
        let mut amounts = vec![(CPU, effective_request(spec, cpu, 0)), (MEMORY, effective_request(spec, memory, 0))];
        for name in names {
            let amount_in = |requests: &Requests| {
                requests.extended.iter().find(|(other, _)| other == name).map(|(_, amount)| *amount)
            };
            amounts.push((self.resource(name), effective_request(spec, amount_in, 0)));
        }
        amounts.retain(|&(_, amount)| amount > 0);
        amounts.sort_unstable();
        amounts
    }

    /// Adds a new pod class to the pod counters whose selectors match it, and applies other classes' affinity terms to
    /// it.
    fn join_tallies(&mut self, id: ClassId) {
        for index in 0..self.tallies.len() {
            if self.is_member(&self.tallies[index].members, id) {
                self.classes[id.index()].counted_in.push(TallyId(index as u32));
            }
        }
        for index in 0..self.terms.len() {
            self.apply(index, id);
        }
    }

    fn resolve_spread(&mut self, id: ClassId) {
        let (constraints, system) = self.constraints(id);
        let (hard, soft): (Vec<_>, Vec<_>) = constraints
            .into_iter()
            .partition(|constraint| constraint.when_unsatisfiable == WhenUnsatisfiable::DoNotSchedule);
        self.classes[id.index()].spread_needs_all = !system;
        self.classes[id.index()].hard_spread = self.spread(id, &hard, true);
        self.classes[id.index()].soft_spread = self.spread(id, &soft, !system);
    }

    /// Returns a pod class's topology spread constraints, or the cluster's defaults if it has none. The second result
    /// is true if the constraints are Kubernetes' built-in defaults.
    fn constraints(&self, id: ClassId) -> (Vec<SpreadConstraint>, bool) {
        let spec = &self.classes[id.index()].spec;
        match &spec.spread_with {
            Some(selector) if spec.spread.is_empty() => {
                (self.default_spread.constraints(selector), self.default_spread.is_system())
            }
            _ => (spec.spread.clone(), false),
        }
    }

    fn spread(&mut self, id: ClassId, constraints: &[SpreadConstraint], needs_all: bool) -> Vec<Spread> {
        let keys: Vec<KeyId> =
            constraints.iter().map(|constraint| self.columns.key(&constraint.topology_key)).collect();
        let namespace = self.classes[id.index()].spec.namespace.clone();
        let mut resolved = Vec::new();
        for (constraint, &key) in constraints.iter().zip(&keys) {
            let soft = constraint.when_unsatisfiable == WhenUnsatisfiable::ScheduleAnyway;
            let by_node = soft && constraint.topology_key == HOSTNAME_KEY;
            let eligibility = Eligibility {
                class: id,
                keys: if needs_all { keys.clone() } else { Vec::new() },
                by_affinity: constraint.node_affinity_policy == NodePolicy::Honor,
                by_taints: constraint.node_taints_policy == NodePolicy::Honor,
            };
            let counted = Match { selector: constraint.selector.clone(), namespaces: Some(vec![namespace.clone()]) };
            let domains = if by_node { Domains::Nodes } else { Domains::Values(key, Some(eligibility)) };
            resolved.push(Spread {
                key,
                tally: self.new_tally(Members::Matching(vec![counted]), true, domains),
                max_skew: constraint.max_skew,
                min_domains: constraint.min_domains,
                counts_itself: constraint.selector.matches(&self.classes[id.index()].spec.labels),
                by_node,
            });
        }
        resolved
    }

    fn resolve_terms(&mut self, id: ClassId) {
        let spec = self.classes[id.index()].spec.clone();
        let matched = |term: &PodTerm| Match {
            selector: term.selector.clone(),
            namespaces: match &term.namespaces {
                Namespaces::Own => Some(vec![spec.namespace.clone()]),
                Namespaces::Named(names) => Some(names.clone()),
                Namespaces::All => None,
            },
        };
        // An existing pod counts for required affinity only if it matches all the terms.
        let all: Vec<Match> = spec.pod_affinity.required.iter().map(matched).collect();
        self.classes[id.index()].matches_own_affinity =
            all.iter().all(|term| term.holds(&spec.namespace, &spec.labels));
        for term in &spec.pod_affinity.required {
            let counted = self.term_tally(Members::Matching(all.clone()), term);
            self.classes[id.index()].affinity.push(counted);
            self.register_term(id, matched(term), term, TermEffect::Scores(None));
        }
        for term in &spec.pod_anti_affinity.required {
            let counted = self.term_tally(Members::Matching(vec![matched(term)]), term);
            self.classes[id.index()].anti_affinity.push(counted);
            self.register_term(id, matched(term), term, TermEffect::Excludes);
        }
        let near = spec.pod_affinity.preferred.iter().map(|(weight, term)| (*weight, term));
        let far = spec.pod_anti_affinity.preferred.iter().map(|(weight, term)| (-weight, term));
        for (weight, term) in near.chain(far) {
            let (key, tally) = self.term_tally(Members::Matching(vec![matched(term)]), term);
            self.classes[id.index()].scoring_terms.push(ScoringTerm { key, tally, weight: Some(weight), own: true });
            self.register_term(id, matched(term), term, TermEffect::Scores(Some(weight)));
        }
    }

    fn term_tally(&mut self, members: Members, term: &PodTerm) -> (KeyId, TallyId) {
        let key = self.columns.key(&term.topology_key);
        (key, self.new_tally(members, false, Domains::Values(key, None)))
    }

    /// Registers a pod affinity or anti-affinity term of pod class `id`. It applies to every pod class that it matches,
    /// including classes added later.
    fn register_term(&mut self, id: ClassId, wanted: Match, term: &PodTerm, effect: TermEffect) {
        let (key, tally) = self.term_tally(Members::Class(id), term);
        self.terms.push(OwnedTerm { wanted, key, tally, effect });
        for class in 0..self.classes.len() {
            self.apply(self.terms.len() - 1, ClassId(class as u32));
        }
    }

    fn apply(&mut self, term: usize, id: ClassId) {
        let class = &mut self.classes[id.index()];
        let OwnedTerm { wanted, key, tally, effect } = &self.terms[term];
        if wanted.holds(&class.spec.namespace, &class.spec.labels) {
            match *effect {
                TermEffect::Excludes => class.existing_anti_affinity.push((*key, *tally)),
                TermEffect::Scores(weight) => {
                    class.scoring_terms.push(ScoringTerm { key: *key, tally: *tally, weight, own: false })
                }
            }
        }
    }

    /// Returns a counter of the pods in `members` per topology domain, reusing an identical counter if one exists.
    fn new_tally(&mut self, members: Members, skips_terminating: bool, domains: Domains) -> TallyId {
        let same = |tally: &Tally| {
            tally.skips_terminating == skips_terminating && tally.domains == domains && tally.members == members
        };
        if let Some(index) = self.tallies.iter().position(same) {
            return TallyId(index as u32);
        }
        let id = TallyId(u32::try_from(self.tallies.len()).expect("fewer than 2^32 tallies"));
        for index in 0..self.classes.len() {
            if self.is_member(&members, ClassId(index as u32)) {
                self.classes[index].counted_in.push(id);
            }
        }
        self.tallies.push(Tally::new(members, skips_terminating, domains));
        for node in 0..self.nodes.present.len() {
            let domain = self.domain(&self.tally(id).domains, node);
            let pods = self.counted(id, node);
            self.tallies[id.index()].set_domain(node, domain, pods);
        }
        id
    }

    fn is_member(&self, members: &Members, id: ClassId) -> bool {
        let spec = &self.classes[id.index()].spec;
        match members {
            Members::Class(class) => *class == id,
            Members::Matching(terms) => terms.iter().all(|term| term.holds(&spec.namespace, &spec.labels)),
        }
    }
}

/// A pod's effective request for a resource (`resourcehelper.PodRequests`). It is the sum over the containers and
/// sidecars, or the peak during startup if that is higher. The startup peak is the highest total of one init container
/// and the sidecars that start before it. A missing request counts as the amount `unset`.
fn effective_request(spec: &ClassSpec, amount_in: impl Fn(&Requests) -> Option<u64>, unset: u64) -> i64 {
    let mut sidecars = 0;
    let mut most = 0;
    for init in &spec.init_containers {
        let together = sidecars + amount_in(&init.requests).unwrap_or(unset);
        most = together.max(most);
        if init.is_sidecar {
            sidecars = together;
        }
    }
    let containers = sidecars + amount_in(&spec.requests).unwrap_or(unset);
    to_amount(most.max(containers) + amount_in(&spec.overhead).unwrap_or(0))
}

fn cpu(requests: &Requests) -> Option<u64> {
    requests.cpu.map(Cores::as_milli)
}

fn memory(requests: &Requests) -> Option<u64> {
    requests.memory.map(Bytes::count)
}

/// The CPU and memory requests of a pod for scoring, with defaults for unset requests.
fn scored(spec: &ClassSpec) -> [i64; 2] {
    [effective_request(spec, cpu, UNSTATED_CPU.as_milli()), effective_request(spec, memory, UNSTATED_MEMORY.count())]
}
