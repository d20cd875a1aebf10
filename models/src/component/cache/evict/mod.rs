//! Eviction policies, which choose the entry to remove when a cache is full.
//!
//! A policy orders [`Entries`] in lists. It is notified of insertions and hits, and uses them to predict which entries
//! will be requested again. Expiry, fetching and all other cache behaviour are independent of the policy.
//!
//! Source: the paper cited by each policy. The policies are tested against the counts that libCacheSim, the authors'
//! simulator, produces on recorded keys.

mod arc;
mod clock;
mod fifo;
mod lfu;
mod lru;
mod s3_fifo;
mod sieve;
mod slru;
mod two_q;
mod w_tiny_lfu;

pub use arc::Arc;
pub use clock::Clock;
use dyn_clone::DynClone;
pub use fifo::Fifo;
pub use lfu::Lfu;
pub use lru::Lru;
pub use s3_fifo::S3Fifo;
pub use sieve::Sieve;
use sim_core::{Ratio, SettingsError};
pub use slru::Slru;
pub use two_q::TwoQ;
pub use w_tiny_lfu::WTinyLfu;

use super::entries::{Entries, EntryId, List};

gameday_algorithms::plugin::open_strategies! {
    /// Eviction policy: selects the entry to remove when a cache is full.
    pub enum Eviction: Settings {
        /// Least recently used (LRU): evicts the entry that has gone unused for longest.
        Lru(Lru),
        /// First in, first out (FIFO): evicts the oldest entry, regardless of its hits.
        Fifo(Fifo),
        /// Least frequently used (LFU): evicts the entry with the fewest hits since it was inserted.
        Lfu(Lfu),
        /// CLOCK (second chance): FIFO that reinserts entries with a recent hit; a cheap approximation of LRU.
        Clock(Clock),
        /// Segmented LRU: a hit promotes an entry by one segment, so one-off keys never displace popular ones.
        Slru(Slru),
        /// 2Q: new entries pass through a FIFO queue, and enter the main LRU list if requested after leaving it.
        TwoQ(TwoQ),
        /// Adaptive replacement cache (ARC): balances recently used against frequently used entries.
        Arc(Arc),
        /// S3-FIFO: new entries pass through a small FIFO queue, which quickly evicts one-off keys.
        S3Fifo(S3Fifo) => "S3-FIFO eviction",
        /// SIEVE: a hand moves from old to new entries and evicts the first with no hit since its last pass.
        Sieve(Sieve),
        /// W-TinyLFU (Caffeine): admits a new entry only if it is requested more often than the one it evicts.
        WTinyLfu(WTinyLfu) => "W-TinyLFU eviction",
    }
}

/// The settings of an eviction policy.
pub trait Settings {
    /// Checks the settings. The error text has the form `field: message`.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        gameday_algorithms::support::validation::from_check(self.check())
    }

    /// Builds the policy from validated settings.
    ///
    /// `capacity` is the cache's total size, in bytes or entries. `entries` is the number of entries of mean size that
    /// fit.
    fn build(&self, capacity: u64, entries: u64) -> Box<dyn Evict>;
}

/// An eviction policy: orders the entries of one cache in lists and chooses which to evict.
///
/// To insert an entry, the cache calls [`returns`](Self::returns) if the key is a ghost, [`evict`](Self::evict) until
/// the entry fits, and then [`admit`](Self::admit). Use [`Store::with_policy`](super::Store::with_policy) to run a
/// custom policy.
pub trait Evict: DynClone {
    /// Called on a cache hit, including a stale hit while the entry is revalidated.
    fn found(&mut self, _entries: &mut Entries, _id: EntryId) {}

    /// Called when a key in a [ghost list](List::ghosts) is inserted again. The ghost is removed after this call.
    fn returns(&mut self, _entries: &Entries, _ghost: EntryId) {}

    /// Frees space for the incoming entry: [drop](Entries::drop) a cached entry, or [put](Entries::put) it in a ghost
    /// list. It is called repeatedly until the entry fits, so it must make progress.
    fn evict(&mut self, entries: &mut Entries, incoming: &IncomingEntry);

    /// [Adds](Entries::add) the incoming entry, which now fits, and returns its slot. The default uses [`List::ONLY`].
    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        entries.add(incoming, List::ONLY)
    }

    /// Called before the cache removes an entry without evicting it, because it expired, was invalidated or is being
    /// replaced.
    fn leaves(&mut self, _entries: &Entries, _id: EntryId) {}
}

dyn_clone::clone_trait_object!(Evict);

/// An entry that is about to be inserted into a cache.
#[derive(Clone, Copy, Debug)]
pub struct IncomingEntry {
    /// The key of the entry.
    pub key: u64,
    /// The size of the entry: bytes if the cache sets `bytes`, otherwise 1.
    pub size: u64,
    /// The ghost list (a list of recently evicted keys) that contained this key, if any.
    pub ghost: Option<List>,
}

/// The fraction `share` of a capacity, but at least 1.
fn part(capacity: u64, share: Ratio) -> u64 {
    ((capacity as f64 * share.fraction()) as u64).max(1)
}
