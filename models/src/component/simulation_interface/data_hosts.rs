//! What a component can do with the replicas that host its data: use their CPU, and see who reaches them.

use gameday_algorithms::ids::{PodId, ReplicaId, SiteId, TaskId};
use gameday_algorithms::network;
use gameday_algorithms::place::Place;
use sim_core::{Bytes, RequestRng, SimDuration, Time};

use super::Env;
use crate::chaos::Side;
use crate::component::database::failover::clients::Client;
use crate::component::{AccessContext, Admission};
use crate::cpu::Job;
use crate::requests::call::ComponentPath;
use crate::world::Due;

impl Env<'_, '_> {
    /// Runs work that takes `cpu` on an idle replica, in a thread beside its requests. The component's
    /// `finish_cpu_work` is then called with `id`. If nothing competes for the replica's CPU, this instead returns how
    /// long the work takes.
    pub(in crate::component) fn run_on_cpu(
        &mut self,
        replica: ReplicaId,
        cpu: SimDuration,
        id: u32,
    ) -> Option<SimDuration> {
        let cpu = cpu.scale(1.0 / self.servers[replica].settings.speed);
        let Some(cgroup) = self.servers[replica].cgroup.filter(|_| cpu > SimDuration::ZERO) else { return Some(cpu) };

        self.servers.cpus.start(self.now, cgroup, Job::Component(self.id, id), cpu);
        self.servers.reschedule_and_wake(self.cx, cgroup);
        None
    }

    /// Sends the operation of `user` from its replica to a pod that hosts the component. The component's
    /// `host_answered` is then called with `number`.
    pub(in crate::component) fn call_host(&mut self, site: SiteId, to: ReplicaId, number: u32, user: &AccessContext) {
        self.begin_call(site, (Some(user.replica), to), number, ComponentPath::ToHost, user);
    }

    /// Like [`Env::call`], from the first of `ends`, which hosts the component, to the second.
    pub(in crate::component) fn call_from_host(
        &mut self,
        site: SiteId,
        (from, to): (ReplicaId, ReplicaId),
        number: u32,
        user: &AccessContext,
    ) {
        self.begin_call(site, (Some(from), to), number, ComponentPath::Remote, user);
    }

    /// Changes the bytes that the component's contents take of a replica's memory.
    pub(in crate::component) fn replace_stored_memory(&mut self, replica: ReplicaId, before: u64, after: u64) {
        let (replica, service) = self.servers.with_service(replica);
        replica.stored = replica.stored.saturating_sub(before).saturating_add(after);
        replica.update_request_limit(&service.settings);
    }

    /// Opens as many of the `wanted` lasting connections to a replica as it accepts, and returns their number.
    pub(in crate::component) fn open_connections(&mut self, replica: ReplicaId, wanted: u32) -> u32 {
        let (own, service) = self.servers.with_service(replica);
        let kept = service.kept_connections.entry(replica).or_default();
        let limit = service.settings.connections.unwrap_or(u32::MAX);

        let opened = wanted.min(limit.saturating_sub(own.connected).saturating_sub(*kept));
        *kept += opened;
        opened
    }

    pub(in crate::component) fn close_connections(&mut self, replica: ReplicaId, count: u32) {
        let service = self.servers[replica].service;
        *self.servers[service].kept_connections.entry(replica).or_default() -= count;
    }

    /// Whether a task has not ended.
    pub(in crate::component) fn is_running(&self, task: TaskId) -> bool {
        self.requests.replica(task).is_some()
    }

    pub(in crate::component) fn resume_if_running(&mut self, task: TaskId, admission: Admission) {
        if self.is_running(task) {
            self.resume(task, admission);
        }
    }

    pub(in crate::component) fn hosts_data(&self, replica: ReplicaId) -> bool {
        self.servers[self.servers[replica].service].data.is_some()
    }

    /// Records that the leader of a shard has taken or renewed its lock.
    pub(in crate::component) fn note_lock_renewal(&mut self, leader: ReplicaId) {
        let (service, shard) = self.shard(leader);
        self.servers[service].lock_renewals.insert(shard, self.now);
    }

    /// When the leader of a replica's shard last took or renewed its lock.
    pub(in crate::component) fn last_lock_renewal(&self, replica: ReplicaId) -> Time {
        let (service, shard) = self.shard(replica);
        self.servers[service].lock_renewals.get(&shard).copied().unwrap_or(Time::ZERO)
    }

    pub(in crate::component) fn pod_of(&self, replica: ReplicaId) -> Option<PodId> {
        self.servers[replica].pod
    }

    /// Whether the volume of a pod that ran in `place` is still attached to a lost node.
    pub(in crate::component) fn is_volume_stranded(&self, place: Place, pod: PodId) -> bool {
        self.cluster.is_volume_stranded(self.now, place.node, pod)
    }

    /// The number of a replica's pod, if it belongs to a StatefulSet.
    pub(in crate::component) fn ordinal_of(&self, replica: ReplicaId) -> Option<u32> {
        let pod = self.cluster.pod(self.servers[replica].pod?)?;
        self.cluster.stateful_set(pod.replica_set).map(|_| pod.serial)
    }

