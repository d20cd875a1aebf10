//! The cache component: caches responses by request key. On a miss, the nested steps fetch the response.
//!
//! A cache shields its origin until it is empty or many requests miss at once (a cache stampede). The model covers
//! these cases with request coalescing, stale responses, negative caching and write-behind.
//!
//! Entries are keyed by the request's key alone, so each kind of response needs its own cache. A shared cache is
//! remote: network faults and outages affect it, and it restarts empty. To model the capacity of its servers too,
//! declare a service whose endpoint uses this component. To model tiers, nest the steps. [`Store`] is the state
//! machine, and [`Eviction`] selects the eviction policy.
//!
//! Not modelled: the process memory that entries use, and the time to store a response in a shared cache.

mod entries;
mod evict;
mod state_machine;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use entries::{Entries, EntryId, EntryState, List};
pub use evict::{
    Arc, Clock, Evict, Eviction, Fifo, IncomingEntry, Lfu, Lru, S3Fifo, Settings as EvictionSettings, Sieve, Slru,
    TwoQ, WTinyLfu,
};
use gameday_algorithms::ids::{ReplicaId, ServiceId, TaskId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{
    Bytes, Distribution, Draw, EventHandle, Recordings, RequestRng, Sampler, SettingsError, SimDuration, Time,
    forward_check, metric,
};
pub use state_machine::{Coalesce, Found, Store, WokenWaiter};

use super::properties::{CachedEntries, Properties};
use super::{
    AccessContext, Admission, BuildContext, ComponentModel, Env, HarmSignal, Kind, Location, ProcessEvent, Reading,
    Settings, Use,
};
use crate::requests::attribution::Mechanism;

/// A cache of responses, keyed by request key. On a miss, the nested steps fetch the response.
///
/// Limitations: entries are keyed by the request's key alone, so each kind of response needs its own cache. They do not
/// count towards the memory of their process. A `shared` cache stores a response in no time, and does so even while an
/// `Errors` fault fails its reads.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cache {
    /// Capacity in entries. Cannot be combined with `bytes`. Default: 10000, unless `bytes` is set.
    #[serde(default)]
    pub entries: Option<u64>,
    /// Capacity in bytes, with entry sizes given by `entry`. Default: capacity is counted in `entries`.
    /// Upstream: Redis `maxmemory`.
    #[serde(default)]
    pub bytes: Option<Bytes>,
    /// Entry size distribution. Requires `bytes`. Default: 1KiB per entry.
    #[serde(default)]
    pub entry: Size,
    /// Eviction policy, applied when the cache is full. Default: `Lru`. Upstream: Redis `maxmemory-policy`.
    #[serde(default = "lru")]
    pub eviction: Eviction,
    /// Time to live (TTL) of an entry. Default: entries never expire. Upstream: nginx `proxy_cache_valid`.
    #[serde(default)]
    pub ttl: Option<SimDuration>,
    /// Whether each hit restarts the entry's `ttl`. Default: false. Upstream: Caffeine `expireAfterAccess`.
    #[serde(default)]
    pub expire_after_access: bool,
    /// Whether expired entries free their space immediately, instead of when they are requested or evicted. Default:
    /// false.
    #[serde(default)]
    pub purge_expired: bool,
    /// Whether all replicas share one cache. Otherwise each replica has its own, which is reset when its process
    /// restarts. The replicas of a database shard always share a cache, which survives while any of them is up.
    /// Default: false.
    #[serde(default)]
    pub shared: bool,
    /// Where a `shared` cache runs. An outage at that location empties the cache. Default: across the zones of its
    /// users' first region.
    #[serde(default, skip_serializing_if = "Location::is_default")]
    pub location: Location,
    /// Service whose memory holds a `shared` cache, such as a Memcached Deployment. The whole cache is emptied when a
    /// process of that service exits, unless the service hosts a database and another replica of the same shard is up.
    /// Using the cache does not call the service; add a `Call` step for that. Losing one shard of that service also
    /// empties the whole cache. Default: no service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// How long a request waits for a `shared` cache that is slow or unreachable. Default: 1s.
    /// Upstream: `read_timeout` of the Redis cache store in Rails 7.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<SimDuration>,
    /// Whether a request fails if a `shared` cache times out or returns an error. Default: false, which treats that as
    /// a miss.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
    /// Cache warming: the number of most popular keys that are preloaded into a new or flushed cache. Preloading takes
    /// no time and does not load the origin, so use `preloaded` to test a cold cache. Default: 0.
    #[serde(default)]
    pub warm: u64,
    /// The number of most popular keys that are in the cache when the run starts. Unlike `warm`, they do not return after
    /// a flush or a restart. With `ttl`, they expire evenly over the first `ttl`. Default: 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub preloaded: u64,
    /// Request coalescing: how a miss waits for a fetch of the same key that is already in flight. Default: every miss
    /// fetches.
    #[serde(default)]
    pub coalesce: Option<Coalesce>,
    /// How long after expiry an entry is still served while it is refreshed. Default: 0s.
    /// Upstream: HTTP Cache-Control `stale-while-revalidate`.
    #[serde(default)]
    pub stale_while_revalidate: SimDuration,
    /// Whether a stale entry is refreshed in the background, if a worker is free. If false, the request that finds the
    /// stale entry fetches it, and only other requests get the stale response meanwhile. Default: true.
    /// Upstream: nginx `proxy_cache_background_update`.
    #[serde(default = "yes")]
    pub background_update: bool,
    /// How long after expiry an entry is still served if the fetch fails. Every kind of failure counts, as in RFC 5861.
    /// Since 1.19.3, nginx ignores that header for an error status, unless `proxy_cache_use_stale` lists the status.
    /// Default: 0s. Upstream: HTTP Cache-Control `stale-if-error`.
    #[serde(default)]
    pub stale_if_error: SimDuration,
    /// Negative caching: how long a failed fetch is cached. Requests for the key fail immediately during that time.
    /// Default: failures are not cached.
    #[serde(default)]
    pub negative_ttl: Option<SimDuration>,
    /// Write-behind delay: how long a write may be buffered, and merged with later writes to its key, before it is sent
    /// to the origin. The request does not wait, and buffered writes are lost if the process dies. Default:
    /// write-through.
    #[serde(default)]
    pub write_behind: Option<SimDuration>,
}

