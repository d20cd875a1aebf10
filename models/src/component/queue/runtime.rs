//! A running queue: connects the [`Broker`] to the publishers and to the replicas that consume its messages.
//!
//! A consumer is silent while it is partitioned or paused, and after its node is lost. RabbitMQ pushes messages, so it
//! keeps sending them to a silent consumer until the heartbeat timeout closes the connection and requeues them. SQS
//! consumers poll, so a silent one receives nothing, and the messages that it holds return after their visibility
//! timeout. Consumers reconnect as soon as they can.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ReplicaId, SiteId};
use gameday_algorithms::outcome::Outcome;
use sim_core::{Bytes, SimDuration, Time};

use super::consumer_timeout::ConsumerTimeout;
use super::publisher::{Outbox, published_at};
use super::settings::{
    BUFFERED, DELAY, DELIVERED, DROPPED, EXPIRED, FLUSHED, GIVEN_UP, PUBLISHED, Queue, REDELIVERED, REFUSED,
    UNACKNOWLEDGED, WAITING,
};
use super::{Act, Broker, DeadLetterReason};
use crate::component::hosting::HostedLog;
use crate::component::timer::Timer;
use crate::component::{AccessContext, Admission, BuildContext, ComponentModel, Env, ProcessEvent};
use crate::requests::attribution::Mechanism;

/// RabbitMQ's default `heartbeat`: it closes a connection that has been silent for this long.
const HEARTBEAT_TIMEOUT: SimDuration = SimDuration::from_secs(60);

impl Queue {
    /// The silence after which the broker closes a consumer's connection. `None` if consumers poll.
    pub fn heartbeat_timeout(&self) -> Option<SimDuration> {
        self.visibility_timeout.is_none().then_some(HEARTBEAT_TIMEOUT)
    }
}

#[derive(Clone)]
pub(super) struct Messages {
    prefetch: u32,
    /// Whether consumers poll for messages, as in SQS.
    is_polled: bool,
    site: SiteId,
    broker: Broker,
    outbox: Outbox,
    /// The broker's nodes and the publishers, if the queue has a `host`. They then replace the outbox.
    hosted: Option<Box<HostedLog>>,
    message_memory: Option<Bytes>,
    /// The node to which the consumers of a hosted queue are connected.
    leader: Option<ReplicaId>,
    /// The publisher and time of publication of each message in the broker.
    messages: BTreeMap<u32, (AccessContext, Time)>,
    /// The replica of each connected consumer whose process is running.
    consumers: BTreeMap<u32, ReplicaId>,
    /// The running replicas of the consuming service, each with its consumer number while it is connected.
    running: BTreeMap<ReplicaId, Option<u32>>,
    /// The consumer of each replica that is shutting down. It may still hold messages.
    leaving: BTreeMap<ReplicaId, u32>,
    /// The consumers that have stopped sending heartbeats. Each has its replica (`None` if the process has exited) and
    /// the time at which its heartbeat times out.
    silent: BTreeMap<u32, (Option<ReplicaId>, Time)>,
    consumer_timeout: Option<ConsumerTimeout>,
    /// The number of consumer connections opened so far.
    connections: u32,
    timer: Timer,
}

impl Messages {
    pub(super) fn new(settings: &Queue, context: &BuildContext) -> Messages {
        let rules = settings.rules();
        Messages {
            prefetch: settings.prefetch_limit(),
            is_polled: settings.visibility_timeout.is_some(),
            site: context.sites[0],
            hosted: settings.host.as_ref().map(|_| HostedLog::new(rules, &settings.publisher, BUFFERED, context)),
            message_memory: settings.message_memory,
            leader: None,
            broker: Broker::new(settings),
            outbox: Outbox::new(&settings.publisher, BUFFERED),
            messages: BTreeMap::new(),
            consumers: BTreeMap::new(),
            running: BTreeMap::new(),
            leaving: BTreeMap::new(),
            silent: BTreeMap::new(),
            consumer_timeout: settings.effective_consumer_timeout().map(ConsumerTimeout::new),
            connections: 0,
            timer: Timer::default(),
        }
    }

