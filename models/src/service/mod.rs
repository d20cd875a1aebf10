//! Services and their replicas: workers, a bounded queue, and dedicated or shared CPU cores.
//!
//! Like a thread, a worker handles one request from start to finish, and is blocked during downstream calls. Requests
//! wait for a worker in a bounded queue, and are rejected when it is full. The [CPU model](crate::cpu) decides how fast
//! the requests in service run.

mod condition;
mod line;
mod processor;
mod servers;
mod shed;
mod versions;

use std::collections::{BTreeMap, VecDeque};

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::TimeWeighted;
use sim_core::{Bytes, Cores, EventHandle, SettingsError, SimDuration, Time, forward_check};

pub(crate) use condition::Condition;
pub use condition::Effect;
pub(crate) use line::WaitQueue;
pub(crate) use processor::PodCpu;
pub(crate) use servers::Servers;
use shed::Shedder;
pub use shed::Shedding;
pub(crate) use versions::{SplitDraws, Versions};

use crate::balance::{BackendId, Choice, Pool, Proxy, Settled};
use crate::cpu::{CgroupId, CpuSettings};
use crate::ids::{ComponentId, DefectsId, PodId};
pub use crate::ids::{ReplicaId, ServiceId};
use crate::outcome::Outcome;
use crate::place::{Place, Reachability, RegionId};
use crate::requests::call::Queued;

/// Queue discipline: the order in which a replica serves waiting requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Discipline {
    /// First in, first out.
    #[default]
    Fifo,
    /// Last in, first out. Under overload, some requests are served in time instead of all being late.
    Lifo,
    /// Highest priority first. When the queue is full, the newest request of the lowest priority is rejected.
    Priority,
    /// First in, first out on shared cores. The same as `Fifo` together with the service's `cores`.
    Sharing {
        /// Number of CPU cores per replica.
        cores: u32,
    },
}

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
    /// Says what is wrong with the settings, if anything.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if self.limit.count() == 0 || self.base > self.limit {
            return Err(SettingsError::at(
                "limit",
                format_args!("{} must be greater than 0 and at least `base` ({})", self.limit, self.base),
            ));
        }
        Ok(())
    }

    forward_check!(pub fn check(&self));

    /// What is in use while so many requests are held.
    pub(crate) fn used(&self, requests: u64) -> Bytes {
        Bytes::new(self.base.count().saturating_add(self.per_request.count().saturating_mul(requests)))
    }

    fn share(&self, requests: u64, taken: u64) -> f64 {
        (self.used(requests).count() + taken) as f64 / self.limit.count() as f64
    }

    /// The most requests for which there is room, where others have taken so many bytes.
    pub(crate) fn requests_max(&self, taken: u64) -> u32 {
        let room = self.limit.count().saturating_sub(self.base.count()).saturating_sub(taken);
        room.checked_div(self.per_request.count()).map_or(u32::MAX, |most| u32::try_from(most).unwrap_or(u32::MAX))
    }
}

/// What all replicas of a service have in common.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ServiceSettings {
    /// What chance and hashing balancers know it by: a hash of its name, say.
    pub identity: u64,
    /// Requests a replica serves at once; `None` sets no limit.
    pub workers: Option<u32>,
    /// Requests that may wait for a worker of a replica; more are refused.
    pub queue: u32,
    /// The order of service.
    pub discipline: Discipline,
    /// Added to the work of a request for each request already in service on the replica.
    pub contention: SimDuration,
    /// Connections that a replica can have, of clients who stay and of requests that it holds; `None` sets no limit.
    pub connections: Option<u32>,
    /// The memory of each replica, if it is known.
    pub memory: Option<Memory>,
    /// What the proxy in front of them does besides choosing one.
    pub proxy: Option<Proxy>,
    /// What is turned away to have time for others.
    pub shedding: Option<Shedding>,
    /// When those are told to come back for whom there was no room or no time.
    pub retry_after: Option<SimDuration>,
}

impl ServiceSettings {
    /// Whether a proxy queues requests while no replica is in service.
    pub(crate) fn holds_requests(&self) -> bool {
        self.proxy.is_some_and(|proxy| proxy.hold == Some(true))
    }

