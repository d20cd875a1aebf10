//! CLOCK (second chance) eviction: FIFO, except that an entry with a hit since the last pass is reinserted.
//!
//! It approximates [`Lru`](super::Lru) with one bit per entry, and a hit moves nothing. Operating systems use it for
//! page replacement.
//!
//! Source: F. J. Corbató, "A Paging Experiment with the Multics System", 1968.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// CLOCK (second chance): FIFO that reinserts an entry if it had a hit since the last pass.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Clock {}

impl Settings for Clock {
    fn build(&self, _: u64, _: u64) -> Box<dyn Evict> {
        Box::new(SecondChance)
    }
}

#[derive(Clone)]
struct SecondChance;

impl Evict for SecondChance {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        entries.set_note(id, 1);
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        while let Some(id) = entries.back(List::ONLY) {
            if entries.note(id) == 0 {
                return entries.drop(id);
            }
            entries.set_note(id, 0);
            entries.put(id, List::ONLY);
        }
    }
}
