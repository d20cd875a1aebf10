//! At random: a Poisson process of accidents.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time, forward_check};

use super::{Recur, Settings, before, check_window, exponential, happens};

/// After times drawn from an exponential distribution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Random {
    /// The mean time from one injection to the next.
    pub mean: SimDuration,
    /// There is none before. Default from the beginning.
    #[serde(default)]
    pub from: SimDuration,
    /// There is none at this time or later. Default to the end.
    #[serde(default)]
    pub until: Option<SimDuration>,
}

impl Settings for Random {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        check_window("mean", self.mean, self.from, self.until)?;
        happens("from", self.from, duration)
    }

    forward_check!(fn check(&self, duration: SimDuration));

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
