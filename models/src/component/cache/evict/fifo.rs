//! First in, first out (FIFO) eviction: evicts the oldest entry, regardless of its hits.
//!
//! It is the cheapest policy, because a hit moves nothing, but popular entries are evicted and fetched repeatedly.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, Evict, IncomingEntry, List, Settings};

/// First in, first out (FIFO): evicts the oldest entry.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Fifo {}

impl Settings for Fifo {
    fn build(&self, _: u64, _: u64) -> Box<dyn Evict> {
        Box::new(ByArrival)
    }
}

#[derive(Clone)]
struct ByArrival;

impl Evict for ByArrival {
    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        entries.drop_back(List::ONLY);
    }
}