/// Size distribution of cache entries. A given key always has the same size.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Size {
    /// All entries have this size.
    Constant(Bytes),
    /// Log-normal sizes: most entries are small and a few are large.
    LogNormal {
        /// Mean entry size.
        mean: Bytes,
        /// Coefficient of variation: the standard deviation divided by the mean.
        cv: f64,
    },
}

impl Default for Size {
    fn default() -> Size {
        Size::Constant(Bytes::new(1024))
    }
}

impl Size {
    fn mean(self) -> u64 {
        match self {
            Size::Constant(mean) | Size::LogNormal { mean, .. } => mean.count(),
        }
    }

    /// The size distribution, encoded as durations of one nanosecond per byte.
    fn distribution(self) -> Distribution {
        let span = |bytes: Bytes| SimDuration::from_nanos(bytes.count());
        match self {
            Size::Constant(size) => Distribution::Constant(span(size)),
            Size::LogNormal { mean, cv } => Distribution::LogNormal { mean: span(mean), cv },
        }
    }
}

fn lru() -> Eviction {
    Eviction::Lru(Lru::default())
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

fn yes() -> bool {
    true
}

const INVALIDATE: u8 = 1;
const WRITE: u8 = 2;

const HIT_RATIO: u8 = 0;
const EVICTED: u8 = 1;
const STALE: u8 = 2;
const COALESCED: u8 = 3;
const UNWRITTEN: u8 = 4;
const WRITES_LOST: u8 = 5;

const READINGS: [Reading; 6] = [
    Reading { name: "hit_ratio", kind: Kind::Share, better: Better::Higher },
    Reading { name: "evicted", kind: Kind::Count("entries"), better: Better::Neither },
    Reading { name: metric::STALE, kind: Kind::Count("answers"), better: Better::Neither },
    Reading { name: "coalesced", kind: Kind::Count("requests"), better: Better::Neither },
    Reading { name: "unwritten", kind: Kind::Level("writes"), better: Better::Neither },
    Reading { name: metric::LOST, kind: Kind::Loss("writes"), better: Better::Lower },
];
/// A cache without coalescing, stale responses or write-behind reports only this many metrics from the start of
/// `READINGS`.
const PLAIN: usize = 2;

const ENTRIES: u64 = 10_000;
/// The maximum number of entries that `warm` and `preloaded` may create in a scenario. Each takes about 30 bytes.
pub const FILLED_MAX: u64 = 20_000_000;
const TIMEOUT: SimDuration = SimDuration::from_secs(1);

impl Cache {
    /// The capacity in bytes or entries, and the number of entries of mean size that fit.
    pub(crate) fn capacity(&self) -> (u64, u64) {
        match self.bytes {
            Some(bytes) => (bytes.count(), (bytes.count() / self.entry.mean()).max(1)),
            None => (self.entries.unwrap_or(ENTRIES), self.entries.unwrap_or(ENTRIES)),
        }
    }

    fn keeps_stale(&self) -> bool {
        self.stale_while_revalidate > SimDuration::ZERO || self.stale_if_error > SimDuration::ZERO
    }
}

impl Settings for Cache {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.entries == Some(0), "entries", "must be at least 1");
        refuse!(self.bytes == Some(Bytes::new(0)), "bytes", "must be at least 1B");
        refuse!(self.entries.is_some() && self.bytes.is_some(), "bytes", "cannot be combined with `entries`");
        refuse!(
            self.bytes.is_none() && self.entry != Size::default(),
            "entry",
            "requires `bytes`; a capacity in `entries` ignores sizes"
        );
        refuse!(self.entry.mean() == 0, "entry", "must be at least 1B");
        self.entry.distribution().validate().map_err(|error| error.under("entry"))?;
        self.eviction.validate().map_err(|error| error.within("eviction"))?;
        refuse!(self.ttl == Some(SimDuration::ZERO), "ttl", "must be greater than 0s");
        let (_, entries) = self.capacity();
        refuse!(self.warm > entries, "warm", "must not exceed the capacity of {entries} entries");
        refuse!(self.preloaded > entries, "preloaded", "must not exceed the capacity of {entries} entries");
        refuse!(self.timeout == Some(SimDuration::ZERO), "timeout", "must be greater than 0s");
        if !self.shared {
            let message = "requires `shared: true`; otherwise the cache is in each replica's process";
            refuse!(!self.location.is_default(), "location", "{message}");
            refuse!(self.server.is_some(), "server", "{message}");
            refuse!(self.timeout.is_some(), "timeout", "{message}");
            refuse!(self.required, "required", "{message}");
        }
        if self.ttl.is_none() {
            let message = "requires `ttl`; without it, entries never expire";
            refuse!(self.expire_after_access, "expire_after_access", "{message}");
            refuse!(self.purge_expired, "purge_expired", "{message}");
            refuse!(self.stale_while_revalidate > SimDuration::ZERO, "stale_while_revalidate", "{message}");
            refuse!(self.stale_if_error > SimDuration::ZERO, "stale_if_error", "{message}");
        }
        refuse!(
            self.purge_expired && self.keeps_stale(),
            "purge_expired",
            "cannot be combined with `stale_while_revalidate` or `stale_if_error`, which serve expired entries"
        );
        refuse!(
            !self.background_update && self.stale_while_revalidate == SimDuration::ZERO,
            "background_update",
            "has no effect without `stale_while_revalidate`"
        );
        refuse!(
            self.negative_ttl == Some(SimDuration::ZERO),
            "negative_ttl",
            "must be greater than 0s; omit it to disable negative caching"
        );
        if let Some(Coalesce::Lock { timeout: SimDuration::ZERO }) = self.coalesce {
            return Err(SettingsError::at("coalesce.timeout", format_args!("must be greater than 0s")));
        }
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let mut candidates = Vec::new();
        let more = self.capacity().0.saturating_mul(10);
        match self.bytes {
            Some(_) => candidates.push(CandidateChange::new(
                "bytes",
                format!("{:?}", Bytes::new(more).to_string()),
                format!("a cache size of {}", Bytes::new(more)),
            )),
            None => candidates.push(CandidateChange::new("entries", more, format!("a cache size of {more} entries"))),
        }
        if !self.shared {
            candidates.push(CandidateChange::new("shared", true, "a cache shared by all replicas"));
        }
        if self.required {
            candidates.push(CandidateChange::new("required", false, "treating cache errors as misses"));
        }
        if self.warm == 0 {
            let half = (self.capacity().1 / 2).clamp(1, FILLED_MAX);
            candidates.push(CandidateChange::new("warm", half, format!("cache warming with {half} entries")));
        }
        if self.coalesce.is_none() {
            candidates.push(CandidateChange::new("coalesce", "Collapse", "request coalescing"));
        }
        if self.ttl.is_some() && !self.purge_expired && !self.keeps_stale() {
            candidates.push(CandidateChange::new("stale_if_error", "\"10min\"", "stale responses on error"));
        }
        candidates.extend(self.eviction.others().into_iter().map(|candidate| candidate.below("eviction")));
        let current = self.timeout.unwrap_or(TIMEOUT);
        let shorter = [100, 20].map(SimDuration::from_millis).into_iter().find(|timeout| *timeout < current);
        if let Some(timeout) = shorter.filter(|_| self.shared) {
            let about = format!("set the cache timeout to {timeout}");
            candidates.push(CandidateChange::new("timeout", format!("\"{timeout}\""), about));
        }
        candidates
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::around("read"), Use::step("invalidate"), Use::around("write")] }
    }

    fn readings(&self) -> &'static [Reading] {
        let is_plain = self.coalesce.is_none() && !self.keeps_stale() && self.write_behind.is_none();
        if is_plain { &READINGS[..PLAIN] } else { &READINGS }
    }

    fn needs_keys(&self) -> bool {
        true
    }

    fn harms(&self) -> Vec<HarmSignal> {
        let mut signals = vec![HarmSignal::every(Harm::LostWrites, &[metric::LOST])];
        if self.stale_while_revalidate > SimDuration::ZERO {
            signals.push(HarmSignal::degraded_by_design(&[metric::STALE]));
        }
        signals
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn location(&self) -> Option<&Location> {
        self.shared.then_some(&self.location)
    }

    fn server(&self) -> Option<&str> {
        self.server.as_deref()
    }

    fn client_timeout(&self) -> Option<SimDuration> {
        Some(self.timeout.unwrap_or(TIMEOUT))
    }

    fn properties(&self) -> Properties {
        let cache = CachedEntries {
            capacity: self.entries,
            ttl: self.ttl,
            stale_for: self.stale_if_error.max(self.stale_while_revalidate),
            filled: (self.preloaded, "preloaded").max((self.warm, "warm")),
            coalesces: self.coalesce.is_some(),
            is_shared: self.shared,
            is_required: self.required,
        };
        Properties { cache: Some(cache), rejects_after: None, ..Properties::default() }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Caches {
            size: self.bytes.map(|_| self.entry.distribution().sampler(&Recordings::default())),
            sizes: RequestRng::new(context.seed.stream("sizes").next_u64()),
            settings: self.clone(),
            stores: BTreeMap::new(),
            to_preload: BTreeMap::from([(None, true)]),
            waiting: BTreeMap::new(),
            unwritten: BTreeMap::new(),
            being_written: BTreeMap::new(),
            is_timed: false,
            is_down: false,
            server: context.kept_by.map(|owner| owner.service),
            has_standby: false,
        })
    }
}

