//! The lifecycle of all connections: handshake, timers, draining and closing.

use gameday_algorithms::connection::{
    Address, BalancingLayer, Client, Closure, ConnectError, Connection, ConnectionId, Deadline, GroupKey, Handshake,
    HttpProtocol, Owner, Timeouts,
};
use gameday_algorithms::ids::ReplicaId;
use gameday_algorithms::network;
use gameday_algorithms::outcome::{ErrorDetail, Outcome};
use gameday_algorithms::place::Reachability;
use sim_core::{Draw, SimDuration, Time};

use super::Runtime;
use super::registry::Action;
use super::runtime::cause;
use crate::world::Event;

/// A connection's maximum age varies randomly by up to this fraction in either direction (gRFC A9).
const AGE_JITTER: f64 = 0.1;

impl Runtime<'_, '_> {
    pub(super) fn fire(&mut self, id: ConnectionId) {
        self.table()[id].set_timer(None);
        self.advance(id);
    }

    /// Wakes the calls queued for a connection group right after the current event, so that they look for a free
    /// connection again.
    pub(super) fn wake_queue(&mut self, key: GroupKey) {
        if let Some(call) = self.requests.connections.groups.first_queued(key) {
            self.cx.after(SimDuration::ZERO, Event::ServeConnectionQueue(call));
        }
    }

    /// Wakes the calls queued for this connection group, and also the calls that wait for any address of the same
    /// channel.
    fn wake_queues(&mut self, key: GroupKey) {
        self.wake_queue(key);
        if key.address.is_some() {
            self.wake_queue(GroupKey { address: None, ..key });
        }
    }

    /// The time limit for opening a connection: that of the call that waits for it, or else that of its client.
    fn connect_timeout(&self, id: ConnectionId, key: GroupKey) -> SimDuration {
        let connections = &self.requests.connections;
        let call = connections.table.calls(id).first().and_then(|call| self.requests.calls.get(*call));
        let mut policies = call.into_iter().flat_map(|call| &self.requests.plan.sites[call.site].policies);
        let own = policies.find_map(|own| own.policy.connect_timeout());
        own.unwrap_or_else(|| connections.route(key.channel).settings.effective_connect_timeout())
    }

    fn next_deadline(&self, id: ConnectionId) -> (Time, Deadline) {
        let connections = &self.requests.connections;
        let never = SimDuration::MAX;
        let connection = &connections.table[id];
        let server = connections.server_settings(connection.service);
        let server_idle = server.idle_timeout.unwrap_or(never);
        let grace = server.max_age_grace.unwrap_or(never);
        let mut timeouts = Timeouts { connect: never, server_idle, client_idle: never, grace, ping: None };
        match connection.owner {
            Owner::Channel(key) => {
                let client = &connections.route(key.channel).settings;
                if connection.is_connecting() {
                    timeouts.connect = self.connect_timeout(id, key).max(connections.groups.min_connect_timeout(key));
                }
                (timeouts.client_idle, timeouts.ping) = (client.idle_timeout.unwrap_or(never), client.ping);
            }
            Owner::Persistent(workload, _) => {
                // Disable the server's idle timeout if the client's heartbeats are frequent enough to keep resetting
                // it.
                if self.requests.workloads[workload].clients().is_some_and(|clients| clients.heartbeat() < server_idle)
                {
                    timeouts.server_idle = never;
                }
            }
            Owner::Pool => {}
        }
        connection.next_deadline(&timeouts)
    }

    /// Ensures that a connection's timer fires no later than its next deadline. An earlier timer is left in place, to
    /// avoid rescheduling it for every request.
    pub(super) fn arm(&mut self, id: ConnectionId) {
        let at = self.next_deadline(id).0.max(self.cx.now);
        if at < self.table()[id].timer_at() {
            let timer = self.cx.at(at, Event::Connection(id));
            if let Some(replaced) = self.table()[id].set_timer(Some((at, timer))) {
                self.cx.cancel(replaced);
            }
        }
    }

    /// Handles a connection's expired deadlines, and sets its timer for the next deadline.
    pub(super) fn advance(&mut self, id: ConnectionId) {
        while self.table().get(id).is_some() {
            let (at, deadline) = self.next_deadline(id);
            if at > self.cx.now {
                return self.arm(id);
            }
            self.handle(id, deadline);
        }
    }

