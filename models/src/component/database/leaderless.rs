//! Propagation of writes under leaderless replication, as in Dynamo, Cassandra and Riak.
//!
//! The coordinator sends a write to all replicas and acknowledges it once a quorum has it. A read queries all replicas
//! and returns the newest value among the first responses. A read can therefore miss an acknowledged write, and two
//! writes can be concurrent; [`merge`](super::merge) resolves those. A replica that was unreachable receives its missed
//! writes when it returns (hinted handoff). State is kept only for keys on which the replicas differ.
//!
//! Source: [Bailis et al.](https://www.vldb.org/pvldb/vol5/p776_peterbailis_vldb2012.pdf), which measures the staleness
//! of such reads.
//!
//! Not modelled: read repair, and the work that replicas do for each other's requests.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::{SimDuration, Time};

use super::CopyId;
use super::merge::{Conflicts, Dot, Versions};

/// The one-way delays from the coordinator to a replica and back, or `None` if the replica is unreachable.
pub type LinkDelays = Option<(SimDuration, SimDuration)>;

/// When a key has more writes than this, the writes that all replicas have received are pruned.
const PRUNE_THRESHOLD: usize = 64;

/// The state of one key on all replicas.
#[derive(Clone, Debug, Default)]
struct KeyState {
    replicas: Vec<Versions>,
    /// The replication messages in flight: arrival time, destination replica and contents.
    in_flight: Vec<(Time, usize, Versions)>,
    /// The writes to the key, oldest first.
    writes: Vec<WriteRecord>,
    lost: BTreeSet<Dot>,
}

#[derive(Clone, Copy, Debug)]
struct WriteRecord {
    dot: Dot,
    at: Time,
    /// When the write was acknowledged to the client; `Time::MAX` if it never was.
    acknowledged: Time,
}

/// The result of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The time at which a quorum of replicas has acknowledged the write, or `None` if no quorum is reachable.
    pub at: Option<Time>,
    /// The time at which all replicas have the write, or `None` if some are unreachable.
    pub everywhere: Option<Time>,
    /// Whether the write is concurrent with another write that its coordinator had not seen.
    pub is_conflict: bool,
    /// The number of acknowledged writes that were found to be lost while this write was processed.
    pub lost: u64,
}

/// The state of all keys on which the replicas differ.
#[derive(Clone, Debug)]
pub struct LeaderlessState {
    conflicts: Conflicts,
    keys: BTreeMap<u64, KeyState>,
    /// The replicas that were removed and have not been replaced yet.
    gone: BTreeSet<usize>,
    /// The replicas whose process is down, so that other replicas cannot fetch their data.
    pub(super) down: BTreeSet<usize>,
    written: u64,
}

impl KeyState {
    /// Applies the messages that have arrived by `now`. Returns the number of acknowledged writes lost to conflict
    /// resolution.
    fn catch_up(&mut self, now: Time, conflicts: Conflicts) -> u64 {
        let mut lost = 0;
        while let Some(next) = (0..self.in_flight.len()).min_by_key(|index| self.in_flight[*index].0)
            && self.in_flight[next].0 <= now
        {
            let (_, replica, incoming) = self.in_flight.swap_remove(next);
            let dots = conflicts.receive(&mut self.replicas[replica], &incoming);
            lost += self.lose(replica, &dots);
        }
        lost
    }

    /// Records that a replica discarded the writes in `dropped` in favour of a concurrent write. Any older write that
    /// they had overwritten is lost too, unless the winning write had seen it. Returns the number of acknowledged
    /// writes lost.
    fn lose(&mut self, replica: usize, dropped: &[Dot]) -> u64 {
        let (Some(last), false) = (self.replicas[replica].writes().first(), dropped.is_empty()) else { return 0 };
        let seen = self.replicas[replica].seen();
        let is_lost =
            |record: &&WriteRecord| seen.has(record.dot) && record.dot != last.dot && !last.knew.has(record.dot);
        let lost = self.writes.iter().filter(is_lost).filter(|record| self.lost.insert(record.dot));
        lost.filter(|record| record.acknowledged < Time::MAX).count() as u64
    }

