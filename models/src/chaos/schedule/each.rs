//! A failure rate for each candidate: with 12 nodes that each fail once a year, about one fails per month.
//!
//! The number of candidates changes during a run. The schedule therefore runs a Poisson process for more of them than
//! there are, and drops the events of those that do not exist (thinning; Lewis and Shedler, 1979).

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, Rng, SettingsError, SimDuration, Time};

use super::{Recur, Settings, exponential};
use crate::chaos::{Build, BuildContext};

/// The process covers at least this many candidates, and this multiple of their latest number.
const SLOTS_MIN: usize = 1_024;
const HEADROOM: usize = 4;

/// A failure rate: each pod, node, zone, region or Raft member that the target selects fails independently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Each {
    /// Mean time to failure of one candidate, such as "1y". The times are exponentially distributed.
    pub mean: SimDuration,
}

impl Settings for Each {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        refuse!(self.mean <= duration / 10_000, "mean", "must be longer than a ten-thousandth of the run");
        Ok(())
    }

    fn is_random(&self) -> bool {
        true
    }

    fn interval(&self) -> Option<SimDuration> {
        Some(self.mean)
    }
}

impl Build<dyn Recur> for Each {
    fn build(&self, _: &BuildContext) -> Box<dyn Recur> {
        Box::new(Thinned { mean: self.mean, slots: None })
    }
}

#[derive(Clone)]
struct Thinned {
    mean: SimDuration,
    /// The number of candidates that the pending event was drawn for. `None` for the first, which only counts them.
    slots: Option<usize>,
}

impl Recur for Thinned {
    fn next(&mut self, last: Option<Time>, rng: &mut Rng) -> Option<Time> {
        let wait = self.slots.map_or(SimDuration::ZERO, |slots| exponential(self.mean / slots as u64, rng));
        Some(last.unwrap_or(Time::ZERO) + wait)
    }

    fn is_per_candidate(&self) -> bool {
        true
    }

    fn strikes(&mut self, candidates: usize, rng: &mut Rng) -> bool {
        let slots = self.slots.replace(SLOTS_MIN.max(HEADROOM * candidates));
        slots.is_some_and(|slots| rng.below(slots) < candidates)
    }
}
