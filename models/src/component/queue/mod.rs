//! The message queue component: publishers continue immediately, and consumers process messages as they have capacity.
//!
//! The queue delivers a message by calling a replica of the consuming service, in round-robin order and with at most
//! `prefetch` calls in flight per replica. A successful response acknowledges the message. Any other outcome requeues
//! it, so delivery is at least once, or at most once with `max_deliveries: 1`. The `broker` module follows RabbitMQ and
//! SQS.
//!
//! Without a `host`, the broker is up or down as a whole. With one, the `hosting` module models its nodes.
//!
//! Not modelled: loss of messages when the broker goes down (queues are durable), consumers of dead letters (they are
//! only counted), and deduplication in FIFO queues.

mod broker;
mod consumer_timeout;
mod defaults;
mod message_groups;
pub(super) mod publisher;
mod runtime;
pub(crate) mod settings;
#[cfg(test)]
mod tests;

pub use self::broker::{Act, Broker, DeadLetterReason};
pub use self::publisher::Publisher;
pub use self::settings::Queue;
pub use self::settings::{Overflow, QueueType};