#[derive(Clone)]
struct Caches {
    settings: Cache,
    /// The sampler of entry sizes, if capacity is counted in bytes.
    size: Option<Sampler>,
    sizes: RequestRng,
    /// The cache of each replica. A shared cache has the key `None`.
    stores: BTreeMap<Option<ReplicaId>, Store>,
    /// For each cache that existed at the start of the run, whether it still needs to be filled with the `preloaded`
    /// keys. This becomes false when the cache is first used or emptied.
    to_preload: BTreeMap<Option<ReplicaId>, bool>,
    /// The requests that are polling a cache lock, by task number.
    waiting: BTreeMap<u64, Waiting>,
    /// The buffered write-behind writes, by replica and key.
    unwritten: BTreeMap<(ReplicaId, u64), AccessContext>,
    /// The buffered writes that are being sent to the origin, by the number of the sending task.
    being_written: BTreeMap<u64, AccessContext>,
    /// Whether the write-behind timer is scheduled.
    is_timed: bool,
    /// Whether the servers of a shared cache are down.
    is_down: bool,
    /// The service whose memory holds a shared cache.
    server: Option<ServiceId>,
    /// Whether the service that hosts the cache replicates its data to a standby. Without a standby, a second replica
    /// can only be a rollout's surge pod, which starts empty.
    has_standby: bool,
}

