//! Circuit breaker: stops calling a failing service for a while, so that callers fail fast and the service can recover.
//!
//! ```text
//!         threshold reached          first call after the wait
//! CLOSED ───────────────────▶ OPEN ───────────────────────────▶ HALF_OPEN
//!   ▲                          ▲       trial calls fail           │
//!   │                          └──────────────────────────────────┤
//!   └─────────────────────────────────────────────────────────────┘
//!                         trial calls succeed
//! ```
//!
//! The breaker tracks the percentages of failed and slow calls over a count-based or time-based window. Calls count
//! when they complete, and a call that completes after the breaker has opened changes nothing. With [`Window::InARow`],
//! it opens on consecutive failures instead, and closes only if all trial calls succeed.
//!
//! Source: resilience4j's state machine, whose recorded behaviour the `circuit-breaker-timelines` conformance tests
//! replay.
//!
//! Not modelled: the automatic transition to half-open, and manually forced states.

use std::collections::VecDeque;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::{Admit, CallContext, Effect, Policy, Report, Settings, Settle, Turn};
use crate::metric_spec::{Kind, Reading};
use crate::outcome::{ErrorClass, ErrorDetail, Outcome};
use crate::support::validation::refuse;

/// Circuit breaker, as in resilience4j: fails calls immediately while a service has too many failed or slow calls.
///
/// Limitations: the breaker becomes half-open only on a call, never on a timer. Its state cannot be forced manually.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CircuitBreaker {
    /// Sliding window of calls that the breaker evaluates. Default: the last 100 calls. Upstream: resilience4j
    /// `slidingWindowSize`.
    pub window: Window,
    /// Number of completed calls required before the breaker can open. Default: 100. Upstream: resilience4j
    /// `minimumNumberOfCalls`.
    pub minimum_calls: u32,
    /// Error rate at which the breaker opens. Default: 50%. Upstream: resilience4j `failureRateThreshold`.
    pub failures: Ratio,
    /// Percentage of slow calls at which the breaker opens. Default: 100%. Upstream: resilience4j
    /// `slowCallRateThreshold`.
    pub slow_calls: Ratio,
    /// Latency above which a call counts as slow. Default: 1min. Upstream: resilience4j `slowCallDurationThreshold`.
    pub slow: SimDuration,
    /// Time for which the breaker stays open before it allows trial calls. Default: 1min. Upstream: resilience4j
    /// `waitDurationInOpenState`.
    pub wait: SimDuration,
    /// Number of trial calls allowed in the half-open state. Default: 10. Upstream: resilience4j
    /// `permittedNumberOfCallsInHalfOpenState`.
    pub trials: u32,
    /// Class of errors that count as failures, such as `GatewayError`. Other errors count as successes, but a call that
    /// finds no replica is always a failure. Default: all errors. Upstream: resilience4j `recordFailurePredicate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counts: Option<ErrorClass>,
}

/// The window of calls that a circuit breaker evaluates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Window {
    /// Count-based window: the last N calls.
    Calls(u32),
    /// Time-based window: the calls of the last N whole seconds, including the current one.
    Seconds(u32),
    /// Consecutive failures: N failures in a row open the breaker, as does one failure while half-open. Error rates and
    /// slow calls are ignored.
    InARow(u32),
}

impl Default for CircuitBreaker {
    fn default() -> CircuitBreaker {
        let minute = SimDuration::from_secs(60);
        CircuitBreaker {
            window: Window::Calls(100),
            minimum_calls: 100,
            failures: Ratio::new(0.5),
            slow_calls: Ratio::ONE,
            slow: minute,
            wait: minute,
            trials: 10,
            counts: None,
        }
    }
}

