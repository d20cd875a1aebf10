//! Per-instance Chaos Monkey: at each interval, every candidate is selected independently with the same probability.
//!
//! At 1% per minute with 1,000 replicas, 10 ± 3 are affected per minute, and a replica's mean lifetime is 100 minutes.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::{Recur, Settings, before, check_window, check_within_run};

/// Per-instance Chaos Monkey: at each interval, selects every candidate independently.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Monkey {
    /// Probability that each candidate is selected in a round; greater than 0 and at most 1.
    pub level: f64,
    /// Interval between rounds.
    pub every: SimDuration,
    /// Time of the first round. Default: one interval after the start of the run.
    #[serde(default)]
    pub from: Option<SimDuration>,
    /// Time at which rounds stop (exclusive). Default: the end of the run.
    #[serde(default)]
    pub until: Option<SimDuration>,
}

impl Monkey {
    fn first(&self) -> SimDuration {
        self.from.unwrap_or(self.every)
    }
}

impl Settings for Monkey {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        refuse!(
            !(self.level > 0.0 && self.level <= 1.0),
            "level",
            "must be greater than 0 and at most 1, found {}",
            self.level
        );
        check_window("every", self.every, self.first(), self.until)?;
        check_within_run("from", self.first(), duration)
    }

    fn is_random(&self) -> bool {
        self.level < 1.0
    }

    fn interval(&self) -> Option<SimDuration> {
        Some(self.every)
    }
}

impl Recur for Monkey {
    fn next(&mut self, last: Option<Time>, _: &mut Rng) -> Option<Time> {
        before(last.map_or(Time::ZERO + self.first(), |last| last + self.every), self.until)
    }

    fn chance(&self) -> Option<f64> {
        Some(self.level)
    }
}
