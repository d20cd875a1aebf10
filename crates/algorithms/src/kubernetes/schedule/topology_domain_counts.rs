//! Counts of matching pods per topology domain (host, zone or other label value).
//!
//! Each spread constraint and affinity term of a pod class has a counter, called a tally. It is updated when a pod is
//! placed or removed, so plugins never have to count pods.

use super::node_labels::{KeyId, NONE};
use super::pod_class::ClassId;
use super::selector::{Labels, Selector};

/// The index of a `Tally`, which counts matching pods per topology domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TallyId(pub(super) u32);

impl TallyId {
    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}

/// Selects pods by their labels and namespace.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Match {
    pub(super) selector: Selector,
    /// The namespaces to match, or `None` for all.
    pub(super) namespaces: Option<Vec<String>>,
}

impl Match {
    pub(super) fn holds(&self, namespace: &str, labels: &Labels) -> bool {
        let inside = |names: &Vec<String>| names.iter().any(|name| name == namespace);
        self.namespaces.as_ref().is_none_or(inside) && self.selector.matches(labels)
    }
}

/// Selects the pods that a `Tally` counts per topology domain.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Members {
    /// The pods of one class.
    Class(ClassId),
    /// The pods that match all of these selectors.
    Matching(Vec<Match>),
}

/// The conditions that a node must meet to be included in the topology spread constraint of a class of pods.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Eligibility {
    pub(super) class: ClassId,
    /// The label keys that the node must have.
    pub(super) keys: Vec<KeyId>,
    pub(super) by_affinity: bool,
    pub(super) by_taints: bool,
}

/// The topology domains over which pods are counted.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Domains {
    /// Each node is its own domain.
    Nodes,
    /// Each value of this node label is a domain. If an `Eligibility` is given, only the nodes that meet it are
    /// counted.
    Values(KeyId, Option<Eligibility>),
}

/// Counts the pods that `members` selects in each topology domain, such as each zone.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    pub(super) members: Members,
    /// Whether terminating pods are excluded.
    pub(super) skips_terminating: bool,
    pub(super) domains: Domains,
    domain: Vec<u32>,
    counts: Vec<u32>,
    nodes: Vec<u32>,
    sum: u64,
}

impl Tally {
    pub(super) fn new(members: Members, skips_terminating: bool, domains: Domains) -> Tally {
        Tally { members, skips_terminating, domains, domain: Vec::new(), counts: Vec::new(), nodes: Vec::new(), sum: 0 }
    }

    /// Assigns `node`, which has `pods` matching pods, to a topology domain. With [`NONE`], the node's pods are not
    /// counted.
    pub(super) fn set_domain(&mut self, node: usize, domain: u32, pods: u32) {
        if node >= self.domain.len() {
            self.domain.resize(node + 1, NONE);
        }
        let old = std::mem::replace(&mut self.domain[node], domain);
        if old != NONE {
            self.nodes[old as usize] -= 1;
            self.counts[old as usize] -= pods;
            self.sum -= u64::from(pods);
        }
        if domain != NONE {
            let domain = domain as usize;
            if domain >= self.counts.len() {
                self.counts.resize(domain + 1, 0);
                self.nodes.resize(domain + 1, 0);
            }
            self.nodes[domain] += 1;
            self.counts[domain] += pods;
            self.sum += u64::from(pods);
        }
    }

    /// Counts a pod on `node`.
    pub(super) fn add(&mut self, node: usize) {
        let domain = self.domain[node];
        if domain != NONE {
            self.counts[domain as usize] += 1;
            self.sum += 1;
        }
    }

    /// Removes one pod on `node` from the count.
    pub(super) fn subtract(&mut self, node: usize) {
        let domain = self.domain[node];
        if domain != NONE {
            self.counts[domain as usize] -= 1;
            self.sum -= 1;
        }
    }

    /// Returns the number of matching pods in a topology domain, or 0 if the domain has never had an eligible node.
    pub(super) fn count(&self, domain: u32) -> u32 {
        self.counts.get(domain as usize).copied().unwrap_or(0)
    }

    /// Returns the total number of matching pods over all topology domains.
    pub(super) fn sum(&self) -> u64 {
        self.sum
    }

    /// Returns the number of topology domains that have eligible nodes, and the lowest pod count among those domains.
    pub(super) fn least(&self) -> (u32, u32) {
        let eligible = self.counts.iter().zip(&self.nodes).filter(|&(_, &nodes)| nodes > 0);
        eligible.fold((0, u32::MAX), |(domains, least), (&count, _)| (domains + 1, least.min(count)))
    }
}
