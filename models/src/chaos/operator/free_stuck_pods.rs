//! Operator actions that free stuck pods, above all those of StatefulSets on lost nodes.
//!
//! Source: "Non-graceful node shutdown" and "Force Delete StatefulSet Pods" in the Kubernetes documentation. Each
//! action applies only to pods or nodes that have failed, because a real operator would first check which ones those
//! are.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Disrupt, Hits, Injection, Properties, Replaced, Settings};
use crate::world::World;

/// Adds the taint `node.kubernetes.io/out-of-service` to the target nodes that are down. Their pods are evicted, and
/// force-deleted within 20s once the node is marked unreachable. Volumes are detached at once. A node that returns
/// loses the taint.
///
/// Limitations: without `nodes`, a lost node leaves the cluster with its pod, so it cannot be tainted after
/// `ForceDeletePods`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OutOfService {}

/// Deletes the Node objects of the target nodes that are down, as with `kubectl delete node`. The nodes and their pods
/// are permanently removed 40s to 60s later. Volumes stay attached for another 6 minutes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DeleteNodes {}

/// Removes the target pods that are not ready or whose node is down, as with `kubectl delete pod --force`. Volumes on
/// lost nodes stay attached for another 6 minutes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ForceDeletePods {}

impl Settings for OutOfService {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("the taint is removed when the node returns; remove this field")
    }

    fn properties(&self) -> Properties {
        repair()
    }
}

impl Settings for DeleteNodes {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("the deletion of a node cannot be reverted; remove this field")
    }

    fn properties(&self) -> Properties {
        repair()
    }
}

impl Settings for ForceDeletePods {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("deletion is instantaneous and pods are replaced automatically; remove this field")
    }

    fn replaced(&self) -> Replaced {
        Replaced::Pods
    }

    fn properties(&self) -> Properties {
        repair()
    }
}

impl Act for OutOfService {}

impl Act for DeleteNodes {}

impl Act for ForceDeletePods {}

impl Disrupt for OutOfService {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        injection.nodes().iter().for_each(|&node| world.take_out_of_service(cx, node));
    }

    fn selects_failed(&self) -> bool {
        true
    }
}

impl Disrupt for DeleteNodes {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        injection.nodes().iter().for_each(|&node| world.cluster.delete_node_object(cx.now, node));
    }

    fn selects_failed(&self) -> bool {
        true
    }
}

impl Disrupt for ForceDeletePods {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        injection.pods().iter().for_each(|&pod| world.force_delete(cx, pod));
    }

    fn selects_failed(&self) -> bool {
        true
    }
}

/// These actions cause no harm, because they touch only nodes and pods that have already failed.
fn repair() -> Properties {
    Properties { is_response: true, ..Properties::causing(&[]) }
}
