//! Bulkhead: limits concurrent calls, so that one slow dependency cannot occupy all of a caller's workers.
//!
//! Calls over the limit queue or are rejected. The queue is ordered by priority. When it is full, the newest call of
//! the lowest priority is rejected.
//!
//! Sources: resilience4j's `Bulkhead`, whose queue is unbounded and limited only by `wait`; Polly's
//! `maxQueuingActions`; Envoy's `conn_pool_base.cc` for `connect_time`.
//!
//! Not modelled: connections that close. Also, a call that waits for a new connection does not switch to one that
//! becomes free earlier.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::{Admit, CallContext, Effect, Policy, Report, Settings, Settle, Wake};
use crate::ids::CallId;
use crate::metric_spec::{Kind, Reading};
use crate::outcome::Outcome;
use crate::support::validation::refuse;

/// Bulkhead: limits concurrent calls, and queues or rejects the rest.
///
/// Limitations: with `connect_time`, connections never close, and a call waits for its own new connection even if
/// another is freed first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Bulkhead {
    /// Maximum number of concurrent calls. Default: 25. Upstream: resilience4j `maxConcurrentCalls`.
    pub at_once: u32,
    /// Maximum number of queued calls. Default: 0. Upstream: Polly `maxQueuingActions`.
    pub queue: u32,
    /// Maximum time in the queue. Default: no limit. Upstream: resilience4j `maxWaitDuration`.
    pub wait: Option<SimDuration>,
    /// Time to open a connection. If set, each concurrent call needs a connection, which is opened on demand and then
    /// reused. A call counts towards `queue` while its connection opens, so a `queue` of 0 rejects every call. This
    /// models Envoy 1.40 with HTTP/1.1, where `at_once` is `max_connections` and `queue` is `max_pending_requests`.
    /// Default: no connections are needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect_time: Option<SimDuration>,
    /// Whether each request key (see the workload's `keys`) has its own limit. Calls over a key's limit are rejected,
    /// so `queue` must be 0. Default: false. Upstream: nginx `limit_conn`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub per_key: bool,
}

impl Default for Bulkhead {
    fn default() -> Bulkhead {
        Bulkhead { at_once: 25, queue: 0, wait: None, connect_time: None, per_key: false }
    }
}

impl Settings for Bulkhead {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.at_once == 0, "at_once", "must be at least 1");
        refuse!(
            self.wait == Some(SimDuration::ZERO),
            "wait",
            "must be longer than 0s; to reject calls immediately, remove it and set `queue` to 0"
        );
        refuse!(self.wait.is_some() && self.queue == 0, "wait", "requires a `queue` of at least 1");
        refuse!(self.connect_time == Some(SimDuration::ZERO), "connect_time", "must be longer than 0s");
        refuse!(
            self.per_key && (self.queue > 0 || self.connect_time.is_some()),
            "per_key",
            "cannot be combined with `queue` or `connect_time`"
        );
        Ok(())
    }

    fn limits_concurrency(&self) -> bool {
        true
    }

    fn needs_keys(&self) -> bool {
        self.per_key
    }

    fn is_per_caller(&self) -> bool {
        true
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "refused", kind: Kind::Count("calls"), better: Better::Lower },
            Reading { name: "inside", kind: Kind::Level("calls"), better: Better::Neither },
            Reading { name: "waiting", kind: Kind::Level("calls"), better: Better::Lower },
        ]
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let half = (self.at_once / 2).max(1);
        vec![CandidateChange::new("at_once", half, format!("limit concurrency to {half}"))]
    }

    fn build(&self) -> Box<dyn Policy> {
        if self.per_key {
            return Box::new(PerKey { at_once: self.at_once as usize, keys: Vec::new(), refused: 0 });
        }
        Box::new(BulkheadPolicy {
            settings: *self,
            open: if self.connect_time.is_some() { 0 } else { self.at_once },
            connecting: Vec::new(),
            taken: 0,
            arrivals: 0,
            refused: 0,
            queue: BTreeMap::new(),
            displaced: Vec::new(),
        })
    }
}

