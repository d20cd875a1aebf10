//! Carries a call attempt over a client's connections: acquires a stream on a connection, sends the request, and
//! releases the stream.

use gameday_algorithms::connection::{
    ChannelKey, Client, Closure, ConnectError, ConnectionId, GroupKey, HttpProtocol, NameResolution, Slot, Stream,
};
use gameday_algorithms::ids::CallId;
use gameday_algorithms::outcome::{ErrorDetail, Outcome};
use sim_core::Time;

use super::Runtime;
use super::registry::{Action, ClientRoute, is_published};
use super::runtime::cause;
use crate::requests::attribution::Kind;
use crate::service::Replica;
use crate::world::{Event, Fact};

impl Runtime<'_, '_> {
    /// Assigns an attempt to a connection in the group `key`, or queues the attempt if none can take it.
    pub(super) fn request(&mut self, call: CallId, key: GroupKey) {
        let connections = &mut self.requests.connections;
        let &ClientRoute { service, settings, .. } = connections.route(key.channel);
        let is_first = connections.groups.first_queued(key).is_none();
        let slot = if is_first { connections.groups.slot(self.cx.now, key, &settings) } else { Slot::Wait };
        if slot == Slot::Wait {
            connections.record(service, |stats| stats.waits += 1);
        }
        self.take_slot(call, key, slot);
    }

    fn take_slot(&mut self, call: CallId, key: GroupKey, slot: Slot) {
        match slot {
            Slot::Use(id) => self.attach(call, key, id),
            Slot::Open => self.open_for(call, key),
            Slot::Wait => self.enqueue(call, key, Kind::NoConnection),
            Slot::Fail(error) => self.fail_to_connect(call, error),
        }
    }

    pub(super) fn enqueue(&mut self, call: CallId, key: GroupKey, kind: Kind) {
        self.requests.connections.groups.enqueue(key, call);
        self.requests.connections.table.add_stream(call, Stream::Queued(key, self.cx.now));
        self.note_wait(call, kind);
    }

    /// Ends and records any current wait of the call, and starts a new wait attributed to `kind`.
    fn note_wait(&mut self, call: CallId, kind: Kind) {
        self.requests.note_resumed(self.cx.now, call);
        self.requests.note_wait(self.cx.now, call, kind);
    }

    pub(super) fn dequeue(&mut self, call: CallId) {
        let connections = &mut self.requests.connections;
        let Some(Stream::Queued(key, since)) = connections.table.take_stream(self.cx.now, call) else { return };
        connections.groups.dequeue(key, call);
        if !self.awaits_any_address(key) {
            let connections = &mut self.requests.connections;
            let waited = self.cx.now.since(since);
            connections.record(connections.route(key.channel).service, |stats| stats.waited += waited);
        }
    }

    /// Serves the queue that contains `call` in FIFO order, until no connection can take another call.
    pub(super) fn serve_queue(&mut self, call: CallId) {
        let Some(Stream::Queued(key, _)) = self.table().stream(call) else { return };
        if self.awaits_any_address(key) {
            return self.serve_unrouted(key);
        }
        let settings = self.requests.connections.route(key.channel).settings;
        while let Some(call) = self.requests.connections.groups.first_queued(key) {
            let slot = self.requests.connections.groups.slot(self.cx.now, key, &settings);
            if slot == Slot::Wait {
                return;
            }
            self.dequeue(call);
            self.take_slot(call, key, slot);
        }
        self.trim_idle(key.channel);
    }

    fn open_for(&mut self, call: CallId, key: GroupKey) {
        let to = match key.address.map_or_else(|| self.pick_for_connection(call, key.channel), Ok) {
            Ok(to) => to,
            Err(error) => {
                self.back_off(key, self.cx.now, error);
                return self.fail_to_connect(call, error);
            }
        };
        let is_watched = self.requests.connections.route(key.channel).settings.resolve == NameResolution::Watch;
        let Some(id) = self.begin_connection(key, to, is_watched && key.address.is_none()) else {
            return self.fail_for_lack_of_sockets(call, key.channel.client);
        };
        // Fail the call at once if the last connection attempt failed and the server is still unreachable. gRPC
        // reconnects in the background.
        match self.requests.connections.groups.error(key).filter(|_| self.obstacle_of(id).is_some()) {
            Some(error) => self.fail_to_connect(call, error),
            None => self.attach(call, key, id),
        }
        self.advance(id);
    }

