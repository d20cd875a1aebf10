//! Policies of tail sampling: a trace is kept if one of them wants it.
//!
//! All are asked about every trace, so a limit is used up by those that others have kept as well.
//!
//! Source: the policies `status_code`, `latency`, `probabilistic` and `rate_limiting` of the OpenTelemetry Collector's
//! `tailsamplingprocessor`. Left out: those that look at attributes, and policies made of others.

use std::fmt::Debug;

use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::rng::hash_words;
use sim_core::{Rate, Ratio, SimDuration, Time, strategies};

use super::Trace;

strategies! {
    /// Which traces are kept once they are over.
    pub enum Policy: Settings {
        /// Those in which a call failed.
        Errors(Errors),
        /// Those that took at least so long.
        Slower(Slower),
        /// A share of all, by their numbers.
        Share(Share),
        /// As many as there is room for: so many calls a second, and twice that at once.
        AtMost(AtMost),
    }
}

/// What a policy is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// The running policy; the settings have been checked.
    fn build(&self) -> Box<dyn Decide>;
}

/// Says which traces are kept.
pub trait Decide: DynClone + Debug + Send + Sync {
    /// Whether it wants this one.
    fn wants(&mut self, now: Time, trace: &Trace) -> bool;
}

dyn_clone::clone_trait_object!(Decide);

/// Keeps traces with an error.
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

/// Keeps traces that took at least so long; written `Slower("1s")`.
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

/// Keeps a share of all traces; written `Share("5%")`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Share(pub Ratio);

impl Settings for Share {
    fn check(&self) -> Result<(), String> {
        if self.0 <= Ratio::ONE { Ok(()) } else { Err("more than 100% of the traces are not to be had".to_owned()) }
    }

    fn build(&self) -> Box<dyn Decide> {
        Box::new(*self)
    }
}

impl Decide for Share {
    fn wants(&mut self, _now: Time, trace: &Trace) -> bool {
        // The head goes by the number itself: those that it has made are to be as good as any.
        let number = hash_words(&[(trace.id >> 64) as u64, trace.id as u64]);
        (number as f64) < self.0.fraction() * u64::MAX as f64
    }
}

/// Keeps so many calls a second; written `AtMost("100/s")`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct AtMost(pub Rate);

impl Settings for AtMost {
    fn build(&self) -> Box<dyn Decide> {
        let rate = self.0.as_per_second();
        Box::new(Bucket { rate, left: 2.0 * rate, at: Time::ZERO })
    }
}

/// What is left of a limit.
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
