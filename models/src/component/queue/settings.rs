//! The settings and metrics of a queue.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, SettingsError, SimDuration, metric};

use super::publisher::{self, Publisher};
use super::runtime::Messages;
use crate::component::hosting::settings as hosting;
use crate::component::properties::{MessageBroker, Properties, Relief};
use crate::component::{BuildContext, ComponentModel, HarmSignal, Kind, Location, Reading, Settings, Use};

/// A message queue, modelled on RabbitMQ 4.1 and, with a `visibility_timeout`, on Amazon SQS (API 2012-11-05).
///
/// Limitations: without a `host`, the broker has no throughput limit, and keeps its messages through an outage.
/// Dead letters are counted, but cannot be consumed. RabbitMQ's heartbeat timeout is fixed at 60s, and does not apply
/// to a consumer whose node is lost during a graceful shutdown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Queue {
    /// Endpoint that consumes the messages, as "service/endpoint".
    pub to: String,
    /// Maximum number of unacknowledged messages per consumer. To keep a consumer busy, set this to at least its number
    /// of workers. Messages that have no worker yet wait in the consumer's memory, whatever the size of its service's
    /// `queue`. 0 means unlimited, or 2,000 for a quorum queue. Waiting messages take places in the replica's queue,
    /// and can fill it so that its requests are rejected. Default: 1. Upstream: RabbitMQ `prefetch_count`.
    #[serde(default = "one")]
    pub prefetch: u32,
    /// Delay before a failed message is redelivered. RabbitMQ uses 0s. Default: 1s; with a `visibility_timeout`, the
    /// message stays hidden until that expires. Upstream: SQS `ChangeMessageVisibility` after a failure.
    #[serde(default = "a_second")]
    pub redelivery_delay: SimDuration,
    /// Delay before a new message can be delivered. Default: 0s. Upstream: SQS `DelaySeconds`.
    #[serde(default)]
    pub delivery_delay: SimDuration,
    /// Number of failed deliveries after which a message is dead-lettered; equal to RabbitMQ's `delivery-limit` plus 1.
    /// `None` means unlimited. Default: unlimited, or 21 for a quorum queue. Upstream: SQS `maxReceiveCount`.
    #[serde(default)]
    pub max_deliveries: Option<u32>,
    /// Time after which an unacknowledged message is redelivered, even if its consumer is still processing it. The
    /// messages of a consumer that dies stay hidden until then. Default: never. Upstream: SQS `VisibilityTimeout`.
    #[serde(default)]
    pub visibility_timeout: Option<SimDuration>,
    /// Time for which a consumer may hold a message without acknowledging it. The broker then closes the consumer's
    /// channel, and redelivers all its messages. The consumer reconnects at once, and still processes those that it
    /// has received. Default: 30min with a `host` and no `visibility_timeout`, and otherwise unlimited.
    /// Upstream: RabbitMQ `consumer_timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consumer_timeout: Option<SimDuration>,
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
    /// Only for classic queues. Default: no priorities. Upstream: RabbitMQ `x-max-priority`.
    #[serde(default)]
    pub max_priority: Option<u8>,
    /// Whether one consumer receives all messages while the others stand by. Default: false.
    /// Upstream: RabbitMQ `x-single-active-consumer`.
    #[serde(default)]
    pub single_active_consumer: bool,
    /// Queue type, which determines the delivery order and the default of `max_deliveries`. Default: `Classic`.
    /// Upstream: RabbitMQ `x-queue-type`.
    #[serde(default)]
    pub queue_type: QueueType,
    /// Whether messages with the same request key form a group that is processed in order, one at a time. A message
    /// that is in flight or has failed blocks its own group and no other. Messages are not deduplicated. Default:
    /// false. Upstream: SQS `FifoQueue` and `MessageGroupId`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fifo: bool,
    /// Endpoint of the service whose pods are the broker's nodes, as "service/endpoint". A classic queue is on the
    /// first pod, and a quorum queue on the first three. Its leader runs the endpoint for each message. Default: a
    /// managed service without limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Whether a pod of the `host` that is replaced keeps its messages. Default: true.
    #[serde(default = "yes", skip_serializing_if = "Clone::clone")]
    #[schemars(extend("default" = true))]
    pub volumes: bool,
    /// Memory that each message takes on the pods that hold the queue, as in a Redis list. It counts towards the
    /// `memory` of the `host`. Default: none, because RabbitMQ keeps a backlog on disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_memory: Option<Bytes>,
    /// Location of the broker. Default: replicated across the zones of the first region that publishes to it.
    #[serde(default, skip_serializing_if = "Location::is_default")]
    pub location: Location,
    /// Behaviour of publishers while the broker is slow or unreachable. Default: requests wait for it.
    #[serde(default, skip_serializing_if = "Publisher::is_default")]
    pub publisher: Publisher,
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

