//! First in, first out: who came first has to go, however often it was asked for.
//!
//! The simplest to keep, as nothing moves when an entry is found; the popular have to be fetched again and again.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entries, Evict, IncomingEntry, List, Settings};

/// The one that came first.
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