    /// The most requests that a replica can hold, where others have taken so many bytes and so many clients are connected.
    fn requests_max(&self, taken: u64, connected: u32) -> u32 {
        let by_memory = self.memory.map_or(u32::MAX, |memory| memory.requests_max(taken));
        self.connections.map_or(by_memory, |most| by_memory.min(most.saturating_sub(connected)))
    }
}

/// What one replica is like.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReplicaSettings {
    /// Where it runs.
    pub place: Place,
    /// How much work it does in a unit of time; 1 is normal.
    pub speed: f64,
    /// The same of its GPUs, which do not slow down where it gets less of its cores.
    pub gpu_speed: f64,
    /// The share of its answers that are errors.
    pub error_rate: f64,
    /// Whether it refuses connections.
    pub down: bool,
    /// What is peculiar about its version, if anything is.
    pub defects: Option<DefectsId>,
}

/// A service at run time.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) settings: ServiceSettings,
    pub(crate) cpu: CpuSettings,
    /// One, unless something divides it: by shard, then by subset of versions.
    pub(crate) upstreams: Vec<Upstream>,
    /// Whose data its replicas keep, if any: it divides them into shards.
    pub(crate) data: Option<ComponentId>,
    /// The regions that have a shard each, in their order, if that is how it does.
    pub(crate) regions: Vec<RegionId>,
    /// What is known of its versions, where there are releases; they divide last.
    pub(crate) versions: Option<Box<Versions>>,
    /// Those without a pod, which the next pods at their place take over.
    pub(crate) vacant: VecDeque<ReplicaId>,
    /// How many identities were given away.
    pub(crate) identities: u64,
    /// How many replica sets run it.
    pub(crate) replica_sets: u32,
    /// Attempts to call it, and those of them that found no backend.
    pub(crate) asked: u64,
    pub(crate) unserved: u64,
    pub(crate) levels: Levels,
}

impl Service {
    /// A service without replicas.
    pub(crate) fn new(settings: ServiceSettings, pool: Pool) -> Service {
        Service {
            settings,
            cpu: CpuSettings::default(),
            upstreams: vec![Upstream::new(pool)],
            data: None,
            regions: Vec::new(),
            versions: None,
            vacant: VecDeque::new(),
            identities: 0,
            replica_sets: 0,
            asked: 0,
            unserved: 0,
            levels: Levels::default(),
        }
    }

    /// Divides each of its pools into so many, which are alike.
    ///
    /// Panics if it has replicas.
    pub(crate) fn divide(&mut self, parts: u16) {
        assert!(self.all_replicas().next().is_none(), "a service is divided before it has replicas");
        let parts = usize::from(parts);
        self.upstreams = self.upstreams.iter().flat_map(|one| std::iter::repeat_n(one.clone(), parts)).collect();
    }

    /// Whether something has to be asked which pool a call goes to.
    #[inline]
    pub(crate) fn is_routed(&self) -> bool {
        self.versions.is_some() || self.data.is_some()
    }

    /// Whether each of its replicas takes only so many requests at once.
    #[inline]
    pub(crate) fn has_places(&self) -> bool {
        self.settings.proxy.is_some_and(|proxy| proxy.maxconn.is_some())
    }

    /// Whether something waits for each attempt to end: a release that compares, or a proxy with a line.
    #[inline]
    pub(crate) fn watches_ends(&self) -> bool {
        self.versions.is_some() || self.settings.proxy.is_some()
    }

    /// How many subsets of versions it has.
    pub(crate) fn subsets(&self) -> u16 {
        if self.versions.is_some() { 2 } else { 1 }
    }

    /// The replica behind a backend of that pool.
    #[inline]
    pub(crate) fn replica(&self, upstream: u16, backend: BackendId) -> ReplicaId {
        self.upstreams[usize::from(upstream)].replicas[backend.index()]
    }

    /// The replica of an upstream to which its balancer sends a connection that stays.
    /// That may have been decided before.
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
        // It is counted when it is there.
        pool.settle(now, picked, Settled { outcome: Outcome::Ok, latency: SimDuration::ZERO, from: choice.region });
        Some(self.replica(upstream, picked.backend))
    }

    /// All its replicas.
    pub(crate) fn all_replicas(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.upstreams.iter().flat_map(|upstream| &upstream.replicas).copied()
    }
}

