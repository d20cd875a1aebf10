//! The runtime of the [connection model](gameday_algorithms::connection), and its entry points in the world.
//!
//! [`Runtime`] updates connections, but only queues any action that would run a task or a policy. The methods here call
//! the runtime first and run the queued actions afterwards. The connection table is therefore consistent whenever such
//! an action uses it again.
//!
//! An open connection occupies one slot of its replica's `connections` limit, and one request on the connection shares
//! that slot. A task that has borrowed a pooled connection calls the connected replica directly, and its parallel calls
//! share the connection.

mod lifecycle;
mod pools_and_process_exit;
mod registry;
mod replica_selection;
mod runtime;
mod streams;

use std::sync::Arc;

use gameday_algorithms::balance::Choice;
use gameday_algorithms::connection::{
    Caller, ClientConnections, Closure, ConnectionId, ConnectionStats, GroupKey, ServerConnections, Stream,
};
use gameday_algorithms::ids::{CallId, ReplicaId, ServiceId, TaskId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::policy::FastPathHint;
use sim_core::sim::Cx;
use sim_core::{Seed, SimDuration, Time};

pub(crate) use self::registry::Connections;
use self::registry::{Action, ClientRoute};
pub(crate) use self::runtime::Runtime;
use super::call::CallRecord;
use super::clients::Clients;
use super::workload::{ClientNumber, MIN_THINK_TIME, RequestClient};
use crate::world::{Due, World};

impl World {
    /// Sets how the replicas of `service` treat connections. Call this before the world starts.
    ///
    /// The settings apply to pools, persistent clients and callers with
    /// [connection settings](World::set_client_connections).
    pub fn set_server_connections(&mut self, service: ServiceId, settings: ServerConnections, seed: Seed) {
        self.requests.connection_server(service, self.servers[service].settings.identity, seed).settings = settings;
    }

    /// Sends the calls from `caller` to `service` over connections. Call this before the world starts.
    ///
    /// # Panics
    ///
    /// If the service keeps data in several shards or has a proxy with `maxconn`, unless it is
    /// [balanced per request](ClientConnections::is_balanced_per_request).
    pub fn set_client_connections(
        &mut self,
        caller: Caller,
        service: ServiceId,
        settings: ClientConnections,
        seed: Seed,
    ) {
        let target = &self.servers[service];
        let routes_requests = target.upstreams.len() > usize::from(target.subsets()) || target.has_maxconn();
        assert!(!routes_requests || settings.is_balanced_per_request(), "the service routes each request");
        self.requests.connection_server(service, target.settings.identity, seed);
        let connections = &mut self.requests.connections;
        connections.route_ids.insert((caller, service), connections.routes.len() as u32);
        connections.routes.push(ClientRoute { service, settings, initial: Arc::default() });
    }

    /// Returns the connection statistics of each service in each sampling interval, with the interval's end time. A
    /// service is included only if it or one of its callers has connection settings.
    pub fn connection_history(&self) -> &[(Time, ServiceId, ConnectionStats)] {
        &self.requests.connections.history
    }

    /// Returns the workload of each disconnected persistent client, and the time since it lost its connection.
    pub fn clients_away(&self, now: Time) -> impl Iterator<Item = (WorkloadId, SimDuration)> {
        self.requests.workloads().entries().flat_map(move |(workload, state)| {
            state.clients().into_iter().flat_map(Clients::away_since).map(move |since| (workload, now.since(since)))
        })
    }

    pub(crate) fn connections<'a, 'q>(&'a mut self, cx: &'a mut Cx<'q, World>) -> Runtime<'a, 'q> {
        let World { requests, servers, chaos, network, cluster, .. } = self;
        Runtime { cx, requests, servers, links: chaos.for_components().0, network, cluster }
    }

    fn run_connection_actions(&mut self, cx: &mut Cx<'_, World>) {
        while let Some(action) = self.requests.connections.actions.pop_front() {
            let awaits = |call, attempt| self.requests.calls.get(call).is_some_and(|call| call.awaits(attempt));
            match action {
                Action::Dispatch { call, attempt, to } if awaits(call, attempt) => self.dispatch(cx, call, to),
                Action::Dispatch { call, attempt, .. } => self.forget_attempt(cx.now, call, attempt),
                Action::Fail { call, attempt, outcome } => {
                    if outcome == Outcome::NoBackend
                        && awaits(call, attempt)
                        && self.servers[self.requests.target(self.requests[call].site).1].versions.is_some()
                    {
                        self.unserved(cx.now, call);
                    }
                    self.reply(cx, call, attempt, outcome);
                }
                Action::NotifyPools(replica) => {
                    for id in self.components.ids() {
                        self.with_component(cx, id, |component, env| component.cut(env, replica));
                    }
                }
                Action::ServePendingQueue(replica) => self.agenda.push_back(Due::ServeQueue(replica)),
            }
        }
    }

    pub(crate) fn fire_connection_timer(&mut self, cx: &mut Cx<'_, World>, id: ConnectionId) {
        self.connections(cx).fire(id);
        self.run_connection_actions(cx);
    }

    /// Lets the calls that wait for a connection, from `first` on, look for a free one.
    pub(crate) fn serve_connection_queue(&mut self, cx: &mut Cx<'_, World>, first: CallId) {
        self.connections(cx).serve_queue(first);
        self.run_connection_actions(cx);
    }

    /// Whether a call's channel (its client's connections to the service) chooses the replica itself, instead of using
    /// the service's load balancer for each request.
    pub(super) fn bypasses_balancer(&self, id: CallId) -> bool {
        let channel = self.requests.channel_of(id, &self.servers);
        channel.is_some_and(|channel| !self.requests.connections.route(channel).settings.is_balanced_per_request())
    }

    /// Sends an attempt over its client's connections if they [bypass the balancer](World::bypasses_balancer).
    /// Otherwise returns false, and the caller must pick a replica.
    #[inline(never)]
    pub(super) fn send_on_channel(&mut self, cx: &mut Cx<'_, World>, id: CallId) -> bool {
        let Some(channel) = self.requests.channel_of(id, &self.servers) else { return false };
        let &ClientRoute { service, settings, .. } = self.requests.connections.route(channel);
        if settings.is_balanced_per_request() {
            return false;
        }
        if let Some(subset) = self.servers[service].versions.as_ref().and_then(|versions| versions.mirror()) {
            self.mirror(cx, id, u16::from(subset));
        }
        // Check for faults that fail the call at once, except DNS faults: the channel resolves the name only when it
        // needs an address.
        if self.chaos.links().are_disturbed()
            && let Some(outcome) = self.fails_at_once(cx, id, false)
        {
            self.settle(cx, id, outcome);
            return true;
        }
        self.servers[service].attempts += 1;
        self.requests.connections.record(service, |stats| stats.calls += 1);
        let call = &mut self.requests.calls[id];
        call.attempts += 1;
        (call.sent, call.in_flight, call.picked) = (cx.now, true, None);
        self.connections(cx).route(id, channel);
        self.run_connection_actions(cx);
        true
    }

    /// Sends an attempt to the replica that the load balancer picked. If the caller has connection settings, the
    /// attempt first needs a connection.
    #[inline(never)]
    pub(super) fn dispatch_on_channel(&mut self, cx: &mut Cx<'_, World>, id: CallId, replica: ReplicaId) {
        let channel = self.requests.channel_of(id, &self.servers);
        let is_picked = |channel: &_| self.requests.connections.route(*channel).settings.is_balanced_per_request();
        let Some(channel) = channel.filter(is_picked) else { return self.dispatch(cx, id, replica) };
        self.requests.connections.record(self.servers[replica].service, |stats| stats.calls += 1);
        let mut connections = self.connections(cx);
        connections.request(id, GroupKey { channel, address: Some(connections.address(replica)) });
        self.run_connection_actions(cx);
    }

    /// Sends an attempt on a pooled connection.
    pub(super) fn send_pooled(&mut self, cx: &mut Cx<'_, World>, id: CallId, over: ConnectionId) {
        let connection = self.requests.connections.table[over];
        let call = &mut self.requests.calls[id];
        call.attempts += 1;
        call.picked = None;
        if !connection.is_accepted() {
            return self.settle(cx, id, Outcome::Reset);
        }
        (call.sent, call.in_flight) = (cx.now, true);
        self.servers[connection.service].attempts += 1;
        if self.connections(cx).send_pooled(id, over) {
            self.dispatch(cx, id, connection.to.replica);
        } else {
            self.run_connection_actions(cx);
        }
    }

    /// Frees the connection stream used by a completed attempt. Returns the outcome as the client sees it, or `None` if
    /// the client transparently retries the request.
    #[inline(never)]
    pub(super) fn complete_stream(&mut self, cx: &mut Cx<'_, World>, id: CallId, outcome: Outcome) -> Option<Outcome> {
        self.connections(cx).complete(id, outcome)
    }

    /// The duration of the timeout in policy layer `layer`, if it starts again because the call is still connecting and
    /// a connect timeout follows it.
    pub(super) fn postponed_timeout(&self, id: CallId, layer: usize) -> Option<SimDuration> {
        let table = &self.requests.connections.table;
        let Stream::On { connection, .. } = table.stream(id)? else { return None };
        let policies = &self.requests.plan.sites[self.requests[id].site].policies[layer..];
        let FastPathHint::Wakes(after) = policies[0].hint else { return None };
        let next = policies.iter().find(|own| !matches!(own.hint, FastPathHint::Wakes(_)))?;
        (table[connection].is_connecting() && next.policy.connect_timeout().is_some()).then_some(after)
    }

    /// Tells a client that has resolved the replicas' addresses how an attempt has ended.
    #[inline(never)]
    pub(super) fn settle_address(&mut self, now: Time, id: CallId, outcome: Outcome) -> Option<()> {
        let address = self.requests.connections.attempts.latest(id)?;
        let health = self.servers[self.servers[address.replica].service].upstreams[0].pool.passive_health()?;
        let channel = self.requests.channel_of(id, &self.servers)?;
        self.requests.connections.resolvers.get_mut(&channel)?.settle(now, address, outcome, health);
        Some(())
    }

    /// Frees the connection stream of an attempt that its caller has abandoned. Returns false if the request was never
    /// sent.
    pub(super) fn abandon_stream(&mut self, cx: &mut Cx<'_, World>, id: CallId) -> bool {
        self.requests.give_up(id);
        !self.requests.connections.has_stream(id) || self.connections(cx).abandon(id)
    }

    /// Lets an arriving request share its connection's slot, so that the two count only once towards the replica's
    /// connection limit. Does nothing if there is no limit.
    #[inline]
    pub(super) fn share_connection_slot(&mut self, id: TaskId) {
        let task = &self.requests.tasks[id];
        let Some(found) = self.requests.connection_of(task.call) else { return };
        let connection = &self.requests.connections.table[found];
        let to = connection.to.replica;
        let is_limited = self.servers[connection.service].settings.connections.is_some();
        if is_limited && connection.has_own_slot() && to == task.replica() {
            self.requests.connections.table.share_slot(found, id);
            self.servers.count_connection(to, false);
        }
    }

    /// Gives a connection its own slot in the replica's connection limit again, after the request that shared the slot
    /// has finished.
    #[inline]
    pub(super) fn return_connection_slot(&mut self, id: TaskId) {
        if let Some(replica) = self.requests.connections.table.unshare_slot(id) {
            self.servers.count_connection(replica, true);
        }
    }

    /// Samples the gauges of connections and persistent clients.
    pub(crate) fn read_clients(&mut self, cx: &mut Cx<'_, World>) {
        self.requests.sample_clients(cx);
        self.requests.connections.sample(cx.now, &self.servers);
    }

    /// Connects the persistent clients and resolves names, as if the system had been running for a long time.
    pub(crate) fn begin_connected(&mut self, cx: &mut Cx<'_, World>) {
        self.connections(cx).resolve_at_start();
        for id in self.requests.workloads.ids() {
            for client in 0..self.requests.workloads[id].clients().map_or(0, Clients::count) {
                let seed = self.requests.next_seed(id);
                let user = ClientNumber::user(client);
                let call = self.requests.workloads[id].call(id, user, seed, cx.now, &mut self.requests.new_keys);
                let call = self.requests.begin(cx, || Clients::with_client_key(call));
                let replica = self.place(cx, call);
                self.connections(cx).connect_client(id, client, replica, SimDuration::ZERO);
                self.requests.calls.remove(call);
            }
        }
    }

    /// Returns the replica that the load balancer selects for a call, without sending the call.
    fn place(&mut self, cx: &mut Cx<'_, World>, id: CallId) -> Option<ReplicaId> {
        let service = self.requests.target(self.requests.calls[id].site).1;
        let chosen = if self.servers[service].is_routed() { self.find_upstream(cx, id) } else { None };
        let CallRecord { key, from, upstream, rng, .. } = &mut self.requests.calls[id];
        let mut choice = Choice::new(*key, from.region, &[], rng).in_zone(from.zone);
        self.servers[service].place(cx.now, *upstream, chosen, &mut choice)
    }

    /// Handles the outcome of a persistent client's connection request, which was sent to the replica `at`.
    pub(crate) fn connection_answered(
        &mut self,
        cx: &mut Cx<'_, World>,
        (id, client): (WorkloadId, RequestClient),
        (outcome, latency): (Outcome, SimDuration),
        at: Option<ReplicaId>,
    ) {
        let extra = if latency == SimDuration::ZERO { MIN_THINK_TIME } else { SimDuration::ZERO };
        self.connections(cx).connect_client(id, client.user(), at.filter(|_| outcome.is_ok()), extra);
    }

    /// Gracefully closes the connections that pools and client channels have to a replica, as on SIGTERM. Persistent
    /// clients stay connected.
    pub(crate) fn cut_connections(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId) {
        self.connections(cx).close_inbound(replica, Closure::Graceful);
        self.run_connection_actions(cx);
    }

    /// Closes all connections of a replica whose process has ended. With `silently`, as on a lost node, clients are not
    /// notified.
    pub(crate) fn cut_clients(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId, silently: bool) {
        self.connections(cx).close_outbound(replica);
        self.drop_inbound(cx, replica, silently);
    }

    /// Resets all connections to a replica that keeps running.
    pub(crate) fn disconnect(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId) {
        self.connections(cx).reset_channels(replica);
        self.drop_inbound(cx, replica, false);
    }

    fn drop_inbound(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId, silently: bool) {
        self.connections(cx).close_inbound(replica, if silently { Closure::Silent } else { Closure::Abrupt });
        self.run_connection_actions(cx);
        if self.servers[replica].connected > 0 {
            self.connections(cx).close_persistent(replica, silently);
            self.agenda.extend(self.servers.has_pending_queue(replica).then_some(Due::ServeQueue(replica)));
        }
    }
}
