//! Models a tail-sampling collector, which buffers spans and decides later whether to keep each trace.
//!
//! The collector cannot know when a trace is complete. It waits for `decision_wait` after the first span ends, and
//! decides on due traces once per second. Late spans follow the earlier decision. It holds a fixed number of traces,
//! decided or not, so under load the oldest are dropped before a decision, even if they contain errors.
//!
//! Source: the OpenTelemetry Collector's `tailsamplingprocessor`. Not modelled: multiple collectors, the decision
//! cache, and spans lost in transit.

use std::collections::{BTreeMap, VecDeque};

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::policy::{Decide, Policy};

const SECOND: SimDuration = SimDuration::from_secs(1);

/// Tail sampling: a collector buffers each trace, then decides whether to keep it.
///
/// Limitations: there is one collector. It has no decision cache, and no attribute-based or composite policies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Tail {
    /// Sampling policies. A trace is kept if any policy selects it. Upstream: OpenTelemetry Collector
    /// `tail_sampling.policies`.
    pub policies: Vec<Policy>,
    /// Time that the collector waits for the rest of a trace, in whole seconds. Default: 30s. Upstream: OpenTelemetry
    /// Collector `tail_sampling.decision_wait`.
    #[serde(default = "thirty_seconds")]
    pub decision_wait: SimDuration,
    /// Maximum number of traces held in memory. Default: 50000. Upstream: OpenTelemetry Collector
    /// `tail_sampling.num_traces`.
    #[serde(default = "fifty_thousand")]
    pub num_traces: u32,
}

fn thirty_seconds() -> SimDuration {
    SimDuration::from_secs(30)
}

fn fifty_thousand() -> u32 {
    50_000
}

impl Tail {
    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        if self.policies.is_empty() {
            return Err(SettingsError::at("policies", format_args!("must contain at least one policy")));
        }
        if self.decision_wait < SECOND || !self.decision_wait.as_nanos().is_multiple_of(SECOND.as_nanos()) {
            return Err(SettingsError::at(
                "decision_wait",
                format_args!("must be a whole number of seconds and at least 1s, found {}", self.decision_wait),
            ));
        }
        if self.num_traces == 0 {
            return Err(SettingsError::at("num_traces", format_args!("must be at least 1")));
        }
        let validate = |(index, policy): (usize, &Policy)| {
            policy.validate().map_err(|error| error.under(&format!("policies[{index}]")))
        };
        self.policies.iter().enumerate().try_for_each(validate)
    }
}

/// A summary of the spans of one trace that have been received so far. Each span is one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trace {
    /// The trace ID.
    pub id: u128,
    /// A caller-defined ID of the request that the trace belongs to.
    pub request: u32,
    /// When the first call began.
    pub from: Time,
    /// When the last call ended.
    pub to: Time,
    /// The number of spans received for the trace.
    pub calls: u32,
    /// Whether any call failed.
    pub has_error: bool,
}

impl Trace {
    fn add(&mut self, more: &Trace) {
        (self.from, self.to) = (self.from.min(more.from), self.to.max(more.to));
        self.calls += more.calls;
        self.has_error |= more.has_error;
    }
}

/// Buffers traces until their sampling decision, and keeps them until they are evicted, so that late spans get the same
/// decision.
#[derive(Clone, Debug)]
pub struct Collector {
    policies: Vec<Box<dyn Decide>>,
    wait: SimDuration,
    capacity: usize,
    /// The buffered traces, in order of arrival.
    traces: VecDeque<Held>,
    /// The number of traces evicted so far, which is the sequence number of the first buffered trace.
    evicted: usize,
    /// The number of traces that have been decided or evicted.
    processed: usize,
    /// The sequence number of each buffered trace, by trace ID.
    sequence_numbers: BTreeMap<u128, usize>,
    forgotten: u64,
}

#[derive(Clone, Debug)]
struct Held {
    trace: Trace,
    due: Time,
    is_kept: bool,
}

impl Collector {
    /// Creates an empty collector. The settings must be valid.
    pub fn new(settings: &Tail) -> Collector {
        Collector {
            policies: settings.policies.iter().map(|policy| policy.build()).collect(),
            wait: settings.decision_wait,
            capacity: settings.num_traces as usize,
            traces: VecDeque::new(),
            evicted: 0,
            processed: 0,
            sequence_numbers: BTreeMap::new(),
            forgotten: 0,
        }
    }

    /// Decides the traces that are due by `now`, and returns the next one that is kept. Call it until it returns
    /// `None`.
    pub fn decide(&mut self, now: Time) -> Option<Trace> {
        while let Some(held) = self.traces.get_mut(self.processed - self.evicted).filter(|held| held.due <= now) {
            self.processed += 1;
            for policy in &mut self.policies {
                // Do not short-circuit: a rate limit must see every trace.
                held.is_kept |= policy.wants(held.due, &held.trace);
            }
            if held.is_kept {
                return Some(held.trace);
            }
        }
        None
    }

