//! The message queue component: publishers continue immediately, and consumers process messages as they have capacity.
//!
//! The queue delivers a message by calling a replica of the consuming service, in round-robin order and with at most
//! `prefetch` calls in flight per replica. A successful response acknowledges the message. Any other outcome requeues
//! it, so delivery is at least once, or at most once with `max_deliveries: 1`. The `broker` module follows RabbitMQ and
//! SQS.
//!
//! Not modelled: broker failures, partitions between the broker and its consumers, rollout analysis based on the
//! messages that a version consumed, ordered message groups, and consumers of dead letters (they are only counted).

mod broker;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::harm::Harm;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, forward_check, metric};
use sim_core::{SimDuration, Time};

pub use self::broker::{Act, Broker, Why};
use super::timer::Timer;
use super::{
    AccessContext, Admission, BuildContext, ComponentModel, Env, HarmSignal, Kind, ProcessEvent, Reading, Settings, Use,
};
use crate::ids::{ReplicaId, SiteId};
use crate::outcome::Outcome;
use crate::support::refuse::refuse;

/// A message queue, modelled on RabbitMQ and SQS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Queue {
    /// Endpoint that consumes the messages, as "service/endpoint".
    pub to: String,
    /// Maximum number of unacknowledged messages per consumer. To keep all of a consumer's workers busy, set it to at
    /// least their number. Default: 1. Upstream: RabbitMQ `prefetch_count`.
    #[serde(default = "one")]
    pub prefetch: u32,
    /// Delay before a failed message is redelivered. RabbitMQ uses 0s. Default: 1s.
    #[serde(default = "a_second")]
    pub redelivery_delay: SimDuration,
    /// Delay before a new message can be delivered. Default: 0s. Upstream: SQS `DelaySeconds`.
    #[serde(default)]
    pub delivery_delay: SimDuration,
    /// Number of failed deliveries after which a message is dead-lettered; equal to RabbitMQ's `delivery-limit` plus 1.
    /// Default: unlimited. Upstream: SQS `maxReceiveCount`.
    #[serde(default)]
    pub max_deliveries: Option<u32>,
    /// Time after which an unacknowledged message is redelivered, even if its consumer is still processing it. Default:
    /// never. Upstream: SQS `VisibilityTimeout`.
    #[serde(default)]
    pub visibility_timeout: Option<SimDuration>,
    /// Maximum number of ready messages, excluding those held by consumers. Default: unlimited.
    /// Upstream: RabbitMQ `x-max-length`.
    #[serde(default)]
    pub max_length: Option<u32>,
    /// Behaviour when the queue is at `max_length`. Default: `DropHead` (drop the oldest message).
    /// Upstream: RabbitMQ `x-overflow`.
    #[serde(default)]
    pub overflow: Overflow,
    /// Time to live (TTL) of a waiting message. Default: messages never expire. Upstream: RabbitMQ `x-message-ttl`.
    #[serde(default)]
    pub message_ttl: Option<SimDuration>,
    /// Enables priorities up to this value: messages from requests with a higher `priority` are delivered first.
    /// Default: no priorities. Upstream: RabbitMQ `x-max-priority`.
    #[serde(default)]
    pub max_priority: Option<u8>,
    /// Whether one consumer receives all messages while the others stand by. Default: false.
    /// Upstream: RabbitMQ `x-single-active-consumer`.
    #[serde(default)]
    pub single_active_consumer: bool,
    /// Queue type, which determines where a failed message is requeued. Default: `Classic` (at its original position).
    /// Upstream: RabbitMQ `x-queue-type`.
    #[serde(default)]
    pub queue_type: QueueType,
}

/// Overflow behaviour of a queue that has reached its maximum length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Overflow {
    /// Drops the oldest message.
    #[default]
    DropHead,
    /// Rejects the new message, so the publishing request fails.
    RejectPublish,
}

/// RabbitMQ queue type. Only the differences in delivery order are modelled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum QueueType {
    /// Classic queue: a failed message returns to its original position.
    #[default]
    Classic,
    /// Quorum queue: a failed message goes to the back, or to the front if `max_deliveries` is set or its consumer was
    /// lost.
    Quorum,
}

