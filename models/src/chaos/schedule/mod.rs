//! When a fault strikes: schedules as plug-ins.
//!
//! A schedule by the clock is asked for its first time, and after each injection for the next; one that
//! waits for a fact of the world is told of each. Its chance is a stream of the fault's own, so that a
//! fault more or less shifts nobody else's times.

mod at;
mod business_hours;
mod every;
mod monkey;
mod on;
mod random;
mod times;

pub use at::At;
pub use business_hours::{BusinessHours, Day};
pub use every::Every;
pub use monkey::Monkey;
pub use on::On;
pub use random::Random;
pub use times::Times;

use dyn_clone::DynClone;
use sim_core::{Draw, Rng, SettingsError, SimDuration, Time, strategies};

use super::{Build, BuildContext, Occurrence, Trigger};
use crate::support::refuse::refuse;

/// Decides when a fault strikes.
pub trait Recur: DynClone {
    /// The next time by the clock, after the injection at `last` if there was one; never in the past.
    fn next(&mut self, last: Option<Time>, rng: &mut Rng) -> Option<Time>;

    /// How long after this fact of the world it strikes, if it does.
    fn occurred(&mut self, _cue: &Occurrence) -> Option<SimDuration> {
        None
    }

    /// The chance with which each candidate is hit, where each is hit by a chance of its own.
    fn chance(&self) -> Option<f64> {
        None
    }
}

dyn_clone::clone_trait_object!(Recur);

/// What a schedule is set to.
pub trait Settings: Build<dyn Recur> {
    /// What is wrong with the settings in a run of this length, if anything is: "field: complaint".
    fn check(&self, duration: SimDuration) -> Result<(), String>;

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check(duration))
    }

    /// The mean time from one injection to the next, by the clock.
    fn interval(&self) -> Option<SimDuration> {
        None
    }

    /// The fact that it waits for, if it waits for one.
    fn trigger(&self) -> Option<&Trigger> {
        None
    }
}

strategies! {
    /// When a fault strikes.
    pub enum Schedule: Settings {
        /// Once, so long after the beginning.
        At(At),
        /// At each of these times.
        Times(Times),
        /// Again and again, after a fixed interval.
        Every(Every),
        /// Again and again, after times drawn from an exponential distribution.
        Random(Random),
        /// At random, but only from 9 to 15 h on working days, when somebody is there to see it (Chaos Monkey).
        BusinessHours(BusinessHours),
        /// Each interval each candidate is hit with this chance (Chaos Monkey by the server).
        Monkey(Monkey),
        /// When something happens in the world: replicas pass a number, another fault ends, a check breaks, ...
        On(On),
    }
}

/// Whether there is such a time in a run.
fn happens(place: &str, at: SimDuration, duration: SimDuration) -> Result<(), SettingsError> {
    match at < duration {
        true => Ok(()),
        false => Err(SettingsError::at(place, format_args!("{at} never happens in a run of {duration}"))),
    }
}

/// An exponentially distributed span, at least a nanosecond.
fn exponential(mean: SimDuration, rng: &mut Rng) -> SimDuration {
    mean.scale(-libm::log(rng.unit_open())).max(SimDuration::from_nanos(1))
}

/// `time`, unless it is not before the end.
fn before(time: Time, until: Option<SimDuration>) -> Option<Time> {
    until.is_none_or(|until| time < Time::ZERO + until).then_some(time)
}

/// Says what is wrong with an interval, or with a window of time.
fn check_window(
    place: &str,
    interval: SimDuration,
    from: SimDuration,
    until: Option<SimDuration>,
) -> Result<(), SettingsError> {
    refuse!(interval == SimDuration::ZERO, place, "no time between two strikes makes them endless");
    match until {
        Some(until) if until <= from => Err(SettingsError::at("until", format_args!("{until} is not after {from}"))),
        _ => Ok(()),
    }
}
