//! A share of new calls fails at once, because the name of the service is not resolved.
//!
//! Calls in flight go on. Callers see it as having no backend. Left out: callers' caches of names, which
//! would bridge a short failure; those are where names depend on the [API](crate::kubernetes::api).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use super::latency::all;
use super::links::Disturbance;
use super::{Disrupt, Hits, Injection, Settings, check_share};
use crate::world::World;

/// How many calls fail.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DnsFailure {
    /// The share of new calls that fail. Default 100%.
    pub share: Ratio,
}

impl Default for DnsFailure {
    fn default() -> DnsFailure {
        DnsFailure { share: all() }
    }
}

impl Settings for DnsFailure {
    fn validate(&self) -> Result<(), SettingsError> {
        check_share("share", self.share)
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Calls
    }
}

impl Disrupt for DnsFailure {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, false, Disturbance::Unresolved(self.share.fraction()));
    }
}
