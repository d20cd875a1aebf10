//! The NodeAffinity plugin: filters nodes by the pod's node selector and required node affinity, and scores them by its
//! preferred terms.
//!
//! Source: `framework/plugins/nodeaffinity`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::plugin::{Filter, Score, normalize};
use super::pod_class::ClassId;
use super::unschedulable_reasons::{Reason, Rejection};
use crate::place::NodeId;

/// Filters and scores nodes by the pod's node selector and node affinity.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodeAffinityMatch {}

impl Filter for NodeAffinityMatch {
    fn prepare(&mut self, cluster: &Cluster, class: ClassId) -> bool {
        cluster.classes[class.index()].allowed.is_some()
    }

    fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), Rejection> {
        let allowed = cluster.classes[class.index()].allowed.as_ref();
        let allowed = allowed.is_none_or(|allowed| allowed[node.0 as usize]);
        if allowed { Ok(()) } else { Err(Rejection::unresolvable(Reason::NodeAffinity)) }
    }
}

impl Score for NodeAffinityMatch {
    fn score(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool {
        let Some(preference) = &cluster.classes[class.index()].preference else { return false };
        scores.extend(nodes.iter().map(|node| preference[node.0 as usize]));
        normalize(scores, false);
        true
    }
}
