//! The partitions of a stream as a pure state machine: each partition's records, current consumer and lag.

use sim_core::Time;
use sim_core::rng::hash_words;

use super::batch::{Batch, Record};
use super::consumer_lag::Lags;
use super::log::{Commit, Log};
use crate::component::AccessContext;

/// The salt of the hash that maps a key to a partition, so that it is independent of other hashes of the key.
const PARTITIONS: u64 = 0x7061_7274_6974;

#[derive(Clone)]
pub(super) struct Topic {
    commit: Commit,
    partitions: Vec<Partition>,
    lags: Lags,
}

#[derive(Clone)]
struct Partition {
    log: Log<Record>,
    /// The consumer group member that currently reads this partition. `log` tracks this member's read offset.
    member: Option<u32>,
    /// Whether the partition's consumer is waiting to retry a failed record.
    is_backing_off: bool,
    /// How often its consumer has failed to process the next record.
    failures: u32,
}

impl Topic {
    pub(super) fn new(partitions: u32, commit: Commit) -> Topic {
        let partition = Partition { log: Log::new(commit), member: None, is_backing_off: false, failures: 0 };
        Topic { commit, partitions: vec![partition; partitions as usize], lags: Lags::new(partitions) }
    }

    pub(super) fn partition_of(&self, key: u64) -> usize {
        (hash_words(&[key, PARTITIONS]) % self.partitions.len() as u64) as usize
    }

    /// Appends a record to the partition of its key, and returns that partition.
    pub(super) fn append(&mut self, by: &AccessContext, published: Time) -> usize {
        let number = self.partition_of(by.key);
        self.change(number, |log| log.append(Record { by: *by, published, polls: 0 }));
        number
    }

    /// Whether a poll of this partition would return records.
    pub(super) fn is_ready(&self, number: usize) -> bool {
        let partition = &self.partitions[number];
        !partition.is_backing_off && partition.log.lag() > 0
    }

    /// Returns a batch of at most `max_records` records, taken evenly from the partitions in `ready`.
    pub(super) fn poll(&mut self, ready: &[usize], max_records: u32) -> Batch {
        let mut batch = Batch::default();
        let mut room = u64::from(max_records);
        for (&number, left) in ready.iter().zip((1..=ready.len() as u64).rev()) {
            let log = &mut self.partitions[number].log;
            let count = log.lag().min(room.div_ceil(left));
            if count > 0 {
                room -= count;
                let (offset, records) = log.poll(count);
                let records = records.map(|record| {
                    record.polls += 1;
                    record.clone()
                });
                batch.add(number, offset, records.collect());
            }
        }
        batch
    }

    /// Records that `member` has processed the record at `offset`. Returns whether it had been processed before.
    pub(super) fn finish(&mut self, number: usize, offset: u64, member: u32, can_commit: bool) -> bool {
        let is_reader = self.partitions[number].member == Some(member);
        if is_reader {
            self.partitions[number].failures = 0;
        }
        self.change(number, |log| match can_commit {
            true => log.finish(offset, is_reader),
            false => log.finish_without_commit(offset, is_reader),
        })
    }

    /// Counts a failed attempt at the next record of a partition. Returns the attempts of `member` at that record, or 0
    /// if the partition is no longer assigned to it.
    pub(super) fn count_failure(&mut self, number: usize, member: u32) -> u32 {
        let partition = &mut self.partitions[number];
        if partition.member != Some(member) {
            return 0;
        }
        partition.failures += 1;
        partition.failures
    }

    /// Pauses a partition after consumer `member` has failed to process a record. Returns false if the partition is no
    /// longer assigned to that consumer.
    pub(super) fn back_off(&mut self, number: usize, member: u32) -> bool {
        let partition = &mut self.partitions[number];
        let is_reader = partition.member == Some(member);
        partition.is_backing_off |= is_reader;
        is_reader
    }

    /// Resumes a partition that was paused after its consumer failed to process a record.
    pub(super) fn resume(&mut self, number: usize) {
        self.partitions[number].is_backing_off = false;
    }

    /// Commits the consumer's current offset in a partition.
    pub(super) fn commit(&mut self, number: usize) {
        self.partitions[number].log.save();
    }

    /// Commits the current offsets of all partitions that `member` consumes.
    pub(super) fn commit_all(&mut self, member: u32) {
        for partition in self.partitions.iter_mut().filter(|partition| partition.member == Some(member)) {
            partition.log.save();
        }
    }

    /// Takes the partitions from an expelled member. The records after its last commit will be processed again.
    pub(super) fn revoke(&mut self, member: u32) {
        for number in 0..self.partitions.len() {
            if self.partitions[number].member.take_if(|reader| *reader == member).is_some() {
                self.change(number, Log::rewind);
            }
        }
    }

    /// Gives a partition to `member`, which starts at the committed offset.
    pub(super) fn assign(&mut self, number: usize, member: u32) {
        let before = self.partitions[number].member.replace(member);
        if before == Some(member) {
            return;
        }
        self.partitions[number].failures = 0;
        // Commit the previous owner's offset, unless auto-commit is used. Kafka auto-commits when a member rejoins, not
        // when its partitions are revoked (KAFKA-14224).
        if before.is_some() && !matches!(self.commit, Commit::Every(_)) {
            self.commit(number);
        }
        self.change(number, Log::rewind);
    }

    /// Deletes all records.
    pub(super) fn flush(&mut self) {
        for number in 0..self.partitions.len() {
            self.change(number, Log::flush);
        }
    }

    pub(super) fn lags(&self) -> &Lags {
        &self.lags
    }

    /// The times of publication of the records that have never been processed.
    pub(super) fn unprocessed(&self) -> impl Iterator<Item = Time> {
        self.partitions.iter().flat_map(|partition| partition.log.undone()).map(|record| record.published)
    }

    /// Panics if the lag counters disagree with the partitions.
    pub(super) fn check(&self) {
        let lag: u64 = self.partitions.iter().map(|partition| partition.log.lag()).sum();
        assert_eq!(lag, self.lags.total(), "the total lag is the sum over the partitions");
    }

    /// Changes a partition's log, and updates the lag counters.
    fn change<R>(&mut self, number: usize, change: impl FnOnce(&mut Log<Record>) -> R) -> R {
        let log = &mut self.partitions[number].log;
        let before = log.lag();
        let result = change(log);
        self.lags.change(before, log.lag());
        result
    }
}
