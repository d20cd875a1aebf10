//! Operator action that scales a service manually, as with `kubectl scale`.

use gameday_algorithms::ids::ServiceId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Impact, Injection, Named, Properties, Settings};
use crate::world::World;

/// Manual scaling: sets a service's replica count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scale {
    /// Name of the service.
    pub service: String,
    /// Desired number of replicas, summed over all versions. Upstream: Kubernetes `spec.replicas`.
    pub to: u32,
}

/// The runtime form of the `Scale` action: the service's id and its desired replica count.
#[derive(Clone)]
struct Resize(ServiceId, u32);

impl Settings for Scale {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Scaled(&self.service, self.to)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("scaling is not reverted automatically; add another Scale action instead")
    }

    fn properties(&self) -> Properties {
        Properties { is_response: true, ..Properties::causing(&[Impact::Resize]) }
    }
}

impl Act for Scale {
    fn words(&self) -> Option<String> {
        Some(format!("{} to {}", self.service, self.to))
    }
}

impl Build<dyn Disrupt> for Scale {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(Resize(names.service(&self.service), self.to))
    }
}

impl Disrupt for Resize {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.note_scale(injection.fault(), self.1);
        // Scale through the service's first replica set, which stands for all versions of the service.
        let first = world.cluster.replica_sets().entries().find(|(_, set)| set.service == self.0);
        let (id, _) = first.expect("validated services have replicas");
        world.scale(cx, id, self.1);
    }
}
