//! A schedule with injections at a fixed interval.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::{Recur, Settings, before, check_window, check_within_run};

/// Periodic injections at a fixed interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Every {
    /// Interval between injections.
    pub interval: SimDuration,
    /// Time of the first injection. Default: one interval after the start of the run.
    #[serde(default)]
    pub from: Option<SimDuration>,
    /// Time at which injections stop (exclusive). Default: the end of the run.
    #[serde(default)]
    pub until: Option<SimDuration>,
}

impl Every {
    fn first(&self) -> SimDuration {
        self.from.unwrap_or(self.interval)
    }
}

impl Settings for Every {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        check_window("interval", self.interval, self.first(), self.until)?;
        check_within_run("from", self.first(), duration)
    }

    fn interval(&self) -> Option<SimDuration> {
        Some(self.interval)
    }
}

impl Recur for Every {
    fn next(&mut self, last: Option<Time>, _: &mut Rng) -> Option<Time> {
        before(last.map_or(Time::ZERO + self.first(), |last| last + self.interval), self.until)
    }
}
