//! Services and their replicas: workers, a bounded queue, and dedicated or shared CPU cores.
//!
//! Like a thread, a worker handles one request from start to finish, and is blocked during downstream calls. Requests
//! wait for a worker in a bounded queue, and are rejected when it is full. The [CPU model](crate::cpu) decides how fast
//! the requests in service run.

mod canary_traffic_split;
mod cpu;
pub(crate) mod discipline;
mod fault_effects;
mod queue;
mod replica_storage;
mod shed;
pub(crate) mod stressor;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(crate) use canary_traffic_split::{SplitStats, Versions};
pub(crate) use cpu::PodCpu;
pub(crate) use fault_effects::Condition;
pub use fault_effects::Effect;
use gameday_algorithms::balance::{BackendId, Choice, Pool, Proxy, Settled};
use gameday_algorithms::ids::{ComponentId, DefectsId, PodId};
pub use gameday_algorithms::ids::{ReplicaId, ServiceId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{Place, Reachability, RegionId};
pub(crate) use queue::WaitQueue;
pub(crate) use replica_storage::Servers;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use shed::Shedder;
pub use shed::Shedding;
use sim_core::stats::TimeWeighted;
use sim_core::{Bytes, Cores, EventHandle, SettingsError, SimDuration, Time};

pub use self::discipline::Discipline;
use crate::cpu::{CgroupId, CpuSettings};
use crate::requests::call::Queued;

/// A replica's memory: its idle usage, its usage per request, and its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Memory {
    /// Memory used by an idle replica.
    pub base: Bytes,
    /// Memory used by each request that is in service or queued.
    pub per_request: Bytes,
    /// Memory limit, above which the replica is OOM-killed. Upstream: Kubernetes `resources.limits.memory`.
    pub limit: Bytes,
}

impl Memory {
    /// Returns an error if the settings are invalid.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if self.limit.count() == 0 || self.base > self.limit {
            return Err(SettingsError::at(
                "limit",
                format_args!("{} must be greater than 0 and at least `base` ({})", self.limit, self.base),
            ));
        }
        Ok(())
    }

    /// The memory in use while the replica holds this number of requests.
    pub(crate) fn used(&self, requests: u64) -> Bytes {
        Bytes::new(self.base.count().saturating_add(self.per_request.count().saturating_mul(requests)))
    }

    fn share(&self, requests: u64, taken: u64) -> f64 {
        (self.used(requests).count() + taken) as f64 / self.limit.count() as f64
    }

    /// The maximum number of requests that fit in memory, if `taken` bytes are otherwise occupied.
    pub(crate) fn requests_max(&self, taken: u64) -> u32 {
        let Some(room) = self.limit.count().checked_sub(self.base.count().saturating_add(taken)) else { return 0 };
        room.checked_div(self.per_request.count()).map_or(u32::MAX, |most| u32::try_from(most).unwrap_or(u32::MAX))
    }
}

/// The settings shared by all replicas of a service.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceSettings {
    /// A stable ID, such as a hash of the name, that seeds random streams and hashing balancers.
    pub identity: u64,
    /// The number of requests that a replica serves at once. `None` sets no limit.
    pub workers: Option<u32>,
    /// The number of requests that may wait for a worker on each replica. Further requests are refused.
    pub queue: u32,
    /// The order in which queued requests are served.
    pub discipline: Discipline,
    /// Extra CPU time that a request needs for each other request that is already in service on the replica.
    pub contention: SimDuration,
    /// The connection limit per replica. Persistent connections and running or queued requests count towards it. `None`
    /// sets no limit.
    pub connections: Option<u32>,
    /// The memory of each replica, if it is known.
    pub memory: Option<Memory>,
    /// The settings of the proxy in front of the replicas, if there is one.
    pub proxy: Option<Proxy>,
    /// The load shedding policy, if any.
    pub shedding: Option<Shedding>,
    /// The retry delay sent to callers that are rejected by a full queue or by load shedding.
    pub retry_after: Option<SimDuration>,
}

impl ServiceSettings {
    /// Whether a proxy queues requests while no replica is in service.
    pub(crate) fn holds_requests(&self) -> bool {
        self.proxy.is_some_and(|proxy| proxy.hold == Some(true))
    }

