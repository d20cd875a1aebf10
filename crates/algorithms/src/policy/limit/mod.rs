//! Rate limits on calls.
//!
//! For each call, a [`Limit`] returns a delay or rejects the call. Rejected calls do not count towards the limit,
//! because otherwise an overload would block all calls.

mod bucket;
mod resilience4j;
mod window;

use std::collections::BTreeMap;

pub use bucket::{LeakyBucket, TokenBucket};
use dyn_clone::DynClone;
pub use resilience4j::{Cycles, Permits};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Rate, SettingsError, SimDuration, Time, strategies};
pub use window::{FixedWindow, SlidingWindow};

use super::{Admit, CallContext, Policy, Report, Settings, Settle};
use crate::metric_spec::{Kind, Reading};
use crate::outcome::Outcome;

/// A per-key limit discards the limiters of idle keys once it tracks at least this many keys.
const KEYS: usize = 1_024;

/// A rate-limiting algorithm. A per-key limit uses one clone for each key.
pub trait Limit: DynClone {
    /// Returns the delay before a call that arrives at `now` may proceed, or `None` to reject it. A zero delay admits
    /// it immediately. A rejected call must not use up capacity.
    fn ask(&mut self, now: Time) -> Option<SimDuration>;

    /// Returns whether the limiter would behave like an unused one, so that its per-key state can be discarded.
    fn is_fresh(&self, now: Time) -> bool;
}

dyn_clone::clone_trait_object!(Limit);

/// The settings of a rate limiter: they validate themselves and build a [`Limit`].
pub trait LimitSettings {
    /// Validates the settings.
    fn validate(&self) -> Result<(), SettingsError>;

    /// Returns the candidate changes for `gameday advise`, with paths relative to these settings.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// Builds the limiter. The settings must have been validated.
    fn build(&self) -> Box<dyn Limit>;
}

/// Returns the changes that `gameday advise` tries: half and double the `rate`.
fn other_rates(rate: Rate) -> Vec<CandidateChange> {
    let rates = [0.5, 2.0].map(|times| Rate::per_second(times * rate.as_per_second()));
    rates
        .map(|rate| CandidateChange::new("rate", format!("\"{rate}\""), format!("set the rate limit to {rate}")))
        .into()
}

/// Returns the changes that `gameday advise` tries: half and double the limit of `limit` calls per `span`.
fn other_limits(limit: u32, span: SimDuration) -> Vec<CandidateChange> {
    let limits = [(limit / 2).max(1), limit.saturating_mul(2)];
    limits.map(|limit| CandidateChange::new("limit", limit, format!("set the rate limit to {limit} per {span}"))).into()
}

strategies! {
    /// The rate-limiting algorithm.
    pub enum Limiter: LimitSettings {
        /// Token bucket: tokens accumulate at a fixed rate up to a capacity, and each call takes one.
        TokenBucket(TokenBucket),
        /// Leaky bucket, as in nginx's `limit_req`: releases calls at a fixed rate, with an optional burst.
        LeakyBucket(LeakyBucket),
        /// Fixed window: a limit per window. Up to twice the limit can pass around a window boundary.
        FixedWindow(FixedWindow),
        /// Sliding window: a limit on the calls in the window that ends now.
        SlidingWindow(SlidingWindow),
        /// resilience4j's rate limiter: a limit per cycle, where waiting calls reserve permits from later cycles.
        Cycles(Cycles),
    }
}

/// Rate limit: delays or rejects calls above a rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RateLimit {
    /// The rate-limiting algorithm.
    pub by: Limiter,
    /// Whether each request key has its own limit. Default: false, so all keys share one.
    #[serde(default)]
    pub per_key: bool,
    /// Whether all calling replicas share one limit, as with a central counter. Default: false, so each has its own.
    #[serde(default)]
    pub shared: bool,
}

impl Settings for RateLimit {
    fn validate(&self) -> Result<(), SettingsError> {
        self.by.validate().map_err(|error| error.under("by"))
    }

    fn needs_keys(&self) -> bool {
        self.per_key
    }

    fn is_per_caller(&self) -> bool {
        !self.shared
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "refused", kind: Kind::Count("calls"), better: Better::Lower },
            Reading { name: "held", kind: Kind::Count("calls"), better: Better::Lower },
        ]
    }

    fn levers(&self) -> Vec<CandidateChange> {
        self.by.levers().into_iter().map(|change| change.below("by")).collect()
    }

    fn build(&self) -> Box<dyn Policy> {
        let template = self.by.build();
        Box::new(RateLimitPolicy {
            all: template.clone(),
            template,
            by_key: self.per_key.then(BTreeMap::new),
            max_keys: KEYS,
            refused: 0,
            held: 0,
        })
    }
}

/// The running state of a rate limit: one limiter for all calls, or one per request key.
#[derive(Clone)]
struct RateLimitPolicy {
    template: Box<dyn Limit>,
    all: Box<dyn Limit>,
    by_key: Option<BTreeMap<u64, Box<dyn Limit>>>,
    max_keys: usize,
    refused: u64,
    /// The number of calls that were delayed.
    held: u64,
}

impl Policy for RateLimitPolicy {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        let limit = match &mut self.by_key {
            None => &mut self.all,
            Some(keys) => {
                if keys.len() >= self.max_keys {
                    keys.retain(|_, limit| !limit.is_fresh(now));
                    self.max_keys = KEYS.max(2 * keys.len());
                }
                keys.entry(call.key).or_insert_with(|| self.template.clone())
            }
        };
        match limit.ask(now) {
            None => {
                self.refused += 1;
                Admit::Reject(Outcome::Throttled)
            }
            Some(SimDuration::ZERO) => Admit::Pass,
            Some(wait) => {
                self.held += 1;
                Admit::PassAfter(wait)
            }
        }
    }

    fn settle(&mut self, _now: Time, _call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        Settle::Deliver(outcome)
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.refused, self.held], levels: [0; 2] })
    }
}
