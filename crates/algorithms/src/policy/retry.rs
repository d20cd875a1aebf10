//! Retries with exponential backoff and jitter.
//!
//! The backoff before retry n (from 1) is `first * factor^(n-1)`, capped at `max`. Jitter then randomises it, so that
//! clients that failed together do not retry together.
//!
//! Sources:
//! - Brooker, "Exponential Backoff and Jitter" (AWS, 2015). Its base of 5 ms is `first: "10ms"` here, because its first
//!   backoff is already doubled.
//! - gRPC A6: ±20% jitter, applied after the cap.
//! - resilience4j: the cap is applied after the jitter.
//! - nginx's `proxy_next_upstream`: `elsewhere`, without backoff.
//! - Envoy's `retry_on`: see [`ErrorClass`].

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Draw, Ratio, SettingsError, SimDuration, Time};

use super::retry_budget::{Budget, BudgetBalance};
use super::{Admit, CallContext, FastPathHint, Policy, Report, Settings, Settle, To};
use crate::metric_spec::{Kind, Reading};
use crate::outcome::{ErrorClass, ErrorDetail, Outcome};
use crate::support::validation::refuse;

/// Retries failed calls, with exponential backoff and jitter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Retry {
    /// Maximum number of attempts, including the first. Default: 3. Upstream: gRPC `retryPolicy.maxAttempts`.
    pub attempts: u32,
    /// Backoff before the first retry. Default: 100ms. Upstream: gRPC `retryPolicy.initialBackoff`.
    pub first: SimDuration,
    /// Factor by which the backoff grows after each retry; 1 keeps it constant. Default: 2. Upstream: gRPC
    /// `retryPolicy.backoffMultiplier`.
    pub factor: f64,
    /// Maximum backoff. Default: 10s. Upstream: gRPC `retryPolicy.maxBackoff`.
    pub max: SimDuration,
    /// Jitter that randomises each backoff. Default: `Full`.
    pub jitter: Jitter,
    /// Whether `max` is applied before or after the jitter. Default: `BeforeJitter`.
    pub cap: CapAt,
    /// Scope of the retry state. With `PerClient`, each client has its own budget and keeps its decorrelated jitter
    /// between calls. With `PerCall`, clients share one budget, as behind a gateway. Only the `users` of a closed
    /// workload are distinct clients. Default: `PerCall`.
    pub memory: Memory,
    /// Retry budget. Each calling replica has its own. If omitted, only `attempts` limits retries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<Budget>,
    /// Outcomes that are retried. Default: Error, QueueFull, Shed, Timeout, Refused, Reset, Lost, NoBackend and
    /// Dependency. Upstream: gRPC `retryPolicy.retryableStatusCodes`.
    pub on: Vec<Outcome>,
    /// Classes of errors that are retried, instead of `on`, such as `[ConnectFailure, Status(503)]`. Default: none, so
    /// `on` applies. Upstream: Envoy `retry_on` and nginx `proxy_next_upstream`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub retry_on: Vec<ErrorClass>,
    /// Number of retries sent to the same replica before the balancer picks again, as in HAProxy before a redispatch.
    /// Default: 0.
    pub same_server: u32,
    /// Whether a retry avoids replicas that the call has already tried. Default: false.
    pub elsewhere: bool,
    /// Whether to use the service's `retry_after` delay instead of the backoff when it rejects a call. Default: true.
    pub retry_after: bool,
}

/// The jitter applied to a retry backoff `w`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Jitter {
    /// No jitter: exactly `w`.
    None,
    /// Full jitter: uniform between 0 and `w`.
    Full,
    /// Equal jitter: uniform between half of `w` and `w`.
    Equal,
    /// Decorrelated jitter: uniform between `first` and three times the previous backoff. For the first retry, `first`
    /// serves as the previous backoff. `factor` is ignored.
    Decorrelated,
    /// Proportional jitter: uniform within `w` plus or minus this percentage.
    PlusMinus(Ratio),
}

/// When the maximum retry backoff is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CapAt {
    /// Before the jitter, as in gRPC. The result can exceed the maximum.
    BeforeJitter,
    /// After the jitter, as in resilience4j.
    AfterJitter,
}

/// The scope of retry state: decorrelated jitter and the retry budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Memory {
    /// Decorrelated jitter restarts with each call, and clients share one budget.
    PerCall,
    /// Each client has its own budget, and keeps its decorrelated jitter between calls, as in AWS's backoff simulator.
    PerClient,
}