    /// The maximum number of requests that a replica can hold, given `taken` bytes of other memory use and `connected`
    /// connections.
    fn requests_max(&self, taken: u64, connected: u32) -> u32 {
        let by_memory = self.memory.map_or(u32::MAX, |memory| memory.requests_max(taken));
        self.connections.map_or(by_memory, |most| by_memory.min(most.saturating_sub(connected)))
    }
}

/// The settings of one replica.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReplicaSettings {
    /// The replica's location.
    pub place: Place,
    /// The relative CPU speed, where 1 is normal.
    pub speed: f64,
    /// The relative GPU speed, which a shortage of CPU does not affect.
    pub gpu_speed: f64,
    /// The fraction of responses that are errors.
    pub error_rate: f64,
    /// Whether the replica refuses connections.
    pub down: bool,
    /// The defects of the version that the replica runs, if any.
    pub defects: Option<DefectsId>,
}

/// A service at run time.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) settings: ServiceSettings,
    pub(crate) cpu: CpuSettings,
    /// The backend pools, ordered by shard and then by version subset. An undivided service has one.
    pub(crate) upstreams: Vec<Upstream>,
    /// The component, such as a database, whose data the replicas store, if any. That component divides the replicas
    /// into shards.
    pub(crate) data: Option<ComponentId>,
    /// The former leaders of that data that still accept writes.
    pub(crate) unfenced: BTreeSet<ReplicaId>,
    /// When the leader of each shard last took or renewed its lock, if a store elects it.
    pub(crate) lock_renewals: BTreeMap<u16, Time>,
    /// The number of connections that the clients of hosted caches keep open to each replica.
    pub(crate) kept_connections: BTreeMap<ReplicaId, u32>,
    /// Whether the replicas run all the commands that they have read before they reply to any, as Redis does.
    pub(crate) batches_replies: bool,
    /// The region of each shard, if the data is sharded by region.
    pub(crate) regions: Vec<RegionId>,
    /// The traffic split and per-version metrics, if the service has releases.
    pub(crate) versions: Option<Box<Versions>>,
    /// The replicas that currently have no pod. A new pod reuses one that is at the same location.
    pub(crate) vacant: VecDeque<ReplicaId>,
    /// The number of replica identities assigned so far. An identity is the stable id by which hashing balancers know a
    /// replica.
    pub(crate) identities: u64,
    /// The number of replica sets that run this service.
    pub(crate) replica_sets: u32,
    /// The number of attempts to call this service. `unserved` counts the attempts that found no backend.
    pub(crate) attempts: u64,
    pub(crate) unserved: u64,
    pub(crate) levels: Levels,
}

impl Service {
    /// Creates a service with no replicas.
    pub(crate) fn new(settings: ServiceSettings, pool: Pool) -> Service {
        Service {
            settings,
            cpu: CpuSettings::default(),
            upstreams: vec![Upstream::new(pool)],
            data: None,
            lock_renewals: BTreeMap::new(),
            kept_connections: BTreeMap::new(),
            batches_replies: false,
            unfenced: BTreeSet::new(),
            regions: Vec::new(),
            versions: None,
            vacant: VecDeque::new(),
            identities: 0,
            replica_sets: 0,
            attempts: 0,
            unserved: 0,
            levels: Levels::default(),
        }
    }

    /// Splits each backend pool into `parts` identical ones.
    ///
    /// Panics if the service already has replicas.
    pub(crate) fn divide(&mut self, parts: u16) {
        assert!(self.all_replicas().next().is_none(), "a service is divided before it has replicas");
        let parts = usize::from(parts);
        self.upstreams =
            self.upstreams.iter().flat_map(|upstream| std::iter::repeat_n(upstream.clone(), parts)).collect();
    }

    /// Whether calls must be routed to a pool by version or shard.
    #[inline]
    pub(crate) fn is_routed(&self) -> bool {
        self.versions.is_some() || self.data.is_some()
    }