fn one() -> u32 {
    1
}

fn a_second() -> SimDuration {
    SimDuration::from_secs(1)
}

const PUBLISHED: u8 = 0;
const DELIVERED: u8 = 1;
const DELAY: u8 = 2;
const WAITING: u8 = 3;
const UNACKNOWLEDGED: u8 = 4;
const REDELIVERED: u8 = 5;
const FLUSHED: u8 = 6;
const GIVEN_UP: u8 = 7;
const EXPIRED: u8 = 8;
const DROPPED: u8 = 9;
const REFUSED: u8 = 10;

const READINGS: &[Reading] = &[
    Reading { name: "published", kind: Kind::Count("messages"), better: Better::Neither },
    Reading { name: "delivered", kind: Kind::Count("messages"), better: Better::Neither },
    // From being published to being done.
    Reading { name: "delay", kind: Kind::Span, better: Better::Lower },
    Reading { name: "waiting", kind: Kind::Level("messages"), better: Better::Lower },
    // With a consumer, or resting after a failure.
    Reading { name: "unacknowledged", kind: Kind::Level("messages"), better: Better::Lower },
    Reading { name: "redelivered", kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: "flushed", kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: metric::DEAD_LETTERS, kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: "expired", kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: metric::DROPPED, kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: "refused", kind: Kind::Count("messages"), better: Better::Lower },
];

impl Queue {
    /// Whether a message can end without being done.
    fn gives_up(&self) -> bool {
        self.max_deliveries.is_some() || self.max_length.is_some() || self.message_ttl.is_some()
    }
}

impl Settings for Queue {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.prefetch == 0, "prefetch", "must be at least 1");
        refuse!(
            self.redelivery_delay == SimDuration::ZERO && self.max_deliveries.is_none(),
            "redelivery_delay",
            "must be greater than 0s unless `max_deliveries` is set, or a failing message would loop forever"
        );
        refuse!(self.max_deliveries == Some(0), "max_deliveries", "must be at least 1");
        refuse!(self.visibility_timeout == Some(SimDuration::ZERO), "visibility_timeout", "must be greater than 0s");
        refuse!(self.max_length == Some(0), "max_length", "must be at least 1");
        refuse!(
            self.max_length.is_none() && self.overflow == Overflow::RejectPublish,
            "overflow",
            "`RejectPublish` requires `max_length`"
        );
        refuse!(self.message_ttl == Some(SimDuration::ZERO), "message_ttl", "must be greater than 0s");
        refuse!(self.max_priority == Some(0), "max_priority", "must be at least 1; omit it to disable priorities");
        refuse!(
            self.queue_type == QueueType::Quorum && self.max_priority.is_some(),
            "max_priority",
            "is not supported with `queue_type: Quorum`"
        );
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let prefetch = self.prefetch.saturating_mul(4);
        vec![CandidateChange::new("prefetch", prefetch, format!("a prefetch count of {prefetch}"))]
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("publish")] }
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        vec![("to", &self.to)]
    }

    /// Omits the counters of events that the settings rule out.
    fn readings(&self) -> &'static [Reading] {
        if self.gives_up() { READINGS } else { &READINGS[..=usize::from(FLUSHED)] }
    }

    fn harms(&self) -> Vec<HarmSignal> {
        vec![
            HarmSignal::backlog(&["waiting", "unacknowledged"], &["published"], "delay"),
            HarmSignal::every(Harm::DeadLetters, &[metric::DEAD_LETTERS, "expired", metric::DROPPED, "flushed"]),
            HarmSignal::rate(Harm::Redelivery, &["redelivered"], &["delivered"]),
        ]
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn has_backlog(&self) -> bool {
        true
    }

    fn build(&self, surroundings: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Messages {
            prefetch: self.prefetch,
            site: surroundings.sites[0],
            broker: Broker::new(self),
            messages: BTreeMap::new(),
            consumers: BTreeMap::new(),
            listening: BTreeMap::new(),
            programs: 0,
            timer: Timer::default(),
        })
    }
}

