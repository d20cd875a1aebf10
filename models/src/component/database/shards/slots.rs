//! Redis Cluster hash slots: a checksum of the key's name maps it to one of 16384 slots.
//!
//! Clients look up a slot's shard in a small table, and slots migrate one at a time. Each shard starts with a
//! contiguous block of slots. When a shard is added, `redis-cli --cluster rebalance` moves slots from every shard until
//! all have equally many. Adding a fifth shard moves 20% of the data, where modulo sharding would move 80%.
//!
//! Source: the Redis Cluster specification and redis-cli. Keys map to the same slots as on a real server, with key 17
//! named `key:17`.
//!
//! Not modelled: shard weights, and the 2% threshold below which redis-cli does not rebalance.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, Time};

use super::range_table::{Layout, Table};
use super::{Data, Divide, Due, Settings, Shards, check_shards};

/// Hash slot sharding, as in Redis Cluster.
///
/// Limitations: resharding ignores the 2% threshold below which redis-cli does not rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Slots {
    /// Number of shards, from 1 to 256, including the `empty` ones.
    pub shards: u16,
    /// Number of shards that start empty and receive slots on resharding. Default: 0.
    #[serde(default)]
    pub empty: u16,
}

/// The number of hash slots in a Redis Cluster.
const SLOTS: u64 = 16_384;

impl Settings for Slots {
    fn validate(&self) -> Result<(), SettingsError> {
        check_shards(self.shards, self.empty)
    }

    fn moves(&self) -> bool {
        true
    }

    fn shards(&self, _: u16) -> u16 {
        self.shards
    }

    fn build(&self, data: &Data) -> Shards {
        let full = u64::from(self.shards - self.empty);
        // Boundaries are rounded to the nearest slot, as in redis-cli.
        let segments = (0..full).map(|shard| ((2 * shard * SLOTS + full) / (2 * full), shard as u16)).collect();
        let table = Table::new(Layout::Spread(SLOTS), data.records, segments, self.shards, self.empty);
        let rebalance = Rebalance { draining: table.draining.clone(), goals: Vec::new() };
        Shards { divide: Box::new(rebalance), table }
    }
}

/// Returns the hash slot of a key. If the name contains a `{...}` hash tag, only the tag is hashed, so that related
/// keys can share a slot.
pub fn slot(name: &[u8]) -> u16 {
    let tag = name.iter().position(|byte| *byte == b'{').and_then(|open| {
        let behind = &name[open + 1..];
        let length = behind.iter().position(|byte| *byte == b'}')?;
        (length > 0).then_some(&behind[..length])
    });
    checksum(tag.unwrap_or(name)) % SLOTS as u16
}

/// CRC-16/XMODEM.
fn checksum(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |sum, byte| add(sum, *byte))
}

/// Updates the checksum `sum` with one more byte.
const fn add(sum: u16, byte: u8) -> u16 {
    let mut sum = sum ^ (byte as u16) << 8;
    let mut bit = 0;
    while bit < 8 {
        sum = (sum << 1) ^ if sum & 0x8000 == 0 { 0 } else { 0x1021 };
        bit += 1;
    }
    sum
}

/// A lookup table for the checksum of a name such as `key:17`. `PARTS[n][d]` is the contribution of the digit `d` when
/// `n` more digits follow it, and `d` = 10 stands for the prefix `key:`. The checksum is the XOR of the contributions,
/// so the CPU can look up all digits in parallel.
const PARTS: [[u16; 11]; 21] = {
    let mut parts = [[0; 11]; 21];
    parts[0][10] = add(add(add(add(0, b'k'), b'e'), b'y'), b':');
    let mut digit = 0;
    while digit < 10 {
        parts[0][digit] = add(0, b'0' + digit as u8);
        digit += 1;
    }
    let mut part = 11;
    while part < 21 * 11 {
        parts[part / 11][part % 11] = add(parts[part / 11 - 1][part % 11], 0);
        part += 1;
    }
    parts
};

#[derive(Clone, Debug)]
struct Rebalance {
    /// The shards' draining flags at the time `goals` was computed.
    draining: Vec<bool>,
    /// The target number of slots for each shard.
    goals: Vec<u64>,
}

impl Divide for Rebalance {
    fn position(&self, key: u64, _: u16) -> u64 {
        let mut sum = 0;
        let mut digits = 0;
        let mut rest = key;
        while rest > 0 || digits == 0 {
            sum ^= PARTS[digits][(rest % 10) as usize];
            (digits, rest) = (digits + 1, rest / 10);
        }
        u64::from(sum ^ PARTS[digits][10]) % SLOTS
    }

    fn due(&mut self, table: &mut Table, _: Time) -> Option<Due> {
        if !table.is_idle() {
            return None;
        }
        if self.draining != table.draining {
            self.draining.clone_from(&table.draining);
            self.goals = goals(&slots(table), &table.draining);
        }
        let slots = slots(table);
        let differs = |by: fn(&u64, &u64) -> bool| slots.iter().zip(&self.goals).position(|(has, goal)| by(has, goal));
        let from = differs(u64::gt)? as u16;
        let to = differs(u64::lt)? as u16;
        let first = table.ranges().find(|range| range.shard == from).expect("the source shard has a slot").start;
        table.cut(first + 1);
        Some(Due::Move(table.begin_move(first, to)))
    }
}

/// How many slots each shard has.
fn slots(table: &Table) -> Vec<u64> {
    let mut slots = vec![0; table.draining.len()];
    let ends = table.ranges().skip(1).map(|next| next.start).chain([SLOTS]);
    table.ranges().zip(ends).for_each(|(range, end)| slots[usize::from(range.shard)] += end - range.start);
    slots
}

/// Returns the target number of slots for each shard, following redis-cli. Each shard that is not draining gets an
/// equal share, rounded down. The remaining slots are dealt in turn to the shards that do not have to give up slots.
fn goals(slots: &[u64], draining: &[bool]) -> Vec<u64> {
    let active_shards = draining.iter().filter(|drains| !**drains).count() as u64;
    let Some(part) = SLOTS.checked_div(active_shards) else { return slots.to_vec() };
    let mut goals: Vec<u64> = draining.iter().map(|drains| if *drains { 0 } else { part }).collect();
    let receivers: Vec<usize> = (0..slots.len()).filter(|&shard| !draining[shard] && slots[shard] <= part).collect();
    (0..SLOTS - part * active_shards).for_each(|nth| goals[receivers[nth as usize % receivers.len()]] += 1);
    goals
}
