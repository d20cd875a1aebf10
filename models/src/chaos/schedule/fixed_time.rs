//! A schedule with one injection at a fixed time.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::{Recur, Settings, check_within_run};

/// One injection at this time after the start of the run, as in `At("5min")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct At(pub SimDuration);

impl Settings for At {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        check_within_run("", self.0, duration)
    }
}

impl Recur for At {
    fn next(&mut self, last: Option<Time>, _: &mut Rng) -> Option<Time> {
        last.is_none().then_some(Time::ZERO + self.0)
    }
}