    /// Receives spans of a trace. Call [`decide`](Self::decide) first for all traces that are due. Returns true if the
    /// trace has already been kept, so that these late spans are kept too.
    pub fn receive(&mut self, now: Time, part: &Trace) -> bool {
        if let Some(&sequence) = self.sequence_numbers.get(&part.id) {
            let held = &mut self.traces[sequence - self.evicted];
            if sequence >= self.processed {
                held.trace.add(part);
            }
            return held.is_kept;
        }
        if self.traces.len() == self.capacity {
            let oldest = self.traces.pop_front().expect("the capacity is at least 1");
            self.sequence_numbers.remove(&oldest.trace.id);
            self.forgotten += u64::from(self.processed == self.evicted);
            self.evicted += 1;
            self.processed = self.processed.max(self.evicted);
        }
        let seconds = now.as_nanos().div_ceil(SECOND.as_nanos());
        let due = Time::ZERO + SECOND * seconds + self.wait;
        self.sequence_numbers.insert(part.id, self.evicted + self.traces.len());
        self.traces.push_back(Held { trace: *part, due, is_kept: false });
        false
    }

    /// The number of traces that were evicted before their sampling decision.
    pub fn forgotten(&self) -> u64 {
        self.forgotten
    }
}

#[cfg(test)]
mod tests {
    use sim_core::{Rate, Ratio};

    use super::super::{AtMost, Errors, Share, Slower};
    use super::*;

    fn at(millis: u64) -> Time {
        Time::ZERO + SimDuration::from_millis(millis)
    }

    fn call(id: u128, from: u64, to: u64, has_error: bool) -> Trace {
        Trace { id, request: 0, from: at(from), to: at(to), calls: 1, has_error }
    }

    fn collector(policies: Vec<Policy>, num_traces: u32) -> Collector {
        Collector::new(&Tail { policies, decision_wait: SimDuration::from_secs(10), num_traces })
    }

    /// Makes the decisions that are due by `millis`, and returns the IDs of the kept traces.
    fn kept(collector: &mut Collector, millis: u64) -> Vec<u128> {
        std::iter::from_fn(|| collector.decide(at(millis))).map(|trace| trace.id).collect()
    }

    #[test]
    fn late_spans_follow_the_earlier_sampling_decision() {
        let mut collector =
            collector(vec![Policy::Errors(Errors {}), Policy::Slower(Slower(SimDuration::from_secs(2)))], 10);
        for (id, from, to, has_error) in [(1, 0, 100, false), (2, 0, 200, false), (3, 0, 300, false), (1, 0, 400, true)]
        {
            assert!(!collector.receive(at(to), &call(id, from, to, has_error)));
        }
        collector.receive(at(2_100), &call(2, 50, 2_100, false));
        assert!(kept(&mut collector, 10_999).is_empty());
        assert_eq!(kept(&mut collector, 11_000), [1, 2]);
        assert!(collector.receive(at(12_000), &call(1, 0, 12_000, false)));
        // An error span that arrives after the decision to drop its trace does not cause the trace to be kept.
        assert!(!collector.receive(at(12_000), &call(3, 0, 12_000, true)));
        assert!(kept(&mut collector, 60_000).is_empty());
    }

    #[test]
    fn full_collector_evicts_the_oldest_traces() {
        let mut collector = collector(vec![Policy::Errors(Errors {})], 3);
        (0..5).for_each(|id| _ = collector.receive(at(100), &call(id, 0, 100, true)));
        // A late span of an evicted trace starts a new trace.
        collector.receive(at(200), &call(0, 0, 200, true));
        assert_eq!((kept(&mut collector, 11_000), collector.forgotten()), (vec![3, 4, 0], 3));
        // Evicting traces that already have a sampling decision must not increase the `forgotten` count.
        (10..13).for_each(|id| _ = collector.receive(at(12_000), &call(id, 0, 12_000, true)));
        assert_eq!((kept(&mut collector, 30_000), collector.forgotten()), (vec![10, 11, 12], 3));
    }

    #[test]
    fn rate_limit_policy_counts_spans_and_probabilistic_policy_keeps_its_percentage() {
        let mut limited = collector(vec![Policy::AtMost(AtMost(Rate::per_second(2.0)))], 1_000);
        (0..6).for_each(|id| _ = limited.receive(at(500), &call(id, 0, 500, false)));
        (6..9).for_each(|id| _ = limited.receive(at(1_500), &call(id, 0, 1_500, false)));
        assert_eq!(kept(&mut limited, 20_000), [0, 1, 2, 3, 6, 7]);
        let mut some = collector(vec![Policy::Share(Share(Ratio::new(0.1)))], 10_000);
        (0..10_000).for_each(|id| _ = some.receive(at(0), &call(id, 0, 0, false)));
        let count = kept(&mut some, 20_000).len();
        assert!((910..=1_090).contains(&count), "{count}");
    }
}