/// A generous upper limit on `attempts`, to catch typing errors.
const ATTEMPTS_MAX: u32 = 1_000;

impl Default for Retry {
    fn default() -> Retry {
        Retry {
            attempts: 3,
            first: SimDuration::from_millis(100),
            factor: 2.0,
            max: SimDuration::from_secs(10),
            jitter: Jitter::Full,
            cap: CapAt::BeforeJitter,
            memory: Memory::PerCall,
            budget: None,
            on: vec![
                Outcome::Error,
                Outcome::QueueFull,
                Outcome::Shed,
                Outcome::Timeout,
                Outcome::Refused,
                Outcome::Reset,
                Outcome::Lost,
                Outcome::NoBackend,
                Outcome::Dependency,
            ],
            retry_on: Vec::new(),
            same_server: 0,
            elsewhere: false,
            retry_after: true,
        }
    }
}

impl Retry {
    /// Returns the backoff before retry number `retry` (from 1). `last` holds the previous backoff for decorrelated
    /// jitter, and is zero before the first retry.
    pub fn wait(&self, retry: u32, last: &mut SimDuration, rng: &mut impl Draw) -> SimDuration {
        let plain = match retry {
            0 | 1 => self.first,
            2 => self.first.scale(self.factor),
            _ => self.first.scale(libm::pow(self.factor, f64::from(retry - 1))),
        };
        let capped = match self.cap {
            CapAt::BeforeJitter => plain.min(self.max),
            CapAt::AfterJitter => plain,
        };
        let spread = match self.jitter {
            Jitter::None => capped,
            Jitter::Full => capped.scale(rng.unit()),
            Jitter::Equal => capped.scale(0.5 + 0.5 * rng.unit()),
            Jitter::Decorrelated => {
                let low = self.first;
                let high = (*last).max(low) * 3;
                (low + (high - low).scale(rng.unit())).min(self.max)
            }
            Jitter::PlusMinus(share) => capped.scale(1.0 + share.fraction() * (2.0 * rng.unit() - 1.0)),
        };
        *last = match self.cap {
            CapAt::BeforeJitter => spread,
            CapAt::AfterJitter => spread.min(self.max),
        };
        *last
    }
}

impl Settings for Retry {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.attempts == 0, "attempts", "must be at least 1, because it includes the first attempt");
        refuse!(self.attempts > ATTEMPTS_MAX, "attempts", "must be at most {ATTEMPTS_MAX}, found {}", self.attempts);
        refuse!(self.first > self.max, "first", "{} must be at most `max` ({})", self.first, self.max);
        refuse!(!(self.factor.is_finite() && self.factor >= 0.0), "factor", "must be 0 or more, found {}", self.factor);
        refuse!(
            matches!(self.jitter, Jitter::PlusMinus(share) if share > Ratio::ONE),
            "jitter",
            "must be at most 100%"
        );
        refuse!(
            self.on.iter().any(|outcome| !outcome.is_failure()),
            "on",
            "must list only failures, not Ok, Degraded, Wrong, Invalid or Cancelled"
        );
        refuse!(
            !self.retry_on.is_empty() && self.on != Retry::default().on,
            "retry_on",
            "set either `on` or `retry_on`, not both"
        );
        self.retry_on.iter().try_for_each(|class| class.validate()).map_err(|error| error.under("retry_on"))?;
        refuse!(
            self.same_server >= self.attempts.max(1),
            "same_server",
            "{} must be at most the number of retries that `attempts` allows ({})",
            self.same_server,
            self.attempts - 1
        );
        self.budget.map_or(Ok(()), |budget| budget.validate())
    }

    fn attempts_max(&self) -> u32 {
        self.attempts
    }

    fn is_per_caller(&self) -> bool {
        self.budget.is_some()
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "retries", kind: Kind::Count("calls"), better: Better::Lower },
            Reading { name: "over_budget", kind: Kind::Count("calls"), better: Better::Lower },
        ]
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let mut candidates = vec![CandidateChange::new("attempts", 1, "disable retries")];
        if self.attempts > 2 {
            candidates.push(CandidateChange::new("attempts", 2, "retry only once"));
        }
        for wait in [SimDuration::from_secs(1), self.max].into_iter().filter(|wait| *wait > self.first) {
            candidates.push(CandidateChange::new(
                "first",
                format!("\"{wait}\""),
                format!("raise the initial retry backoff to {wait}"),
            ));
        }
        let covers = |detail| self.retry_on.iter().any(|class| class.contains(detail));
        let wider = [
            (ErrorDetail::Reset, ErrorClass::NoResponse, "also retry calls that get no response"),
            (ErrorDetail::Status(503), ErrorClass::Status(503), "also retry responses with status 503"),
            (ErrorDetail::Status(500), ErrorClass::ServerError, "also retry responses with any 5xx status"),
        ];
        for (_, class, description) in
            wider.into_iter().filter(|(detail, ..)| !self.retry_on.is_empty() && !covers(*detail))
        {
            let classes = [&self.retry_on[..], &[class]].concat();
            candidates.push(CandidateChange::new("retry_on", format!("{classes:?}"), description));
        }
        if !self.elsewhere {
            candidates.push(CandidateChange::new("elsewhere", true, "retry on another replica").of_choice());
        }
        candidates
    }

    fn build(&self) -> Box<dyn Policy> {
        let mut retried = [false; Outcome::ALL.len()];
        for &outcome in &self.on {
            retried[outcome as usize] = true;
        }
        Box::new(RetryPolicy {
            settings: self.clone(),
            retried,
            last_by_client: Vec::new(),
            balances: Vec::new(),
            retries: 0,
            over_budget: 0,
        })
    }
}

