//! The NodeResourcesFit plugin: filters nodes by free resources, and scores them by allocation. It prefers the least
//! allocated node, the most allocated (bin packing), or follows a custom curve.
//!
//! The filter uses the pods' actual requests. The score counts unset requests as 100m of CPU and 200 MiB of memory.
//!
//! Source: `noderesources/{fit,least_allocated,most_allocated,requested_to_capacity_ratio}.go`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;

use super::cluster::{Amounts, CPU, Cluster, MEMORY};
use super::defaults::MAX_NODE_SCORE;
use super::plugin::{Filter, Score};
use super::pod_class::ClassId;
use super::unschedulable_reasons::{InsufficientResources, Reason, Rejection};
use crate::place::NodeId;
use crate::support::validation::refuse;

/// A resource and its weight in a node's score.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WeightedResource {
    /// The name of the resource: `"cpu"`, `"memory"` or an extended resource.
    /// Upstream: kube-scheduler `resources[].name`.
    pub name: String,
    /// The weight of the resource, from 1 to 100. Upstream: kube-scheduler `resources[].weight`.
    pub weight: i64,
}

/// CPU and memory, with equal weights.
pub(super) fn cpu_and_memory() -> Vec<WeightedResource> {
    ["cpu", "memory"].map(|name| WeightedResource { name: name.to_owned(), weight: 1 }).into()
}

/// The scoring strategy of the NodeResourcesFit plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum FitStrategy {
    /// Prefers the node with the most free resources, which spreads pods.
    #[default]
    LeastAllocated,
    /// Prefers the node with the least free resources (bin packing).
    MostAllocated,
    /// Scores nodes by a piecewise linear curve of (utilisation, score) points. Utilisations are increasing percentages
    /// from 0 to 100, and scores are from 0 to 10.
    RequestedToCapacityRatio(Vec<(i64, i64)>),
}

/// Rejects nodes without enough free resources, and scores the others by their allocation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodeResourcesFit {
    /// The scoring strategy. Default: `LeastAllocated`.
    /// Upstream: kube-scheduler `NodeResourcesFitArgs.scoringStrategy.type`.
    pub strategy: FitStrategy,
    /// The resources to score, with their weights. Default: CPU and memory, each with weight 1.
    /// Upstream: kube-scheduler `NodeResourcesFitArgs.scoringStrategy.resources`.
    pub resources: Vec<WeightedResource>,
}

impl Default for NodeResourcesFit {
    fn default() -> NodeResourcesFit {
        NodeResourcesFit { strategy: FitStrategy::default(), resources: cpu_and_memory() }
    }
}

/// A resource that is short on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Insufficient {
    /// The name of the resource, or "pods" for pod slots.
    pub resource: String,
    /// The amount that the pod requests.
    pub requested: i64,
    /// The amount that the pods already on the node request.
    pub used: i64,
    /// The node's allocatable amount.
    pub capacity: i64,
}

impl NodeResourcesFit {
    /// Returns an error that names the first invalid setting.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let is_invalid = |resource: &WeightedResource| !(1..=MAX_NODE_SCORE).contains(&resource.weight);
        if let Some(index) = self.resources.iter().position(is_invalid) {
            let WeightedResource { name, weight } = &self.resources[index];
            return Err(SettingsError::at(
                &format!("resources[{index}].weight"),
                format_args!("the weight of {name} must be between 1 and 100, found {weight}"),
            ));
        }
        match &self.strategy {
            FitStrategy::RequestedToCapacityRatio(curve) => check_curve(curve),
            _ => Ok(()),
        }
    }

    /// Returns the resources of which a node has too little for a pod of `class`.
    pub fn insufficient(cluster: &Cluster, class: ClassId, node: NodeId) -> Vec<Insufficient> {
        let index = node.0 as usize;
        let mut short = Vec::new();
        let slots = cluster.nodes.slots[index];
        if !has_pod_slot(cluster, index) {
            let used = cluster.pods(node).len() as i64;
            let capacity = i64::from(slots);
            short.push(Insufficient { resource: "pods".to_owned(), requested: 1, used, capacity });
        }
        for &(resource, requested) in &cluster.classes[class.index()].requests {
            let amounts = &cluster.resources[resource];
            let used = amounts.requested[index];
            let capacity = amounts.allocatable[index];
            if requested > capacity - used {
                let resource = cluster.resource_names[resource].clone();
                short.push(Insufficient { resource, requested, used, capacity });
            }
        }
        short
    }
}

fn check_curve(curve: &[(i64, i64)]) -> Result<(), SettingsError> {
    let within = |&(utilization, score): &(i64, i64)| (0..=100).contains(&utilization) && (0..=10).contains(&score);
    refuse!(
        curve.is_empty() || !curve.iter().all(within) || !curve.is_sorted_by(|point, next| point.0 < next.0),
        "strategy",
        "the curve requires points with increasing utilisations from 0 to 100 and scores from 0 to 10"
    );
    Ok(())
}

impl Filter for NodeResourcesFit {
    fn prepare(&mut self, _: &Cluster, _: ClassId) -> bool {
        true
    }

    fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), Rejection> {
        let requests = &cluster.classes[class.index()].requests;
        let node = node.0 as usize;
        let fits = |&(resource, amount): &(usize, i64)| {
            let amounts = &cluster.resources[resource];
            amount <= amounts.allocatable[node] - amounts.requested[node]
        };
        if has_pod_slot(cluster, node) && requests.iter().all(fits) {
            return Ok(());
        }
        Err(shortage(cluster, requests, node))
    }

    /// Filters the nodes by one resource at a time. Amounts are stored per resource, so this is faster than checking
    /// each node in turn.
    fn retain(&self, cluster: &Cluster, class: ClassId, nodes: &mut Vec<NodeId>) {
        nodes.retain(|node| has_pod_slot(cluster, node.0 as usize));
        for &(resource, amount) in &cluster.classes[class.index()].requests {
            let Amounts { allocatable, requested } = &cluster.resources[resource];
            nodes.retain(|node| amount <= allocatable[node.0 as usize] - requested[node.0 as usize]);
        }
    }
}

