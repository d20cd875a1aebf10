//! Token bucket and leaky bucket rate limiters.
//!
//! The two are equivalent and share one implementation, which stores the time at which the token bucket is full again
//! (or the leaky bucket empty).
//!
//! Sources: nginx's `ngx_http_limit_req_module`; the generic cell rate algorithm.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Rate, SettingsError, SimDuration, Time};

use super::{Limit, LimitSettings};
use crate::support::validation::refuse;

/// Token bucket rate limiter: each call takes a token, and is rejected if none is left.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenBucket {
    /// Rate at which tokens are added.
    pub rate: Rate,
    /// Bucket capacity, which is the largest allowed burst of calls. Default: one second of tokens.
    pub size: Option<u32>,
}

/// Leaky bucket rate limiter, as in nginx's `limit_req`: releases calls at a fixed rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LeakyBucket {
    /// Rate at which calls are released. Upstream: nginx `limit_req_zone rate`.
    pub rate: Rate,
    /// Number of calls above the rate that are accepted in a burst. Default: 0. Upstream: nginx `limit_req burst`.
    #[serde(default)]
    pub burst: u32,
    /// Whether calls in a burst proceed immediately instead of being spaced out at `rate`. Default: false. Upstream:
    /// nginx `limit_req nodelay`.
    #[serde(default)]
    pub at_once: bool,
    /// Number of calls in a burst that proceed immediately. Later calls are spaced out at `rate`. Requires `burst`, and
    /// cannot be combined with `at_once`. Default: 0. Upstream: nginx 1.22 `limit_req delay`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<u32>,
}

/// The interval between calls at `rate`.
fn interval(rate: Rate) -> SimDuration {
    SimDuration::from_secs(1).scale(1.0 / rate.as_per_second())
}

fn check(rate: Rate) -> Result<(), SettingsError> {
    refuse!(rate.as_per_second() == 0.0, "rate", "must be greater than 0/s");
    refuse!(
        interval(rate) == SimDuration::ZERO,
        "rate",
        "{rate} is too high; the interval between calls must be at least 1ns"
    );
    Ok(())
}

impl LimitSettings for TokenBucket {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.size == Some(0), "size", "must be at least 1");
        check(self.rate)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_rates(self.rate)
    }

    fn build(&self) -> Box<dyn Limit> {
        let size = self.size.map_or(self.rate.as_per_second(), f64::from).max(1.0);
        let interval = interval(self.rate);
        let max_ahead = interval.scale(size - 1.0);
        Box::new(Bucket { interval, max_ahead, undelayed: max_ahead, clear: Time::ZERO })
    }
}

impl LimitSettings for LeakyBucket {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.delay.is_some_and(|delay| delay > 0) {
            refuse!(self.at_once, "delay", "cannot be combined with `at_once`, which never delays a call");
            refuse!(self.burst == 0, "delay", "has no effect without `burst`");
        }
        check(self.rate)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_rates(self.rate)
    }

    fn build(&self) -> Box<dyn Limit> {
        let interval = interval(self.rate);
        let max_ahead = interval * u64::from(self.burst);
        let undelayed =
            if self.at_once { max_ahead } else { interval * u64::from(self.delay.unwrap_or(0).min(self.burst)) };
        Box::new(Bucket { interval, max_ahead, undelayed, clear: Time::ZERO })
    }
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    interval: SimDuration,
    /// The burst allowance. A call is rejected if the calls admitted before it need longer than this to drain at the
    /// steady rate.
    max_ahead: SimDuration,
    /// A call proceeds without delay if the calls admitted before it need no longer than this to drain at the steady
    /// rate.
    undelayed: SimDuration,
    /// When all calls admitted so far will have drained at the steady rate, so that the full burst is available again.
    clear: Time,
}

impl Limit for Bucket {
    fn ask(&mut self, now: Time) -> Option<SimDuration> {
        let ahead = self.clear.max(now).since(now);
        (ahead <= self.max_ahead).then(|| {
            self.clear = now + ahead + self.interval;
            ahead.saturating_sub(self.undelayed)
        })
    }

    fn is_fresh(&self, now: Time) -> bool {
        self.clear <= now
    }
}
