//! Keeps the requests in bounded memory.
//!
//! Above [`CAPACITY`], requests are sampled by a hash of their ID or line, so that duplicates are kept or dropped
//! together. The number of requests in each second stays exact, and weights the sample.

use std::collections::BTreeMap;

use serde_json::Value;

use super::route_collapsing;

/// The maximum number of requests that are kept. Tests use fewer, to reach the limit quickly.
pub(super) const CAPACITY: usize = if cfg!(test) { 20_000 } else { 300_000 };
/// The maximum number of time buckets in which requests are counted. Beyond that, the bucket width is doubled.
const MAX_TICKS: usize = 200_000;
/// When this many distinct routes have been read, they are collapsed into wildcards to bound memory.
const MAX_ROUTES: usize = 20_000;

/// The recognised HTTP methods. The empty string stands for any other method.
pub(super) const METHODS: [&str; 10] =
    ["", "GET", "POST", "PUT", "DELETE", "PATCH", "HEAD", "OPTIONS", "CONNECT", "TRACE"];

/// The compact stored form of a logged request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Entry {
    /// The time in the line, in seconds since 1970.
    pub(super) time: f64,
    /// A hash of the request ID if `has_id`, or else the same as `content`.
    pub(super) key: u64,
    /// A hash of the line's text, combined with the number of identical lines just before it.
    pub(super) content: u64,
    /// The delay from the request's arrival to its logged timestamp (`time`), in microseconds.
    pub(super) lead: u32,
    /// The latency in microseconds, if `origin` is not 0.
    pub(super) latency: u32,
    pub(super) line: u32,
    pub(super) stream: u32,
    pub(super) route: u16,
    pub(super) backend: u16,
    pub(super) status: u16,
    pub(super) method: u8,
    /// Which field the latency came from, as a 1-based index into `Stream::origins`. 0 if there is no latency.
    pub(super) origin: u8,
    pub(super) has_id: bool,
    /// Whether this entry is exempt from sampling, because its date may be an outlier.
    pub(super) is_pinned: bool,
}

impl Entry {
    pub(super) fn is_failure(&self) -> bool {
        super::record::is_failure(self.status)
    }
}

/// A string interner, which gives each distinct string an index from 0.
#[derive(Debug, Default)]
pub(super) struct Table(BTreeMap<Box<str>, u16>);

impl Table {
    /// Interns `text` and returns its index. `None` if it is new and the table already has `limit` strings.
    pub(super) fn number(&mut self, text: &str, limit: u16) -> Option<u16> {
        if let Some(number) = self.0.get(text) {
            return Some(*number);
        }
        let number = u16::try_from(self.0.len()).ok().filter(|number| *number < limit)?;
        self.0.insert(text.into(), number);
        Some(number)
    }

    /// Returns the interned strings, ordered by index.
    pub(super) fn texts(&self) -> Vec<&str> {
        let mut texts = vec![""; self.0.len()];
        for (text, number) in &self.0 {
            texts[usize::from(*number)] = text;
        }
        texts
    }
}

/// The requests of all files.
#[derive(Debug, Default)]
pub(super) struct Store {
    /// The sampled requests, in the order of the lines of each stream.
    pub(super) entries: Vec<Entry>,
    pub(super) routes: Table,
    pub(super) backends: Table,
    /// The sampling level: one request in 2^`level` is kept.
    pub(super) level: u32,
    /// The number of requests in each time bucket. A bucket is 2^`tick_level` seconds long.
    ticks: BTreeMap<i64, u32>,
    tick_level: u32,
    /// Whether routes were collapsed while reading.
    pub(super) has_collapsed: bool,
}

impl Store {
    pub(super) fn keeps(&self, entry: &Entry) -> bool {
        entry.key.leading_zeros() >= self.level || entry.is_pinned
    }

