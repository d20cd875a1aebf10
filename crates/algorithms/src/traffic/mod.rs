//! Traffic models, which decide when requests arrive.
//!
//! A [`Profile`] gives the expected rate over time, and an arrival process ([`Arrive`]) gives the individual times.
//! Open-loop arrivals are independent of the system's responses, like the visitors of a website. Closed loops
//! ([`Users`]) slow down with the system, which hides overload. An arrival process draws only from its workload's
//! random stream, in arrival order, so compared strategies see identical arrivals.
//!
//! A request's target and origin are set by its workload (`models::requests::workload`). Only recordings can also
//! supply each request's service time ([`Works`]).

mod bursty;
mod deterministic;
mod herd;
pub(crate) mod kinds;
mod persistent_clients;
mod poisson;
mod profile;
mod rate_curve;
mod recorded_arrival_times;
pub(crate) mod recorded_counts;
mod recordings;
pub(crate) mod visit;

pub use bursty::{Bursty, Phase};
pub use deterministic::Deterministic;
use dyn_clone::DynClone;
pub use herd::Herd;
pub use persistent_clients::Clients;
pub use poisson::Poisson;
pub use profile::{Profile, Shape};
pub use recorded_arrival_times::Times;
pub use recorded_counts::Counts;
pub use recordings::{CountTrace, TimeTrace, Traces, Works};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::Distribution;
use sim_core::{Rng, SettingsError, Time};

pub use self::kinds::Arrivals;
pub use self::visit::{JourneyStep, OnError, StepKey, Visit};
use crate::support::validation::refuse;

/// An arrival process, which generates the arrival times of an open workload.
///
/// Wrap it in a `models::requests::workload::ArrivalStream` to use it in a workload. Times are
/// generated in batches ahead of the simulation, so they cannot depend on its state.
pub trait Arrive: DynClone {
    /// Returns the absolute time of the next arrival, or `None` if there are no more. Times must not decrease. Take all
    /// randomness from `rng`.
    fn next(&mut self, rng: &mut Rng) -> Option<Time>;

    /// Appends up to `count` arrivals to `to`. The default calls [`next`](Self::next) repeatedly.
    fn extend(&mut self, rng: &mut Rng, to: &mut Vec<Time>, count: usize) {
        for _ in 0..count {
            let Some(arrival) = self.next(rng) else { return };
            to.push(arrival);
        }
    }
}

dyn_clone::clone_trait_object!(Arrive);

/// The parts of the scenario that an arrival process is validated against and built from.
#[derive(Clone, Debug, Default)]
pub struct BuildContext {
    /// The workload's rate profile, if it has one.
    pub profile: Option<Profile>,
    /// The recordings loaded from the files that workloads refer to.
    pub traces: Traces,
    /// The end of the run, if known. Later arrivals need not be generated.
    pub end: Option<Time>,
}

/// The settings of an arrival process: they validate themselves and build an [`Arrive`].
pub trait Settings {
    /// Validates the settings. The default accepts all settings.
    fn validate(&self, _context: &BuildContext) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Returns whether the process generates arrival times without a rate, as a replay does. If it does, the workload
    /// must not set `rate`. If it does not, the workload must set `rate`.
    fn have_own_times(&self) -> bool {
        false
    }

    /// Returns whether [`works`](Self::works) supplies a recorded service time for each request.
    fn bring_work(&self) -> bool {
        false
    }

    /// Returns whether [`works`](Self::works) supplies recorded token counts for each request.
    fn bring_tokens(&self) -> bool {
        false
    }

    /// Returns the recorded service times and token counts, in arrival order. The default is empty.
    fn works(&self, _context: &BuildContext) -> Works {
        Works::default()
    }

    /// Builds the arrival process. The settings must have been validated, and their recordings loaded.
    fn build(&self, context: &BuildContext) -> Box<dyn Arrive>;
}

/// A closed workload: each virtual user sends a request, waits for the response, thinks, and repeats. Users also think
/// before their first request, which staggers their start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Users {
    /// Number of virtual users. Upstream: k6 `vus`.
    pub count: u32,
    /// Think time between a response and the user's next request. If the response was instant, the think time is at
    /// least 1ms.
    pub think: Distribution,
}

impl Users {
    /// Returns an error if the settings are invalid.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.count == 0, "count", "must be at least 1");
        self.think.validate().map_err(|error| error.under("think"))
    }
}

/// Builds the clock that turns the workload's rate profile into arrival times. Panics if the workload has no rate,
/// which [`Arrivals::validate`] rules out.
fn clock(context: &BuildContext) -> rate_curve::Clock {
    let profile = context.profile.as_ref().expect("this arrival process needs a rate");
    rate_curve::Clock::new(profile.curve(), context.end.unwrap_or(Time::MAX))
}

#[cfg(test)]
mod tests;