    /// Whether packets pass between `side` and the machine of a replica.
    pub(in crate::component) fn is_reached_from(&self, side: Side, replica: ReplicaId) -> bool {
        !self.has_vanished(replica) && !self.are_partitioned(side, Side::Replica(replica))
    }

    /// Draws how much faults delay a message to a replica and its reply. The draw is the same throughout a second.
    pub(in crate::component) fn added_round_trip(&self, from: Side, to: ReplicaId, rng: RequestRng) -> SimDuration {
        let second = self.now.as_nanos() / SimDuration::from_secs(1).as_nanos();
        self.message_delays().round_trips(1, from, Side::Replica(to), rng.branch(second).branch(self.identity(to)))
    }

    /// The factor by which faults slow a replica's disk down.
    pub(in crate::component) fn disk_slowness(&self, replica: ReplicaId) -> f64 {
        self.servers[replica].disk_slowness()
    }

    /// How much longer work that usually takes `usual` waits for a slow disk than for a slow CPU.
    pub(in crate::component) fn added_disk_time(&self, replica: ReplicaId, usual: SimDuration) -> SimDuration {
        let replica = &self.servers[replica];
        usual.scale((replica.disk_slowness() - (1.0 / replica.settings.speed).max(1.0)).max(0.0))
    }

    /// The number of requests that a replica has given a worker so far.
    pub(in crate::component) fn requests_started(&self, replica: ReplicaId) -> u64 {
        self.servers[replica].taken
    }

    /// Whether all workers of a replica have been busy since it had `started` that many requests.
    pub(in crate::component) fn has_had_no_worker(&self, replica: ReplicaId, started: u64) -> bool {
        !self.servers[replica].has_free_worker() && self.servers[replica].taken == started
    }

    /// The most bytes per second that faults let through from one replica to another, if they set a limit.
    pub(in crate::component) fn bandwidth(&self, from: ReplicaId, to: ReplicaId) -> Option<u64> {
        self.message_delays().bandwidth(Side::Replica(from), Side::Replica(to))
    }

    /// Sends bytes over the links that faults limit between two replicas, and returns how long that takes.
    pub(in crate::component) fn take_bandwidth(&mut self, from: ReplicaId, to: ReplicaId, bytes: u64) -> SimDuration {
        let ends = (Side::Replica(from), Side::Replica(to));
        self.links.take_bandwidth(self.now, ends, Bytes::new(bytes), self.servers, self.cluster)
    }

    /// Whether packets pass between a client and the machine of a replica.
    pub(in crate::component) fn is_within_reach(&self, client: Client, replica: ReplicaId) -> bool {
        let side = match client {
            Client::Workload(workload, region) => Side::Client(workload, region),
            Client::Replica(caller) => Side::Replica(caller),
        };
        self.is_reached_from(side, replica)
    }

    /// If packets pass again, when a client next retransmits what it first `sent` to a replica at that time.
    pub(in crate::component) fn next_retransmission(
        &self,
        client: Client,
        replica: ReplicaId,
        sent: Time,
    ) -> Option<Time> {
        let to = self.place(replica);
        let from = match client {
            Client::Workload(_, region) => Place { region, ..to },
            Client::Replica(caller) => self.place(caller),
        };
        let next = network::transmission_after(self.travel(from, to) * 2, sent, self.now);
        self.is_within_reach(client, replica).then(|| next.unwrap_or(self.now))
    }

    /// The sender of the call that a task serves, unless it has given up.
    pub(in crate::component) fn client_of(&self, task: TaskId) -> Option<Client> {
        Some(self.requests.calls().get(self.requests[task].call)?.sender())
    }

    /// The running leaders of all shards but that of `replica`, and the number of shards.
    pub(in crate::component) fn other_leaders(&self, replica: ReplicaId) -> (Vec<ReplicaId>, usize) {
        let (service, shard) = self.shard(replica);
        let service = &self.servers[service];

        let mut leaders = Vec::new();
        for upstream in &service.upstreams {
            let Some(leader) = upstream.pool.backends().elected().map(|id| upstream.replicas[id.index()]) else {
                continue;
            };
            if self.shard(leader).1 != shard && self.is_listening(leader) && !self.is_paused(leader) {
                leaders.push(leader);
            }
        }
        (leaders, service.upstreams.len() / usize::from(service.subsets()))
    }

    /// Records whether a former leader still accepts writes.
    pub(in crate::component) fn set_unfenced(&mut self, replica: ReplicaId, is_unfenced: bool) {
        let service = self.servers[replica].service;
        if is_unfenced {
            self.servers[service].unfenced.insert(replica);
        } else {
            self.servers[service].unfenced.remove(&replica);
        }
    }

    pub(in crate::component) fn is_unfenced(&self, replica: ReplicaId) -> bool {
        self.servers[self.servers[replica].service].unfenced.contains(&replica)
    }

    /// Closes the pooled and declared connections to a replica that keeps running.
    pub(in crate::component) fn disconnect(&mut self, replica: ReplicaId) {
        self.agenda.push_back(Due::Disconnect(replica));
    }
}