#[derive(Clone, Copy)]
struct Waiting {
    user: AccessContext,
    since: Time,
    handle: EventHandle,
}

/// The ID of the write-behind timer, chosen so that it cannot collide with the timers that are identified by task
/// number.
const WRITE_BEHIND_TIMER: u64 = u64::MAX;

impl Caches {
    fn size(&self, key: u64) -> u64 {
        self.size.as_ref().map_or(1, |size| size.draw(&mut self.sizes.branch(key)).as_nanos().max(1))
    }

    fn expires_at(&self, now: Time) -> Time {
        self.settings.ttl.map_or(Time::MAX, |ttl| now + ttl)
    }

    /// The key in `stores` of the cache that a replica uses. The replicas of a database shard share one cache.
    fn owner(&self, env: &Env<'_, '_>, replica: ReplicaId) -> Option<ReplicaId> {
        (!self.settings.shared).then(|| env.first_data_replica(replica))
    }

    fn store(&mut self, env: &Env<'_, '_>, replica: ReplicaId) -> &mut Store {
        let owner = self.owner(env, replica);
        let now = env.now;
        if !self.stores.contains_key(&owner) {
            let mut store = Store::new(&self.settings);
            if self.to_preload.get_mut(&owner).is_some_and(std::mem::take) {
                self.preload(&mut store);
            }
            self.warm(now, &mut store);
            self.stores.insert(owner, store);
        }
        self.stores.get_mut(&owner).expect("the store exists or was just created")
    }

