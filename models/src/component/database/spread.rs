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
pub type Way = Option<(SimDuration, SimDuration)>;

/// When a key has more writes than this, the writes that all replicas have received are pruned.
const WRITES_MANY: usize = 64;

/// The state of one key on all replicas.
#[derive(Clone, Debug, Default)]
struct Known {
    copies: Vec<Versions>,
    /// The replication messages in flight: arrival time, destination replica and contents.
    coming: Vec<(Time, usize, Versions)>,
    /// The writes to the key, oldest first.
    writes: Vec<Made>,
    lost: BTreeSet<Dot>,
}

#[derive(Clone, Copy, Debug)]
struct Made {
    dot: Dot,
    at: Time,
    /// When the write was acknowledged to the client; `Time::MAX` if it never was.
    acknowledged: Time,
}

/// The result of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// When a quorum of replicas has acknowledged the write.
    pub at: Option<Time>,
    /// When all replicas have the write, or `None` if some are unreachable.
    pub everywhere: Option<Time>,
    /// Whether the write is concurrent with another write that its coordinator had not seen.
    pub is_conflict: bool,
    /// How many acknowledged writes turn out to be lost.
    pub lost: u64,
}

/// The state of all keys on which the replicas differ.
#[derive(Clone, Debug)]
pub struct LeaderlessState {
    conflicts: Conflicts,
    keys: BTreeMap<u64, Known>,
    /// The replicas that were removed and have not been replaced yet.
    gone: BTreeSet<usize>,
    /// The replicas whose process is down, so that other replicas cannot fetch their data.
    pub(super) down: BTreeSet<usize>,
    written: u64,
}

impl Known {
    /// Applies the messages that have arrived by `now`. Returns the number of acknowledged writes lost to conflict
    /// resolution.
    fn catch_up(&mut self, now: Time, conflicts: Conflicts) -> u64 {
        let mut lost = 0;
        while let Some(next) = (0..self.coming.len()).min_by_key(|index| self.coming[*index].0)
            && self.coming[next].0 <= now
        {
            let (_, copy, heard) = self.coming.swap_remove(next);
            let dots = conflicts.receive(&mut self.copies[copy], &heard);
            lost += self.lose(copy, &dots);
        }
        lost
    }

    /// Records that a replica dropped writes in favour of a concurrent write. The writes that they had replaced are
    /// lost too, unless the winning write had seen them. Returns the number of acknowledged writes lost.
    fn lose(&mut self, copy: usize, dropped: &[Dot]) -> u64 {
        let (Some(last), false) = (self.copies[copy].writes().first(), dropped.is_empty()) else { return 0 };
        let seen = self.copies[copy].seen();
        let is_lost = |made: &&Made| seen.has(made.dot) && made.dot != last.dot && !last.knew.has(made.dot);
        let lost = self.writes.iter().filter(is_lost).filter(|made| self.lost.insert(made.dot));
        lost.filter(|made| made.acknowledged < Time::MAX).count() as u64
    }

    /// Removes a replica and its disk. Returns the number of acknowledged writes that no other replica has. Its
    /// replacement receives all other writes.
    fn leave(&mut self, copy: usize, gone: &BTreeSet<usize>) -> u64 {
        self.coming.retain(|(_, to, _)| !gone.contains(to));
        let heard = self.coming.iter().map(|(_, _, heard)| heard);
        let others = self.copies.iter().enumerate().filter(|(other, _)| !gone.contains(other)).map(|(_, known)| known);
        let mut all = Versions::default();
        others.chain(heard).for_each(|known| all.merge(known));
        let mut lost = 0;
        self.writes.retain(|made| {
            let has = all.seen().has(made.dot);
            lost += u64::from(!has && made.acknowledged < Time::MAX && !self.lost.remove(&made.dot));
            has
        });
        self.copies.resize(self.copies.len().max(copy + 1), Versions::default());
        self.copies[copy] = all;
        lost
    }

    /// Whether a replica has received the write `dot` by the time `by`.
    fn has(&self, copy: usize, dot: Dot, by: Time) -> bool {
        let has = |versions: &Versions| versions.seen().has(dot);
        has(&self.copies[copy]) || self.coming.iter().any(|(at, to, heard)| *to == copy && *at <= by && has(heard))
    }

    fn is_settled(&self, gone: &BTreeSet<usize>) -> bool {
        let mut there = self.copies.iter().enumerate().filter(|(copy, _)| !gone.contains(copy)).map(|(_, known)| known);
        let first = there.next();
        self.coming.is_empty() && there.all(|known| first.is_some_and(|first| first.seen() == known.seen()))
    }
}

