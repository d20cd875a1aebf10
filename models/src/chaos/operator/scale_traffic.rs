//! Operator action that scales a workload's traffic, as for a production load test, a campaign or a traffic shift.
//!
//! The workload's rate profile is multiplied by a percentage. Below 100%, each arrival is dropped independently. Above
//! 100%, each arrival triggers extra requests within the next second, as GoReplay does when it amplifies recorded
//! traffic. The original requests and their arrival times are unchanged.
//!
//! Limitation: extra requests are correlated with the ones that trigger them, so amplified traffic is too bursty. At 4
//! times the load, the standard deviation of the request count over many seconds is 4 times as large. With independent
//! arrivals, it would only double.

use gameday_algorithms::ids::WorkloadId;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError};

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Impact, Injection, Named, Properties, Settings};
use crate::world::World;

/// Scales a workload's traffic up or down.
///
/// Limitations: above 100%, the extra requests are correlated with the original ones. Over many seconds, the standard
/// deviation of the request count at n times the load grows by n instead of the square root of n.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Load {
    /// Name of the workload.
    pub workload: String,
    /// New load as a percentage of the workload's own rate, such as 300%. If several actions overlap, the latest
    /// applies.
    pub to: Ratio,
}

/// The runtime form of the `Load` action: the workload's id and the multiplier of its rate.
#[derive(Clone)]
struct ScaleLoad(WorkloadId, f64);

impl Settings for Load {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.to.fraction() > 100.0, "to", "must be at most 10000%; for more load, change the workload's rate");
        Ok(())
    }

    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Arrivals(&self.workload)
    }

    fn properties(&self) -> Properties {
        Properties::causing(&[Impact::Load(self.to.fraction())])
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
        Box::new(ScaleLoad(names.workload(&self.workload), self.to.fraction()))
    }
}

impl Disrupt for ScaleLoad {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.requests.loads(self.0).push((injection.id(), self.1));
    }

    fn revert(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &Injection) {
        world.requests.loads(self.0).retain(|(by, _)| *by != injection.id());
    }
}
