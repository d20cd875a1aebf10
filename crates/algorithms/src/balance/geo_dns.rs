//! Geographic DNS routing: DNS returns a region, and resolvers cache the record.
//!
//! After a region fails, clients keep calling it until enough health checks have failed and their resolver's record has
//! expired. Failover therefore takes minutes, where a load balancer takes seconds. Each request and its retries use one
//! of a very large number of resolvers.
//!
//! Sources:
//! - The Route 53 developer guide. Health checkers are independent, and a region is healthy while more than 18% of them
//!   report it healthy. If no region is healthy, all are returned.
//! - Bhowmick et al., "TTL Violation of DNS Resolvers in the Wild" (PAM 2023): 8.74% of resolvers cache records beyond
//!   the TTL. How long they do so is an assumption of this model.
//!
//! Not modelled: resolvers with so little traffic that their cache is empty, resolvers so large that many clients
//! switch region at once, and resolvers far from their clients.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration};

use super::geographic::{ByRegion, above_regions};
use super::region_routing::StaleRegionRouter;
use super::{Balance, Balancer, BuildContext, Regions, RoundRobin, Settings};
use crate::support::validation::refuse;

/// A region counts as healthy while more than this fraction of the health checkers report it healthy.
const HEALTHY_FRACTION: f64 = 0.18;

/// Geographic DNS routing with health checks and TTL caching. A second balancer picks the replica.
///
/// Limitations: the model omits resolvers with an empty cache, resolvers far from their clients, and resolvers so large
/// that many clients switch region at once. How long resolvers cache beyond the TTL is an assumption. Health checks do
/// not detect a cut that only some clients have, and clients never try a second address. The
/// detection delay starts at the first call after a region fails or recovers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GeoDns {
    /// Routing policy that chooses among the healthy regions. Default: `Nearest`.
    pub regions: Regions,
    /// Time for which resolvers cache a DNS record. Default: 60s. Upstream: Route 53 `TTL`.
    pub ttl: SimDuration,
    /// Percentage of resolvers that cache records beyond the TTL. Default: 9%.
    pub extended: Ratio,
    /// Time for which resolvers that ignore the TTL cache a record. Default: 5min, or `ttl` if that is longer.
    pub extended_ttl: SimDuration,
    /// Interval between health checks from each checker; Route 53 offers 10s or 30s. Default: 30s. Upstream: Route 53
    /// `RequestInterval`.
    pub request_interval: SimDuration,
    /// Consecutive checks that a region must fail or pass to change status. Default: 3. Upstream: Route 53
    /// `FailureThreshold`.
    pub failure_threshold: u32,
    /// Balancer that picks a replica within the region. Default: `RoundRobin()`.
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
        refuse!(self.extended > Ratio::ONE, "extended", "must be at most 100%");
        refuse!(self.request_interval == SimDuration::ZERO, "request_interval", "must be longer than 0s");
        refuse!(self.failure_threshold == 0, "failure_threshold", "must be at least 1");
        self.inner.validate()
    }

    fn regions(&self) -> Vec<&str> {
        self.inner.regions().into_iter().chain(self.regions.named()).collect()
    }

    fn has_tiers(&self) -> bool {
        self.inner.has_tiers()
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        // The time until the fraction `share` of the health checkers has noticed a change. Their checks are spread
        // evenly over one interval: the first checks immediately, and the last an interval later.
        let checks = |share: f64| self.request_interval.scale(f64::from(self.failure_threshold - 1) + share);
        let root = StaleRegionRouter {
            by_region: ByRegion::new(&self.regions, context),
            detection_delays: (checks(1.0 - HEALTHY_FRACTION), checks(HEALTHY_FRACTION)),
            ttl: self.ttl,
            extended: (self.extended.fraction(), self.extended_ttl.max(self.ttl)),
            known: Vec::new(),
        };
        above_regions(Box::new(root), &self.inner, context)
    }
}
