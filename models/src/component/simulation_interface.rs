//! The interface between components and the simulation: what a component can do, and when it is called.

mod data_hosts;
mod remote_network;

use std::collections::VecDeque;
use std::sync::mpsc::Sender;

use gameday_algorithms::balance::Choice;
use gameday_algorithms::connection::ConnectionId;
use gameday_algorithms::ids::{ComponentId, ConsensusGroupId, ReplicaId, ReplicaSetId, ServiceId, SiteId, TaskId};
use gameday_algorithms::network::Network;
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{Place, Reachability};
use gameday_algorithms::raft::MemberId;
use gameday_algorithms::raft::check::Rule;
use gameday_algorithms::self_healing::Affected;
use sim_core::sim::Cx;
use sim_core::{EventHandle, RequestRng, SimDuration, Time};

pub(crate) use self::remote_network::Transits;
use super::{AccessContext, Admission, ComponentModel, Effect, Guest, Host, ProcessEvent, SideEffect};
use crate::chaos::{Fate, Hosts, Links, MessageDelays, Side, Transmission};
use crate::cluster::Cluster;
use crate::consensus::ConsensusGroup;
use crate::requests::Requests;
use crate::requests::attribution::{DegradedAt, Kind, Mechanism};
use crate::requests::call::{CallRecord, ComponentPath, Origin};
use crate::requests::connections::{Connections, Runtime};
use crate::service::{Replica, Servers};
use crate::world::{Due, Event, Fact, World};

/// A component's access to the simulation: timers, metrics, waiting tasks and outgoing calls.
pub struct Env<'a, 'q> {
    /// The current simulation time.
    pub now: Time,
    id: ComponentId,
    cx: &'a mut Cx<'q, World>,
    agenda: &'a mut VecDeque<Due>,
    requests: &'a mut Requests,
    servers: &'a mut Servers,
    cluster: &'a Cluster,
    links: &'a mut Links,
    hosts: &'a Hosts,
    transits: &'a mut Transits,
    network: &'a Network,
    effects: &'a Option<Sender<Effect>>,
}

