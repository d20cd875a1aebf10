//! A message broker as a pure state machine: queueing, delivery, acknowledgement and expiry.
//!
//! A message is ready, held by a consumer, or delayed until a given time. An unacknowledged message returns to its
//! original position, so it is delivered next. Messages held by consumers neither expire nor count towards the queue
//! length. Only the head of the queue expires, so a message with a TTL of one second can wait behind one with a TTL of
//! one minute.
//!
//! Source: RabbitMQ 3.10 (`rabbit_amqqueue_process`, `rabbit_fifo`), and 4.0 for the priorities of quorum queues
//! (`rabbit_fifo_q`). The visibility timeout and message groups follow SQS.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use sim_core::{SimDuration, Time};

use super::message_groups::Groups;
use super::settings::{Overflow, Queue, QueueType};

/// The highest priority that a quorum queue treats as normal.
const NORMAL_PRIORITY_MAX: u8 = 4;
/// The number of high-priority messages that a quorum queue delivers for each normal one.
const HIGH_PRIORITY_WEIGHT: u8 = 2;

/// An action that the broker asks its owner to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Sends a message to a consumer.
    Deliver {
        /// The delivery tag, with which the consumer acknowledges the message.
        tag: u32,
        /// The number of the message.
        message: u32,
        /// The consumer that receives the message.
        consumer: u32,
        /// The number of deliveries of the message, including this one.
        deliveries: u32,
    },
    /// Dead-letters a message.
    GiveUp {
        /// The number of the message.
        message: u32,
        /// The reason for dead-lettering the message.
        why: DeadLetterReason,
    },
}

/// The reason why a message is dead-lettered. Real brokers can route such messages to another queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterReason {
    /// The consumer rejected the message without requeueing it.
    Rejected,
    /// The message's TTL expired.
    Expired,
    /// The queue exceeded its maximum length.
    Overflow,
    /// The message reached its delivery limit without being acknowledged.
    Deliveries,
}

/// The sort key of a ready message: messages returned to a quorum queue come first, then higher priorities, then older
/// messages.
type Position = (bool, Reverse<u8>, u64);

#[derive(Clone)]
struct Message {
    position: Position,
    group: u64,
    expires_at: Option<Time>,
    deliveries: u32,
    /// The delivery tag, while a consumer holds the message.
    held: Option<u32>,
    /// The time until which the message cannot be delivered.
    hidden_until: Option<Time>,
}

#[derive(Clone)]
struct Consumer {
    prefetch: u32,
    /// Consumers with a higher priority receive messages first, until they reach their prefetch limit.
    priority: i32,
    /// The number of unacknowledged messages that the consumer holds.
    unacknowledged: u32,
    /// The consumer's position in the round-robin order, while it is below its prefetch limit.
    turn: Option<u64>,
}

/// The state of one queue in a message broker.
#[derive(Clone)]
pub struct Broker {
    settings: Queue,
    published: u32,
    messages: BTreeMap<u32, Message>,
    waiting: BTreeMap<Position, u32>,
    hidden: BTreeSet<(Time, u32)>,
    /// The message groups, which keep related messages in order. There are none unless the queue is `fifo`.
    groups: Groups,
    /// Where a quorum queue is in its delivery cycle of two high-priority messages followed by one normal message.
    cycle: u8,
    consumers: BTreeMap<u32, Consumer>,
    /// The consumers below their prefetch limit, by priority and then in round-robin order.
    free: BTreeMap<(Reverse<i32>, u64), u32>,
    /// The last sequence number assigned to a message position or a consumer's turn.
    sequence: u64,
    delivered: u32,
    /// The message and consumer of each unacknowledged delivery, by tag.
    deliveries: BTreeMap<u32, (u32, u32)>,
    actions: VecDeque<Act>,
}

impl Broker {
    /// Creates an empty queue from validated settings.
    pub fn new(settings: &Queue) -> Broker {
        Broker {
            settings: settings.clone(),
            published: 0,
            messages: BTreeMap::new(),
            waiting: BTreeMap::new(),
            hidden: BTreeSet::new(),
            groups: Groups::default(),
            cycle: 0,
            consumers: BTreeMap::new(),
            free: BTreeMap::new(),
            sequence: 0,
            delivered: 0,
            deliveries: BTreeMap::new(),
            actions: VecDeque::new(),
        }
    }

