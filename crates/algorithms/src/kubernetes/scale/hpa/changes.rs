//! The record of recent scaling events, which the rate limits count.

use sim_core::{SimDuration, Time};

use super::behavior::Rules;

/// A change of the number of replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// The time of the change.
    pub at: Time,
    /// The number of replicas added or removed.
    pub replicas: u32,
}

/// The recent scaling events in one direction (up or down).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    slots: Vec<Change>,
}

impl Changes {
    /// Creates a record from scaling events, given in storage order.
    pub fn new(slots: Vec<Change>) -> Changes {
        Changes { slots }
    }

    /// Returns the recorded scaling events in storage order. It is not chronological, because new events overwrite
    /// expired ones.
    pub fn slots(&self) -> &[Change] {
        &self.slots
    }

    /// Returns the total number of replicas added or removed in the last `period`.
    pub fn within(&self, now: Time, period: SimDuration) -> i64 {
        self.slots.iter().filter(|change| now.since(change.at) < period).map(|change| i64::from(change.replicas)).sum()
    }

    /// Records a scaling event. If any entries are older than the longest policy period, the event overwrites the last
    /// of them. Without `rules`, events are never read, so nothing is recorded.
    pub fn record(&mut self, now: Time, replicas: u32, rules: Option<&Rules>) {
        let Some(rules) = rules else { return };
        let longest = rules.policies.iter().map(|policy| policy.period()).max().unwrap_or(SimDuration::ZERO);
        let outdated = self.slots.iter().rposition(|change| now.since(change.at) > longest);
        let change = Change { at: now, replicas };
        match outdated {
            Some(slot) => self.slots[slot] = change,
            None => self.slots.push(change),
        }
    }
}
