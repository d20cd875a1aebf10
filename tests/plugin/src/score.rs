use gameday::models::place::NodeId;
use gameday::models::schedule::{ClassId, Cluster, Score};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Prefers the nodes that have the most pods.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MostPods {}

impl Score for MostPods {
    fn score(&mut self, cluster: &Cluster, _: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool {
        scores.extend(nodes.iter().map(|&node| cluster.pods(node).len().min(100) as i64));
        true
    }
}
