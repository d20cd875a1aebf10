//! Client-side resilience policies: timeouts, deadlines, retries, hedging, circuit breakers, bulkheads and limits.
//!
//! Policies are layers, as in the `tower` crate, listed outermost first. A call passes down through each layer's
//! [`Policy::admit`], and then one attempt is sent to a backend. The outcome passes back up through [`Policy::settle`],
//! where a layer delivers it or retries. A layer that has set a timer can use [`Policy::wake`] to end the call, or to
//! send a parallel attempt, called a fork.
//!
//! # Contract
//!
//! A layer gets exactly one `settle` for each call that it admits and for each retry that it starts, even if the retry
//! is still in its backoff. If an outer layer gives up, the outcome passed to `settle` is [`Outcome::Cancelled`], and
//! the return value is ignored. A layer also gets a `settle` for each of its forks, but only until it delivers an
//! outcome. Delivering cancels the layer's other attempts without further calls of `settle`.
//!
//! One policy instance serves all calls of a call site, or of one calling replica if [`Settings::is_per_caller`] is
//! true. Per-call state belongs in [`CallState`].

mod adaptive_timeout;
mod breaker;
mod bulkhead;
pub mod concurrency;
mod connect_timeout;
mod deadline;
mod hedge;
pub(crate) mod kinds;
pub mod limit;
mod named_stack;
mod per_caller;
pub(crate) mod retry;
mod retry_budget;
#[cfg(test)]
mod tests;
mod timeout;

pub use adaptive_timeout::AdaptiveTimeout;
pub use breaker::{Breaker, CircuitBreaker, State, Window};
pub use bulkhead::Bulkhead;
pub use concurrency::AdaptiveConcurrency;
pub use connect_timeout::ConnectTimeout;
pub use deadline::Deadline;
use dyn_clone::DynClone;
pub use hedge::Hedge;
pub use limit::RateLimit;
pub use named_stack::Bundle;
pub use retry::{CapAt, Jitter, Memory};
pub use retry_budget::Budget;
use sim_core::strategy::CandidateChange;
use sim_core::{RequestRng, SettingsError, SimDuration, Time};
pub use timeout::Timeout;

pub use self::kinds::CallPolicy;
pub use self::retry::Retry;
use crate::ids::CallId;
use crate::metric_spec::Reading;
use crate::outcome::{ErrorDetail, Outcome};

/// A resilience policy: a layer around calls. See the [module documentation](self) for the contract.
///
/// Only [`admit`](Self::admit) and [`settle`](Self::settle) are required. Install policies with
/// `models::requests::plan::Plan::site`. Take all randomness from [`CallContext::draws`].
pub trait Policy: DynClone {
    /// Returns a hint that says whether the policy treats all successful calls alike. If it does, the simulator can
    /// skip `admit`, and can skip `settle` for a success. The hint is read once, when the policy is installed. The
    /// default skips nothing.
    fn habit(&self) -> FastPathHint {
        FastPathHint::None
    }

    /// Called when a call reaches this layer. Returns whether and when it proceeds.
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit;

    /// Called when an attempt that this layer admitted or retried ends. Returns what to do with the outcome.
    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle;

    /// Called instead of [`settle`](Self::settle) when the attempt failed, with the status or the transport error. The
    /// default ignores the detail and calls `settle`. A policy that wraps another must forward this method.
    fn settle_error(
        &mut self,
        now: Time,
        call: &mut CallContext<'_>,
        outcome: Outcome,
        _detail: ErrorDetail,
    ) -> Settle {
        self.settle(now, call, outcome)
    }

