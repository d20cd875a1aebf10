//! The table of all connections, with the calls that use them and each replica's connection counts.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};

use sim_core::Time;

use super::state::ServerSide;
use super::{ChannelKey, Client, Closure, Connection, ConnectionId, GroupKey, Owner};
use crate::ids::{CallId, ReplicaId, TaskId};
use crate::support::slots::Slots;
use crate::support::table::Id;

/// Whether a call's current attempt is waiting for a connection or has been assigned to one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// The attempt is waiting for a connection. The fields are the connection group and the time at which the wait
    /// began.
    Queued(GroupKey, Time),
    /// The attempt is assigned to a connection. `is_sent` is false while the connection opens, or if the server has
    /// lost the connection.
    On { connection: ConnectionId, is_sent: bool },
}

/// One replica's list of inbound connections, and its connection counts.
#[derive(Clone, Copy, Debug, Default)]
struct Ends {
    /// The ends of the linked list of connections to the replica, oldest first.
    first: Option<ConnectionId>,
    last: Option<ConnectionId>,
    accepted: u32,
    pooled: u32,
    outbound: u32,
    /// Whether the replica has released a connection since the latest sample.
    has_released: bool,
}

/// All connections.
#[derive(Clone, Default)]
pub struct ConnectionTable {
    connections: Slots<Connection>,
    /// The connection list and counts of each replica.
    ends: Vec<Ends>,
    /// The calls on each connection, indexed by `ConnectionId::index`.
    calls: Vec<Vec<CallId>>,
    /// Each call's ID, stream and position in `calls`, indexed by `CallId::index`.
    streams: Vec<Option<(CallId, Stream, usize)>>,
    /// Maps a request to its connection if they share one slot of the replica's connection limit.
    tenants: BTreeMap<TaskId, ConnectionId>,
}

impl Index<ConnectionId> for ConnectionTable {
    type Output = Connection;

    fn index(&self, id: ConnectionId) -> &Connection {
        &self.connections[id]
    }
}

impl IndexMut<ConnectionId> for ConnectionTable {
    fn index_mut(&mut self, id: ConnectionId) -> &mut Connection {
        &mut self.connections[id]
    }
}

/// Returns the element at `index`, first extending the list with default values if it is too short.
pub(super) fn get_or_grow<T: Default>(list: &mut Vec<T>, index: usize) -> &mut T {
    if list.len() <= index {
        list.resize_with(index + 1, T::default);
    }
    &mut list[index]
}

/// Returns the replica that opened this HTTP or gRPC connection, or `None` if a workload or a pool owns it.
fn caller(connection: &Connection) -> Option<ReplicaId> {
    match connection.owner {
        Owner::Channel(GroupKey { channel: ChannelKey { client: Client::Replica(replica), .. }, .. }) => Some(replica),
        _ => None,
    }
}

