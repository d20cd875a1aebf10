//! Sharding strategies, which map keys to shards.
//!
//! Each strategy maps a key to a position in a key space: a Redis slot, a region or the key itself. Ranges of that
//! space are assigned to shards, and each shard has its own replicas. A range can be split or moved. It stays on its
//! old shard until the copy completes, so every key is on exactly one shard at all times.
//!
//! `range_table` holds the key space. Each strategy has its own file, with a state machine that maps keys to positions
//! and decides which ranges move. The state machine observes accesses and the growth of the data, and returns the
//! splits and moves that are [due](Shards::due).
//!
//! Not modelled: merging of small ranges, and shard weights.

mod by_region;
mod modulo;
mod range_table;
pub mod ranges;
pub mod slots;
#[cfg(test)]
mod tests;
mod unsharded;

pub use by_region::ByRegion;
use dyn_clone::DynClone;
use gameday_algorithms::support::validation::refuse;
pub use modulo::Modulo;
use range_table::Table;
pub use range_table::{Held, Move, Range};
pub use ranges::Ranges;
use sim_core::rng::hash_words;
use sim_core::{Bytes, RequestRng, SettingsError, Time, strategies};
pub use slots::Slots;
pub use unsharded::Whole;

strategies! {
    /// Sharding strategy: how the keys of a database are divided among shards.
    ///
    /// Limitations: shards have no weights.
    pub enum Sharding: Settings {
        /// No sharding: every replica has every key.
        Whole(Whole),
        /// The key, or its hash, modulo the number of shards. Adding a shard moves most keys.
        Modulo(Modulo),
        /// 16384 hash slots, as in Redis Cluster. A new shard takes some slots from each existing shard.
        Slots(Slots),
        /// Contiguous key ranges that split and move, as in MongoDB, HBase and CockroachDB.
        Ranges(Ranges),
        /// Geo-partitioning: each client's data stays in its home region.
        ByRegion(ByRegion),
    }
}

impl Default for Sharding {
    fn default() -> Sharding {
        Sharding::Whole(Whole {})
    }
}

/// The settings of a sharding strategy.
pub trait Settings {
    /// Checks the settings. The error text has the form `field: message`.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Whether the strategy rebalances data between shards automatically. If so, [`Shards::due`] is polled
    /// periodically.
    fn moves(&self) -> bool {
        false
    }

    /// Returns the number of shards, including initially empty ones, when the data is kept in `regions` regions.
    fn shards(&self, regions: u16) -> u16;

    /// Builds the initial shard map from validated settings.
    fn build(&self, data: &Data) -> Shards;
}

/// The data set that a sharding strategy divides.
#[derive(Clone, Copy, Debug)]
pub struct Data {
    /// The initial number of records, with keys from 1 to this number.
    pub records: u64,
    /// The size of one record.
    pub record_size: Bytes,
    /// The number of regions that hold data.
    pub regions: u16,
    /// The random stream for strategies that sample requests.
    pub draws: RequestRng,
}

/// The maximum number of shards. A larger value is assumed to be a typo.
const SHARDS_MAX: u16 = 256;

/// A salt that makes the shard hash independent of other hashes of a key.
const SHARDS: u64 = 0x0073_6861_7264;

/// Hashes a key, so that adjacent keys get unrelated positions.
fn hash(key: u64) -> u64 {
    hash_words(&[key, SHARDS])
}

/// Validates the shard counts. At least one shard must start with data.
fn check_shards(shards: u16, empty: u16) -> Result<(), SettingsError> {
    refuse!(shards == 0, "shards", "must be at least 1");
    refuse!(shards > SHARDS_MAX, "shards", "must be at most {SHARDS_MAX}, got {shards}");
    refuse!(empty >= shards, "empty", "must be less than `shards` ({shards}), so that a shard holds the data");
    Ok(())
}

/// The running state of a sharding strategy: positions keys in the key space, and splits and moves ranges.
trait Divide: DynClone {
    /// Returns the position of a key in the key space. `region` is the index of the client's home region.
    fn position(&self, key: u64, region: u16) -> u64;

    /// Called for every read and write, so that the strategy can measure load.
    fn record_access(&mut self, _table: &Table, _now: Time, _key: u64) {}

    /// Returns the next split or move, if one is due. The implementation must first apply that split to `table`, or
    /// begin that move in `table`.
    fn due(&mut self, _table: &mut Table, _now: Time) -> Option<Due> {
        None
    }
}

dyn_clone::clone_trait_object!(Divide);

/// A change to the ranges of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// A range was split in two. No data needs to be copied.
    Split {
        /// The index of the shard that holds the range.
        shard: u16,
    },
    /// Records must be copied to another shard. Call [`Shards::moved`] when the copy completes.
    Move(Move),
}

/// The shard map: the current shard of every key.
#[derive(Clone)]
pub struct Shards {
    divide: Box<dyn Divide>,
    table: Table,
}

impl Shards {
    /// Returns the shard that holds a key. `region` is the index, from 0, of the client's home region.
    #[inline]
    pub fn of(&self, key: u64, region: u16) -> u16 {
        self.table.shard(self.divide.position(key, region))
    }

    /// Records a read or write of a key, for load-based splitting.
    #[inline]
    pub fn asked(&mut self, now: Time, key: u64) {
        self.divide.record_access(&self.table, now, key);
    }

    /// Records a write, and returns whether the key is new. A key is new if it is higher than all existing keys. The
    /// keys below it are then counted as existing too, as their writes may still be in flight.
    #[inline]
    pub fn wrote(&mut self, key: u64) -> bool {
        self.table.grow(key)
    }

    /// Returns the next split or move, if one is due. Call this after a move completes, after [`Shards::set_draining`],
    /// and every few seconds (MongoDB's balancer runs every 10 s). Each time, repeat the call until it returns `None`.
    pub fn due(&mut self, now: Time) -> Option<Due> {
        self.divide.due(&mut self.table, now)
    }

    /// Completes a move: its records now belong to the destination shard.
    pub fn moved(&mut self, what: Move) {
        self.table.moved(what);
    }

    /// Sets whether a shard is draining. A draining shard gives up all its data, and the other shards share the data
    /// evenly. Shards that are initially empty start as draining.
    pub fn set_draining(&mut self, shard: u16, drains: bool) {
        self.table.draining[usize::from(shard)] = drains;
    }

    /// Whether a range is being copied from or to a shard.
    pub fn is_busy(&self, shard: u16) -> bool {
        self.table.is_busy(shard)
    }

    /// Returns the number of records and ranges on each shard.
    pub fn held(&self) -> Vec<Held> {
        self.table.held()
    }

    /// Iterates over all ranges, ordered by key, hash or slot.
    pub fn ranges(&self) -> impl Iterator<Item = Range> + '_ {
        self.table.ranges()
    }

    /// Panics unless every key is on exactly one shard. For tests.
    pub fn check(&self) {
        self.table.check();
    }
}
