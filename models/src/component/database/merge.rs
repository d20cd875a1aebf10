//! Resolution of conflicts between concurrent writes.
//!
//! When several replicas accept writes, two of them can change a key before either has seen the other's write. To
//! detect this, each write has a unique dot (a replica id and that replica's write count), and each replica keeps a
//! version vector of the writes it has seen. When two replicas merge, a write that only one of them holds is either new
//! to the other or has already been superseded there. Value types differ only in what a write supersedes:
//!
//! | Value type | A write supersedes |
//! |---|---|
//! | value with siblings | every write that its replica has seen |
//! | counter | the same replica's previous total; the counter is the sum over replicas |
//! | set | additions of the element that its replica has seen; so does a removal, and unseen additions survive |
//!
//! The simplest resolution is last writer wins, which discards one acknowledged write based on timestamps. With clock
//! skew, the earlier write can win.
//!
//! Source: Preguiça et al., "Dotted Version Vectors" (2010), as used in Riak; Shapiro et al., "A comprehensive study of
//! convergent and commutative replicated data types" (2011); Cassandra for last writer wins.
//!
//! Not modelled: key deletion, and Cassandra's expiry of tombstones.

use std::cmp::Ordering;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::CopyId;

/// Conflict resolution for concurrent writes to the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Conflicts {
    /// Last writer wins, as in Cassandra: the write with the later timestamp, by the clock of the replica that accepted
    /// it, is kept. The other write is lost.
    LastWriterWins {
        /// Maximum clock skew of each replica, in either direction. Default: 0s.
        #[serde(default)]
        clock_error: SimDuration,
    },
    /// Keeps both values as siblings until a later write that has seen them supersedes them, as in Riak and Dynamo.
    Siblings,
    /// Merges both writes. They must be commutative, like the increments of a CRDT counter.
    Merge,
}

impl Conflicts {
    /// Returns a replica's clock reading in nanoseconds. Each replica has a fixed clock skew, which is drawn from its
    /// random stream `own`.
    pub fn clock(self, now: Time, mut own: RequestRng) -> i64 {
        let error_max =
            if let Conflicts::LastWriterWins { clock_error } = self { clock_error } else { SimDuration::ZERO };
        let error = error_max.as_nanos() as f64 * (2.0 * own.unit() - 1.0);
        now.as_nanos() as i64 + error as i64
    }

    /// Applies a write on a replica whose [clock](Conflicts::clock) reads `clock`. Returns the writes that are lost as
    /// a result.
    pub fn write(self, known: &mut Versions, by: CopyId, clock: i64, value: i64) -> Vec<Dot> {
        match self {
            Conflicts::LastWriterWins { .. } => {
                known.write(by, clock, value, |_| false);
                known.keep_last()
            }
            Conflicts::Siblings => {
                known.write(by, clock, value, |_| true);
                Vec::new()
            }
            Conflicts::Merge => {
                let own = |write: &Write| write.dot.by == by;
                let so_far = known.writes.iter().find(|write| own(write)).map_or(0, |write| write.value);
                known.write(by, clock, so_far + value, own);
                Vec::new()
            }
        }
    }

    /// Merges another replica's versions into `known`. Returns the writes that are lost as a result. Other replicas may
    /// report the same writes as lost.
    pub fn receive(self, known: &mut Versions, received: &Versions) -> Vec<Dot> {
        if received.seen <= known.seen {
            return Vec::new();
        }
        known.merge(received);
        if let Conflicts::LastWriterWins { .. } = self { known.keep_last() } else { Vec::new() }
    }
}

/// The unique id of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dot {
    /// The replica that accepted the write.
    pub by: CopyId,
    /// The number of writes that the replica had accepted, including this one.
    pub number: u64,
}

/// The number of writes from each replica that have been seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VersionVector(Vec<u64>);

impl VersionVector {
    /// Returns the number of writes seen from one replica.
    pub fn of(&self, by: CopyId) -> u64 {
        self.0.get(usize::from(by.0)).copied().unwrap_or(0)
    }

    /// Records the next write of a replica, and returns its id.
    pub fn add(&mut self, by: CopyId) -> Dot {
        let index = usize::from(by.0);
        self.0.resize(self.0.len().max(index + 1), 0);
        self.0[index] += 1;
        Dot { by, number: self.0[index] }
    }

    /// Takes the element-wise maximum with `other`.
    pub fn merge(&mut self, other: &VersionVector) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| *own = (*own).max(*other));
    }

    /// Whether this write has been seen.
    pub fn has(&self, dot: Dot) -> bool {
        dot.number <= self.of(dot.by)
    }
}

/// The happened-before order. Vectors that are not comparable are concurrent.
impl PartialOrd for VersionVector {
    fn partial_cmp(&self, other: &VersionVector) -> Option<Ordering> {
        let copies = (0..self.0.len().max(other.0.len()) as u16).map(CopyId);
        copies.map(|by| self.of(by).cmp(&other.of(by))).try_fold(Ordering::Equal, |all, next| match (all, next) {
            (Ordering::Equal, next) => Some(next),
            (all, next) => (next == all || next == Ordering::Equal).then_some(all),
        })
    }
}