    /// Whether a proxy limits the concurrent requests per replica (`maxconn`).
    #[inline]
    pub(crate) fn has_maxconn(&self) -> bool {
        self.settings.proxy.is_some_and(|proxy| proxy.maxconn.is_some())
    }

    /// Whether a release or a proxy must observe the end of each attempt.
    #[inline]
    pub(crate) fn watches_ends(&self) -> bool {
        self.versions.is_some() || self.settings.proxy.is_some()
    }

    /// Returns the number of backend pools per shard: 2 (stable and canary) if the service has releases, and otherwise
    /// 1.
    pub(crate) fn subsets(&self) -> u16 {
        if self.versions.is_some() { 2 } else { 1 }
    }

    /// Returns the replica that corresponds to `backend` in the pool with index `upstream`.
    #[inline]
    pub(crate) fn replica(&self, upstream: u16, backend: BackendId) -> ReplicaId {
        self.upstreams[usize::from(upstream)].replicas[backend.index()]
    }

    /// The replica that takes the writes of an unsharded database, whichever version it runs.
    pub(crate) fn primary(&self) -> Option<ReplicaId> {
        let elected = |subset: u16| self.upstreams[usize::from(subset)].pool.backends().elected();
        self.data?;
        (0..self.subsets()).find_map(|subset| Some(self.replica(subset, elected(subset)?)))
    }

    /// Selects the replica for a persistent connection: `decided` if it is given, or else the balancer's pick.
    pub(crate) fn place(
        &mut self,
        now: Time,
        upstream: u16,
        decided: Option<BackendId>,
        choice: &mut Choice<'_>,
    ) -> Option<ReplicaId> {
        let pool = &mut self.upstreams[usize::from(upstream)].pool;
        let picked = match decided {
            None => pool.pick(now, choice),
            Some(backend) => pool.take(now, backend),
        }?;
        // Tell the balancer at once that this pick has completed, so that it is not counted as an in-flight request.
        // The connection is counted separately once it is established.
        pool.settle(now, picked, Settled { outcome: Outcome::Ok, latency: SimDuration::ZERO, from: choice.region });
        Some(self.replica(upstream, picked.backend))
    }

    /// Returns the service's replicas across all shards and versions.
    pub(crate) fn all_replicas(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.upstreams.iter().flat_map(|upstream| &upstream.replicas).copied()
    }
}

/// A group of a service's replicas that share one load balancer.
#[derive(Clone)]
pub(crate) struct Upstream {
    pub(crate) pool: Pool,
    /// The replicas, indexed by backend ID.
    pub(crate) replicas: Vec<ReplicaId>,
    /// The number of replicas that the balancer considers ready.
    pub(crate) ready_endpoints: u32,
    /// The attempts queued at the proxy until a replica is available.
    pub(crate) pending_queue: VecDeque<Queued>,
}

impl Upstream {
    fn new(pool: Pool) -> Upstream {
        Upstream { pool, replicas: Vec::new(), ready_endpoints: 0, pending_queue: VecDeque::new() }
    }
}

/// Time-weighted gauges, summed over a service's replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct Levels {
    /// Requests in service.
    pub(crate) busy: TimeWeighted,
    /// Busy cores, or busy workers if each worker has its own core.
    pub(crate) working: TimeWeighted,
    /// Requests waiting for a worker.
    pub(crate) waiting: TimeWeighted,
    /// Replicas whose process is running.
    pub(crate) running: TimeWeighted,
    /// Whether any replica has had a stressor, whose CPU time `working` lacks.
    pub(crate) was_stressed: bool,
}

