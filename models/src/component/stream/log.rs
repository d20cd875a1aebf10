//! One partition: its records in order, and the consumer's position and committed offset.
//!
//! The next consumer of a partition starts at the committed offset, so records processed since the last commit are
//! processed again. Committing before processing loses the unprocessed records instead.
//!
//! Kafka's auto-commit happens during a poll, so no offset in a batch is committed until the whole batch is processed.

use std::collections::VecDeque;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

/// Offset commit strategy: when consumers commit their position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Commit {
    /// Auto-commit: on a poll, if this interval has passed since the last commit.
    /// Upstream: Kafka `auto.commit.interval.ms`.
    Every(SimDuration),
    /// After every N records of a partition.
    Records(u32),
    /// Before processing each batch (at most once): no record is repeated, but a failure loses unprocessed records.
    Before,
}

/// The records of a partition that are still needed, by offset.
#[derive(Clone, Debug)]
pub struct Log<R> {
    commit: Commit,
    records: VecDeque<R>,
    /// The offset of the first retained record.
    first: u64,
    /// The offset of the next record for the consumer to process.
    position: u64,
    committed: u64,
    /// All records before this offset have been processed at least once.
    done: u64,
}

impl<R> Log<R> {
    /// Creates an empty partition.
    pub fn new(commit: Commit) -> Log<R> {
        Log { commit, records: VecDeque::new(), first: 0, position: 0, committed: 0, done: 0 }
    }

    /// Appends a published record.
    pub fn append(&mut self, record: R) {
        self.records.push_back(record);
    }

    /// Returns the number of records that the consumer has yet to process.
    pub fn lag(&self) -> u64 {
        self.first + self.records.len() as u64 - self.position
    }

    /// Returns the consumer's current offset and the next `count` records.
    pub fn poll(&mut self, count: u64) -> (u64, impl Iterator<Item = &mut R>) {
        if self.commit == Commit::Before {
            self.committed = self.position + count;
        }
        let from = (self.position - self.first) as usize;
        (self.position, self.records.range_mut(from..from + count as usize))
    }

    /// Marks the record at `offset` as processed. `is_reader` is true if the partition's current consumer processed it,
    /// and false if an expelled consumer did. Returns whether the record had been processed before.
    pub fn finish(&mut self, offset: u64, is_reader: bool) -> bool {
        let advances = is_reader && offset == self.position;
        let is_again = self.finish_without_commit(offset, is_reader);
        if let Commit::Records(count) = self.commit
            && advances
            && self.position >= self.committed + u64::from(count)
        {
            self.save();
        }
        is_again
    }

    /// Marks a record as processed like [`Log::finish`], but commits no offset. Used when the consumer cannot reach the
    /// brokers.
    pub(super) fn finish_without_commit(&mut self, offset: u64, is_reader: bool) -> bool {
        let is_again = offset < self.done && self.commit != Commit::Before;
        self.done = self.done.max(offset + 1);
        if is_reader && offset == self.position {
            self.position += 1;
            self.trim();
        }
        is_again
    }

    /// Commits the consumer's position.
    pub fn save(&mut self) {
        self.committed = self.position;
        self.trim();
    }

    /// Resets the position to the committed offset, for the next consumer.
    pub fn rewind(&mut self) {
        self.position = self.committed;
        self.trim();
    }

    /// Deletes all records.
    pub fn flush(&mut self) {
        self.position += self.lag();
        self.save();
    }

    /// Returns the records that have never been processed.
    pub fn undone(&self) -> impl Iterator<Item = &R> {
        self.records.range(self.done.saturating_sub(self.first) as usize..)
    }

    fn trim(&mut self) {
        let needed = self.committed.min(self.position);
        self.records.drain(..(needed - self.first) as usize);
        self.first = needed;
    }
}