    /// Inserts the `preloaded` keys that cache warming does not cover. Their expiry times are staggered, so that they
    /// do not all expire at once.
    fn preload(&self, store: &mut Store) {
        let Cache { warm, preloaded, ttl, .. } = self.settings;
        sim_core::work::count(preloaded.saturating_sub(warm));
        for key in (warm + 1..=preloaded).rev() {
            let left = (preloaded - key + 1) as f64 / preloaded as f64;
            store.keep(Time::ZERO, key, self.size(key), ttl.map_or(Time::MAX, |ttl| Time::ZERO + ttl.scale(left)));
        }
    }

    /// Loads the most popular keys, which have the lowest numbers. The most popular is inserted last, as the most
    /// recently used.
    fn warm(&self, now: Time, store: &mut Store) {
        sim_core::work::count(self.settings.warm);
        for key in (1..=self.settings.warm).rev() {
            store.keep(now, key, self.size(key), self.expires_at(now));
        }
        store.take_evicted();
    }

    /// Acts on the result of a lookup, and returns how the request continues.
    fn found(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, found: Found) -> Admission {
        if found == (Found::Stale { fetch: true }) {
            let task = env.send(user);
            self.store(env, user.replica).hand_over(user.key, task.map(TaskId::word));
        } else if let Found::Later(after) = found {
            let number = user.task.word();
            let since = self.waiting.get(&number).map_or(env.now, |waiting| waiting.since);
            let handle = env.after(after, number);
            self.waiting.insert(number, Waiting { user: *user, since, handle });
        }
        let is_wrong = self.store(env, user.replica).is_wrong(user.key);
        admission_for(env, user.task, found, is_wrong)
    }

    /// Resumes the requests that were waiting for a coalesced fetch.
    fn resume_waiters(env: &mut Env<'_, '_>, WokenWaiter { who, found }: WokenWaiter, is_wrong: bool) {
        for task in who.into_iter().map(TaskId::from_word) {
            let admission = admission_for(env, task, found, is_wrong);
            if admission != Admission::GoIn {
                env.emit(COALESCED, 1);
            }
            env.resume(task, admission);
        }
    }

    /// Ends a fetch whose result cannot be stored. Requests that were waiting for it fetch for themselves.
    fn release(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        let woken = self.store(env, user.replica).release(user.key, user.task.word());
        Caches::resume_waiters(env, woken, false);
    }