/// A concurrency limit for each request key.
#[derive(Clone, Debug)]
struct PerKey {
    at_once: usize,
    /// The key of each call in flight, sorted.
    keys: Vec<u64>,
    refused: u64,
}

impl Policy for PerKey {
    fn admit(&mut self, _now: Time, call: &mut CallContext<'_>) -> Admit {
        let end = self.keys.partition_point(|key| *key <= call.key);
        if end.checked_sub(self.at_once).is_some_and(|first| self.keys[first] == call.key) {
            self.refused += 1;
            return Admit::Reject(Outcome::Throttled);
        }
        self.keys.insert(end, call.key);
        Admit::Pass
    }

    fn settle(&mut self, _now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        if let Ok(index) = self.keys.binary_search(&call.key) {
            self.keys.remove(index);
        }
        Settle::Deliver(outcome)
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.refused, 0], levels: [self.keys.len() as u64, 0] })
    }
}

/// A queued call's sort key: highest priority first, then arrival order. Each call keeps its arrival number in its
/// per-call state (`memo`).
type QueuePosition = (std::cmp::Reverse<u8>, u64);

/// A running bulkhead: its concurrency slots and its queue.
#[derive(Clone, Debug)]
struct BulkheadPolicy {
    settings: Bulkhead,
    /// The number of connections that are open or opening. Without `connect_time`, it equals the concurrency limit.
    open: u32,
    /// The calls that wait for a new connection, each with the time at which its connection is ready.
    connecting: Vec<(CallId, Time)>,
    taken: u32,
    arrivals: u64,
    refused: u64,
    queue: BTreeMap<QueuePosition, CallId>,
    /// The calls that higher-priority calls pushed out of the full queue. They hold no concurrency slot, so no slot is
    /// freed when they end.
    displaced: Vec<CallId>,
}

impl Policy for BulkheadPolicy {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        if self.taken < self.open {
            self.taken += 1;
            return Admit::Pass;
        }
        self.connecting.retain(|(_, ready)| *ready > now);
        let is_full = self.queue.len() + self.connecting.len() >= self.settings.queue as usize;
        if let Some(connect_time) = self.settings.connect_time.filter(|_| !is_full && self.open < self.settings.at_once)
        {
            self.open += 1;
            self.taken += 1;
            self.connecting.push((call.id, now + connect_time));
            return Admit::PassAfter(connect_time);
        }
        self.arrivals += 1;
        let position = (std::cmp::Reverse(call.priority), self.arrivals);
        if is_full {
            let last = self.queue.last_key_value().map(|(last, waiting)| (*last, *waiting));
            let Some((last, displaced)) = last.filter(|(last, _)| position < *last) else {
                self.refused += 1;
                return Admit::Reject(Outcome::Throttled);
            };
            self.refused += 1;
            self.queue.remove(&last);
            self.displaced.push(displaced);
            call.effects.push(Effect::Frees(displaced, Some(Outcome::Throttled)));
        }
        self.queue.insert(position, call.id);
        call.memo.span = SimDuration::from_nanos(self.arrivals);
        Admit::Hold(self.settings.wait)
    }

    fn settle(&mut self, _now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        self.connecting.retain(|(id, _)| *id != call.id);
        if let Some(index) = self.displaced.iter().position(|id| *id == call.id) {
            self.displaced.swap_remove(index);
        } else if self.queue.remove(&(std::cmp::Reverse(call.priority), call.memo.span.as_nanos())).is_none() {
            match self.queue.pop_first() {
                // Hand the slot directly to the next queued call.
                Some((_, next)) => call.effects.push(Effect::Frees(next, None)),
                None => self.taken -= 1,
            }
        }
        Settle::Deliver(outcome)
    }

    fn wake(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Wake {
        self.refused += 1;
        Wake::End(Outcome::Throttled)
    }

    fn report(&self) -> Option<Report> {
        Some(Report { counts: [self.refused, 0], levels: [self.taken.into(), self.queue.len() as u64] })
    }
}