#[derive(Clone, Debug)]
struct RetryPolicy {
    settings: Retry,
    retried: [bool; Outcome::ALL.len()],
    last_by_client: Vec<SimDuration>,
    /// The retry budgets: a single shared one, or one per client.
    balances: Vec<BudgetBalance>,
    retries: u64,
    over_budget: u64,
}

impl RetryPolicy {
    /// Returns the balance of the retry budget that applies to `client`, if a budget is configured.
    fn balance(&mut self, client: u32) -> Option<&mut BudgetBalance> {
        let budget = self.settings.budget?;
        let index = if self.settings.memory == Memory::PerClient { client as usize } else { 0 };
        if self.balances.len() <= index {
            self.balances.resize_with(index + 1, || budget.initial_balance());
        }
        self.balances.get_mut(index)
    }

    /// Retries a retryable outcome if attempts and budget remain, and otherwise delivers it.
    #[inline(always)]
    fn decide(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome, is_retried: bool) -> Settle {
        call.memo.count += 1;
        let can_retry = is_retried && call.memo.count < self.settings.attempts;
        let mut will_retry = can_retry;
        if let Some(balance) = self.balance(call.client) {
            if call.memo.count > 1 {
                balance.retry_ended();
            }
            if outcome.is_ok() || is_retried {
                balance.attempt_ended(outcome.is_ok());
            }
            will_retry = can_retry && balance.spend(now);
            if !will_retry {
                balance.call_ended();
            }
        }
        self.over_budget += u64::from(can_retry && !will_retry);
        if !will_retry {
            return Settle::Deliver(outcome);
        }
        self.retries += 1;
        let after = self.settings.wait(call.memo.count, &mut call.memo.span, call.draws);
        if self.settings.memory == Memory::PerClient {
            let client = call.client as usize;
            if self.last_by_client.len() <= client {
                self.last_by_client.resize(client + 1, SimDuration::ZERO);
            }
            self.last_by_client[client] = call.memo.span;
        }
        let to = match self.settings.elsewhere {
            _ if call.memo.count <= self.settings.same_server => To::TheSame,
            true => To::Another,
            false => To::Any,
        };
        Settle::Retry { after, to, is_told: self.settings.retry_after }
    }
}

impl Policy for RetryPolicy {
    fn habit(&self) -> FastPathHint {
        let is_simple = self.settings.memory == Memory::PerCall && self.settings.budget.is_none();
        if is_simple { FastPathHint::Passes } else { FastPathHint::None }
    }

    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        if let Some(balance) = self.balance(call.client) {
            balance.call_started(now);
        }
        if self.settings.memory == Memory::PerClient {
            call.memo.span = self.last_by_client.get(call.client as usize).copied().unwrap_or(SimDuration::ZERO);
        }
        Admit::Pass
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        match ErrorDetail::of(outcome) {
            Some(detail) => self.settle_error(now, call, outcome, detail),
            None => self.decide(now, call, outcome, false),
        }
    }

    fn settle_error(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome, detail: ErrorDetail) -> Settle {
        let is_retried = match &self.settings.retry_on[..] {
            [] => self.retried[outcome as usize],
            classes => classes.iter().any(|class| class.contains(detail)),
        };
        self.decide(now, call, outcome, is_retried)
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.retries, self.over_budget], levels: [0; 2] })
    }
}

