//! Traffic: when requests arrive.
//!
//! A [`Profile`] says how many to expect, an arrival process says when they come. Open processes do
//! not care how the system fares: users of a site do not wait for each other. Closed loops
//! ([`Users`]) do, and thereby hide overload. Every process is a generator of absolute times that
//! never go back; it owns no randomness but draws from its workload's stream in arrival order, so
//! two strategies face the very same arrivals.
//!
//! Left out: what a request asks for and where it comes from. That is the workload's business. Only recordings may
//! know what each request cost ([`Works`]).

mod bursty;
mod clients;
pub(crate) mod counts;
mod curve;
mod deterministic;
mod herd;
mod poisson;
mod profile;
mod times;
mod traces;

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::Distribution;
use sim_core::{Rng, SettingsError, Time, forward_check, strategies};

use crate::support::refuse::refuse;

pub use bursty::{Bursty, Phase};
pub use clients::Clients;
pub use counts::Counts;
pub use deterministic::Deterministic;
pub use herd::Herd;
pub use poisson::Poisson;
pub use profile::{Profile, Shape};
pub use times::Times;
pub use traces::{CountTrace, TimeTrace, Traces, Works};

/// A stream of arrivals.
pub trait Arrive: DynClone {
    /// The next arrival, not before the one that preceded it; `None` when there will be no more.
    fn next(&mut self, rng: &mut Rng) -> Option<Time>;

    /// Appends the next arrivals to `to`, `count` of them if there are so many.
    fn extend(&mut self, rng: &mut Rng, to: &mut Vec<Time>, count: usize) {
        to.extend(std::iter::from_fn(|| self.next(rng)).take(count));
    }
}

dyn_clone::clone_trait_object!(Arrive);

/// What an arrival process is built from, besides its own settings.
#[derive(Clone, Debug, Default)]
pub struct BuildContext {
    /// The workload's rate.
    pub profile: Option<Profile>,
    /// What has been read of the files that workloads name.
    pub traces: Traces,
    /// When the run ends, if it does: nobody needs what would come later.
    pub end: Option<Time>,
}

/// What an arrival process is set to.
pub trait Settings {
    /// What is wrong with the settings themselves, if anything is: "field: complaint".
    fn check(&self, _surroundings: &BuildContext) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self, surroundings: &BuildContext) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check(surroundings))
    }

    /// Whether they are recorded, rather than drawn at the workload's rate.
    fn have_own_times(&self) -> bool {
        false
    }

    /// Whether each request brings the work that was recorded of it.
    fn bring_work(&self) -> bool {
        false
    }

    /// Whether each request brings the tokens that were recorded of it.
    fn bring_tokens(&self) -> bool {
        false
    }

    /// What is recorded of the requests.
    fn works(&self, _surroundings: &BuildContext) -> Works {
        Works::default()
    }

    /// The running process; the settings have been checked, and their recording has been read.
    fn build(&self, surroundings: &BuildContext) -> Box<dyn Arrive>;
}

strategies! {
    /// When the requests of an open workload arrive.
    pub enum Arrivals: Settings {
        /// Independent users: a Poisson process at the workload's rate.
        Poisson(Poisson),
        /// Evenly spaced along the workload's rate, as a load generator sends them.
        Deterministic(Deterministic),
        /// Poisson at a rate that jumps between phases around the workload's (Markov-modulated).
        Bursty(Bursty),
        /// All at once, at a time: cron jobs, a push message, an expired cache.
        Herd(Herd),
        /// As many in each interval as a recording counted, without steps between the intervals.
        Counts(Counts),
        /// At the very times of a recording, and with the work recorded there, if it is.
        Times(Times),
    }
}

/// Poisson, as independent users are.
impl Default for Arrivals {
    fn default() -> Arrivals {
        Arrivals::Poisson(Poisson::default())
    }
}

impl Arrivals {
    /// Says what is wrong with the settings in these surroundings, if anything: "rate: complaint" of the workload's.
    pub fn validate(&self, surroundings: &BuildContext) -> Result<(), SettingsError> {
        match (self.have_own_times(), &surroundings.profile) {
            (true, None) => {}
            (true, Some(_)) => {
                return Err(SettingsError::at(
                    "rate",
                    format_args!("{} says when they come; remove the rate", self.name()),
                ));
            }
            (false, None) => return Err(SettingsError::at("rate", format_args!("{} arrivals need one", self.name()))),
            (false, Some(profile)) => profile.validate().map_err(|error| error.under("rate"))?,
        }
        (**self).validate(surroundings)
    }

    forward_check!(pub fn check(&self, surroundings: &BuildContext));
}

/// A closed loop: each user sends a request, waits for its end, thinks, and sends the next.
///
/// The think time also comes before the first request, so that they do not all start at once.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Users {
    /// How many users there are.
    pub count: u32,
    /// How long a user thinks between an answer and the next request; after an answer that took no
    /// time, 1 ms at least.
    pub think: Distribution,
}

impl Users {
    /// Says what is wrong with the settings, if anything.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.count == 0, "count", "a closed loop needs at least one user");
        self.think.validate().map_err(|error| error.under("think"))
    }

    forward_check!(pub fn check(&self));
}

/// What people do who come: each asks, waits for the answer, thinks, and asks again, until they leave.
///
/// So fewer ask while a system is slow, as in life, and yet new ones come all the time: the partly open system of Schroeder,
/// Wierman and Harchol-Balter, "Open Versus Closed" (2006).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Visit {
    /// How many requests one makes on average; after each answer one leaves with the same chance.
    pub requests: f64,
    /// How long one thinks between an answer and the next request; after an answer that took no time, 1 ms at least.
    pub think: Distribution,
}

impl Visit {
    /// Says what is wrong with the settings, if anything.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(!(1.0..=1e6).contains(&self.requests), "requests", "from 1 to a million, found {}", self.requests);
        self.think.validate().map_err(|error| error.under("think"))
    }

    forward_check!(pub fn check(&self));
}

/// The clock of a process that follows the workload's rate; panics if there is none, see [`Arrivals::validate`].
fn clock(surroundings: &BuildContext) -> curve::Clock {
    let profile = surroundings.profile.as_ref().expect("arrivals at a rate were built without one");
    curve::Clock::new(profile.curve(), surroundings.end.unwrap_or(Time::MAX))
}

#[cfg(test)]
mod tests;

#[doc(hidden)]
#[deprecated(note = "renamed to `BuildContext`")]
pub use self::BuildContext as Surroundings;
