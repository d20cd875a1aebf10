//! Defaults of kube-scheduler.

use models::schedule::defaults::{
    DEFAULT_HOSTNAME_SKEW, DEFAULT_ZONE_SKEW, MIN_FEASIBLE_NODES, UNSTATED_CPU, UNSTATED_MEMORY,
};
use models::schedule::{InterPodAffinity, SchedulerSettings};

use super::{Constant, number, span, text};

/// The number of nodes that are filtered in parallel. In the model, filtering takes no time.
const PARALLELISM: u32 = 16;

pub(super) fn table() -> Vec<Constant> {
    let settings = SchedulerSettings::default();
    let weight = |plugin: &str| {
        let score = settings.scores.iter().find(|score| score.plugin.name() == plugin);
        score.expect("a score of the default profile").weight as f64
    };
    vec![
        span(&["scheduler.podInitialBackoff"], settings.pod_initial_backoff),
        span(&["scheduler.podMaxBackoff"], settings.pod_max_backoff),
        span(
            &["scheduler.podMaxInUnschedulablePodsDuration", "scheduler.podMaxUnschedulable"],
            settings.unschedulable_flush,
        ),
        number(&["scheduler.percentageOfNodesToScore"], settings.percentage_of_nodes_to_score),
        number(&["scheduler.minFeasibleNodesToFind", "scheduler.minFeasibleNodes"], MIN_FEASIBLE_NODES as f64),
        number(&["scheduler.parallelism"], PARALLELISM),
        number(
            &["scheduler.hardPodAffinityWeight", "scheduler.interPodAffinity.hardPodAffinityWeight"],
            InterPodAffinity::default().hard_pod_affinity_weight as f64,
        ),
        number(
            &["scheduler.preemption.minCandidateNodesPercentage", "scheduler.minCandidateNodesPercentage"],
            settings.min_candidate_nodes_percentage,
        ),
        number(
            &["scheduler.preemption.minCandidateNodesAbsolute", "scheduler.minCandidateNodesAbsolute"],
            settings.min_candidate_nodes_absolute,
        ),
        number(&["scheduler.weight.TaintToleration"], weight("TaintToleration")),
        number(&["scheduler.weight.NodeAffinity"], weight("NodeAffinity")),
        number(&["scheduler.weight.NodeResourcesFit"], weight("NodeResourcesFit")),
        number(&["scheduler.weight.PodTopologySpread"], weight("PodTopologySpread")),
        number(&["scheduler.weight.InterPodAffinity"], weight("InterPodAffinity")),
        number(
            &[
                "scheduler.weight.NodeResourcesBalancedAllocation",
                "scheduler.weight.BalancedAllocation",
                "scheduler.weight.NodeResourcesBalanced",
            ],
            weight("NodeResourcesBalancedAllocation"),
        ),
        number(&["scheduler.weight.ImageLocality"], weight("ImageLocality")),
        number(&["scheduler.defaultSpread.hostname", "scheduler.defaultSpread.hostnameMaxSkew"], DEFAULT_HOSTNAME_SKEW),
        number(&["scheduler.defaultSpread.zone", "scheduler.defaultSpread.zoneMaxSkew"], DEFAULT_ZONE_SKEW),
        number(&["scheduler.defaultRequest.cpu", "scheduler.defaultMilliCPURequest"], UNSTATED_CPU.as_milli() as f64),
        number(&["scheduler.defaultRequest.memory"], UNSTATED_MEMORY.count() as f64 / f64::from(1 << 20)),
        text(&["scheduler.scoringStrategy", "scheduler.NodeResourcesFit.scoringStrategy"], "LeastAllocated"),
    ]
}
