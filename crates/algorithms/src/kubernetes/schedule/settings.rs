//! The scenario settings of the scheduler: its profile, queue and preemption.
//!
//! Source of the defaults: `pkg/scheduler/apis/config/v1/{defaults,default_plugins}.go` and
//! `backend/queue/scheduling_queue.go`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration};

use super::defaults::{
    DEFAULT_HOSTNAME_SKEW, DEFAULT_ZONE_SKEW, HOSTNAME_KEY, MAX_NODE_SCORE, MIN_FEASIBLE_NODES,
    MIN_NODES_TO_FIND_PERCENTAGE, NODES_A_PERCENT, NODES_TO_FIND_PERCENTAGE, ZONE_KEY,
};
use super::plugin::{FilterPlugin, ScorePlugin};
use super::pod_class::{NodePolicy, SpreadConstraint, WhenUnsatisfiable};
use super::selector::Selector;
use crate::support::validation::refuse;

/// How the scheduler breaks ties between nodes with the highest score.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Ties {
    /// Picks one of the tied nodes at random.
    #[default]
    Random,
    /// Picks the tied node with the lowest ID.
    Name,
}

/// A score plugin and its weight.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WeightedScore {
    /// The score plugin.
    pub plugin: ScorePlugin,
    /// The multiplier for the plugin's scores, from 1 to 100.
    /// Upstream: kube-scheduler `plugins.score.enabled[].weight`.
    pub weight: i64,
}

/// A cluster-level default topology spread constraint. It uses the selector of each pod's own service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DefaultConstraint {
    /// The node label whose values define the topology domains, such as zones. Upstream: Kubernetes `topologyKey`.
    pub topology_key: String,
    /// The maximum difference in matching pods between any two domains, at least 1. Upstream: Kubernetes `maxSkew`.
    pub max_skew: u32,
    /// What happens to a pod that would exceed `max_skew`. Upstream: Kubernetes `whenUnsatisfiable`.
    pub when_unsatisfiable: WhenUnsatisfiable,
}

/// The default topology spread constraints, for services that define none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DefaultSpread {
    /// The built-in Kubernetes defaults: `ScheduleAnyway` with a maximum skew of 3 across hosts and 5 across zones.
    /// Nodes without a zone are spread across hosts only.
    #[default]
    System,
    /// A custom list of constraints. An empty list disables default spreading.
    /// Upstream: kube-scheduler `PodTopologySpreadArgs.defaultConstraints`.
    List(Vec<DefaultConstraint>),
}

impl DefaultSpread {
    pub(super) fn is_system(&self) -> bool {
        *self == DefaultSpread::System
    }

    pub(super) fn constraints(&self, selector: &Selector) -> Vec<SpreadConstraint> {
        let constraint = |key: &str, max_skew, when_unsatisfiable| SpreadConstraint {
            when_unsatisfiable,
            node_affinity_policy: NodePolicy::Honor,
            ..SpreadConstraint::new(key, max_skew, selector.clone())
        };
        match self {
            DefaultSpread::System => [(HOSTNAME_KEY, DEFAULT_HOSTNAME_SKEW), (ZONE_KEY, DEFAULT_ZONE_SKEW)]
                .map(|(key, skew)| constraint(key, skew, WhenUnsatisfiable::ScheduleAnyway))
                .into(),
            DefaultSpread::List(list) => list
                .iter()
                .map(|entry| constraint(&entry.topology_key, entry.max_skew, entry.when_unsatisfiable))
                .collect(),
        }
    }
}

/// The kube-scheduler configuration: plugins, scheduling queue and preemption.
///
/// Limitations: limits on attached volumes, dynamic resources, extenders, scheduling gates, multiple profiles and
/// per-plugin queueing hints are not modelled. Binding a pod takes no time and never fails. Host ports ignore the host
/// IP address and the protocol. `matchLabelKeys` can name only the label of the revision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SchedulerSettings {
    /// The filter plugins, in order of evaluation. Default: those of kube-scheduler's default profile.
    /// Upstream: kube-scheduler `profiles[].plugins.filter`.
    pub filters: Vec<FilterPlugin>,
    /// The score plugins and their weights. Default: those of kube-scheduler's default profile.
    /// Upstream: kube-scheduler `profiles[].plugins.score`.
    pub scores: Vec<WeightedScore>,
    /// How ties between the highest-scoring nodes are broken. Default: `Random`.
    pub ties: Ties,
    /// The search for feasible nodes stops once this percentage of all nodes has been found feasible. Only those nodes
    /// are scored. Default: 0, which adapts to the size of the cluster. Upstream: kube-scheduler
    /// `percentageOfNodesToScore`.
    pub percentage_of_nodes_to_score: u32,
    /// The topology spread constraints for services that define none. Default: `System`.
    /// Upstream: kube-scheduler `PodTopologySpreadArgs.defaultingType`.
    pub default_spread: DefaultSpread,
    /// The backoff after a pod's first failed scheduling attempt. It doubles with each failure. Default: 1s.
    /// Upstream: kube-scheduler `podInitialBackoffSeconds`.
    pub pod_initial_backoff: SimDuration,
    /// The maximum backoff between scheduling attempts. Default: 10s. Upstream: kube-scheduler `podMaxBackoffSeconds`.
    pub pod_max_backoff: SimDuration,
    /// The time after which an unschedulable pod is retried even without a relevant cluster event. Default: 5min.
    /// Upstream: kube-scheduler `--pod-max-in-unschedulable-pods-duration`.
    pub unschedulable_flush: SimDuration,
    /// Whether pods can preempt pods with a lower priority. Default: true.
    pub preemption: bool,
    /// The minimum number of candidate nodes to evaluate for preemption, as a percentage of the nodes where it could
    /// help. Default: 10. Upstream: kube-scheduler `DefaultPreemptionArgs.minCandidateNodesPercentage`.
    pub min_candidate_nodes_percentage: u32,
    /// The minimum number of candidate nodes to evaluate for preemption. Default: 100.
    /// Upstream: kube-scheduler `DefaultPreemptionArgs.minCandidateNodesAbsolute`.
    pub min_candidate_nodes_absolute: u32,
}