    /// Called when the timer that this layer set for the call expires. The default does nothing.
    fn wake(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Wake {
        Wake::Stay
    }

    /// Returns the current values of the metrics in [`Settings::readings`], or `None` if there are none.
    fn report(&self) -> Option<Report> {
        None
    }

    /// Switches the fraction `share` of callers, from 0 to 1, to the policy `new`. `is_next_stage` is true if this
    /// extends the previous switch to more callers.
    ///
    /// Returns whether the policy has handled the switch. The default returns false. The simulator then wraps this
    /// policy in another policy that performs the switch.
    fn exchange(&mut self, _new: Box<dyn Policy>, _share: f64, _is_next_stage: bool) -> bool {
        false
    }

    /// Returns the deadline that the call had before this policy changed it. If an outer policy sends a parallel
    /// attempt, such as a hedge, that attempt starts with this deadline. Only policies that change
    /// [`CallContext::deadline`] need to implement this method.
    fn deadline_before(&self, _memo: &CallState) -> Option<Time> {
        None
    }

    /// The time limit for a connection that the call opens, in place of that of the caller's connections.
    fn connect_timeout(&self) -> Option<SimDuration> {
        None
    }
}

dyn_clone::clone_trait_object!(Policy);

/// Reports an attempt's outcome to a policy: through [`Policy::settle_error`] if there is an error detail, and
/// otherwise through [`Policy::settle`].
#[inline]
pub fn settle(
    policy: &mut dyn Policy,
    now: Time,
    call: &mut CallContext<'_>,
    outcome: Outcome,
    detail: Option<ErrorDetail>,
) -> Settle {
    match detail {
        Some(detail) => policy.settle_error(now, call, outcome, detail),
        None => policy.settle(now, call, outcome),
    }
}

/// The current values of a policy's metrics. Each array follows the order of [`Settings::readings`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The totals since the start of the run, for metrics of kind [`Count`](crate::metric_spec::Kind::Count).
    pub counts: [u64; 2],
    /// The current values of the other metrics. Durations are in nanoseconds.
    pub levels: [u64; 2],
}

impl std::ops::Add for Report {
    type Output = Report;

    fn add(self, other: Report) -> Report {
        let sum = |left: [u64; 2], right: [u64; 2]| [left[0] + right[0], left[1] + right[1]];
        Report { counts: sum(self.counts, other.counts), levels: sum(self.levels, other.levels) }
    }
}

/// Tells the simulator whether it can skip a policy's methods for successful calls. See [`Policy::habit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FastPathHint {
    /// The policy must be called for every call.
    None,
    /// The policy admits every call and delivers every success unchanged.
    Passes,
    /// The policy admits every call, sets a timer of this duration for it, and delivers every success unchanged.
    Wakes(SimDuration),
}

/// The decision of [`Policy::admit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admit {
    /// The call proceeds immediately.
    Pass,
    /// The call proceeds immediately. [`Policy::wake`] is called after this duration, unless the call has settled.
    PassThenWake(SimDuration),
    /// The call proceeds after this delay.
    PassAfter(SimDuration),
    /// The call waits until it is [released](Effect::Frees). If a duration is given and passes first, [`Policy::wake`]
    /// is called.
    Hold(Option<SimDuration>),
    /// The call fails with this outcome. This layer's [`Policy::settle`] is not called.
    Reject(Outcome),
}

/// A side effect of a policy's decision, pushed to [`CallContext::effects`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Releases a call that this layer holds. It proceeds, or fails with the outcome if one is given.
    Frees(CallId, Option<Outcome>),
    /// Reports that a circuit breaker changed state.
    Turns(Turn),
}

/// A state transition of a circuit breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// The breaker opens and rejects all calls.
    Opens,
    /// The breaker becomes half-open and allows trial calls.
    OpensHalf,
    /// The breaker closes and allows all calls.
    Closes,
}

impl Turn {
    /// Returns the text that describes this transition in the fault log.
    pub const fn label(self) -> &'static str {
        match self {
            Turn::Opens => "opens",
            Turn::OpensHalf => "tries again",
            Turn::Closes => "closes",
        }
    }
}

/// The decision of [`Policy::wake`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// The call continues unchanged.
    Stay,
    /// The inner layers are cancelled, and this layer's [`Policy::settle`] is called with this outcome.
    End(Outcome),
    /// A parallel attempt is sent through the inner layers.
    Fork {
        /// The delay until the next call of [`Policy::wake`], if any.
        then: Option<SimDuration>,
        /// Whether the attempt avoids backends that already have the call.
        elsewhere: bool,
    },
}

