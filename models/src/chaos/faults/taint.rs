//! Node taint, as with `kubectl taint`. The taint is removed when the fault ends.

use gameday_algorithms::schedule::{Effect, Taint};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// Node taint: keeps new pods off the target nodes. With `NoExecute`, it also evicts the pods that do not tolerate it,
/// whatever their disruption budgets say.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TaintNodes {
    /// The key of the taint.
    pub key: String,
    /// The value of the taint. Default: empty.
    #[serde(default)]
    pub value: String,
    /// The effect on pods that do not tolerate the taint.
    pub effect: Effect,
}

impl Settings for TaintNodes {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.key.is_empty() { Err(SettingsError::at("key", format_args!("must not be empty"))) } else { Ok(()) }
    }

    fn hits(&self) -> Hits {
        Hits::Nodes
    }
}

impl Disrupt for TaintNodes {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &node in injection.nodes() {
            world.cluster.node(node).was_disrupted = true;
            let taint = Taint { key: self.key.clone(), value: self.value.clone(), effect: self.effect };
            world.set_taint(cx, node, Some(injection.id()), Some(taint));
        }
    }

    fn revert(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &Injection) {
        injection.nodes().iter().for_each(|node| world.set_taint(cx, *node, Some(injection.id()), None));
    }
}
