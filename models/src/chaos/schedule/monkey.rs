//! Chaos Monkey by the server: each interval, each candidate is hit with the same chance.
//!
//! At a level of 1 % a minute and 1,000 servers that is ten a minute, give or take three; a server
//! lives for an hour and 40 minutes on average.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time, forward_check};

use super::{Recur, Settings, before, check_window, happens};
use crate::support::refuse::refuse;

/// How likely each candidate is hit, and how often that is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Monkey {
    /// The chance of each candidate, from 0 to 1.
    pub level: f64,
    /// From one draw to the next.
    pub every: SimDuration,
    /// The first draw. Default after one interval.
    #[serde(default)]
    pub from: Option<SimDuration>,
    /// There is none at this time or later. Default to the end.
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
            "a chance is above 0 and at most 1, not {}",
            self.level
        );
        check_window("every", self.every, self.first(), self.until)?;
        happens("from", self.first(), duration)
    }

    forward_check!(fn check(&self, duration: SimDuration));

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
