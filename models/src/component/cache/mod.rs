//! The cache component: caches responses by request key. On a miss, the nested steps fetch the response.
//!
//! A cache shields its origin until it is empty or many requests miss at once (a cache stampede). The model covers
//! these cases with request coalescing, stale responses, negative caching and write-behind.
//!
//! Entries are keyed by the request's key alone, so each kind of response needs its own cache. A shared cache is
//! remote: network faults and outages affect it, and it restarts empty. With a `host`, it has the capacity and the
//! faults of that service's pods. To model tiers, nest the steps. [`Store`] is the state machine, and [`Eviction`]
//! selects the eviction policy.
//!
//! Not modelled: the memory that entries use without a `host`, and the time to store a response in a shared cache.

mod entries;
mod evict;
pub(crate) mod settings;
mod state_machine;
#[cfg(test)]
mod tests;
mod warming;

use std::collections::BTreeMap;

pub use entries::{Entries, EntryId, EntryState, List};
pub use evict::{
    Arc, Clock, Evict, Eviction, Fifo, IncomingEntry, Lfu, Lru, S3Fifo, Settings as EvictionSettings, Sieve, Slru,
    TwoQ, WTinyLfu,
};
use gameday_algorithms::ids::{ReplicaId, ServiceId, TaskId};
use gameday_algorithms::outcome::Outcome;
pub use settings::{FILLED_MAX, Size};
use sim_core::{Draw, EventHandle, Recordings, RequestRng, Sampler, SimDuration, Time};
pub use state_machine::{Coalesce, Found, Store, WokenWaiter};

pub use self::settings::Cache;
use self::settings::{COALESCED, EVICTED, HIT_RATIO, INVALIDATE, STALE, TIMEOUT, UNWRITTEN, WRITE, WRITES_LOST};
use self::warming::{WARMING_TIMER, Warming};
use super::hosting::CacheServers;
use super::timer::Timer;
use super::{AccessContext, Admission, BuildContext, ComponentModel, Env, ProcessEvent};
use crate::requests::attribution::Mechanism;

