//! Gives the connection code access to the simulation state, and models the network between a connection's two ends.

use gameday_algorithms::connection::{Address, Client, ConnectError, ConnectionId, ConnectionTable, GroupKey, Owner};
use gameday_algorithms::ids::{CallId, ReplicaId};
use gameday_algorithms::network::{Network, Route};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{NodeId, Place, Reachability, ZoneId};
use sim_core::sim::Cx;
use sim_core::{Draw, RequestRng, SimDuration};

use super::registry::Action;
use crate::chaos::{Fate, Links, Side, Transmission, UNKNOWN_ROUND_TRIP};
use crate::cluster::Cluster;
use crate::requests::Requests;
use crate::requests::attribution::Kind;
use crate::service::Servers;
use crate::world::World;

/// The simulation state needed to open, use and close connections. It never runs a task or a policy itself, but queues
/// that work as [`Action`]s.
pub(crate) struct Runtime<'a, 'q> {
    pub(crate) cx: &'a mut Cx<'q, World>,
    pub(crate) requests: &'a mut Requests,
    pub(crate) servers: &'a mut Servers,
    pub(crate) links: &'a mut Links,
    pub(crate) network: &'a Network,
    pub(crate) cluster: &'a Cluster,
}

/// Returns the kind of cause to which a connection error is attributed.
pub(super) fn cause(error: ConnectError) -> Kind {
    match error {
        ConnectError::NameNotFound | ConnectError::StaleAddress => Kind::Unresolved,
        ConnectError::NoBackend => Kind::NoBackend,
        ConnectError::NotListening => Kind::Refused,
        ConnectError::Certificate => Kind::Certificate,
        ConnectError::Limit => Kind::NoConnection,
        ConnectError::LostNode => Kind::LostNode,
        ConnectError::Network => Kind::Network,
    }
}

/// Converts a client to the link endpoint that network faults are matched against.
pub(super) fn side(client: Client) -> Side {
    match client {
        Client::Replica(replica) => Side::Replica(replica),
        Client::Workload(workload, region, _) => Side::Client(workload, region),
    }
}

impl Runtime<'_, '_> {
    pub(super) fn table(&mut self) -> &mut ConnectionTable {
        &mut self.requests.connections.table
    }

    /// The current address of a replica.
    pub(super) fn address(&self, replica: ReplicaId) -> Address {
        Address { replica, pod: self.servers[replica].pod }
    }

    pub(super) fn exists(&self, address: Address) -> bool {
        self.address(address.replica) == address
    }

    /// Returns the connection group of a connection, or `None` if a pool or persistent client owns it instead of a
    /// channel.
    pub(super) fn group_of(&self, id: ConnectionId) -> Option<GroupKey> {
        if let Owner::Channel(key) = self.requests.connections.table[id].owner { Some(key) } else { None }
    }

    pub(super) fn place(&self, client: Client) -> Place {
        match client {
            Client::Replica(replica) => self.servers[replica].settings.place,
            Client::Workload(_, region, _) => Place { region, zone: ZoneId(u16::MAX), node: NodeId(u32::MAX) },
        }
    }

    pub(super) fn network_route(&self, client: Client, to: ReplicaId) -> Route {
        self.network.route(self.place(client), self.servers[to].settings.place)
    }

    /// Returns why packets cannot travel between a client and an address, or `None` if they can.
    pub(super) fn obstacle(&self, client: Client, to: Address) -> Option<ConnectError> {
        let client = side(client);
        let server = Side::Replica(to.replica);
        let is_cut = |from, to| self.links.are_cut(from, to, self.servers, self.cluster);
        let is_lost = self.servers[to.replica].reachability == Reachability::Unreachable;
        if !self.exists(to) {
            Some(if is_lost { ConnectError::LostNode } else { ConnectError::StaleAddress })
        } else if is_lost {
            Some(ConnectError::LostNode)
        } else {
            (is_cut(client, server) || is_cut(server, client)).then_some(ConnectError::Network)
        }
    }

    /// Returns why packets cannot travel on a connection. Returns `None` if they can, or if no channel owns the
    /// connection.
    pub(super) fn obstacle_of(&self, id: ConnectionId) -> Option<ConnectError> {
        self.obstacle(self.group_of(id)?.channel.client, self.requests.connections.table[id].to)
    }

    /// The mean round-trip time to a replica, including injected latency.
    pub(super) fn mean_round_trip(&self, client: Client, to: ReplicaId) -> SimDuration {
        let added = |from, to| self.links.mean_latency(from, to, self.servers, self.cluster);
        let near = side(client);
        let far = Side::Replica(to);
        self.network.round_trip(self.network_route(client, to)) + added(near, far) + added(far, near)
    }

    /// Draws one round trip of a handshake: its duration, and whether the certificate is rejected. The result is `None`
    /// if a packet is dropped. The first round trip is TCP's, whose packets are repeated only after a second.
    pub(super) fn draw_round_trip(
        &mut self,
        client: Client,
        to: ReplicaId,
        is_first: bool,
        rng: &mut RequestRng,
    ) -> Option<(SimDuration, bool)> {
        let route = self.network_route(client, to);
        let near = side(client);
        let far = Side::Replica(to);
        let round_trip = if is_first { UNKNOWN_ROUND_TRIP } else { self.network.round_trip(route) };
        let mut total = SimDuration::ZERO;
        let mut is_rejected = false;
        for (from, to, needs_handshake) in [(near, far, true), (far, near, false)] {
            total += self.network.delay_with_estimate(route, round_trip, rng)?;
            let seed = RequestRng::new(rng.next_u64());
            let packet = Transmission { needs_handshake, ..Transmission::new(from, to, round_trip, seed) };
            match self.links.fate(self.cx.now, &packet, self.servers, self.cluster) {
                Fate::Later(later, _) => total += later,
                Fate::Refused(later) => (total, is_rejected) = (total + later, true),
                Fate::Lost | Fate::Again => return None,
            }
        }
        Some((total, is_rejected))
    }

    /// Queues the failure of a call's current attempt. The attempt must not hold a stream on any connection.
    pub(super) fn fail(&mut self, call: CallId, outcome: Outcome) {
        let attempt = self.requests[call].attempts;
        self.requests.connections.actions.push_back(Action::Fail { call, attempt, outcome });
    }

    /// Ends the current attempt of a call because there is no connection for it.
    pub(super) fn fail_to_connect(&mut self, call: CallId, error: ConnectError) {
        if error == ConnectError::NoBackend {
            // Count the request as unserved, which is the signal for autoscalers to scale up from zero.
            self.servers[self.requests.target(self.requests[call].site).1].unserved += 1;
        }
        self.requests.note_failing(call, cause(error));
        let has_no_address = matches!(error, ConnectError::NoBackend | ConnectError::NameNotFound);
        self.fail(call, if has_no_address { Outcome::NoBackend } else { Outcome::Refused });
    }
}