/// RabbitMQ queue type. Without a `host`, only the differences in delivery are modelled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum QueueType {
    /// Classic queue: a failed message returns to its original position.
    #[default]
    Classic,
    /// Quorum queue of RabbitMQ 4.0 to 4.2: a failed message goes to the front, and is dead-lettered after 21
    /// deliveries. If your consumers requeue at once, set `redelivery_delay: "0s"`, so that the simulation shows how
    /// even a brief outage uses up those deliveries. Messages from requests with a `priority` above 4 get two of every
    /// three deliveries. With `max_deliveries: None`, the default in RabbitMQ 3, a failed message goes to the back
    /// unless its consumer was lost.
    Quorum,
}

pub(super) fn one() -> u32 {
    1
}

pub(super) fn yes() -> bool {
    true
}

pub(super) fn a_second() -> SimDuration {
    SimDuration::from_secs(1)
}

/// The prefetch count that a quorum queue applies to a consumer that sets none.
const QUORUM_PREFETCH_MAX: u32 = 2_000;

/// RabbitMQ's default `consumer_timeout`.
const CONSUMER_TIMEOUT: SimDuration = SimDuration::from_secs(30 * 60);

pub(super) const PUBLISHED: u8 = 0;
pub(super) const DELIVERED: u8 = 1;
pub(super) const DELAY: u8 = 2;
pub(super) const WAITING: u8 = 3;
pub(super) const UNACKNOWLEDGED: u8 = 4;
pub(super) const REDELIVERED: u8 = 5;
pub(super) const FLUSHED: u8 = 6;
pub(super) const GIVEN_UP: u8 = 7;
pub(super) const EXPIRED: u8 = 8;
pub(super) const DROPPED: u8 = 9;
pub(super) const REFUSED: u8 = 10;
pub(super) const BUFFERED: u8 = 11;

const READINGS: &[Reading] = &[
    Reading { name: "published", kind: Kind::Count("messages"), better: Better::Neither },
    Reading { name: "delivered", kind: Kind::Count("messages"), better: Better::Neither },
    // The time from publication to acknowledgement.
    Reading { name: "delay", kind: Kind::Span, better: Better::Lower },
    Reading { name: "waiting", kind: Kind::Level("messages"), better: Better::Lower },
    // Messages held by a consumer, or waiting out a delay.
    Reading { name: "unacknowledged", kind: Kind::Level("messages"), better: Better::Lower },
    Reading { name: "redelivered", kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: "flushed", kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: metric::DEAD_LETTERS, kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: "expired", kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: metric::DROPPED, kind: Kind::Count("messages"), better: Better::Lower },
    Reading { name: "refused", kind: Kind::Count("messages"), better: Better::Lower },
    publisher::BUFFERED,
    publisher::UNSENT,
    hosting::READINGS[0],
    hosting::READINGS[1],
    hosting::READINGS[2],
    hosting::READINGS[3],
];

impl Queue {
    /// Returns the effective limit on unacknowledged messages per consumer. It differs from `prefetch` only if that is
    /// 0.
    pub fn prefetch_limit(&self) -> u32 {
        match (self.prefetch, self.queue_type) {
            (0, QueueType::Classic) => u32::MAX,
            (0, QueueType::Quorum) => QUORUM_PREFETCH_MAX,
            (limit, _) => limit,
        }
    }

    /// Returns the `consumer_timeout` in effect, whose default depends on the kind of broker.
    pub fn effective_consumer_timeout(&self) -> Option<SimDuration> {
        let is_rabbitmq = self.host.is_some() && self.visibility_timeout.is_none();
        self.consumer_timeout.or(is_rabbitmq.then_some(CONSUMER_TIMEOUT))
    }

    /// How the pods of its `host` replicate the queue.
    pub(super) fn rules(&self) -> hosting::Rules {
        hosting::Rules::of_rabbitmq(self.queue_type == QueueType::Quorum, self.volumes)
    }

    /// Whether the queue can discard a message without processing it.
    fn can_discard(&self) -> bool {
        self.max_deliveries.is_some() || self.max_length.is_some() || self.message_ttl.is_some()
    }
}

