//! Segmented LRU (SLRU) eviction: a stack of [`Lru`](super::Lru) segments that share the capacity.
//!
//! A new entry starts in the lowest segment with free space, and each hit promotes it by one segment. An entry
//! displaced from a segment moves down, and eviction starts at the bottom. One-off keys therefore never displace
//! popular ones.
//!
//! Source: Karedla, Love, Wherry, "Caching strategies to improve disk system performance", 1994. More than two segments
//! are used in Facebook's photo caches (Huang et al., SOSP 2013).

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// Segmented LRU: each hit promotes an entry by one segment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Slru {
    /// Number of equally sized segments, from 2 to 6. Default: 4.
    pub segments: u8,
}

impl Default for Slru {
    fn default() -> Slru {
        Slru { segments: 4 }
    }
}

impl Settings for Slru {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            !(2..=List::COUNT).contains(&self.segments),
            "segments",
            "must be between 2 and {}; for a single segment, use `Lru`",
            List::COUNT
        );
        Ok(())
    }

    fn build(&self, capacity: u64, _: u64) -> Box<dyn Evict> {
        let segment = (capacity / u64::from(self.segments)).max(1);
        Box::new(Segments { lowest: 0, room: vec![segment; usize::from(self.segments)] })
    }
}

/// A stack of LRU segments.
#[derive(Clone)]
pub(super) struct Segments {
    /// The list number of the lowest segment.
    pub(super) lowest: u8,
    /// The capacity of each segment.
    pub(super) room: Vec<u64>,
}

impl Segments {
    fn list(&self, segment: usize) -> List {
        List::held(self.lowest + segment as u8)
    }

    /// The total size of the entries in all segments.
    pub(super) fn held(&self, entries: &Entries) -> u64 {
        (0..self.room.len()).map(|segment| entries.size_of_list(self.list(segment))).sum()
    }

    /// The next entry to evict.
    pub(super) fn last(&self, entries: &Entries) -> Option<EntryId> {
        (0..self.room.len()).find_map(|segment| entries.back(self.list(segment)))
    }

    /// The lowest segment with space for an entry of this size, or else the bottom segment.
    pub(super) fn entrance(&self, entries: &Entries, size: u64) -> List {
        let has_room = |segment: &usize| entries.size_of_list(self.list(*segment)) + size <= self.room[*segment];
        self.list((0..self.room.len()).find(has_room).unwrap_or(0))
    }

    /// Demotes the entries that exceed a segment's capacity. The bottom segment evicts them.
    fn push_down(&self, entries: &mut Entries, segment: usize) {
        while entries.size_of_list(self.list(segment)) > self.room[segment] {
            let Some(last) = entries.back(self.list(segment)) else { return };
            if segment == 0 {
                entries.drop(last);
            } else {
                entries.put(last, self.list(segment - 1));
                self.push_down(entries, segment - 1);
            }
        }
    }
}

impl Evict for Segments {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        let is_in = |segment: &usize| entries.list(id) == self.list(*segment);
        let segment = (0..self.room.len()).find(is_in).expect("a cached entry is in a segment");
        let next = (segment + 1).min(self.room.len() - 1);
        entries.put(id, self.list(next));
        self.push_down(entries, next);
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        if let Some(last) = self.last(entries) {
            entries.drop(last);
        }
    }

    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        entries.add(incoming, self.entrance(entries, incoming.size))
    }
}