    /// Hands a message to the broker. Returns false if the queue rejects it.
    fn publish(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, since: Time) -> bool {
        let message = self.broker.publish_to_group(env.now, user.key, user.client.priority, None);
        if let Some(message) = message {
            self.messages.insert(message, (*user, since));
        }
        env.emit(if message.is_some() { PUBLISHED } else { REFUSED }, 1);
        self.act(env);
        message.is_some()
    }

    /// Lets the nodes of a hosted queue act, and passes on what they have committed and changed.
    fn with_brokers(&mut self, env: &mut Env<'_, '_>, action: impl FnOnce(&mut HostedLog, &mut Env<'_, '_>)) {
        let Some(hosted) = &mut self.hosted else { return };
        action(hosted, env);
        let is_emptied = hosted.take_emptied();
        if hosted.take_change() {
            let leader = hosted.running_leader(env, 0);
            // The consumers lose their connections with the former leader, before they find the new one.
            if std::mem::take(&mut self.leader).is_some_and(|former| Some(former) != leader) {
                self.update_connections(env);
            }
            self.leader = leader;
            self.update_connections(env);
        }
        if is_emptied {
            self.flush(env);
        }

        while let Some(record) = self.hosted.as_mut().and_then(|hosted| hosted.take_committed()) {
            let outcome =
                if self.publish(env, &record.user, record.published) { Outcome::Ok } else { Outcome::QueueFull };
            self.hosted.as_mut().expect("the queue is hosted").confirm(env, record.ticket, outcome);
        }
    }

    fn is_up(&self, env: &Env<'_, '_>) -> bool {
        if self.hosted.is_some() { self.leader.is_some() } else { env.is_up() }
    }

    fn is_reachable(&self, env: &Env<'_, '_>, replica: ReplicaId) -> bool {
        match self.hosted {
            Some(_) => self.leader.is_some_and(|leader| env.are_connected(Some(replica), leader)),
            None => env.is_reachable(replica),
        }
    }

    /// Whether the broker gets no heartbeats from a replica.
    fn is_silent(&self, env: &Env<'_, '_>, replica: ReplicaId) -> bool {
        env.is_paused(replica) || !self.is_reachable(env, replica)
    }

    /// Notices the consumers that have fallen silent, and connects those that reach the broker again.
    fn update_connections(&mut self, env: &mut Env<'_, '_>) {
        let mut silent = std::mem::take(&mut self.silent);
        silent.retain(|_, (replica, _)| replica.is_none_or(|replica| self.is_silent(env, replica)));
        self.silent = silent;

        let changed: Vec<(ReplicaId, Option<u32>)> = self
            .running
            .iter()
            .map(|(replica, consumer)| (*replica, *consumer))
            .filter(|(replica, consumer)| self.is_silent(env, *replica) == consumer.is_some())
            .collect();
        if changed.is_empty() && self.silent.is_empty() {
            return;
        }
        for &(replica, consumer) in &changed {
            match consumer {
                Some(consumer) if self.is_polled => self.unsubscribe(consumer),
                Some(consumer) => {
                    _ = self.silent.entry(consumer).or_insert((Some(replica), env.now + HEARTBEAT_TIMEOUT))
                }
                None => {}
            }
        }
        if !self.is_up(env) {
            // Expire all heartbeat timeouts now, because a broker that goes down loses its connections at once.
            self.silent.values_mut().for_each(|(_, until)| *until = env.now);
        }
        self.close_silent(env.now);
        for (replica, _) in changed.into_iter().filter(|(_, consumer)| consumer.is_none()) {
            self.connect(env.now, replica);
        }
        self.act(env);
    }

    fn connect(&mut self, now: Time, replica: ReplicaId) {
        self.connections += 1;
        self.consumers.insert(self.connections, replica);
        self.running.insert(replica, Some(self.connections));
        self.broker.listen(now, self.connections, self.prefetch, 0);
    }