    /// Fails a call as nginx does when its `worker_connections` are used up. The failure is attributed to the proxy,
    /// not to the chosen replica.
    pub(super) fn fail_for_lack_of_sockets(&mut self, call: CallId, client: Client) {
        self.unpick(call);
        if let Client::Replica(proxy) = client {
            self.requests.note_failing_at(call, Kind::NoConnection, self.servers[proxy].service);
        }
        self.fail(call, Outcome::Error);
    }

    /// Puts an attempt on a connection that has a free stream.
    fn attach(&mut self, call: CallId, key: GroupKey, id: ConnectionId) {
        let &ClientRoute { service, settings, .. } = self.requests.connections.route(key.channel);
        let connection = self.table()[id];
        let is_current = self.exists(connection.to) && is_published(self.servers, connection.to.replica);
        if settings.resolve != NameResolution::Watch && !is_current {
            self.requests.connections.record(service, |stats| stats.stale_calls += 1);
        }
        if !settings.is_multiplexed() && self.loses_race(call, key.channel.client, id) {
            return self.close(id);
        }
        let connections = &mut self.requests.connections;
        connections.table.add_stream(call, Stream::On { connection: id, is_sent: false });
        if connections.table[id].streams() == connections.max_streams(key.channel) {
            connections.groups.occupy(key, id);
        }
        if settings.max_requests.is_some_and(|most| connections.table[id].requests() >= most) {
            self.drain(id);
        }
        if connection.is_connecting() {
            return self.note_wait(call, cause(self.obstacle_of(id).unwrap_or(ConnectError::Network)));
        }
        self.send(call, id);
        self.arm(id);
    }

    /// Checks whether the server's idle timeout closes the connection while this request is in transit. If so, resets
    /// the request and returns true.
    pub(super) fn loses_race(&mut self, call: CallId, client: Client, id: ConnectionId) -> bool {
        let connection = self.table()[id];
        let Some(timeout) = self.requests.connections.server_settings(connection.service).idle_timeout else {
            return false;
        };
        if connection.idle_since().is_none() || self.obstacle(client, connection.to).is_some() {
            return false;
        }
        let round_trip = self.mean_round_trip(client, connection.to.replica);
        let Some(reset_at) = connection.loses_race(self.cx.now, timeout, round_trip) else { return false };
        self.count_attempt(call, id);
        self.requests.connections.record(connection.service, |stats| stats.idle_resets += 1);
        self.cx.at(reset_at, Event::Reply { call, attempt: self.requests[call].attempts, outcome: Outcome::Reset });
        true
    }

    /// Counts an attempt in the load balancer's statistics for the replica at the other end of its connection. Does
    /// nothing if the balancer picked that replica, because it has then counted the attempt already.
    pub(super) fn count_attempt(&mut self, id: CallId, connection: ConnectionId) {
        let to = self.table()[connection].to;
        if self.requests[id].picked.is_none() && self.exists(to) {
            let Replica { service, backend, upstream, .. } = self.servers[to.replica];
            let call = &mut self.requests[id];
            (call.upstream, call.picked) =
                (upstream, Some(self.servers.pool_of(to.replica).count(self.cx.now, backend)));
            self.cx.emit(Fact::Sent { service, call: id });
        }
    }

    /// Sends an attempt on its established connection.
    pub(super) fn send(&mut self, call: CallId, id: ConnectionId) {
        self.count_attempt(call, id);
        let connection = self.table()[id];
        let obstacle = self.obstacle_of(id);
        if obstacle.is_some() {
            self.requests.connections.record(connection.service, |stats| stats.stalled_calls += 1);
        }
        if (obstacle.is_some() || !connection.is_accepted()) && !connection.is_stalled() {
            self.stall(id, self.cx.now);
        }
        if !connection.is_accepted() {
            // The server has closed the connection, so let the request wait. It fails when a retransmission is answered
            // with a reset or TCP gives up.
            return self.note_wait(call, cause(obstacle.unwrap_or(ConnectError::Network)));
        }
        self.table().mark_sent(call);
        self.requests.note_resumed(self.cx.now, call);
        let attempt = self.requests[call].attempts;
        let to = connection.to.replica;
        self.requests.connections.actions.push_back(Action::Dispatch { call, attempt, to });
    }