impl LeaderlessState {
    /// Creates a state in which all replicas agree.
    pub fn new(conflicts: Conflicts) -> LeaderlessState {
        LeaderlessState { conflicts, keys: BTreeMap::new(), gone: BTreeSet::new(), down: BTreeSet::new(), written: 0 }
    }

    /// Performs a write coordinated by replica `at`, whose clock shows `clock`. The quorum is `need` of the replicas
    /// for which `counts` returns true.
    pub fn write(
        &mut self,
        (now, clock): (Time, i64),
        key: u64,
        at: usize,
        ways: &[Way],
        counts: impl Fn(usize) -> bool,
        need: usize,
    ) -> Written {
        self.written += 1;
        let forgotten = if self.written.is_multiple_of(1024) { self.forget(now) } else { 0 };
        let acknowledged = answers(now, ways, counts).get(need - 1).map(|(answered, ..)| *answered);
        let known = self.keys.entry(key).or_default();
        known.copies.resize(ways.len().max(known.copies.len()), Versions::default());
        let mut lost = forgotten + known.catch_up(now, self.conflicts);
        if known.writes.len() > WRITES_MANY {
            let Known { copies, writes, .. } = known;
            writes.retain(|made| !copies.iter().all(|versions| versions.seen().has(made.dot)));
        }
        let is_conflict = known.writes.iter().any(|made| !known.copies[at].seen().has(made.dot));
        let by = CopyId(at as u16);
        let number = known.copies[at].seen().of(by) + 1;
        let dots = self.conflicts.write(&mut known.copies[at], by, clock, 1);
        let acknowledges = acknowledged.unwrap_or(Time::MAX);
        known.writes.push(Made { dot: Dot { by, number }, at: now, acknowledged: acknowledges });
        lost += known.lose(at, &dots);
        let heard = known.copies[at].clone();
        let mut everywhere = Some(now);
        for (copy, way) in ways.iter().enumerate().filter(|(copy, _)| *copy != at) {
            let arrives = way.map(|(there, _)| now + there);
            known.coming.extend(arrives.map(|arrives| (arrives, copy, heard.clone())));
            everywhere = everywhere.zip(arrives).map(|(one, other)| one.max(other));
        }
        Written { at: acknowledged, everywhere, is_conflict, lost }
    }

    /// Reads a key, taking the newest of the first `need` responses. Returns when the read completes and how many
    /// acknowledged writes it misses.
    pub fn read(
        &self,
        now: Time,
        key: u64,
        ways: &[Way],
        counts: impl Fn(usize) -> bool,
        need: usize,
    ) -> Option<(Time, usize)> {
        let answers = answers(now, ways, counts);
        let answers = answers.get(..need)?;
        let at = answers.last().map_or(now, |(at, ..)| *at);
        let Some(known) = self.keys.get(&key) else { return Some((at, 0)) };
        let is_seen = |made: &Made| answers.iter().any(|(_, asked, copy)| known.has(*copy, made.dot, *asked));
        let newer = known.writes.iter().rev().take_while(|made| !is_seen(made));
        Some((at, newer.filter(|made| made.acknowledged <= now).count()))
    }

    /// Sends its missed writes to a replica that is reachable again; they arrive after `delay`. Returns the replication
    /// lag of each of those writes, and the number of acknowledged writes found to be lost.
    pub fn rejoin(&mut self, now: Time, copy: usize, way: SimDuration) -> (Vec<SimDuration>, u64) {
        let (mut took, mut lost) = (Vec::new(), 0);
        self.gone.remove(&copy);
        for known in self.keys.values_mut() {
            lost += known.catch_up(now, self.conflicts);
            known.copies.resize(known.copies.len().max(copy + 1), Versions::default());
            let running = || (0..known.copies.len()).filter(|other| !self.down.contains(other));
            let missed = known.writes.iter().filter(|made| !known.has(copy, made.dot, Time::MAX));
            let missed = missed.filter(|made| running().any(|other| known.has(other, made.dot, Time::MAX)));
            let missed: Vec<SimDuration> = missed.map(|made| now.since(made.at) + way).collect();
            if !missed.is_empty() {
                let mut all = known.copies[copy].clone();
                running().for_each(|other| all.merge(&known.copies[other]));
                let coming = known.coming.iter().filter(|(_, to, _)| !self.down.contains(to));
                coming.for_each(|(.., heard)| all.merge(heard));
                known.coming.push((now + way, copy, all));
            }
            took.extend(missed);
        }
        (took, lost)
    }

