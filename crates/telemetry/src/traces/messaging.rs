//! Interprets the spans of message brokers and task queues.

use super::attributes::Attributes;
use super::convert::RawSpan;
use super::span_names::{self, shorten};
use super::{Kind, MessageAction, Operation, Protocol};

/// Span attributes that identify the messaging system if `messaging.system` is missing, each with that system's name.
const SYSTEM_KEYS: [(&str, &str); 6] = [
    ("celery.action", "celery"),
    ("celery.task_name", "celery"),
    ("bullmq.queue.name", "bullmq"),
    ("bullmq.worker.name", "bullmq"),
    ("kafka.topic", "kafka"),
    ("rabbit.routing_key", "rabbitmq"),
];

const DESTINATION_KEYS: [&str; 12] = [
    "messaging.destination.template",
    "messaging.destination.name",
    "messaging.destination",
    "messaging.source.name",
    "message_bus.destination",
    "bullmq.queue.name",
    "celery.routing_key",
    "kafka.topic",
    "rabbit.exchange",
    "messaging.rabbitmq.destination.routing_key",
    "messaging.rabbitmq.routing_key",
    "rabbit.routing_key",
];

pub(super) fn protocol(raw: &RawSpan<'_>) -> Option<Protocol> {
    let attributes = &raw.attributes;
    let mut system = shorten(&attributes.text(&["messaging.system"])).to_ascii_lowercase();
    let is_stated = !system.is_empty();
    if !is_stated && !matches!(raw.kind, Kind::Producer | Kind::Consumer) {
        return None;
    }
    if !is_stated && let Some((_, name)) = SYSTEM_KEYS.iter().find(|(key, _)| attributes.has(&[key])) {
        system.push_str(name);
    } else if !is_stated && let peer @ ("kafka" | "rabbitmq" | "jms") = &*attributes.text(&["peer.service"]) {
        system.push_str(peer);
    }
    let stated = ["messaging.operation.type", "messaging.operation", "messaging.operation.name"];
    let in_name = || [raw.name.rsplit(' ').next(), raw.name.split(' ').next()].into_iter().flatten().find_map(action);
    let action = match (stated.iter().find_map(|key| action(&attributes.text(&[key]))), raw.kind) {
        (Some(action), _) => action,
        (None, Kind::Producer) => MessageAction::Send,
        (None, Kind::Consumer | Kind::Server) => {
            in_name().filter(|action| *action != MessageAction::Send).unwrap_or(MessageAction::Process)
        }
        // Accept a client or internal span only if its name states a messaging action. Others, such as declaring a
        // queue, move no message.
        (None, Kind::Client | Kind::Internal) => in_name()?,
    };
    // Skip RabbitMQ's default exchange as a destination, so that the routing key, which names the queue, is used
    // instead.
    let is_named = |name: &std::borrow::Cow<'_, str>| !matches!(&**name, "" | "<default>" | "amq.default");
    let destination = DESTINATION_KEYS.iter().map(|key| attributes.text(&[key])).find(is_named).unwrap_or_default();
    Some(Protocol::Messaging { system, destination: destination_template(&destination), action })
}

/// Replaces the generated parts of a queue or topic name with `*`. Short numbers are kept, because `orders-1` and
/// `orders-2` are different queues.
fn destination_template(name: &str) -> String {
    if name.starts_with("amq.gen-") {
        "amq.gen-*".to_owned()
    } else if name.bytes().filter(u8::is_ascii_digit).count() > 3 && !name.contains('/') {
        span_names::template(name)
    } else {
        shorten(name)
    }
}

fn action(word: &str) -> Option<MessageAction> {
    Some(match &*word.rsplit('.').next()?.to_ascii_lowercase() {
        "send" | "publish" | "create" | "produce" | "enqueue" | "sendmessage" | "sendmessagebatch" => {
            MessageAction::Send
        }
        "receive" | "poll" | "recv" | "receivemessage" => MessageAction::Receive,
        "process" | "deliver" | "consume" => MessageAction::Process,
        "settle" | "ack" | "nack" | "reject" | "commit" | "complete" | "abandon" | "deletemessage" => {
            MessageAction::Settle
        }
        _ => return None,
    })
}

/// Corrects the action for Python's pika and aio-pika, whose "receive" span covers the consumer's callback.
pub(super) fn correct_by_scope(operation: &mut Operation) {
    if let Protocol::Messaging { action: action @ MessageAction::Receive, .. } = &mut operation.protocol
        && operation.scope.contains("pika")
    {
        *action = MessageAction::Process;
    }
}

/// Returns the partition of a span's message, and the number of messages that the span handles.
pub(super) fn partition_and_count(attributes: &Attributes<'_>) -> (Option<u16>, u16) {
    let partition = attributes.get(&[
        "messaging.destination.partition.id",
        "messaging.kafka.destination.partition",
        "messaging.kafka.source.partition",
        "messaging.kafka.partition",
    ]);
    let count = attributes.get(&["messaging.batch.message_count"]).integer();
    (
        partition.integer().and_then(|number| u16::try_from(number).ok()),
        count.map_or(1, |count| count.min(u16::MAX.into()) as u16),
    )
}
