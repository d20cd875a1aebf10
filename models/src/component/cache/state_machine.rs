//! The state machine of one cache: lookups, misses, stale responses and request coalescing.
//!
//! Each request has a numeric id. A lookup tells it what to do, and a request that has to fetch reports the result.
//!
//! Source: RFC 5861 for stale responses; recordings of Varnish 7.1 and nginx 1.22 for request coalescing.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::{SimDuration, Time};

use super::entries::{Entries, EntryId, EntryState, List};
use super::evict::{Evict, IncomingEntry};
use super::settings::Cache;

/// The result of a cache lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// A fresh entry exists, with this kind of result.
    Fresh(EntryState),
    /// The entry has expired, but may still be served.
    Stale {
        /// Whether this request must start a background refresh, because none is in flight.
        fetch: bool,
    },
    /// A cache miss: the request must fetch the response.
    Missing,
    /// A fetch is already in flight. Wait until a [`WokenWaiter`] names this request.
    Coming,
    /// Another request holds the cache lock. [Poll again](Store::ask_again) after this delay.
    Later(SimDuration),
}

/// The requests that were waiting for a fetch that has ended, and their lookup result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WokenWaiter {
    /// The ids of the waiting requests, in order of arrival.
    pub who: Vec<u64>,
    /// The lookup result for all of these requests.
    pub found: Found,
}

/// Request coalescing: how a cache miss waits for a fetch of the same key that is already in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Coalesce {
    /// Request collapsing, as in Varnish: every miss waits for the fetch in flight. If the result cannot be cached, all
    /// waiting requests fetch at once, and the key is not coalesced again until a result is cached.
    Collapse,
    /// Cache lock: while one request fetches a key, other requests for it poll every 500ms. This applies only if the
    /// key has no entry, not even an expired one. If the fetch fails, the first request to poll fetches and the others
    /// keep waiting. Upstream: nginx `proxy_cache_lock`.
    Lock {
        /// How long a request waits before it fetches the response itself. Default: 5s.
        /// Upstream: nginx `proxy_cache_lock_timeout`.
        #[serde(default = "five_seconds")]
        timeout: SimDuration,
    },
}

fn five_seconds() -> SimDuration {
    SimDuration::from_secs(5)
}

/// The polling interval of requests that wait for a [`Coalesce::Lock`].
const POLL_INTERVAL: SimDuration = SimDuration::from_millis(500);

/// One cache: responses by key, and the fetches in flight.
#[derive(Clone)]
pub struct Store {
    settings: Cache,
    entries: Entries,
    policy: Box<dyn Evict>,
    /// The fetches in flight, by key. Each value is a pair: the id of the fetching request, and the ids of the requests
    /// that wait for it.
    fetches: BTreeMap<u64, (u64, Vec<u64>)>,
    /// The keys that are not coalesced, because their last fetch could not be cached.
    uncoalesced: BTreeSet<u64>,
    /// The keys ordered by earliest possible expiry. Only used with `purge_expired`.
    expiring: BTreeSet<(Time, u64)>,
}

impl Store {
    /// Creates an empty cache from validated settings.
    pub fn new(settings: &Cache) -> Store {
        let (capacity, entries) = settings.capacity();
        Store::with_policy(settings, settings.eviction.build(capacity, entries))
    }

    /// Creates an empty cache with a custom eviction policy. A flush reverts to the policy in `settings`.
    pub fn with_policy(settings: &Cache, policy: Box<dyn Evict>) -> Store {
        Store {
            settings: settings.clone(),
            entries: Entries::new(settings.capacity().0),
            policy,
            fetches: BTreeMap::new(),
            uncoalesced: BTreeSet::new(),
            expiring: BTreeSet::new(),
        }
    }

    /// Looks up a key for a request.
    pub fn ask(&mut self, now: Time, key: u64, request: u64) -> Found {
        let Some(id) = self.entry(key) else { return self.miss(key, request) };
        let expires_at = self.entries.expires_at(id);
        let state = self.entries.state(id);
        let is_answer = state == EntryState::Answer;
        if now < expires_at {
            self.policy.found(&mut self.entries, id);
            if let Some(ttl) = self.settings.ttl.filter(|_| self.settings.expire_after_access && is_answer) {
                self.entries.set_expires_at(id, now + ttl);
            }
            return Found::Fresh(state);
        }
        let age = now.since(expires_at);
        if is_answer && age < self.settings.stale_while_revalidate {
            self.policy.found(&mut self.entries, id);
            if self.fetches.contains_key(&key) {
                return Found::Stale { fetch: false };
            }
            self.fetches.insert(key, (request, Vec::new()));
            return if self.settings.background_update { Found::Stale { fetch: true } } else { Found::Missing };
        }
        if let Some(Coalesce::Lock { .. }) = self.settings.coalesce {
            return Found::Missing;
        }
        if !is_answer || age >= self.settings.stale_if_error {
            self.remove(key);
        }
        self.miss(key, request)
    }