    /// Publishes a message that expires after `ttl` or the queue's TTL, whichever is shorter. Returns its number, which
    /// counts from 1, or `None` if the queue rejects it.
    pub fn publish(&mut self, now: Time, priority: u8, ttl: Option<SimDuration>) -> Option<u32> {
        self.publish_to_group(now, 0, priority, ttl)
    }

    /// Publishes a message like [`publish`](Broker::publish), and assigns it to a message group. Only a `fifo` queue
    /// uses the group.
    pub fn publish_to_group(&mut self, now: Time, group: u64, priority: u8, ttl: Option<SimDuration>) -> Option<u32> {
        let is_full = self.settings.max_length.is_some_and(|max| self.waiting.len() >= max as usize);
        if is_full && self.settings.overflow == Overflow::RejectPublish {
            return None;
        }
        self.published += 1;
        let ttl = self.settings.message_ttl.into_iter().chain(ttl).min();
        let priority = match self.settings.queue_type {
            QueueType::Classic => priority.min(self.settings.max_priority.unwrap_or(0)),
            QueueType::Quorum => u8::from(priority > NORMAL_PRIORITY_MAX),
        };
        let position = (true, Reverse(priority), self.next_sequence());
        let expires_at = ttl.map(|ttl| now + ttl);
        let message = Message { position, group, expires_at, deliveries: 0, held: None, hidden_until: None };
        self.messages.insert(self.published, message);
        if self.settings.fifo {
            self.groups.add(group, self.published);
        }
        if self.settings.delivery_delay == SimDuration::ZERO {
            self.enqueue(self.published);
        } else {
            self.hide(self.published, now + self.settings.delivery_delay);
        }
        self.deliver(now);
        self.enforce_max_length();
        Some(self.published)
    }

    /// Subscribes a consumer. Consumer numbers must increase in the order of subscription.
    pub fn listen(&mut self, now: Time, consumer: u32, prefetch: u32, priority: i32) {
        self.consumers.insert(consumer, Consumer { prefetch, priority, unacknowledged: 0, turn: None });
        self.mark_available(consumer);
        self.deliver(now);
    }

    /// Stops deliveries to a consumer. It keeps its messages until each delivery [fails](Broker::fail) or is
    /// [acknowledged](Broker::done).
    pub fn leave(&mut self, consumer: u32) {
        if let Some(Consumer { priority, turn: Some(turn), .. }) = self.consumers.remove(&consumer) {
            self.free.remove(&(Reverse(priority), turn));
        }
    }

    /// Acknowledges a delivery and deletes its message, even if the message has since been redelivered to another
    /// consumer. Returns the message's number.
    pub fn done(&mut self, now: Time, tag: u32) -> u32 {
        let message = self.settle_delivery(tag);
        self.remove(message);
        self.deliver(now);
        message
    }

    /// Ends a delivery that failed. `lost` is true if it failed because the consumer was lost.
    pub fn fail(&mut self, now: Time, tag: u32, lost: bool) {
        let number = self.settle_delivery(tag);
        if let Some(message) = self.messages.get_mut(&number).filter(|message| message.held == Some(tag)) {
            message.held = None;
            // Leave the message hidden until its visibility timeout expires. SQS learns of a failure earlier only if
            // the consumer changes the message's visibility.
            let Queue { visibility_timeout, redelivery_delay, .. } = self.settings;
            if visibility_timeout.is_some_and(|timeout| lost || timeout == redelivery_delay) {
                return self.deliver(now);
            }
            if self.is_at_delivery_limit(&self.messages[&number]) {
                self.dead_letter(number, DeadLetterReason::Deliveries);
            } else {
                self.requeue_failed(now, number, lost);
            }
        }
        self.deliver(now);
    }

    /// Requeues the messages of a consumer that has [left](Broker::leave) and whose connection is closed.
    pub(super) fn requeue(&mut self, now: Time, consumer: u32) {
        let held = self.deliveries.iter().filter(|(_, (_, id))| *id == consumer);
        for tag in held.map(|(tag, _)| *tag).collect::<Vec<u32>>() {
            self.fail(now, tag, true);
        }
    }

    /// Whether the broker still waits for the outcome of a delivery.
    pub(super) fn awaits(&self, tag: u32) -> bool {
        self.deliveries.contains_key(&tag)
    }

    /// Rejects a delivery without requeueing it, which dead-letters the message.
    pub fn reject(&mut self, now: Time, tag: u32) {
        let message = self.settle_delivery(tag);
        self.dead_letter(message, DeadLetterReason::Rejected);
        self.deliver(now);
    }

