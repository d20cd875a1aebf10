//! DNS failure: a percentage of new calls fail immediately because the service name does not resolve.
//!
//! Callers see the outcome `NoBackend`. Calls in flight are unaffected.
//!
//! Not modelled: client-side DNS caches, which would hide a short failure. Caching is modelled only where DNS depends
//! on the [Kubernetes API](gameday_algorithms::api).

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError};

use super::latency::all;
use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings, check_share};
use crate::requests::attribution::Kind;
use crate::world::World;

/// DNS failure: new calls fail because the service name does not resolve.
///
/// Limitations: connection pools are not affected, nor are clients that keep their addresses with `resolve`. The DNS
/// caches of nodes are modelled only if `cluster.api.dns` is set.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DnsFailure {
    /// Percentage of new calls that fail. Default: 100%.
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

    fn hits(&self) -> Hits {
        Hits::Calls
    }

    fn properties(&self) -> Properties {
        Properties {
            needs: Some(Prerequisite::NewCalls),
            ..Properties::causing(&[Impact::Failures(Kind::Unresolved, self.share.fraction())])
        }
    }
}

impl Disrupt for DnsFailure {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, false, Disturbance::Unresolved(self.share.fraction()));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(0.0..=self.share.fraction())
    }

    fn set_strength(&mut self, strength: f64) {
        self.share = Ratio::new(strength);
    }
}