impl Settings for Queue {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.visibility_timeout == Some(SimDuration::ZERO), "visibility_timeout", "must be greater than 0s");
        refuse!(
            self.redelivery_delay == SimDuration::ZERO && self.max_deliveries.is_none(),
            "redelivery_delay",
            "must be greater than 0s unless `max_deliveries` is set, or a failing message would loop forever"
        );
        refuse!(self.consumer_timeout == Some(SimDuration::ZERO), "consumer_timeout", "must be greater than 0s");
        refuse!(
            self.consumer_timeout.is_some() && self.visibility_timeout.is_some(),
            "consumer_timeout",
            "models RabbitMQ, so it cannot be combined with the `visibility_timeout` of SQS"
        );
        refuse!(self.max_deliveries == Some(0), "max_deliveries", "must be at least 1");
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
            "applies only to classic queues; remove it, because a quorum queue always favours priorities above 4"
        );
        let reorders = self.queue_type == QueueType::Quorum || self.max_priority.is_some() || self.max_length.is_some();
        refuse!(
            self.fifo && reorders,
            "fifo",
            "models SQS, so it cannot be combined with `queue_type: Quorum`, `max_priority` or `max_length`"
        );
        refuse!(self.host.is_some() && !self.location.is_default(), "location", "cannot be combined with `host`");
        refuse!(self.host.is_none() && !self.volumes, "volumes", "requires a `host`");
        refuse!(self.host.is_none() && self.message_memory.is_some(), "message_memory", "requires a `host`");
        self.publisher.validate(self.host.is_some())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let prefetch = self.prefetch.saturating_mul(4);
        let mut changes = Vec::new();
        if prefetch > 0 {
            changes.push(CandidateChange::new("prefetch", prefetch, format!("a prefetch count of {prefetch}")));
        }
        if self.visibility_timeout == Some(self.redelivery_delay) && self.redelivery_delay > a_second() {
            let description = "making a failed message visible again after 1s";
            changes.push(CandidateChange::new("redelivery_delay", "\"1s\"", description));
        }
        changes.extend(self.publisher.candidate_changes());
        changes
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("publish")] }
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        let host = self.host.as_deref().map(|host| ("host", host));
        [("to", self.to.as_str())].into_iter().chain(host).collect()
    }

    fn host_endpoint(&self) -> Option<&str> {
        self.host.as_deref()
    }

    /// Returns the queue's metrics, omitting the counters of events that cannot occur with these settings.
    fn readings(&self) -> &'static [Reading] {
        let last = if self.can_discard() { REFUSED } else { FLUSHED };
        match self.host {
            Some(_) => READINGS,
            None if self.publisher.buffer > 0 => &READINGS[..READINGS.len() - hosting::READINGS.len()],
            None => &READINGS[..=usize::from(last)],
        }
    }

    fn harms(&self) -> Vec<HarmSignal> {
        vec![
            HarmSignal::backlog(&["waiting", "unacknowledged", "buffered"], &["published"], "delay"),
            HarmSignal::every(
                Harm::DeadLetters,
                &[metric::DEAD_LETTERS, "expired", metric::DROPPED, "flushed", "unsent"],
            ),
            HarmSignal::rate(Harm::Redelivery, &["redelivered"], &["delivered"]),
        ]
    }

    fn needs_keys(&self) -> bool {
        self.fifo
    }

    fn location(&self) -> Option<&Location> {
        self.host.is_none().then_some(&self.location)
    }

    fn client_timeout(&self) -> Option<SimDuration> {
        self.publisher.timeout
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn has_backlog(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        let broker = MessageBroker {
            prefetch: Some(self.prefetch),
            partitions: None,
            heartbeat_timeout: self.heartbeat_timeout(),
            has_publisher_buffer: self.publisher.buffer > 0,
            durability: self.host.as_ref().map(|_| self.rules().durability()),
        };
        let limits = [
            self.visibility_timeout
                .map(|timeout| Relief::Lengthen(timeout).of("visibility_timeout", "visibility timeout")),
            (self.prefetch != 1).then(|| Relief::LowerTo(1).of("prefetch", "prefetch count")),
            self.max_deliveries.map(|max| Relief::Raise(max).of("max_deliveries", "delivery limit")),
            self.max_deliveries
                .map(|_| Relief::Lengthen(self.redelivery_delay).of("redelivery_delay", "redelivery delay")),
            self.max_length.map(|max| Relief::Raise(max).of("max_length", "maximum length")),
            self.message_ttl.map(|ttl| Relief::Lengthen(ttl).of("message_ttl", "message TTL")),
        ];

        Properties {
            broker: Some(broker),
            brokers_min: self.host.as_ref().map(|_| 1),
            // A publisher does not wait for the consumers, but it does for the pods of a host.
            rejects_after: self.host.as_ref().map(|_| SimDuration::ZERO),
            limits: limits.into_iter().flatten().collect(),
            ..Properties::default()
        }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Messages::new(self, &context))
    }
}