    /// Removes a replica and its disk. Returns the number of acknowledged writes that are lost because no other replica
    /// has them. The replica's replacement receives all the remaining writes.
    fn leave(&mut self, replica: usize, gone: &BTreeSet<usize>) -> u64 {
        self.in_flight.retain(|(_, to, _)| !gone.contains(to));
        let incoming = self.in_flight.iter().map(|(_, _, incoming)| incoming);
        let others =
            self.replicas.iter().enumerate().filter(|(other, _)| !gone.contains(other)).map(|(_, known)| known);
        let mut all = Versions::default();
        others.chain(incoming).for_each(|known| all.merge(known));
        let mut lost = 0;
        self.writes.retain(|record| {
            let has = all.seen().has(record.dot);
            lost += u64::from(!has && record.acknowledged < Time::MAX && !self.lost.remove(&record.dot));
            has
        });
        self.replicas.resize(self.replicas.len().max(replica + 1), Versions::default());
        self.replicas[replica] = all;
        lost
    }

    /// Whether a replica has received the write `dot` by the time `by`.
    fn has(&self, replica: usize, dot: Dot, by: Time) -> bool {
        let has = |versions: &Versions| versions.seen().has(dot);
        has(&self.replicas[replica])
            || self.in_flight.iter().any(|(at, to, incoming)| *to == replica && *at <= by && has(incoming))
    }

    fn is_settled(&self, gone: &BTreeSet<usize>) -> bool {
        let mut live =
            self.replicas.iter().enumerate().filter(|(replica, _)| !gone.contains(replica)).map(|(_, known)| known);
        let first = live.next();
        self.in_flight.is_empty() && live.all(|known| first.is_some_and(|first| first.seen() == known.seen()))
    }
}

impl LeaderlessState {
    /// Creates a state in which all replicas agree.
    pub fn new(conflicts: Conflicts) -> LeaderlessState {
        LeaderlessState { conflicts, keys: BTreeMap::new(), gone: BTreeSet::new(), down: BTreeSet::new(), written: 0 }
    }

    /// Performs a write. `at` is the coordinating replica, and `clock` is the time on that replica's clock. The write
    /// needs `need` acknowledgements, and `counts` tells which replicas count towards that quorum.
    pub fn write(
        &mut self,
        (now, clock): (Time, i64),
        key: u64,
        at: usize,
        links: &[LinkDelays],
        counts: impl Fn(usize) -> bool,
        need: usize,
    ) -> Written {
        self.written += 1;
        let forgotten = if self.written.is_multiple_of(1024) { self.forget(now) } else { 0 };
        let acknowledged = responses(now, links, counts).get(need - 1).map(|(answered, ..)| *answered);
        let known = self.keys.entry(key).or_default();
        known.replicas.resize(links.len().max(known.replicas.len()), Versions::default());
        let mut lost = forgotten + known.catch_up(now, self.conflicts);
        if known.writes.len() > PRUNE_THRESHOLD {
            let KeyState { replicas, writes, .. } = known;
            writes.retain(|record| !replicas.iter().all(|versions| versions.seen().has(record.dot)));
        }
        let is_conflict = known.writes.iter().any(|record| !known.replicas[at].seen().has(record.dot));
        let by = CopyId(at as u16);
        let number = known.replicas[at].seen().of(by) + 1;
        let dots = self.conflicts.write(&mut known.replicas[at], by, clock, 1);
        let acknowledges = acknowledged.unwrap_or(Time::MAX);
        known.writes.push(WriteRecord { dot: Dot { by, number }, at: now, acknowledged: acknowledges });
        lost += known.lose(at, &dots);
        let incoming = known.replicas[at].clone();
        let mut everywhere = Some(now);
        for (replica, link) in links.iter().enumerate().filter(|(replica, _)| *replica != at) {
            let arrives = link.map(|(outbound, _)| now + outbound);
            known.in_flight.extend(arrives.map(|arrives| (arrives, replica, incoming.clone())));
            everywhere = everywhere.zip(arrives).map(|(latest, other)| latest.max(other));
        }
        Written { at: acknowledged, everywhere, is_conflict, lost }
    }

