//! The total and the largest consumer lag of a stream, maintained without scanning its partitions.

use std::collections::BTreeMap;

#[derive(Clone)]
pub(super) struct Lags {
    /// Maps each lag value to the number of partitions that have it.
    partitions: BTreeMap<u64, u32>,
    total: u64,
}

impl Lags {
    pub(super) fn new(partitions: u32) -> Lags {
        Lags { partitions: BTreeMap::from([(0, partitions)]), total: 0 }
    }

    /// Records that the lag of one partition has changed.
    pub(super) fn change(&mut self, from: u64, to: u64) {
        if from == to {
            return;
        }
        let count = self.partitions.get_mut(&from).expect("each partition is counted");
        *count -= 1;
        if *count == 0 {
            self.partitions.remove(&from);
        }
        *self.partitions.entry(to).or_default() += 1;
        self.total = self.total + to - from;
    }

    pub(super) fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn worst(&self) -> u64 {
        self.partitions.last_key_value().map_or(0, |(lag, _)| *lag)
    }
}