    /// Stops deliveries to a consumer.
    fn unsubscribe(&mut self, consumer: u32) {
        self.broker.leave(consumer);
        if let Some(connection) = self.consumers.remove(&consumer).and_then(|replica| self.running.get_mut(&replica)) {
            *connection = None;
        }
    }

    /// Handles the exit of a consumer's process. RabbitMQ notices at once if the connection is closed, and otherwise
    /// only at the heartbeat timeout.
    fn disconnect(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, consumer: u32) {
        if self.is_polled || self.is_reachable(env, replica) && !env.has_vanished(replica) {
            return self.unsubscribe(consumer);
        }
        self.consumers.remove(&consumer);
        self.silent.entry(consumer).or_insert((None, env.now + HEARTBEAT_TIMEOUT)).0 = None;
        self.act(env);
    }

    /// Closes the connections whose heartbeat timeout has expired, and requeues their messages.
    fn close_silent(&mut self, now: Time) {
        let closed: Vec<u32> = self.silent.iter().filter(|(_, (_, until))| *until <= now).map(|(id, _)| *id).collect();
        // Unsubscribe all timed-out consumers before requeueing, so that no message is redelivered to one of them.
        for consumer in &closed {
            self.silent.remove(consumer);
            self.unsubscribe(*consumer);
        }
        for consumer in closed {
            self.broker.requeue(now, consumer);
        }
    }

    /// Closes the channels of the consumers that have held a message for too long. Those that run open a new one.
    fn close_overdue(&mut self, env: &mut Env<'_, '_>) {
        let Some(timeout) = &mut self.consumer_timeout else { return };
        let overdue = timeout.take_overdue(env.now, &self.broker);
        if overdue.is_empty() {
            return;
        }

        env.note_mechanism(Mechanism::ConsumerTimeout);
        for consumer in overdue {
            self.silent.insert(consumer, (None, env.now));
        }
        self.close_silent(env.now);
        self.update_connections(env);
    }

    /// Carries out the broker's decisions and updates the metrics.
    fn act(&mut self, env: &mut Env<'_, '_>) {
        while let Some(act) = self.broker.next_act() {
            match act {
                Act::Deliver { tag, message, consumer, deliveries } => {
                    let (by, _) = self.messages[&message];
                    let seed = by.seed.branch(u64::from(deliveries));
                    let request = AccessContext { seed, ..by };
                    match (self.consumers.get(&consumer), self.leader) {
                        (Some(replica), Some(leader)) => {
                            env.call_from_host(self.site, (leader, *replica), tag, &request)
                        }
                        (Some(replica), None) => env.call(self.site, *replica, tag, &request),
                        (None, _) => {}
                    }
                    if let Some(timeout) = &mut self.consumer_timeout {
                        timeout.start(env.now, &self.broker, tag, consumer);
                    }
                    env.emit(DELIVERED, 1);
                    if deliveries > 1 {
                        env.emit(REDELIVERED, 1);
                    }
                }
                Act::GiveUp { message, why } => {
                    self.messages.remove(&message);
                    let reading = match why {
                        DeadLetterReason::Deliveries | DeadLetterReason::Rejected => GIVEN_UP,
                        DeadLetterReason::Expired => EXPIRED,
                        DeadLetterReason::Overflow => DROPPED,
                    };
                    env.emit(reading, 1);
                }
            }
        }
        let missed = self.silent.values().map(|(_, until)| *until);
        let overdue = self.consumer_timeout.as_ref().and_then(ConsumerTimeout::next);
        self.timer.set(env, missed.chain(overdue).chain(self.broker.next()).min(), 0);
        if let (Some(hosted), Some(size)) = (&mut self.hosted, self.message_memory) {
            hosted.hold_memory(env, size.count().saturating_mul(self.broker.len() as u64));
        }
        env.emit(WAITING, self.broker.waiting() as u64);
        env.emit(UNACKNOWLEDGED, (self.broker.len() - self.broker.waiting()) as u64);
    }
}

