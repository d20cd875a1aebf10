//! Operator action that ends a fault.

use gameday_algorithms::ids::{FaultId, InjectionId};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Injection, Named, Properties, Settings};
use crate::world::World;

/// Ends all active injections of the named fault, as in `End("Crash shop")`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct End(pub String);

/// The runtime form of the `End` action, with the fault name resolved to its id.
#[derive(Clone)]
struct EndFault(FaultId);

impl Settings for End {
    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Fault(&self.0)
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("ending a fault cannot be reverted; remove this field")
    }

    fn properties(&self) -> Properties {
        // The impacts are those of the fault that ends.
        Properties { is_response: true, ..Properties::causing(&[]) }
    }
}

impl Act for End {
    fn words(&self) -> Option<String> {
        Some(self.0.clone())
    }

    fn is_command(&self) -> bool {
        false
    }
}

impl Build<dyn Disrupt> for End {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(EndFault(names.fault(&self.0)))
    }
}

impl Disrupt for EndFault {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, _: &mut Injection) {
        let of_fault = world.chaos.active.iter().filter(|injection| injection.fault() == self.0);
        let injections: Vec<InjectionId> = of_fault.map(Injection::id).collect();
        injections.into_iter().for_each(|id| world.end(cx, id));
    }
}
