//! Shards: which servers keep which keys.
//!
//! Every way to divide keys gives each of them a position on a line: a Redis key its slot, a customer the region, a row
//! its key. Pieces of that line live on shards, each of which is a set of servers of its own. A piece can be cut in two and
//! can move; until its copy is whole, its keys live where they lived. So a key is on exactly one shard at every moment.
//!
//! `table` is the line, and a strategy a file that says where keys are on it and what moves when. Its state machine is told what is
//! asked for and how keys grow in number, and answers what is [due](Shards::due). Left out: small ranges that are merged
//! again, and weights of shards.

mod by_region;
mod modulo;
pub mod ranges;
pub mod slots;
mod table;
#[cfg(test)]
mod tests;
mod whole;

use dyn_clone::DynClone;
use sim_core::rng::hash_words;
use sim_core::{Bytes, RequestRng, SettingsError, Time, strategies};

pub use by_region::ByRegion;
pub use modulo::Modulo;
pub use ranges::Ranges;
pub use slots::Slots;
pub use table::{Held, Move, Range};
pub use whole::Whole;

use crate::support::refuse::refuse;
use table::Table;

strategies! {
    /// How the keys of a database are divided among sets of servers.
    pub enum Sharding: Settings {
        /// Not at all: all servers keep all keys.
        Whole(Whole),
        /// Each key, or its hash, modulo the number of shards. One shard more moves nearly everything.
        Modulo(Modulo),
        /// 16384 slots, by a checksum of the key, as in a Redis Cluster. One shard more gets some slots of each.
        Slots(Slots),
        /// Neighbouring keys stay together, in ranges that split and move, as in MongoDB, HBase and CockroachDB.
        Ranges(Ranges),
        /// The data of customers stay in their region.
        ByRegion(ByRegion),
    }
}

impl Default for Sharding {
    fn default() -> Sharding {
        Sharding::Whole(Whole {})
    }
}

/// What a way to divide keys is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// Whether data move from one shard to another by themselves.
    fn moves(&self) -> bool {
        false
    }

    /// How many shards there are, with those that are empty at first, if data are kept in so many regions.
    fn shards(&self, regions: u16) -> u16;

    /// The shards at the beginning; the settings have been checked.
    fn build(&self, data: &Data) -> Shards;
}

/// What there is to divide.
#[derive(Clone, Copy, Debug)]
pub struct Data {
    /// How many records there are at the beginning: their keys are 1 to this.
    pub records: u64,
    /// How large one is.
    pub record_size: Bytes,
    /// How many regions keep data.
    pub regions: u16,
    /// What rules draw from that look at samples.
    pub draws: RequestRng,
}

/// More shards than this are a typing error.
const SHARDS_MAX: u16 = 256;

/// Keeps shards apart from other uses of a key.
const SHARDS: u64 = 0x0073_6861_7264;

/// A position for a key that has nothing to do with those of its neighbours.
fn hash(key: u64) -> u64 {
    hash_words(&[key, SHARDS])
}

/// Refuses numbers of shards that leave keys without a place.
fn check_shards(shards: u16, empty: u16) -> Result<(), SettingsError> {
    refuse!(shards == 0, "shards", "without any, no key lives anywhere");
    refuse!(shards > SHARDS_MAX, "shards", "{shards} are more than {SHARDS_MAX}");
    refuse!(empty >= shards, "empty", "of {shards} shards one at least has to keep the data");
    Ok(())
}

/// Says where keys are on the line, and what happens to its pieces.
trait Divide: DynClone {
    /// Where a key is, if it is asked for from this region.
    fn position(&self, key: u64, region: u16) -> u64;

    /// Somebody reads or writes a key.
    fn asked(&mut self, _table: &Table, _now: Time, _key: u64) {}

    /// What is to be done next, if anything is; a piece that is to be cut has been cut.
    fn due(&mut self, _table: &mut Table, _now: Time) -> Option<Due> {
        None
    }
}

dyn_clone::clone_trait_object!(Divide);

/// What a database does to its pieces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// A range of this shard has been split in two; nothing has to be copied.
    Split {
        /// Which shard.
        shard: u16,
    },
    /// Records are to be copied; say when that is [done](Shards::moved).
    Move(Move),
}

/// Where each key lives.
#[derive(Clone)]
pub struct Shards {
    divide: Box<dyn Divide>,
    table: Table,
}

impl Shards {
    /// The shard on which a key lives. `region` is where the data of who asks are kept, from 0.
    #[inline]
    pub fn of(&self, key: u64, region: u16) -> u16 {
        self.table.shard(self.divide.position(key, region))
    }

    /// Somebody reads or writes a key: ranges that much is asked of may split.
    #[inline]
    pub fn asked(&mut self, now: Time, key: u64) {
        self.divide.asked(&self.table, now, key);
    }

    /// A key has been written. One above all others is new, and with it all those below, which may still be on their way. Whether it is.
    #[inline]
    pub fn wrote(&mut self, key: u64) -> bool {
        self.table.grow(key)
    }

    /// What is to be done next, if anything is. Ask until there is nothing: when a move has ended, after [`Shards::set_draining`], and
    /// every few seconds, as MongoDB's balancer looks every 10 s.
    pub fn due(&mut self, now: Time) -> Option<Due> {
        self.divide.due(&mut self.table, now)
    }

    /// The copy is whole: from now on these records live where they were moved to.
    pub fn moved(&mut self, what: Move) {
        self.table.moved(what);
    }

    /// Has a shard give away all that it keeps, or take its part. Those that are empty at first have given away everything.
    pub fn set_draining(&mut self, shard: u16, drains: bool) {
        self.table.draining[usize::from(shard)] = drains;
    }

    /// Whether a range is being copied from or to a shard.
    pub fn is_busy(&self, shard: u16) -> bool {
        self.table.is_busy(shard)
    }

    /// What each shard keeps.
    pub fn held(&self) -> Vec<Held> {
        self.table.held()
    }

    /// All ranges, in the order of their keys, hashes or slots.
    pub fn ranges(&self) -> impl Iterator<Item = Range> + '_ {
        self.table.ranges()
    }

    /// Panics unless every key lives on exactly one shard; for tests.
    pub fn check(&self) {
        self.table.check();
    }
}