impl Settings for CircuitBreaker {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            matches!(self.window, Window::Calls(0) | Window::Seconds(0) | Window::InARow(0)),
            "window",
            "the size must be at least 1"
        );
        let CircuitBreaker { window, wait, trials, counts, .. } = *self;
        refuse!(
            matches!(window, Window::InARow(_))
                && *self != CircuitBreaker { window, wait, trials, counts, ..Default::default() },
            "window",
            "InARow can only be combined with `wait`, `trials` and `counts`"
        );
        refuse!(self.minimum_calls == 0, "minimum_calls", "must be at least 1");
        refuse!(self.failures == Ratio::ZERO, "failures", "must be greater than 0%");
        refuse!(self.slow_calls == Ratio::ZERO, "slow_calls", "must be greater than 0%");
        refuse!(self.failures > Ratio::ONE, "failures", "must be at most 100%, found {}", self.failures);
        refuse!(self.slow_calls > Ratio::ONE, "slow_calls", "must be at most 100%, found {}", self.slow_calls);
        refuse!(self.wait == SimDuration::ZERO, "wait", "must be longer than 0s");
        refuse!(self.trials == 0, "trials", "must be at least 1");
        counts.map_or(Ok(()), ErrorClass::validate).map_err(|error| error.under("counts"))
    }

    fn is_per_caller(&self) -> bool {
        true
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "refused", kind: Kind::Count("calls"), better: Better::Lower },
            Reading { name: "opened", kind: Kind::Count("times"), better: Better::Lower },
            Reading { name: "open", kind: Kind::Level("breakers"), better: Better::Lower },
        ]
    }

    fn levers(&self) -> Vec<CandidateChange> {
        vec![CandidateChange::new(
            "wait",
            self.wait / 4,
            format!("shorten the circuit breaker's open time to {}", self.wait / 4),
        )]
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(Breaker::new(*self, Time::ZERO))
    }
}

/// The state of a circuit breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// All calls are allowed.
    Closed,
    /// All calls are rejected.
    Open {
        /// The end of the wait. The first call after it makes the breaker half-open.
        until: Time,
    },
    /// A limited number of trial calls is allowed.
    HalfOpen {
        /// The number of trial calls that remain.
        left: u32,
    },
}

/// Counts of completed, failed and slow calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Tally {
    calls: u32,
    failed: u32,
    slow: u32,
}

impl Tally {
    fn add(&mut self, other: Tally) {
        self.calls += other.calls;
        self.failed += other.failed;
        self.slow += other.slow;
    }

    fn subtract(&mut self, other: Tally) {
        self.calls -= other.calls;
        self.failed -= other.failed;
        self.slow -= other.slow;
    }
}

/// The sliding window of completed calls, with one entry per call or per second.
#[derive(Clone, Debug)]
struct CallWindow {
    window: Window,
    minimum: u32,
    entries: VecDeque<(u64, Tally)>,
    sum: Tally,
}

impl CallWindow {
    fn new(window: Window, minimum: u32) -> CallWindow {
        // Cap the minimum number of calls at the window size, because a higher minimum could never be reached.
        let minimum = if let Window::Calls(calls) = window { minimum.min(calls) } else { minimum };
        CallWindow { window, minimum, entries: VecDeque::new(), sum: Tally::default() }
    }

    fn push(&mut self, second: u64, call: Tally) {
        self.sum.add(call);
        match (self.window, self.entries.back_mut()) {
            (Window::Seconds(_), Some((last, tally))) if *last == second => tally.add(call),
            _ => self.entries.push_back((second, call)),
        }
        let is_over = |(from, _): &(u64, Tally), count: usize| match self.window {
            Window::Calls(calls) => count > calls as usize,
            Window::Seconds(seconds) => from + u64::from(seconds) <= second,
            Window::InARow(_) => true,
        };
        while let Some(&(from, tally)) = self.entries.front().filter(|first| is_over(first, self.entries.len())) {
            debug_assert!(from <= second, "time must not go backwards");
            self.sum.subtract(tally);
            self.entries.pop_front();
        }
    }

