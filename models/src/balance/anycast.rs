//! All regions have one address, and the network leads each customer to the nearest.
//!
//! When a region is lost its routes are withdrawn, and within seconds everybody is led to the next one: nobody
//! remembers an answer.
//!
//! Source: "An Empirical Characterization of Anycast Convergence Time" (ANRW 2024): four fifths of the Internet
//! have converged after about ten seconds. Left out: the slow rest, and routes that do not lead to the nearest
//! region. Where a region's neighbours notice its silence only when BGP's hold time is over, 90 s by RFC 4271,
//! that comes on top.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, forward_check};

use super::directions::Directions;
use super::geographic::{ByRegion, above_regions};
use super::{Balance, Balancer, BuildContext, Regions, RoundRobin, Settings};

/// Routes lead to the nearest region, and away from a lost one within seconds; inside, another balancer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Anycast {
    /// From a region's loss, or its return, until routes lead away from it, or there. Default 10s.
    pub convergence: SimDuration,
    /// Who chooses inside the region. Default `RoundRobin()`.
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

    forward_check!();

    fn regions(&self) -> Vec<&str> {
        self.inner.regions()
    }

    fn has_tiers(&self) -> bool {
        self.inner.has_tiers()
    }

    fn build(&self, surroundings: &BuildContext) -> Box<dyn Balance> {
        let root = Directions {
            by_region: ByRegion::new(&Regions::Nearest, surroundings),
            known_after: (self.convergence, self.convergence),
            ttl: SimDuration::ZERO,
            extended: (0.0, SimDuration::ZERO),
            known: Vec::new(),
        };
        above_regions(Box::new(root), &self.inner, surroundings)
    }
}
