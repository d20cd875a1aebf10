//! Once.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SimDuration, Time};

use super::{Recur, Settings, happens};

/// Once, so long after the beginning; written `At("5min")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct At(pub SimDuration);

impl Settings for At {
    fn check(&self, duration: SimDuration) -> Result<(), String> {
        happens("", self.0, duration)
    }
}

impl Recur for At {
    fn next(&mut self, last: Option<Time>, _: &mut Rng) -> Option<Time> {
        last.is_none().then_some(Time::ZERO + self.0)
    }
}