    /// Reads a key, taking the newest of the first `need` responses. Returns when the read completes and how many
    /// acknowledged writes it misses.
    pub fn read(
        &self,
        now: Time,
        key: u64,
        links: &[LinkDelays],
        counts: impl Fn(usize) -> bool,
        need: usize,
    ) -> Option<(Time, usize)> {
        let responses = responses(now, links, counts);
        let responses = responses.get(..need)?;
        let at = responses.last().map_or(now, |(at, ..)| *at);
        let Some(known) = self.keys.get(&key) else { return Some((at, 0)) };
        let is_seen =
            |record: &WriteRecord| responses.iter().any(|(_, asked, replica)| known.has(*replica, record.dot, *asked));
        let newer = known.writes.iter().rev().take_while(|record| !is_seen(record));
        Some((at, newer.filter(|record| record.acknowledged <= now).count()))
    }

    /// Sends a reconnected replica the writes that it missed. They arrive after `delay`. Returns the replication lag of
    /// each of those writes, and the number of acknowledged writes found to be lost.
    pub fn rejoin(&mut self, now: Time, replica: usize, delay: SimDuration) -> (Vec<SimDuration>, u64) {
        let mut took = Vec::new();
        let mut lost = 0;
        self.gone.remove(&replica);
        for known in self.keys.values_mut() {
            lost += known.catch_up(now, self.conflicts);
            known.replicas.resize(known.replicas.len().max(replica + 1), Versions::default());
            let running = || (0..known.replicas.len()).filter(|other| !self.down.contains(other));
            let missed = known.writes.iter().filter(|record| !known.has(replica, record.dot, Time::MAX));
            let missed = missed.filter(|record| running().any(|other| known.has(other, record.dot, Time::MAX)));
            let missed: Vec<SimDuration> = missed.map(|record| now.since(record.at) + delay).collect();
            if !missed.is_empty() {
                let mut all = known.replicas[replica].clone();
                running().for_each(|other| all.merge(&known.replicas[other]));
                let in_flight = known.in_flight.iter().filter(|(_, to, _)| !self.down.contains(to));
                in_flight.for_each(|(.., incoming)| all.merge(incoming));
                known.in_flight.push((now + delay, replica, all));
            }
            took.extend(missed);
        }
        (took, lost)
    }

    /// Removes a replica permanently. Returns the number of acknowledged writes lost with it.
    pub fn leave(&mut self, now: Time, replica: usize) -> u64 {
        self.gone.insert(replica);
        let all = self.keys.values_mut();
        all.map(|known| known.catch_up(now, self.conflicts) + known.leave(replica, &self.gone)).sum()
    }

    /// Drops the state of keys on which all replicas agree. Returns the number of acknowledged writes found to be lost.
    pub fn forget(&mut self, now: Time) -> u64 {
        let mut lost = 0;
        self.keys.retain(|_, known| {
            lost += known.catch_up(now, self.conflicts);
            !known.is_settled(&self.gone)
        });
        lost
    }

    /// Panics unless all running replicas agree on the writes made at least `long` ago. For tests.
    pub(super) fn check_recovered(&self, now: Time, long: SimDuration) {
        for (key, known) in &self.keys {
            let old = known.writes.iter().filter(|record| record.at + long <= now);
            let live = || {
                (0..known.replicas.len()).filter(|replica| !self.gone.contains(replica) && !self.down.contains(replica))
            };
            let old = old.filter(|record| live().any(|replica| known.has(replica, record.dot, now)));
            let mut replicas = old.flat_map(|record| live().map(|replica| known.has(replica, record.dot, now)));
            assert!(replicas.all(|has| has), "a replica is missing a write to {key}");
        }
    }

    /// Returns the number of keys on which the replicas differ.
    pub fn differing(&self) -> usize {
        self.keys.len()
    }
}

