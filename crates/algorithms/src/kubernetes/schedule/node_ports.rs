//! The NodePorts plugin: only one pod per node can use a host port.
//!
//! Source: `framework/plugins/nodeports`. Not modelled: host IP addresses and protocols.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::plugin::Filter;
use super::pod_class::ClassId;
use super::unschedulable_reasons::{Reason, Rejection};
use crate::place::NodeId;

/// Rejects nodes on which one of the pod's host ports is in use.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodePorts {}

impl Filter for NodePorts {
    fn prepare(&mut self, cluster: &Cluster, class: ClassId) -> bool {
        !cluster.class(class).host_ports.is_empty()
    }

    fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), Rejection> {
        let used = &cluster.nodes.ports[node.0 as usize];
        let taken = cluster.class(class).host_ports.iter().any(|port| used.contains(port));
        if taken { Err(Rejection::resolvable(Reason::HostPorts)) } else { Ok(()) }
    }
}
