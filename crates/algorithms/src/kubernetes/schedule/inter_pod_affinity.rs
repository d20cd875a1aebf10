//! The InterPodAffinity plugin: pod affinity and anti-affinity.
//!
//! Two pods are co-located if their nodes have the same value for the term's topology key. Required terms filter nodes,
//! and required anti-affinity is symmetric. Nodes are scored by the preferred terms of both the incoming pod and the
//! existing pods. A pod that matches its own required affinity can be scheduled even if no matching pod exists yet.
//!
//! Source: `framework/plugins/interpodaffinity/{filtering,scoring}.go`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::defaults::MAX_NODE_SCORE;
use super::node_labels::{KeyId, NONE};
use super::plugin::{Filter, Score};
use super::pod_class::ClassId;
use super::topology_domain_counts::TallyId;
use super::unschedulable_reasons::{Reason, Rejection};
use crate::place::NodeId;

/// Filters and scores nodes by pod affinity and anti-affinity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct InterPodAffinity {
    /// The weight added to a node's score if an existing pod in its topology domain has a required affinity to the
    /// incoming pod. Default: 1. Upstream: kube-scheduler `InterPodAffinityArgs.hardPodAffinityWeight`.
    pub hard_pod_affinity_weight: i64,
    /// Whether the preferences of existing pods are ignored unless the incoming pod has preferred terms of its own.
    /// Default: false. Upstream: kube-scheduler `InterPodAffinityArgs.ignorePreferredTermsOfExistingPods`.
    pub ignore_preferred_terms_of_existing_pods: bool,
    #[serde(skip)]
    may_be_first: bool,
}

impl Default for InterPodAffinity {
    fn default() -> InterPodAffinity {
        InterPodAffinity {
            hard_pod_affinity_weight: 1,
            ignore_preferred_terms_of_existing_pods: false,
            may_be_first: false,
        }
    }
}

impl Filter for InterPodAffinity {
    fn prepare(&mut self, cluster: &Cluster, class: ClassId) -> bool {
        let class = &cluster.classes[class.index()];
        let none = |terms: &[(KeyId, TallyId)]| terms.iter().all(|(_, tally)| cluster.tally(*tally).sum() == 0);
        self.may_be_first = class.matches_own_affinity && none(&class.affinity);
        !class.affinity.is_empty() || !none(&class.anti_affinity) || !none(&class.existing_anti_affinity)
    }

    fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), Rejection> {
        let class = &cluster.classes[class.index()];
        let value = |key: KeyId| cluster.values(key)[node.0 as usize];
        let pods = |&(key, tally): &(KeyId, TallyId)| {
            let domain = value(key);
            if domain == NONE { 0 } else { cluster.tally(tally).count(domain) }
        };
        let has_labels = class.affinity.iter().all(|(key, _)| value(*key) != NONE);
        if !has_labels || !(self.may_be_first || class.affinity.iter().all(|term| pods(term) > 0)) {
            return Err(Rejection::unresolvable(Reason::PodAffinity));
        }
        if class.anti_affinity.iter().any(|term| pods(term) > 0) {
            return Err(Rejection::resolvable(Reason::PodAntiAffinity));
        }
        if class.existing_anti_affinity.iter().any(|term| pods(term) > 0) {
            return Err(Rejection::resolvable(Reason::ExistingPodAntiAffinity));
        }
        Ok(())
    }

    fn is_local(&self) -> bool {
        false
    }
}

impl Score for InterPodAffinity {
    fn score(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool {
        let terms = &cluster.classes[class.index()].scoring_terms;
        if self.ignore_preferred_terms_of_existing_pods && !terms.iter().any(|term| term.own) {
            return false;
        }
        let mut has_effect = false;
        for term in terms {
            let tally = cluster.tally(term.tally);
            let weight = term.weight.unwrap_or(self.hard_pod_affinity_weight);
            if tally.sum() == 0 || weight == 0 {
                continue;
            }
            has_effect = true;
            scores.resize(nodes.len(), 0);
            let values = cluster.values(term.key);
            for (score, node) in scores.iter_mut().zip(nodes) {
                let domain = values[node.0 as usize];
                if domain != NONE {
                    *score += weight * i64::from(tally.count(domain));
                }
            }
        }
        normalize(scores);
        has_effect
    }
}

/// Rescales the scores so that the highest is 100 and the lowest is 0.
fn normalize(scores: &mut [i64]) {
    let least = scores.iter().copied().min().unwrap_or(0);
    let most = scores.iter().copied().max().unwrap_or(0);
    for score in scores {
        let share = if most > least { (*score - least) as f64 / (most - least) as f64 } else { 0.0 };
        *score = (MAX_NODE_SCORE as f64 * share) as i64;
    }
}
