//! 2Q: what is new has a queue of its own, and joins the others if it is asked for after it has left that.
//!
//! Many keys are asked for a few times within a moment and never again. Such hits do not count here: only who returns when it is
//! gone already (its key is remembered for a while) gets into the main part, which is an [`Lru`](super::Lru).
//!
//! Source: Johnson, Shasha, "2Q: A Low Overhead High Performance Buffer Management Replacement Algorithm", VLDB 1994.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, forward_check};

use super::{Entries, EntryId, Evict, IncomingEntry, List, Settings, part};
use crate::support::refuse::refuse;

/// What is new has a queue of its own, and joins the others if it is asked for after it has left that.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TwoQ {
    /// The part of the room for what is new (Kin). Default 25%.
    pub incoming: Ratio,
    /// How many keys are remembered that have left that queue, as a part of the room (Kout). Default 50%.
    pub remembered: Ratio,
}

impl Default for TwoQ {
    fn default() -> TwoQ {
        TwoQ { incoming: Ratio::new(0.25), remembered: Ratio::new(0.5) }
    }
}

impl Settings for TwoQ {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.incoming == Ratio::ZERO, "incoming", "what is new needs some room");
        refuse!(self.incoming >= Ratio::ONE, "incoming", "the others need some room, below 100%");
        Ok(())
    }

    forward_check!();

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

    fn admit(&mut self, entries: &mut Entries, comes: &IncomingEntry) -> EntryId {
        entries.add(comes, if comes.ghost.is_some() { MAIN } else { NEW })
    }
}
