//! A timeout that follows the calls: some times what most of them take.
//!
//! A fixed limit is too long for a fast service and too short for one that has become slow by a bit. This one is learnt from
//! what each lesson's calls took; those that it has ended count as long as they were waited for. So where a service becomes
//! slower for good the limit follows, by its factor with each lesson at most, and never beyond its bounds. The percentile is
//! that of the nearest rank, within the precision of a histogram, 1 %. Left out: each server learns for itself; here those of a
//! service learn together.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::stats::Histogram;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration, Time, forward_check};

use super::{Admit, CallContext, Policy, Report, Settings, Settle, Wake, check_limit};
use crate::outcome::Outcome;
use crate::reading::{Kind, Reading};
use crate::support::refuse::refuse;

/// Ends a call that takes far longer than most.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AdaptiveTimeout {
    /// Which of the calls counts. Default 95%: most are faster.
    pub percentile: Ratio,
    /// So many times what it took. Default 1.5.
    pub times: f64,
    /// The shortest limit. Default 10ms.
    pub min: SimDuration,
    /// The longest, and that before the first lesson. Default 30s.
    pub max: SimDuration,
    /// How many calls make a lesson. Default 100.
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
        refuse!(self.percentile > Ratio::ONE, "percentile", "at most 100%, the slowest");
        refuse!(
            !(self.times.is_finite() && self.times >= 1.0),
            "times",
            "less than 1 ends calls that are as fast as most"
        );
        refuse!(self.calls == 0, "calls", "nothing is learnt from none");
        refuse!(self.min > self.max, "min", "{} is more than max, {}", self.min, self.max);
        check_limit(self.min).map_err(|error| error.under("min"))
    }

    forward_check!();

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
            format!("a timeout of {} times what most take", 2.0 * self.times),
        )]
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(Following { settings: *self, limit: self.max, ended: 0, seen: Histogram::default() })
    }
}

#[derive(Clone)]
struct Following {
    settings: AdaptiveTimeout,
    limit: SimDuration,
    ended: u64,
    seen: Histogram,
}

impl Policy for Following {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        call.memo.span = now.since(Time::ZERO);
        Admit::PassThenWake(self.limit)
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        // What failed at once says nothing of how long an answer takes.
        if outcome.is_ok() || outcome == Outcome::Timeout {
            self.seen.record(now.since(Time::ZERO + call.memo.span).as_nanos());
        }
        let AdaptiveTimeout { percentile, times, min, max, calls } = self.settings;
        if self.seen.count() >= u64::from(calls) {
            let most = SimDuration::from_nanos(self.seen.quantile(percentile.fraction()));
            self.limit = most.scale(times).clamp(min, max);
            self.seen.clear();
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
    use crate::policy::tests::Passing;

    /// The limit after lessons of calls that would take so long, most of them exactly that.
    fn limit_after(lessons: u32, millis: u64, settings: AdaptiveTimeout) -> SimDuration {
        let mut policy = settings.build();
        let (mut now, mut limit) = (Time::ZERO, SimDuration::ZERO);
        for number in 0..=lessons * settings.calls {
            let mut call = Passing::new(number.into());
            let Admit::PassThenWake(after) = policy.admit(now, &mut call.passage()) else { panic!("it is not woken") };
            limit = after;
            let takes = SimDuration::from_millis(millis);
            now = now + takes.min(limit);
            policy.settle(now, &mut call.passage(), if takes < limit { Outcome::Ok } else { Outcome::Timeout });
        }
        limit
    }

    #[test]
    fn it_follows_the_calls_within_its_bounds() {
        let near = |limit: SimDuration, millis: f64| (limit.as_millis_f64() / millis - 1.0).abs() < 0.01;
        assert_eq!(limit_after(0, 100, AdaptiveTimeout::default()), SimDuration::from_secs(30));
        assert!(near(limit_after(1, 100, AdaptiveTimeout::default()), 150.0));
        assert_eq!(limit_after(1, 1, AdaptiveTimeout::default()), SimDuration::from_millis(10));
        // Calls that are all cut short still say that the limit is too low: it grows until they fit.
        let tight = AdaptiveTimeout { max: SimDuration::from_secs(1), ..AdaptiveTimeout::default() };
        assert_eq!(limit_after(3, 5_000, tight), SimDuration::from_secs(1));
    }
}