    fn keep(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        if !env.is_reachable(user.replica) {
            return self.release(env, user);
        }
        let size = self.size(user.key);
        let expires_at = self.expires_at(env.now);
        let store = self.store(env, user.replica);
        let woken = store.fetched(env.now, user.key, user.task.word(), size, expires_at);
        if user.is_wrong {
            store.mark_wrong(user.key);
        }
        let evicted = store.take_evicted();
        if evicted > 0 {
            env.emit(EVICTED, evicted);
        }
        Caches::resume_waiters(env, woken, user.is_wrong);
    }

    /// Buffers a write for write-behind. It replaces the replica's earlier buffered write to the same key.
    fn write_later(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, after: SimDuration) {
        self.unwritten.insert((user.replica, user.key), *user);
        self.emit_unwritten(env);
        if !self.is_timed {
            self.is_timed = true;
            env.after(after, WRITE_BEHIND_TIMER);
        }
    }

    /// Sends buffered writes to the origin for each replica that satisfies `is_due`. A write stays buffered if its
    /// replica has no free worker.
    fn send_buffered_writes(&mut self, env: &mut Env<'_, '_>, is_due: impl Fn(ReplicaId) -> bool) {
        if self.unwritten.is_empty() {
            return;
        }
        for (of, write) in std::mem::take(&mut self.unwritten) {
            match if is_due(of.0) { env.send(&write) } else { None } {
                Some(task) => _ = self.being_written.insert(task.word(), write),
                None => _ = self.unwritten.insert(of, write),
            }
        }
        self.emit_unwritten(env);
    }

    fn emit_unwritten(&self, env: &mut Env<'_, '_>) {
        env.emit(UNWRITTEN, (self.unwritten.len() + self.being_written.len()) as u64);
    }
}

/// Decides how a request continues after a cache lookup. Marks the task's outcome as degraded if the cached response is
/// stale, or as wrong if it is incorrect.
fn admission_for(env: &mut Env<'_, '_>, task: TaskId, found: Found, is_wrong: bool) -> Admission {
    if is_wrong && matches!(found, Found::Fresh(_) | Found::Stale { .. }) {
        env.lower(task, Outcome::Wrong);
    }
    match found {
        Found::Fresh(EntryState::Answer) => Admission::PassOver,
        Found::Fresh(EntryState::Nothing) => Admission::Fail(Outcome::Invalid),
        Found::Fresh(EntryState::Failure) => Admission::Fail(Outcome::Dependency),
        Found::Stale { .. } => {
            env.emit(STALE, 1);
            env.lower(task, Outcome::Degraded);
            Admission::PassOver
        }
        Found::Missing => Admission::GoIn,
        Found::Coming | Found::Later(_) => Admission::Wait,
    }
}

