//! Carries the messages of a group over TCP, as etcd's `rafthttp` does.
//!
//! Each member has two streams to each other member: one for log entries, and one for everything else. A lost packet
//! therefore delays the later messages of its stream. A group without connections loses single messages for good, which
//! is the harder test of Raft's safety.

use std::collections::VecDeque;

use sim_core::{Draw, EventHandle, Sampler, SimDuration, Time};

use super::{Envelope, Event, Group, Watch};
use crate::network::stream::{Path, Stream};
use crate::network::transport::transmissions;
use crate::raft::{Body, MemberId, Members, Message};

/// The round trip between two members in one zone.
const LOCAL_ROUND_TRIP: SimDuration = SimDuration::from_micros(400);
/// Heartbeats may be skipped if one is this unlikely to come too late. At ten per second, that is once in 30 years.
const NEGLIGIBLE: f64 = 1e-10;

/// What the network does to the messages from one member to another, apart from a cut.
#[derive(Clone, Debug, Default)]
pub struct Impairment {
    /// The probability that a packet is lost.
    pub loss: f64,
    /// Each added delay, with the fraction of messages that it affects.
    pub delays: Vec<(Sampler, f64)>,
}

impl Impairment {
    /// Whether no message is lost or delayed.
    pub fn is_none(&self) -> bool {
        self.loss == 0.0 && self.delays.is_empty()
    }
}

/// What a stream carries.
#[derive(Clone, Debug)]
pub(super) enum Cargo {
    Raft(Message),
    /// A command that a follower forwards to its leader.
    Command(u64),
}

/// Identifies a stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct StreamId {
    from: MemberId,
    to: MemberId,
    is_for_entries: bool,
}

#[derive(Clone, Debug, Default)]
struct Connection {
    stream: Stream<Cargo>,
    timer: Option<EventHandle>,
    /// The arrival of the latest delayed message, which no later one overtakes.
    delayed_until: Time,
}

/// One direction between two members.
#[derive(Clone, Debug, Default)]
struct Link {
    impairment: Impairment,
    connections: [Connection; 2],
}

/// The connections between all members.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections {
    /// One row for each sender. Empty if the group has no connections.
    links: Vec<Vec<Link>>,
    /// Whether any link has ever been cut or impaired. Until then, a message needs no look at its stream.
    pub(super) were_disturbed: bool,
    /// The forwarded commands that have arrived, each with its receiver.
    pub(super) commands: VecDeque<(MemberId, u64)>,
}

impl Connections {
    pub(super) fn exist(&self) -> bool {
        !self.links.is_empty()
    }

    fn get(&mut self, id: StreamId) -> &mut Connection {
        &mut self.links[id.from.index()][id.to.index()].connections[usize::from(id.is_for_entries)]
    }
}

impl<W: Watch> Group<W> {
    /// Makes the members communicate over TCP connections.
    #[doc(hidden)]
    pub fn connect(&mut self) {
        let count = self.hosts.len();
        self.connections.links = vec![vec![Link::default(); count]; count];
    }

    /// Replaces the impairment of one direction of a connected group. Returns false if it had none and has none.
    #[doc(hidden)]
    pub fn impair(&mut self, from: MemberId, to: MemberId, impairment: Impairment) -> bool {
        let link = &mut self.connections.links[from.index()][to.index()];
        if link.impairment.is_none() && impairment.is_none() {
            return false;
        }

        link.impairment = impairment;
        self.connections.were_disturbed = true;
        self.leave_idle();
        true
    }

    /// Passes a command from a follower through its connection to `leader`, after the caller has waited for their
    /// distance. Returns true if it has arrived. Otherwise `next_forwarded` returns it later, unless it is lost.
    #[doc(hidden)]
    pub fn forward(&mut self, from: MemberId, leader: MemberId, command: u64) -> bool {
        let id = StreamId { from, to: leader, is_for_entries: false };
        if self.is_clear(id) && !self.is_paused(leader) {
            return true;
        }

        self.advance_stream(id, Some(Cargo::Command(command)));
        false
    }

    /// Returns the next forwarded command that has arrived, with its receiver.
    #[doc(hidden)]
    pub fn next_forwarded(&mut self) -> Option<(MemberId, u64)> {
        self.connections.commands.pop_front()
    }