    /// Fetches one message for a polling consumer. Returns its number and delivery count.
    pub fn receive(&mut self, now: Time) -> Option<(u32, u32)> {
        let number = self.take(now)?;
        Some((number, self.messages[&number].deliveries))
    }

    /// Hides a message from consumers until `now + by`, even if it has already become visible again.
    pub fn extend(&mut self, now: Time, message: u32, by: SimDuration) {
        if let Some(Message { position, .. }) = self.messages.get(&message) {
            self.waiting.remove(position);
            self.hide(message, now + by);
        }
    }

    /// Deletes a message in any state. In a FIFO queue, this unblocks the next message of the same group.
    pub fn remove(&mut self, message: u32) {
        if let Some(Message { position, group, hidden_until, .. }) = self.messages.remove(&message) {
            self.waiting.remove(&position);
            hidden_until.map(|until| self.hidden.remove(&(until, message)));
            if self.settings.fifo
                && let Some(next) = self.groups.remove(group, message)
            {
                self.enqueue(next);
            }
        }
    }

    /// Returns when [`Broker::pass`] must be called next, unless another event comes first.
    pub fn next(&self) -> Option<Time> {
        let head = self.waiting.first_key_value().and_then(|(_, message)| self.messages[message].expires_at);
        let visible_at = self.hidden.first().map(|(until, _)| *until);
        head.into_iter().chain(visible_at).min()
    }

    /// Advances to `now`: requeues hidden messages that are due, expires old messages and makes deliveries.
    pub fn pass(&mut self, now: Time) {
        while let Some(&(until, number)) = self.hidden.first()
            && until <= now
        {
            self.hidden.pop_first();
            let message = self.messages.get_mut(&number).expect("a hidden message exists");
            (message.held, message.hidden_until) = (None, None);
            self.enqueue(number);
        }
        self.enforce_max_length();
        self.expire(now);
        self.deliver(now);
    }

    /// Removes and returns the next pending action.
    pub fn next_act(&mut self) -> Option<Act> {
        self.actions.pop_front()
    }

    /// Deletes all messages except those held by consumers.
    pub fn flush(&mut self) {
        self.messages.retain(|_, message| message.held.is_some());
        self.waiting.clear();
        self.hidden.retain(|(_, number)| self.messages.contains_key(number));
        self.groups.retain(|number| self.messages.contains_key(&number));
    }

    /// Whether the broker still has a message, in any state.
    pub fn has(&self, message: u32) -> bool {
        self.messages.contains_key(&message)
    }

    /// The number of messages that wait for a consumer, or for an older message of their group.
    pub fn waiting(&self) -> usize {
        self.waiting.len() + self.groups.blocked()
    }

    /// Returns the number of messages in the broker, in any state.
    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// Whether the broker has no messages.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    fn next_sequence(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Makes a message ready for delivery, unless an older message of the same FIFO group blocks it.
    fn enqueue(&mut self, number: u32) {
        let Message { position, group, .. } = self.messages[&number];
        if !(self.settings.fifo && self.groups.block(group, number)) {
            self.waiting.insert(position, number);
        }
    }

    fn hide(&mut self, number: u32, until: Time) {
        let message = self.messages.get_mut(&number).expect("a hidden message exists");
        if let Some(before) = message.hidden_until.replace(until) {
            self.hidden.remove(&(before, number));
        }
        self.hidden.insert((until, number));
    }

    /// Adds a consumer to the end of the round-robin order, if it is below its prefetch limit.
    fn mark_available(&mut self, id: u32) {
        let turn = self.next_sequence();
        if let Some(consumer) = self.consumers.get_mut(&id)
            && consumer.unacknowledged < consumer.prefetch
            && consumer.turn.is_none()
        {
            consumer.turn = Some(turn);
            self.free.insert((Reverse(consumer.priority), turn), id);
        }
    }

    /// Ends a delivery and frees its consumer's prefetch slot. Returns the message's number.
    fn settle_delivery(&mut self, tag: u32) -> u32 {
        let (message, id) = self.deliveries.remove(&tag).expect("the delivery is outstanding");
        if let Some(consumer) = self.consumers.get_mut(&id) {
            consumer.unacknowledged -= 1;
            self.mark_available(id);
        }
        message
    }