#[derive(Clone)]
struct Caches {
    settings: settings::Cache,
    /// The pods that hold the cache, if it has a `host`.
    servers: Option<CacheServers>,
    /// The caches that are being warmed, by their key in `stores`.
    warming: BTreeMap<Option<ReplicaId>, Warming>,
    warming_timer: Timer,
    /// The sampler of entry sizes, if capacity is counted in bytes.
    size: Option<Sampler>,
    sizes: RequestRng,
    /// The cache of each replica. A shared cache has the key `None`.
    stores: BTreeMap<Option<ReplicaId>, Store>,
    /// For each cache that existed at the start of the run, whether it still needs to be filled with the `preloaded`
    /// and `warm` keys. This becomes false when the cache is first used or emptied.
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
    fn new(settings: &settings::Cache, context: BuildContext) -> Caches {
        let timeout = settings.timeout.unwrap_or(TIMEOUT);
        Caches {
            size: settings.bytes.map(|_| settings.entry.distribution().sampler(&Recordings::default())),
            sizes: RequestRng::new(context.seed.stream("sizes").next_u64()),
            settings: settings.clone(),
            servers: context.sites.first().map(|site| CacheServers::new(*site, timeout, settings.connections)),
            warming: BTreeMap::new(),
            warming_timer: Timer::default(),
            stores: BTreeMap::new(),
            to_preload: BTreeMap::from([(None, true)]),
            waiting: BTreeMap::new(),
            unwritten: BTreeMap::new(),
            being_written: BTreeMap::new(),
            is_timed: false,
            is_down: false,
            server: context.kept_by.map(|owner| owner.service),
            has_standby: false,
        }
    }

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
                self.preload(now, &mut store);
            } else {
                self.start_warming(owner);
            }
            self.stores.insert(owner, store);
        }
        self.stores.get_mut(&owner).expect("the store exists or was just created")
    }

    /// Whether the servers that would store the entry of a request are within its reach.
    fn is_reachable(&self, env: &Env<'_, '_>, user: &AccessContext) -> bool {
        match &self.servers {
            Some(servers) => servers.reachable_owner(env, user).is_some(),
            None => env.is_reachable(user.replica),
        }
    }

    /// Follows a pod of the host that starts or exits. In both cases, the keys that belong to it are not in the cache.
    fn server_changed(&mut self, env: &Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        let Some(mut servers) = self.servers.take_if(|servers| servers.includes(env, replica)) else { return };

        if event == ProcessEvent::Listens {
            servers.join(env, replica);
        }
        if matches!(event, ProcessEvent::Listens | ProcessEvent::Ended) && env.now > Time::ZERO {
            self.store(env, replica).remove_all(|key| servers.holds(env, replica, key));
            self.start_warming(None);
        }
        if event == ProcessEvent::Ended {
            servers.stop(replica);
        }
        self.servers = Some(servers);
    }

    /// Whether an operation starts with a call to the host. Nobody waits for a write to a cache that is not required.
    fn waits_for_server(&self, user: &AccessContext) -> bool {
        user.does != WRITE || self.settings.required
    }

    /// Updates the memory that the entries take on the pod that has the key of a request.
    fn hold_memory(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        if let (Some(servers), Some(_)) = (&mut self.servers, self.settings.bytes) {
            servers.hold_memory(env, user.key, self.stores.get(&None).map_or(0, Store::held));
        }
    }

    /// Performs the operation of a request that has reached the cache.
    fn perform(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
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
                self.offer_for_warming(env, user);
                self.found(env, user, found)
            }
        }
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
        if !self.is_reachable(env, user) {
            return self.release(env, user);
        }
        let has_reached_server = user.does == WRITE && self.waits_for_server(user);
        if let Some(servers) = self.servers.as_ref().filter(|_| !has_reached_server) {
            servers.store(env, user);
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
        self.hold_memory(env, user);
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
    fn cached(&self) -> u64 {
        self.stores.values().map(Store::held).sum()
    }

    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let waits = self.waits_for_server(user);
        match self.servers.as_mut().filter(|_| waits).map(|servers| servers.ask(env, user)) {
            None => self.perform(env, user),
            Some(true) => Admission::Wait,
            Some(false) => self.unreachable(env, user, Outcome::Refused),
        }
    }

    fn host_answered(&mut self, env: &mut Env<'_, '_>, call: u32, outcome: Outcome) {
        let Some(user) = self.servers.as_mut().and_then(|servers| servers.take_lookup(env, call)) else { return };
        let admission = if outcome.is_ok() { self.perform(env, &user) } else { self.unreachable(env, &user, outcome) };
        self.hold_memory(env, &user);
        if admission != Admission::Wait {
            env.resume(user.task, admission);
        }
    }

    fn unreachable(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, outcome: Outcome) -> Admission {
        if !matches!(user.does, INVALIDATE | WRITE) {
            env.emit(HIT_RATIO, 0);
        }
        if self.servers.is_some() {
            env.note_mechanism(Mechanism::FailedLookup);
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
        self.end_warming_fetch(env, user, true);
    }

    fn fail(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, outcome: Outcome) -> bool {
        self.end_warming_fetch(env, user, false);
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
        if !self.is_reachable(env, user) {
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
        self.end_warming_fetch(env, user, false);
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
        if number == WARMING_TIMER {
            return self.continue_warming(env);
        }
        if let Some(servers) = self.servers.as_mut().filter(|_| number == CacheServers::TIMER) {
            for user in servers.take_expired(env) {
                let admission = self.unreachable(env, &user, Outcome::Timeout);
                env.resume(user.task, admission);
            }
            return;
        }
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
        self.server_changed(env, replica, event);
        let is_server = self.server == Some(env.upstream(replica).0);
        let is_filled = self.settings.preloaded > 0 || self.settings.warm > 0;
        if is_filled && matches!(event, ProcessEvent::Listens) && env.now == Time::ZERO {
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
                if let Some(servers) = &mut self.servers {
                    servers.release(env, replica);
                }
                if !env.has_live_peer(replica) {
                    let owner = Some(env.first_data_replica(replica));
                    self.stores.remove(&owner);
                    self.warming.remove(&owner);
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

    fn flush(&mut self, _: &mut Env<'_, '_>) {
        self.to_preload.values_mut().for_each(|is_due| *is_due = false);
        for owner in self.stores.keys().copied().collect::<Vec<_>>() {
            self.stores.get_mut(&owner).expect("the key is from the map").flush();
            self.start_warming(owner);
        }
    }
}
