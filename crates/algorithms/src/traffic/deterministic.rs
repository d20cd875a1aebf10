//! Evenly spaced arrivals: the k-th occurs when the integral of the rate reaches k. No randomness is used.
//!
//! Most load generators send this pattern. It causes less queueing than real users do: below saturation, almost none.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, Time};

use super::rate_curve::Clock;
use super::{Arrive, BuildContext, Settings, clock};

/// Evenly spaced arrivals at the workload's rate. There are no settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Deterministic {}

#[derive(Clone)]
struct Running(Clock);

impl Arrive for Running {
    fn next(&mut self, _rng: &mut Rng) -> Option<Time> {
        self.0.advance(1.0)
    }
}

impl Settings for Deterministic {
    fn build(&self, context: &BuildContext) -> Box<dyn Arrive> {
        Box::new(Running(clock(context)))
    }
}
