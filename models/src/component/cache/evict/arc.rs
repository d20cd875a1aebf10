//! Adaptive replacement cache (ARC): one LRU list for entries requested once, and one for entries requested repeatedly.
//!
//! The keys of evicted entries are kept in two ghost lists. A hit in a ghost list shows that the corresponding LRU list
//! was too short, so that list grows at the expense of the other.
//!
//! Source: Megiddo, Modha, "ARC: A Self-Tuning, Low Overhead Replacement Cache", FAST 2003.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// Adaptive replacement cache (ARC): balances recently used against frequently used entries.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Arc {}

impl Settings for Arc {
    fn build(&self, _: u64, _: u64) -> Box<dyn Evict> {
        Box::new(Adaptive { once_room: 0.0 })
    }
}

/// The lists T1, T2, B1 and B2 of the ARC paper: entries requested once, entries requested repeatedly, and the keys
/// evicted from each.
const ONCE: List = List::held(0);
const OFTEN: List = List::held(1);
const ONCE_GONE: List = List::ghosts(0);
const OFTEN_GONE: List = List::ghosts(1);

#[derive(Clone)]
struct Adaptive {
    /// The target size of the list of entries that were requested once: the paper's p.
    once_room: f64,
}

impl Adaptive {
    /// Evicts the last entry of whichever LRU list exceeds its target size, and keeps its key in the corresponding
    /// ghost list. The ARC paper calls this REPLACE.
    fn replace(&self, entries: &mut Entries, incoming: &IncomingEntry) {
        let once = entries.size_of_list(ONCE) as f64;
        let is_long = once > self.once_room || (once == self.once_room && incoming.ghost == Some(OFTEN_GONE));
        let (list, gone) = if (once > 0.0 && is_long) || entries.back(OFTEN).is_none() {
            (ONCE, ONCE_GONE)
        } else {
            (OFTEN, OFTEN_GONE)
        };
        if let Some(last) = entries.back(list) {
            entries.put(last, gone);
        }
    }
}

impl Evict for Adaptive {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        entries.put(id, OFTEN);
    }

    fn returns(&mut self, entries: &Entries, ghost: EntryId) {
        let once = entries.size_of_list(ONCE_GONE) as f64;
        let often = entries.size_of_list(OFTEN_GONE) as f64;
        self.once_room = if entries.list(ghost) == ONCE_GONE {
            (self.once_room + (often / once).max(1.0)).min(entries.capacity() as f64)
        } else {
            (self.once_room - (once / often).max(1.0)).max(0.0)
        };
    }

    fn evict(&mut self, entries: &mut Entries, incoming: &IncomingEntry) {
        let room = entries.capacity();
        let once = entries.size_of_list(ONCE) + entries.size_of_list(ONCE_GONE);
        let often = entries.size_of_list(OFTEN) + entries.size_of_list(OFTEN_GONE);
        if incoming.ghost.is_none() {
            if once + incoming.size > room {
                if entries.back(ONCE_GONE).is_none() {
                    return entries.drop_back(ONCE);
                }
                entries.drop_back(ONCE_GONE);
            } else if once + often >= 2 * room {
                entries.drop_back(OFTEN_GONE);
            }
        }
        self.replace(entries, incoming);
    }

    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        entries.add(incoming, if incoming.ghost.is_some() { OFTEN } else { ONCE })
    }
}