    fn handle(&mut self, id: ConnectionId, deadline: Deadline) {
        let now = self.cx.now;
        let connection = self.table()[id];
        let is_reachable = self.obstacle_of(id).is_none();
        // Distinguish a paused server from an unreachable one: its kernel still acknowledges data, but pings get no
        // response.
        let is_paused = is_reachable && self.servers[connection.to.replica].is_paused();
        match deadline {
            Deadline::Handshake(Handshake::Syn) => self.send_syn(id),
            Deadline::Handshake(Handshake::Refused(error)) => self.fail_handshake(id, error, false),
            Deadline::Handshake(Handshake::Done) if is_reachable => self.finish_handshake(id),
            Deadline::Handshake(Handshake::Done) => self.table()[id].retransmit_syn(now),
            Deadline::ConnectTimeout => {
                self.fail_handshake(id, self.obstacle_of(id).unwrap_or(ConnectError::Network), true);
            }
            Deadline::MaxAge if is_reachable => {
                self.requests.connections.record(connection.service, |stats| stats.expired += 1);
                self.drain(id);
            }
            Deadline::Drained if is_reachable => self.reset(id),
            Deadline::MaxAge | Deadline::Drained | Deadline::ServerIdle => self.close_at_server(id, Closure::Graceful),
            Deadline::ClientIdle => self.close(id),
            Deadline::Ping if is_paused => self.table()[id].stall(now, Time::MAX),
            Deadline::PingTimeout if is_reachable && !is_paused && connection.is_accepted() => {
                self.table()[id].hear(now)
            }
            Deadline::PingTimeout => self.abort(id, Outcome::Reset),
            Deadline::Retransmit(_) if is_reachable && connection.closure() == Some(Closure::Silent) => {
                self.abort(id, Outcome::Reset);
            }
            Deadline::Ping | Deadline::Retransmit(_) if is_reachable => self.table()[id].hear(now),
            Deadline::Ping => self.stall(id, now),
            Deadline::Retransmit(since) => self.stall(id, since),
        }
    }

    /// Schedules the next TCP retransmission of data first sent at `since`, or aborts the connection once the transport
    /// timeout has passed.
    pub(super) fn stall(&mut self, id: ConnectionId, since: Time) {
        let Some(key) = self.group_of(id) else { return };
        let now = self.cx.now;
        let to = self.table()[id].to.replica;
        let route = self.network_route(key.channel.client, to);
        let round_trip = self.network.round_trip(route);
        let gives_up = since + self.network.transport_timeout(route);
        if now >= gives_up {
            return self.abort(id, Outcome::Lost);
        }
        // If the server is reachable, wait only one round trip: it no longer knows the connection and responds with a
        // reset.
        let next = match self.obstacle_of(id) {
            None => now + round_trip,
            Some(_) => network::transmission_after(round_trip, since, now).unwrap_or(gives_up),
        };
        self.table()[id].stall(since, next);
    }

    /// Creates a connection in a connection group. The caller must then [`advance`](Self::advance) it. Returns `None`
    /// if the client is a proxy that has reached its `worker_connections` limit.
    pub(super) fn begin_connection(&mut self, key: GroupKey, to: Address, is_balanced: bool) -> Option<ConnectionId> {
        if matches!(key.channel.client, Client::Replica(client) if !self.make_room(client)) {
            return None;
        }
        let service = self.requests.connections.route(key.channel).service;
        let connection = Connection::new(self.cx.now, service, to, Owner::Channel(key), is_balanced);
        let id = self.table().insert(connection);
        self.requests.connections.groups.add(key, id);
        Some(id)
    }

    fn send_syn(&mut self, id: ConnectionId) {
        let now = self.cx.now;
        match self.draw_handshake(id) {
            Some((step, delay)) => self.table()[id].schedule_handshake(step, now + delay),
            None => self.table()[id].retransmit_syn(now),
        }
    }

    /// The result and duration of a handshake that starts now, or `None` if a packet is dropped.
    fn draw_handshake(&mut self, id: ConnectionId) -> Option<(Handshake, SimDuration)> {
        let key = self.group_of(id).filter(|_| self.obstacle_of(id).is_none())?;
        let Connection { service, to, .. } = self.table()[id];
        let settings = self.requests.connections.route(key.channel).settings;
        let mut rng = self.requests.connections.new_rng(service);
        let (mut delay, is_rejected) = self.draw_round_trip(key.channel.client, to.replica, true, &mut rng)?;
        if self.servers[to.replica].reachability != Reachability::Listening {
            return Some((Handshake::Refused(ConnectError::NotListening), delay));
        }
        if is_rejected {
            return Some((Handshake::Refused(ConnectError::Certificate), delay * 2));
        }
        if settings.round_trips == 0 {
            delay = SimDuration::ZERO;
        }
        for _ in 1..settings.round_trips {
            delay += self.draw_round_trip(key.channel.client, to.replica, false, &mut rng)?.0;
        }
        Some((Handshake::Done, delay + settings.connect_time))
    }