/// Returns `(response time, request arrival time, replica)` for each reachable replica that counts towards the quorum,
/// earliest response first.
fn responses(now: Time, links: &[LinkDelays], counts: impl Fn(usize) -> bool) -> Vec<(Time, Time, usize)> {
    let answer = |(replica, link): (usize, &LinkDelays)| {
        link.map(|(outbound, back)| (now + outbound + back, now + outbound, replica))
    };
    let mut responses: Vec<_> =
        links.iter().enumerate().filter(|(replica, _)| counts(*replica)).filter_map(answer).collect();
    responses.sort_unstable();
    responses
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: SimDuration = SimDuration::from_millis(1);
    const FAR: LinkDelays = Some((SimDuration::from_millis(50), SimDuration::from_millis(50)));
    const ALL: fn(usize) -> bool = |_| true;

    /// The delays from replica 0 to itself, to a near replica and to a far replica.
    const FROM_0: [LinkDelays; 3] = [Some((SimDuration::ZERO, SimDuration::ZERO)), Some((MS, MS)), FAR];
    const FROM_2: [LinkDelays; 3] = [FAR, FAR, Some((SimDuration::ZERO, SimDuration::ZERO))];
    const LAST: Conflicts = Conflicts::LastWriterWins { clock_error: SimDuration::ZERO };

    fn at(ms: u64) -> Time {
        Time::ZERO + MS * ms
    }

    fn write(state: &mut LeaderlessState, now: u64, replica: usize, need: usize) -> Written {
        state.write((at(now), now as i64), 7, replica, if replica == 0 { &FROM_0 } else { &FROM_2 }, ALL, need)
    }

    #[test]
    fn read_below_quorum_misses_writes_in_flight() {
        let mut state = LeaderlessState::new(LAST);
        assert_eq!(write(&mut state, 0, 0, 2).at, Some(at(2)));
        // The far replica gets the write only after 50 ms, but a read quorum of two always overlaps the write quorum of
        // two.
        assert_eq!(state.read(at(10), 7, &FROM_2, ALL, 1), Some((at(10), 1)));
        assert_eq!(state.read(at(50), 7, &FROM_2, ALL, 1), Some((at(50), 0)));
        assert_eq!(state.read(at(10), 7, &FROM_2, ALL, 2), Some((at(110), 0)));
        // The write has not been acknowledged yet, so missing it is not a stale read.
        assert_eq!(state.read(at(1), 7, &FROM_2, ALL, 1), Some((at(1), 0)));
        assert_eq!((state.forget(at(49)), state.differing()), (0, 1));
        assert_eq!((state.forget(at(50)), state.differing()), (0, 0));
    }

    #[test]
    fn concurrent_writes_lose_data_only_with_last_writer_wins() {
        for (conflicts, lost) in [(LAST, 1), (Conflicts::Siblings, 0), (Conflicts::Merge, 0)] {
            let mut state = LeaderlessState::new(conflicts);
            write(&mut state, 0, 0, 1);
            assert!(write(&mut state, 20, 2, 1).is_conflict);
            // By 80 ms, every replica has both writes.
            let third = write(&mut state, 80, 0, 1);
            assert_eq!((third.is_conflict, third.lost), (false, lost), "{conflicts:?}");
        }
    }

    #[test]
    fn rejoining_replica_receives_missed_writes() {
        let mut state = LeaderlessState::new(LAST);
        let links = [FROM_0[0], FROM_0[1], None];
        let written = state.write((at(0), 0), 7, 0, &links, ALL, 2);
        assert_eq!((written.at, written.everywhere), (Some(at(2)), None));
        assert_eq!(state.write((at(0), 0), 8, 0, &links, ALL, 3).at, None);
        // Meanwhile, the unreachable replica accepts a write of its own.
        write(&mut state, 10, 2, 1);
        assert_eq!(state.rejoin(at(1000), 2, MS * 50), (vec![MS * 1050; 2], 1));
        assert_eq!((state.forget(at(1050)), state.differing()), (0, 0));
    }
}