/// A replica at run time. The fields that every request reads come first, and fill three cache lines.
#[derive(Clone, Debug)]
#[repr(C, align(64))]
pub(crate) struct Replica {
    /// A time-weighted gauge of the number of whole cores that this replica is using.
    pub(crate) working: TimeWeighted,
    pub(crate) settings: ReplicaSettings,
    /// The effects of active faults, if any.
    pub(crate) condition: Option<Box<Condition>>,
    /// When the process started listening. Reset to `None` by the first request after the warm-up period.
    pub(crate) warming_since: Option<Time>,
    pub(crate) wait_queue: WaitQueue,
    pub(crate) taken: u64,
    /// The number of attempts that have reached this replica's current pod.
    pub(crate) reached: u64,
    /// This replica's cgroup. Without a cgroup, each worker has a dedicated core.
    pub(crate) cgroup: Option<CgroupId>,
    /// The maximum number of requests served at once. `u32::MAX` means no limit.
    pub(crate) workers: u32,
    /// The maximum number of running and queued requests that fit within this replica's memory and connection limits.
    pub(crate) held_max: u32,
    pub(crate) busy: u32,
    pub(crate) service: ServiceId,
    pub(crate) reachability: Reachability,
    /// Whether inbound requests pass through a proxy sidecar before they reach the process.
    pub(crate) is_proxied: bool,
    /// A copy of [`Service::batches_replies`].
    pub(crate) batches_replies: bool,
    /// Fractional CPU usage that has not been added to `working` yet, as (start time, millionths of a core).
    part_core: (Time, u32),

    pub(crate) backend: BackendId,
    /// The index of the upstream (backend pool) that contains this replica.
    pub(crate) upstream: u16,
    /// The version of the service that this replica runs.
    pub(crate) version: u8,
    /// The maximum number of requests that may wait for a worker.
    pub(crate) queue: u32,
    /// Whether the load balancer considers this replica ready.
    pub(crate) is_ready_endpoint: bool,
    /// The pending event at which the proxy's health checks detect that this replica has gone up or down.
    pub(crate) detection_timer: Option<EventHandle>,
    /// The pod that runs this replica, if a replica set manages it.
    pub(crate) pod: Option<PodId>,
    /// The number of open connections that count towards this replica's connection limit.
    pub(crate) connected: u32,
    /// The number of requests that have responded, and whose calls still hold their memory.
    pub(crate) retained: u32,
    /// The bytes of memory that this replica's process has leaked.
    pub(crate) leaked: u64,
    /// The bytes of memory that the contents of hosted components take.
    pub(crate) stored: u64,
    /// The load shedding state of each priority's queue.
    shedders: BTreeMap<u8, Shedder>,
    /// The number of cores that this replica's requests share, regardless of the number of workers.
    shared_cores: Option<u32>,
    stressor: Option<Box<stressor::Stressor>>,
    pub(crate) scraped: u128,
    /// The mean number of busy cores between the last two metric scrapes.
    pub(crate) cores_used: f64,
}

impl Replica {
    pub(crate) fn new(service: ServiceId, backend: BackendId, owner: &Service, settings: ReplicaSettings) -> Replica {
        let common = &owner.settings;
        assert!(settings.speed > 0.0, "a replica needs a speed above zero");
        let wait_queue = WaitQueue::new(&owner.settings.discipline);
        Replica {
            service,
            backend,
            upstream: 0,
            version: 0,
            settings,
            workers: common.workers.unwrap_or(u32::MAX),
            queue: common.queue,
            reachability: if settings.down { Reachability::Refusing } else { Reachability::Listening },
            is_ready_endpoint: false,
            detection_timer: None,
            condition: None,
            pod: None,
            held_max: common.requests_max(0, 0),
            connected: 0,
            retained: 0,
            leaked: 0,
            stored: 0,
            busy: 0,
            wait_queue,
            shedders: BTreeMap::new(),
            cgroup: None,
            is_proxied: false,
            batches_replies: owner.batches_replies,
            shared_cores: None,
            warming_since: None,
            working: TimeWeighted::default(),
            part_core: (Time::ZERO, 0),
            stressor: None,
            taken: 0,
            reached: 0,
            scraped: 0,
            cores_used: 0.0,
        }
    }

