//! A work queue: who publishes goes on at once, consumers take messages when they are free.
//!
//! A message is a call to a replica of the consuming service, made by the queue, with at most `prefetch` at once to
//! each, in turn. An answer acknowledges it. After any other end it is delivered again, from its old place in the line,
//! so each is delivered at least once; with `max_deliveries: 1` at most once. How a line is kept is the `broker`'s, by the
//! rules of RabbitMQ and SQS. Left out: a broker that can die or be cut off from its consumers, releases that judge a version
//! by the messages it got, groups of messages that keep their order, and who reads the dead letters: they are counted.

mod broker;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, forward_check, metric};
use sim_core::{SimDuration, Time};

pub use self::broker::{Act, Broker, Why};
use super::timer::Timer;
use super::{AccessContext, Admission, BuildContext, ComponentModel, Env, Kind, ProcessEvent, Reading, Settings, Use};
use crate::ids::{ReplicaId, SiteId};
use crate::outcome::Outcome;
use crate::support::refuse::refuse;

/// Messages for consumers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Queue {
    /// The endpoint that consumes them, "service/endpoint".
    pub to: String,
    /// How many messages each consumer has at once: at least as many as it has workers keep them all busy. Default 1.
    #[serde(default = "one")]
    pub prefetch: u32,
    /// How long a message rests after it has failed, before it is delivered again. Default 1 s; RabbitMQ has 0 s.
    #[serde(default = "a_second")]
    pub redelivery_delay: SimDuration,
    /// How long a new message rests before anybody gets it, as SQS's DelaySeconds. Default 0 s.
    #[serde(default)]
    pub delivery_delay: SimDuration,
    /// After how many deliveries in vain a message is given up: SQS's maxReceiveCount, one more than RabbitMQ's delivery-limit.
    /// Default never.
    #[serde(default)]
    pub max_deliveries: Option<u32>,
    /// After how long a message is delivered to somebody else, though its consumer still has it, as SQS does. Default never.
    #[serde(default)]
    pub visibility_timeout: Option<SimDuration>,
    /// The most messages that wait; those with consumers do not count. Default any number.
    #[serde(default)]
    pub max_length: Option<u32>,
    /// What happens when more come. Default `DropHead`: the oldest goes.
    #[serde(default)]
    pub overflow: Overflow,
    /// How long a message is good while it waits. Default for ever.
    #[serde(default)]
    pub message_ttl: Option<SimDuration>,
    /// Messages of requests with a higher `priority` go first, up to this. Default all are alike.
    #[serde(default)]
    pub max_priority: Option<u8>,
    /// Whether one consumer gets everything, and the others wait until it is gone. Default false.
    #[serde(default)]
    pub single_active_consumer: bool,
    /// Where in line a message comes back to. Default `Classic`: to its old place.
    #[serde(default)]
    pub queue_type: QueueType,
}

/// What happens when a queue is full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Overflow {
    /// The oldest message goes.
    #[default]
    DropHead,
    /// Whoever publishes is refused.
    RejectPublish,
}

/// RabbitMQ's kinds of queues, as far as they differ in who gets what.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum QueueType {
    /// What was not done goes back to its old place.
    #[default]
    Classic,
    /// What was not done goes to the back; with `max_deliveries`, or if its consumer is lost, to the front.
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
const GIVEN_UP: u8 = 6;
const EXPIRED: u8 = 7;
const DROPPED: u8 = 8;
const REFUSED: u8 = 9;

const READINGS: &[Reading] = &[
    Reading { name: "published", kind: Kind::Count("messages"), better: Better::Neither },
    Reading { name: "delivered", kind: Kind::Count("messages"), better: Better::Neither },
    // From being published to being done.
    Reading { name: "delay", kind: Kind::Span, better: Better::Lower },
    Reading { name: "waiting", kind: Kind::Level("messages"), better: Better::Lower },
    // With a consumer, or resting after a failure.
    Reading { name: "unacknowledged", kind: Kind::Level("messages"), better: Better::Lower },
    Reading { name: "redelivered", kind: Kind::Count("messages"), better: Better::Lower },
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
        refuse!(self.prefetch == 0, "prefetch", "a consumer that has no message at once never gets one");
        refuse!(
            self.redelivery_delay == SimDuration::ZERO && self.max_deliveries.is_none(),
            "redelivery_delay",
            "a message that always fails would be tried for ever at one instant; limit its `max_deliveries`"
        );
        refuse!(self.max_deliveries == Some(0), "max_deliveries", "no message would ever be delivered");
        refuse!(
            self.visibility_timeout == Some(SimDuration::ZERO),
            "visibility_timeout",
            "each message would be delivered for ever at one instant"
        );
        refuse!(self.max_length == Some(0), "max_length", "no message could wait");
        refuse!(
            self.max_length.is_none() && self.overflow == Overflow::RejectPublish,
            "overflow",
            "without a `max_length` the queue is never full"
        );
        refuse!(
            self.message_ttl == Some(SimDuration::ZERO),
            "message_ttl",
            "a message that is good for no time is never delivered"
        );
        refuse!(self.max_priority == Some(0), "max_priority", "all would be alike, as they are without it");
        refuse!(
            self.queue_type == QueueType::Quorum && self.max_priority.is_some(),
            "max_priority",
            "a quorum queue knows no priorities"
        );
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let prefetch = self.prefetch.saturating_mul(4);
        vec![CandidateChange::new("prefetch", prefetch, format!("{prefetch} messages a consumer"))]
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("publish")] }
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        vec![("to", &self.to)]
    }

    /// What cannot happen is not counted.
    fn readings(&self) -> &'static [Reading] {
        if self.gives_up() { READINGS } else { &READINGS[..=usize::from(REDELIVERED)] }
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

    /// Consumers keep what they have.
    fn flush(&mut self, env: &mut Env<'_, '_>) {
        self.broker.flush();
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
