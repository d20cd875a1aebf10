//! Least recently used: who has not been asked for longest has to go.
//!
//! What was wanted just now will be wanted again, more often than not. One pass over many keys that are asked for once empties it
//! all the same; [`TwoQ`](super::TwoQ) and those after it are made against that.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings};

/// The one that has not been asked for longest.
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