impl ComponentModel for Caches {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let now = env.now;
        match (user.does, self.settings.write_behind) {
            (INVALIDATE, _) => {
                self.store(env, user.replica).remove(user.key);
                Admission::PassOver
            }
            (WRITE, None) => Admission::GoIn,
            (WRITE, Some(after)) => {
                self.keep(env, user);
                self.write_later(env, user, after);
                Admission::PassOver
            }
            _ => {
                let has_expired =
                    self.settings.ttl.is_some() && self.store(env, user.replica).has_expired(now, user.key);
                let found = self.store(env, user.replica).ask(now, user.key, user.task.word());
                if has_expired && !matches!(found, Found::Stale { .. }) {
                    env.note_mechanism(Mechanism::ExpiredEntry);
                }
                env.emit(HIT_RATIO, u64::from(matches!(found, Found::Fresh(_) | Found::Stale { .. })));
                self.found(env, user, found)
            }
        }
    }

    fn unreachable(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, outcome: Outcome) -> Admission {
        if !matches!(user.does, INVALIDATE | WRITE) {
            env.emit(HIT_RATIO, 0);
        }
        match user.does {
            _ if self.settings.required => Admission::Fail(outcome),
            INVALIDATE => Admission::PassOver,
            _ => Admission::GoIn,
        }
    }

    fn disturbed(&mut self, env: &mut Env<'_, '_>) {
        let was_down = std::mem::replace(&mut self.is_down, !env.is_up());
        if was_down && !self.is_down {
            self.flush(env);
        }
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        if self.being_written.remove(&user.task.word()).is_some() {
            return self.emit_unwritten(env);
        }
        self.keep(env, user);
    }

    fn fail(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, outcome: Outcome) -> bool {
        if let Some(write) = self.being_written.remove(&user.task.word()) {
            // Retry the write later, unless a newer write to the key is buffered.
            if !self.unwritten.contains_key(&(write.replica, write.key)) {
                self.write_later(env, &write, self.settings.write_behind.expect("write-behind is enabled"));
            }
            return false;
        }
        if user.does == WRITE {
            return false;
        }
        if !env.is_reachable(user.replica) {
            self.release(env, user);
            return false;
        }
        let state = if outcome == Outcome::Invalid { EntryState::Nothing } else { EntryState::Failure };
        let now = env.now;
        let store = self.store(env, user.replica);
        let woken = store.failed(now, user.key, user.task.word(), state);
        let has_stale = !user.is_errand && store.has_old(now, user.key);
        let is_wrong = store.is_wrong(user.key);
        if has_stale {
            env.emit(STALE, 1);
        }
        if has_stale && is_wrong {
            env.lower(user.task, Outcome::Wrong);
        }
        Caches::resume_waiters(env, woken, is_wrong);
        has_stale
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, waited: bool) {
        let number = user.task.word();
        if self.being_written.remove(&number).is_some() {
            env.emit(WRITES_LOST, 1);
            return self.emit_unwritten(env);
        }
        if let Some(waiting) = self.waiting.remove(&number) {
            env.cancel(waiting.handle);
        }
        let Some(store) = self.stores.get_mut(&self.owner(env, user.replica)) else { return };
        if waited {
            store.give_up(user.key, number);
        } else {
            let woken = store.release(user.key, number);
            Caches::resume_waiters(env, woken, false);
        }
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        if number == WRITE_BEHIND_TIMER {
            self.send_buffered_writes(env, |_| true);
            self.is_timed = !self.unwritten.is_empty();
            if let Some(after) = self.settings.write_behind.filter(|_| self.is_timed) {
                env.after(after, WRITE_BEHIND_TIMER);
            }
            return;
        }
        let Waiting { user, since, .. } = self.waiting[&number];
        let now = env.now;
        let found = self.store(env, user.replica).ask_again(now, user.key, number, now.since(since));
        let admission = self.found(env, &user, found);
        if admission != Admission::Wait {
            self.waiting.remove(&number);
            if admission != Admission::GoIn {
                env.emit(COALESCED, 1);
            }
            env.resume(user.task, admission);
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        let is_server = self.server == Some(env.upstream(replica).0);
        if self.settings.preloaded > 0 && matches!(event, ProcessEvent::Listens) && env.now == Time::ZERO {
            self.to_preload.entry(Some(env.first_data_replica(replica))).or_insert(true);
        }
        match event {
            ProcessEvent::Listens if is_server && env.now == Time::ZERO => {
                self.has_standby |= env.has_live_peer(replica)
            }
            ProcessEvent::Listens | ProcessEvent::Leads | ProcessEvent::Follows => {}
            // A terminating process sends as many buffered writes as it can.
            ProcessEvent::Leaves => self.send_buffered_writes(env, |of| of == replica),
            ProcessEvent::Ended => {
                if !env.has_live_peer(replica) {
                    let owner = Some(env.first_data_replica(replica));
                    self.stores.remove(&owner);
                    self.to_preload.entry(owner).and_modify(|is_due| *is_due = false);
                }
                if is_server && !(self.has_standby && env.has_live_peer(replica)) {
                    self.flush(env);
                }
                let before = self.unwritten.len();
                self.unwritten.retain(|(of, _), _| *of != replica);
                let lost = before - self.unwritten.len();
                if lost > 0 {
                    env.emit(WRITES_LOST, lost as u64);
                    self.emit_unwritten(env);
                }
            }
        }
    }

    fn flush(&mut self, env: &mut Env<'_, '_>) {
        self.to_preload.values_mut().for_each(|is_due| *is_due = false);
        let mut stores = std::mem::take(&mut self.stores);
        for store in stores.values_mut() {
            store.flush();
            self.warm(env.now, store);
        }
        self.stores = stores;
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `EntryState`")]
pub use self::EntryState as Says;
#[doc(hidden)]
#[deprecated(note = "renamed to `IncomingEntry`")]
pub use self::IncomingEntry as Comes;
#[doc(hidden)]
#[deprecated(note = "renamed to `WokenWaiter`")]
pub use self::WokenWaiter as Told;
