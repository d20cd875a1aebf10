//! Clock, or second chance: first in, first out, but what was asked for meanwhile goes round once more.
//!
//! Nearly as good as [`Lru`](super::Lru) for one bit an entry, and nothing moves when one is found. So operating systems choose which
//! pages of memory to give up.
//!
//! Source: F. J. Corbató, "A Paging Experiment with the Multics System", 1968.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// As `Fifo`, but what was asked for meanwhile goes round once more.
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
