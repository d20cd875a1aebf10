use gameday::models::component::cache::{Entries, EntryId, Evict, EvictionSettings, IncomingEntry, List};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Evicts the most recently used entry, which suits a scan that repeats.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MostRecent {}

impl EvictionSettings for MostRecent {
    fn build(&self, _capacity: u64, _entries: u64) -> Box<dyn Evict> {
        Box::new(self.clone())
    }
}

impl Evict for MostRecent {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        entries.put(id, List::ONLY);
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        entries.drop(entries.front(List::ONLY).expect("a full cache has an entry"));
    }
}
