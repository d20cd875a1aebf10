//! Scheduled scaling, for load that is known in advance.
//!
//! Each entry of `steps` applies until the next one, and the sequence repeats if `every` is set. Before the first
//! entry, `min` applies. In later cycles, the last entry of the previous cycle applies instead. Each entry of `windows`
//! applies once and sets a minimum for its duration. The highest applicable count wins, as with several cron triggers
//! in KEDA.
//!
//! A schedule does not react to the actual load.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::bounds::min_default;
use super::constraint::{Constraint, Rule};
use super::hpa::settings::sync_period_default;
use super::{Bounds, Decision, Limits, Reading, Reason, Scale, ScaleContext, Settings};
use crate::support::validation::refuse;

/// A scheduled autoscaler: sets the replica count by time, regardless of load. Set `steps`, `windows` or both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scheduled {
    /// The minimum replica count, which also applies when no step or window does. Default: 1.
    #[serde(default = "min_default")]
    pub min: u32,
    /// The maximum replica count.
    pub max: u32,
    /// Pairs of start time and replica count, in increasing order of time. Each applies until the next. Default: none.
    #[serde(default)]
    pub steps: Vec<(SimDuration, u32)>,
    /// The period after which `steps` repeat. If omitted, they run once.
    #[serde(default)]
    pub every: Option<SimDuration>,
    /// One-off time windows, each with a minimum replica count. Default: none.
    #[serde(default)]
    pub windows: Vec<Window>,
    /// The time between evaluations of the schedule. Default: 15s.
    #[serde(default = "sync_period_default")]
    pub period: SimDuration,
}

/// A time window with a minimum replica count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Window {
    /// The start of the window, measured from the start of the run.
    pub from: SimDuration,
    /// The end of the window (exclusive), measured from the start of the run.
    pub until: SimDuration,
    /// The minimum replica count during the window.
    pub replicas: u32,
}

impl Scheduled {
    /// The scheduled replica count at `now`.
    pub fn replicas(&self, now: Time) -> u32 {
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
        refuse!(self.steps.is_empty() && self.windows.is_empty(), "steps", "a schedule requires `steps` or `windows`");
        if let Some(pair) = self.steps.windows(2).find(|pair| pair[0].0 >= pair[1].0) {
            return Err(SettingsError::at(
                "steps",
                format_args!("times must be strictly increasing, found {} after {}", pair[1].0, pair[0].0),
            ));
        }
        let last = self.steps.last().map(|&(at, _)| at);
        if let (Some(every), Some(last)) = (self.every, last)
            && last >= every
        {
            return Err(SettingsError::at(
                "every",
                format_args!("must be greater than the time of the last step ({last}), found {every}"),
            ));
        }
        if let Some(window) = self.windows.iter().find(|window| window.from >= window.until) {
            return Err(SettingsError::at(
                "windows",
                format_args!("`from` ({}) must be earlier than `until` ({})", window.from, window.until),
            ));
        }
        refuse!(self.period == SimDuration::ZERO, "period", "must be greater than 0s");
        Ok(())
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: self.min, max: self.max, period: ("period", self.period) })
    }

    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        Box::new(self.clone())
    }
}

impl Scale for Scheduled {
    fn decide(&mut self, now: Time, _: &Reading<'_>) -> Decision {
        let bounds = Bounds { min: self.min, max: self.max };
        Decision::new(bounds.hold(self.replicas(now)), Reason::Schedule)
    }

    fn calendar_time(&self, time: Time, cycle: SimDuration) -> Option<Time> {
        let repeats_itself = self.every.is_some() && self.windows.is_empty();
        Some(if repeats_itself { time } else { Time::from_nanos(time.as_nanos() % cycle.as_nanos().max(1)) })
    }

    fn constraint(&self) -> Option<Constraint> {
        Some(Rule::Schedule.of(if self.windows.is_empty() { "steps" } else { "windows" }))
    }

    fn period(&self) -> SimDuration {
        self.period
    }

    fn looks_at_pods(&self) -> bool {
        false
    }
}
