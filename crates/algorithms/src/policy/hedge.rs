//! Hedged requests: sends a second attempt when the first is slow, and uses the first successful response.
//!
//! Hedging cuts tail latency for a few percent of extra load (Dean and Barroso, "The Tail at Scale", 2013). The delay
//! is fixed or is an observed latency percentile. Hedging does not bias that percentile, because a hedged call still
//! takes longer than the delay. As in gRPC, a failure sends the next attempt immediately, and losing attempts are
//! cancelled if they have not reached a worker.
//!
//! Not modelled: cancelling work that has started, and gRPC's throttling of hedges. Hedging can therefore overload a
//! service that is near capacity.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::stats::Histogram;
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::{Admit, CallContext, Policy, Report, Settings, Settle, To, Wake, check_limit};
use crate::metric_spec::{Kind, Reading};
use crate::outcome::Outcome;
use crate::support::validation::refuse;

/// Hedged requests: sends further attempts of a slow call, and uses the first successful response.
///
/// Limitations: an attempt that has started is not cancelled, and gRPC's throttling is not modelled, so hedging can
/// overload a service that is near its capacity. All kinds of failure are treated alike.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Hedge {
    /// Delay before each further attempt. Default: the observed latency percentile given by `share`. Upstream: gRPC
    /// `hedgingPolicy.hedgingDelay`.
    pub after: Option<SimDuration>,
    /// Latency percentile used as the delay if `after` is omitted, recomputed every 1,000 calls. Default: 95%.
    pub share: Ratio,
    /// Maximum number of attempts, including the first. Default: 2. Upstream: gRPC `hedgingPolicy.maxAttempts`.
    pub attempts: u16,
    /// Whether further attempts avoid replicas that already have the call. Default: true.
    pub elsewhere: bool,
}

impl Default for Hedge {
    fn default() -> Hedge {
        Hedge { after: None, share: Ratio::new(0.95), attempts: 2, elsewhere: true }
    }
}

/// A generous upper limit on `attempts`, to catch typing errors.
const ATTEMPTS_MAX: u16 = 100;
/// The number of calls from which each latency percentile is estimated.
const SAMPLE_SIZE: u64 = 1_000;

impl Settings for Hedge {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            !(2..=ATTEMPTS_MAX).contains(&self.attempts),
            "attempts",
            "must be from 2 to {ATTEMPTS_MAX}, including the first attempt"
        );
        refuse!(
            self.share == Ratio::ZERO || self.share >= Ratio::ONE,
            "share",
            "must be greater than 0% and less than 100%, found {}",
            self.share
        );
        self.after.map_or(Ok(()), check_limit)
    }

    fn attempts_max(&self) -> u32 {
        self.attempts.into()
    }

    fn readings(&self) -> &'static [Reading] {
        &[Reading { name: "hedges", kind: Kind::Count("calls"), better: Better::Neither }]
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(Hedging { settings: *self, after: self.after, hedges: 0, latencies: Histogram::default() })
    }
}

#[derive(Clone)]
struct Hedging {
    settings: Hedge,
    /// The hedging delay. If it is not configured, it is `None` until the first estimate.
    after: Option<SimDuration>,
    hedges: u64,
    latencies: Histogram,
}

/// The number of attempts made for a call, and how many of them are in flight.
#[derive(Clone, Copy)]
struct Attempts {
    made: u16,
    in_flight: u16,
}

impl Attempts {
    fn from_call(call: &CallContext<'_>) -> Attempts {
        Attempts { made: (call.memo.count >> 16) as u16, in_flight: call.memo.count as u16 }
    }

    fn store(self, call: &mut CallContext<'_>) {
        call.memo.count = u32::from(self.made) << 16 | u32::from(self.in_flight);
    }
}

impl Policy for Hedging {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        Attempts { made: 1, in_flight: 1 }.store(call);
        call.memo.span = now.since(Time::ZERO);
        self.after.map_or(Admit::Pass, Admit::PassThenWake)
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        let Attempts { made, in_flight } = Attempts::from_call(call);
        if outcome.is_failure() && made < self.settings.attempts {
            Attempts { made: made + 1, in_flight }.store(call);
            self.hedges += 1;
            let to = if self.settings.elsewhere { To::Another } else { To::Any };
            return Settle::Retry { after: SimDuration::ZERO, to, is_told: false };
        }
        if outcome.is_failure() && in_flight > 1 {
            Attempts { made, in_flight: in_flight - 1 }.store(call);
            return Settle::Wait;
        }
        if self.settings.after.is_none() && !outcome.is_failure() {
            self.latencies.record(now.since(Time::ZERO + call.memo.span).as_nanos());
            if self.latencies.count() >= SAMPLE_SIZE {
                self.after =
                    Some(SimDuration::from_nanos(self.latencies.quantile(self.settings.share.fraction()).max(1)));
                self.latencies.clear();
            }
        }
        Settle::Deliver(outcome)
    }

    fn wake(&mut self, _now: Time, call: &mut CallContext<'_>) -> Wake {
        let Attempts { made, in_flight } = Attempts::from_call(call);
        if made >= self.settings.attempts {
            return Wake::Stay;
        }
        Attempts { made: made + 1, in_flight: in_flight + 1 }.store(call);
        self.hedges += 1;
        let then = self.after.filter(|_| made + 1 < self.settings.attempts);
        Wake::Fork { then, elsewhere: self.settings.elsewhere }
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.hedges, 0], levels: [0; 2] })
    }
}
