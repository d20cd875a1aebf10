//! Eviction: which entry has to go when a cache is full.
//!
//! A policy keeps [`Entries`] in lists, and says who is next. It is told when an entry comes and when it is found, and by that
//! tells those that will be asked for again from those that will not. All other things about a cache (when entries expire, who
//! fetches what is missing) are the same for all.
//!
//! Source: the papers that each policy names; held to what libCacheSim, their authors' program, counts on recorded keys.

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

use dyn_clone::DynClone;
use sim_core::{Ratio, SettingsError, strategies};

pub use arc::Arc;
pub use clock::Clock;
pub use fifo::Fifo;
pub use lfu::Lfu;
pub use lru::Lru;
pub use s3_fifo::S3Fifo;
pub use sieve::Sieve;
pub use slru::Slru;
pub use two_q::TwoQ;
pub use w_tiny_lfu::WTinyLfu;

use super::entries::{Entries, EntryId, List};

strategies! {
    /// Which entry of a full cache has to go.
    pub enum Eviction: Settings {
        /// The one that has not been asked for longest.
        Lru(Lru),
        /// The one that came first, however often it was asked for.
        Fifo(Fifo),
        /// The one that was asked for least often since it came.
        Lfu(Lfu),
        /// As Fifo, but what was asked for meanwhile goes round once more: a cheap Lru, as operating systems have it.
        Clock(Clock),
        /// Lru in steps: each time an entry is found it rises by one, so what is asked for once never displaces the popular.
        Slru(Slru),
        /// What is new has a queue of its own, and joins the others if it is asked for after it has left that.
        TwoQ(TwoQ),
        /// Lru for what was asked for once, and for the others; what returns decides how much room each has.
        Arc(Arc),
        /// What is new passes through a small queue first; most of it is never asked for again and soon gone.
        S3Fifo(S3Fifo) => "a small queue before the cache for what is new",
        /// As Fifo, but a hand goes round that takes the first that was not asked for since it came by.
        Sieve(Sieve),
        /// What is new gets in only if it was asked for more often than what would have to go, by a sketch of counts (Caffeine).
        WTinyLfu(WTinyLfu) => "new entries only if they are more popular",
    }
}

/// What a policy is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// The running policy for a cache with this room, which is enough for so many entries; the settings have been checked.
    fn build(&self, capacity: u64, entries: u64) -> Box<dyn Evict>;
}

/// Keeps entries in lists, and chooses who has to go.
pub trait Evict: DynClone {
    /// An entry was found.
    fn found(&mut self, _entries: &mut Entries, _id: EntryId) {}

    /// A key comes back that is [remembered](List::ghosts); what was remembered is forgotten after this.
    fn returns(&mut self, _entries: &Entries, _ghost: EntryId) {}

    /// Somebody has to go for what comes: [drop](Entries::drop) an entry, or [put](Entries::put) it among the ghosts.
    fn evict(&mut self, entries: &mut Entries, comes: &IncomingEntry);

    /// There is room for what comes: [add](Entries::add) it.
    fn admit(&mut self, entries: &mut Entries, comes: &IncomingEntry) -> EntryId {
        entries.add(comes, List::ONLY)
    }

    /// An entry goes that nobody drove out: it has expired, or is not true any more.
    fn leaves(&mut self, _entries: &Entries, _id: EntryId) {}
}

dyn_clone::clone_trait_object!(Evict);

/// What comes into a cache.
#[derive(Clone, Copy, Debug)]
pub struct IncomingEntry {
    /// Its key.
    pub key: u64,
    /// How much room it takes.
    pub size: u64,
    /// Where its key was remembered, if it was.
    pub ghost: Option<List>,
}

/// A part of a cache's room; what is kept has some.
fn part(capacity: u64, share: Ratio) -> u64 {
    ((capacity as f64 * share.fraction()) as u64).max(1)
}
