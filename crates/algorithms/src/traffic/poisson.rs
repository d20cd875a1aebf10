//! Poisson arrivals, which model many independent users.
//!
//! The integral of the rate between two arrivals is exponentially distributed with mean 1 (Çınlar 1975). One draw and
//! one inversion therefore give the exact next arrival for any rate profile.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::ziggurat::exponential;
use sim_core::{Rng, Time};

use super::rate_curve::Clock;
use super::{Arrive, BuildContext, Settings, clock};

/// Poisson arrivals at the workload's rate. There are no settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Poisson {}

#[derive(Clone)]
struct Running(Clock);

impl Arrive for Running {
    #[inline(always)]
    fn next(&mut self, rng: &mut Rng) -> Option<Time> {
        self.0.advance(exponential(rng))
    }
}

impl Settings for Poisson {
    fn build(&self, context: &BuildContext) -> Box<dyn Arrive> {
        Box::new(Running(clock(context)))
    }
}
