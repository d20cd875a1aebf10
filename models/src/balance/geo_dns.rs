//! DNS names the region, and resolvers remember what it said.
//!
//! When a region is lost, customers go on asking it: first until the provider's health checks have failed often
//! enough, then until their resolver's answer is over. Both together are minutes, where a balancer needs seconds.
//!
//! Sources: Route 53's developer guide for the checks. Its checkers ask each by itself, and a region is taken for
//! well while more than 18 % of them find it so; where none is well, all are answered with. Bhowmick et al., "TTL
//! Violation of DNS Resolvers in the Wild" (PAM 2023): 8.74 % of resolvers keep answers for longer than they may.
//! For how long is our guess.
//!
//! Each request asks through one of very many resolvers, and so do its retries. Left out: resolvers that so few
//! people ask that they know nothing, those so large that many customers change their region at one instant, and
//! resolvers that are far from those who ask them.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, forward_check};

use super::directions::Directions;
use super::geographic::{ByRegion, above_regions};
use super::{Balance, Balancer, BuildContext, Regions, RoundRobin, Settings};
use crate::support::refuse::refuse;

/// The share of checkers that have to find a region well.
const WELL: f64 = 0.18;

/// DNS answers with a region, and customers go by that until their resolver asks again; inside, another balancer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GeoDns {
    /// Which of the regions that health checks find well is the answer. Default `Nearest`.
    pub regions: Regions,
    /// How long resolvers keep an answer. Default 60s.
    pub ttl: SimDuration,
    /// The share of resolvers that keep it for longer. Default 9%.
    pub extended: Ratio,
    /// For how long these do. Default 5min, or `ttl` if that is longer.
    pub extended_ttl: SimDuration,
    /// How often each of many health checkers asks a region (Route 53: 30s or 10s). Default 30s.
    pub request_interval: SimDuration,
    /// Checks in a row that a region has to fail, or to pass. Default 3.
    pub failure_threshold: u32,
    /// Who chooses inside the region. Default `RoundRobin()`.
    pub inner: Box<Balancer>,
}

impl Default for GeoDns {
    fn default() -> GeoDns {
        GeoDns {
            regions: Regions::Nearest,
            ttl: SimDuration::from_secs(60),
            extended: Ratio::new(0.09),
            extended_ttl: SimDuration::from_secs(300),
            request_interval: SimDuration::from_secs(30),
            failure_threshold: 3,
            inner: Box::new(Balancer::RoundRobin(RoundRobin::default())),
        }
    }
}

impl Settings for GeoDns {
    fn validate(&self) -> Result<(), SettingsError> {
        self.regions.validate()?;
        refuse!(self.extended > Ratio::ONE, "extended", "at most 100%, all of them");
        refuse!(self.request_interval == SimDuration::ZERO, "request_interval", "there is no time between two checks");
        refuse!(self.failure_threshold == 0, "failure_threshold", "it takes at least one check to find out");
        self.inner.validate()
    }

    forward_check!();

    fn regions(&self) -> Vec<&str> {
        self.inner.regions().into_iter().chain(self.regions.named()).collect()
    }

    fn has_tiers(&self) -> bool {
        self.inner.has_tiers()
    }

    fn build(&self, surroundings: &BuildContext) -> Box<dyn Balance> {
        // The first checker that matters asks at once, the last one an interval later.
        let checks = |share: f64| self.request_interval.scale(f64::from(self.failure_threshold - 1) + share);
        let root = Directions {
            by_region: ByRegion::new(&self.regions, surroundings),
            known_after: (checks(1.0 - WELL), checks(WELL)),
            ttl: self.ttl,
            extended: (self.extended.fraction(), self.extended_ttl.max(self.ttl)),
            known: Vec::new(),
        };
        above_regions(Box::new(root), &self.inner, surroundings)
    }
}
