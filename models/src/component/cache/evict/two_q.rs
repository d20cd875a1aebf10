//! 2Q eviction: new entries pass through a FIFO queue, and enter the main list if requested after leaving it.
//!
//! Many keys are requested a few times in a burst and never again, so hits in the FIFO queue are ignored. The keys
//! evicted from it are kept as ghosts for a while. Only a key that is requested again in that time enters the main
//! list, which is an [`Lru`](super::Lru).
//!
//! Source: Johnson, Shasha, "2Q: A Low Overhead High Performance Buffer Management Replacement Algorithm", VLDB 1994.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings, part};

/// 2Q: new entries pass through a FIFO queue, and enter the main LRU list if requested after leaving it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TwoQ {
    /// Size of the queue for new entries (Kin in the paper), as a percentage of the cache's capacity. Default: 25%.
    pub incoming: Ratio,
    /// Size of the ghost list of keys evicted from the queue for new entries (Kout in the paper), as a percentage of
    /// the cache's capacity. Default: 50%.
    pub remembered: Ratio,
}

impl Default for TwoQ {
    fn default() -> TwoQ {
        TwoQ { incoming: Ratio::new(0.25), remembered: Ratio::new(0.5) }
    }
}

impl Settings for TwoQ {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.incoming == Ratio::ZERO, "incoming", "must be greater than 0%");
        refuse!(self.incoming >= Ratio::ONE, "incoming", "must be less than 100%, to leave space for the main list");
        Ok(())
    }

    fn build(&self, capacity: u64, _: u64) -> Box<dyn Evict> {
        let remembered = if self.remembered == Ratio::ZERO { 0 } else { part(capacity, self.remembered) };
        Box::new(Queues { incoming: part(capacity, self.incoming), remembered })
    }
}

const NEW: List = List::held(0);
const MAIN: List = List::held(1);
const LEFT: List = List::ghosts(0);

#[derive(Clone)]
struct Queues {
    incoming: u64,
    remembered: u64,
}

impl Evict for Queues {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        if entries.list(id) == MAIN {
            entries.put(id, MAIN);
        }
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        let from_new = entries.size_of_list(NEW) > self.incoming || entries.back(MAIN).is_none();
        match entries.back(NEW) {
            Some(last) if from_new => entries.remember(last, LEFT, self.remembered),
            _ => entries.drop_back(MAIN),
        }
    }

    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        entries.add(incoming, if incoming.ghost.is_some() { MAIN } else { NEW })
    }
}