    /// The percentages of failed and slow calls, or `None` until the minimum number of calls has completed.
    fn rates(&self) -> Option<[f32; 2]> {
        let Tally { calls, failed, slow } = self.sum;
        let rate = |count: u32| count as f32 * 100.0 / calls as f32;
        (calls > 0 && calls >= self.minimum).then(|| [rate(failed), rate(slow)])
    }
}

/// A running circuit breaker.
#[derive(Clone, Debug)]
pub struct Breaker {
    settings: CircuitBreaker,
    /// The percentages of failed and slow calls at which the breaker opens.
    thresholds: [f32; 2],
    state: State,
    record: CallWindow,
    /// The consecutive failures while closed, or the consecutive successes while half-open.
    in_a_row: u32,
    refused: u64,
    opened: u64,
    /// The time from which the one-second buckets of a time-based window are counted. It aligns them with wall-clock
    /// seconds.
    epoch: Time,
}

impl Breaker {
    /// Creates a closed breaker with an empty window. Its one-second buckets are aligned to `epoch`.
    pub fn new(settings: CircuitBreaker, epoch: Time) -> Breaker {
        let record = CallWindow::new(settings.window, settings.minimum_calls);
        let thresholds = [settings.failures, settings.slow_calls].map(|share| (100.0 * share.fraction()) as f32);
        Breaker { settings, thresholds, state: State::Closed, record, in_a_row: 0, refused: 0, opened: 0, epoch }
    }

    /// Emits a transition effect if the state differs from `before`.
    #[inline]
    fn emit_transition(&self, before: State, call: &mut CallContext<'_>) {
        if matches!((before, self.state), (State::Closed, State::Closed)) {
            return;
        }
        let turn = match (before, self.state) {
            (State::Closed | State::HalfOpen { .. }, State::Open { .. }) => Turn::Opens,
            (State::Open { .. }, State::HalfOpen { .. }) => Turn::OpensHalf,
            (State::HalfOpen { .. }, State::Closed) => Turn::Closes,
            _ => return,
        };
        call.effects.push(Effect::Turns(turn));
    }

    /// Returns the current state.
    pub fn state(&self) -> State {
        self.state
    }

    /// Returns the percentages of failed and slow calls, or `None` until the minimum number of calls has completed.
    pub fn rates(&self) -> Option<[f32; 2]> {
        self.record.rates()
    }

    /// Returns the number of calls in the sliding window.
    pub fn calls(&self) -> u32 {
        self.record.sum.calls
    }

    /// Returns whether a call may proceed. While half-open, this uses up one trial call.
    pub fn permits(&mut self, now: Time) -> bool {
        if let State::Open { until } = self.state
            && now > until
        {
            self.state = State::HalfOpen { left: self.settings.trials };
            let trials = self.settings.trials;
            self.record = CallWindow::new(Window::Calls(trials), self.settings.minimum_calls.min(trials));
        }
        match &mut self.state {
            State::Closed => true,
            State::Open { .. } => false,
            State::HalfOpen { left } => {
                let permitted = *left > 0;
                *left -= u32::from(permitted);
                permitted
            }
        }
    }

    /// Records the result and latency of a permitted call.
    pub fn ended(&mut self, now: Time, failed: bool, took: SimDuration) {
        if let Window::InARow(threshold) = self.settings.window {
            return self.ended_in_a_row(now, failed, threshold);
        }
        let second = now.since(self.epoch).as_nanos() / 1_000_000_000;
        let slow = took > self.settings.slow;
        self.record.push(second, Tally { calls: 1, failed: failed.into(), slow: slow.into() });
        let Some([failures, slow]) = self.record.rates() else { return };
        let is_bad = failures >= self.thresholds[0] || slow >= self.thresholds[1];
        match self.state {
            State::Open { .. } => {}
            _ if is_bad => self.open(now),
            State::Closed => {}
            State::HalfOpen { .. } => self.close(),
        }
    }