impl ComponentModel for Messages {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        if let Some(hosted) = &mut self.hosted {
            return hosted.publish(env, user, 0);
        }

        let since = published_at(env);
        if self.publish(env, user, since) { Admission::PassOver } else { Admission::Fail(Outcome::QueueFull) }
    }

    fn spread_over(&mut self, pods: u32) {
        if let Some(hosted) = &mut self.hosted {
            hosted.spread_over(pods);
        }
    }

    fn host_answered(&mut self, env: &mut Env<'_, '_>, call: u32, outcome: Outcome) {
        self.with_brokers(env, |hosted, env| hosted.answered(env, call, outcome));
    }

    fn finish_cpu_work(&mut self, env: &mut Env<'_, '_>, id: u32) {
        self.with_brokers(env, |hosted, env| hosted.continue_fetch(env, id));
    }

    fn unreachable(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, outcome: Outcome) -> Admission {
        self.outbox.hold(env, user, outcome)
    }

    fn answered(&mut self, env: &mut Env<'_, '_>, tag: u32, outcome: Outcome) {
        // Ignore the outcome if the delivery's connection has been closed: an acknowledgement is only valid on that
        // connection.
        if !self.broker.awaits(tag) {
            return;
        }
        if outcome.is_ok() {
            let message = self.broker.done(env.now, tag);
            // Record the message's delay only at its first acknowledgement, even if it was delivered twice.
            if let Some((_, since)) = self.messages.remove(&message) {
                env.emit(DELAY, env.now.since(since).as_nanos());
            }
        } else {
            self.broker.fail(env.now, tag, matches!(outcome, Outcome::Reset | Outcome::Refused | Outcome::Lost));
        }
        self.act(env);
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        if HostedLog::owns_timer(number) {
            return self.with_brokers(env, |hosted, env| hosted.wake(env, number));
        }
        if number == Outbox::WAKE {
            for (user, since) in self.outbox.take_arrived(env) {
                if !self.publish(env, &user, since) {
                    self.outbox.count_unsent(env, 1);
                }
            }
            return;
        }
        self.timer.mark_fired();
        self.close_silent(env.now);
        self.close_overdue(env);
        self.broker.pass(env.now);
        self.act(env);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        if event == ProcessEvent::Ended {
            self.outbox.lose(env, replica);
        }
        self.with_brokers(env, |hosted, env| hosted.process_changed(env, replica, event));
        if matches!(event, ProcessEvent::Leaves | ProcessEvent::Ended) {
            match self.running.remove(&replica).flatten().or_else(|| self.leaving.remove(&replica)) {
                Some(consumer) if event == ProcessEvent::Ended => self.disconnect(env, replica, consumer),
                Some(consumer) => {
                    self.leaving.insert(replica, consumer);
                    self.unsubscribe(consumer);
                }
                None => {}
            }
        } else if event == ProcessEvent::Listens && env.is_behind(replica, self.site) {
            self.running.insert(replica, None);
            if self.is_reachable(env, replica) {
                self.connect(env.now, replica);
                self.act(env);
            }
        }
    }

    fn disturbed(&mut self, env: &mut Env<'_, '_>) {
        self.outbox.retry(env);
        self.with_brokers(env, HostedLog::review);
        self.update_connections(env);
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let published = self.messages.values().map(|(_, since)| *since).chain(self.outbox.published());
        let unreadable = self.hosted.iter().flat_map(|hosted| hosted.unreadable());
        published.chain(unreadable).map(|since| (DELAY, now.since(since))).collect()
    }

    fn backlog(&self) -> u64 {
        self.broker.len() as u64
    }

    fn undelivered(&self) -> u64 {
        self.broker.waiting() as u64
    }

    fn buffered(&self) -> u64 {
        self.hosted.as_ref().map_or(self.outbox.buffered(), |log| log.buffered())
    }

    fn delivers_messages(&self) -> bool {
        true
    }

    /// Deletes all messages except those that consumers currently hold.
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
            "the broker must hold exactly the unfinished messages"
        );
    }
}
