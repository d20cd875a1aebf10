//! The publisher's side of a queue or stream: how long it waits for the broker, and the buffer in which it keeps the
//! messages that it could not send.
//!
//! Source: the Kafka 4.0 producer (`max.block.ms`, `buffer.memory`, `delivery.timeout.ms`).
//!
//! Not modelled: the memory that the buffer uses, batching, and flushing the buffer during a graceful shutdown.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::ReplicaId;
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use crate::component::timer::Timer;
use crate::component::{AccessContext, Admission, Env, Kind, Reading};

/// Behaviour of publishers while the broker is slow or unreachable. By default, a request waits until the broker
/// confirms its message.
///
/// Limitations: a buffer uses no memory, and is not flushed at shutdown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Publisher {
    /// Maximum time that a request waits for the broker. Then it fails, or leaves its message in the `buffer`.
    /// With 0s and a `buffer`, it does not wait. Default: about 15min, or 2min for a stream with a `host`.
    /// Upstream: the timeout of RabbitMQ's `waitForConfirms`.
    pub timeout: Option<SimDuration>,
    /// Number of messages that each replica keeps in memory after the `timeout`, to send them in the background. They
    /// are lost if the process exits. With a `host`, every message takes a place until it is acknowledged. Default: 0.
    /// Upstream: Kafka `buffer.memory`, in messages.
    pub buffer: u32,
    /// Time after which a buffered message is discarded. Default: 2min. Upstream: Kafka `delivery.timeout.ms`.
    pub buffer_ttl: SimDuration,
    /// How long a request waits for room in a full `buffer` before it fails. Requires a `host`. Default: 0s, as in
    /// librdkafka. Kafka's Java producer waits for 1min. Upstream: Kafka `max.block.ms`.
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = "0s"))]
    pub max_block: SimDuration,
    /// For a client that connects anew for each record, as a PHP script does: how long it waits for a silent broker of
    /// its bootstrap list before it tries the next. Requires a `host`. Default: none, so clients stay connected.
    /// Upstream: Kafka `socket.connection.setup.timeout.ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap_timeout: Option<SimDuration>,
}

fn is_zero(duration: &SimDuration) -> bool {
    *duration == SimDuration::ZERO
}

impl Default for Publisher {
    fn default() -> Publisher {
        Publisher {
            timeout: None,
            buffer: 0,
            buffer_ttl: SimDuration::from_secs(120),
            max_block: SimDuration::ZERO,
            bootstrap_timeout: None,
        }
    }
}

/// The metric for the messages in the publishers' buffers.
pub(in crate::component) const BUFFERED: Reading =
    Reading { name: "buffered", kind: Kind::Level("messages"), better: Better::Lower };
/// The metric for the buffered messages that never reached the broker.
pub(in crate::component) const UNSENT: Reading =
    Reading { name: "unsent", kind: Kind::Count("messages"), better: Better::Lower };

impl Publisher {
    /// Returns whether all fields have their defaults.
    pub fn is_default(&self) -> bool {
        *self == Publisher::default()
    }

    pub(in crate::component) fn validate(&self, is_hosted: bool) -> Result<(), SettingsError> {
        refuse!(
            self.timeout == Some(SimDuration::ZERO) && self.buffer == 0,
            "publisher.timeout",
            "must be greater than 0s unless there is a `buffer`"
        );
        refuse!(
            self.max_block > SimDuration::ZERO && (self.buffer == 0 || !is_hosted),
            "publisher.max_block",
            "requires a `buffer` and a `host`"
        );
        if let Some(timeout) = self.bootstrap_timeout {
            refuse!(!is_hosted, "publisher.bootstrap_timeout", "requires a `host`");
            refuse!(timeout < SimDuration::from_millis(1), "publisher.bootstrap_timeout", "must be at least 1ms");
        }
        refuse!(
            self.buffer > 0 && self.timeout.is_none(),
            "publisher.buffer",
            "requires a `timeout`, after which a message is buffered"
        );
        refuse!(self.buffer_ttl == SimDuration::ZERO, "publisher.buffer_ttl", "must be greater than 0s");
        refuse!(
            self.buffer == 0 && self.buffer_ttl != Publisher::default().buffer_ttl,
            "publisher.buffer_ttl",
            "requires a `buffer`"
        );
        Ok(())
    }

