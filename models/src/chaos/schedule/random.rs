//! A schedule with injections at random times: a Poisson process.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::{Recur, Settings, before, check_window, check_within_run, exponential};

/// Random injections with exponentially distributed intervals (a Poisson process).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Random {
    /// Mean interval between injections.
    pub mean: SimDuration,
    /// Earliest time of an injection. Default: the start of the run.
    #[serde(default)]
    pub from: SimDuration,
    /// Time at which injections stop (exclusive). Default: the end of the run.
    #[serde(default)]
    pub until: Option<SimDuration>,
}

impl Settings for Random {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        check_window("mean", self.mean, self.from, self.until)?;
        check_within_run("from", self.from, duration)
    }

    fn is_random(&self) -> bool {
        true
    }

    fn interval(&self) -> Option<SimDuration> {
        Some(self.mean)
    }
}

impl Recur for Random {
    fn next(&mut self, last: Option<Time>, rng: &mut Rng) -> Option<Time> {
        let from = last.unwrap_or(Time::ZERO + self.from);
        before(from + exponential(self.mean, rng), self.until)
    }
}
