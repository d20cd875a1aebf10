//! An online linearizability check of the operations on each key of a store.
//!
//! Each stored value is the index of the log entry that wrote it, so the order of writes is known and no search is
//! needed. When an operation starts, the check notes the newest write that any client has observed. The operation must
//! see that write, or be ordered after it. An operation cannot see a future write, because an entry is only visible
//! once it exists. Each response is therefore checked immediately, regardless of the number of clients.

use std::collections::{BTreeMap, VecDeque};

use gameday_algorithms::raft::Index;

/// The maximum number of writes per key to remember while no client has observed them. Forgetting older writes can hide
/// a linearizability violation, but cannot cause a false alarm.
const UNOBSERVED_MAX: usize = 10_000;

/// The result of an operation: the log index of a write, or the log index of the state that a read saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationResult {
    Write(Index),
    Read(Index),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Histories {
    keys: BTreeMap<u64, History>,
    /// For each pending operation, the newest write to its key that any client had observed when the operation started.
    open: BTreeMap<u64, Index>,
}

#[derive(Clone, Debug, Default)]
struct History {
    /// The log index of the newest write that was acknowledged to a client or seen by a read.
    newest: Index,
    /// The writes after `newest`, which no client has observed yet, in log order.
    unobserved: VecDeque<Index>,
}

impl Histories {
    pub(super) fn called(&mut self, id: u64, key: u64) {
        let newest = self.keys.get(&key).map_or(0, |history| history.newest);
        self.open.insert(id, newest);
    }

    /// Records that a write has taken effect.
    pub(super) fn written(&mut self, key: u64, entry: Index) {
        let history = self.keys.entry(key).or_default();
        history.unobserved.push_back(entry);
        if history.unobserved.len() > UNOBSERVED_MAX {
            history.unobserved.pop_front();
        }
    }

    /// Removes an operation whose client has stopped waiting.
    pub(super) fn abandoned(&mut self, id: u64) {
        self.open.remove(&id);
    }

    /// Records a response. Returns false if it is inconsistent with a write that was observed before the operation
    /// started.
    pub(super) fn answered(&mut self, id: u64, key: u64, result: OperationResult) -> bool {
        let known = self.open.remove(&id).expect("the operation is pending");
        let (OperationResult::Write(state) | OperationResult::Read(state)) = result;
        let history = self.keys.entry(key).or_default();
        let observed = history.unobserved.partition_point(|entry| *entry <= state);
        history.newest = history.unobserved.drain(..observed).next_back().unwrap_or(history.newest);
        match result {
            OperationResult::Write(entry) => entry > known,
            OperationResult::Read(state) => state >= known,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_read_is_detected_while_other_operations_are_pending() {
        let mut histories = Histories::default();
        histories.called(0, 7);
        for entry in 1..=5_000 {
            histories.called(entry, 7);
            histories.written(7, entry);
            assert!(histories.answered(entry, 7, OperationResult::Write(entry)));
        }
        for id in 5_001..5_004 {
            histories.called(id, 7);
            assert!(!histories.answered(id, 7, OperationResult::Read(4_999)), "every stale read is reported");
        }
        assert!(histories.answered(0, 7, OperationResult::Read(0)), "a read that began before all writes may see none");
    }

    #[test]
    fn later_reads_must_see_what_an_earlier_read_saw() {
        let mut histories = Histories::default();
        (1..=2).for_each(|id| histories.called(id, 7));
        histories.written(7, 10);
        assert!(histories.answered(1, 7, OperationResult::Read(12)));
        histories.called(3, 7);
        assert!(histories.answered(2, 7, OperationResult::Read(9)), "a concurrent read may see the older state");
        assert!(!histories.answered(3, 7, OperationResult::Read(9)));
        histories.called(4, 7);
        assert!(histories.answered(4, 7, OperationResult::Read(10)), "the same value in an older state");
    }
}