impl<'q> Env<'_, 'q> {
    /// Schedules a call of [`ComponentModel::wake`] with `number` after `delay`. Returns a handle for [`Env::cancel`].
    pub fn after(&mut self, delay: SimDuration, number: u64) -> EventHandle {
        self.cx.after(delay, Event::Component(self.id, number))
    }

    /// Cancels a wake-up. Returns false if it is no longer pending.
    pub fn cancel(&mut self, handle: EventHandle) -> bool {
        self.cx.cancel(handle)
    }

    /// Records `value` for one of the component's metrics. `reading` is its index in
    /// [`Settings::readings`](super::Settings::readings).
    pub fn emit(&mut self, reading: u8, value: u64) {
        self.cx.emit(Fact::Component { component: self.id, reading, value });
    }

    /// Records `value` for a metric of one shard. `reading` is its index in
    /// [`Settings::readings_of_shards`](super::Settings::readings_of_shards).
    pub fn emit_for_shard(&mut self, shard: u16, reading: u8, value: u64) {
        self.cx.emit(Fact::Shard { component: self.id, shard, reading, value });
    }

    /// Reports a side effect of the current request to the effect listener, if there is one.
    pub(super) fn report_effect(&self, user: &AccessContext, effect: SideEffect) {
        self.report_task_effect(effect, user.task.word(), Some((user.request.number(), user.replica)));
    }

    /// Reports a side effect of a task that may have ended already.
    pub(super) fn report_task_effect(&self, effect: SideEffect, task: u64, by: Option<(u64, ReplicaId)>) {
        if let Some(effects) = self.effects {
            // Ignore a send error: a listener that has closed its channel needs no more effects.
            let _ = effects.send(Effect { component: self.id, deed: effect, task, by });
        }
    }

    /// Records `value` for a metric of `guest`, an inference model that runs on this component's shared GPUs. `reading`
    /// is the metric's index in [`Settings::readings_of_guests`](super::Settings::readings_of_guests).
    pub(super) fn emit_for_guest(&mut self, guest: &Guest, reading: u8, value: u64) {
        self.cx.emit(Fact::Component { component: guest.id, reading: guest.readings + reading, value });
    }

    /// Tells a hosted model (`guest`) how many models time-share a replica's GPUs. If `models` is 0, the guest was
    /// unloaded.
    pub(super) fn take_turns(&mut self, guest: &Guest, replica: ReplicaId, models: u32) {
        self.agenda.push_back(Due::ShareGpus(guest.id, replica, models));
    }

    /// Resumes a task for which [`ComponentModel::enter`] returned [`Admission::Wait`]. The task continues as `answer`
    /// specifies, after the current callback returns.
    pub fn resume(&mut self, task: TaskId, answer: Admission) {
        self.requests.apply_admission(task, answer);
        self.agenda.push_back(Due::Resume(task, answer));
    }

    /// Calls replica `to` from the call site `site`, bypassing the load balancer. The call uses the request key and
    /// random stream of `user`, but that task does not wait for it. The outcome is passed to
    /// [`ComponentModel::answered`] together with `number`. If the component has a
    /// [location](super::Settings::location), network faults affect the call.
    pub fn call(&mut self, site: SiteId, to: ReplicaId, number: u32, user: &AccessContext) {
        self.begin_call(site, (None, to), number, ComponentPath::Remote, user);
    }

    /// Like [`Env::call`], but network faults do not affect the call. Use it for work that has already reached the
    /// replica, such as the later records of a batch.
    pub fn call_local(&mut self, site: SiteId, to: ReplicaId, number: u32, user: &AccessContext) {
        self.begin_call(site, (None, to), number, ComponentPath::Local, user);
    }

    fn begin_call(
        &mut self,
        site: SiteId,
        (sender, to): (Option<ReplicaId>, ReplicaId),
        number: u32,
        path: ComponentPath,
        user: &AccessContext,
    ) {
        let host = self.hosts.get(self.id).filter(|host| host.adds_distance);
        let from = match sender {
            Some(sender) => self.place(sender),
            None if path == ComponentPath::Local && host.is_some() => self.place(to),
            None => host.map_or(self.place(user.replica), Host::place),
        };

        let origin = Origin::Component { component: self.id, to, number, path };
        let call = self.requests.begin(self.cx, || CallRecord {
            caller: sender.map_or(0, |sender| sender.number() + 1),
            client: user.client,
            key: user.key,
            request: user.request,
            ..CallRecord::new(origin, site, from, user.seed, self.now)
        });
        let service = self.requests.target(site).1;
        let number = user.seed.number();
        self.cx.emit(Fact::Called { site, service, customer: None, call, parent: None, number });
        self.agenda.push_back(Due::Admit(call, 0));
    }

    /// Returns the replica to which the load balancer of `service` sends a new connection from `from`, if it has a
    /// backend.
    pub(super) fn place_connection(
        &mut self,
        service: ServiceId,
        from: ReplicaId,
        mut rng: RequestRng,
    ) -> Option<ReplicaId> {
        let Place { region, zone, .. } = self.servers[from].settings.place;
        // Connect only to the primary if the database has one or is electing one. Otherwise, as with quorum
        // replication, any replica takes writes.
        let is_electing =
            self.servers[service].upstreams.iter().any(|upstream| upstream.pool.backends().awaits_election);
        let primary = self.primary(service);
        if primary.is_some() || (is_electing && self.servers[service].data.is_some()) {
            return primary;
        }
        let service = &mut self.servers[service];
        let key = rng.number();
        let upstream = service.versions.as_mut().map_or(0, |versions| versions.choose(key, rng, true));
        let placed = service.place(
            self.now,
            u16::from(upstream),
            None,
            &mut Choice::new(key, region, &[], &mut rng).in_zone(zone),
        );
        // Count a connection that found no backend, so that an autoscaler can scale the service up from zero.
        service.unserved += u64::from(placed.is_none());
        placed
    }

    /// The replica that takes the writes of an unsharded database, whichever version it runs.
    pub(super) fn primary(&self, service: ServiceId) -> Option<ReplicaId> {
        self.servers[service].primary()
    }

    /// Whether this pool goes on using its connections to a former primary.
    pub(super) fn keeps_former_primary(&self) -> bool {
        self.requests.connections.stale_pools.contains(&self.id)
    }

    /// Whether a replica's process accepts connections.
    pub(super) fn is_listening(&self, replica: ReplicaId) -> bool {
        self.servers[replica].reachability == Reachability::Listening
    }

    /// Records for root-cause analysis that a task fails because no connection to `service` could be opened.
    pub(super) fn note_connect_failure(&mut self, task: TaskId, service: ServiceId, kind: Kind) {
        self.requests.note_connect_failure(self.now, task, service, kind);
    }

    fn connection_runtime(&mut self) -> Runtime<'_, 'q> {
        let Env { cx, requests, servers, links, network, cluster, .. } = self;
        Runtime { cx, requests, servers, links, network, cluster }
    }

    /// Opens a pooled connection to a replica, if the replica is listening and below its connection limit.
    pub(super) fn open_connection(&mut self, to: ReplicaId) -> Option<ConnectionId> {
        self.connection_runtime().open_pooled(to)
    }

    /// Closes a pooled connection, even if it is in use.
    pub(super) fn close_connection(&mut self, id: ConnectionId) {
        self.connection_runtime().close(id);
    }

    /// Marks the pooled connections held by a replica's tasks as unusable, because its process has exited.
    pub(super) fn disown_connections(&mut self, replica: ReplicaId) {
        self.requests.disown_connections(replica);
    }

    /// Returns the connections that are held by connection pools.
    pub(super) fn connections(&mut self) -> &mut Connections {
        &mut self.requests.connections
    }

    /// Whether two replicas can exchange messages in both directions.
    pub(super) fn are_connected(&self, first: Option<ReplicaId>, other: ReplicaId) -> bool {
        let is_lost = self.servers[other].reachability == Reachability::Unreachable;
        !is_lost && first.is_none_or(|first| !self.are_partitioned(Side::Replica(first), Side::Replica(other)))
    }

    /// Whether `to` accepts new connections from `from`.
    pub(super) fn accepts_connections(&self, from: ReplicaId, to: ReplicaId) -> bool {
        let from = Side::Replica(from);
        let to = Side::Replica(to);
        !(self.links.are_disturbed() && self.links.are_refused(from, to, self.servers, self.cluster))
    }

    fn are_partitioned(&self, first: Side, other: Side) -> bool {
        let is_cut = |from, to| self.links.are_cut(from, to, self.servers, self.cluster);
        self.links.are_disturbed() && (is_cut(first, other) || is_cut(other, first))
    }

    /// Starts a background task, such as a cache refresh, on the replica of the request `user`. It runs the steps
    /// nested in the request's current step, and no request waits for it. Returns `None` if the replica has no free
    /// worker or is paused.
    pub fn send(&mut self, user: &AccessContext) -> Option<TaskId> {
        let at = self.place(user.replica);
        let route = self.network.route(at, at);
        let (replica, service) = self.servers.with_service(user.replica);
        if !replica.has_free_worker() || replica.is_paused() || replica.held() >= replica.held_max {
            return None;
        }
        replica.busy += 1;
        service.levels.busy.rise(self.now);
        let task = self.requests.begin_background(user, at.region, route, self.now);
        self.agenda.push_back(Due::Run(task));
        Some(task)
    }

    /// Fails a waiting task with the outcome and the cause of the task `original`.
    pub(super) fn fail_with(&mut self, task: TaskId, original: TaskId, outcome: Outcome) {
        self.requests.share_failure(self.now, original, task);
        self.resume(task, Admission::Fail(outcome));
    }

    /// The outcome that a task has if it completes.
    pub(super) fn quality(&self, task: TaskId) -> Outcome {
        self.requests[task].quality
    }

    /// Downgrades the outcome of a task to [`Outcome::Degraded`] or [`Outcome::Wrong`], for example after a stale
    /// response.
    pub fn lower(&mut self, task: TaskId, to: Outcome) {
        match to {
            Outcome::Degraded => self.requests.degrade(task, DegradedAt::Component(self.id)),
            _ => self.requests.lower_quality(task, to),
        }
    }

    /// Returns the task that is waiting for the response of `task`, if any.
    pub(super) fn caller(&self, task: TaskId) -> Option<TaskId> {
        self.requests.caller(task)
    }

    /// Returns the service that a ReplicaSet belongs to.
    pub(super) fn service_of(&self, replica_set: ReplicaSetId) -> ServiceId {
        self.cluster.replica_sets()[replica_set].service
    }

    /// Returns the version of `service` that a task's request passed through. If the service occurs more than once in
    /// the call chain, the occurrence closest to the task counts.
    pub(super) fn version(&self, task: TaskId, service: ServiceId) -> Option<ReplicaSetId> {
        let mut task = Some(task);
        while let Some(id) = task {
            let replica = &self.servers[self.requests.replica(id)?];
            if replica.service == service {
                return Some(self.cluster[replica.pod?].replica_set);
            }
            task = self.caller(id);
        }
        None
    }

    /// The time at which a version was released, or `None` for the initial version.
    pub(super) fn released(&self, version: ReplicaSetId) -> Option<Time> {
        self.cluster.replica_sets()[version].released
    }

    /// Returns the region, zone and node of a replica.
    pub(super) fn place(&self, replica: ReplicaId) -> Place {
        self.servers[replica].settings.place
    }

    /// The mean time that a message takes to travel between two places.
    pub(super) fn travel(&self, from: Place, to: Place) -> SimDuration {
        self.network.round_trip(self.network.route(from, to)) / 2
    }

    /// What faults and `network.loss` currently add to messages.
    pub(super) fn message_delays(&self) -> MessageDelays<'_> {
        let Env { links, servers, cluster, .. } = self;
        MessageDelays { now: self.now, loss: self.network.loss(), links, servers, cluster }
    }

    /// Applies faults and `network.loss` to a request or a response, which also takes bandwidth.
    pub(super) fn fate(&mut self, message: &Transmission) -> Fate {
        let Transmission { round_trip, mut seed, .. } = *message;
        let resending = gameday_algorithms::network::retransmission_delay(self.network.loss(), round_trip, &mut seed);
        match (self.links.fate(self.now, message, self.servers, self.cluster), resending) {
            (Fate::Later(delay, twice), Some(resending)) => Fate::Later(delay + resending, twice),
            (Fate::Later(..), None) => Fate::Lost,
            (fate, _) => fate,
        }
    }

    /// Draws what `delays` add to a message from one replica to another, and to its acknowledgement. `gap` is the time
    /// between the messages of their connection.
    pub(super) fn added_delays(
        &self,
        delays: MessageDelays<'_>,
        (from, to): (ReplicaId, ReplicaId),
        gap: SimDuration,
        rng: RequestRng,
    ) -> [SimDuration; 2] {
        if !delays.exist() || from == to {
            return [SimDuration::ZERO; 2];
        }

        let route = self.network.route(self.place(from), self.place(to));
        [(from, to, 0), (to, from, 1)].map(|(from, to, branch)| {
            let message = Transmission::new(
                Side::Replica(from),
                Side::Replica(to),
                self.network.round_trip(route),
                rng.branch(branch),
            );
            delays.one_way(&Transmission { gap, ..message }).unwrap_or_else(|| self.network.transport_timeout(route))
        })
    }

    /// Samples the network delay of one message between two places. Returns `None` if the message is lost.
    pub(super) fn delay(&self, from: Place, to: Place, rng: &mut RequestRng) -> Option<SimDuration> {
        self.network.delay(self.network.route(from, to), rng)
    }

    /// Returns the current time on a replica's own clock.
    pub(super) fn clock(&self, replica: ReplicaId) -> Time {
        self.servers[replica].clock(self.now)
    }

    /// Returns the factor by which a replica's background work is slower than on an idle server.
    pub(super) fn slowness(&self, replica: ReplicaId) -> f64 {
        let replica = &self.servers[replica];
        let cores = self.servers[replica.service].shared_cores();
        // A request that waits for something else, such as a follower, takes no CPU. An event loop is one thread.
        let waiting = replica.cgroup.map_or(0, |cgroup| self.servers.cpus.queue_length(cgroup));
        let waiting = if self.servers[replica.service].cpu.event_loop { waiting.min(1) } else { waiting };
        let contention = cores.map_or(1.0, |cores| 1.0 + waiting as f64 / f64::from(cores));
        let stress = if cores.is_some() { replica.cpu_left() } else { 1.0 };
        let (cpu, disk) = (contention / replica.settings.speed / stress, replica.disk_slowness());
        if disk > 1.0 { cpu.max(disk) } else { cpu }
    }

    /// Returns how much longer than usual a replica takes to flush a write.
    pub(super) fn added_flush_time(&self, replica: ReplicaId) -> SimDuration {
        const FLUSH: SimDuration = SimDuration::from_millis(1);
        FLUSH.scale((self.servers[replica].disk_slowness() - 1.0).max(0.0))
    }

    /// Returns the speeds of a replica's CPU and GPUs, as multiples of their normal speeds.
    pub(super) fn speeds(&self, replica: ReplicaId) -> (f64, f64) {
        let settings = &self.servers[replica].settings;
        (settings.speed * self.servers.cpu_share(replica), settings.gpu_speed)
    }

    /// Whether a task's result is still needed. A background task runs to completion although no caller waits for it.
    pub(super) fn is_awaited(&self, task: TaskId) -> bool {
        self.requests.is_awaited(task)
    }

    /// Returns the numbers of prompt tokens and output tokens of a request.
    pub(super) fn tokens(&self, user: &AccessContext) -> (u32, u32) {
        self.requests.tokens(user.client, user.request)
    }

    /// Whether a replica and a member of this component's consensus group can reach each other.
    pub(super) fn reaches(&self, replica: ReplicaId, member: MemberId, place: Place) -> bool {
        !self.are_partitioned(Side::Replica(replica), self.member_side(member, place))
    }

    /// A member of this component's consensus group, as one end of a message.
    pub(super) fn member_side(&self, member: MemberId, place: Place) -> Side {
        Side::Member(ConsensusGroupId::Component(self.id), member, place)
    }

    /// Schedules a wake-up with `number` for the next event in this component's consensus group. Returns true if a
    /// member has just been removed from the group, in which case its clients must switch to another member.
    pub(super) fn schedule_next_step(&mut self, group: &mut ConsensusGroup, number: u64) -> bool {
        group.schedule_next_step(self.cx, ConsensusGroupId::Component(self.id), Event::Component(self.id, number))
    }

    /// Returns a replica's service and the index of its shard.
    pub(super) fn shard(&self, replica: ReplicaId) -> (ServiceId, u16) {
        let (service, upstream) = self.upstream(replica);
        (service, upstream / self.servers[service].subsets())
    }

    /// Returns the first of the replicas that hold the same data as `replica`, or `replica` itself if its service holds
    /// no data.
    pub(super) fn first_data_replica(&self, replica: ReplicaId) -> ReplicaId {
        let service = &self.servers[self.servers[replica].service];
        let peers = &service.upstreams[usize::from(self.servers[replica].upstream)].replicas;
        if service.data.is_some() { peers[0] } else { replica }
    }

    /// Whether another replica that holds the same data is listening.
    pub(super) fn has_live_peer(&self, replica: ReplicaId) -> bool {
        let service = &self.servers[self.servers[replica].service];
        let peers = &service.upstreams[usize::from(self.servers[replica].upstream)].replicas;
        let is_there = |other: &ReplicaId| self.servers[*other].reachability == Reachability::Listening;
        service.data.is_some() && peers.iter().any(|other| *other != replica && is_there(other))
    }

    /// Returns a replica's service, and the index of the service's backend pool (upstream) that contains it.
    pub(super) fn upstream(&self, replica: ReplicaId) -> (ServiceId, u16) {
        let Replica { service, upstream, .. } = self.servers[replica];
        (service, upstream)
    }

    /// Makes a replica the leader of its backend pool. The database then reports the election, or rejects it by calling
    /// `depose`.
    pub(super) fn elect(&mut self, replica: ReplicaId) {
        let backend = self.servers[replica].backend;
        self.servers.pool_of(replica).elect(Some(backend));
        self.agenda.push_back(Due::NotifyComponents(replica, ProcessEvent::Leads));
    }

    /// Routes all new connections for this replica's shard to this replica.
    pub(super) fn point_to(&mut self, replica: ReplicaId) {
        let Replica { service, upstream, backend, .. } = self.servers[replica];
        let service = &mut self.servers[service];
        let subsets = service.subsets();
        let first = upstream - upstream % service.subsets();
        // Update the backend pools of all versions of this shard, because the previous leader may have run another
        // version.
        for other in first..first + subsets {
            let pool = &mut service.upstreams[usize::from(other)].pool;
            if other == upstream || pool.backends().elected().is_some() {
                pool.elect((other == upstream).then_some(backend));
            }
        }
    }

    /// Records that a replica has become the leader.
    pub(super) fn emit_elected(&mut self, replica: ReplicaId) {
        if let Some(leader) = self.affected(replica) {
            self.cx.emit(Fact::Elected { leader });
        }
    }

    /// Removes a replica's leadership. Returns false if it was not the leader.
    pub(super) fn depose(&mut self, replica: ReplicaId) -> bool {
        let backend = self.servers[replica].backend;
        let pool = self.servers.pool_of(replica);
        let has_led = pool.backends().elected() == Some(backend);
        if has_led {
            pool.elect(None);
            self.agenda.push_back(Due::NotifyComponents(replica, ProcessEvent::Follows));
        }
        has_led
    }

    /// Records for root-cause analysis that a replica lags too much to become the leader.
    pub(super) fn note_declined_failover(&mut self, replica: ReplicaId, lag: sim_core::Bytes, limit: sim_core::Bytes) {
        self.requests.note_declined_failover(self.now, self.servers[replica].service, lag, limit);
    }

    /// Records a mechanism for root-cause analysis. `of` builds it from this component's id.
    pub(super) fn note_mechanism(&mut self, of: impl FnOnce(ComponentId) -> Mechanism) {
        self.requests.note_mechanism(self.now, of(self.id));
    }

    /// Makes a replica give up its leadership voluntarily. Returns false if it was not the leader.
    pub(super) fn step_down(&mut self, replica: ReplicaId) -> bool {
        let has_led = self.depose(replica);
        if has_led {
            self.emit_stepped_down(replica);
        }
        has_led
    }

    /// Records that a replica no longer takes itself for the leader.
    pub(super) fn emit_stepped_down(&mut self, replica: ReplicaId) {
        if let Some(leader) = self.affected(replica) {
            self.cx.emit(Fact::SteppedDown { leader });
        }
    }

    /// Returns the pod that runs a replica, if any.
    fn affected(&self, replica: ReplicaId) -> Option<Affected> {
        let record = &self.cluster[self.servers[replica].pod?];
        Some(Affected::Pod(record.replica_set, record.serial))
    }

    /// Returns the stable identity from which a replica's random streams are derived.
    pub(super) fn identity(&self, replica: ReplicaId) -> u64 {
        self.servers[replica].pod.map_or(0, |pod| self.cluster.identity_of_pod(pod))
    }

    /// Whether the pod with the given `identity`, which ran this replica, is terminating or has been deleted. Such a
    /// pod is replaced rather than restarted.
    pub(super) fn is_gone(&self, replica: ReplicaId, identity: u64) -> bool {
        let pod = self.servers[replica].pod.and_then(|pod| self.cluster.pod(pod));
        self.identity(replica) != identity || pod.is_some_and(|pod| pod.deleting.is_some())
    }

    /// Whether a replica's process is paused.
    pub(super) fn is_paused(&self, replica: ReplicaId) -> bool {
        self.servers[replica].is_paused()
    }

    /// Records that this component's consensus group has violated a safety guarantee.
    pub(super) fn emit_violation(&mut self, rule: Rule) {
        self.cx.emit(Fact::Broken { of: ConsensusGroupId::Component(self.id), rule });
    }

    /// Records the current leader of this component's consensus group.
    pub(super) fn emit_leader(&mut self, leader: Option<MemberId>) {
        self.cx.emit(Fact::Led { of: ConsensusGroupId::Component(self.id), leader });
    }

    /// Whether a replica belongs to the service that `site` calls.
    pub fn is_behind(&self, replica: ReplicaId, site: SiteId) -> bool {
        self.servers[replica].service == self.requests.target(site).1
    }
}