/// A write that has not been superseded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// The id of the write.
    pub dot: Dot,
    /// The writes that the accepting replica had seen before this one.
    pub knew: VersionVector,
    /// The timestamp by the accepting replica's clock, in nanoseconds.
    pub clock: i64,
    /// The written value.
    pub value: i64,
}

/// One replica's versions of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    seen: VersionVector,
    /// The writes that have not been superseded, sorted by their id (`dot`).
    writes: Vec<Write>,
}

impl Versions {
    /// Returns the version vector of all writes that the replica has seen.
    pub fn seen(&self) -> &VersionVector {
        &self.seen
    }

    /// Returns the writes that make up the current value. There can be several for siblings, a set or a counter.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Adds a write that supersedes the existing writes for which `replaces` is true.
    pub fn write(&mut self, by: CopyId, clock: i64, value: i64, replaces: impl Fn(&Write) -> bool) {
        self.remove(replaces);
        let knew = self.seen.clone();
        let dot = self.seen.add(by);
        let place = self.writes.partition_point(|write| write.dot < dot);
        self.writes.insert(place, Write { dot, knew, clock, value });
    }

    /// Removes the matching writes. Merges propagate the removal, but do not affect writes that this replica has not
    /// seen.
    pub fn remove(&mut self, which: impl Fn(&Write) -> bool) {
        self.writes.retain(|write| !which(write));
    }

    /// Merges another replica's versions. A write that both have seen is kept only if neither has superseded it.
    pub fn merge(&mut self, other: &Versions) {
        self.writes.retain(|write| other.writes.iter().any(|same| same.dot == write.dot) || !other.seen.has(write.dot));
        self.writes.extend(other.writes.iter().filter(|write| !self.seen.has(write.dot)).cloned());
        self.writes.sort_unstable_by_key(|write| write.dot);
        self.seen.merge(&other.seen);
    }

    /// Keeps only the write with the latest timestamp. Returns the lost writes: those that were discarded although the
    /// winning write had not seen them.
    fn keep_last(&mut self) -> Vec<Dot> {
        let Some(last) = self.writes.iter().max_by_key(|write| (write.clock, write.dot)).cloned() else {
            return Vec::new();
        };
        let dots = self.writes.iter().map(|write| write.dot);
        let lost = dots.filter(|dot| *dot != last.dot && !last.knew.has(*dot)).collect();
        self.writes = vec![last];
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: CopyId = CopyId(0);
    const B: CopyId = CopyId(1);

    /// Two replicas each accept a write and merge, then B accepts another. Returns A's final values and the lost
    /// writes.
    fn resolve_conflict(conflicts: Conflicts, clocks: [i64; 3]) -> (Vec<i64>, Vec<Dot>) {
        let mut a = Versions::default();
        let mut b = Versions::default();
        let mut lost = conflicts.write(&mut a, A, clocks[0], 1);
        lost.extend(conflicts.write(&mut b, B, clocks[1], 2));
        let of_a = a.clone();
        lost.extend(conflicts.receive(&mut a, &b));
        lost.extend(conflicts.receive(&mut b, &of_a));
        assert_eq!(a, b, "the replicas must converge");
        lost.extend(conflicts.write(&mut b, B, clocks[2], 4));
        lost.extend(conflicts.receive(&mut a, &b));
        lost.sort_unstable();
        lost.dedup();
        (a.writes().iter().map(|write| write.value).collect(), lost)
    }

    #[test]
    fn last_writer_wins_keeps_the_write_with_the_latest_replica_timestamp() {
        let conflicts = Conflicts::LastWriterWins { clock_error: SimDuration::ZERO };
        // In the first case, B overwrites A's concurrent write. In the second, B's clock is behind A's, so both its
        // writes are lost.
        assert_eq!(resolve_conflict(conflicts, [10, 20, 30]), (vec![4], vec![Dot { by: A, number: 1 }]));
        assert_eq!(
            resolve_conflict(conflicts, [40, 20, 30]),
            (vec![1], vec![Dot { by: B, number: 1 }, Dot { by: B, number: 2 }])
        );
    }

    #[test]
    fn a_write_supersedes_the_siblings_that_it_has_seen() {
        assert_eq!(resolve_conflict(Conflicts::Siblings, [0; 3]), (vec![4], vec![]));
    }

    #[test]
    fn merging_loses_no_increments() {
        assert_eq!(resolve_conflict(Conflicts::Merge, [0; 3]), (vec![1, 6], vec![]));
    }

    #[test]
    fn each_replica_has_a_constant_bounded_clock_skew() {
        let conflicts = Conflicts::LastWriterWins { clock_error: SimDuration::from_nanos(100) };
        let error = |now, copy| conflicts.clock(Time::from_nanos(now), RequestRng::new(copy)) - now as i64;
        assert!((0..50).all(|copy| error(1000, copy) == error(9000, copy) && error(0, copy).abs() <= 100));
        assert!((0..50).any(|copy| error(0, copy) < -50) && (0..50).any(|copy| error(0, copy) > 50));
    }
}
