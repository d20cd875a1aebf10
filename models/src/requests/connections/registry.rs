//! The state of all simulated connections: the connection table, the client and server settings, and the statistics.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use gameday_algorithms::connection::{
    Address, Attempts, Caller, ChannelKey, Client, ClientConnections, Connection, ConnectionId, ConnectionStats,
    ConnectionTable, GroupKey, Groups, Leases, Owner, Resolver, ServerConnections, Stream,
};
use gameday_algorithms::ids::{CallId, ComponentId, ReplicaId, ServiceId, TaskId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::Reachability;
use gameday_algorithms::support::table::Id;
use sim_core::rng::hash_words;
use sim_core::{Draw, RequestRng, Seed, Time};

use crate::requests::Requests;
use crate::requests::call::Origin;
use crate::service::Servers;

/// The branch of a request's random stream that chooses which of the workload's clients sends it.
const CLIENT: u64 = 1 << 39;

/// The connection settings for calls from one service or workload to one target service.
#[derive(Clone)]
pub(super) struct ClientRoute {
    pub(super) service: ServiceId,
    pub(super) settings: ClientConnections,
    /// The addresses that the clients have resolved when the run starts.
    pub(super) initial: Arc<[Address]>,
}

/// The server-side connection state of a service. It exists only if the service or one of its callers has connection
/// settings.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) settings: ServerConnections,
    pub(super) rng: RequestRng,
    /// The statistics since the latest sample.
    pub(super) stats: ConnectionStats,
}

/// Deferred work that needs the whole `World`. It runs after the connection state is consistent, because it can
/// re-enter the connection runtime.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    Dispatch {
        call: CallId,
        attempt: u32,
        to: ReplicaId,
    },
    Fail {
        call: CallId,
        attempt: u32,
        outcome: Outcome,
    },
    /// Tells the pools that this replica has closed some of their connections.
    NotifyPools(ReplicaId),
    /// Lets a call in the proxy's pending queue use a freed connection slot of this replica.
    ServePendingQueue(ReplicaId),
}

/// All connections and channels.
#[derive(Clone, Default)]
pub(crate) struct Connections {
    pub(super) table: ConnectionTable,
    pub(super) leases: Leases,
    pub(super) groups: Groups,
    pub(in crate::requests) attempts: Attempts,
    pub(in crate::requests) resolvers: BTreeMap<ChannelKey, Resolver>,
    pub(super) routes: Vec<ClientRoute>,
    pub(super) route_ids: BTreeMap<(Caller, ServiceId), u32>,
    pub(super) servers: BTreeMap<ServiceId, Server>,
    /// The pools that go on using their connections to a former primary.
    pub(crate) stale_pools: Vec<ComponentId>,
    pub(super) actions: VecDeque<Action>,
    pub(super) history: Vec<(Time, ServiceId, ConnectionStats)>,
}

impl Connections {
    /// Whether a task may have borrowed a pooled connection.
    #[inline(always)]
    pub(crate) fn has_leases(&self) -> bool {
        !self.leases.is_unused()
    }

    /// Returns the server-side connection settings of a service, or the defaults if it has none.
    pub(super) fn server_settings(&self, service: ServiceId) -> ServerConnections {
        self.servers.get(&service).map(|server| server.settings).unwrap_or_default()
    }

    pub(super) fn route(&self, channel: ChannelKey) -> &ClientRoute {
        &self.routes[channel.route as usize]
    }

    /// Updates a service's connection statistics. Does nothing if they are not collected for that service.
    pub(super) fn record(&mut self, service: ServiceId, update: impl FnOnce(&mut ConnectionStats)) {
        if let Some(server) = self.servers.get_mut(&service) {
            update(&mut server.stats);
        }
    }

    /// A new random stream for a service with connection settings.
    pub(super) fn new_rng(&mut self, service: ServiceId) -> RequestRng {
        RequestRng::new(self.servers.get_mut(&service).expect("the service has connection settings").rng.next_u64())
    }

    /// The number of requests that a connection of this channel can carry at once.
    pub(super) fn max_streams(&self, channel: ChannelKey) -> u32 {
        let ClientRoute { service, settings, .. } = self.route(channel);
        if settings.is_multiplexed() { self.server_settings(*service).max_streams.unwrap_or(u32::MAX) } else { 1 }
    }

