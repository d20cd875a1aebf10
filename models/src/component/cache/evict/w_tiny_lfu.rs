//! W-TinyLFU eviction: admits a new entry only if it is requested more often than the entry it would evict.
//!
//! New entries pass through a small [`Lru`](super::Lru) window. An entry that leaves the window is compared with the
//! next victim of the main area, a two-segment [`Slru`](super::Slru), and the more frequently requested one stays.
//! Frequencies of all keys are estimated with a count-min sketch, whose counters are halved periodically so that past
//! popularity decays.
//!
//! Source: Einziger, Friedman, Manes, "TinyLFU: A Highly Efficient Cache Admission Policy", ACM Transactions on Storage
//! 2017. The sketch's size and hash functions follow libCacheSim.
//!
//! Not modelled: Caffeine's adaptive window size.

use std::collections::BTreeMap;

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError};

use super::slru::Segments;
use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings, part};

/// W-TinyLFU: admits a new entry only if it is requested more often than the entry it would evict.
///
/// Limitations: the window has a fixed size, whereas Caffeine adapts it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct WTinyLfu {
    /// Size of the window that admits every new entry, as a percentage of the cache's capacity. Default: 1%.
    pub window: Ratio,
}

impl Default for WTinyLfu {
    fn default() -> WTinyLfu {
        WTinyLfu { window: Ratio::new(0.01) }
    }
}

const WINDOW: List = List::held(0);
/// The fractions of the main area for its probation and protected segments. Eviction starts with the probation segment.
const SEGMENTS: [f64; 2] = [0.2, 0.8];

impl Settings for WTinyLfu {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.window == Ratio::ZERO, "window", "must be greater than 0%");
        refuse!(self.window >= Ratio::ONE, "window", "must be less than 100%, to leave space for the main area");
        Ok(())
    }

    fn build(&self, capacity: u64, entries: u64) -> Box<dyn Evict> {
        let main = capacity - part(capacity, self.window);
        let room = SEGMENTS.map(|share| part(main, Ratio::new(share))).to_vec();
        let main_entries = entries - part(entries, self.window);
        Box::new(Tiny { main, segments: Segments { lowest: 1, room }, sketch: Sketch::new(main_entries) })
    }
}

#[derive(Clone)]
struct Tiny {
    main: u64,
    segments: Segments,
    sketch: Sketch,
}

impl Evict for Tiny {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        if entries.list(id) == WINDOW {
            return entries.put(id, WINDOW);
        }
        self.segments.found(entries, id);
        self.sketch.count(entries.key(id));
        self.sketch.age();
    }

    fn evict(&mut self, entries: &mut Entries, incoming: &IncomingEntry) {
        while let Some(new) = entries.back(WINDOW) {
            let key = entries.key(new);
            let size = entries.size(new);
            let has_room = self.segments.held(entries) + size <= self.main;
            let old = self.segments.last(entries).filter(|_| !has_room);
            let gets_in = old.is_none_or(|old| self.sketch.estimate(key) > self.sketch.estimate(entries.key(old)));
            if gets_in {
                old.into_iter().for_each(|old| entries.drop(old));
                entries.put(new, self.segments.entrance(entries, size));
            } else {
                entries.drop(new);
            }
            self.sketch.count(key);
            if !gets_in {
                return;
            }
        }
        self.segments.evict(entries, incoming);
    }

    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        self.sketch.count(incoming.key);
        entries.add(incoming, WINDOW)
    }
}

/// A count-min sketch of the request frequency of keys. It may overestimate, but never underestimates.
#[derive(Clone)]
struct Sketch {
    /// The number of counters.
    length: usize,
    /// All counters as a flat array. It is not allocated while few are in use, so that memory depends on the keys seen
    /// and not on the cache's capacity.
    dense: Vec<u16>,
    /// The counters in use, by index. They move to `dense` once there are many.
    sparse: BTreeMap<usize, u16>,
    /// The number of hits that remain until all counts are halved.
    until_old: u64,
    lasts: u64,
}

/// The sketch allocates `COUNTERS_PER_ENTRY` counters per cache entry, and hashes each key to `COUNTERS_PER_KEY` of
/// them. With a full cache, about one frequency estimate in 1,000 is then too high.
const COUNTERS_PER_ENTRY: f64 = 14.377_587_566_051;
const COUNTERS_PER_KEY: u32 = 10;
/// The number of hits per cache entry after which all counts are halved.
const HITS_PER_ENTRY: u64 = 32;
/// The sketch switches from a sparse map to a flat array when one counter in this many is in use.
const SPARSE_RATIO: usize = 64;
const SEEDS: [u64; 2] = [0x1234_5678, 0x1234_4321];

impl Sketch {
    fn new(entries: u64) -> Sketch {
        let length = ((entries as f64 * COUNTERS_PER_ENTRY).ceil() as usize).max(2 * COUNTERS_PER_KEY as usize);
        let lasts = HITS_PER_ENTRY.saturating_mul(entries.max(1));
        Sketch { length, dense: Vec::new(), sparse: BTreeMap::new(), until_old: lasts, lasts }
    }

    fn places(&self, key: u64) -> impl Iterator<Item = usize> + use<> {
        let [first, step] = SEEDS.map(|seed| xxh64(key, seed) as u32);
        let length = self.length;
        (0..COUNTERS_PER_KEY).map(move |at| first.wrapping_add(at.wrapping_mul(step)) as usize % length)
    }

    fn estimate(&self, key: u64) -> u16 {
        let counter = |place| self.dense.get(place).or_else(|| self.sparse.get(&place)).copied().unwrap_or(0);
        self.places(key).map(counter).min().expect("each key has counters")
    }

    fn count(&mut self, key: u64) {
        for place in self.places(key) {
            let counter = self.dense.get_mut(place).unwrap_or_else(|| self.sparse.entry(place).or_default());
            *counter = counter.saturating_add(1);
        }
        if self.sparse.len() > self.length / SPARSE_RATIO {
            self.dense = vec![0; self.length];
            std::mem::take(&mut self.sparse).into_iter().for_each(|(place, count)| self.dense[place] = count);
        }
    }

    fn age(&mut self) {
        self.until_old -= 1;
        if self.until_old == 0 {
            self.until_old = self.lasts;
            self.dense.iter_mut().chain(self.sparse.values_mut()).for_each(|counter| *counter /= 2);
        }
    }
}

/// XXH64 of the eight bytes of a number.
fn xxh64(number: u64, seed: u64) -> u64 {
    const PRIMES: [u64; 5] = [
        0x9E37_79B1_85EB_CA87,
        0xC2B2_AE3D_27D4_EB4F,
        0x1656_67B1_9E37_79F9,
        0x85EB_CA77_C2B2_AE63,
        0x27D4_EB2F_1656_67C5,
    ];
    let mixed = number.wrapping_mul(PRIMES[1]).rotate_left(31).wrapping_mul(PRIMES[0]);
    let mut hash = seed.wrapping_add(PRIMES[4]).wrapping_add(8) ^ mixed;
    hash = hash.rotate_left(27).wrapping_mul(PRIMES[0]).wrapping_add(PRIMES[3]);
    hash = (hash ^ hash >> 33).wrapping_mul(PRIMES[1]);
    hash = (hash ^ hash >> 29).wrapping_mul(PRIMES[2]);
    hash ^ hash >> 32
}
