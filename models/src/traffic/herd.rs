//! Everybody at once: an expired cache, a push message, cron jobs at midnight.
//!
//! What was set to the same moment comes at the same moment. Spread over a while it is nothing; at once it is a line.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, Rng, SettingsError, SimDuration, Time, forward_check};

use super::{Arrive, BuildContext, Settings};
use crate::support::refuse::refuse;

/// Backstops against typing errors.
const COUNT_MAX: u32 = 10_000_000;
const TIMES_MAX: u64 = 1_000_000;

/// So many at a time, and perhaps again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Herd {
    /// When they come.
    pub at: SimDuration,
    /// How many.
    pub count: u32,
    /// Over how long they are spread. Default not at all.
    #[serde(default)]
    pub within: SimDuration,
    /// After how long they come again. Default never.
    #[serde(default)]
    pub every: Option<SimDuration>,
}

impl Settings for Herd {
    fn validate(&self, surroundings: &BuildContext) -> Result<(), SettingsError> {
        refuse!(self.count == 0, "count", "nobody comes");
        refuse!(self.count > COUNT_MAX, "count", "{} at once are more than {COUNT_MAX}", self.count);
        let left = surroundings.end.map(|end| end.since(Time::ZERO + self.at));
        refuse!(left == Some(SimDuration::ZERO), "at", "{} never comes in this run", self.at);
        if let (Some(left), Some(every)) = (left, self.every.filter(|every| *every > SimDuration::ZERO)) {
            let times = left.as_nanos() / every.as_nanos();
            refuse!(times > TIMES_MAX, "every", "{every} would be {times} times in this run, more than {TIMES_MAX}");
        }
        refuse!(self.every == Some(SimDuration::ZERO), "every", "they would come for ever at once");
        refuse!(
            self.every.is_some_and(|every| every < self.within),
            "within",
            "they come again before all have come; `every` is less"
        );
        Ok(())
    }

    forward_check!(fn check(&self, surroundings: &BuildContext));

    fn have_own_times(&self) -> bool {
        true
    }

    fn build(&self, surroundings: &BuildContext) -> Box<dyn Arrive> {
        let end = surroundings.end.unwrap_or(Time::MAX);
        Box::new(Running { herd: self.clone(), next: Some(Time::ZERO + self.at), end, coming: Vec::new() })
    }
}

#[derive(Clone)]
struct Running {
    herd: Herd,
    /// When the next come.
    next: Option<Time>,
    end: Time,
    /// Those of this time, last first.
    coming: Vec<Time>,
}

impl Arrive for Running {
    fn next(&mut self, rng: &mut Rng) -> Option<Time> {
        if self.coming.is_empty() {
            let Herd { count, within, every, .. } = self.herd;
            let begin = self.next.filter(|next| *next < self.end)?;
            self.next = every.map(|every| begin + every);
            // Just after, so that who comes when a measurement begins is measured.
            let begin = begin + SimDuration::from_nanos(1);
            self.coming.extend((0..count).map(|_| begin + within.scale(rng.unit())));
            self.coming.sort_unstable_by(|one, other| other.cmp(one));
        }
        self.coming.pop()
    }
}