    /// Whether the key has a response that has expired.
    pub(super) fn has_expired(&self, now: Time, key: u64) -> bool {
        self.entry(key)
            .is_some_and(|id| self.entries.state(id) == EntryState::Answer && now >= self.entries.expires_at(id))
    }

    /// Repeats a lookup that returned [`Found::Later`]. `waited` is the request's total waiting time so far.
    pub fn ask_again(&mut self, now: Time, key: u64, request: u64, waited: SimDuration) -> Found {
        match (self.ask(now, key, request), self.settings.coalesce) {
            (Found::Later(_), Some(Coalesce::Lock { timeout })) if waited >= timeout => Found::Missing,
            (Found::Later(_), Some(Coalesce::Lock { timeout })) => {
                Found::Later(POLL_INTERVAL.min(timeout.saturating_sub(waited)))
            }
            (found, _) => found,
        }
    }

    fn miss(&mut self, key: u64, request: u64) -> Found {
        let Some(coalesce) = self.settings.coalesce.filter(|_| !self.uncoalesced.contains(&key)) else {
            return Found::Missing;
        };
        match (self.fetches.get_mut(&key), coalesce) {
            (None, _) => {
                self.fetches.insert(key, (request, Vec::new()));
                Found::Missing
            }
            // Report a miss if this request is already fetching the key in an enclosing step, so that it does not wait
            // for itself.
            (Some((by, _)), _) if *by == request => Found::Missing,
            (Some((_, waiting)), Coalesce::Collapse) => {
                waiting.push(request);
                Found::Coming
            }
            (Some(_), Coalesce::Lock { timeout }) => Found::Later(POLL_INTERVAL.min(timeout)),
        }
    }

    /// Assigns the refresh of a [stale](Found::Stale) entry to another request, or cancels it with `None`.
    pub fn hand_over(&mut self, key: u64, request: Option<u64>) {
        match (self.fetches.get_mut(&key), request) {
            (Some((by, _)), Some(request)) => *by = request,
            _ => _ = self.fetches.remove(&key),
        }
    }

    /// Inserts a response without a preceding lookup, as for cache warming.
    pub fn keep(&mut self, now: Time, key: u64, size: u64, expires_at: Time) {
        self.put(now, key, size, expires_at, EntryState::Answer);
    }

    /// Removes all entries. Fetches in flight and their waiting requests are unaffected.
    pub fn flush(&mut self) {
        let empty = Store::new(&self.settings);
        (self.entries, self.policy, self.expiring) = (empty.entries, empty.policy, empty.expiring);
    }

    /// Completes a fetch: caches the response, unless it is larger than the whole cache, and returns the waiting
    /// requests.
    pub fn fetched(&mut self, now: Time, key: u64, request: u64, size: u64, expires_at: Time) -> WokenWaiter {
        if !self.put(now, key, size, expires_at, EntryState::Answer) {
            return self.release(key, request);
        }
        self.uncoalesced.remove(&key);
        let (_, waiters) = self.fetches.remove(&key).unwrap_or_default();
        WokenWaiter { who: waiters, found: Found::Fresh(EntryState::Answer) }
    }

    /// Marks the response just fetched for a key as incorrect. Lookups still treat it as a normal hit.
    pub fn mark_wrong(&mut self, key: u64) {
        if let Some(id) = self.entry(key) {
            self.entries.set_wrong(id);
        }
    }

    /// Whether the cached response for a key is incorrect.
    pub fn is_wrong(&self, key: u64) -> bool {
        self.entry(key).is_some_and(|id| self.entries.is_wrong(id))
    }

    /// Records a failed fetch, and returns the waiting requests.
    pub fn failed(&mut self, now: Time, key: u64, request: u64, state: EntryState) -> WokenWaiter {
        if self.has_old(now, key) {
            return WokenWaiter { found: Found::Stale { fetch: false }, ..self.release(key, request) };
        }
        if let Some(ttl) = self.settings.negative_ttl {
            self.put(now, key, 1, now + ttl, state);
            let (_, waiters) = self.fetches.remove(&key).unwrap_or_default();
            return WokenWaiter { who: waiters, found: Found::Fresh(state) };
        }
        if self.settings.background_update && self.fetches.get(&key).is_some_and(|(by, _)| *by == request) {
            self.remove(key);
        }
        self.release(key, request)
    }

