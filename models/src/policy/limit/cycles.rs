//! resilience4j's rate limiter: permits are renewed in cycles, and who comes when there are none takes some of the next.
//!
//! Cycles follow each other from the beginning, whether anybody calls or not. What is not used is not saved up.
//! `rate-limiter-cycles` are recordings of it.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time, forward_check};

use super::{Limit, LimitSettings};
use crate::support::refuse::refuse;

/// So many calls in each cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cycles {
    /// How many calls may go on in each.
    pub limit: u32,
    /// How long each is.
    pub period: SimDuration,
    /// How long a call waits at most for a permit of a later one. Default 5s.
    #[serde(default = "patience")]
    pub timeout: SimDuration,
}

fn patience() -> SimDuration {
    SimDuration::from_secs(5)
}

impl LimitSettings for Cycles {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.limit == 0, "limit", "nobody ever gets through");
        refuse!(self.period == SimDuration::ZERO, "period", "a cycle takes some time");
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_limits(self.limit, self.period)
    }

    fn build(&self) -> Box<dyn Limit> {
        Box::new(Permits::new(*self))
    }
}

/// The permits of the present cycle.
#[derive(Clone, Copy, Debug)]
pub struct Permits {
    settings: Cycles,
    cycle: u64,
    /// Below zero, some of later cycles are taken.
    left: i64,
}

impl Permits {
    /// All of the first cycle, which begins at [`Time::ZERO`].
    pub fn new(settings: Cycles) -> Permits {
        Permits { settings, cycle: 0, left: i64::from(settings.limit) }
    }

    /// How long who asks now for so many waits; `None` refuses him.
    pub fn reserve(&mut self, now: Time, wanted: u32) -> Option<SimDuration> {
        let Cycles { limit, period, timeout } = self.settings;
        let limit = i64::from(limit);
        let (nanos, period) = (now.as_nanos(), period.as_nanos());
        let passed = nanos / period - self.cycle;
        self.cycle += passed;
        let renewed = i64::try_from(passed).unwrap_or(i64::MAX).saturating_mul(limit);
        self.left = self.left.saturating_add(renewed).min(limit);
        let missing = i64::from(wanted) - self.left;
        let wait = match missing {
            ..=0 => SimDuration::ZERO,
            // The next cycle brings so many, each after it as many again.
            _ => {
                let cycles = (missing - limit + limit - 1).max(0) / limit;
                SimDuration::from_nanos((self.cycle + 1) * period - nanos + cycles as u64 * period)
            }
        };
        (wait <= timeout).then(|| {
            self.left -= i64::from(wanted);
            wait
        })
    }
}

impl Limit for Permits {
    fn ask(&mut self, now: Time) -> Option<SimDuration> {
        self.reserve(now, 1)
    }

    fn is_fresh(&self, now: Time) -> bool {
        let passed = now.as_nanos() / self.settings.period.as_nanos() - self.cycle;
        let limit = i64::from(self.settings.limit);
        self.left.saturating_add(i64::try_from(passed).unwrap_or(i64::MAX).saturating_mul(limit)) >= limit
    }
}