    fn finish_handshake(&mut self, id: ConnectionId) {
        let Connection { service, to, .. } = self.table()[id];
        let replica = &self.servers[to.replica];
        if replica.reachability != Reachability::Listening {
            return self.fail_handshake(id, ConnectError::NotListening, false);
        }
        let limit = self.servers[service].settings.connections;
        if limit.is_some_and(|max| replica.connected + replica.held() >= max) || !self.make_room(to.replica) {
            return self.fail_handshake(id, ConnectError::Limit, false);
        }
        self.accept(id);
        let Some(key) = self.group_of(id) else { return };
        let connections = &mut self.requests.connections;
        connections.groups.establish(key, !connections.table[id].is_draining());
        if let Some(resolver) = connections.resolvers.get_mut(&key.channel) {
            resolver.connected();
        }
        for index in 0..self.table().calls(id).len() {
            let call = self.table().calls(id)[index];
            self.send(call, id);
        }
        self.wake_queues(key);
    }

    fn fail_handshake(&mut self, id: ConnectionId, error: ConnectError, is_timeout: bool) {
        let Some(key) = self.group_of(id) else { return };
        let connection = self.table()[id];
        let Connection { service, to, .. } = connection;
        let round_trip = self.network.round_trip(self.network_route(key.channel.client, to.replica));
        let limit = self.connect_timeout(id, key);
        let connections = &mut self.requests.connections;
        let settings = connections.route(key.channel).settings;
        let handshake = round_trip * u64::from(settings.round_trips) + settings.connect_time;
        connections.record(service, |stats| {
            stats.premature_timeouts += u64::from(is_timeout && handshake >= limit);
            *(if is_timeout { &mut stats.connect_timeouts } else { &mut stats.connect_failures }) += 1;
        });
        let resolver = connections.resolvers.get_mut(&key.channel).filter(|_| settings.balancing == BalancingLayer::L4);
        // gRPC's `pick_first` tries every address before it fails a call.
        let tries_next = resolver.is_some_and(|resolver| resolver.skip(to))
            && settings.protocol == HttpProtocol::Grpc
            // After a timeout, continue only if an address is reachable. gRPC's connection attempts overlap, so all
            // unreachable addresses time out together.
            && (!is_timeout || self.has_reachable_address(key.channel));
        if !tries_next {
            self.back_off(key, connection.handshake_started(), error);
        }
        while let Some(&call) = self.table().calls(id).first() {
            self.requests.connections.table.take_stream(self.cx.now, call);
            if tries_next {
                self.enqueue(call, key, cause(error));
            } else if is_timeout {
                self.requests.details.set(call, Outcome::Timeout, ErrorDetail::ConnectTimeout);
                self.requests.note_failing(call, cause(error));
                self.fail(call, Outcome::Timeout);
            } else {
                self.fail_to_connect(call, error);
            }
        }
        self.close(id);
        self.wake_queues(key);
    }

    /// Starts a gRPC client's reconnection backoff. Does nothing for a proxy that balances each request, which has no
    /// backoff.
    pub(super) fn back_off(&mut self, key: GroupKey, started: Time, error: ConnectError) {
        let connections = &mut self.requests.connections;
        let route = connections.route(key.channel);
        if route.settings.protocol == HttpProtocol::Grpc && !route.settings.is_balanced_per_request() {
            let jitter = connections.new_rng(route.service).unit();
            connections.groups.back_off((started, self.cx.now), key, error, jitter);
        }
    }

    /// Returns whether a replica can have another connection within its `worker_connections` limit. At the limit,
    /// closes the replica's longest-idle client connection to make room, as nginx does.
    pub(super) fn make_room(&mut self, replica: ReplicaId) -> bool {
        let connections = &self.requests.connections;
        let service = self.servers[replica].service;
        let table = &connections.table;
        if connections.server_settings(service).worker_connections.is_none_or(|max| table.sockets(replica) < max) {
            return true;
        }
        let is_http1 = |key: GroupKey| !connections.route(key.channel).settings.is_multiplexed();
        let reusable =
            table.to(replica).filter(|id| table[*id].is_accepted() && self.group_of(*id).is_some_and(is_http1));
        let oldest = reusable.filter_map(|id| Some((table[id].idle_since()?, id))).min();
        match oldest {
            Some((_, id)) => self.close_at_server(id, Closure::Graceful),
            None => self.requests.connections.record(service, |stats| stats.worker_refusals += 1),
        }
        oldest.is_some()
    }