impl ConnectionTable {
    pub fn get(&self, id: ConnectionId) -> Option<&Connection> {
        self.connections.get(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Connection> {
        self.connections.iter()
    }

    fn ends(&self, replica: ReplicaId) -> Ends {
        self.ends.get(replica.index()).copied().unwrap_or_default()
    }

    /// The connections to a replica, oldest first, including those that only the client still holds.
    pub fn to(&self, replica: ReplicaId) -> impl Iterator<Item = ConnectionId> {
        std::iter::successors(self.ends(replica).first, |id| self[*id].next)
    }

    /// Returns the outbound HTTP and gRPC connections that a replica has opened.
    pub fn opened_by(&self, replica: ReplicaId) -> impl Iterator<Item = ConnectionId> {
        let owned = self.connections.ids().filter(move |id| caller(&self[*id]) == Some(replica));
        owned.take(self.ends(replica).outbound as usize)
    }

    /// The number of connections that a replica has accepted and still holds.
    pub fn accepted(&self, replica: ReplicaId) -> u32 {
        self.ends(replica).accepted
    }

    /// The number of a replica's client and upstream connections.
    pub fn sockets(&self, replica: ReplicaId) -> u32 {
        self.ends(replica).accepted + self.ends(replica).outbound
    }

    /// Whether any connection pool holds a connection to the replica, even one that the server has closed.
    pub fn is_pooled(&self, replica: ReplicaId) -> bool {
        self.ends(replica).pooled > 0
    }

    /// Returns whether a replica has held any connection since this method was last called for it.
    pub fn take_was_connected(&mut self, replica: ReplicaId) -> bool {
        let ends = get_or_grow(&mut self.ends, replica.index());
        std::mem::take(&mut ends.has_released) || ends.accepted > 0
    }

    pub fn insert(&mut self, connection: Connection) -> ConnectionId {
        if let Some(caller) = caller(&connection) {
            get_or_grow(&mut self.ends, caller.index()).outbound += 1;
        }
        let ends = get_or_grow(&mut self.ends, connection.to.replica.index());
        let id = self.connections.insert_with(|| connection);
        self.connections[id].previous = ends.last;
        match ends.last.replace(id) {
            Some(last) => self.connections[last].next = Some(id),
            None => ends.first = Some(id),
        }
        ends.pooled += u32::from(connection.owner == Owner::Pool);
        id
    }

    /// Removes a connection whose server side is not open, and detaches any calls that are still assigned to it.
    pub fn remove(&mut self, now: Time, id: ConnectionId) {
        while let Some(&call) = self.calls(id).last() {
            self.take_stream(now, call);
        }
        let connection = self[id];
        assert!(!connection.is_accepted(), "the server closes a connection before it is removed");
        self.connections.remove(id);
        if let Some(caller) = caller(&connection) {
            self.ends[caller.index()].outbound -= 1;
        }
        let ends = &mut self.ends[connection.to.replica.index()];
        ends.pooled -= u32::from(connection.owner == Owner::Pool);
        match connection.previous {
            Some(previous) => self.connections[previous].next = connection.next,
            None => ends.first = connection.next,
        }
        match connection.next {
            Some(next) => self.connections[next].previous = connection.previous,
            None => ends.last = connection.previous,
        }
    }

    /// Completes the handshake of a connection. `expires` is the time at which the connection will reach its maximum
    /// age.
    pub fn accept(&mut self, now: Time, id: ConnectionId, expires: Time) {
        let connection = &mut self.connections[id];
        (connection.server, connection.handshake) = (ServerSide::Accepted, None);
        (connection.since, connection.expires) = (now, expires);
        connection.hear(now);
        self.ends[connection.to.replica.index()].accepted += 1;
    }

    /// Closes the server side of an accepted connection.
    pub fn close_server(&mut self, id: ConnectionId, closure: Closure) {
        let connection = &mut self.connections[id];
        connection.server = ServerSide::Closed(closure);
        let ends = &mut self.ends[connection.to.replica.index()];
        (ends.accepted, ends.has_released) = (ends.accepted - 1, true);
    }

    /// The calls on a connection.
    pub fn calls(&self, id: ConnectionId) -> &[CallId] {
        self.calls.get(id.index()).map_or(&[], Vec::as_slice)
    }

    #[inline]
    pub fn stream(&self, call: CallId) -> Option<Stream> {
        let (owner, stream, _) = self.streams.get(call.index())?.as_ref()?;
        (*owner == call).then_some(*stream)
    }

    /// Records that a call is queued for a connection or assigned to one. The call must not have a stream yet.
    pub fn add_stream(&mut self, call: CallId, stream: Stream) {
        let mut position = 0;
        if let Stream::On { connection: id, .. } = stream {
            let calls = get_or_grow(&mut self.calls, id.index());
            position = calls.len();
            calls.push(call);
            let connection = &mut self.connections[id];
            connection.streams += 1;
            connection.requests = connection.requests.saturating_add(1);
        }
        let previous = get_or_grow(&mut self.streams, call.index()).replace((call, stream, position));
        assert!(previous.is_none(), "a stream outlived its attempt");
    }

    pub fn mark_sent(&mut self, call: CallId) {
        if let Some((_, Stream::On { is_sent, .. }, _)) = &mut self.streams[call.index()] {
            *is_sent = true;
        }
    }

    /// Removes and returns the record that a call is queued for a connection or assigned to one, if there is such a
    /// record.
    pub fn take_stream(&mut self, now: Time, call: CallId) -> Option<Stream> {
        let (_, stream, position) = self.streams.get_mut(call.index())?.take_if(|(owner, ..)| *owner == call)?;
        if let Stream::On { connection: id, .. } = stream {
            let calls = &mut self.calls[id.index()];
            calls.swap_remove(position);
            if let Some((.., moved)) = calls.get(position).and_then(|moved| self.streams[moved.index()].as_mut()) {
                *moved = position;
            }
            let connection = &mut self.connections[id];
            connection.streams -= 1;
            if connection.streams == 0 && !connection.is_connecting() {
                connection.since = now;
            }
        }
        Some(stream)
    }

    /// Returns all calls that are queued for a connection or assigned to one.
    pub fn streams(&self) -> impl Iterator<Item = (CallId, Stream)> {
        self.streams.iter().flatten().map(|(call, stream, _)| (*call, *stream))
    }

    /// Makes a request and its connection share one slot of the replica's connection limit, so that they are not
    /// counted twice.
    pub fn share_slot(&mut self, id: ConnectionId, task: TaskId) {
        self[id].tenant = Some(task);
        self.tenants.insert(task, id);
    }

    /// Undoes `share_slot` for a request. If its connection is still open, returns the replica whose connection limit
    /// must count that connection again.
    #[inline(always)]
    pub fn unshare_slot(&mut self, task: TaskId) -> Option<ReplicaId> {
        if self.tenants.is_empty() { None } else { self.remove_tenant(task) }
    }

    #[inline(never)]
    fn remove_tenant(&mut self, task: TaskId) -> Option<ReplicaId> {
        let connection = self.connections.get_mut(self.tenants.remove(&task)?)?;
        connection.tenant = None;
        connection.is_accepted().then_some(connection.to.replica)
    }

    /// Panics unless the counts and lists agree with the connections.
    pub fn check(&self) {
        let mut counts = vec![(0, 0, 0); self.ends.len()];
        for id in self.connections.ids() {
            let connection = &self[id];
            assert_eq!(connection.streams as usize, self.calls(id).len(), "streams of connection {id:?}");
            counts[connection.to.replica.index()].0 += u32::from(connection.is_accepted());
            counts[connection.to.replica.index()].1 += 1;
            caller(connection).into_iter().for_each(|caller| counts[caller.index()].2 += 1);
        }
        for (index, (ends, counts)) in self.ends.iter().zip(counts).enumerate() {
            let kept = (ends.accepted, self.to(ReplicaId::of(index)).count(), ends.outbound);
            assert_eq!(kept, counts, "accepted, inbound and outbound connections of replica {index}");
        }
    }
}