    /// Requeues a failed message after the redelivery delay.
    fn requeue_failed(&mut self, now: Time, number: u32, lost: bool) {
        let comes_first = lost || self.settings.max_deliveries.is_some();
        let priority = if comes_first { Reverse(0) } else { self.messages[&number].position.1 };
        let position =
            (self.settings.queue_type == QueueType::Quorum).then(|| (!comes_first, priority, self.next_sequence()));
        let message = self.messages.get_mut(&number).expect("a requeued message exists");
        message.position = position.unwrap_or(message.position);
        let back = message.position;
        if self.settings.redelivery_delay > SimDuration::ZERO {
            self.hide(number, now + self.settings.redelivery_delay);
            return;
        }
        if let Some(until) = message.hidden_until.take() {
            self.hidden.remove(&(until, number));
        }
        self.waiting.insert(back, number);
        self.enforce_max_length();
    }

    fn is_at_delivery_limit(&self, message: &Message) -> bool {
        self.settings.max_deliveries.is_some_and(|max| message.deliveries >= max)
    }

    fn dead_letter(&mut self, message: u32, why: DeadLetterReason) {
        if self.has(message) {
            self.remove(message);
            self.actions.push_back(Act::GiveUp { message, why });
        }
    }

    /// Drops messages from the head while the queue exceeds its maximum length.
    fn enforce_max_length(&mut self) {
        while self.settings.max_length.is_some_and(|max| self.waiting.len() > max as usize)
            && let Some((_, &head)) = self.waiting.first_key_value()
        {
            self.dead_letter(head, DeadLetterReason::Overflow);
        }
    }

    fn expire(&mut self, now: Time) {
        while let Some((_, head)) = self.waiting.first_key_value()
            && self.messages[head].expires_at.is_some_and(|until| until <= now)
        {
            self.dead_letter(*head, DeadLetterReason::Expired);
        }
    }

    /// The message to deliver next. On every third delivery, a quorum queue delivers a normal-priority message ahead of
    /// a high-priority one, provided that the normal message is older.
    fn head(&self) -> Option<(Position, u32)> {
        let (&first, &number) = self.waiting.first_key_value()?;
        let yields = self.cycle == HIGH_PRIORITY_WEIGHT && first.0 && first.1 != Reverse(0);
        let normal = if yields { self.waiting.range((true, Reverse(0), 0)..).next() } else { None };
        Some(
            normal
                .filter(|(position, _)| position.2 < first.2)
                .map_or((first, number), |(position, number)| (*position, *number)),
        )
    }

    /// Takes the next message for delivery, and discards those that have expired or reached the delivery limit.
    fn take(&mut self, now: Time) -> Option<u32> {
        loop {
            self.expire(now);
            let (position, number) = self.head()?;
            if self.messages[&number].expires_at.is_some_and(|until| until <= now) {
                self.dead_letter(number, DeadLetterReason::Expired);
                continue;
            }
            if self.is_at_delivery_limit(&self.messages[&number]) {
                self.dead_letter(number, DeadLetterReason::Deliveries);
                continue;
            }
            self.waiting.remove(&position);
            if self.settings.queue_type == QueueType::Quorum && position.0 {
                self.cycle = (self.cycle + 1) % (HIGH_PRIORITY_WEIGHT + 1);
            }
            self.delivered += 1;
            let message = self.messages.get_mut(&number).expect("a queued message exists");
            message.deliveries += 1;
            message.held = Some(self.delivered);
            if let Some(timeout) = self.settings.visibility_timeout {
                self.hide(number, now + timeout);
            }
            return Some(number);
        }
    }

    /// Returns the consumer that receives the next message.
    fn next_consumer(&self) -> Option<u32> {
        if self.settings.single_active_consumer {
            self.consumers.first_key_value().filter(|(_, active)| active.turn.is_some()).map(|(id, _)| *id)
        } else {
            self.free.first_key_value().map(|(_, id)| *id)
        }
    }

    /// Delivers ready messages while a consumer is below its prefetch limit.
    fn deliver(&mut self, now: Time) {
        while let Some(id) = self.next_consumer()
            && let Some(message) = self.take(now)
        {
            let consumer = self.consumers.get_mut(&id).expect("an available consumer is subscribed");
            consumer.unacknowledged += 1;
            let turn = consumer.turn.take().expect("an available consumer is in the rotation");
            self.free.remove(&(Reverse(consumer.priority), turn));
            self.mark_available(id);
            let tag = self.delivered;
            let deliveries = self.messages[&message].deliveries;
            self.deliveries.insert(tag, (message, id));
            self.actions.push_back(Act::Deliver { tag, message, consumer: id, deliveries });
        }
    }
}
