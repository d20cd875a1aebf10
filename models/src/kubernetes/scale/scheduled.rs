//! Replicas by the clock: for load that is known in advance.
//!
//! `steps` hold from their time to the next step's, and start over every `every` if that is given;
//! before the first of them, and without any, `min` holds (with `every`, what the last step of the
//! round before asked for). `windows` are once: while one lasts there are at least as many replicas as
//! it says. The highest of all that apply holds, as with several cron triggers in KEDA.
//!
//! A schedule is blind to the load: it is on time or it is not.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time, forward_check};

use super::bounds::min_default;
use super::hpa::sync_period_default;
use super::{Bounds, Decision, Limits, Reading, Reason, Scale, ScaleSurroundings, Settings};
use crate::support::refuse::refuse;

/// Settings of the schedule.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scheduled {
    /// The least replicas.
    #[serde(default = "min_default")]
    pub min: u32,
    /// The most replicas.
    pub max: u32,
    /// From when on how many replicas; in order.
    #[serde(default)]
    pub steps: Vec<(SimDuration, u32)>,
    /// After how long the steps start over.
    #[serde(default)]
    pub every: Option<SimDuration>,
    /// Times of the run at which there shall be more.
    #[serde(default)]
    pub windows: Vec<Window>,
    /// How often it looks at the clock.
    #[serde(default = "sync_period_default")]
    pub period: SimDuration,
}

/// A time of the run with at least so many replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Window {
    /// When it begins.
    pub from: SimDuration,
    /// When it is over.
    pub until: SimDuration,
    /// How many.
    pub replicas: u32,
}

impl Scheduled {
    /// How many the schedule asks for.
    fn replicas(&self, now: Time) -> u32 {
        let now = now.since(Time::ZERO);
        let (round, in_round) = match self.every {
            Some(every) => {
                (now.as_nanos() / every.as_nanos(), SimDuration::from_nanos(now.as_nanos() % every.as_nanos()))
            }
            None => (0, now),
        };
        let reached = self.steps.iter().rev().find(|&&(at, _)| at <= in_round);
        let before = || self.steps.last().filter(|_| round > 0);
        let step = reached.or_else(before).map(|&(_, replicas)| replicas);
        let open = self.windows.iter().filter(|window| window.from <= now && now < window.until);
        open.map(|window| window.replicas).chain(step).max().unwrap_or(self.min)
    }
}

impl Settings for Scheduled {
    fn validate(&self) -> Result<(), SettingsError> {
        Bounds { min: self.min, max: self.max }.validate()?;
        refuse!(self.steps.is_empty() && self.windows.is_empty(), "steps", "a schedule needs steps or windows");
        if let Some(pair) = self.steps.windows(2).find(|pair| pair[0].0 >= pair[1].0) {
            return Err(SettingsError::at("steps", format_args!("{} does not come after {}", pair[1].0, pair[0].0)));
        }
        let last = self.steps.last().map(|&(at, _)| at);
        if let (Some(every), Some(last)) = (self.every, last)
            && last >= every
        {
            return Err(SettingsError::at(
                "every",
                format_args!("the step at {last} never comes in rounds of {every}"),
            ));
        }
        if let Some(window) = self.windows.iter().find(|window| window.from >= window.until) {
            return Err(SettingsError::at(
                "windows",
                format_args!("one from {} until {} has no time", window.from, window.until),
            ));
        }
        refuse!(self.period == SimDuration::ZERO, "period", "it must be longer than zero");
        Ok(())
    }

    forward_check!();

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: self.min, max: self.max, period: ("period", self.period) })
    }

    fn build(&self, _: &ScaleSurroundings) -> Box<dyn Scale> {
        Box::new(self.clone())
    }
}

impl Scale for Scheduled {
    fn decide(&mut self, now: Time, _: &Reading<'_>) -> Decision {
        let bounds = Bounds { min: self.min, max: self.max };
        Decision::new(bounds.hold(self.replicas(now)), Reason::Schedule)
    }

    fn period(&self) -> SimDuration {
        self.period
    }

    fn looks_at_pods(&self) -> bool {
        false
    }
}
