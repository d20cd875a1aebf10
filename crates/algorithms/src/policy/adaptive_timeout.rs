//! Adaptive timeout: a multiple of a recent latency percentile.
//!
//! A fixed timeout is too long for a fast service and too short for one that has slowed slightly. This timeout is
//! recomputed after each batch of calls. For a call that timed out, the time that it waited counts as its latency. If a
//! service slows permanently, the timeout grows by at most the factor `times` per batch, and stays between `min` and
//! `max`. The percentile uses the nearest-rank method, on a histogram with a precision of 1%.
//!
//! Not modelled: per-replica estimates. All replicas of the calling service share one estimate.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::stats::Histogram;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::{Admit, CallContext, Policy, Report, Settings, Settle, Wake, check_limit};
use crate::metric_spec::{Kind, Reading};
use crate::outcome::Outcome;
use crate::support::validation::refuse;

/// Adaptive timeout: a multiple of a recent latency percentile.
///
/// Limitations: all calling replicas of a service share one estimate. The percentile has a precision of 1%.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AdaptiveTimeout {
    /// Latency percentile on which the timeout is based. Default: 95%.
    pub percentile: Ratio,
    /// Factor by which the percentile is multiplied, at least 1. Default: 1.5.
    pub times: f64,
    /// Minimum timeout. Default: 10ms.
    pub min: SimDuration,
    /// Maximum timeout, which also applies until the first update. Default: 30s.
    pub max: SimDuration,
    /// Number of calls between updates of the timeout. Default: 100.
    pub calls: u32,
}

impl Default for AdaptiveTimeout {
    fn default() -> AdaptiveTimeout {
        AdaptiveTimeout {
            percentile: Ratio::new(0.95),
            times: 1.5,
            min: SimDuration::from_millis(10),
            max: SimDuration::from_secs(30),
            calls: 100,
        }
    }
}

impl Settings for AdaptiveTimeout {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.percentile > Ratio::ONE, "percentile", "must be at most 100%");
        refuse!(!(self.times.is_finite() && self.times >= 1.0), "times", "must be at least 1");
        refuse!(self.calls == 0, "calls", "must be at least 1");
        refuse!(self.min > self.max, "min", "{} must be at most `max` ({})", self.min, self.max);
        check_limit(self.min).map_err(|error| error.under("min"))
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "ended", kind: Kind::Count("calls"), better: Better::Lower },
            Reading { name: "limit", kind: Kind::Span, better: Better::Neither },
        ]
    }

    fn levers(&self) -> Vec<CandidateChange> {
        vec![CandidateChange::new(
            "times",
            2.0 * self.times,
            format!("raise the adaptive timeout factor to {}", 2.0 * self.times),
        )]
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(AdaptiveTimeoutPolicy { settings: *self, limit: self.max, ended: 0, latencies: Histogram::default() })
    }
}

#[derive(Clone)]
struct AdaptiveTimeoutPolicy {
    settings: AdaptiveTimeout,
    limit: SimDuration,
    ended: u64,
    latencies: Histogram,
}

impl Policy for AdaptiveTimeoutPolicy {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        call.memo.span = now.since(Time::ZERO);
        Admit::PassThenWake(self.limit)
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        // Record the latency of successes and timeouts only. Other failures can be immediate, so including them would
        // make the timeout too short.
        if outcome.is_ok() || outcome == Outcome::Timeout {
            self.latencies.record(now.since(Time::ZERO + call.memo.span).as_nanos());
        }
        let AdaptiveTimeout { percentile, times, min, max, calls } = self.settings;
        if self.latencies.count() >= u64::from(calls) {
            let latency = SimDuration::from_nanos(self.latencies.quantile(percentile.fraction()));
            self.limit = latency.scale(times).clamp(min, max);
            self.latencies.clear();
        }
        Settle::Deliver(outcome)
    }

    fn wake(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Wake {
        self.ended += 1;
        Wake::End(Outcome::Timeout)
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.ended, 0], levels: [self.limit.as_nanos(), 0] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::tests::TestCall;

    /// The timeout after `batches` batches of calls that each need `millis` milliseconds.
    fn limit_after(batches: u32, millis: u64, settings: AdaptiveTimeout) -> SimDuration {
        let mut policy = settings.build();
        let mut now = Time::ZERO;
        let mut limit = SimDuration::ZERO;
        for number in 0..=batches * settings.calls {
            let mut call = TestCall::new(number.into());
            let Admit::PassThenWake(after) = policy.admit(now, &mut call.context()) else {
                panic!("the policy set no timer")
            };
            limit = after;
            let takes = SimDuration::from_millis(millis);
            now = now + takes.min(limit);
            policy.settle(now, &mut call.context(), if takes < limit { Outcome::Ok } else { Outcome::Timeout });
        }
        limit
    }

    #[test]
    fn the_timeout_follows_latency_within_its_bounds() {
        let near = |limit: SimDuration, millis: f64| (limit.as_millis_f64() / millis - 1.0).abs() < 0.01;
        assert_eq!(limit_after(0, 100, AdaptiveTimeout::default()), SimDuration::from_secs(30));
        assert!(near(limit_after(1, 100, AdaptiveTimeout::default()), 150.0));
        assert_eq!(limit_after(1, 1, AdaptiveTimeout::default()), SimDuration::from_millis(10));
        // Timed-out calls count as samples too, so the timeout stays at its maximum.
        let tight = AdaptiveTimeout { max: SimDuration::from_secs(1), ..AdaptiveTimeout::default() };
        assert_eq!(limit_after(3, 5_000, tight), SimDuration::from_secs(1));
    }
}