    fn ended_in_a_row(&mut self, now: Time, failed: bool, threshold: u32) {
        let is_trial = matches!(self.state, State::HalfOpen { .. });
        if matches!(self.state, State::Open { .. }) {
            return;
        }
        self.in_a_row = if failed == is_trial { 0 } else { self.in_a_row + 1 };
        if failed && (is_trial || self.in_a_row >= threshold) {
            self.open(now);
        } else if is_trial && self.in_a_row >= self.settings.trials {
            self.close();
        }
    }

    fn open(&mut self, now: Time) {
        self.state = State::Open { until: now + self.settings.wait };
        self.in_a_row = 0;
        self.opened += 1;
    }

    /// Closes the breaker and clears its sliding window.
    fn close(&mut self) {
        let Breaker { refused, opened, .. } = *self;
        *self = Breaker { refused, opened, ..Breaker::new(self.settings, self.epoch) };
    }

    /// Records that a permitted call was cancelled. It is not counted, and a half-open breaker gets its trial back.
    pub fn cancelled(&mut self) {
        if let State::HalfOpen { left } = &mut self.state {
            *left = (*left + 1).min(self.settings.trials);
        }
    }
}

impl Policy for Breaker {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        // Save the call's start time, so that `settle` can compute its latency.
        call.memo.span = now.since(Time::ZERO);
        let before = self.state;
        let permits = self.permits(now);
        self.emit_transition(before, call);
        match permits {
            true => Admit::Pass,
            false => {
                self.refused += 1;
                Admit::Reject(Outcome::CircuitOpen)
            }
        }
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        if let Some(detail) = ErrorDetail::of(outcome) {
            return self.settle_error(now, call, outcome, detail);
        }
        let before = self.state;
        match outcome {
            Outcome::Cancelled => self.cancelled(),
            _ => self.ended(now, false, now.since(Time::ZERO + call.memo.span)),
        }
        self.emit_transition(before, call);
        Settle::Deliver(outcome)
    }

    fn settle_error(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome, detail: ErrorDetail) -> Settle {
        let before = self.state;
        let counts =
            detail == ErrorDetail::NoReplica || self.settings.counts.is_none_or(|class| class.contains(detail));
        self.ended(now, counts, now.since(Time::ZERO + call.memo.span));
        self.emit_transition(before, call);
        Settle::Deliver(outcome)
    }

    fn report(&self) -> Option<Report> {
        let open = self.state != State::Closed;
        Some(Report { counts: [self.refused, self.opened], levels: [open.into(), 0] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_consecutive_failures_open_the_breaker_and_three_successes_close_it() {
        let settings = CircuitBreaker { window: Window::InARow(5), trials: 3, ..CircuitBreaker::default() };
        assert_eq!(settings.validate(), Ok(()));
        let mut breaker = Breaker::new(settings, Time::ZERO);
        let mut now = Time::ZERO;
        let mut ends = |breaker: &mut Breaker, calls: &str| {
            for call in calls.chars() {
                now = now + SimDuration::from_secs(1);
                if breaker.permits(now) {
                    breaker.ended(now, call == 'x', SimDuration::ZERO);
                }
            }
            breaker.state()
        };
        assert_eq!(ends(&mut breaker, "xxxx.xxxx."), State::Closed);
        assert!(matches!(ends(&mut breaker, "xxxxx"), State::Open { .. }));
        // All calls are rejected for a minute. Then two trial calls succeed and the third fails.
        let minute = ".".repeat(60);
        assert!(matches!(ends(&mut breaker, &minute), State::Open { .. }));
        assert_eq!(ends(&mut breaker, ".."), State::HalfOpen { left: 1 });
        assert!(matches!(ends(&mut breaker, "x"), State::Open { .. }));
        assert!(matches!(ends(&mut breaker, &minute), State::Open { .. }));
        assert_eq!(ends(&mut breaker, "..."), State::Closed);
        assert_eq!(ends(&mut breaker, "xxxx"), State::Closed);
    }
}
