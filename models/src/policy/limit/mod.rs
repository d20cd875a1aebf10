//! Rate limits around calls: how many may go on in a time, and what becomes of the others.
//!
//! A limiter is told when somebody asks, and says how long he waits for his turn, or that he is refused. Who is refused
//! is not counted: else an overload would starve itself.

mod bucket;
mod cycles;
mod window;

use std::collections::BTreeMap;

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Rate, SettingsError, SimDuration, Time, forward_check, strategies};

pub use bucket::{LeakyBucket, TokenBucket};
pub use cycles::{Cycles, Permits};
pub use window::{FixedWindow, SlidingWindow};

use super::{Admit, CallContext, Policy, Report, Settings, Settle};
use crate::outcome::Outcome;
use crate::reading::{Kind, Reading};

/// Keys that are told apart before those are forgotten that have all their room back.
const KEYS: usize = 1_024;

/// Says who may go on.
pub trait Limit: DynClone {
    /// How long who asks now waits for his turn; `None` refuses him.
    fn ask(&mut self, now: Time) -> Option<SimDuration>;

    /// Whether it would treat whoever asks now as if nobody had asked before.
    fn is_fresh(&self, now: Time) -> bool;
}

dyn_clone::clone_trait_object!(Limit);

/// What a limiter is set to.
pub trait LimitSettings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String>;

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// Changes worth trying.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// The running limiter; the settings have been checked.
    fn build(&self) -> Box<dyn Limit>;
}

/// Half and twice as many calls as `rate` lets through.
fn other_rates(rate: Rate) -> Vec<CandidateChange> {
    let rates = [0.5, 2.0].map(|times| Rate::per_second(times * rate.as_per_second()));
    rates.map(|rate| CandidateChange::new("rate", format!("\"{rate}\""), format!("a limit of {rate}"))).into()
}

/// The same where `limit` is for a span.
fn other_limits(limit: u32, span: SimDuration) -> Vec<CandidateChange> {
    let limits = [(limit / 2).max(1), limit.saturating_mul(2)];
    limits.map(|limit| CandidateChange::new("limit", limit, format!("a limit of {limit} in {span}"))).into()
}

strategies! {
    /// How a rate is limited.
    pub enum Limiter: LimitSettings {
        /// Tokens come at a rate, a call takes one; so many can be saved up.
        TokenBucket(TokenBucket),
        /// nginx' `limit_req`: calls leave at a rate, so many wait in line, or go on at once.
        LeakyBucket(LeakyBucket),
        /// So many in each window; around its end twice as many may come at once.
        FixedWindow(FixedWindow),
        /// So many in any window that ends now.
        SlidingWindow(SlidingWindow),
        /// resilience4j's: so many in each cycle, and who waits for the next takes of its share.
        Cycles(Cycles),
    }
}

/// A limit on the rate of calls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RateLimit {
    /// How.
    pub by: Limiter,
    /// Whether each key has a limit of its own. Default one for all.
    #[serde(default)]
    pub per_key: bool,
    /// Whether all servers that call share it, as where a store counts for them. Default each has its own.
    #[serde(default)]
    pub shared: bool,
}

impl Settings for RateLimit {
    fn validate(&self) -> Result<(), SettingsError> {
        self.by.validate().map_err(|error| error.under("by"))
    }

    forward_check!();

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
        self.by.levers().into_iter().map(|lever| lever.below("by")).collect()
    }

    fn build(&self) -> Box<dyn Policy> {
        let new = self.by.build();
        Box::new(Gate {
            all: new.clone(),
            new,
            by_key: self.per_key.then(BTreeMap::new),
            room: KEYS,
            refused: 0,
            held: 0,
        })
    }
}

/// A running limit.
#[derive(Clone)]
struct Gate {
    new: Box<dyn Limit>,
    all: Box<dyn Limit>,
    by_key: Option<BTreeMap<u64, Box<dyn Limit>>>,
    room: usize,
    refused: u64,
    /// Who waited for their turn.
    held: u64,
}

impl Policy for Gate {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        let limit = match &mut self.by_key {
            None => &mut self.all,
            Some(keys) => {
                if keys.len() >= self.room {
                    keys.retain(|_, limit| !limit.is_fresh(now));
                    self.room = KEYS.max(2 * keys.len());
                }
                keys.entry(call.key).or_insert_with(|| self.new.clone())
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
