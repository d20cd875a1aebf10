//! Range sharding: adjacent keys stay on the same shard, so that they can be scanned together.
//!
//! A range that grows too large splits in half, and a balancer moves ranges from fuller to emptier shards.
//! Monotonically increasing keys, such as order numbers, create a hot spot: all inserts go to the last range, however
//! many shards there are. Hashing the keys avoids this at the cost of locality.
//!
//! Sources: HBase's split policies, CockroachDB's load-based splitting (`load_splitting`) and MongoDB's balancer (`balance`).
//!
//! Not modelled: HBase's jitter on split sizes, chunks that are too large to move, and shard zones.

pub mod balance;
mod load_splitting;

use std::collections::BTreeMap;

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, Rate, RequestRng, SettingsError, Time};

use self::balance::{Load, migration};
use self::load_splitting::Decider;
use super::range_table::{Held, Layout, Range, Table};
use super::{Data, Divide, Due, Settings, Shards, check_shards, hash};

/// Range sharding: divides keys into contiguous ranges that split and move between shards.
///
/// Limitations: small ranges are never merged, and splitting by size stops at 4,096 ranges. HBase's jitter on split
/// sizes, chunks that are too large to move and shard zones are not modelled. Splitting by load ignores multi-key
/// scans, and CockroachDB's one-minute wait between split suggestions.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ranges {
    /// Number of shards, from 1 to 256, including the `empty` ones.
    pub shards: u16,
    /// Number of shards that start empty and receive data on resharding. Default: 0.
    #[serde(default)]
    pub empty: u16,
    /// Whether ranges cover key hashes instead of keys, which spreads new keys over all shards. Default: false.
    #[serde(default)]
    pub hashed: bool,
    /// Size above which a range splits. Default: 512MiB, as in CockroachDB. Upstream: CockroachDB `range_max_bytes`.
    #[serde(default = "half_a_gibibyte")]
    pub max_size: Bytes,
    /// Size-based split policy. Default: `ConstantSize` (split at `max_size`).
    /// Upstream: HBase `hbase.regionserver.region.split.policy`.
    #[serde(default)]
    pub split: Split,
    /// Request rate above which a range splits regardless of its size, if a split would divide the load. CockroachDB
    /// uses 2500/s. Default: no load-based splitting. Upstream: CockroachDB `kv.range_split.load_qps_threshold`.
    #[serde(default)]
    pub load_qps_threshold: Option<Rate>,
    /// Balancer policy: when ranges move to another shard. Default: `ByCount`.
    #[serde(default)]
    pub balance: Balance,
}

fn half_a_gibibyte() -> Bytes {
    Bytes::new(512 << 20)
}

/// Split policy: the size at which a range splits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Split {
    /// Splits at `max_size`.
    #[default]
    ConstantSize,
    /// Splits at a size that grows with the number of ranges on the shard: 2 x `flush_size` x that number cubed, up to
    /// `max_size`, as in HBase before 2.0.
    IncreasingToUpperBound {
        /// Amount of data that HBase buffers in memory before it writes a file. Default: 128MiB.
        /// Upstream: HBase `hbase.hregion.memstore.flush.size`.
        #[serde(default = "flush_size")]
        flush_size: Bytes,
    },
    /// Splits at 2 x `flush_size` if the shard has only one range, otherwise at `max_size`, as in HBase since 2.0.
    Stepping {
        /// Amount of data that HBase buffers in memory before it writes a file. Default: 128MiB.
        /// Upstream: HBase `hbase.hregion.memstore.flush.size`.
        #[serde(default = "flush_size")]
        flush_size: Bytes,
    },
    /// Never splits by size, as in MongoDB since 6.0.3, where the balancer splits off the part that it moves.
    Never,
}