/// Replicas of a service among which one balancer chooses.
#[derive(Clone)]
pub(crate) struct Upstream {
    pub(crate) pool: Pool,
    /// In the order of their backend ids.
    pub(crate) replicas: Vec<ReplicaId>,
    /// How many of them the balancer takes for ready.
    pub(crate) ready_endpoints: u32,
    /// Who waits for one of them, as they take only so many at once.
    pub(crate) line: VecDeque<Queued>,
}

impl Upstream {
    fn new(pool: Pool) -> Upstream {
        Upstream { pool, replicas: Vec::new(), ready_endpoints: 0, line: VecDeque::new() }
    }
}

/// What a service's replicas do together, over time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Levels {
    /// Requests in service.
    pub(crate) busy: TimeWeighted,
    /// Cores (or workers) at work.
    pub(crate) working: TimeWeighted,
    /// Requests waiting for a worker.
    pub(crate) waiting: TimeWeighted,
    /// Replicas that run.
    pub(crate) running: TimeWeighted,
}

/// A replica at run time.
#[derive(Clone, Debug)]
pub(crate) struct Replica {
    pub(crate) service: ServiceId,
    pub(crate) backend: BackendId,
    /// Which of its service's upstreams it is in.
    pub(crate) upstream: u16,
    /// The version that it runs.
    pub(crate) version: u8,
    pub(crate) settings: ReplicaSettings,
    /// Requests that it serves at once; `u32::MAX` is any number.
    pub(crate) workers: u32,
    /// Requests that may wait for a worker.
    pub(crate) queue: u32,
    pub(crate) reachability: Reachability,
    /// Whether its balancer takes it for ready.
    pub(crate) is_ready_endpoint: bool,
    /// When the checks of a proxy will have found out how it is, if they do not know yet.
    pub(crate) finds_out: Option<EventHandle>,
    /// What injections do to it, if any does.
    pub(crate) condition: Option<Box<Condition>>,
    /// The pod that runs it, if a replica set does.
    pub(crate) pod: Option<PodId>,
    /// The most requests it can hold: for more there is no memory, or no connection.
    pub(crate) held_max: u32,
    /// Clients who stay connected to it.
    pub(crate) connected: u32,
    /// Bytes that its program has leaked.
    pub(crate) leaked: u64,
    pub(crate) busy: u32,
    pub(crate) line: WaitQueue,
    /// What it turns away though it could take it up: lines of their own are judged on their own.
    shedders: BTreeMap<u8, Shedder>,
    /// Its control group. Without one, each worker has its own core.
    pub(crate) cgroup: Option<CgroupId>,
    /// Whether its requests pass through a proxy sidecar first.
    pub(crate) is_proxied: bool,
    /// The cores that its requests share, whatever the number of workers.
    shared_cores: Option<u32>,
    /// When its process began to listen, until it is found to have warmed up.
    pub(crate) warming_since: Option<Time>,
    /// The whole cores in use.
    pub(crate) working: TimeWeighted,
    /// The millionths of another core that are in use, and since when they are missing from `working`.
    part_core: (Time, u32),
    pub(crate) taken: u64,
    /// Attempts that reached its present pod.
    pub(crate) reached: u64,
    pub(crate) scraped: u128,
    /// Cores at work on average between the last two scrapes.
    pub(crate) cores_used: f64,
}

