//! At times that somebody has written down.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time, forward_check};

use super::{Recur, Settings, happens};
use crate::support::refuse::refuse;

/// At each of these times, in order; written `Times(["1min", "90s"])`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Times(pub Vec<SimDuration>);

impl Settings for Times {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        refuse!(self.0.is_empty(), "", "without a time it never happens");
        if let Some(pair) = self.0.windows(2).find(|pair| pair[0] >= pair[1]) {
            return Err(SettingsError::new(format_args!(
                "{} comes before {}; put the times in order",
                pair[0], pair[1]
            )));
        }
        self.0.iter().try_for_each(|at| happens("", *at, duration))
    }

    forward_check!(fn check(&self, duration: SimDuration));
}

impl Recur for Times {
    fn next(&mut self, last: Option<Time>, _: &mut Rng) -> Option<Time> {
        let mut times = self.0.iter().map(|at| Time::ZERO + *at);
        times.find(|at| last.is_none_or(|last| *at > last))
    }
}
