//! Makes snapshots take time to send and to restore.
//!
//! A follower acknowledges a snapshot after it has restored it, as in hashicorp/raft. The leader goes on compacting its
//! log meanwhile, so the follower can need the next snapshot at once (hashicorp/consul issue 9609).
//!
//! Not modelled: the load that a snapshot puts on the leader, and the restore of a member's own snapshot at a restart.

use sim_core::{SimDuration, Time};

use super::{Envelope, Event, Group, Watch};
use crate::raft::{Body, Index, MemberId, Message};

/// The payload of one TCP packet, in bytes.
const PACKET: f64 = 1_448.0;
/// The most that TCP sends in one round trip, with Linux's default `tcp_wmem`.
const WINDOW: u64 = 4 << 20;

/// The speeds of snapshots in bytes per second, and the chunk that each member was last sent.
#[derive(Clone, Debug)]
pub(super) struct Transfers {
    send_rate: f64,
    restore_rate: f64,
    latest: Vec<Option<Chunk>>,
}

#[derive(Clone, Copy, Debug)]
struct Chunk {
    /// The sender, the snapshot's index and the offset.
    id: (MemberId, Index, u64),
    done: Time,
}

impl Transfers {
    pub(super) fn abort(&mut self, receiver: MemberId) {
        self.latest[receiver.index()] = None;
    }

    /// Extends the transfer to a member that was paused from `since` until `now`.
    pub(super) fn postpone(&mut self, receiver: MemberId, since: Time, now: Time) {
        if let Some(chunk) = self.latest[receiver.index()].as_mut().filter(|chunk| chunk.done > since) {
            chunk.done = now + chunk.done.since(since);
        }
    }
}

impl<W: Watch> Group<W> {
    /// Gives the members of a connected group a state of `bytes`, which a new member can only get as a snapshot. The
    /// rates are in bytes per second.
    pub fn load_state(&mut self, bytes: u64, send_rate: f64, restore_rate: f64) {
        self.transfers = Some(Transfers { send_rate, restore_rate, latest: vec![None; self.hosts.len()] });
        self.connections.are_inspected = true;
        for host in &mut self.hosts {
            host.member.replace_log_with_snapshot(bytes, WINDOW);
        }
    }

    /// Holds back a chunk of a snapshot for as long as it takes. Returns the message if it can be sent now.
    pub(super) fn pace(&mut self, from: MemberId, to: MemberId, message: Message) -> Option<Message> {
        let Body::Chunk { snapshot, offset, bytes } = message.body else { return Some(message) };
        let round_trip = (self.latency(from, to) * 2).as_secs_f64();
        // TCP's throughput under loss (Mathis et al., 1997).
        let tcp_rate = PACKET / round_trip * (1.5 / self.loss(from, to)).sqrt();
        let Some(transfers) = &mut self.transfers else { return Some(message) };

        // The leader repeats a chunk with every heartbeat.
        let id = (from, snapshot.last.index, offset);
        if let Some(chunk) = transfers.latest[to.index()].filter(|chunk| chunk.id == id) {
            return (chunk.done <= self.now).then_some(message);
        }

        // A real sender does not stop while it waits for the acknowledgement of a chunk.
        let mut seconds = (bytes as f64 / transfers.send_rate.min(tcp_rate) - round_trip).max(0.0);
        if offset + bytes == snapshot.bytes {
            seconds += snapshot.bytes as f64 / transfers.restore_rate * self.hosts[to.index()].disk_slowness;
        }
        let done = self.now + SimDuration::from_secs_f64(seconds);
        transfers.latest[to.index()] = Some(Chunk { id, done });

        let slot = self.in_flight.insert_with(|| Some(Envelope { from, to, message }));
        self.queue.push(done, Event::Paced(slot));
        None
    }

    /// Sends a chunk whose time has passed, unless its transfer was abandoned.
    pub(super) fn send_paced(&mut self, Envelope { from, to, message }: Envelope) {
        let latest = self.transfers.as_ref().and_then(|transfers| transfers.latest[to.index()]);
        if latest.is_some_and(|chunk| chunk.done == self.now) && !self.is_paused(to) {
            self.send_on_stream(from, to, message);
        }
    }
}