/// The decision of [`Policy::settle`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settle {
    /// Passes this outcome to the next outer layer. It may differ from the one received.
    Deliver(Outcome),
    /// Discards the outcome and waits for another attempt that this layer has in flight.
    Wait,
    /// Sends the call through the inner layers again.
    Retry {
        /// The backoff before the retry. It is ignored if the attempt that ended was a parallel one, such as a hedge.
        after: SimDuration,
        /// The backend for the retry.
        to: To,
        /// Whether the service's `retry_after` replaces the backoff after an overload rejection.
        is_told: bool,
    },
}

/// The backend to which a retry is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    /// Any backend that the balancer picks.
    Any,
    /// A backend that the balancer picks from those that the call has not tried.
    Another,
    /// The backend of the previous attempt.
    TheSame,
}

/// The call that a [`Policy`] method is handling.
#[derive(Debug)]
pub struct CallContext<'a> {
    /// The call's id, which is valid until the call ends.
    pub id: CallId,
    /// A number above 0 that identifies the calling replica, or 0 for a workload's clients.
    pub caller: u32,
    /// The request's priority. Higher values are more important.
    pub priority: u8,
    /// The user's number in a closed workload, otherwise 0.
    pub client: u32,
    /// The request's key (see the workload's `keys`), which per-key limits use.
    pub key: u64,
    /// The deadline, which propagates to downstream calls. It is [`Time::MAX`] if there is none.
    pub deadline: &'a mut Time,
    /// The call's random number generator.
    pub draws: &'a mut RequestRng,
    /// This layer's state for the call. It is reset each time that the call enters the layer.
    pub memo: &'a mut CallState,
    /// The list to which the policy pushes its side effects.
    pub effects: &'a mut Vec<Effect>,
}

/// The scratch state that a policy keeps for one call. Each policy decides what the fields mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallState {
    /// A counter, such as the number of attempts so far.
    pub count: u32,
    /// A duration, such as the last backoff.
    pub span: SimDuration,
}

/// The settings of a policy: they validate themselves, describe the policy and build a [`Policy`].
pub trait Settings {
    /// Validates the settings and returns any error as `field: message`. The default accepts all settings.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::validation::from_check(self.check())
    }

    /// Returns the maximum number of attempts that this layer makes per call. The default is 1.
    fn attempts_max(&self) -> u32 {
        1
    }

    /// Returns whether the policy depends on request keys.
    fn needs_keys(&self) -> bool {
        false
    }

    /// Returns whether the policy limits concurrent calls, so that slow responses cause rejections.
    fn limits_concurrency(&self) -> bool {
        false
    }

    /// Returns whether each calling replica needs its own instance, because the policy keeps state across calls.
    fn is_per_caller(&self) -> bool {
        false
    }

    /// Returns the policy's metrics. A [`Report`] holds at most two counters and two other values.
    fn readings(&self) -> &'static [Reading] {
        &[]
    }

    /// Returns the candidate changes for `gameday advise`, with paths relative to these settings.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// Builds the policy. The settings must have been validated.
    fn build(&self) -> Box<dyn Policy>;
}

/// Returns the changes that `gameday advise` tries for the policy called `name`: half and double its time limit,
/// `limit`.
fn other_limits(name: &str, limit: SimDuration) -> [CandidateChange; 2] {
    let change = |span| {
        CandidateChange::new("", format!("{name}(\"{span}\")"), format!("set the {} to {span}", name.to_lowercase()))
    };
    [limit / 2, limit * 2].map(change)
}

/// Checks that a timeout is longer than zero.
fn check_limit(limit: SimDuration) -> Result<(), SettingsError> {
    match limit {
        SimDuration::ZERO => Err(SettingsError::new(format_args!("must be longer than 0s"))),
        _ => Ok(()),
    }
}
