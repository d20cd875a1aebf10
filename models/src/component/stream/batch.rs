//! The records that a consumer has polled and not yet processed.

use std::collections::{BTreeMap, VecDeque};

use sim_core::Time;

use crate::component::AccessContext;

/// A record of a stream.
#[derive(Clone)]
pub(super) struct Record {
    /// The request that published this record.
    pub(super) by: AccessContext,
    pub(super) published: Time,
    /// The number of polls that have returned this record.
    pub(super) polls: u64,
}

/// A consumer's polled batch. Maps each partition to a pair: the offset of its next unprocessed record, and its
/// remaining records in order.
#[derive(Clone, Default)]
pub(super) struct Batch(BTreeMap<usize, (u64, VecDeque<Record>)>);

impl Batch {
    /// Adds the records of a partition, which start at `offset`. There must be at least one.
    pub(super) fn add(&mut self, partition: usize, offset: u64, records: VecDeque<Record>) {
        self.0.insert(partition, (offset, records));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The partitions with records left.
    pub(super) fn partitions(&self) -> impl ExactSizeIterator<Item = usize> {
        self.0.keys().copied()
    }

    /// The number of records left.
    pub(super) fn records(&self) -> u64 {
        self.0.values().map(|(_, records)| records.len() as u64).sum()
    }

    /// The next record of a partition.
    pub(super) fn next(&self, partition: usize) -> Option<&Record> {
        self.0.get(&partition)?.1.front()
    }

    /// Removes the next record of a partition, and returns it with its offset.
    pub(super) fn pop(&mut self, partition: usize) -> Option<(u64, Record)> {
        let (offset, records) = self.0.get_mut(&partition)?;
        let next = (*offset, records.pop_front()?);
        *offset += 1;
        if records.is_empty() {
            self.0.remove(&partition);
        }
        Some(next)
    }

    /// Discards the remaining records of a partition.
    pub(super) fn discard(&mut self, partition: usize) {
        self.0.remove(&partition);
    }

    /// Discards the remaining records of each partition, except for its next record.
    pub(super) fn truncate(&mut self) {
        self.0.values_mut().for_each(|(_, records)| records.truncate(1));
    }
}