impl Default for SchedulerSettings {
    fn default() -> SchedulerSettings {
        SchedulerSettings {
            filters: default_filters(),
            scores: default_scores(),
            ties: Ties::default(),
            percentage_of_nodes_to_score: 0,
            default_spread: DefaultSpread::default(),
            pod_initial_backoff: SimDuration::from_secs(1),
            pod_max_backoff: SimDuration::from_secs(10),
            unschedulable_flush: SimDuration::from_secs(300),
            preemption: true,
            min_candidate_nodes_percentage: 10,
            min_candidate_nodes_absolute: 100,
        }
    }
}

fn default_filters() -> Vec<FilterPlugin> {
    use FilterPlugin as F;
    vec![
        F::NodeUnschedulable(Default::default()),
        F::TaintToleration(Default::default()),
        F::NodeAffinity(Default::default()),
        F::NodePorts(Default::default()),
        F::NodeResourcesFit(Default::default()),
        F::PodTopologySpread(Default::default()),
        F::InterPodAffinity(Default::default()),
    ]
}

fn default_scores() -> Vec<WeightedScore> {
    use ScorePlugin as S;
    let scores = [
        (S::TaintToleration(Default::default()), 3),
        (S::NodeAffinity(Default::default()), 2),
        (S::PodTopologySpread(Default::default()), 2),
        (S::InterPodAffinity(Default::default()), 2),
        (S::NodeResourcesFit(Default::default()), 1),
        (S::NodeResourcesBalancedAllocation(Default::default()), 1),
        (S::ImageLocality(Default::default()), 1),
    ];
    scores.map(|(plugin, weight)| WeightedScore { plugin, weight }).into()
}

impl SchedulerSettings {
    /// Returns an error that names the first invalid setting.
    pub fn validate(&self) -> Result<(), SettingsError> {
        for (index, WeightedScore { plugin, weight }) in self.scores.iter().enumerate() {
            refuse!(
                !(1..=100).contains(weight),
                &format!("scores[{index}].weight"),
                "the weight of {} must be between 1 and 100, found {weight}",
                plugin.name()
            );
            if let ScorePlugin::NodeResourcesFit(fit) = plugin {
                fit.validate().map_err(|error| error.within(&format!("scores[{index}].plugin")))?;
            }
        }
        refuse!(self.filters.len() > 32, "filters", "must contain at most 32 plugins");
        let percentages = [
            ("percentage_of_nodes_to_score", self.percentage_of_nodes_to_score),
            ("min_candidate_nodes_percentage", self.min_candidate_nodes_percentage),
        ];
        if let Some((name, percentage)) = percentages.into_iter().find(|(_, percentage)| *percentage > 100) {
            return Err(SettingsError::at(name, format_args!("must be at most 100, found {percentage}")));
        }
        refuse!(self.pod_initial_backoff == SimDuration::ZERO, "pod_initial_backoff", "must be greater than 0s");
        if self.pod_initial_backoff > self.pod_max_backoff {
            let first = self.pod_initial_backoff;
            let most = self.pod_max_backoff;
            return Err(SettingsError::at(
                "pod_max_backoff",
                format_args!("must be at least `pod_initial_backoff` ({first}), found {most}"),
            ));
        }
        match &self.default_spread {
            DefaultSpread::List(list) if list.iter().any(|entry| entry.max_skew == 0) => {
                Err(SettingsError::at("default_spread", format_args!("`max_skew` must be at least 1")))
            }
            _ => Ok(()),
        }
    }

    /// Returns the number of feasible nodes at which the search stops, in a cluster of `nodes` nodes.
    pub fn nodes_to_find(&self, nodes: usize) -> usize {
        if nodes < MIN_FEASIBLE_NODES {
            return nodes;
        }
        let percentage = match self.percentage_of_nodes_to_score as usize {
            0 => NODES_TO_FIND_PERCENTAGE.saturating_sub(nodes / NODES_A_PERCENT).max(MIN_NODES_TO_FIND_PERCENTAGE),
            given => given,
        };
        (nodes * percentage / MAX_NODE_SCORE as usize).max(MIN_FEASIBLE_NODES)
    }
}