impl Split {
    /// Returns the size above which a range splits on a shard with this many ranges, or `None` if it never does.
    pub fn threshold(self, max_size: Bytes, ranges: u64) -> Option<Bytes> {
        let initial = |flush_size: Bytes| flush_size.count().saturating_mul(2);
        Some(match self {
            Split::Never => return None,
            // Like HBase, use the cubic threshold only while the shard has 1 to 100 ranges (regions in HBase).
            Split::IncreasingToUpperBound { flush_size } if (1..=100).contains(&ranges) => {
                Bytes::new(initial(flush_size).saturating_mul(ranges.pow(3)).min(max_size.count()))
            }
            Split::Stepping { flush_size } if ranges == 1 => Bytes::new(initial(flush_size)),
            Split::ConstantSize | Split::IncreasingToUpperBound { .. } | Split::Stepping { .. } => max_size,
        })
    }
}

/// Balancer policy: when ranges move between shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Balance {
    /// Moves ranges from shards with more ranges than the mean to shards with fewer, as in MongoDB before 6.0.3.
    #[default]
    ByCount,
    /// Moves data while the fullest shard exceeds the emptiest by at least 3 x `range_size`, as in MongoDB since 6.0.3.
    BySize {
        /// Amount of data moved per migration. Default: 128MiB. Upstream: MongoDB `chunksize`.
        #[serde(default = "flush_size")]
        range_size: Bytes,
    },
    /// Disables the balancer.
    Off,
}

fn flush_size() -> Bytes {
    Bytes::new(128 << 20)
}

impl Settings for Ranges {
    fn validate(&self) -> Result<(), SettingsError> {
        check_shards(self.shards, self.empty)?;
        refuse!(self.max_size.count() == 0, "max_size", "must be at least 1B");
        if let Split::IncreasingToUpperBound { flush_size } | Split::Stepping { flush_size } = self.split {
            refuse!(flush_size.count() == 0, "split", "`flush_size` must be at least 1B");
        }
        if let Balance::BySize { range_size } = self.balance {
            refuse!(range_size.count() == 0, "balance", "`range_size` must be at least 1B");
        }
        refuse!(
            self.load_qps_threshold.is_some_and(|rate| rate.as_per_second() == 0.0),
            "load_qps_threshold",
            "must be greater than 0/s; omit it to disable load-based splitting"
        );
        Ok(())
    }

    fn moves(&self) -> bool {
        true
    }

    fn shards(&self, _: u16) -> u16 {
        self.shards
    }

    fn build(&self, data: &Data) -> Shards {
        let length = if self.hashed { 1 << 64 } else { u128::from(data.records.max(1)) };
        // With fewer records than shards, only the first shards get a range.
        let full = length.min((self.shards - self.empty).into()) as u16;
        let start = |shard: u16| (u128::from(shard) * length).div_ceil(full.into()) as u64;
        let (rules, mut table) = self.begin(data, (0..full).map(|shard| (start(shard), shard)).collect());
        // Split oversized ranges until none is left, so that the initial data is divided as if it had grown over time.
        loop {
            let large = rules.large(&table);
            if large.is_empty() {
                break;
            }
            large.iter().for_each(|range| table.cut_after(range.start, range.records / 2));
        }
        Shards { divide: Box::new(rules), table }
    }
}

impl Ranges {
    /// Builds the shard map from explicit initial ranges, each given by its start position and shard. No range may be
    /// empty.
    pub fn with(&self, data: &Data, ranges: Vec<(u64, u16)>) -> Shards {
        let (rules, table) = self.begin(data, ranges);
        Shards { divide: Box::new(rules), table }
    }

    fn begin(&self, data: &Data, ranges: Vec<(u64, u16)>) -> (Rules, Table) {
        let line = if self.hashed { Layout::Hashed } else { Layout::Sequential };
        let record_size = data.record_size.count().max(1);
        let rules = Rules { settings: *self, record_size, rng: data.draws, deciders: BTreeMap::new() };
        (rules, Table::new(line, data.records, ranges, self.shards, self.empty))
    }
}

/// The number of ranges at which size-based splitting stops.
const RANGES_MAX: u64 = 4_096;