    #[inline]
    pub(crate) fn has_stream(&self, call: CallId) -> bool {
        self.table.stream(call).is_some()
    }

    /// Whether any connection pool holds a connection to `replica`, including connections that the server has closed.
    pub(crate) fn has_pooled_to(&self, replica: ReplicaId) -> bool {
        self.table.is_pooled(replica)
    }

    /// Whether the server has closed a pooled connection.
    pub(crate) fn is_closed(&self, id: ConnectionId) -> bool {
        !self.table[id].is_accepted()
    }

    /// Lends a pooled connection to a task. The task's calls to the connected service then use it and bypass the load
    /// balancer.
    pub(crate) fn lend(&mut self, id: ConnectionId, task: TaskId) {
        self.leases.lend(id, task);
    }

    /// Returns a connection to its pool. The result is false if it cannot be used again.
    pub(crate) fn take_back(&mut self, id: ConnectionId) -> bool {
        self.leases.take_back(id) && !self.is_closed(id)
    }

    /// Returns the connections that are open on the server's side.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = &Connection> {
        self.table.iter().filter(|connection| connection.is_accepted())
    }

    /// Records each service's connection statistics for the sampling interval that ends at `now`.
    pub(super) fn sample(&mut self, now: Time, servers: &Servers) {
        if self.servers.is_empty() {
            return;
        }
        let mut waiting = vec![0; servers.services().len()];
        for (key, queue) in self.groups.queues() {
            waiting[self.route(key.channel).service.index()] += queue.len() as u64;
        }
        // `clients` counts, per service and region, the clients that have resolved an address there. `known` counts,
        // per replica, the clients that have its address.
        let mut clients = BTreeMap::new();
        let mut known = vec![0; servers.replicas().len()];
        let region = |replica: ReplicaId| servers[replica].settings.place.region.0;
        for (channel, resolver) in self.resolvers.iter().filter(|(_, resolver)| !resolver.has_expired(now)) {
            let mut regions = Vec::new();
            for region in resolver.addresses().iter().map(|address| region(address.replica)) {
                if !regions.contains(&region) {
                    regions.push(region);
                    *clients.entry((self.route(*channel).service, region)).or_insert(0_u32) += 1;
                }
            }
            let current = resolver.addresses().iter().filter(|address| servers[address.replica].pod == address.pod);
            current.for_each(|address| known[address.replica.index()] += 1);
        }
        for (&service, server) in &mut self.servers {
            let mut stats = std::mem::take(&mut server.stats);
            stats.waiting = waiting[service.index()];
            for replica in servers[service].all_replicas() {
                stats.open += u64::from(self.table.accepted(replica));
                let was_connected = self.table.take_was_connected(replica);
                if is_published(servers, replica) {
                    stats.ready += 1;
                    stats.unconnected += u64::from(!was_connected);
                    let resolved = clients.get(&(service, region(replica))).copied().unwrap_or(0);
                    stats.unresolved += u64::from(known[replica.index()] < resolved);
                }
            }
            self.history.push((now, service, stats));
        }
    }
}

/// Whether clients that resolve the replica's service get this replica's address: the replica is ready, and its version
/// receives traffic.
pub(super) fn is_published(servers: &Servers, id: ReplicaId) -> bool {
    let replica = &servers[id];
    let service = &servers[replica.service];
    let has_traffic = service.versions.as_ref().is_none_or(|versions| {
        let is_stable = replica.upstream % 2 == u16::from(versions.stable);
        if is_stable { versions.traffic.canary < 100 } else { versions.traffic.canary > 0 }
    });
    has_traffic && service.upstreams[usize::from(replica.upstream)].pool.backends().is_in_service(replica.backend)
}

impl Requests {
    /// Returns a service's server-side connection state, creating it if needed, and disables the fast path for calls to
    /// that service.
    pub(super) fn connection_server(&mut self, service: ServiceId, identity: u64, seed: Seed) -> &mut Server {
        (&mut self.plan.sites)
            .into_iter()
            .filter(|site| site.service == service)
            .for_each(|site| site.keep_connected());
        self.connections.servers.entry(service).or_insert_with(|| Server {
            settings: ServerConnections::default(),
            rng: RequestRng::new(hash_words(&[seed.stream("connections").next_u64(), identity])),
            stats: ConnectionStats::default(),
        })
    }

