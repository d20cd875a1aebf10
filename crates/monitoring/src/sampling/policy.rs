//! Tail sampling policies. A trace is kept if any policy selects it.
//!
//! Every policy sees every trace, so traces that other policies keep also count against a rate limit.
//!
//! Source: the `status_code`, `latency`, `probabilistic` and `rate_limiting` policies of the OpenTelemetry Collector's
//! `tailsamplingprocessor`. Not modelled: attribute-based and composite policies.

use std::fmt::Debug;

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::rng::hash_words;
use sim_core::{Rate, Ratio, SettingsError, SimDuration, Time, strategies};

use super::Trace;

strategies! {
    /// Tail sampling policy: selects the completed traces to keep.
    pub enum Policy: Settings {
        /// Keeps traces that contain a failed call.
        Errors(Errors),
        /// Keeps traces that last at least this long.
        Slower(Slower),
        /// Probabilistic sampling: keeps this percentage of traces, chosen by trace ID.
        Share(Share),
        /// Rate limiting: keeps traces up to this rate of spans, with a burst of two seconds' worth.
        AtMost(AtMost),
    }
}

/// The settings of a tail sampling policy.
pub trait Settings {
    /// Validates the settings.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Builds the policy. The settings have been validated.
    fn build(&self) -> Box<dyn Decide>;
}

/// A running tail sampling policy.
pub trait Decide: DynClone + Debug + Send + Sync {
    /// Whether to keep `trace`, decided at time `now`.
    fn wants(&mut self, now: Time, trace: &Trace) -> bool;
}

dyn_clone::clone_trait_object!(Decide);

/// Keeps traces that contain a failed call. Upstream: OpenTelemetry Collector `status_code`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Errors {}

impl Settings for Errors {
    fn build(&self) -> Box<dyn Decide> {
        Box::new(*self)
    }
}

impl Decide for Errors {
    fn wants(&mut self, _now: Time, trace: &Trace) -> bool {
        trace.has_error
    }
}

/// Keeps traces that last at least this long, written `Slower("1s")`. Upstream: OpenTelemetry Collector
/// `latency.threshold_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Slower(pub SimDuration);

impl Settings for Slower {
    fn build(&self) -> Box<dyn Decide> {
        Box::new(*self)
    }
}

impl Decide for Slower {
    fn wants(&mut self, _now: Time, trace: &Trace) -> bool {
        trace.to.since(trace.from) >= self.0
    }
}

/// Keeps a percentage of traces, written `Share("5%")`. Upstream: OpenTelemetry Collector
/// `probabilistic.sampling_percentage`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Share(pub Ratio);

impl Settings for Share {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.0 <= Ratio::ONE { Ok(()) } else { Err(SettingsError::new(format_args!("must be at most 100%"))) }
    }

    fn build(&self) -> Box<dyn Decide> {
        Box::new(*self)
    }
}

impl Decide for Share {
    fn wants(&mut self, _now: Time, trace: &Trace) -> bool {
        // Hash the ID, so that this decision is independent of head sampling, which uses the raw ID.
        let number = hash_words(&[(trace.id >> 64) as u64, trace.id as u64]);
        (number as f64) < self.0.fraction() * u64::MAX as f64
    }
}

/// Keeps traces up to a rate of spans, written `AtMost("100/s")`. Upstream: OpenTelemetry Collector
/// `rate_limiting.spans_per_second`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct AtMost(pub Rate);

impl Settings for AtMost {
    fn build(&self) -> Box<dyn Decide> {
        let rate = self.0.as_per_second();
        Box::new(Bucket { rate, left: 2.0 * rate, at: Time::ZERO })
    }
}

/// The token bucket of a rate limit. One token is one span.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    rate: f64,
    left: f64,
    at: Time,
}

impl Decide for Bucket {
    fn wants(&mut self, now: Time, trace: &Trace) -> bool {
        self.left = (self.left + now.since(self.at).as_secs_f64() * self.rate).min(2.0 * self.rate);
        self.at = now;
        let fits = f64::from(trace.calls) <= self.left;
        if fits {
            self.left -= f64::from(trace.calls);
        }
        fits
    }
}
