//! The NodeResourcesBalancedAllocation plugin: prefers nodes whose resources are evenly allocated, so that one does not
//! run out while others are idle.
//!
//! Source: `noderesources/balanced_allocation.go`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::{Amounts, Cluster};
use super::defaults::MAX_NODE_SCORE;
use super::plugin::Score;
use super::pod_class::ClassId;
use super::resources_fit::{WeightedResource, cpu_and_memory};
use crate::place::NodeId;

/// Prefers nodes whose resources are evenly allocated. The score is 100 minus the standard deviation of the allocated
/// percentages.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodeResourcesBalancedAllocation {
    /// The resources to compare. Their weights are ignored. Default: CPU and memory.
    /// Upstream: kube-scheduler `NodeResourcesBalancedAllocationArgs.resources`.
    pub resources: Vec<WeightedResource>,
}

impl Default for NodeResourcesBalancedAllocation {
    fn default() -> NodeResourcesBalancedAllocation {
        NodeResourcesBalancedAllocation { resources: cpu_and_memory() }
    }
}

impl Score for NodeResourcesBalancedAllocation {
    fn score(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool {
        let requests = &cluster.classes[class.index()].requests;
        let request = |name: &String| {
            let resource = cluster.resource_names.iter().position(|known| known == name)?;
            let amount = requests.iter().find(|(known, _)| *known == resource).map_or(0, |(_, amount)| *amount);
            // An extended resource that the pod does not request is ignored.
            (amount > 0 || resource < 2).then(|| (&cluster.resources[resource], amount))
        };
        let compared: Vec<(&Amounts, i64)> =
            self.resources.iter().filter_map(|resource| request(&resource.name)).collect();
        if compared.iter().all(|(_, amount)| *amount == 0) {
            return false;
        }
        match compared[..] {
            [first, second] => scores.extend(nodes.iter().map(|node| score_pair(first, second, node.0 as usize))),
            _ => {
                let mut shares = Vec::with_capacity(compared.len());
                scores.extend(nodes.iter().map(|node| {
                    shares.clear();
                    shares.extend(compared.iter().filter_map(|&compared| share(compared, node.0 as usize)));
                    score(deviation(&shares))
                }));
            }
        }
        true
    }

    fn is_local(&self) -> bool {
        true
    }
}

/// The allocated fraction of a resource after adding the pod, or `None` if the node lacks the resource.
fn share((amounts, request): (&Amounts, i64), node: usize) -> Option<f64> {
    let allocatable = amounts.allocatable[node];
    let requested = amounts.requested[node] + request;
    (allocatable != 0).then(|| (requested as f64 / allocatable as f64).min(1.0))
}

fn score_pair(first: (&Amounts, i64), second: (&Amounts, i64), node: usize) -> i64 {
    match (share(first, node), share(second, node)) {
        (Some(first), Some(second)) => score(((first - second) / 2.0).abs()),
        _ => score(0.0),
    }
}

fn score(deviation: f64) -> i64 {
    ((1.0 - deviation) * MAX_NODE_SCORE as f64) as i64
}

/// The population standard deviation of `shares`.
fn deviation(shares: &[f64]) -> f64 {
    match *shares {
        [] | [_] => 0.0,
        [first, second] => ((first - second) / 2.0).abs(),
        _ => {
            let mean = shares.iter().sum::<f64>() / shares.len() as f64;
            let square: f64 = shares.iter().map(|share| (share - mean) * (share - mean)).sum();
            (square / shares.len() as f64).sqrt()
        }
    }
}