    /// Returns the changes to these settings that `gameday advise` may try. They stop requests from waiting during a
    /// broker outage, by failing fast or by buffering.
    pub(in crate::component) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let buffer = self.buffer.saturating_mul(4).max(10_000);
        let ttl = SimDuration::from_nanos(self.buffer_ttl.as_nanos().saturating_mul(4));
        let timeout = self.timeout.unwrap_or(SimDuration::MAX).min(SimDuration::from_millis(10));
        let value = format!(r#"(timeout: "{timeout}", buffer: {buffer}, buffer_ttl: "{ttl}")"#);
        let mut changes =
            vec![CandidateChange::new("publisher", value, format!("a buffer of {buffer} messages in each publisher"))];
        if self.timeout.is_none() {
            changes.push(CandidateChange::new("publisher", r#"(timeout: "500ms")"#, "a publish timeout of 500ms"));
        }
        changes
    }
}

/// The in-memory buffers in which publishers keep the messages that they could not send to the broker.
#[derive(Clone)]
pub(in crate::component) struct Outbox {
    settings: Publisher,
    /// The index of [`BUFFERED`] in the component's readings. [`UNSENT`] follows it.
    reading: u8,
    /// The buffered messages. They are ordered by the time at which they reach the broker or expire, and then by order
    /// of publication.
    messages: BTreeMap<(Time, u64), Buffered>,
    /// The messages that cannot currently reach the broker, identified by their keys in `messages`. They expire unless
    /// a retry succeeds.
    blocked: BTreeSet<(Time, u64)>,
    counts: BTreeMap<ReplicaId, u32>,
    serial: u64,
    timer: Timer,
}

#[derive(Clone, Copy)]
struct Buffered {
    user: AccessContext,
    since: Time,
}

impl Outbox {
    /// The ID of the outbox's timer. When this timer fires, the component must call [`Outbox::take_arrived`].
    pub(in crate::component) const WAKE: u64 = u64::MAX - 1;

    pub(in crate::component) fn new(settings: &Publisher, reading: u8) -> Outbox {
        let (messages, blocked, counts, timer) = Default::default();
        Outbox { settings: settings.clone(), reading, messages, blocked, counts, serial: 0, timer }
    }

    /// The number of messages in all buffers.
    pub(in crate::component) fn buffered(&self) -> u64 {
        self.messages.len() as u64
    }

    /// Buffers a message whose publication failed with `outcome`, unless the broker rejected it or the buffer is full.
    pub(in crate::component) fn hold(
        &mut self,
        env: &mut Env<'_, '_>,
        user: &AccessContext,
        outcome: Outcome,
    ) -> Admission {
        let count = self.counts.entry(user.replica).or_default();
        if outcome == Outcome::Error || *count >= self.settings.buffer {
            return Admission::Fail(outcome);
        }
        *count += 1;
        self.serial += 1;
        self.send(env, self.serial, Buffered { user: *user, since: published_at(env) });
        self.update(env);
        Admission::PassOver
    }

    /// Sends the blocked messages again. Called after the network has changed.
    pub(in crate::component) fn retry(&mut self, env: &mut Env<'_, '_>) {
        if self.blocked.is_empty() {
            return;
        }
        for key in std::mem::take(&mut self.blocked) {
            let message = self.messages.remove(&key).expect("a blocked message is buffered");
            self.send(env, key.1, message);
        }
        self.update(env);
    }

    /// Discards the expired messages, and returns the messages that have reached the broker, each with its time of
    /// publication.
    pub(in crate::component) fn take_arrived(&mut self, env: &mut Env<'_, '_>) -> Vec<(AccessContext, Time)> {
        self.timer.mark_fired();
        let mut arrived = Vec::new();
        while let Some(entry) = self.messages.first_entry().filter(|entry| entry.key().0 <= env.now) {
            let (key, message) = entry.remove_entry();
            if self.blocked.remove(&key) {
                self.count_unsent(env, 1);
            } else if env.is_reachable(message.user.replica) {
                arrived.push((message.user, message.since));
            } else {
                self.block(env.now, key.1, message);
                continue;
            }
            *self.counts.get_mut(&message.user.replica).expect("each message is counted") -= 1;
        }
        self.update(env);
        arrived
    }

    /// Discards the messages of a replica whose process has exited.
    pub(in crate::component) fn lose(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let Some(count) = self.counts.remove(&replica).filter(|count| *count > 0) else { return };
        self.messages.retain(|_, message| message.user.replica != replica);
        self.blocked.retain(|key| self.messages.contains_key(key));
        self.count_unsent(env, count);
        self.update(env);
    }

    /// Adds `count` to the metric of unsent messages: those that were lost from a buffer after their requests had
    /// succeeded.
    pub(in crate::component) fn count_unsent(&self, env: &mut Env<'_, '_>, count: u32) {
        env.emit(self.reading + 1, u64::from(count));
    }

    /// The times at which the buffered messages were published.
    pub(in crate::component) fn published(&self) -> impl Iterator<Item = Time> {
        self.messages.values().map(|message| message.since)
    }

    fn send(&mut self, env: &mut Env<'_, '_>, serial: u64, message: Buffered) {
        let expires = message.since + self.settings.buffer_ttl;
        let time = if env.is_reachable(message.user.replica) { env.round_trip(&message.user) } else { None };
        match time.map(|time| env.now + time).filter(|arrives| *arrives <= expires) {
            Some(arrives) => _ = self.messages.insert((arrives, serial), message),
            None => self.block(env.now, serial, message),
        }
    }

    fn block(&mut self, now: Time, serial: u64, message: Buffered) {
        let key = ((message.since + self.settings.buffer_ttl).max(now), serial);
        self.messages.insert(key, message);
        self.blocked.insert(key);
    }

    fn update(&mut self, env: &mut Env<'_, '_>) {
        self.timer.set(env, self.messages.first_key_value().map(|((at, _), _)| *at), Outbox::WAKE);
        env.emit(self.reading, self.messages.len() as u64);
    }
}

/// Returns when the publisher sent the message that is being handled: the current time minus the time in transit.
pub(in crate::component) fn published_at(env: &Env<'_, '_>) -> Time {
    Time::from_nanos(env.now.as_nanos() - env.time_in_transit().as_nanos())
}
