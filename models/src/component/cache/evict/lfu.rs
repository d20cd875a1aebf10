//! Least frequently used (LFU) eviction: evicts the entry with the fewest hits since it was inserted.
//!
//! It works well while the same keys stay popular. When popularity shifts, formerly popular entries stay cached for a
//! long time. An entry's hit count is discarded when the entry is removed. In a tie, the entry that reached that count
//! first is evicted.
//!
//! All entries are in one list, sorted by count with the lowest at the front, so the front entry is always the next
//! victim. A hit increments an entry's count and moves the entry behind all others with that count.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// Least frequently used (LFU): evicts the entry with the fewest hits since it was inserted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Lfu {}

impl Settings for Lfu {
    fn build(&self, _: u64, _: u64) -> Box<dyn Evict> {
        Box::new(ByCount { counts: Vec::new(), last: BTreeMap::new() })
    }
}

#[derive(Clone)]
struct ByCount {
    /// The access count of each entry, indexed by slot.
    counts: Vec<u32>,
    /// For each access count, the last entry in the list that has that count.
    last: BTreeMap<u32, EntryId>,
}

impl ByCount {
    /// Updates `last` before an entry is removed or its count changes.
    fn leave_count(&mut self, entries: &Entries, id: EntryId) {
        let count = self.counts[id.index()];
        if self.last[&count] == id {
            match entries.ahead(id).filter(|ahead| self.counts[ahead.index()] == count) {
                Some(ahead) => self.last.insert(count, ahead),
                None => self.last.remove(&count),
            };
        }
    }

    fn count(&mut self, id: EntryId, count: u32) {
        if self.counts.len() <= id.index() {
            self.counts.resize(id.index() + 1, 0);
        }
        self.counts[id.index()] = count;
        self.last.insert(count, id);
    }
}

impl Evict for ByCount {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        let count = self.counts[id.index()];
        let more = count.saturating_add(1);
        let last = *self.last.get(&more).unwrap_or(&self.last[&count]);
        self.leave_count(entries, id);
        if last != id {
            entries.put_behind(id, last);
        }
        self.count(id, more);
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        if let Some(id) = entries.front(List::ONLY) {
            self.leave_count(entries, id);
            entries.drop(id);
        }
    }

    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        let id = entries.add(incoming, List::ONLY);
        if let Some(last) = self.last.get(&1) {
            entries.put_behind(id, *last);
        }
        self.count(id, 1);
        id
    }

    fn leaves(&mut self, entries: &Entries, id: EntryId) {
        self.leave_count(entries, id);
    }
}
