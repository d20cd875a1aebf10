//! Token bucket and leaky bucket rate limiters.
//!
//! The two are equivalent and share one implementation, which stores the time at which the token bucket is full again
//! (or the leaky bucket empty).
//!
//! Sources: nginx's `ngx_http_limit_req_module`; the generic cell rate algorithm.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Rate, SettingsError, SimDuration, Time, forward_check};

use super::{Limit, LimitSettings};
use crate::support::refuse::refuse;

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
    /// Whether calls in a burst proceed immediately instead of being delayed to the rate. Default: false. Upstream:
    /// nginx `limit_req nodelay`.
    #[serde(default)]
    pub at_once: bool,
}

/// From one call to the next.
fn between(rate: Rate) -> SimDuration {
    SimDuration::from_secs(1).scale(1.0 / rate.as_per_second())
}

fn check(rate: Rate) -> Result<(), SettingsError> {
    refuse!(rate.as_per_second() == 0.0, "rate", "must be greater than 0/s");
    refuse!(
        between(rate) == SimDuration::ZERO,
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

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_rates(self.rate)
    }

    fn build(&self) -> Box<dyn Limit> {
        let size = self.size.map_or(self.rate.as_per_second(), f64::from).max(1.0);
        let between = between(self.rate);
        Box::new(Bucket { between, most: between.scale(size - 1.0), at_once: true, clear: Time::ZERO })
    }
}

impl LimitSettings for LeakyBucket {
    fn validate(&self) -> Result<(), SettingsError> {
        check(self.rate)
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        super::other_rates(self.rate)
    }

    fn build(&self) -> Box<dyn Limit> {
        let between = between(self.rate);
        let most = between * u64::from(self.burst);
        Box::new(Bucket { between, most, at_once: self.at_once, clear: Time::ZERO })
    }
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    between: SimDuration,
    /// How far ahead of the rate calls may be.
    most: SimDuration,
    at_once: bool,
    /// When the rate has caught up with all calls so far.
    clear: Time,
}

impl Limit for Bucket {
    fn ask(&mut self, now: Time) -> Option<SimDuration> {
        let ahead = self.clear.max(now).since(now);
        (ahead <= self.most).then(|| {
            self.clear = now + ahead + self.between;
            if self.at_once { SimDuration::ZERO } else { ahead }
        })
    }

    fn is_fresh(&self, now: Time) -> bool {
        self.clear <= now
    }
}
