//! resilience4j's rate limiter: permits are refreshed each cycle, and a call that finds none reserves one from a later
//! cycle.
//!
//! Cycles run from the start of the simulation, with or without calls. Unused permits do not accumulate. The
//! `rate-limiter-cycles` conformance tests replay recordings of the library.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::{Limit, LimitSettings};
use crate::support::validation::refuse;

/// resilience4j's rate limiter: a fixed number of permits per cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cycles {
    /// Number of permits per cycle. Upstream: resilience4j `limitForPeriod`.
    pub limit: u32,
    /// Length of a cycle. Upstream: resilience4j `limitRefreshPeriod`.
    pub period: SimDuration,
    /// Maximum time that a call waits for a permit from a later cycle. Default: 5s. Upstream: resilience4j
    /// `timeoutDuration`.
    #[serde(default = "timeout_default")]
    pub timeout: SimDuration,
}

fn timeout_default() -> SimDuration {
    SimDuration::from_secs(5)
}

impl LimitSettings for Cycles {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.limit == 0, "limit", "must be at least 1");
        refuse!(self.period == SimDuration::ZERO, "period", "must be longer than 0s");
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_limits(self.limit, self.period)
    }

    fn build(&self) -> Box<dyn Limit> {
        Box::new(Permits::new(*self))
    }
}

/// The running state of resilience4j's rate limiter: the permits left in the current cycle.
#[derive(Clone, Copy, Debug)]
pub struct Permits {
    settings: Cycles,
    cycle: u64,
    /// The remaining permits. Negative if permits of later cycles are reserved.
    left: i64,
}

impl Permits {
    /// Creates a limiter with all permits of the first cycle, which begins at [`Time::ZERO`].
    pub fn new(settings: Cycles) -> Permits {
        Permits { settings, cycle: 0, left: i64::from(settings.limit) }
    }

    /// Reserves `wanted` permits and returns the wait for them, or `None` if that would exceed the timeout.
    pub fn reserve(&mut self, now: Time, wanted: u32) -> Option<SimDuration> {
        let Cycles { limit, period, timeout } = self.settings;
        let limit = i64::from(limit);
        let nanos = now.as_nanos();
        let period = period.as_nanos();
        let passed = nanos / period - self.cycle;
        self.cycle += passed;
        let renewed = i64::try_from(passed).unwrap_or(i64::MAX).saturating_mul(limit);
        self.left = self.left.saturating_add(renewed).min(limit);
        let missing = i64::from(wanted) - self.left;
        let wait = match missing {
            ..=0 => SimDuration::ZERO,
            // Too few permits are left, so wait for enough later cycles. Each cycle adds `limit` permits.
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
