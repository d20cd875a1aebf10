//! The NodeUnschedulable plugin: a cordoned node accepts only pods that tolerate the unschedulable taint.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::plugin::Filter;
use super::pod_class::ClassId;
use super::unschedulable_reasons::{Reason, Rejection};
use crate::place::NodeId;

/// Rejects cordoned nodes, unless the pod tolerates the unschedulable taint.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodeUnschedulable {}

impl Filter for NodeUnschedulable {
    fn prepare(&mut self, cluster: &Cluster, class: ClassId) -> bool {
        cluster.cordoned > 0 && !cluster.classes[class.index()].tolerates_cordon
    }

    fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), Rejection> {
        let refused = cluster.nodes.cordoned[node.0 as usize] && !cluster.classes[class.index()].tolerates_cordon;
        if refused { Err(Rejection::unresolvable(Reason::Cordoned)) } else { Ok(()) }
    }
}
