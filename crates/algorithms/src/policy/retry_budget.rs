//! Retry budgets, which limit retries so that they do not amplify an outage.
//!
//! A budget tracks the calls of one client or of all clients, and decides whether another attempt is allowed. A retry
//! over budget is dropped, not delayed, and the failure goes to the caller.
//!
//! Sources: Envoy's retry budget and `max_retries`; gRPC's proposal A6 (retry throttling); Finagle's `RetryBudget`; and
//! Brooker, "Fixing retries with token buckets and circuit breakers" (2022). Brooker's published program produced the
//! `retry-strategies-brooker` conformance test cases.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use crate::support::validation::refuse;

/// A retry budget, which limits the number of retries.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Budget {
    /// Token bucket: each call adds part of a token and each retry costs one, so "10%" allows one retry per ten calls.
    Tokens {
        /// Percentage of a token that each call adds.
        per_call: Ratio,
        /// Bucket capacity and initial number of tokens, at least 2.
        size: u32,
    },
    /// gRPC retry throttling: a failure costs a token, a success adds part of one, and retries stop at half capacity.
    Throttle {
        /// Percentage of a token that each success adds. Upstream: gRPC `retryThrottling.tokenRatio`.
        per_success: Ratio,
        /// Bucket capacity and initial number of tokens, at least 2. Upstream: gRPC `retryThrottling.maxTokens`.
        size: u32,
    },
    /// Finagle retry budget: allows retries for this percentage of the calls in the last 10 s, plus 10 per second.
    Share(Ratio),
    /// Stops retries while more than this percentage of all attempts so far have failed.
    Failures(Ratio),
    /// Envoy retry budget: limits concurrent retries to a percentage of the calls in flight, with a minimum.
    AtOnce {
        /// Maximum concurrent retries, as a percentage of the calls in flight. Default: 20%. Upstream: Envoy
        /// `retry_budget.budget_percent`.
        #[serde(default = "a_fifth")]
        share: Ratio,
        /// Number of concurrent retries that is always allowed. Default: 3. Upstream: Envoy
        /// `retry_budget.min_retry_concurrency`.
        #[serde(default = "three")]
        min: u32,
    },
}

fn a_fifth() -> Ratio {
    Ratio::new(0.2)
}

fn three() -> u32 {
    3
}

/// The number of slices into which Finagle's ten-second window is divided.
const SLICES: usize = 10;
const WINDOW: SimDuration = SimDuration::from_secs(10);
/// One token in fixed-point units. In Finagle's budget, each call deposits one token. A retry costs one token if the
/// budget is 100%, and more if it is lower.
const UNIT: i64 = 1_000;
/// The number of retries per window that Finagle's budget allows regardless of traffic.
const RESERVE: i64 = 100;

impl Budget {
    /// Returns an error if the settings are invalid.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let (Budget::Tokens { per_call: share, .. }
        | Budget::Throttle { per_success: share, .. }
        | Budget::Share(share)
        | Budget::AtOnce { share, .. }
        | Budget::Failures(share)) = *self;
        refuse!(share > Ratio::ONE, "budget", "must be at most 100%, found {share}");
        if let Budget::AtOnce { min: 1.., .. } = self {
            return Ok(());
        }
        refuse!(share == Ratio::ZERO, "budget", "must be greater than 0%; to disable retries, remove the Retry policy");
        let (Budget::Tokens { size, .. } | Budget::Throttle { size, .. }) = *self else { return Ok(()) };
        if size < 2 {
            let error = SettingsError::at("size", format_args!("must be at least 2 to allow a retry, found {size}"));
            return Err(error.under("budget"));
        }
        Ok(())
    }

    /// Returns the initial balance.
    pub(super) fn initial_balance(self) -> BudgetBalance {
        let left = match self {
            Budget::Tokens { size, .. } | Budget::Throttle { size, .. } => i64::from(size) * UNIT,
            Budget::Share(_) | Budget::Failures(_) | Budget::AtOnce { .. } => 0,
        };
        BudgetBalance {
            budget: self,
            left,
            slices: [0; SLICES],
            slice: 0,
            attempts: 0,
            failures: 0,
            calls: 0,
            retries: 0,
        }
    }
}

/// The running state of a retry budget. Tokens are counted in thousandths.
#[derive(Clone, Copy, Debug)]
pub(super) struct BudgetBalance {
    budget: Budget,
    left: i64,
    /// The net tokens deposited in each of the last ten seconds, as a ring buffer. The next field, `slice`, is the
    /// current time in whole seconds.
    slices: [i64; SLICES],
    slice: u64,
    attempts: u64,
    failures: u64,
    /// `calls` is the number of calls in flight. `retries` is how many of them are being retried.
    calls: u32,
    retries: u32,
}

impl BudgetBalance {
    /// Records the start of a call.
    pub(super) fn call_started(&mut self, now: Time) {
        self.calls += 1;
        match self.budget {
            Budget::Tokens { per_call, size } => {
                self.left = (self.left + units(per_call)).min(i64::from(size) * UNIT);
            }
            Budget::Share(_) => *self.slice(now) += UNIT,
            Budget::Throttle { .. } | Budget::Failures(_) | Budget::AtOnce { .. } => {}
        }
    }

    /// Records the end of a call, after its last attempt.
    pub(super) fn call_ended(&mut self) {
        self.calls -= 1;
    }

    /// Records the end of a retry.
    pub(super) fn retry_ended(&mut self) {
        self.retries -= 1;
    }

    /// Records the outcome of an attempt.
    pub(super) fn attempt_ended(&mut self, ok: bool) {
        self.attempts += 1;
        self.failures += u64::from(!ok);
        if let Budget::Throttle { per_success, size } = self.budget {
            let left = self.left + if ok { units(per_success) } else { -UNIT };
            self.left = left.clamp(0, i64::from(size) * UNIT);
        }
    }

    /// Returns whether the budget allows a retry, and if so charges for it.
    pub(super) fn spend(&mut self, now: Time) -> bool {
        let allowed = self.try_withdraw(now);
        self.retries += u32::from(allowed);
        allowed
    }

    fn try_withdraw(&mut self, now: Time) -> bool {
        match self.budget {
            Budget::Tokens { .. } => {
                let allowed = self.left > UNIT;
                self.left -= if allowed { UNIT } else { 0 };
                allowed
            }
            Budget::Throttle { size, .. } => 2 * self.left > i64::from(size) * UNIT,
            Budget::Share(share) => {
                let cost = (UNIT as f64 / share.fraction()) as i64;
                self.slice(now);
                let allowed = RESERVE * cost + self.slices.iter().sum::<i64>() >= cost;
                *self.slice(now) -= if allowed { cost } else { 0 };
                allowed
            }
            Budget::AtOnce { share, min } => self.retries < min.max((share.fraction() * f64::from(self.calls)) as u32),
            Budget::Failures(most) => self.failures as f64 <= most.fraction() * self.attempts as f64,
        }
    }

    /// Returns the token balance of the current second, after clearing the entries that are older than ten seconds.
    fn slice(&mut self, now: Time) -> &mut i64 {
        let present = now.as_nanos() / (WINDOW / SLICES as u64).as_nanos();
        for passed in (self.slice + 1..=present).rev().take(SLICES) {
            self.slices[passed as usize % SLICES] = 0;
        }
        self.slice = present;
        &mut self.slices[present as usize % SLICES]
    }
}

fn units(share: Ratio) -> i64 {
    (share.fraction() * UNIT as f64).round() as i64
}
