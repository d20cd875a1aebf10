//! Least recently used (LRU) eviction: evicts the entry that has gone unused for longest.
//!
//! It relies on recently used keys being used again. One scan over many keys flushes the cache; [`TwoQ`](super::TwoQ)
//! and other newer policies are designed to resist scans.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// Least recently used (LRU): evicts the entry that has gone unused for longest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Lru {}

impl Settings for Lru {
    fn build(&self, _: u64, _: u64) -> Box<dyn Evict> {
        Box::new(ByUse)
    }
}

#[derive(Clone)]
struct ByUse;

impl Evict for ByUse {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        entries.put(id, List::ONLY);
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        entries.drop_back(List::ONLY);
    }
}
