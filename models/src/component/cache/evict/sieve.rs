//! SIEVE eviction: a hand moves from old to new entries and evicts the first with no hit since its last pass.
//!
//! It differs from [`Clock`](super::Clock) in that a retained entry stays in place. New entries are therefore always
//! ahead of the hand, so one-off keys are evicted quickly and old, popular entries survive.
//!
//! Source: Zhang, Yang, Yue, Vigfusson, Rashmi, "SIEVE is Simpler than LRU", NSDI 2024.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// SIEVE: a hand moves from old to new entries and evicts the first with no hit since its last pass.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Sieve {}

impl Settings for Sieve {
    fn build(&self, _: u64, _: u64) -> Box<dyn Evict> {
        Box::new(Hand { at: None })
    }
}

#[derive(Clone)]
struct Hand {
    /// The next entry to examine, or `None` to start from the oldest.
    at: Option<EntryId>,
}

impl Evict for Hand {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        entries.set_note(id, 1);
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        while let Some(id) = self.at.or(entries.back(List::ONLY)) {
            self.at = entries.ahead(id);
            if entries.note(id) == 0 {
                return entries.drop(id);
            }
            entries.set_note(id, 0);
        }
    }

    fn leaves(&mut self, entries: &Entries, id: EntryId) {
        if self.at == Some(id) {
            self.at = entries.ahead(id);
        }
    }
}