    /// Frees the connection stream used by a completed attempt. Returns the outcome as the client sees it, or `None` if
    /// the client transparently retries the request.
    pub(super) fn complete(&mut self, call: CallId, outcome: Outcome) -> Option<Outcome> {
        let now = self.cx.now;
        let Some(Stream::On { connection: id, .. }) = self.table().take_stream(now, call) else { return Some(outcome) };
        let connection = self.table()[id];
        if connection.is_accepted() {
            self.table()[id].hear(now);
        }
        let Some(key) = self.group_of(id) else {
            self.arm(id);
            return Some(outcome);
        };
        // If the failure has an HTTP status, the server sent it as a response. It is not a transport error, so the
        // connection stays reusable.
        let is_response = matches!(self.requests.details.get(call, outcome), Some(ErrorDetail::Status(_)));
        self.release(key, id, is_response || outcome != Outcome::Lost);
        let attempt = self.requests[call].attempts;
        let connections = &mut self.requests.connections;
        let protocol = connections.route(key.channel).settings.protocol;
        match (outcome, connection.closure()) {
            _ if is_response => Some(outcome),
            (Outcome::Refused, Some(Closure::Graceful)) if protocol != HttpProtocol::Http1 => {
                connections.record(connection.service, |stats| stats.refused_streams += 1);
                if protocol == HttpProtocol::Grpc && connections.attempts.resend(call, attempt) {
                    return None;
                }
                self.requests.details.set(call, outcome, ErrorDetail::RefusedStream);
                Some(outcome)
            }
            (Outcome::Refused, Some(_)) | (Outcome::Reset, _) => {
                connections.record(connection.service, |stats| stats.resets += 1);
                Some(Outcome::Reset)
            }
            _ => Some(outcome),
        }
    }

    /// Frees the connection stream or queue entry of an attempt that its caller has abandoned. Returns whether the
    /// request was sent.
    pub(super) fn abandon(&mut self, call: CallId) -> bool {
        match self.table().stream(call) {
            None => true,
            Some(Stream::Queued(key, _)) => {
                // Wake the queue again after removing the call, because a pending wake-up that refers to this call
                // would now do nothing.
                self.dequeue(call);
                self.wake_queue(key);
                self.trim_idle(key.channel);
                false
            }
            Some(Stream::On { connection: id, is_sent }) => {
                self.requests.connections.table.take_stream(self.cx.now, call);
                match self.group_of(id) {
                    // Reuse the connection only if it is multiplexed: HTTP/1.1 can cancel a request only by closing the
                    // connection.
                    Some(key) => {
                        self.release(key, id, self.requests.connections.route(key.channel).settings.is_multiplexed());
                    }
                    None => self.arm(id),
                }
                is_sent
            }
        }
    }

    /// Offers a connection's free stream to the next call, or drains the connection if it cannot be reused.
    fn release(&mut self, key: GroupKey, id: ConnectionId, is_reusable: bool) {
        let connections = &mut self.requests.connections;
        if !is_reusable || connections.table[id].is_draining() {
            return self.drain(id);
        }
        if connections.table[id].streams() + 1 == connections.max_streams(key.channel) {
            connections.groups.release(key, id);
        }
        if connections.route(key.channel).settings.keepalive == Some(0) {
            return self.close(id);
        }
        self.arm(id);
        self.wake_queue(key);
        self.trim_idle(key.channel);
    }

    /// Closes the least recently used idle connections of a channel until at most `keepalive` are left.
    fn trim_idle(&mut self, channel: ChannelKey) {
        let Some(most) = self.requests.connections.route(channel).settings.keepalive else { return };
        loop {
            let connections = &self.requests.connections;
            if connections.groups.unwanted(channel).map(|idle| idle.len()).sum::<usize>() <= most as usize {
                return;
            }
            let oldest = connections.groups.unwanted(channel).filter_map(|idle| idle.front().copied());
            let Some(id) = oldest.min_by_key(|id| connections.table[*id].idle_since().unwrap_or(Time::MAX)) else {
                return;
            };
            self.close(id);
        }
    }
}
