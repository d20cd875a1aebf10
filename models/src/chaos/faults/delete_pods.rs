//! Pod deletion, as with `kubectl delete pod`: the pods terminate gracefully and are replaced.

use gameday_algorithms::self_healing::Cause;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Replaced, Settings};
use crate::world::World;

/// Pod deletion: the target pods terminate gracefully and are replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DeletePods {}

impl Settings for DeletePods {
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
        Properties {
            deletes_pods: true,
            is_response: true,
            fails_metric_queries: true,
            ..Properties::causing(&[Impact::Outage])
        }
    }
}

impl Disrupt for DeletePods {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &pod in injection.pods() {
            world.mark_for_deletion(cx, pod, Some(Cause::Killed));
        }
    }
}
