//! The state of one connection, and its next deadline.
//!
//! The two ends are tracked separately, because the server can lose a connection without the client noticing.

use sim_core::{EventHandle, SimDuration, Time};

use super::{ConnectError, KeepalivePing};
use crate::ids::{PodId, ReplicaId, ServiceId, TaskId, WorkloadId};
use crate::place::RegionId;
use crate::support::slots::SlotId;

/// Identifies a connection until its owner drops it.
pub type ConnectionId = SlotId<Connection>;

/// Represents the IP address of a pod. A replacement pod can reuse the `ReplicaId`, but has a different address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    pub replica: ReplicaId,
    pub pod: Option<PodId>,
}

/// A process that makes calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    Replica(ReplicaId),
    Workload(WorkloadId, RegionId, u32),
}

/// Identifies a channel: the connections from one client to one service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChannelKey {
    pub client: Client,
    /// The index of the route, which holds the target service and the client's connection settings for that service.
    pub route: u32,
}

/// Identifies a group of interchangeable connections from one client: its connections to one address or, with L4
/// balancing, all its connections to the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupKey {
    pub channel: ChannelKey,
    pub address: Option<Address>,
}

/// The client side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A connection pool owns the connection, and lends it to tasks.
    Pool,
    /// The workload's persistent client with this index owns the connection.
    Persistent(WorkloadId, u32),
    Channel(GroupKey),
}

/// The next step of opening a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// The client sends a SYN.
    Syn,
    /// The client learns that it was refused.
    Refused(ConnectError),
    /// The last handshake message arrives, and the connection is established.
    Done,
}

/// How the server side of a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closure {
    /// The server sent a GOAWAY or a FIN. Requests in progress complete.
    Graceful,
    /// The server reset the connection, as in a crash.
    Abrupt,
    /// The server side disappeared without the client noticing, as on a lost node or behind a partition.
    Silent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerSide {
    Pending,
    Accepted,
    Closed(Closure),
}

/// Something that happens to a connection at a known time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deadline {
    Handshake(Handshake),
    ConnectTimeout,
    MaxAge,
    /// The server closes a draining connection, because it has no requests left or its grace period is over.
    Drained,
    ServerIdle,
    ClientIdle,
    Ping,
    PingTimeout,
    /// TCP retransmits data that has been unacknowledged since this time.
    Retransmit(Time),
}

/// The timeouts of both ends. [`SimDuration::MAX`] means none.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    pub connect: SimDuration,
    pub server_idle: SimDuration,
    pub client_idle: SimDuration,
    pub grace: SimDuration,
    pub ping: Option<KeepalivePing>,
}

/// A connection between a client and a replica.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    pub service: ServiceId,
    pub to: Address,
    pub owner: Owner,
    /// Whether the service's balancer counts this connection as load on the replica.
    pub is_balanced: bool,
    pub(super) server: ServerSide,
    pub(super) handshake: Option<Handshake>,
    is_draining: bool,
    pub(super) streams: u32,
    pub(super) requests: u32,
    /// If the connection is still opening, the time at which its handshake began. If it is open, the time at which it
    /// last became idle.
    pub(super) since: Time,
    /// When the client last heard from the server.
    heard: Time,
    pub(super) expires: Time,
    /// The time of the next handshake step or retransmission.
    step_at: Time,
    stalled_since: Option<Time>,
    /// The request that shares a slot with this connection, if any. The request and the connection together count only
    /// once towards the replica's connection limit.
    pub(super) tenant: Option<TaskId>,
    timer: Option<(Time, EventHandle)>,
    /// This connection's neighbours in the linked list of connections to the same replica.
    pub(super) previous: Option<ConnectionId>,
    pub(super) next: Option<ConnectionId>,
}

impl Connection {
    /// Creates a connection that is about to send its first SYN.
    pub fn new(now: Time, service: ServiceId, to: Address, owner: Owner, is_balanced: bool) -> Connection {
        Connection {
            service,
            to,
            owner,
            is_balanced,
            server: ServerSide::Pending,
            handshake: Some(Handshake::Syn),
            is_draining: false,
            streams: 0,
            requests: 0,
            since: now,
            heard: now,
            expires: Time::MAX,
            step_at: now,
            stalled_since: None,
            tenant: None,
            timer: None,
            previous: None,
            next: None,
        }
    }

    pub fn is_connecting(&self) -> bool {
        self.handshake.is_some()
    }

    /// When the first SYN was sent. It is valid only while the connection opens.
    pub fn handshake_started(&self) -> Time {
        self.since
    }

    /// Whether the server has accepted the connection and not closed it.
    pub fn is_accepted(&self) -> bool {
        self.server == ServerSide::Accepted
    }

