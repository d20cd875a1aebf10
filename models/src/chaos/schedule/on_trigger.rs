//! A schedule that injects a fault after a trigger, with an optional delay.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time, forward_check};

use super::{Build, BuildContext, Recur, Settings, check_within_run};
use crate::chaos::trigger::{Awaited, Occurrence, Trigger};

/// Injection on a trigger, with an optional delay.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct On {
    /// The trigger to wait for.
    pub fact: Trigger,
    /// Delay between the trigger and the injection. Default: 0s.
    #[serde(default)]
    pub after: SimDuration,
    /// Maximum number of injections. Default: 1.
    #[serde(default = "once")]
    pub times: u32,
}

fn once() -> u32 {
    1
}

impl Settings for On {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        match self.times {
            0 => Err(SettingsError::at("times", format_args!("must be at least 1"))),
            _ => check_within_run("after", self.after, duration),
        }
    }

    forward_check!(fn check(&self, duration: SimDuration));
}

impl Build<dyn Recur> for On {
    fn build(&self, context: &BuildContext) -> Box<dyn Recur> {
        let awaited = self.fact.resolve(context);
        Box::new(Waiting { awaited, after: self.after, left: self.times })
    }
}

#[derive(Clone)]
struct Waiting {
    awaited: Awaited,
    after: SimDuration,
    left: u32,
}

impl Recur for Waiting {
    fn next(&mut self, _: Option<Time>, _: &mut Rng) -> Option<Time> {
        None
    }

    fn occurred(&mut self, occurrence: &Occurrence) -> Option<SimDuration> {
        (self.left > 0 && self.awaited.is_met_by(occurrence)).then(|| {
            self.left -= 1;
            self.after
        })
    }
}
