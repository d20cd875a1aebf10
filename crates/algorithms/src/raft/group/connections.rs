//! Carries the messages of a group over TCP, as etcd's `rafthttp` does.
//!
//! Each member has two streams to each other member: one for log entries, and one for everything else. A lost packet
//! therefore delays the later messages of its stream. A group without connections loses single messages for good, which
//! is the harder test of Raft's safety.

use std::collections::VecDeque;

use sim_core::{Draw, EventHandle, SimDuration, Time};

use super::{Envelope, Event, Group, Watch};
use crate::network::impairment::Impairment;
use crate::network::stream::{KEEPALIVE_EVERY, Path, Stream};
use crate::network::transport::transmissions;
use crate::raft::{Body, MemberId, Members, Message};

/// The round trip between two members in one zone.
const LOCAL_ROUND_TRIP: SimDuration = SimDuration::from_micros(400);
/// Heartbeats may be skipped if one is this unlikely to come too late. At ten per second, that is once in 30 years.
const NEGLIGIBLE: f64 = 1e-10;

/// What a stream carries.
#[derive(Clone, Debug)]
pub(super) enum Cargo {
    Raft(Message),
    /// A command that a follower forwards to its leader.
    Command(u64),
    Keepalive,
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
}

/// The connections between all members.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections {
    /// One row for each sender. Empty if the group has no connections.
    links: Vec<Vec<[Connection; 2]>>,
    impairments: Vec<Vec<Impairment>>,
    /// Whether anything has ever been able to hold up a message. Until then, none needs a look at its stream.
    pub(super) are_inspected: bool,
    /// The forwarded commands that have arrived, each with its receiver.
    pub(super) commands: VecDeque<(MemberId, u64)>,
}

impl Connections {
    pub(super) fn exist(&self) -> bool {
        !self.links.is_empty()
    }

    fn get(&mut self, id: StreamId) -> &mut Connection {
        &mut self.links[id.from.index()][id.to.index()][usize::from(id.is_for_entries)]
    }
}

impl<W: Watch> Group<W> {
    /// Makes the members communicate over TCP connections.
    pub fn connect(&mut self) {
        let count = self.hosts.len();
        self.connections.links = vec![vec![Default::default(); count]; count];
        self.connections.impairments = vec![vec![Impairment::default(); count]; count];
    }

    /// Replaces the impairment of one direction of a connected group. Returns false if it had none and has none.
    pub fn impair(&mut self, from: MemberId, to: MemberId, impairment: Impairment) -> bool {
        let current = &mut self.connections.impairments[from.index()][to.index()];
        if current.is_none() && impairment.is_none() {
            return false;
        }

        *current = impairment;
        self.connections.are_inspected = true;
        self.leave_idle();
        true
    }

    /// Whether a command that is forwarded now would only take the usual latency, so that the caller can deliver it.
    pub fn forwards_freely(&self, from: MemberId, to: MemberId) -> bool {
        let is_clear = !self.connections.are_inspected || self.is_clear(StreamId { from, to, is_for_entries: false });
        is_clear && !self.is_paused(to)
    }

    /// Sends a command from a follower to its leader. `next_forwarded` returns it later, unless it is lost.
    pub fn forward(&mut self, from: MemberId, to: MemberId, command: u64) {
        let id = StreamId { from, to, is_for_entries: false };
        self.use_stream(id, |stream, path| stream.send(path, Cargo::Command(command)));
    }

    /// Returns the next forwarded command that has arrived, with its receiver.
    pub fn next_forwarded(&mut self) -> Option<(MemberId, u64)> {
        self.connections.commands.pop_front()
    }

    /// Whether loss or delay could keep heartbeats from a follower for an election timeout.
    pub fn may_miss_heartbeats(&self) -> bool {
        if !self.connections.are_inspected {
            return false;
        }

        let deadline = Time::ZERO + self.election_timeout;
        let first = Time::ZERO + self.heartbeat;
        let resent = transmissions(LOCAL_ROUND_TRIP, first).chain([first + self.heartbeat]);
        let chances = resent.filter(|time| *time < deadline).count().max(1);

        // With pre-vote and the quorum check, one follower that times out disturbs nobody.
        let running = self.hosts.iter().filter(|host| host.is_up).count();
        let has_spare = running > self.hosts.len() / 2 + 1 && self.hosts[0].member.resists_disruption();
        let chances = if has_spare { 2 * chances } else { chances };

        self.connections.impairments.iter().flatten().any(|impairment| {
            // A packet or its acknowledgement can be lost.
            let all_fail: f64 = std::iter::repeat_n(2.0 * impairment.loss, chances).product();
            all_fail > NEGLIGIBLE || impairment.has_delay()
        })
    }

