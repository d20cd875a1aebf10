//! Buckets: what comes in bursts goes on at a rate.
//!
//! A bucket of tokens that is filled and a leaking one that is emptied are the same, seen from two sides: what is
//! kept is when it will be full, or empty, again. Sources: nginx' `ngx_http_limit_req_module`; the generic cell rate algorithm.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Rate, SettingsError, SimDuration, Time, forward_check};

use super::{Limit, LimitSettings};
use crate::support::refuse::refuse;

/// Tokens that come at a rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenBucket {
    /// How many come.
    pub rate: Rate,
    /// How many there can be: so many calls may come at once. Default what comes in a second.
    pub size: Option<u32>,
}

/// A line that moves at a rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LeakyBucket {
    /// How many go on.
    pub rate: Rate,
    /// How many more than that may come at once. Default none.
    #[serde(default)]
    pub burst: u32,
    /// Whether those go on at once too, and do not wait until the rate allows it (`nodelay`). Default false.
    #[serde(default)]
    pub at_once: bool,
}

/// From one call to the next.
fn between(rate: Rate) -> SimDuration {
    SimDuration::from_secs(1).scale(1.0 / rate.as_per_second())
}

fn check(rate: Rate) -> Result<(), SettingsError> {
    refuse!(rate.as_per_second() == 0.0, "rate", "nobody ever gets through");
    refuse!(between(rate) == SimDuration::ZERO, "rate", "{rate} is no limit");
    Ok(())
}

impl LimitSettings for TokenBucket {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.size == Some(0), "size", "a bucket without room holds no token; at least 1");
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
