//! A schedule with injections at an explicit list of times.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::{Recur, Settings, check_within_run};

/// Injections at each of these times, in ascending order, as in `Times(["1min", "90s"])`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Times(pub Vec<SimDuration>);

impl Settings for Times {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        refuse!(self.0.is_empty(), "", "must have at least one time");
        if let Some(pair) = self.0.windows(2).find(|pair| pair[0] >= pair[1]) {
            return Err(SettingsError::new(format_args!(
                "times must be in ascending order, found {} before {}",
                pair[0], pair[1]
            )));
        }
        self.0.iter().try_for_each(|at| check_within_run("", *at, duration))
    }
}

impl Recur for Times {
    fn next(&mut self, last: Option<Time>, _: &mut Rng) -> Option<Time> {
        let mut times = self.0.iter().map(|at| Time::ZERO + *at);
        times.find(|at| last.is_none_or(|last| *at > last))
    }
}