    pub fn closure(&self) -> Option<Closure> {
        if let ServerSide::Closed(closure) = self.server { Some(closure) } else { None }
    }

    /// Whether the connection takes no new requests.
    pub fn is_draining(&self) -> bool {
        self.is_draining
    }

    pub fn is_stalled(&self) -> bool {
        self.stalled_since.is_some()
    }

    /// Whether this connection takes its own slot in the replica's connection limit. It does not while it shares a slot
    /// with one of its requests.
    pub fn has_own_slot(&self) -> bool {
        self.is_accepted() && self.tenant.is_none()
    }

    /// The requests in flight.
    pub fn streams(&self) -> u32 {
        self.streams
    }

    /// The number of requests since the connection opened.
    pub fn requests(&self) -> u32 {
        self.requests
    }

    pub fn idle_since(&self) -> Option<Time> {
        (self.streams == 0 && !self.is_connecting()).then_some(self.since)
    }

    /// Checks whether a request sent now would reach the server after the server has closed the idle connection. If so,
    /// returns the time at which the client learns of the close.
    ///
    /// The server's idle timer starts half a round trip before the client receives the last response, and a new request
    /// takes half a round trip to reach the server. A request therefore loses this race if it is sent less than one
    /// round trip before the client learns of the close.
    pub fn loses_race(&self, now: Time, server_idle: SimDuration, round_trip: SimDuration) -> Option<Time> {
        let closes = self.idle_since().filter(|_| self.is_accepted())? + server_idle;
        (now + round_trip > closes).then_some(closes.max(now))
    }

    pub fn schedule_handshake(&mut self, step: Handshake, at: Time) {
        (self.handshake, self.step_at) = (Some(step), at);
    }

    /// Schedules the next SYN: 1s, 3s, 7s and so on after the first.
    pub fn retransmit_syn(&mut self, now: Time) {
        self.schedule_handshake(Handshake::Syn, now + now.since(self.since) + SimDuration::from_secs(1));
    }

    /// Stops the connection from taking new requests. Returns false if it was already draining.
    pub fn drain(&mut self) -> bool {
        !std::mem::replace(&mut self.is_draining, true)
    }

    /// Records that the server has acknowledged everything.
    pub fn hear(&mut self, now: Time) {
        (self.heard, self.stalled_since) = (now, None);
    }

    /// Records unacknowledged data, and the time of its next retransmission.
    pub fn stall(&mut self, now: Time, retransmit_at: Time) {
        self.stalled_since.get_or_insert(now);
        self.step_at = retransmit_at;
    }

    /// Returns when the connection's pending timer fires, or `Time::MAX` if it has none.
    pub fn timer_at(&self) -> Time {
        self.timer.map_or(Time::MAX, |(at, _)| at)
    }

    /// Replaces the connection's timer, and returns the event handle of the previous timer.
    pub fn set_timer(&mut self, timer: Option<(Time, EventHandle)>) -> Option<EventHandle> {
        std::mem::replace(&mut self.timer, timer).map(|(_, handle)| handle)
    }

    /// The earliest deadline. Its time is [`Time::MAX`] if there is none.
    pub fn next_deadline(&self, timeouts: &Timeouts) -> (Time, Deadline) {
        let mut next = (Time::MAX, Deadline::ClientIdle);
        let mut offer = |at: Time, deadline: Deadline| {
            if at < next.0 {
                next = (at, deadline);
            }
        };
        if let Some(step) = self.handshake {
            offer(self.since + timeouts.connect, Deadline::ConnectTimeout);
            offer(self.step_at, Deadline::Handshake(step));
            return next;
        }
        if self.streams == 0 {
            offer(self.since + timeouts.client_idle, Deadline::ClientIdle);
        }
        match (self.is_accepted(), self.is_draining, self.streams) {
            (false, ..) => {}
            (true, true, 0) => offer(self.since, Deadline::Drained),
            (true, true, _) => offer(self.expires + timeouts.grace, Deadline::Drained),
            (true, false, streams) => {
                offer(self.expires, Deadline::MaxAge);
                if streams == 0 {
                    offer(self.since + timeouts.server_idle, Deadline::ServerIdle);
                }
            }
        }
        match (self.stalled_since, timeouts.ping) {
            (Some(since), ping) => {
                offer(self.step_at, Deadline::Retransmit(since));
                offer(ping.map_or(Time::MAX, |ping| since + ping.timeout), Deadline::PingTimeout);
            }
            (None, Some(ping)) if self.streams > 0 => offer(self.heard + ping.interval, Deadline::Ping),
            (None, _) => {}
        }
        next
    }
}
