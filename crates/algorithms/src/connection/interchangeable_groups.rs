//! Groups of interchangeable connections: which one a call uses, when another is opened, and which calls wait.

use std::collections::{BTreeMap, VecDeque};

use sim_core::{SimDuration, Time};

use super::{ChannelKey, Client, ClientConnections, ConnectionId, GroupKey, ReuseOrder};
use crate::ids::CallId;

/// gRPC's connection backoff: 1s at first, multiplied by 1.6 after each failure up to 2min, with a jitter of ±20%.
const BACKOFF_FIRST: SimDuration = SimDuration::from_secs(1);
const BACKOFF_FACTOR: f64 = 1.6;
const BACKOFF_MAX: SimDuration = SimDuration::from_secs(120);
const BACKOFF_JITTER: f64 = 0.2;

/// Why a connection could not be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectError {
    NameNotFound,
    NoBackend,
    NotListening,
    Certificate,
    /// The server is at its connection limit.
    Limit,
    /// The address belongs to a pod that is gone.
    StaleAddress,
    LostNode,
    /// A partition, packet loss or latency prevented the connection.
    Network,
}

/// How a call proceeds when it needs a connection: use an existing one, open one, wait or fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slot {
    Use(ConnectionId),
    Open,
    Wait,
    /// The call fails at once, because the client is backing off after this connection error.
    Fail(ConnectError),
}

#[derive(Clone, Copy, Debug)]
struct Backoff {
    error: ConnectError,
    delay: SimDuration,
    until: Time,
}

fn next_backoff(delay: SimDuration) -> SimDuration {
    delay.scale(BACKOFF_FACTOR).min(BACKOFF_MAX)
}

#[derive(Clone, Debug, Default)]
struct Group {
    /// The connections that can take another request, in the order in which they became available.
    available: VecDeque<ConnectionId>,
    /// `active` counts the connections that are not draining. `established` counts the active connections that have
    /// completed their handshake.
    active: u32,
    established: u32,
    queue: VecDeque<CallId>,
    /// The reconnection backoff. It is set when connecting fails, and cleared when a connection is established.
    backoff: Option<Backoff>,
}

impl Group {
    fn backing_off(&self, now: Time) -> Option<ConnectError> {
        self.backoff.filter(|backoff| now < backoff.until).map(|backoff| backoff.error)
    }
}

/// The groups of interchangeable connections of all clients. A group is kept only while it has a connection, queued
/// calls or a backoff.
#[derive(Clone, Default)]
pub struct Groups(BTreeMap<GroupKey, Group>);

impl Groups {
    /// Decides whether the next call uses an existing connection, opens a new one, waits or fails.
    pub fn slot(&mut self, now: Time, key: GroupKey, settings: &ClientConnections) -> Slot {
        let Some(group) = self.0.get_mut(&key) else { return Slot::Open };
        let error = group.backing_off(now);
        if error.is_none() && group.active < settings.min_connections {
            return Slot::Open;
        }
        // A gRPC channel that has failed keeps failing calls while it reconnects (gRFC A62).
        if let Some(backoff) = group.backoff.filter(|_| group.established == 0) {
            return Slot::Fail(backoff.error);
        }
        if settings.min_connections > 1 && !group.available.is_empty() {
            group.available.rotate_left(1);
        }
        let is_lifo = !settings.is_multiplexed() && settings.reuse == ReuseOrder::Lifo;
        match (if is_lifo { group.available.back() } else { group.available.front() }, error) {
            (Some(id), _) => Slot::Use(*id),
            (None, None) if settings.effective_max_connections().is_none_or(|most| group.active < most) => Slot::Open,
            (None, _) => Slot::Wait,
        }
    }

    /// Whether a group has an established connection.
    pub fn is_ready(&self, key: GroupKey) -> bool {
        self.0.get(&key).is_some_and(|group| group.established > 0)
    }

    /// Whether a group has no connection, and may open one.
    pub fn is_disconnected(&self, now: Time, key: GroupKey) -> bool {
        self.0.get(&key).is_none_or(|group| group.active == 0 && group.backing_off(now).is_none())
    }

    /// The error of a group's latest attempt to connect, if that failed.
    pub fn error(&self, key: GroupKey) -> Option<ConnectError> {
        Some(self.0.get(&key)?.backoff?.error)
    }

    /// Adds a connection that is opening.
    pub fn add(&mut self, key: GroupKey, id: ConnectionId) {
        let group = self.0.entry(key).or_default();
        group.active += 1;
        group.available.push_back(id);
    }

