//! A schedule that injects a fault after a trigger, with an optional delay.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, Rng, SettingsError, SimDuration, Time};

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
    /// Probability that the trigger causes an injection, such as "5%" for one failover in 20. Default: 100%.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chance: Option<Ratio>,
}

fn once() -> u32 {
    1
}

impl Settings for On {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        if self.chance.is_some_and(|chance| chance.fraction() <= 0.0 || chance.fraction() > 1.0) {
            return Err(SettingsError::at("chance", format_args!("must be greater than 0% and at most 100%")));
        }
        match self.times {
            0 => Err(SettingsError::at("times", format_args!("must be at least 1"))),
            _ => check_within_run("after", self.after, duration),
        }
    }

    fn is_random(&self) -> bool {
        self.chance.is_some_and(|chance| chance.fraction() < 1.0)
    }
}

impl Build<dyn Recur> for On {
    fn build(&self, context: &BuildContext) -> Box<dyn Recur> {
        let awaited = self.fact.resolve(context);
        Box::new(Waiting { awaited, after: self.after, left: self.times, chance: self.chance })
    }
}

#[derive(Clone)]
struct Waiting {
    awaited: Awaited,
    after: SimDuration,
    left: u32,
    chance: Option<Ratio>,
}

impl Recur for Waiting {
    fn next(&mut self, _: Option<Time>, _: &mut Rng) -> Option<Time> {
        None
    }

    fn chance_of_reacting(&self, occurrence: &Occurrence) -> Option<f64> {
        self.chance.filter(|_| self.left > 0 && self.awaited.is_met_by(occurrence)).map(Ratio::fraction)
    }

    fn occurred(&mut self, occurrence: &Occurrence) -> Option<SimDuration> {
        (self.left > 0 && self.awaited.is_met_by(occurrence)).then(|| {
            self.left -= 1;
            self.after
        })
    }
}
