//! Modulo sharding: a key's shard is the key, or its hash, modulo the number of shards.
//!
//! It needs no lookup table and spreads keys evenly, but resharding is expensive. Going from 4 to 5 shards moves 80% of
//! the keys, where 20% would suffice.
//!
//! During resharding, keys are grouped by their remainder modulo the least common multiple of the two shard counts. All
//! keys in a group have the same source and destination, and move together.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, Time};

use super::range_table::{Layout, Table};
use super::{Data, Divide, Due, Settings, Shards, check_shards, hash};

/// Modulo sharding: a key's shard is the key, or its hash, modulo the number of shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Modulo {
    /// Number of shards, from 1 to 256, including the `empty` ones.
    pub shards: u16,
    /// Number of shards that start empty and receive data on resharding. Default: 0.
    #[serde(default)]
    pub empty: u16,
    /// Whether keys are hashed first. Otherwise consecutive keys go to consecutive shards. Default: true.
    #[serde(default = "yes")]
    pub hashed: bool,
}

fn yes() -> bool {
    true
}

impl Settings for Modulo {
    fn validate(&self) -> Result<(), SettingsError> {
        check_shards(self.shards, self.empty)
    }

    fn shards(&self, _: u16) -> u16 {
        self.shards
    }

    fn build(&self, data: &Data) -> Shards {
        let full = self.shards - self.empty;
        let pieces = (0..full).map(|shard| (shard.into(), shard)).collect();
        let table = Table::new(Layout::Spread(full.into()), data.records, pieces, self.shards, self.empty);
        let remainders =
            Remainders { hashed: self.hashed, modulus: full.into(), shards: (0..full).collect(), next: full.into() };
        Shards { divide: Box::new(remainders), table }
    }
}

#[derive(Clone, Debug)]
struct Remainders {
    hashed: bool,
    /// The divisor that groups keys. All keys with the same remainder are on the same shard.
    modulus: u64,
    /// The target shards. A remainder belongs to `shards[remainder % shards.len()]`.
    shards: Vec<u16>,
    /// The next remainder to check. All lower ones are on their target shard or moving there.
    next: u64,
}

impl Remainders {
    fn home(&self, remainder: u64) -> u16 {
        self.shards[(remainder % self.shards.len() as u64) as usize]
    }
}

impl Divide for Remainders {
    fn position(&self, key: u64, _: u16) -> u64 {
        (if self.hashed { hash(key) } else { key }) % self.modulus
    }

    fn due(&mut self, table: &mut Table, _: Time) -> Option<Due> {
        if !table.is_idle() {
            return None;
        }
        if self.next == self.modulus && !table.active_shards().eq(self.shards.iter().copied()) {
            let before = self.shards.len() as u64;
            let after = table.active_shards().count() as u64;
            if after == 0 {
                return None;
            }
            (self.modulus, self.next) = (least_common_multiple(before, after), 0);
            let pieces = (0..self.modulus).map(|remainder| (remainder, self.home(remainder))).collect();
            table.set_segments(Layout::Spread(self.modulus), pieces);
            self.shards = table.active_shards().collect();
        }
        while self.next < self.modulus {
            let remainder = self.next;
            let home = self.home(self.next);
            self.next += 1;
            if table.shard(remainder) != home {
                table.cut(remainder);
                table.cut(remainder + 1);
                return Some(Due::Move(table.begin_move(remainder, home)));
            }
        }
        None
    }
}

fn least_common_multiple(a: u64, b: u64) -> u64 {
    let mut divisor = a;
    let mut rest = b;
    while rest > 0 {
        (divisor, rest) = (rest, divisor % rest);
    }
    a / divisor * b
}