    /// Records the end of a handshake. `is_active` is false if the connection is already draining.
    pub fn establish(&mut self, key: GroupKey, is_active: bool) {
        self.change(key, |group| {
            group.established += u32::from(is_active);
            group.backoff = None;
        });
    }

    /// Records that a connection has no free stream.
    pub fn occupy(&mut self, key: GroupKey, id: ConnectionId) {
        self.change(key, |group| remove(&mut group.available, id));
    }

    /// Records that a full connection has a free stream again.
    pub fn release(&mut self, key: GroupKey, id: ConnectionId) {
        self.change(key, |group| group.available.push_back(id));
    }

    /// Removes a connection that takes no more calls.
    pub fn retire(&mut self, key: GroupKey, id: ConnectionId, is_established: bool) {
        self.change(key, |group| {
            remove(&mut group.available, id);
            group.active -= 1;
            group.established -= u32::from(is_established);
        });
    }

    /// Starts or lengthens the backoff of a group, after an attempt from `started` to `now` has failed. `jitter` is
    /// uniform between 0 and 1.
    ///
    /// A real client reconnects in the background, whereas here only a call starts a connection attempt. The backoff
    /// therefore advances as if the missed background attempts had failed too. Otherwise infrequent calls would keep it
    /// short.
    pub fn back_off(&mut self, (started, now): (Time, Time), key: GroupKey, error: ConnectError, jitter: f64) {
        let backoff = &mut self.0.entry(key).or_default().backoff;
        let (mut due, mut delay) = match *backoff {
            // Do not lengthen the backoff if this attempt began before the current backoff expired. Parallel
            // connections fail together, and a real client keeps a separate backoff for each.
            Some(last) if started < last.until => return,
            Some(last) => (last.until, next_backoff(last.delay)),
            None => (started, BACKOFF_FIRST),
        };
        while due + delay <= started {
            (due, delay) = (due + delay, next_backoff(delay));
        }
        let until = due + now.since(started) + delay.scale(1.0 + BACKOFF_JITTER * (2.0 * jitter - 1.0));
        *backoff = Some(Backoff { error, delay, until });
    }

    /// Returns the minimum connect timeout for the group's next attempt. After a failed attempt, gRPC allows at least
    /// the next backoff delay. If no attempt has failed, the minimum is zero.
    pub fn min_connect_timeout(&self, key: GroupKey) -> SimDuration {
        let backoff = self.0.get(&key).and_then(|group| group.backoff);
        backoff.map_or(SimDuration::ZERO, |backoff| next_backoff(backoff.delay))
    }

    pub fn enqueue(&mut self, key: GroupKey, call: CallId) {
        self.0.entry(key).or_default().queue.push_back(call);
    }

    pub fn dequeue(&mut self, key: GroupKey, call: CallId) {
        self.change(key, |group| remove(&mut group.queue, call));
    }

    /// The call that has waited longest.
    pub fn first_queued(&self, key: GroupKey) -> Option<CallId> {
        self.0.get(&key)?.queue.front().copied()
    }

    /// The queued calls of each group.
    pub fn queues(&self) -> impl Iterator<Item = (GroupKey, &VecDeque<CallId>)> {
        self.0.iter().map(|(key, group)| (*key, &group.queue))
    }

    /// Returns the channel's connections that no call is waiting for. Each item lists the available connections of one
    /// group whose queue is empty.
    pub fn unwanted(&self, channel: ChannelKey) -> impl Iterator<Item = &VecDeque<ConnectionId>> {
        let groups = self.0.range(GroupKey { channel, address: None }..);
        let groups = groups.take_while(move |(key, _)| key.channel == channel).map(|(_, group)| group);
        groups.filter(|group| group.queue.is_empty()).map(|group| &group.available)
    }

    /// Discards a client's reconnection backoffs. The client must have no connections or calls left.
    pub fn forget(&mut self, client: Client) {
        self.0.retain(|key, _| key.channel.client != client);
    }

    /// The number of connections that take new calls.
    pub fn active(&self) -> usize {
        self.0.values().map(|group| group.active as usize).sum()
    }

    fn change(&mut self, key: GroupKey, change: impl FnOnce(&mut Group)) {
        let Some(group) = self.0.get_mut(&key) else { return };
        change(group);
        if group.active == 0 && group.queue.is_empty() && group.backoff.is_none() {
            self.0.remove(&key);
        }
    }
}

/// Removes an element, which is usually at one of the ends.
fn remove<T: PartialEq + Copy>(list: &mut VecDeque<T>, element: T) {
    if list.back() == Some(&element) {
        list.pop_back();
    } else if let Some(position) = list.iter().position(|other| *other == element) {
        list.remove(position);
    }
}