    /// Makes the server accept a connection, and sets when the connection reaches its maximum age.
    pub(super) fn accept(&mut self, id: ConnectionId) {
        let (now, Connection { service, to, owner, is_balanced, .. }) = (self.cx.now, self.table()[id]);
        let connections = &mut self.requests.connections;
        let expires = connections.server_settings(service).max_age.map_or(Time::MAX, |age| {
            let mut rng = connections.new_rng(service);
            // Give the initial connections of pools and persistent clients a random remaining lifetime, as if they had
            // been opened before the run.
            let left = if now == Time::ZERO && !matches!(owner, Owner::Channel(_)) { rng.unit_open() } else { 1.0 };
            now + age.scale(left * (1.0 + AGE_JITTER * (2.0 * rng.unit() - 1.0)))
        });
        connections.table.accept(now, id, expires);
        connections.record(service, |stats| stats.opened += 1);
        if is_balanced { self.servers.connect(to.replica) } else { self.servers.count_connection(to.replica, true) }
    }

    /// Closes the server's end of a connection, if it is still open, and removes it from the replica's connection
    /// count.
    pub(super) fn release_server(&mut self, id: ConnectionId, closure: Closure) {
        let connection = self.table()[id];
        if !connection.is_accepted() {
            return;
        }
        if connection.is_balanced {
            self.servers.disconnect(connection.to.replica, connection.has_own_slot());
        } else if connection.has_own_slot() {
            self.servers.count_connection(connection.to.replica, false);
        }
        self.table().close_server(id, closure);
    }

    /// Closes a connection from the server's side, and notifies the client if the client is reachable.
    pub(super) fn close_at_server(&mut self, id: ConnectionId, closure: Closure) {
        let closure = if self.obstacle_of(id).is_some() { Closure::Silent } else { closure };
        self.release_server(id, closure);
        let connection = self.table()[id];
        match connection.owner {
            Owner::Pool => self.requests.connections.actions.push_back(Action::NotifyPools(connection.to.replica)),
            Owner::Persistent(workload, client) => {
                self.close(id);
                self.requests.clients_disconnected(self.cx, (workload, connection.to.replica), &[client], false);
            }
            Owner::Channel(_) if closure != Closure::Silent => self.drain(id),
            Owner::Channel(_) => {
                if connection.streams() > 0 && !connection.is_stalled() {
                    self.stall(id, self.cx.now);
                    self.arm(id);
                }
            }
        }
    }

    /// Stops sending new requests on a connection. If a client channel owns the connection, it is closed once its last
    /// request has ended.
    pub(super) fn drain(&mut self, id: ConnectionId) {
        self.retire(id);
        if self.group_of(id).is_some() && self.table()[id].streams() == 0 { self.close(id) } else { self.arm(id) }
    }

    /// Removes a connection from its connection group, so that it gets no new requests.
    fn retire(&mut self, id: ConnectionId) {
        let is_new = self.table()[id].drain();
        let Some(key) = self.group_of(id).filter(|_| is_new) else { return };
        let connections = &mut self.requests.connections;
        connections.groups.retire(key, id, !connections.table[id].is_connecting());
        let settings = connections.route(key.channel).settings;
        if let Some(resolver) = connections.resolvers.get_mut(&key.channel) {
            resolver.disconnected(&settings);
        }
        self.wake_queues(key);
    }

    /// Closes a connection from the server's side, and resets the requests on it.
    pub(super) fn reset(&mut self, id: ConnectionId) {
        self.fail_streams(id, Outcome::Reset);
        self.close_at_server(id, Closure::Abrupt);
    }

    /// Closes a connection from the client's side, and fails the requests on it.
    fn abort(&mut self, id: ConnectionId, outcome: Outcome) {
        self.fail_streams(id, outcome);
        self.close(id);
    }

    fn fail_streams(&mut self, id: ConnectionId, outcome: Outcome) {
        let service = self.table()[id].service;
        while let Some(&call) = self.table().calls(id).first() {
            self.requests.connections.table.take_stream(self.cx.now, call);
            self.requests.connections.record(service, |stats| stats.resets += 1);
            self.fail(call, outcome);
        }
    }

    /// Closes both ends of a connection, and removes it from the connection table.
    pub(crate) fn close(&mut self, id: ConnectionId) {
        self.retire(id);
        self.release_server(id, Closure::Graceful);
        if let Some(timer) = self.table()[id].set_timer(None) {
            self.cx.cancel(timer);
        }
        self.requests.connections.leases.remove(id);
        self.requests.connections.table.remove(self.cx.now, id);
    }
}
