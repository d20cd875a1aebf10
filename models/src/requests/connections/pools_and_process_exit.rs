//! Opens the connections of pools and persistent clients, and closes a process's connections when it exits.

use gameday_algorithms::connection::{Client, Closure, Connection, ConnectionId, Owner, Stream};
use gameday_algorithms::ids::{CallId, ReplicaId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use sim_core::SimDuration;

use super::Runtime;
use super::registry::Action;

impl Runtime<'_, '_> {
    /// Opens a connection instantly, because its owner has already simulated the handshake. Returns `None` if the
    /// replica is not listening or is at its connection limit.
    fn open_at_once(&mut self, to: ReplicaId, owner: Owner) -> Option<ConnectionId> {
        if !(self.servers[to].has_room() && self.make_room(to)) {
            return None;
        }
        let connection = Connection::new(self.cx.now, self.servers[to].service, self.address(to), owner, true);
        let id = self.table().insert(connection);
        self.accept(id);
        self.arm(id);
        Some(id)
    }

    /// Opens a connection for a pool.
    pub(crate) fn open_pooled(&mut self, to: ReplicaId) -> Option<ConnectionId> {
        self.open_at_once(to, Owner::Pool)
    }

    /// Connects a persistent client to the replica `to`. On failure, the client retries after its reconnection delay
    /// plus `extra`.
    pub(super) fn connect_client(&mut self, id: WorkloadId, client: u32, to: Option<ReplicaId>, extra: SimDuration) {
        match to.filter(|to| self.open_at_once(*to, Owner::Persistent(id, client)).is_some()) {
            Some(to) => self.requests.client_connected(self.cx, id, client, to),
            None => self.requests.reconnect_later(self.cx, id, client, extra),
        }
    }

    /// Sends an attempt on an open pooled connection. Returns false if the server closes the connection as idle before
    /// the request arrives.
    pub(super) fn send_pooled(&mut self, call: CallId, id: ConnectionId) -> bool {
        let connection = self.table()[id];
        let server = self.requests.connections.server_settings(connection.service);
        if server.idle_timeout.is_some() || server.max_age.is_some() {
            if self.loses_race(call, Client::Replica(ReplicaId(self.requests[call].caller - 1)), id) {
                self.close_at_server(id, Closure::Abrupt);
                return false;
            }
            self.table().add_stream(call, Stream::On { connection: id, is_sent: true });
        }
        self.count_attempt(call, id);
        true
    }

    /// Closes the connections that pools and client channels have to a replica. Does not fail the requests in progress,
    /// which end separately.
    pub(super) fn close_inbound(&mut self, replica: ReplicaId, closure: Closure) {
        let table = &self.requests.connections.table;
        let mut has_pools = false;
        for id in table.to(replica).filter(|id| table[*id].is_accepted()).collect::<Vec<ConnectionId>>() {
            match self.table()[id].owner {
                Owner::Channel(_) => self.close_at_server(id, closure),
                // Close a pooled connection unless the closure is silent. A silent closure means that the server's node
                // is lost, so nothing tells the pool to close the connection.
                Owner::Pool if closure != Closure::Silent => {
                    self.release_server(id, closure);
                    has_pools = true;
                }
                Owner::Pool | Owner::Persistent(..) => {}
            }
        }
        if has_pools {
            self.requests.connections.actions.push_back(Action::NotifyPools(replica));
        }
    }

    /// Abruptly closes the connections from client channels to a process that exits without sending GOAWAY. Without
    /// GOAWAY, gRPC makes no transparent retries.
    pub(crate) fn close_unannounced(&mut self, replica: ReplicaId) {
        let table = &self.requests.connections.table;
        let open = table.to(replica).filter(|id| table[*id].is_accepted() && self.group_of(*id).is_some());
        for id in open.collect::<Vec<ConnectionId>>() {
            self.close_at_server(id, Closure::Abrupt);
        }
    }

    /// Resets the connections from client channels to a replica that keeps running, and fails the requests on them.
    pub(super) fn reset_channels(&mut self, replica: ReplicaId) {
        let table = &self.requests.connections.table;
        let open = table.to(replica).filter(|id| table[*id].is_accepted() && self.group_of(*id).is_some());
        for id in open.filter(|id| self.obstacle_of(*id).is_none()).collect::<Vec<ConnectionId>>() {
            self.reset(id);
        }
    }

    /// Disconnects a replica's persistent clients.
    pub(super) fn close_persistent(&mut self, replica: ReplicaId, is_silent: bool) {
        let mut lost = vec![Vec::new(); self.requests.workloads.len()];
        for id in self.table().to(replica).collect::<Vec<ConnectionId>>() {
            if let Owner::Persistent(workload, client) = self.table()[id].owner {
                lost[usize::from(workload.0)].push(client);
                self.close(id);
            }
        }
        for (workload, lost) in (0..).map(WorkloadId).zip(lost).filter(|(_, lost)| !lost.is_empty()) {
            self.requests.clients_disconnected(self.cx, (workload, replica), &lost, is_silent);
        }
    }

    /// Discards the channels of a replica whose process has ended, and cancels the calls that they have not sent.
    pub(super) fn close_outbound(&mut self, replica: ReplicaId) {
        let connections = &self.requests.connections;
        let client = Client::Replica(replica);
        if connections.routes.is_empty() {
            return;
        }
        let queues = connections.groups.queues().filter(|(key, _)| key.channel.client == client);
        let mut unsent: Vec<CallId> = queues.flat_map(|(_, queue)| queue).copied().collect();
        let open: Vec<ConnectionId> = connections.table.opened_by(replica).collect();
        // Also cancel requests already sent on a stalled connection, because nothing else would ever end them.
        for &id in &open {
            let is_stalled = connections.table[id].is_stalled();
            let is_sent =
                |call: &CallId| matches!(connections.table.stream(*call), Some(Stream::On { is_sent: true, .. }));
            unsent.extend(connections.table.calls(id).iter().copied().filter(|call| is_stalled || !is_sent(call)));
        }
        open.into_iter().for_each(|id| self.close(id));
        for call in unsent {
            self.dequeue(call);
            self.fail(call, Outcome::Cancelled);
        }
        self.requests.connections.groups.forget(client);
        self.requests.connections.resolvers.retain(|channel, _| channel.client != client);
    }
}