#[cfg(test)]
mod tests {
    use sim_core::{Seed, SimDuration};

    use super::*;

    fn waits(retry: &Retry, count: u32) -> Vec<SimDuration> {
        let mut rng = Seed::new(1).stream("test");
        let mut last = SimDuration::ZERO;
        (1..=count).map(|n| retry.wait(n, &mut last, &mut rng)).collect()
    }

    fn millis(values: &[u64]) -> Vec<SimDuration> {
        values.iter().copied().map(SimDuration::from_millis).collect()
    }

    #[test]
    fn backoff_grows_up_to_the_cap() {
        let retry = Retry { jitter: Jitter::None, max: SimDuration::from_millis(500), ..Retry::default() };
        assert_eq!(waits(&retry, 5), millis(&[100, 200, 400, 500, 500]));
        assert_eq!(waits(&Retry { factor: 1.0, ..retry }, 3), millis(&[100, 100, 100]));
    }

    #[test]
    fn each_kind_of_jitter_stays_within_its_range() {
        let ms = |retry: &Retry, n| waits(retry, n).into_iter().map(SimDuration::as_millis_f64).collect::<Vec<_>>();
        let fixed = Retry { factor: 1.0, ..Retry::default() };
        let within = |jitter, low: f64, high: f64| {
            let all = ms(&Retry { jitter, ..fixed.clone() }, 10_000);
            let (min, max) = all.iter().fold((f64::MAX, 0.0f64), |(a, b), &w| (a.min(w), b.max(w)));
            // All backoffs must lie within the range, and the smallest and largest must come within 1% of its ends.
            let slack = (high - low) / 100.0;
            assert!(min >= low && min < low + slack && max <= high && max > high - slack, "{jitter:?}: {min}..{max}");
        };
        within(Jitter::Full, 0.0, 100.0);
        within(Jitter::Equal, 50.0, 100.0);
        within(Jitter::PlusMinus(Ratio::new(0.2)), 80.0, 120.0);
    }

    #[test]
    fn decorrelated_jitter_depends_on_the_previous_backoff() {
        let retry = Retry { jitter: Jitter::Decorrelated, max: SimDuration::from_millis(2_000), ..Retry::default() };
        let mut last = retry.first;
        for wait in waits(&retry, 1_000) {
            assert!(wait >= retry.first && wait <= (last * 3).min(retry.max));
            last = wait;
        }
    }

    #[test]
    fn backoff_exceeds_max_only_if_the_cap_is_applied_before_the_jitter() {
        let jitter = Jitter::PlusMinus(Ratio::new(0.2));
        let grpc = Retry { jitter, max: SimDuration::from_millis(100), ..Retry::default() };
        assert!(waits(&grpc, 1_000).into_iter().any(|wait| wait > grpc.max));
        let resilience4j = Retry { cap: CapAt::AfterJitter, ..grpc };
        assert!(waits(&resilience4j, 1_000).into_iter().all(|wait| wait <= resilience4j.max));
    }

    #[test]
    fn invalid_retry_settings_are_rejected() {
        let secs = SimDuration::from_secs;
        assert_eq!(Retry { first: secs(20), max: secs(20), ..Retry::default() }.validate(), Ok(()));
        let refused = [
            ("attempts", Retry { attempts: 0, ..Retry::default() }),
            ("attempts", Retry { attempts: ATTEMPTS_MAX + 1, ..Retry::default() }),
            ("first", Retry { first: secs(20), max: secs(10), ..Retry::default() }),
            ("factor", Retry { factor: -1.0, ..Retry::default() }),
            ("jitter", Retry { jitter: Jitter::PlusMinus(Ratio::new(1.5)), ..Retry::default() }),
            ("on", Retry { on: vec![Outcome::Ok], ..Retry::default() }),
        ];
        for (field, retry) in refused {
            let error = retry.validate().expect_err(field).to_string();
            assert!(error.starts_with(&format!("{field}: ")), "{error}");
        }
    }
}
