//! Adaptive concurrency limits, which rise while latency is low and fall when it increases.
//!
//! Unlike a [`Bulkhead`](super::Bulkhead), an adaptive limit needs no knowledge of the callee's capacity, which changes
//! with releases and faults. By Little's law, concurrency is rate times latency, so rising latency at a constant rate
//! indicates a growing queue. An [`Estimate`] derives the limit from that signal. Calls over the limit are rejected
//! immediately. The estimator sees timeouts only if the timeout policy runs inside this policy, which means that it is
//! listed later.
//!
//! Sources: Netflix's concurrency-limits, whose decisions the `adaptive-limits` conformance tests replay; Envoy's
//! adaptive concurrency filter.

mod envoy;
mod latency_window;
mod netflix;

use dyn_clone::DynClone;
pub use envoy::EnvoyGradient;
use latency_window::Windowed;
pub use netflix::{Aimd, Gradient2, Vegas};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::{RequestRng, SettingsError, SimDuration, Time, strategies};

use super::{Admit, CallContext, Policy, Report, Settings, Settle};
use crate::metric_spec::{Kind, Reading};
use crate::outcome::Outcome;
use crate::support::validation::refuse;

/// An algorithm that estimates a concurrency limit from completed calls.
pub trait Estimate: DynClone {
    /// Returns whether [`ended`](Self::ended) receives all failed calls. By default it receives only successful and
    /// [dropped](Sample::dropped) calls.
    fn heeds_errors(&self) -> bool {
        false
    }

    /// Returns the maximum number of calls in flight. It is called before each call is admitted; `rng` is that call's
    /// random number generator.
    fn limit(&mut self, now: Time, rng: &mut RequestRng) -> u32;

    /// Updates the estimate with a completed call. Cancelled calls are not reported.
    fn ended(&mut self, now: Time, sample: Sample, rng: &mut RequestRng);
}

dyn_clone::clone_trait_object!(Estimate);

/// The measurements of a completed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The time from admission to completion.
    pub latency: SimDuration,
    /// The number of calls in flight when the call was admitted, including itself.
    pub in_flight: u32,
    /// Whether the call timed out, missed its deadline, or was rejected by a full queue, load shedding or another
    /// limit.
    pub dropped: bool,
}

/// The settings of a concurrency estimator: they validate themselves and build an [`Estimate`].
pub trait EstimateSettings {
    /// Validates the settings.
    fn validate(&self) -> Result<(), SettingsError>;

    /// Builds the estimator. The settings must have been validated.
    fn build(&self) -> Box<dyn Estimate>;
}

strategies! {
    /// The algorithm that adjusts an adaptive concurrency limit.
    pub enum Estimator: EstimateSettings {
        /// Additive increase, multiplicative decrease: adds 1 on success, and backs off on a dropped or slow call.
        Aimd(Aimd),
        /// Netflix's Gradient2: compares current latency with its long-term average.
        Gradient2(Gradient2),
        /// TCP Vegas: estimates the queue length from the lowest latency observed.
        Vegas(Vegas),
        /// Envoy's gradient controller: compares current latency with a periodically measured minimum (minRTT).
        EnvoyGradient(EnvoyGradient),
    }
}

/// Adaptive concurrency limit: adjusts the limit to the observed latency, and rejects calls over it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdaptiveConcurrency {
    /// The algorithm that adjusts the limit.
    pub by: Estimator,
    /// Sampling window: the calls in each window are averaged into one update, which needs at least ten calls. If
    /// omitted, every call updates the limit. Netflix's `WindowedLimit` does this for high request rates.
    #[serde(default)]
    pub window: Option<SimDuration>,
}

impl Settings for AdaptiveConcurrency {
    fn validate(&self) -> Result<(), SettingsError> {
        self.by.validate().map_err(|error| error.under("by"))?;
        refuse!(self.window == Some(SimDuration::ZERO), "window", "must be longer than 0s");
        refuse!(
            self.window.is_some() && matches!(self.by, Estimator::EnvoyGradient(_)),
            "window",
            "cannot be used with EnvoyGradient; set its `interval` instead"
        );
        Ok(())
    }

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
        Box::new(ConcurrencyLimiter { estimate, limit: 0, in_flight: 0, refused: 0 })
    }
}

/// The running state of an adaptive concurrency limit.
#[derive(Clone)]
struct ConcurrencyLimiter {
    estimate: Box<dyn Estimate>,
    /// The concurrency limit that applied to the most recent call.
    limit: u32,
    in_flight: u32,
    refused: u64,
}

impl Policy for ConcurrencyLimiter {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        self.limit = self.estimate.limit(now, call.draws);
        if self.in_flight >= self.limit {
            self.refused += 1;
            return Admit::Reject(Outcome::Throttled);
        }
        self.in_flight += 1;
        call.memo.count = self.in_flight;
        call.memo.span = now.since(Time::ZERO);
        Admit::Pass
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        self.in_flight -= 1;
        let late = matches!(outcome, Outcome::Timeout | Outcome::DeadlineExceeded);
        let dropped = late || outcome.is_refusal() || outcome == Outcome::Throttled;
        // Report successes and overload failures to the estimator, and other failures only if it wants them. Cancelled
        // calls are never reported.
        if dropped || outcome.is_ok() || (outcome.is_failure() && self.estimate.heeds_errors()) {
            let latency = now.since(Time::ZERO + call.memo.span);
            self.estimate.ended(now, Sample { latency, in_flight: call.memo.count, dropped }, call.draws);
        }
        Settle::Deliver(outcome)
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.refused, 0], levels: [self.in_flight.into(), self.limit.into()] })
    }
}