    #[inline(never)]
    pub(super) fn send_on_stream(&mut self, from: MemberId, to: MemberId, message: Message) {
        let Some(message) = self.pace(from, to, message) else { return };
        let id = StreamId { from, to, is_for_entries: matches!(message.body, Body::Append { .. }) };
        if self.is_clear(id) {
            self.post(from, to, message);
        } else {
            self.use_stream(id, |stream, path| stream.send(path, Cargo::Raft(message)));
        }
    }

    pub(super) fn wake_stream(&mut self, id: StreamId) {
        self.connections.get(id).timer = None;
        self.use_stream(id, Stream::wake);
    }

    /// Closes the connections of a member that has stopped.
    pub(super) fn disconnect(&mut self, member: MemberId) {
        if let Some(transfers) = &mut self.transfers {
            transfers.abort(member);
        }
        for other in Members::first(self.connections.links.len()).iter() {
            for (from, to) in [(member, other), (other, member)] {
                let closed = std::mem::take(&mut self.connections.links[from.index()][to.index()]);
                for timer in closed.into_iter().filter_map(|connection| connection.timer) {
                    self.queue.cancel(timer);
                }
            }
        }
    }

    /// Lets the streams between two members notice a new cut.
    pub(super) fn keep_alive(&mut self, first: MemberId, second: MemberId) {
        for (from, to) in [(first, second), (second, first)] {
            for is_for_entries in [false, true] {
                let id = StreamId { from, to, is_for_entries };
                let silence = self.silence(id);
                self.use_stream(id, |stream, path| stream.keep_alive(path.now, Cargo::Keepalive, silence));
            }
        }
    }

    /// The time since a stream last carried a message. It decides the order in which streams reconnect after a cut.
    fn silence(&mut self, StreamId { from, to, is_for_entries }: StreamId) -> SimDuration {
        let since_keepalive = KEEPALIVE_EVERY.scale(self.network.rng.unit());
        let Some(leader) = self.leader().filter(|id| *id == from || *id == to && !is_for_entries) else {
            return since_keepalive;
        };

        let since_heartbeat = self.clock(leader).since(self.member(leader).last_heartbeat()).min(KEEPALIVE_EVERY);
        match self.network.arrivals.get(from.index() * self.hosts.len() + to.index()) {
            Some(arrival) if leader == to || is_for_entries => since_heartbeat.min(self.now.since(*arrival)),
            _ => since_heartbeat,
        }
    }

    pub(super) fn loss(&self, from: MemberId, to: MemberId) -> f64 {
        self.connections.impairments[from.index()][to.index()].loss
    }

    /// The mean one-way latency between two members, without faults.
    pub(super) fn latency(&self, from: MemberId, to: MemberId) -> SimDuration {
        LOCAL_ROUND_TRIP / 2 + self.network.distances[from.index() * self.hosts.len() + to.index()]
    }

    /// Whether nothing can hold up the next message of a stream.
    fn is_clear(&self, StreamId { from, to, is_for_entries }: StreamId) -> bool {
        let is_intact = [(from, to), (to, from)].into_iter().all(|(from, to)| {
            !self.network.cut[from.index()].contains(to)
                && self.connections.impairments[from.index()][to.index()].is_none()
        });
        is_intact && self.connections.links[from.index()][to.index()][usize::from(is_for_entries)].stream.is_drained()
    }

    /// Calls `action` with a stream, and then sets its timer and passes on what it has delivered.
    fn use_stream(&mut self, id: StreamId, action: impl FnOnce(&mut Stream<Cargo>, &mut Path<'_>)) {
        let StreamId { from, to, is_for_entries } = id;
        let latency = self.latency(from, to);
        let Connections { links, impairments, .. } = &mut self.connections;
        let directions = [(from, to), (to, from)].map(|(from, to)| {
            (!self.network.cut[from.index()].contains(to)).then(|| &impairments[from.index()][to.index()])
        });
        let Connection { stream, timer } = &mut links[from.index()][to.index()][usize::from(is_for_entries)];
        action(stream, &mut Path { now: self.now, directions, latency, rng: &mut self.network.rng });

        if let Some(timer) = timer.take() {
            self.queue.cancel(timer);
        }
        *timer = stream.due().map(|time| self.queue.push(time, Event::Stream(id)));

        for cargo in stream.delivered.drain(..) {
            let event = match cargo {
                Cargo::Raft(message) => {
                    Event::Deliver(self.in_flight.insert_with(|| Some(Envelope { from, to, message })))
                }
                Cargo::Command(command) => Event::Forwarded { to, command },
                Cargo::Keepalive => continue,
            };
            self.queue.push(self.now, event);
        }
    }
}
