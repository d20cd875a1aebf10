//! Somebody turns the traffic up or down: a load test in production, a campaign, a share that is sent elsewhere.
//!
//! Whatever course the workload has goes on, times a share. Below 100 % some customers stay away, each by its own lot; above,
//! each brings others along, who come within a second (as GoReplay multiplies recorded traffic). So those who would have
//! come anyway are the same, and come at the same times.
//!
//! Left out: added customers are not independent of those who bring them. Counted over many seconds, n times the load varies
//! as the original does times n, not times the root of n.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Injection, Named, Settings};
use crate::ids::WorkloadId;
use crate::support::refuse::refuse;
use crate::world::World;

/// Whose traffic, and how much of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Load {
    /// The workload.
    pub workload: String,
    /// The share of what it would send by itself, such as 300%. Of several the last counts.
    pub to: Ratio,
}

/// A workload that is turned up or down.
#[derive(Clone)]
struct Dial(WorkloadId, f64);

impl Settings for Load {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.to.fraction() > 100.0, "to", "at most 10000%; for more, give the workload another rate");
        Ok(())
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Arrivals(&self.workload)
    }
}

impl Act for Load {
    fn words(&self) -> Option<String> {
        Some(format!("{} to {}", self.workload, self.to))
    }

    fn is_command(&self) -> bool {
        false
    }
}

impl Build<dyn Disrupt> for Load {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(Dial(names.workload(&self.workload), self.to.fraction()))
    }
}

impl Disrupt for Dial {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.requests.loads(self.0).push((injection.id(), self.1));
    }

    fn revert(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &Injection) {
        world.requests.loads(self.0).retain(|(by, _)| *by != injection.id());
    }
}