impl World {
    /// Returns the unfinished operations of all components, as (component, index of its duration metric, time elapsed
    /// so far).
    pub fn unfinished(&self, now: Time) -> impl Iterator<Item = (ComponentId, u8, SimDuration)> {
        self.components.entries().flat_map(move |(id, component)| {
            component.unfinished(now).into_iter().map(move |(reading, taken)| (id, reading, taken))
        })
    }

    /// Adds a component and returns its id. Call this before the simulation starts.
    pub fn add_component(&mut self, component: Box<dyn ComponentModel>) -> ComponentId {
        self.components.push(component)
    }

    /// Calls `action` with a component and its environment.
    pub(crate) fn with_component<R>(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: ComponentId,
        action: impl FnOnce(&mut dyn ComponentModel, &mut Env<'_, '_>) -> R,
    ) -> R {
        let World { components, agenda, requests, servers, cluster, chaos, network, effects, .. } = self;
        let (links, hosts, transits) = chaos.for_components();
        let now = cx.now;
        action(
            &mut *components[id],
            &mut Env { now, id, cx, agenda, requests, servers, cluster, links, hosts, transits, network, effects },
        )
    }

    /// Makes a component remote: it runs on `host`, and is reached over the network. Call this before the simulation
    /// starts.
    pub fn locate_component(&mut self, id: ComponentId, host: Host) {
        self.chaos.for_components().1.insert(id, host);
    }

