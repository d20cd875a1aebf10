//! S3-FIFO eviction: new entries pass through a small FIFO queue, which quickly evicts most of them.
//!
//! In most workloads, most keys are requested only once. These are evicted from the small queue, while entries with
//! repeated hits move to the main queue, a [`Clock`](super::Clock) whose counter saturates at 3. A key that is
//! requested soon after its eviction is inserted directly into the main queue.
//!
//! Source: Yang, Zhang, Qiu, Yue, Rashmi, "FIFO queues are all you need for cache eviction", SOSP 2023.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings, part};

/// S3-FIFO: new entries pass through a small FIFO queue, which quickly evicts one-off keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct S3Fifo {
    /// Size of the queue for new entries, as a percentage of the cache's capacity. Default: 10%.
    pub small: Ratio,
}

impl Default for S3Fifo {
    fn default() -> S3Fifo {
        S3Fifo { small: Ratio::new(0.1) }
    }
}

/// The number of hits that an entry in the small queue needs to move to the main queue.
const HITS_TO_PROMOTE: u8 = 2;
const COUNT_MAX: u8 = 3;
const REMEMBERED: f64 = 0.9;

const SMALL: List = List::held(0);
const MAIN: List = List::held(1);
const GONE: List = List::ghosts(0);

impl Settings for S3Fifo {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.small == Ratio::ZERO, "small", "must be greater than 0%");
        refuse!(self.small >= Ratio::ONE, "small", "must be less than 100%, to leave space for the main queue");
        Ok(())
    }

    fn build(&self, capacity: u64, _: u64) -> Box<dyn Evict> {
        Box::new(Queues {
            main: capacity - part(capacity, self.small),
            remembered: part(capacity, Ratio::new(REMEMBERED)),
        })
    }
}

#[derive(Clone)]
struct Queues {
    main: u64,
    remembered: u64,
}

impl Queues {
    /// Evicts one entry from the small queue. Returns false if all its entries were promoted instead.
    fn evict_small(&self, entries: &mut Entries) -> bool {
        while let Some(id) = entries.back(SMALL) {
            if entries.note(id) < HITS_TO_PROMOTE {
                entries.remember(id, GONE, self.remembered);
                return true;
            }
            entries.set_note(id, 0);
            entries.put(id, MAIN);
        }
        false
    }

    fn evict_main(entries: &mut Entries) {
        while let Some(id) = entries.back(MAIN) {
            let count = entries.note(id);
            if count == 0 {
                return entries.drop(id);
            }
            entries.set_note(id, count - 1);
            entries.put(id, MAIN);
        }
    }
}

impl Evict for Queues {
    fn found(&mut self, entries: &mut Entries, id: EntryId) {
        entries.set_note(id, (entries.note(id) + 1).min(COUNT_MAX));
    }

    fn evict(&mut self, entries: &mut Entries, _: &IncomingEntry) {
        if entries.size_of_list(MAIN) > self.main || !self.evict_small(entries) {
            Queues::evict_main(entries);
        }
    }

    fn admit(&mut self, entries: &mut Entries, incoming: &IncomingEntry) -> EntryId {
        entries.add(incoming, if incoming.ghost.is_some() { MAIN } else { SMALL })
    }
}