#[derive(Clone)]
struct Messages {
    prefetch: u32,
    site: SiteId,
    broker: Broker,
    /// Who has published those that are not done, and when.
    messages: BTreeMap<u32, (AccessContext, Time)>,
    /// The replicas whose programs listen, by the number of the program.
    consumers: BTreeMap<u32, ReplicaId>,
    /// The same the other way round.
    listening: BTreeMap<ReplicaId, u32>,
    /// How many programs have listened.
    programs: u32,
    /// When the broker looks at the clock.
    timer: Timer,
}

impl Messages {
    /// Carries out what the broker wants.
    fn act(&mut self, env: &mut Env<'_, '_>) {
        while let Some(act) = self.broker.next_act() {
            match act {
                Act::Deliver { tag, message, consumer, deliveries } => {
                    let (by, _) = self.messages[&message];
                    let seed = by.seed.branch(u64::from(deliveries));
                    env.call(self.site, self.consumers[&consumer], tag, &AccessContext { seed, ..by });
                    env.emit(DELIVERED, 1);
                    if deliveries > 1 {
                        env.emit(REDELIVERED, 1);
                    }
                }
                Act::GiveUp { message, why } => {
                    self.messages.remove(&message);
                    let reading = match why {
                        Why::Deliveries | Why::Rejected => GIVEN_UP,
                        Why::Expired => EXPIRED,
                        Why::Overflow => DROPPED,
                    };
                    env.emit(reading, 1);
                }
            }
        }
        self.timer.set(env, self.broker.next(), 0);
        env.emit(WAITING, self.broker.waiting() as u64);
        env.emit(UNACKNOWLEDGED, (self.broker.len() - self.broker.waiting()) as u64);
    }
}

impl ComponentModel for Messages {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let message = self.broker.publish(env.now, user.customer.priority, None);
        if let Some(message) = message {
            self.messages.insert(message, (*user, env.now));
        }
        env.emit(if message.is_some() { PUBLISHED } else { REFUSED }, 1);
        self.act(env);
        if message.is_some() { Admission::PassOver } else { Admission::Fail(Outcome::QueueFull) }
    }

    fn answered(&mut self, env: &mut Env<'_, '_>, tag: u32, outcome: Outcome) {
        if outcome.is_ok() {
            let message = self.broker.done(env.now, tag);
            // Whoever is second has done what was done already.
            if let Some((_, since)) = self.messages.remove(&message) {
                env.emit(DELAY, env.now.since(since).as_nanos());
            }
        } else {
            self.broker.fail(env.now, tag, matches!(outcome, Outcome::Reset | Outcome::Refused | Outcome::Lost));
        }
        self.act(env);
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, _: u64) {
        self.timer.has_rung();
        self.broker.pass(env.now);
        self.act(env);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, program: ProcessEvent) {
        if program != ProcessEvent::Listens {
            if let Some(consumer) = self.listening.remove(&replica) {
                self.consumers.remove(&consumer);
                self.broker.leave(consumer);
            }
        } else if env.is_behind(replica, self.site) {
            self.programs += 1;
            self.consumers.insert(self.programs, replica);
            self.listening.insert(replica, self.programs);
            self.broker.listen(env.now, self.programs, self.prefetch, 0);
            self.act(env);
        }
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        self.messages.values().map(|(_, since)| (DELAY, now.since(*since))).collect()
    }

    fn backlog(&self) -> u64 {
        self.broker.len() as u64
    }

    /// Messages that consumers hold survive.
    fn flush(&mut self, env: &mut Env<'_, '_>) {
        let before = self.broker.len();
        self.broker.flush();
        env.emit(FLUSHED, (before - self.broker.len()) as u64);
        self.messages.retain(|message, _| self.broker.has(*message));
        self.act(env);
    }

    fn check(&self) {
        let is_there = self.messages.keys().all(|message| self.broker.has(*message));
        assert!(
            is_there && self.messages.len() == self.broker.len(),
            "what the broker has was published and is not done"
        );
    }
}
