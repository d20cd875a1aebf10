//! A limit on calls under way that finds itself: as long as answers stay quick more are let through, and fewer when they slow down.
//!
//! Unlike a [`Bulkhead`](super::Bulkhead) nobody has to know how much the other side can take, which changes with every
//! release and every slow disk. By Little's law calls under way are rate times latency, so latency that grows at the
//! same rate is a line that grows; an estimator tells from that how many are too many. Who comes when all places are taken is
//! refused at once. It learns from timeouts that are further in. Sources: Netflix' concurrency-limits, whose decisions `adaptive-limits` replays; Envoy's adaptive
//! concurrency filter.

mod envoy;
mod netflix;
mod window;

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::{RequestRng, SettingsError, SimDuration, Time, forward_check, strategies};

pub use envoy::EnvoyGradient;
pub use netflix::{Aimd, Gradient2, Vegas};

use window::Windowed;

use super::{Admit, CallContext, Policy, Report, Settings, Settle};
use crate::outcome::Outcome;
use crate::reading::{Kind, Reading};
use crate::support::refuse::refuse;

/// Says how many calls may be under way.
pub trait Estimate: DynClone {
    /// Whether it is told of calls that ended with an error, too.
    fn heeds_errors(&self) -> bool {
        false
    }

    /// How many may be under way now.
    fn limit(&mut self, now: Time, draws: &mut RequestRng) -> u32;

    /// One has ended.
    fn ended(&mut self, now: Time, sample: Sample, draws: &mut RequestRng);
}

dyn_clone::clone_trait_object!(Estimate);

/// What a call that has ended tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// How long it took.
    pub latency: SimDuration,
    /// How many were under way when it began, itself included.
    pub in_flight: u32,
    /// Whether it was refused for want of room, or came too late.
    pub dropped: bool,
}

/// What an estimator is set to.
pub trait EstimateSettings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String>;

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// The running estimator; the settings have been checked.
    fn build(&self) -> Box<dyn Estimate>;
}

strategies! {
    /// How a limit is found.
    pub enum Estimator: EstimateSettings {
        /// One more while calls go well, a tenth less when one is dropped or takes too long, as TCP does.
        Aimd(Aimd),
        /// Netflix' second gradient: by how much slower calls are now than in the long run.
        Gradient2(Gradient2),
        /// As TCP Vegas: by how long the line must be, going by the fastest call so far.
        Vegas(Vegas),
        /// Envoy's: by how much slower calls are than when only a few are let through, which it tries now and then.
        EnvoyGradient(EnvoyGradient),
    }
}

/// A limit on calls under way that finds itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdaptiveConcurrency {
    /// How.
    pub by: Estimator,
    /// How long calls are gathered before they change the limit together, ten of them at least, as Netflix does where there are
    /// many. Default each changes it.
    #[serde(default)]
    pub window: Option<SimDuration>,
}

impl Settings for AdaptiveConcurrency {
    fn validate(&self) -> Result<(), SettingsError> {
        self.by.validate().map_err(|error| error.under("by"))?;
        refuse!(self.window == Some(SimDuration::ZERO), "window", "in no time nothing is gathered");
        refuse!(
            self.window.is_some() && matches!(self.by, Estimator::EnvoyGradient(_)),
            "window",
            "Envoy's has its own, `interval`"
        );
        Ok(())
    }

    forward_check!();

    fn limits_concurrency(&self) -> bool {
        true
    }

    fn is_per_caller(&self) -> bool {
        true
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "refused", kind: Kind::Count("calls"), better: Better::Lower },
            Reading { name: "inside", kind: Kind::Level("calls"), better: Better::Neither },
            Reading { name: "limit", kind: Kind::Level("calls"), better: Better::Neither },
        ]
    }

    fn build(&self) -> Box<dyn Policy> {
        let estimate = self.by.build();
        let estimate = match self.window {
            Some(length) => Box::new(Windowed::new(estimate, length)),
            None => estimate,
        };
        Box::new(Places { estimate, limit: 0, taken: 0, refused: 0 })
    }
}

/// A running limit.
#[derive(Clone)]
struct Places {
    estimate: Box<dyn Estimate>,
    /// When the last call came.
    limit: u32,
    taken: u32,
    refused: u64,
}

impl Policy for Places {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        self.limit = self.estimate.limit(now, call.draws);
        if self.taken >= self.limit {
            self.refused += 1;
            return Admit::Reject(Outcome::Throttled);
        }
        self.taken += 1;
        call.memo.count = self.taken;
        call.memo.span = now.since(Time::ZERO);
        Admit::Pass
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        self.taken -= 1;
        let late = matches!(outcome, Outcome::Timeout | Outcome::DeadlineExceeded);
        let dropped = late || outcome.is_refusal() || outcome == Outcome::Throttled;
        // A call that somebody further out gave up tells nothing.
        if dropped || outcome.is_ok() || (outcome.is_failure() && self.estimate.heeds_errors()) {
            let latency = now.since(Time::ZERO + call.memo.span);
            self.estimate.ended(now, Sample { latency, in_flight: call.memo.count, dropped }, call.draws);
        }
        Settle::Deliver(outcome)
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.refused, 0], levels: [self.taken.into(), self.limit.into()] })
    }
}