    /// Limits how long the clients of a remote component wait to reach it. Call this before the simulation
    /// starts.
    pub fn set_client_timeout(&mut self, id: ComponentId, timeout: SimDuration) {
        self.chaos.for_components().2.set_timeout(id, timeout);
    }

    /// Makes a pool go on using its connections to a former primary. Call this before the simulation starts.
    pub fn keep_former_primary(&mut self, pool: ComponentId) {
        self.requests.connections.stale_pools.push(pool);
    }

    /// Limits how long the migration of `version` waits for its lock in a database. Call this before the simulation
    /// starts.
    pub fn set_lock_timeout(&mut self, id: ComponentId, version: ReplicaSetId, timeout: SimDuration) {
        self.components[id].set_lock_timeout(version, timeout);
    }

    /// Tells the components about each replica that runs outside Kubernetes. Those replicas are listening from the
    /// start of the run.
    pub(crate) fn start_components(&mut self, cx: &mut Cx<'_, World>) {
        if self.components.is_empty() {
            return;
        }
        for replica in self.servers.replicas().ids() {
            let Replica { pod, reachability, .. } = &self.servers[replica];
            if pod.is_none() && *reachability == Reachability::Listening {
                self.notify_components(cx, replica, ProcessEvent::Listens);
            }
        }
    }

    /// Whether a replica has traffic that bypasses its load balancer: a call from a component, or a pooled connection.
    pub(crate) fn is_called_by_component(&self, replica: ReplicaId) -> bool {
        let is_there = |call: &CallRecord| matches!(call.origin, Origin::Component { to, .. } if to == replica);
        !self.components.is_empty()
            && (self.requests.connections.has_pooled_to(replica)
                || self.requests.calls().iter().any(|call| call.in_flight && is_there(call)))
    }

    /// Notifies all components that reachability may have changed.
    pub(crate) fn disturb_components(&mut self, cx: &mut Cx<'_, World>) {
        for id in self.components.ids() {
            self.with_component(cx, id, |component, env| {
                component.disturbed(env);
                env.reconnect(component);
            });
        }
    }

    /// Notifies all components of a lifecycle event of a replica's process.
    pub(crate) fn notify_components(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId, event: ProcessEvent) {
        if event == ProcessEvent::Ended {
            let service = self.servers[replica].service;
            self.servers[service].unfenced.remove(&replica);
            self.forget_outstanding_calls(replica);
        }
        for id in self.components.ids() {
            self.with_component(cx, id, |component, env| component.changed(env, replica, event));
        }
    }
}
