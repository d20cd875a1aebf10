//! Schedules, which decide when a fault is injected.
//!
//! A time-based schedule is asked for its first time at the start, and for the next after each injection. An
//! event-based schedule is notified of every [`Occurrence`]. Each fault has its own random stream, so adding or
//! removing a fault does not shift the times of the others.

mod business_hours;
mod each;
mod fixed_interval;
mod fixed_time;
mod listed_times;
mod monkey;
pub(crate) mod nemesis;
mod on_trigger;
mod random;

pub use business_hours::{BusinessHours, Day};
use dyn_clone::DynClone;
pub use fixed_interval::Every;
pub use fixed_time::At;
use gameday_algorithms::open_strategies;
use gameday_algorithms::support::validation::refuse;
pub use listed_times::Times;
pub use monkey::Monkey;
pub use on_trigger::On;
pub use random::Random;
use sim_core::{Draw, Rng, SettingsError, SimDuration, Time};

use super::trigger::Trigger;
use super::{Build, BuildContext, Occurrence};

/// A schedule, which decides when a fault is injected.
///
/// A time-based schedule implements [`next`](Self::next). An event-based one returns `None` there and implements
/// [`occurred`](Self::occurred).
pub trait Recur: DynClone {
    /// Returns the time of the next injection, or `None` if there is none.
    ///
    /// It is called at the start of the run with `last` set to `None`, and then at each injection with its time. The
    /// result must not be before `last`. Take all randomness from `rng`.
    fn next(&mut self, last: Option<Time>, rng: &mut Rng) -> Option<Time>;

    /// Called for every occurrence. Returns the delay after which to inject the fault, or `None` to ignore it.
    fn occurred(&mut self, _occurrence: &Occurrence) -> Option<SimDuration> {
        None
    }

    /// The probability that `occurred` is called for this occurrence, if chance decides that.
    fn chance_of_reacting(&self, _occurrence: &Occurrence) -> Option<f64> {
        None
    }

    /// Returns the probability, from 0 to 1, with which each possible victim is selected independently. The default is
    /// `None`, which means that the target's count or percentage applies.
    fn chance(&self) -> Option<f64> {
        None
    }

    /// Whether the rate depends on the number of possible victims. `strikes` then decides about each due injection.
    fn is_per_candidate(&self) -> bool {
        false
    }

    /// Whether the injection that is due takes place, given the number of possible victims. It is called before `next`.
    fn strikes(&mut self, _candidates: usize, _rng: &mut Rng) -> bool {
        true
    }
}

dyn_clone::clone_trait_object!(Recur);

/// The settings of a schedule: they validate themselves and build a [`Recur`].
pub trait Settings: Build<dyn Recur> {
    /// Validates the settings for a run of length `duration`.
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError>;

    /// Returns the mean interval between injections, for a recurring time-based schedule.
    fn interval(&self) -> Option<SimDuration> {
        None
    }

    /// Returns whether chance decides when or whether the fault is injected. A verdict then needs many injections.
    fn is_random(&self) -> bool {
        false
    }

    /// Returns the nemesis that injects the fault, if this schedule is one.
    fn nemesis(&self) -> Option<&dyn gameday_algorithms::nemesis::Settings> {
        None
    }
}

open_strategies! {
    /// When a fault is injected or an operator action starts.
    pub enum Schedule: Settings {
        /// Once, at this time after the start of the run.
        At(At),
        /// At each of the listed times.
        Times(Times),
        /// Periodically, at a fixed interval.
        Every(Every),
        /// At random, with exponentially distributed intervals (a Poisson process).
        Random(Random),
        /// At random during business hours, by default 09:00 to 15:00 on weekdays, as in Chaos Monkey.
        BusinessHours(BusinessHours),
        /// At each interval, selects every candidate independently with a given probability (Chaos Monkey).
        Monkey(Monkey),
        /// On a trigger, such as a ready replica count crossing a threshold, a fault ending or a check failing.
        On(On),
        /// At a failure rate: each pod, node, zone or member fails independently, such as once a year.
        Each(each::Each),
        /// By a Rhai script, which can also pick the victims, lift the fault and change its strength.
        Script(nemesis::NemesisSchedule<nemesis::ScriptedSchedule>),
        /// By the script of another fault, which is named here.
        By(nemesis::By),
    }
}

impl Schedule {
    /// Whether a nemesis injects the fault.
    pub fn is_scripted(&self) -> bool {
        self.nemesis().is_some() || matches!(self, Schedule::By(_))
    }

    /// Whether it waits for something that need not happen: a trigger, or what a nemesis reads in a metric.
    pub fn is_reactive(&self) -> bool {
        !self.triggers().is_empty() || self.reads_metrics()
    }

    /// Whether its nemesis reads a metric.
    fn reads_metrics(&self) -> bool {
        self.nemesis().is_some_and(|nemesis| !nemesis.metrics().is_empty())
    }

    /// Returns the triggers that start the fault or run its script.
    pub fn triggers(&self) -> Vec<&Trigger> {
        match self {
            Schedule::Script(script) => script.0.on.values().collect(),
            _ => self.trigger().into_iter().collect(),
        }
    }

    /// Returns the trigger of an event-based schedule.
    pub fn trigger(&self) -> Option<&Trigger> {
        match self {
            Schedule::On(on) => Some(&on.fact),
            _ => None,
        }
    }
}

/// Validates that `at` is before the end of the run.
fn check_within_run(place: &str, at: SimDuration, duration: SimDuration) -> Result<(), SettingsError> {
    match at < duration {
        true => Ok(()),
        false => Err(SettingsError::at(place, format_args!("{at} must be before the end of the run ({duration})"))),
    }
}

/// Draws an exponentially distributed duration of at least one nanosecond.
fn exponential(mean: SimDuration, rng: &mut Rng) -> SimDuration {
    mean.scale(-libm::log(rng.unit_open())).max(SimDuration::from_nanos(1))
}

/// Returns `time` if it is before `until`, or if there is no limit.
fn before(time: Time, until: Option<SimDuration>) -> Option<Time> {
    until.is_none_or(|until| time < Time::ZERO + until).then_some(time)
}

/// Validates that `interval` is positive and that `until` is later than `from`.
fn check_window(
    place: &str,
    interval: SimDuration,
    from: SimDuration,
    until: Option<SimDuration>,
) -> Result<(), SettingsError> {
    refuse!(interval == SimDuration::ZERO, place, "must be longer than 0s");
    match until {
        Some(until) if until <= from => {
            Err(SettingsError::at("until", format_args!("must be later than {from}, found {until}")))
        }
        _ => Ok(()),
    }
}