    /// Whether loss or delay could keep heartbeats from a follower for an election timeout.
    #[doc(hidden)]
    pub fn may_miss_heartbeats(&self) -> bool {
        if !self.connections.were_disturbed {
            return false;
        }

        let deadline = Time::ZERO + self.election_timeout;
        let first = Time::ZERO + self.heartbeat;
        let resent = transmissions(LOCAL_ROUND_TRIP, first).chain([first + self.heartbeat]);
        let chances = resent.filter(|time| *time < deadline).count().max(1);

        self.connections.links.iter().flatten().any(|Link { impairment, .. }| {
            // A packet or its acknowledgement can be lost.
            let all_fail: f64 = std::iter::repeat_n(2.0 * impairment.loss, chances).product();
            all_fail > NEGLIGIBLE || !impairment.delays.is_empty()
        })
    }

    #[inline(never)]
    pub(super) fn send_on_stream(&mut self, from: MemberId, to: MemberId, message: Message) {
        let id = StreamId { from, to, is_for_entries: matches!(message.body, Body::Append { .. }) };
        if self.is_clear(id) {
            self.post(from, to, message);
        } else {
            self.advance_stream(id, Some(Cargo::Raft(message)));
        }
    }

    pub(super) fn wake_stream(&mut self, id: StreamId) {
        self.connections.get(id).timer = None;
        self.advance_stream(id, None);
    }

    /// Closes the connections of a member that has stopped.
    pub(super) fn disconnect(&mut self, member: MemberId) {
        for other in Members::first(self.connections.links.len()).iter() {
            for (from, to) in [(member, other), (other, member)] {
                let closed = std::mem::take(&mut self.connections.links[from.index()][to.index()].connections);
                for timer in closed.into_iter().filter_map(|connection| connection.timer) {
                    self.queue.cancel(timer);
                }
            }
        }
    }

    fn loss(&self, from: MemberId, to: MemberId) -> f64 {
        if self.network.cut[from.index()].contains(to) {
            return 1.0;
        }
        self.connections.links[from.index()][to.index()].impairment.loss
    }

    /// Whether nothing can hold up the next message of a stream.
    fn is_clear(&self, StreamId { from, to, is_for_entries }: StreamId) -> bool {
        let link = &self.connections.links[from.index()][to.index()];
        let connection = &link.connections[usize::from(is_for_entries)];

        let is_empty = connection.timer.is_none() && connection.delayed_until < self.now;
        is_empty && link.impairment.delays.is_empty() && self.loss(from, to) + self.loss(to, from) == 0.0
    }

    /// Sends `cargo` on a stream or, without any, handles the stream's timer.
    fn advance_stream(&mut self, id: StreamId, cargo: Option<Cargo>) {
        let StreamId { from, to, .. } = id;
        let path = &mut Path {
            now: self.now,
            loss: self.loss(from, to),
            return_loss: self.loss(to, from),
            round_trip: LOCAL_ROUND_TRIP + self.network.distances[from.index() * self.hosts.len() + to.index()] * 2,
            rng: &mut self.network.rng,
        };
        let connection = self.connections.get(id);
        match cargo {
            Some(cargo) => connection.stream.send(path, cargo),
            None => connection.stream.wake(path),
        }

        if let Some(timer) = connection.timer.take() {
            self.queue.cancel(timer);
        }
        connection.timer = connection.stream.due().map(|time| self.queue.push(time, Event::Stream(id)));

        for cargo in std::mem::take(&mut connection.stream.delivered) {
            self.schedule_arrival(id, cargo);
        }
    }

    fn schedule_arrival(&mut self, id: StreamId, cargo: Cargo) {
        let StreamId { from, to, .. } = id;
        let undelayed = match cargo {
            Cargo::Raft(_) => self.network.arrival(self.now, from, to),
            Cargo::Command(_) => self.now,
        };

        let mut arrival = undelayed;
        for (delay, share) in &self.connections.links[from.index()][to.index()].impairment.delays {
            if self.network.rng.chance(*share) {
                arrival = arrival + delay.draw(&mut self.network.rng);
            }
        }
        let connection = self.connections.get(id);
        arrival = arrival.max(connection.delayed_until);
        if arrival > undelayed {
            connection.delayed_until = arrival;
        }

        let event = match cargo {
            Cargo::Raft(message) => Event::Deliver(self.in_flight.insert_with(|| Some(Envelope { from, to, message }))),
            Cargo::Command(command) => Event::Forwarded { to, command },
        };
        self.queue.push(arrival, event);
    }
}
