//! Node drain, as with `kubectl drain`: nodes are cordoned and their pods evicted, subject to PodDisruptionBudgets.
//!
//! When the fault ends, the nodes are uncordoned, unless another drain holds them or they are being removed.

use gameday_algorithms::self_healing::Cause;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;
use sim_core::sim::Cx;

use crate::chaos::{
    Build, BuildContext, Disrupt, Hits, Impact, Injection, Properties, ReplaceNodes, Settings, TaintNodes,
};
use crate::world::World;

/// Node drain: cordons the target nodes and evicts their pods, subject to PodDisruptionBudgets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Drain {}

impl Settings for Drain {
    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn properties(&self) -> Properties {
        Properties { evicts_pods: true, ..Properties::causing(&[Impact::Drain]) }
    }
}

impl Disrupt for Drain {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &node in injection.nodes() {
            world.cluster.node(node).cordons.push(injection.id());
            world.drain(cx, node, Cause::Drained);
        }
    }

    fn revert(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &Injection) {
        for &node in injection.nodes() {
            let cordons = &mut world.cluster.node(node).cordons;
            cordons.retain(|other| *other != injection.id());
            if cordons.is_empty() {
                world.uncordon(cx, node);
            }
        }
    }
}

/// Node drain: cordons the target nodes and evicts their pods, subject to PodDisruptionBudgets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Drain", default, deny_unknown_fields)]
pub struct DrainFault {
    /// Makes the fault a cluster upgrade, which replaces the target nodes in turn. Default: all are drained at once, and
    /// stay in the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace: Option<ReplaceNodes>,
    /// Gives the target nodes this taint until the fault ends, in place of the cordon and the evictions of a drain.
    /// Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taint: Option<TaintNodes>,
}

impl Settings for DrainFault {
    fn validate(&self) -> Result<(), SettingsError> {
        match (&self.replace, &self.taint) {
            (Some(_), Some(_)) => {
                Err(SettingsError::at("taint", format_args!("`replace` and `taint` cannot both be set")))
            }
            (Some(replace), None) => replace.validate().map_err(|error| error.under("replace")),
            (None, Some(taint)) => taint.validate().map_err(|error| error.under("taint")),
            (None, None) => Ok(()),
        }
    }

    fn hits(&self) -> Hits {
        Hits::Nodes
    }

    fn properties(&self) -> Properties {
        Drain {}.properties()
    }
}

impl Build<dyn Disrupt> for DrainFault {
    fn build(&self, context: &BuildContext) -> Box<dyn Disrupt> {
        match (&self.replace, &self.taint) {
            (Some(replace), _) => replace.build(context),
            (None, Some(taint)) => taint.build(context),
            (None, None) => Box::new(Drain {}),
        }
    }
}
