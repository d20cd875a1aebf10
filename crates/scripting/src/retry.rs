//! A retry policy whose script returns the delay before the next attempt of a failed call.

use models::outcome::{ErrorDetail, Outcome};
use models::policy::{Admit, CallContext, Policy, Report, Settle, To};
use models::script::ScriptedRetry;
use sim_core::{SimDuration, Time};

use crate::engine::number;
use crate::running_script::Instance;

pub(crate) const INPUTS: [&str; 8] = ["now", "attempt", "outcome", "status", "elapsed", "priority", "calls", "retries"];
/// The longest delay, in seconds.
const DELAY_MAX: f64 = 1e7;

#[derive(Clone)]
pub(crate) struct Retrying {
    script: Instance,
    attempts: u32,
    to: To,
    calls: u64,
    retries: u64,
}

impl Retrying {
    pub(crate) fn new(script: Instance, settings: &ScriptedRetry) -> Retrying {
        let to = if settings.elsewhere { To::Another } else { To::Any };
        Retrying { script, attempts: settings.attempts, to, calls: 0, retries: 0 }
    }

    fn decide(
        &mut self,
        now: Time,
        call: &mut CallContext<'_>,
        outcome: Outcome,
        detail: Option<ErrorDetail>,
    ) -> Settle {
        call.memo.count += 1;
        if !outcome.is_failure() || call.memo.count >= self.attempts {
            return Settle::Deliver(outcome);
        }
        let status = if let Some(ErrorDetail::Status(status)) = detail { status } else { 0 };
        self.script.set("attempt", i64::from(call.memo.count));
        self.script.set("status", i64::from(status));
        self.script.set("priority", i64::from(call.priority));
        // Pass the counts as floats, so that `retries / calls` in a script is not rounded down to 0.
        self.script.set("calls", self.calls as f64);
        self.script.set("retries", self.retries as f64);
        self.script.set("outcome", outcome.label());
        self.script.set("elapsed", now.since(Time::ZERO + call.memo.span).as_secs_f64());
        self.script.set_time(now);
        let result = self.script.evaluate(Some(call.draws));
        match number(&result) {
            Ok(delay) if (0.0..=DELAY_MAX).contains(&delay) => {
                self.retries += 1;
                Settle::Retry { after: SimDuration::from_secs_f64(delay), to: self.to, is_told: false }
            }
            _ if result.is_unit() || result.as_bool() == Ok(false) => Settle::Deliver(outcome),
            _ => self.script.reject(&result, "a delay in seconds, or false for no retry"),
        }
    }
}

impl Policy for Retrying {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        call.memo.span = now.since(Time::ZERO);
        self.calls += 1;
        Admit::Pass
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        self.decide(now, call, outcome, ErrorDetail::of(outcome))
    }

    fn settle_error(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome, detail: ErrorDetail) -> Settle {
        self.decide(now, call, outcome, Some(detail))
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.retries, 0], ..Report::default() })
    }
}