    /// Removes a replica permanently. Returns the number of acknowledged writes lost with it.
    pub fn leave(&mut self, now: Time, copy: usize) -> u64 {
        self.gone.insert(copy);
        let all = self.keys.values_mut();
        all.map(|known| known.catch_up(now, self.conflicts) + known.leave(copy, &self.gone)).sum()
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
            let old = known.writes.iter().filter(|made| made.at + long <= now);
            let there =
                || (0..known.copies.len()).filter(|copy| !self.gone.contains(copy) && !self.down.contains(copy));
            let old = old.filter(|made| there().any(|copy| known.has(copy, made.dot, now)));
            let mut copies = old.flat_map(|made| there().map(|copy| known.has(copy, made.dot, now)));
            assert!(copies.all(|has| has), "a copy misses a write to {key}");
        }
    }

    /// Returns the number of keys on which the replicas differ.
    pub fn differing(&self) -> usize {
        self.keys.len()
    }
}

/// Returns `(response time, request arrival time, replica)` for each reachable replica that counts towards the quorum,
/// earliest response first.
fn answers(now: Time, ways: &[Way], counts: impl Fn(usize) -> bool) -> Vec<(Time, Time, usize)> {
    let answer = |(copy, way): (usize, &Way)| way.map(|(there, back)| (now + there + back, now + there, copy));
    let mut answers: Vec<_> = ways.iter().enumerate().filter(|(copy, _)| counts(*copy)).filter_map(answer).collect();
    answers.sort_unstable();
    answers
}

#[doc(hidden)]
#[deprecated(note = "renamed to `LeaderlessState`")]
pub use self::LeaderlessState as Spread;

#[cfg(test)]
mod tests {
    use super::*;

    const MS: SimDuration = SimDuration::from_millis(1);
    const FAR: Way = Some((SimDuration::from_millis(50), SimDuration::from_millis(50)));
    const ALL: fn(usize) -> bool = |_| true;

    /// The delays from replica 0 to itself, to a near replica and to a far replica.
    const FROM_0: [Way; 3] = [Some((SimDuration::ZERO, SimDuration::ZERO)), Some((MS, MS)), FAR];
    const FROM_2: [Way; 3] = [FAR, FAR, Some((SimDuration::ZERO, SimDuration::ZERO))];
    const LAST: Conflicts = Conflicts::LastWriterWins { clock_error: SimDuration::ZERO };

    fn at(ms: u64) -> Time {
        Time::ZERO + MS * ms
    }

    fn write(spread: &mut LeaderlessState, now: u64, copy: usize, need: usize) -> Written {
        spread.write((at(now), now as i64), 7, copy, if copy == 0 { &FROM_0 } else { &FROM_2 }, ALL, need)
    }

    #[test]
    fn a_read_that_asks_too_few_misses_what_is_on_its_way() {
        let mut spread = LeaderlessState::new(LAST);
        assert_eq!(write(&mut spread, 0, 0, 2).at, Some(at(2)));
        // The far replica gets the write only after 50 ms, but a read quorum of two always overlaps the write quorum of
        // two.
        assert_eq!(spread.read(at(10), 7, &FROM_2, ALL, 1), Some((at(10), 1)));
        assert_eq!(spread.read(at(50), 7, &FROM_2, ALL, 1), Some((at(50), 0)));
        assert_eq!(spread.read(at(10), 7, &FROM_2, ALL, 2), Some((at(110), 0)));
        // The write has not been acknowledged yet, so missing it is not a stale read.
        assert_eq!(spread.read(at(1), 7, &FROM_2, ALL, 1), Some((at(1), 0)));
        assert_eq!((spread.forget(at(49)), spread.differing()), (0, 1));
        assert_eq!((spread.forget(at(50)), spread.differing()), (0, 0));
    }

    #[test]
    fn two_that_do_not_know_of_each_other_are_a_conflict() {
        for (conflicts, lost) in [(LAST, 1), (Conflicts::Siblings, 0), (Conflicts::Merge, 0)] {
            let mut spread = LeaderlessState::new(conflicts);
            write(&mut spread, 0, 0, 1);
            assert!(write(&mut spread, 20, 2, 1).is_conflict);
            // By 80 ms, every replica has both writes.
            let third = write(&mut spread, 80, 0, 1);
            assert_eq!((third.is_conflict, third.lost), (false, lost), "{conflicts:?}");
        }
    }

    #[test]
    fn who_was_away_gets_what_it_has_missed() {
        let mut spread = LeaderlessState::new(LAST);
        let ways = [FROM_0[0], FROM_0[1], None];
        let written = spread.write((at(0), 0), 7, 0, &ways, ALL, 2);
        assert_eq!((written.at, written.everywhere), (Some(at(2)), None));
        assert_eq!(spread.write((at(0), 0), 8, 0, &ways, ALL, 3).at, None);
        // Meanwhile, the unreachable replica accepts a write of its own.
        write(&mut spread, 10, 2, 1);
        assert_eq!(spread.rejoin(at(1000), 2, MS * 50), (vec![MS * 1050; 2], 1));
        assert_eq!((spread.forget(at(1050)), spread.differing()), (0, 0));
    }
}