fn has_pod_slot(cluster: &Cluster, node: usize) -> bool {
    cluster.nodes.pods[node].len() < cluster.nodes.slots[node] as usize
}

/// Builds a rejection that lists all insufficient resources. The rejection is marked unresolvable if the pod would not
/// fit even on the empty node.
#[cold]
fn shortage(cluster: &Cluster, requests: &[(usize, i64)], node: usize) -> Rejection {
    let mut short =
        if has_pod_slot(cluster, node) { InsufficientResources::default() } else { InsufficientResources::PODS };
    let mut unresolvable = cluster.nodes.slots[node] == 0;
    for &(resource, amount) in requests {
        let amounts = &cluster.resources[resource];
        if amount > amounts.allocatable[node] - amounts.requested[node] {
            short = short.with(InsufficientResources::resource(resource));
            unresolvable |= amount > amounts.allocatable[node];
        }
    }
    assert!(!short.is_empty(), "a rejected node lacks a resource");
    Rejection { reason: Reason::Insufficient(short), unresolvable }
}

/// A scored resource: the allocatable and requested amounts per node, the pod's request, and the weight.
struct Scored<'a> {
    allocatable: &'a [i64],
    requested: &'a [i64],
    added: i64,
    weight: i64,
}

impl NodeResourcesFit {
    fn scored<'a>(&self, cluster: &'a Cluster, class: ClassId) -> Vec<Scored<'a>> {
        let class = &cluster.classes[class.index()];
        let scored = |WeightedResource { name, weight }: &WeightedResource| {
            let resource = cluster.resource_names.iter().position(|known| known == name)?;
            let amounts = &cluster.resources[resource];
            let request = class.requests.iter().find(|(known, _)| *known == resource).map(|(_, amount)| *amount);
            let (requested, added) = match resource {
                CPU | MEMORY => (&cluster.scored[resource], class.scored[resource]),
                // An extended resource that the pod does not request is ignored.
                _ => (&amounts.requested, request?),
            };
            Some(Scored { allocatable: &amounts.allocatable, requested, added, weight: *weight })
        };
        self.resources.iter().filter_map(scored).collect()
    }
}

impl Score for NodeResourcesFit {
    fn score(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool {
        let scored = self.scored(cluster, class);
        match &self.strategy {
            FitStrategy::LeastAllocated => {
                scores.extend(nodes.iter().map(|node| mean(&scored, node.0 as usize, least_allocated)));
            }
            FitStrategy::MostAllocated => {
                scores.extend(nodes.iter().map(|node| mean(&scored, node.0 as usize, most_allocated)));
            }
            FitStrategy::RequestedToCapacityRatio(curve) => {
                scores.extend(nodes.iter().map(|node| curve_score(curve, &scored, node.0 as usize)));
            }
        }
        true
    }

    fn is_local(&self) -> bool {
        true
    }
}

/// Scores a node as the weighted mean of its per-resource scores, rounded down. Resources that the node lacks are
/// skipped.
#[inline]
fn mean(scored: &[Scored<'_>], node: usize, score: impl Fn(i64, i64) -> i64) -> i64 {
    let mut sum = 0;
    let mut weights = 0;
    for resource in scored {
        let capacity = resource.allocatable[node];
        if capacity != 0 {
            sum += score(resource.requested[node] + resource.added, capacity) * resource.weight;
            weights += resource.weight;
        }
    }
    if weights == 0 { 0 } else { sum / weights }
}

#[inline]
fn least_allocated(requested: i64, capacity: i64) -> i64 {
    if requested > capacity { 0 } else { (capacity - requested) * MAX_NODE_SCORE / capacity }
}

#[inline]
fn most_allocated(requested: i64, capacity: i64) -> i64 {
    requested.min(capacity) * MAX_NODE_SCORE / capacity
}

/// The weighted mean of the curve's scores, rounded to the nearest integer. Resources that score 0 are ignored.
fn curve_score(curve: &[(i64, i64)], scored: &[Scored<'_>], node: usize) -> i64 {
    let mut sum = 0;
    let mut weights = 0;
    for resource in scored {
        let capacity = resource.allocatable[node];
        let requested = resource.requested[node] + resource.added;
        if capacity != 0 {
            let utilization = if requested > capacity { 100 } else { requested * 100 / capacity };
            let score = on_curve(curve, utilization);
            if score > 0 {
                sum += score * resource.weight;
                weights += resource.weight;
            }
        }
    }
    if weights == 0 { 0 } else { (sum as f64 / weights as f64).round() as i64 }
}

/// Interpolates the scoring curve at `utilization`, and scales the result to a score from 0 to 100.
fn on_curve(curve: &[(i64, i64)], utilization: i64) -> i64 {
    const SCALE: i64 = MAX_NODE_SCORE / 10;
    match curve.iter().position(|&(at, _)| utilization <= at) {
        Some(0) => curve[0].1 * SCALE,
        Some(next) => {
            let (from, low) = curve[next - 1];
            let (to, high) = curve[next];
            low * SCALE + (high - low) * SCALE * (utilization - from) / (to - from)
        }
        None => curve.last().map_or(0, |&(_, score)| score * SCALE),
    }
}
