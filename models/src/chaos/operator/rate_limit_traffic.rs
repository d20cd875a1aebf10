//! Operator action that rate-limits a workload at the edge, like Envoy's local rate limit or nginx's `limit_req` with a
//! burst.
//!
//! The limit is a token bucket that holds one second of traffic and refills evenly. Excess requests fail with
//! `throttled`, and are retried if the workload's policies say so. Requests in flight are unaffected.

use gameday_algorithms::ids::WorkloadId;
use gameday_algorithms::policy::limit::{LimitSettings, TokenBucket};
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Rate, SettingsError};

use super::Act;
use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Impact, Injection, Named, Properties, Settings, Target};
use crate::world::World;

/// Rate-limits a workload and rejects the excess requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Throttle {
    /// Name of the workload.
    pub workload: String,
    /// Maximum admitted rate, at least 1/s. Retries count towards it.
    pub to: Rate,
}

/// The runtime form of the `Throttle` action: the workload's id and its rate limiter.
#[derive(Clone)]
struct Throttled(WorkloadId, TokenBucket);

impl Settings for Throttle {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.to.as_per_second() < 1.0, "to", "must be at least 1/s");
        Ok(())
    }

    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Workload(&self.workload)
    }

    fn properties(&self) -> Properties {
        Properties { is_response: true, ..Properties::causing(&[Impact::Other]) }
    }
}

impl Act for Throttle {
    fn words(&self) -> Option<String> {
        Some(format!("{} to {}", self.workload, self.to))
    }

    fn is_command(&self) -> bool {
        false
    }
}

impl Build<dyn Disrupt> for Throttle {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(Throttled(names.workload(&self.workload), TokenBucket { rate: self.to, size: None }))
    }
}

impl Disrupt for Throttled {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        injection.from = Target { workload: Some(self.0), ..Target::default() };
        world.chaos.disturb(injection, false, Disturbance::Throttled(self.1.build()));
    }
}
