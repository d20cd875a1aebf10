//! The TaintToleration plugin: rejects nodes with untolerated hard taints, and prefers nodes with fewer untolerated
//! `PreferNoSchedule` taints.
//!
//! Source: `framework/plugins/tainttoleration`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::defaults::MAX_NODE_SCORE;
use super::plugin::{Filter, Score, normalize};
use super::pod_class::ClassId;
use super::unschedulable_reasons::{Reason, Rejection};
use crate::place::NodeId;

/// Filters nodes by `NoSchedule` and `NoExecute` taints, and scores them by `PreferNoSchedule` taints.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TaintToleration {}

impl Filter for TaintToleration {
    fn prepare(&mut self, cluster: &Cluster, _: ClassId) -> bool {
        !cluster.taints.none()
    }

    fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), Rejection> {
        match cluster.tolerance(class, node).refused_by {
            Some(_) => Err(Rejection::unresolvable(Reason::UntoleratedTaint)),
            None => Ok(()),
        }
    }
}

impl Score for TaintToleration {
    fn score(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool {
        if cluster.taints.none() {
            scores.resize(nodes.len(), MAX_NODE_SCORE);
            return true;
        }
        scores.extend(nodes.iter().map(|&node| i64::from(cluster.tolerance(class, node).untolerated_soft)));
        normalize(scores, true);
        true
    }
}
