//! S3-FIFO: what is new passes through a small queue first, and most of it is soon gone.
//!
//! In most traffic the larger part of all keys is asked for once. They leave the small queue unseen, while those that were asked for again
//! go on into the main one, a [`Clock`](super::Clock) that counts to three. Who returns soon after it has gone gets there at once.
//!
//! Source: Yang, Zhang, Qiu, Yue, Rashmi, "FIFO queues are all you need for cache eviction", SOSP 2023.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, forward_check};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings, part};
use crate::support::refuse::refuse;

/// What is new passes through a small queue first; most of it is never asked for again and soon gone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct S3Fifo {
    /// The part of the room for what is new. Default 10%.
    pub small: Ratio,
}

impl Default for S3Fifo {
    fn default() -> S3Fifo {
        S3Fifo { small: Ratio::new(0.1) }
    }
}

/// How often something new must be asked for again to go on into the main queue.
const GOES_ON: u8 = 2;
const COUNT_MAX: u8 = 3;
const REMEMBERED: f64 = 0.9;

const SMALL: List = List::held(0);
const MAIN: List = List::held(1);
const GONE: List = List::ghosts(0);

impl Settings for S3Fifo {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.small == Ratio::ZERO, "small", "what is new needs some room");
        refuse!(self.small >= Ratio::ONE, "small", "the main queue needs some room, below 100%");
        Ok(())
    }

    forward_check!();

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
    /// True if one has gone; false if all went on.
    fn evict_small(&self, entries: &mut Entries) -> bool {
        while let Some(id) = entries.back(SMALL) {
            if entries.note(id) < GOES_ON {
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

    fn admit(&mut self, entries: &mut Entries, comes: &IncomingEntry) -> EntryId {
        entries.add(comes, if comes.ghost.is_some() { MAIN } else { SMALL })
    }
}