impl Replica {
    pub(crate) fn new(
        service: ServiceId,
        backend: BackendId,
        common: &ServiceSettings,
        settings: ReplicaSettings,
    ) -> Replica {
        assert!(settings.speed > 0.0, "a replica needs a speed above zero");
        let line = match common.discipline {
            Discipline::Fifo | Discipline::Sharing { .. } => WaitQueue::Fifo(VecDeque::new()),
            Discipline::Lifo => WaitQueue::Lifo(Vec::new()),
            Discipline::Priority => WaitQueue::Priority(BTreeMap::new()),
        };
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
            finds_out: None,
            condition: None,
            pod: None,
            held_max: common.requests_max(0, 0),
            connected: 0,
            leaked: 0,
            busy: 0,
            line,
            shedders: BTreeMap::new(),
            cgroup: None,
            is_proxied: false,
            shared_cores: None,
            warming_since: None,
            working: TimeWeighted::default(),
            part_core: (Time::ZERO, 0),
            taken: 0,
            reached: 0,
            scraped: 0,
            cores_used: 0.0,
        }
    }

    /// Becomes the replica of another pod; to be called when it holds nothing.
    pub(crate) fn renew(&mut self, now: Time, common: &ServiceSettings, settings: ReplicaSettings) {
        assert!(self.held() == 0, "a replica with requests is in use");
        self.settings = settings;
        self.resize(common.workers, common.queue);
        self.leaked = 0;
        self.scraped = self.working.integral(now);
        self.refit(common);
    }

    /// Serves so many requests at once from now on, and lets so many wait; what is there already stays.
    pub(crate) fn resize(&mut self, workers: Option<u32>, queue: u32) {
        self.workers = workers.unwrap_or(u32::MAX);
        self.queue = queue;
    }

    /// Whether it could take one more up.
    #[inline(always)]
    pub(crate) fn has_free_worker(&self) -> bool {
        self.busy < self.workers
    }

    /// How many requests may wait: where the program stands still, for free workers too, who cannot take them up.
    pub(crate) fn room(&self) -> usize {
        match self.is_paused() && self.workers == u32::MAX {
            true => usize::MAX,
            false if self.is_paused() => self.queue as usize + self.workers.saturating_sub(self.busy) as usize,
            false => self.queue as usize,
        }
    }

    /// Finds out again for how many requests there is memory, besides what leaked and what others take.
    pub(crate) fn refit(&mut self, common: &ServiceSettings) {
        let taken = self.leaked.saturating_add(self.memory_taken());
        self.held_max = common.requests_max(taken, self.connected);
    }

    /// Whether its requests can take the fast path: it is healthy, warm and of normal speed.
    #[inline(always)]
    pub(crate) fn is_plain(&self) -> bool {
        self.reachability == Reachability::Listening
            && self.condition.is_none()
            && self.settings.defects.is_none()
            // Comparing the bits takes fewer instructions than comparing floats.
            && self.settings.speed.to_bits() == 1_f64.to_bits()
            && self.settings.error_rate.to_bits() == 0
            && self.held_max == u32::MAX
            && self.warming_since.is_none()
            && !self.is_proxied
    }

    /// Whether it turns away who has come out of the line just now, having waited so long.
    pub(crate) fn sheds(&mut self, now: Time, by: Shedding, waited: SimDuration, priority: u8) -> bool {
        let (line, is_last) = self.line.behind(priority);
        self.shedders.entry(line).or_insert_with(|| Shedder::new(by)).drops(now, waited, is_last)
    }

    /// Whether one more can stay connected to it.
    pub(crate) fn has_room(&self) -> bool {
        self.reachability == Reachability::Listening && self.held() < self.held_max
    }

    /// Requests in service and waiting.
    pub(crate) fn held(&self) -> u32 {
        self.busy + self.line.len() as u32
    }

    /// The mean fraction of its cores, or of its CPU limit if that is less, in use since the previous call.
    pub(crate) fn scrape_cpu(&mut self, now: Time, every: SimDuration, limit: Option<Cores>) -> f64 {
        let integral = self.working.integral(now);
        let used = (integral - self.scraped) as f64 / every.as_nanos() as f64;
        self.scraped = integral;
        self.cores_used = used;
        let usable = self.cores().map(f64::from).into_iter().chain(limit.map(|limit| limit.as_milli() as f64 / 1e3));
        usable.reduce(f64::min).map_or(0.0, |cores| used / cores)
    }

    /// The share of its memory in use; 0 where it is not known.
    pub(crate) fn scrape_memory(&self, common: &ServiceSettings) -> f64 {
        common.memory.map_or(0.0, |memory| memory.share(u64::from(self.held()), self.memory_taken()))
    }
}