    /// Returns the origin of a call. For a hedged attempt, returns the origin of the original call.
    fn first_origin(&self, id: CallId) -> Option<Origin> {
        let mut call = self.calls.get(id)?;
        while let Origin::Fork(parent, _) = call.origin {
            call = self.calls.get(parent)?;
        }
        Some(call.origin)
    }

    /// The channel that a call uses, if its caller has connection settings for the service.
    pub(super) fn channel_of(&self, id: CallId, servers: &Servers) -> Option<ChannelKey> {
        let call = &self.calls[id];
        let service = self.target(call.site).1;
        let route = |caller| self.connections.route_ids.get(&(caller, service)).copied();
        match self.first_origin(id)? {
            Origin::Workload(workload) => {
                let route = route(Caller::Workload(workload))?;
                let number = match self.connections.routes[route as usize].settings.clients {
                    None => call.client.user(),
                    Some(clients) if self.workloads[workload].is_closed() => call.client.user() % clients,
                    Some(clients) => call.request.branch(CLIENT).below(clients as usize) as u32,
                };
                Some(ChannelKey { client: Client::Workload(workload, call.from.region, number), route })
            }
            Origin::Task(..) => {
                let id = ReplicaId(call.caller - 1);
                let replica = &servers[id];
                let route = route(Caller::Service(replica.service))?;
                // Use no channel if the calling process has exited. Its calls still run to completion, but must not
                // reopen its connections.
                let is_running = replica.reachability == Reachability::Listening || replica.held() > 0;
                is_running.then_some(ChannelKey { client: Client::Replica(id), route })
            }
            _ => None,
        }
    }

    /// If the call's task has borrowed a pooled connection to the called service, returns that connection.
    #[inline]
    pub(crate) fn borrowed_connection(&self, id: CallId) -> Option<ConnectionId> {
        if self.connections.has_leases() { self.find_borrowed(id) } else { None }
    }

    fn find_borrowed(&self, id: CallId) -> Option<ConnectionId> {
        let Origin::Task(task, _) = self.first_origin(id)? else { return None };
        let service = self.target(self.calls[id].site).1;
        self.connections.leases.held_by(task).find(|id| self.connections.table[*id].service == service)
    }

    /// The established connection that the current attempt of a call uses, if any.
    #[inline]
    pub(crate) fn connection_of(&self, id: CallId) -> Option<ConnectionId> {
        match self.connections.table.stream(id) {
            Some(Stream::On { connection, .. }) => Some(connection),
            _ => self.borrowed_connection(id),
        }
    }

    /// Records that a call has stopped waiting for its response, so its pooled connection, if any, cannot be reused.
    pub(in crate::requests) fn give_up(&mut self, id: CallId) {
        if let Some(connection) = self.borrowed_connection(id) {
            self.connections.leases.taint(connection);
        }
    }

    /// Makes the pooled connections of a replica's tasks unusable, because its process has ended.
    pub(crate) fn disown_connections(&mut self, replica: ReplicaId) {
        let Requests { connections, tasks, .. } = self;
        connections.leases.taint_held_by(|task| tasks.get(task).is_some_and(|task| task.replica() == replica));
    }

    /// Panics unless every stream belongs to an in-flight attempt, and each connection group's counts match the
    /// connection table.
    pub(crate) fn check_connections(&self) {
        let Connections { table, groups, actions, .. } = &self.connections;
        table.check();
        assert!(actions.is_empty(), "connection actions must be complete between events");
        let mut queued = 0;
        for (call, stream) in table.streams() {
            assert!(self.calls.get(call).is_some_and(|call| call.in_flight), "a stream outlived its attempt");
            queued += usize::from(matches!(stream, Stream::Queued(..)));
        }
        assert_eq!(queued, groups.queues().map(|(_, queue)| queue.len()).sum::<usize>(), "queued calls");
        let mut active = 0;
        for connection in table.iter() {
            let Owner::Channel(GroupKey { channel, .. }) = connection.owner else { continue };
            assert!(connection.streams() <= self.connections.max_streams(channel), "a connection has too many streams");
            assert!(!connection.is_draining() || connection.streams() > 0, "a drained connection is still open");
            let needs_timer = connection.is_connecting() || connection.is_stalled();
            assert!(!needs_timer || connection.timer_at() < Time::MAX, "a connection waits without a timer");
            active += usize::from(!connection.is_draining());
        }
        assert_eq!(active, groups.active(), "connections that take new calls");
    }
}
