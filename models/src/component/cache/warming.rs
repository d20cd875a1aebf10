//! Fills a cache with its most popular keys, which have the lowest numbers.
//!
//! The caches that exist at the start of the run are already filled. A cache that is emptied later loads its `warm`
//! keys one by one. It does so with the nested steps of the next lookup, on a free worker of that lookup's replica.

use gameday_algorithms::ids::{ReplicaId, TaskId};
use sim_core::{SimDuration, Time};

use super::settings::Cache;
use super::{Caches, Store};
use crate::component::{AccessContext, Env};

pub(super) const WARMING_TIMER: u64 = u64::MAX - 1;

/// The pause after a fetch has failed, and before another look for a free worker.
const PAUSE: SimDuration = SimDuration::from_millis(100);

/// The progress of one cache.
#[derive(Clone, Copy, Default)]
pub(super) struct Warming {
    /// The last key that was fetched.
    key: u64,
    /// The lookup whose replica and steps fetch the keys.
    lookup: Option<AccessContext>,
    /// The task that fetches a key at the moment.
    task: Option<TaskId>,
}

impl Caches {
    /// Fills a cache as it was at the start of the run. The most popular key is inserted last, as the most recently
    /// used. The `preloaded` keys expire at staggered times.
    pub(super) fn preload(&self, now: Time, store: &mut Store) {
        let Cache { warm, preloaded, ttl, .. } = self.settings;
        sim_core::work::count(preloaded.max(warm));

        for key in (warm + 1..=preloaded).rev() {
            let left = (preloaded - key + 1) as f64 / preloaded as f64;
            store.keep(Time::ZERO, key, self.size(key), ttl.map_or(Time::MAX, |ttl| Time::ZERO + ttl.scale(left)));
        }
        for key in (1..=warm).rev() {
            store.keep(now, key, self.size(key), self.expires_at(now));
        }
        store.take_evicted();
    }

    /// Starts again at the first key of a cache that has lost entries.
    pub(super) fn start_warming(&mut self, owner: Option<ReplicaId>) {
        if self.settings.warm > 0 {
            self.warming.entry(owner).or_default().key = 0;
        }
    }

    /// Lets the warming of a cache use the steps of this lookup, unless it has another.
    pub(super) fn offer_for_warming(&mut self, env: &mut Env<'_, '_>, lookup: &AccessContext) {
        if self.warming.is_empty() {
            return;
        }

        let owner = self.owner(env, lookup.replica);
        if let Some(warming) = self.warming.get_mut(&owner).filter(|warming| warming.lookup.is_none()) {
            warming.lookup = Some(*lookup);
            self.warming_timer.set_if_earlier(env, env.now, WARMING_TIMER);
        }
    }

    /// Goes on with the next key if the task of `user` was warming a cache.
    pub(super) fn end_warming_fetch(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, has_succeeded: bool) {
        let mut all = self.warming.values_mut().filter(|_| user.is_errand);
        if let Some(warming) = all.find(|warming| warming.task == Some(user.task)) {
            warming.task = None;
            let pause = if has_succeeded { SimDuration::ZERO } else { PAUSE };
            self.warming_timer.set_if_earlier(env, env.now + pause, WARMING_TIMER);
        }
    }

    /// Fetches the next missing key of each cache that is being warmed.
    pub(super) fn continue_warming(&mut self, env: &mut Env<'_, '_>) {
        self.warming_timer.mark_fired();
        let Caches { warming, stores, settings, warming_timer, .. } = self;

        warming.retain(|owner, warming| {
            warming.lookup.take_if(|lookup| !env.is_listening(lookup.replica));
            let Some(lookup) = warming.lookup.filter(|_| warming.task.is_none()) else { return true };
            let is_missing = |key: &u64| stores.get(owner).is_some_and(|store| !store.has_fresh(env.now, *key));
            let Some(key) = (warming.key + 1..=settings.warm).find(is_missing) else { return false };

            warming.task = env.send(&AccessContext { key, seed: lookup.seed.branch(key), ..lookup });
            match warming.task {
                Some(_) => warming.key = key,
                None => warming_timer.set_if_earlier(env, env.now + PAUSE, WARMING_TIMER),
            }
            true
        });
    }
}