    /// Counts a request, and keeps it if it is in the sample.
    pub(super) fn add(&mut self, entry: Entry) {
        let count = self.ticks.entry(entry.time as i64 >> self.tick_level).or_default();
        *count = count.saturating_add(1);
        while self.ticks.len() > MAX_TICKS {
            self.tick_level += 1;
            for (tick, count) in std::mem::take(&mut self.ticks) {
                let sum = self.ticks.entry(tick >> 1).or_default();
                *sum = sum.saturating_add(count);
            }
        }
        if self.keeps(&entry) && self.entries.len() < CAPACITY {
            self.entries.push(entry);
        }
        if self.entries.len() == CAPACITY && self.level < 64 {
            self.level += 1;
            let mut entries = std::mem::take(&mut self.entries);
            entries.retain(|entry| self.keeps(entry));
            self.entries = entries;
        }
    }

    /// Collapses the routes if there are too many. This renumbers them, so no entry outside the store may hold a route
    /// index.
    pub(super) fn limit_routes(&mut self) {
        if self.routes.0.len() >= MAX_ROUTES {
            let collapsed = route_collapsing::collapse(&self.routes.texts(), &self.entries, MAX_ROUTES / 4);
            for entry in &mut self.entries {
                entry.route = collapsed.numbers[usize::from(entry.route)];
            }
            (self.routes, self.has_collapsed) = (collapsed.table, true);
        }
    }

    /// Returns the weight of each sampled entry: the number of logged requests that it represents.
    pub(super) fn weights(&self) -> Vec<f32> {
        if self.level == 0 {
            return vec![1.0; self.entries.len()];
        }
        // For each time bucket: its index, its true number of requests and its number of sampled entries.
        let mut ticks: Vec<(i64, f32, f32)> =
            self.ticks.iter().map(|(tick, count)| (*tick, *count as f32, 0.0)).collect();
        let index = |ticks: &[(i64, f32, f32)], entry: &Entry| {
            ticks.partition_point(|tick| tick.0 < entry.time as i64 >> self.tick_level)
        };
        for entry in &self.entries {
            let at = index(&ticks, entry);
            ticks[at].2 += 1.0;
        }
        // Carry the request count of a time bucket without sampled entries over to the next bucket that has some.
        let mut carried = 0.0;
        for tick in &mut ticks {
            tick.1 += carried;
            carried = if tick.2 == 0.0 { tick.1 } else { 0.0 };
        }
        self.entries.iter().map(|entry| ticks[index(&ticks, entry)]).map(|tick| tick.1 / tick.2).collect()
    }
}

/// Counts how often each hash has been seen recently, in a table of fixed size.
#[derive(Debug, Default)]
pub(super) struct Recent(Vec<(u64, u64)>);

impl Recent {
    /// Records a hash and returns how often it was recorded before. A colliding hash resets the count.
    pub(super) fn add(&mut self, hash: u64) -> u64 {
        self.0.resize(1 << 14, (0, 0));
        let slot = &mut self.0[hash as usize % (1 << 14)];
        *slot = (hash, if slot.0 == hash { slot.1 + 1 } else { 0 });
        slot.1
    }
}

/// Combines two numbers into a hash whose bits are all equally random.
pub(super) fn mix(a: u64, b: u64) -> u64 {
    let product = u128::from(a ^ 0x9e37_79b9_7f4a_7c15) * u128::from(b ^ 0xbf58_476d_1ce4_e5b9);
    let folded = (product as u64 ^ (product >> 64) as u64).wrapping_mul(0x94d0_49bb_1331_11eb);
    folded ^ (folded >> 31)
}

pub(super) fn hash_text(text: &str) -> u64 {
    let (words, rest) = text.as_bytes().as_chunks::<8>();
    let hash = words.iter().fold(text.len() as u64, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    mix(hash, rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)))
}

/// Hashes a JSON value. The order of an object's keys does not affect the result.
pub(super) fn hash_value(value: &Value) -> u64 {
    match value {
        Value::String(text) => hash_text(text),
        Value::Number(number) => number.as_u64().or(number.as_f64().map(f64::to_bits)).unwrap_or(0),
        Value::Array(items) => items.iter().fold(0, |hash, item| mix(hash, hash_value(item))),
        Value::Object(members) => {
            members.iter().fold(0, |hash: u64, (key, item)| hash.wrapping_add(mix(hash_text(key), hash_value(item))))
        }
        Value::Bool(_) | Value::Null => 0,
    }
}
