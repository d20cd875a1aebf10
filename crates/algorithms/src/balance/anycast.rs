//! Anycast routing: all regions share one address, and the network routes each client to the nearest region.
//!
//! When a region fails, its routes are withdrawn and all clients move to the next nearest region within seconds,
//! because nothing is cached.
//!
//! Source: "An Empirical Characterization of Anycast Convergence Time" (ANRW 2024), in which 80% of the Internet
//! converges in about ten seconds.
//!
//! Not modelled: the slower 20%, and routes that do not lead to the nearest region. If peers detect a failure only when
//! the BGP hold time expires (90 s in RFC 4271), add that to the convergence time.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration};

use super::geographic::{ByRegion, above_regions};
use super::region_routing::StaleRegionRouter;
use super::{Balance, Balancer, BuildContext, Regions, RoundRobin, Settings};

/// Anycast routing to the nearest region, with failover in seconds. A second balancer picks the replica.
///
/// Limitations: all clients converge after the same time. The model omits the slowest 20% of the Internet, routes that
/// do not lead to the nearest region, and the BGP hold time (90s in RFC 4271). It does not detect a cut that only some
/// clients have, and clients never try a second address. The delay starts at the first call after a
/// region fails or recovers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Anycast {
    /// Time for routes to converge after a region fails or recovers. Default: 10s.
    pub convergence: SimDuration,
    /// Balancer that picks a replica within the region. Default: `RoundRobin()`.
    pub inner: Box<Balancer>,
}

impl Default for Anycast {
    fn default() -> Anycast {
        let inner = Box::new(Balancer::RoundRobin(RoundRobin::default()));
        Anycast { convergence: SimDuration::from_secs(10), inner }
    }
}

impl Settings for Anycast {
    fn validate(&self) -> Result<(), SettingsError> {
        self.inner.validate()
    }

    fn regions(&self) -> Vec<&str> {
        self.inner.regions()
    }

    fn has_tiers(&self) -> bool {
        self.inner.has_tiers()
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        let root = StaleRegionRouter {
            by_region: ByRegion::new(&Regions::Nearest, context),
            detection_delays: (self.convergence, self.convergence),
            ttl: SimDuration::ZERO,
            extended: (0.0, SimDuration::ZERO),
            known: Vec::new(),
        };
        above_regions(Box::new(root), &self.inner, context)
    }
}