    /// Prefetches one field of each cache line that a request reads.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        sim_core::prefetch(&self.settings.speed);
        sim_core::prefetch(&self.condition);
        sim_core::prefetch(&self.busy);
    }

    /// Resets the replica for a new pod. It must hold no requests.
    pub(crate) fn renew(&mut self, cpu_time: u128, common: &ServiceSettings, settings: ReplicaSettings) {
        assert!(self.held() == 0, "the replica still has requests");
        self.settings = settings;
        self.resize(common.workers, common.queue);
        self.leaked = 0;
        self.scraped = cpu_time;
        self.update_request_limit(common);
    }

    /// Sets the worker and queue limits. Requests already held are kept.
    pub(crate) fn resize(&mut self, workers: Option<u32>, queue: u32) {
        self.workers = workers.unwrap_or(u32::MAX);
        self.queue = queue;
    }

    /// Whether a worker is free to start another request.
    #[inline(always)]
    pub(crate) fn has_free_worker(&self) -> bool {
        self.busy < self.workers
    }

    /// Returns how many requests may be queued. While the process is paused, one more may queue for each idle worker.
    pub(crate) fn room(&self) -> usize {
        match self.is_paused() && self.workers == u32::MAX {
            true => usize::MAX,
            false if self.is_paused() => self.queue as usize + self.workers.saturating_sub(self.busy) as usize,
            false => self.queue as usize,
        }
    }

    /// Recomputes the request limit from leaked memory, memory taken by faults, and open connections.
    pub(crate) fn update_request_limit(&mut self, common: &ServiceSettings) {
        let taken = self.leaked.saturating_add(self.memory_taken());
        let retained =
            common.memory.map_or(0, |memory| memory.per_request.count().saturating_mul(self.retained.into()));
        self.held_max = common.requests_max(taken.saturating_add(retained), self.connected);
    }

    /// Whether this replica's requests can take the fast path, which requires it to be healthy, warmed up and running
    /// at normal speed.
    #[inline(always)]
    pub(crate) fn allows_fast_path(&self) -> bool {
        self.reachability == Reachability::Listening
            && self.condition.is_none()
            && self.settings.defects.is_none()
            // Comparing the bits takes fewer instructions than comparing floats.
            && self.settings.speed.to_bits() == 1_f64.to_bits()
            && self.settings.error_rate.to_bits() == 0
            && self.held_max == u32::MAX
            && self.warming_since.is_none()
            && !self.is_proxied
            && !self.batches_replies
    }

    /// Whether to shed a request that has just left the queue after `waited`.
    pub(crate) fn sheds(&mut self, now: Time, by: Shedding, waited: SimDuration, priority: u8) -> bool {
        let (key, is_last) = self.wait_queue.sub_queue(priority);
        self.shedders.entry(key).or_insert_with(|| Shedder::new(by)).drops(now, waited, is_last)
    }

    /// Whether the replica can accept another connection.
    pub(crate) fn has_room(&self) -> bool {
        self.reachability == Reachability::Listening && self.held() < self.held_max
    }

    /// Returns the number of requests that are running or queued on this replica.
    pub(crate) fn held(&self) -> u32 {
        self.busy + self.wait_queue.len() as u32
    }

    pub(crate) fn requests_in_memory(&self) -> u64 {
        u64::from(self.held()) + u64::from(self.retained)
    }

    /// Returns the replica's mean CPU utilisation since the previous call, as a fraction of its cores or its CPU limit,
    /// whichever is lower.
    pub(crate) fn scrape_cpu(&mut self, cpu_time: u128, every: SimDuration, limit: Option<Cores>) -> f64 {
        let used = crate::cpu::float(cpu_time - self.scraped) / every.as_nanos() as f64;
        self.scraped = cpu_time;
        self.cores_used = used;
        let usable = self.cores().map(f64::from).into_iter().chain(limit.map(|limit| limit.as_milli() as f64 / 1e3));
        usable.reduce(f64::min).map_or(0.0, |cores| used / cores)
    }

    /// Like [`scrape_memory`](Self::scrape_memory), but with the memory that has leaked.
    pub(crate) fn memory_share(&self, common: &ServiceSettings) -> f64 {
        let taken = self.leaked.saturating_add(self.memory_taken());
        common.memory.map_or(0.0, |memory| memory.share(self.requests_in_memory(), taken))
    }

    /// Returns the fraction of the replica's memory limit that is in use, or 0 if the service has no memory settings.
    pub(crate) fn scrape_memory(&self, common: &ServiceSettings) -> f64 {
        common.memory.map_or(0.0, |memory| memory.share(self.requests_in_memory(), self.memory_taken()))
    }
}