#[derive(Clone)]
struct Rules {
    settings: Ranges,
    record_size: u64,
    rng: RequestRng,
    /// The load tracker of each range, by start position. Only used with load-based splitting.
    deciders: BTreeMap<u64, Decider>,
}

impl Rules {
    /// Returns the maximum number of records in a range, on a shard with this many ranges.
    fn records_max(&self, ranges: u64) -> u64 {
        let Some(size) = self.settings.split.threshold(self.settings.max_size, ranges) else { return u64::MAX };
        // Allow at least one record, because a range of one record cannot be split.
        (size.count() / self.record_size).max(1)
    }

    /// The key ranges that exceed the size threshold for a split.
    fn large(&self, table: &Table) -> Vec<Range> {
        let held = table.held();
        if held.iter().map(|held| held.ranges).sum::<u64>() >= RANGES_MAX {
            return Vec::new();
        }
        let is_large = |range: &Range| range.records > self.records_max(held[usize::from(range.shard)].ranges);
        table.ranges().filter(is_large).collect()
    }

    /// Splits one range that exceeds the size or load threshold.
    fn split(&mut self, table: &mut Table, now: Time) -> Option<Due> {
        let large = self.large(table).into_iter().filter(|range| !table.is_moving(range.start));
        let largest = large.max_by_key(|range| range.records);
        let (start, shard) = if let Some(Range { start, shard, records }) = largest {
            table.cut_after(start, records / 2);
            (start, shard)
        } else {
            let mut deciders = self.deciders.iter_mut().filter(|(start, _)| !table.is_moving(**start));
            let (start, position) = deciders.find_map(|(start, decider)| Some((*start, decider.split_at(now)?)))?;
            table.cut(position);
            (start, table.shard(start))
        };
        self.deciders.remove(&start);
        Some(Due::Split { shard })
    }

    /// Starts moving a range to the emptiest shard, if the balancer finds a migration.
    fn migrate(&mut self, table: &mut Table) -> Option<Due> {
        let held = table.held();
        let (amount, chunk, least): (fn(&Held) -> u64, _, _) = match self.settings.balance {
            Balance::Off => return None,
            Balance::ByCount => (|held| held.ranges, u64::MAX, 1),
            Balance::BySize { range_size } => {
                // Set a minimum number of records per migration. Each migration splits off a new range, so this bounds
                // the number of ranges.
                let least: u64 = held.iter().map(|held| held.records).sum::<u64>() / RANGES_MAX;
                let chunk = (range_size.count() / self.record_size).max(least).max(1);
                let three = range_size.count().saturating_mul(3).div_ceil(self.record_size).max(3 * least);
                (|held| held.records, chunk, three)
            }
        };
        let load = |(held, shard): (&Held, u16)| Load {
            amount: amount(held),
            is_empty: held.ranges == 0,
            drains: table.draining[usize::from(shard)],
            is_busy: table.is_busy(shard),
        };
        let loads: Vec<Load> = held.iter().zip(0..).map(load).collect();
        let (from, to) = migration(&loads, least)?;
        let first = table.ranges().find(|range| range.shard == from).expect("the source shard has a range");
        if first.records > chunk {
            table.cut_after(first.start, chunk);
            self.deciders.remove(&first.start);
        }
        Some(Due::Move(table.begin_move(first.start, to)))
    }
}

impl Divide for Rules {
    fn position(&self, key: u64, _: u16) -> u64 {
        // Without hashing, subtract 1, because keys start at 1 and positions in the key space start at 0.
        if self.settings.hashed { hash(key) } else { key.saturating_sub(1) }
    }

    fn record_access(&mut self, table: &Table, now: Time, key: u64) {
        if let Some(threshold) = self.settings.load_qps_threshold {
            let position = self.position(key, 0);
            let start = table.start(position);
            let decider = self.deciders.entry(start).or_insert_with(|| Decider::new(now, threshold));
            decider.record(now, position, &mut self.rng);
        }
    }

    fn due(&mut self, table: &mut Table, now: Time) -> Option<Due> {
        self.split(table, now).or_else(|| self.migrate(table))
    }
}
