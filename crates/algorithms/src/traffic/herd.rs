//! Thundering herd: many requests arrive together, as after a cache expiry, a push notification or midnight cron jobs.
//!
//! A number of requests that is harmless when spread over time builds a queue when it arrives at once.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, Rng, SettingsError, SimDuration, Time};

use super::{Arrive, BuildContext, Settings};
use crate::support::validation::refuse;

/// `COUNT_MAX` is the maximum number of requests per burst, and `TIMES_MAX` is the maximum number of bursts. Both
/// limits are generous, and serve only to catch typing errors.
const COUNT_MAX: u32 = 10_000_000;
const TIMES_MAX: u64 = 1_000_000;

/// Thundering herd: a burst of requests at a given time, optionally repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Herd {
    /// Time of the first burst.
    pub at: SimDuration,
    /// Number of requests per burst.
    pub count: u32,
    /// Duration over which each burst is spread at random. Default: 0s, so all requests arrive at once.
    #[serde(default)]
    pub within: SimDuration,
    /// Interval between bursts. If omitted, there is one burst.
    #[serde(default)]
    pub every: Option<SimDuration>,
}

impl Settings for Herd {
    fn validate(&self, context: &BuildContext) -> Result<(), SettingsError> {
        refuse!(self.count == 0, "count", "must be at least 1");
        refuse!(self.count > COUNT_MAX, "count", "must be at most {COUNT_MAX}, found {}", self.count);
        let left = context.end.map(|end| end.since(Time::ZERO + self.at));
        refuse!(left == Some(SimDuration::ZERO), "at", "{} must be before the end of the run", self.at);
        if let (Some(left), Some(every)) = (left, self.every.filter(|every| *every > SimDuration::ZERO)) {
            let times = left.as_nanos() / every.as_nanos();
            refuse!(times > TIMES_MAX, "every", "{every} gives {times} bursts in this run; the maximum is {TIMES_MAX}");
        }
        refuse!(self.every == Some(SimDuration::ZERO), "every", "must be longer than 0s");
        refuse!(
            self.every.is_some_and(|every| every < self.within),
            "within",
            "must be at most `every`, so that bursts do not overlap"
        );
        Ok(())
    }

    fn have_own_times(&self) -> bool {
        true
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Arrive> {
        let end = context.end.unwrap_or(Time::MAX);
        Box::new(Running { herd: self.clone(), next: Some(Time::ZERO + self.at), end, coming: Vec::new() })
    }
}

#[derive(Clone)]
struct Running {
    herd: Herd,
    /// The time of the next burst.
    next: Option<Time>,
    end: Time,
    /// The remaining arrivals of the current burst, in reverse order.
    coming: Vec<Time>,
}

impl Arrive for Running {
    fn next(&mut self, rng: &mut Rng) -> Option<Time> {
        if self.coming.is_empty() {
            let Herd { count, within, every, .. } = self.herd;
            let begin = self.next.filter(|next| *next < self.end)?;
            self.next = every.map(|every| begin + every);
            // Start 1 ns late. Otherwise a burst at the very start of the measured period would not be counted in that
            // period.
            let begin = begin + SimDuration::from_nanos(1);
            self.coming.extend((0..count).map(|_| begin + within.scale(rng.unit())));
            self.coming.sort_unstable_by(|left, right| right.cmp(left));
        }
        self.coming.pop()
    }
}