    /// Whether the key has a response that may be served under `stale_if_error`.
    pub fn has_old(&self, now: Time, key: u64) -> bool {
        let is_old = |id: EntryId| now.since(self.entries.expires_at(id)) < self.settings.stale_if_error;
        self.entry(key).is_some_and(|id| self.entries.state(id) == EntryState::Answer && is_old(id))
    }

    /// Ends a fetch that was abandoned or whose result cannot be cached. The waiting requests get a miss.
    pub fn release(&mut self, key: u64, request: u64) -> WokenWaiter {
        let found = Found::Missing;
        if self.fetches.get(&key).is_none_or(|(by, _)| *by != request) {
            return WokenWaiter { who: Vec::new(), found };
        }
        if self.settings.coalesce == Some(Coalesce::Collapse) {
            self.uncoalesced.insert(key);
        }
        let (_, waiters) = self.fetches.remove(&key).unwrap_or_default();
        WokenWaiter { who: waiters, found }
    }

    /// Removes a request from those that wait for the fetch of a key.
    pub fn give_up(&mut self, key: u64, request: u64) {
        if let Some((_, waiting)) = self.fetches.get_mut(&key) {
            waiting.retain(|waiter| *waiter != request);
        }
    }

    /// Invalidates the entry for a key.
    pub fn remove(&mut self, key: u64) {
        if let Some(id) = self.entry(key) {
            self.policy.leaves(&self.entries, id);
            self.entries.remove(id);
        }
    }

    /// Removes the entries whose key satisfies `is_lost`.
    pub(super) fn remove_all(&mut self, is_lost: impl Fn(u64) -> bool) {
        let entries = &self.entries;
        let lists = (0..List::COUNT).map(|number| entries.back(List::held(number)));
        let all = lists.flat_map(|last| std::iter::successors(last, |id| entries.ahead(*id)));
        let lost: Vec<u64> = all.map(|id| entries.key(id)).filter(|key| is_lost(*key)).collect();
        for key in lost {
            self.remove(key);
        }
    }

    /// Whether the key has an entry that has not expired.
    pub(super) fn has_fresh(&self, now: Time, key: u64) -> bool {
        self.entry(key).is_some_and(|id| now < self.entries.expires_at(id))
    }

    /// Returns the total size of the cached entries.
    pub fn held(&self) -> u64 {
        self.entries.held()
    }

    /// Returns the number of evictions since the last call.
    pub fn take_evicted(&mut self) -> u64 {
        self.entries.take_evicted()
    }

    fn entry(&self, key: u64) -> Option<EntryId> {
        self.entries.find(key).filter(|id| self.entries.is_held(*id))
    }

    /// Inserts or replaces the entry for a key. Returns false if it is larger than the whole cache.
    fn put(&mut self, now: Time, key: u64, size: u64, expires_at: Time, state: EntryState) -> bool {
        let mut incoming = IncomingEntry { key, size, ghost: None };
        if let Some(old) = self.entries.find(key) {
            if self.entries.is_held(old) {
                self.policy.leaves(&self.entries, old);
            } else {
                incoming.ghost = Some(self.entries.list(old));
                self.policy.returns(&self.entries, old);
            }
            self.entries.remove(old);
        }
        if size > self.entries.capacity() {
            return false;
        }
        if self.settings.purge_expired {
            self.purge(now);
            self.expiring.insert((expires_at, key));
        }
        // Bound the loop to catch a policy that never evicts. The bound is generous, because a policy may reorder
        // entries a few times first.
        let mut calls_left = self.entries.held().saturating_mul(16);
        while self.entries.held() + size > self.entries.capacity() {
            calls_left = calls_left.checked_sub(1).expect("an eviction policy must evict entries from a full cache");
            self.policy.evict(&mut self.entries, &incoming);
        }
        let id = self.policy.admit(&mut self.entries, &incoming);
        self.entries.set_expires_at(id, expires_at);
        self.entries.set_state(id, state);
        true
    }

    /// Removes expired entries. An entry whose expiry has been extended in the meantime is queued again.
    fn purge(&mut self, now: Time) {
        while let Some(&(time, key)) = self.expiring.first().filter(|(time, _)| *time <= now) {
            self.expiring.remove(&(time, key));
            match self.entry(key).map(|id| self.entries.expires_at(id)) {
                Some(expires_at) if expires_at > now => _ = self.expiring.insert((expires_at, key)),
                Some(_) => self.remove(key),
                None => {}
            }
        }
    }
}
