//! Log replication from the leader of a shard to its followers.
//!
//! ```text
//! leader    1 2 3 4 5 6 7 8         each write has a position in the log
//! follower  1 2 3 4 5 . .           received: on the follower's disk, safe if the leader fails
//!           1 2 3                   applied: visible to reads on the follower
//! ```
//!
//! The time at which a follower has a write is computed from the time of the write, the network delay and the
//! follower's backlog. The module therefore schedules no events: every query passes the current time. A database leaves
//! only the receipt to that computation, and reports when a follower's CPU has applied a write.
//!
//! Source: measurements of [PostgreSQL](https://www.postgresql.org/docs/15/warm-standby.html) streaming replication.
//!
//! Not modelled: cascading replication, delayed replicas, and the time that a former leader needs to rewind to its
//! successor's log.

use std::collections::{BTreeMap, VecDeque};

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SimDuration, Time};

use super::CopyId;

/// A write's number in the log, from 1.
pub type Position = u64;

/// Commit level: what a write waits for before it is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Commit {
    /// Nothing. The leader flushes the write to disk up to 200ms later, and a crash loses unflushed writes (`off` in
    /// PostgreSQL).
    Off,
    /// The flush to the leader's disk (`local` in PostgreSQL). This is the strongest effective level without
    /// `synchronous` followers.
    Local,
    /// Receipt by the synchronous followers (`on` in PostgreSQL). The write is durable there, but may not be visible to
    /// reads yet.
    #[default]
    Received,
    /// Replay on the synchronous followers, so that reads there see the write (`remote_apply` in PostgreSQL).
    Applied,
}

/// Synchronous replication: the followers that a write waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Synchronous {
    /// No followers: replication is asynchronous.
    #[default]
    Nobody,
    /// Any N followers.
    Any(u16),
    /// The N nearest connected followers, even if they hang.
    First(u16),
    /// Enough followers that a majority of all replicas, including the leader, has the write.
    Majority,
}

impl Synchronous {
    /// Returns the number of followers that a write waits for, in a shard with `copies` replicas.
    pub fn count(self, copies: usize) -> usize {
        match self {
            Synchronous::Nobody => 0,
            Synchronous::Any(count) | Synchronous::First(count) => usize::from(count),
            Synchronous::Majority => copies / 2,
        }
    }
}

/// The settings of log replication.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LogReplicationSettings {
    /// The commit level that a write must reach before it is acknowledged.
    pub commit: Commit,
    /// The followers that a write waits for.
    pub synchronous: Synchronous,
    /// The maximum time that a write waits for followers. The leader then replicates asynchronously until they catch
    /// up.
    pub patience: Option<SimDuration>,
    /// The time that a follower takes to apply one write. Writes are applied serially.
    pub apply: SimDuration,
}

/// The state of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The replica is running and connected, as a follower or as the leader.
    Up,
    /// The replica is partitioned from the leader. It still applies the writes that it has received.
    Cut,
    /// The replica's process is paused.
    Frozen,
    /// The replica's process has exited, but its disk is intact.
    Down,
}

/// The position of a write that no replica has.
const LOST: Position = Position::MAX;

/// The interval at which the leader flushes asynchronous commits to disk (`wal_writer_delay`).
const FLUSH: SimDuration = SimDuration::from_millis(200);

/// How long the leader treats an unresponsive follower as connected (`wal_sender_timeout`).
const SILENCE_MAX: SimDuration = SimDuration::from_secs(60);

/// The maximum number of writes retained for lagging followers. A follower that needs older writes requires a full
/// sync.
const KEPT_MAX: usize = 1_000_000;

#[derive(Clone, Copy, Debug)]
struct Entry {
    key: u64,
    writer: u64,
    /// The earliest time at which the write can be sent to followers.
    at: Time,
    is_acknowledged: bool,
}

#[derive(Clone, Debug)]
struct Replica {
    state: State,
    /// When the replica stopped responding, if it is not up.
    silent_since: Time,
    /// The one-way network delay from the leader.
    delay: SimDuration,
    /// What faults add to the next write, and to its acknowledgement.
    added: [SimDuration; 2],
    /// What faults have added to the acknowledgements of the pending writes.
    late_acknowledgements: BTreeMap<Position, SimDuration>,
    /// The factor by which applying a write is slower than usual.
    slowness: f64,
    /// The position up to which all writes are received and applied, and are no longer tracked individually.
    settled: Position,
    /// The times at which each write after `settled` is received and applied.
    pending: VecDeque<(Time, Time)>,
    /// The time at which the initial sync completes.
    synced_at: Time,
}

impl Replica {
    fn received(&self, now: Time) -> Position {
        self.settled + self.pending.partition_point(|(received, _)| *received <= now) as Position
    }

    fn applied(&self, now: Time) -> Position {
        self.settled + self.pending.partition_point(|(_, applied)| *applied <= now) as Position
    }

    /// The position of the last write that was sent to the replica.
    fn sent(&self) -> Position {
        self.settled + self.pending.len() as Position
    }

    /// Sends the next write to the replica. The write leaves the leader at time `at`.
    /// It takes `apply` to apply it, or waits for [`ShardReplicas::apply`].
    fn send(&mut self, at: Time, apply: Option<SimDuration>) {
        let (last_received, last_applied) = self.pending.back().copied().unwrap_or_default();
        let received = (at + self.delay + self.added[0]).max(last_received).max(self.synced_at);
        let applied = apply.map_or(Time::MAX, |apply| received.max(last_applied) + apply.scale(self.slowness));
        self.pending.push_back((received, applied));

        if self.added[1] > SimDuration::ZERO {
            self.late_acknowledgements.insert(self.sent(), self.added[1]);
        } else if !self.late_acknowledgements.is_empty() {
            self.late_acknowledgements.remove(&self.sent());
        }
    }

    /// The time that the acknowledgement of a pending write takes to reach the leader.
    fn return_delay(&self, position: Position) -> SimDuration {
        self.delay + self.late_acknowledgements.get(&position).copied().unwrap_or_default()
    }

    /// The time at which the replica's acknowledgement of a write reaches the leader, or `None` if that is not known
    /// yet.
    fn acknowledges(&self, position: Position, commit: Commit) -> Option<Time> {
        let Some(index) = position.checked_sub(self.settled + 1) else { return Some(Time::ZERO) };
        let &(received, applied) = self.pending.get(index as usize)?;
        let has = if commit == Commit::Applied { applied } else { received };
        // An acknowledgement that would arrive after the replica became unresponsive is lost.
        let heard = if self.state == State::Up { Time::MAX } else { self.silent_since };
        (has < Time::MAX).then(|| has + self.return_delay(position)).filter(|at| *at <= heard)
    }
}

/// The replicas of one shard, and their positions in the leader's log.
#[derive(Clone, Debug)]
pub struct ShardReplicas {
    following: LogReplicationSettings,
    /// The replicas by id. Permanently removed replicas are `None`.
    copies: Vec<Option<Replica>>,
    leader: Option<CopyId>,
    /// The position up to which the log has been discarded, normally because all replicas have applied it.
    settled: Position,
    log: VecDeque<Entry>,
    /// For each key in the log, the position of its last acknowledged write.
    acknowledged: BTreeMap<u64, Position>,
    /// For each key that an unfinished transaction has written, the position of the last such write.
    undecided: BTreeMap<u64, Position>,
    /// The writes that await acknowledgement, in log order: position, writer and start time.
    waiting: VecDeque<(Position, u64, Time)>,
    first_lost: Option<u64>,
    /// The position of the last acknowledged write of every key, or [`LOST`]. It is kept only for fresh reads.
    history: Option<BTreeMap<u64, Position>>,
    /// Whether the wait for synchronous followers timed out, so that the leader replicates asynchronously.
    is_asynchronous: bool,
    /// The time that a follower takes to apply a write. `None` if the caller reports when it has.
    apply: Option<SimDuration>,
}

/// The result of promoting a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promoted {
    /// The time at which the new leader has applied all writes that it received, and can serve requests.
    pub at: Time,
    /// The number of acknowledged writes that the new leader never received.
    pub lost: u64,
}

impl ShardReplicas {
    /// Creates a shard without replicas.
    pub fn new(following: LogReplicationSettings) -> ShardReplicas {
        let (copies, log, acknowledged, undecided, waiting) = Default::default();
        ShardReplicas {
            following,
            copies,
            leader: None,
            settled: 0,
            log,
            acknowledged,
            undecided,
            waiting,
            first_lost: None,
            history: None,
            is_asynchronous: false,
            apply: Some(following.apply),
        }
    }

    /// Creates a shard whose followers apply writes only through [`ShardReplicas::apply`].
    pub(in crate::component) fn with_manual_apply(following: LogReplicationSettings) -> ShardReplicas {
        ShardReplicas { apply: None, ..ShardReplicas::new(following) }
    }

    /// When a follower receives the first write that it has not applied, and how many such writes it has at `now`.
    pub(super) fn waiting_to_apply(&self, now: Time, id: CopyId) -> Option<(Time, u64)> {
        let copy = self.copies[id.index()].as_ref()?;
        let first = copy.pending.partition_point(|(_, applied)| *applied < Time::MAX);
        let (received, _) = *copy.pending.get(first)?;
        Some((received, copy.received(now).saturating_sub(copy.settled + first as Position)))
    }

    /// Records that a follower has applied the next `writes` that it has received.
    pub(in crate::component) fn apply(&mut self, now: Time, id: CopyId, writes: u64) {
        let Some(copy) = &mut self.copies[id.index()] else { return };
        let first = copy.pending.partition_point(|(_, applied)| *applied < Time::MAX);
        for (received, applied) in copy.pending.range_mut(first..).take(writes as usize) {
            if *received <= now {
                *applied = now;
            }
        }
    }

    /// Stops sending writes to a follower until it has a new copy of the shard. It keeps its old data until then.
    pub(in crate::component) fn begin_copy(&mut self, now: Time, id: CopyId) {
        if let Some(copy) = &mut self.copies[id.index()] {
            copy.settled = copy.received(now);
            copy.pending.clear();
            copy.synced_at = Time::MAX;
        }
    }

    pub(in crate::component) fn finish_copy(&mut self, now: Time, id: CopyId) {
        let last = self.last();
        if let Some(copy) = self.copies[id.index()].as_mut().filter(|copy| copy.synced_at == Time::MAX) {
            copy.settled = last;
            copy.synced_at = now;
        }
    }

    /// The position of the last write.
    pub(in crate::component) fn last(&self) -> Position {
        self.settled + self.log.len() as Position
    }

    /// Returns the leader, even if it is down.
    pub fn leader(&self) -> Option<CopyId> {
        self.leader
    }

    /// Returns the state of a replica.
    pub fn state(&self, id: CopyId) -> State {
        self.copies[id.index()].as_ref().map_or(State::Down, |copy| copy.state)
    }

    /// Returns the ids of the replicas that have not been removed.
    pub fn ids(&self) -> impl Iterator<Item = CopyId> {
        (0..self.copies.len()).map(CopyId::from_index).filter(|id| self.copies[id.index()].is_some())
    }

    /// Adds a replica whose initial sync completes at `synced_at`. The first replica becomes the leader.
    pub fn add(&mut self, synced_at: Time) -> CopyId {
        let copy = Replica {
            state: State::Up,
            silent_since: Time::ZERO,
            delay: SimDuration::ZERO,
            added: [SimDuration::ZERO; 2],
            late_acknowledgements: BTreeMap::new(),
            slowness: 1.0,
            settled: self.last(),
            pending: VecDeque::new(),
            synced_at,
        };
        let id = CopyId::from_index(self.copies.iter().position(Option::is_none).unwrap_or(self.copies.len()));
        if id.index() == self.copies.len() {
            self.copies.push(None);
        }
        self.copies[id.index()] = Some(copy);
        if self.leader.is_none() && self.ids().count() == 1 {
            self.leader = Some(id);
        }
        id
    }

    /// Permanently removes a replica and its disk.
    pub fn remove(&mut self, now: Time, id: CopyId) {
        self.copies[id.index()] = None;
        if self.leader == Some(id) {
            self.leader = None;
        }
        self.trim_log(now);
    }

    /// Sets a replica's network delay from the leader, and the factor by which it applies writes more slowly than
    /// usual.
    pub fn place(&mut self, id: CopyId, delay: SimDuration, slowness: f64) {
        if let Some(copy) = &mut self.copies[id.index()] {
            (copy.delay, copy.slowness) = (delay, slowness);
        }
    }

    /// Sets what faults add to the next writes that are sent to a replica, and to their acknowledgements. A connection
    /// that is silent for too long is replaced.
    pub(super) fn set_added_delays(&mut self, id: CopyId, added: [SimDuration; 2]) {
        if let Some(copy) = &mut self.copies[id.index()] {
            copy.added = added.map(|duration| duration.min(SILENCE_MAX));
        }
    }

    /// Whether a replica has completed its initial sync.
    pub fn is_whole(&self, now: Time, id: CopyId) -> bool {
        self.copies[id.index()].as_ref().is_some_and(|copy| copy.synced_at <= now)
    }

    /// Marks every replica's initial sync as complete. Used after the shard has lost all its data, when there is
    /// nothing left to copy.
    pub fn begin_anew(&mut self, now: Time) {
        for index in 0..self.copies.len() {
            self.finish_copy(now, CopyId::from_index(index));
        }
        self.copies.iter_mut().flatten().for_each(|copy| copy.synced_at = now.min(copy.synced_at));
    }

    /// Returns a replica's replication lag: the age of the oldest write that it has not applied. It is zero for the
    /// leader.
    pub fn lag(&self, now: Time, id: CopyId) -> SimDuration {
        let Some(copy) = self.copies[id.index()].as_ref().filter(|_| self.leader != Some(id)) else {
            return SimDuration::ZERO;
        };
        let next = copy.applied(now).saturating_sub(self.settled);
        self.log.get(next as usize).map_or(SimDuration::ZERO, |entry| now.since(entry.at.min(now)))
    }

    /// The number of writes that a follower has not applied. It is zero for the leader.
    pub(in crate::component) fn unapplied(&self, now: Time, id: CopyId) -> u64 {
        let follower = self.copies[id.index()].as_ref().filter(|_| self.leader != Some(id));
        follower.map_or(0, |copy| self.last().saturating_sub(copy.applied(now)))
    }

    /// Whether a read of `key` on this replica would miss an acknowledged write.
    pub fn is_stale(&self, now: Time, id: CopyId, key: u64) -> bool {
        let last = self.acknowledged.get(&key);
        last.is_some_and(|last| {
            self.leader != Some(id) && self.copies[id.index()].as_ref().is_some_and(|copy| copy.applied(now) < *last)
        })
    }

    /// Starts to remember every key, so that [`ShardReplicas::is_lost`] can answer.
    pub(super) fn keep_history(&mut self) {
        self.history.get_or_insert_default();
    }

    /// Records a write that a former leader has acknowledged.
    pub(super) fn lose_write(&mut self, key: u64) {
        if let Some(history) = &mut self.history {
            history.insert(key, LOST);
        }
    }

    /// Whether the last acknowledged write of `key` has been lost.
    pub(super) fn is_lost(&self, key: u64) -> bool {
        self.history.as_ref().is_some_and(|history| history.get(&key) == Some(&LOST))
    }

    /// Appends a write on the leader. Returns true if it is acknowledged immediately. Otherwise
    /// [`ShardReplicas::committed`] returns `writer` later.
    ///
    /// Panics if there is no leader.
    pub fn write(&mut self, now: Time, key: u64, writer: u64) -> bool {
        let leader = self.leader.expect("a write needs a leader");
        let commit = self.following.commit;
        let at = match commit {
            Commit::Off => next_flush(now),
            _ => now,
        };
        self.log.push_back(Entry { key, writer, at, is_acknowledged: false });
        let position = self.last();
        for (id, copy) in self.copies.iter_mut().enumerate() {
            let Some(copy) = copy.as_mut().filter(|copy| id != leader.index() && copy.state == State::Up) else {
                continue;
            };
            if copy.synced_at < Time::MAX {
                copy.send(at, self.apply);
            }
        }
        self.is_asynchronous = self.is_asynchronous && !self.has_caught_up(now);
        let waits = matches!(commit, Commit::Received | Commit::Applied) && self.needed() > 0 && !self.is_asynchronous;
        if waits {
            self.waiting.push_back((position, writer, now));
        } else {
            self.acknowledge(position);
        }
        if self.log.len() > 2 * KEPT_MAX || self.log.len().is_multiple_of(64) {
            self.trim_log(now);
        }
        !waits
    }

    /// The number of followers that a write waits for.
    fn needed(&self) -> usize {
        self.following.synchronous.count(self.ids().count())
    }

    /// Whether fewer followers are connected and in sync than a write waits for.
    pub(super) fn lacks_followers(&self, now: Time) -> bool {
        let follows = |id: &CopyId| self.leader != Some(*id) && self.state(*id) == State::Up && self.is_whole(now, *id);
        self.ids().filter(follows).count() < self.needed()
    }

    /// Whether enough followers have caught up for synchronous replication. A follower has caught up if it is at most
    /// one write behind.
    fn has_caught_up(&self, now: Time) -> bool {
        let has = |id: &CopyId| self.leader != Some(*id) && self.missing(now, *id) <= 1;
        self.ids().filter(has).count() >= self.needed()
    }

    fn acknowledge(&mut self, position: Position) {
        let index = position.checked_sub(self.settled + 1);
        if let Some(entry) = index.and_then(|index| self.log.get_mut(index as usize)) {
            entry.is_acknowledged = true;
            self.acknowledged.insert(entry.key, position);
            if let Some(history) = &mut self.history {
                history.insert(entry.key, position);
            }
        }
    }

    /// Marks the latest write to `key` as part of a transaction. The write does not count as acknowledged until the
    /// transaction commits.
    pub fn hold(&mut self, key: u64) {
        let Some(position) = self.acknowledged.remove(&key) else { return };
        if let Some(entry) = self.log.get_mut((position - self.settled - 1) as usize) {
            entry.is_acknowledged = false;
        }
        self.undecided.insert(key, position);
    }

    /// Records the commit or abort of the transaction that wrote `key`.
    pub fn decide(&mut self, key: u64, is_committed: bool) {
        if let Some(position) = self.undecided.remove(&key).filter(|_| is_committed) {
            self.acknowledge(position);
        }
    }

    /// Returns the time at which the oldest pending write may be acknowledged, or `None` if that depends on future
    /// events.
    pub fn next(&self, now: Time) -> Option<Time> {
        let &(position, _, since) = self.waiting.front()?;
        let timeout = self.following.patience.map(|timeout| since + timeout);
        [self.next_heard(now, position), timeout].into_iter().flatten().min()
    }

    /// The time at which the synchronous followers have acknowledged a write, or at which one of them times out.
    fn next_heard(&self, now: Time, position: Position) -> Option<Time> {
        let LogReplicationSettings { commit, synchronous, .. } = self.following;
        let others = self.ids().filter(|id| self.leader != Some(*id));
        let others = others.filter_map(|id| Some((id, self.copies[id.index()].as_ref()?)));
        let count = self.needed();
        if !matches!(synchronous, Synchronous::First(_)) {
            let mut times: Vec<Time> = others.filter_map(|(_, copy)| copy.acknowledges(position, commit)).collect();
            times.sort_unstable();
            return times.get(count - 1).copied();
        }
        // The leader waits for an unresponsive follower until its connection times out.
        let gone_at = |copy: &Replica| match copy.state {
            State::Up => Time::MAX,
            State::Cut | State::Frozen => copy.silent_since + SILENCE_MAX,
            State::Down => copy.silent_since,
        };
        let mut connected: Vec<(SimDuration, CopyId, &Replica)> =
            others.filter(|(_, copy)| gone_at(copy) > now).map(|(id, copy)| (copy.delay, id, copy)).collect();
        connected.sort_unstable_by_key(|(delay, id, _)| (*delay, *id));
        let first = connected.get(..count)?;
        let acknowledged: Option<Vec<Time>> =
            first.iter().map(|(.., copy)| copy.acknowledges(position, commit)).collect();
        match acknowledged {
            Some(times) => times.into_iter().max(),
            None => first.iter().map(|(.., copy)| gone_at(copy)).min(),
        }
    }

    /// Acknowledges the oldest pending write if it is due, and returns its writer. Call this until it returns `None`.
    pub fn committed(&mut self, now: Time) -> Option<u64> {
        let &(position, writer, _) = self.waiting.front()?;
        if !self.is_asynchronous && self.next(now)? > now {
            return None;
        }
        self.is_asynchronous |= self.next_heard(now, position).is_none_or(|at| at > now);
        self.waiting.pop_front();
        self.acknowledge(position);
        Some(writer)
    }

    /// Removes a writer that has stopped waiting. Its write stays in the log.
    pub fn give_up(&mut self, writer: u64) {
        self.waiting.retain(|(_, other, _)| *other != writer);
    }

    /// Removes and returns all writers that are waiting for an acknowledgement.
    pub fn take_waiting(&mut self) -> impl Iterator<Item = u64> + '_ {
        self.waiting.drain(..).map(|(_, writer, _)| writer)
    }

    /// Delivers all writes in transit, as when a leader waits for its followers before it shuts down.
    pub fn deliver(&mut self, now: Time) {
        let pending = self.copies.iter_mut().flatten().flat_map(|copy| &mut copy.pending);
        pending.for_each(|(received, _)| *received = now.min(*received));
    }

    /// Discards the writes that a follower will not get without its leader: those that a fault holds up, and all but
    /// the first `buffered` of those that it has yet to apply.
    pub(in crate::component) fn stop_sending(&mut self, now: Time, id: CopyId, buffered: u64) {
        if let Some(copy) = &mut self.copies[id.index()] {
            let last = copy.received(now + copy.delay).min(copy.applied(now).saturating_add(buffered));
            copy.pending.truncate((last - copy.settled) as usize);
        }
    }

    /// Sets the state of a replica. Returns the number of acknowledged writes lost because a crashed leader had not
    /// flushed them.
    pub fn set_state(&mut self, now: Time, id: CopyId, state: State) -> u64 {
        let is_leader = self.leader == Some(id);
        let last = self.last();
        let Some(copy) = self.copies[id.index()].as_mut().filter(|copy| copy.state != state) else { return 0 };
        let was = std::mem::replace(&mut copy.state, state);
        if is_leader {
            copy.settled = last;
            if state == State::Up {
                self.catch_up_all(now);
            }
            return if state == State::Down { self.crash(now) } else { 0 };
        }
        if was == State::Up {
            copy.silent_since = now;
            let received = copy.received(now) - copy.settled;
            copy.pending.truncate(received as usize);
        }
        if matches!(state, State::Frozen | State::Down) {
            // Suspend the writes that were received but not yet applied. Their apply times are computed again when the
            // replica resumes.
            copy.pending.iter_mut().filter(|(_, applied)| *applied > now).for_each(|(_, applied)| *applied = Time::MAX);
        }
        if let Some(apply) = self.apply.filter(|_| matches!(was, State::Frozen | State::Down) && state != State::Down) {
            let mut free = now;
            for (_, applied) in copy.pending.iter_mut().filter(|(_, applied)| *applied == Time::MAX) {
                free = free + apply.scale(copy.slowness);
                *applied = free;
            }
        }
        if state == State::Up {
            self.catch_up(now, id);
        }
        0
    }

    fn catch_up_all(&mut self, now: Time) {
        let others: Vec<CopyId> =
            self.ids().filter(|id| self.leader != Some(*id) && self.state(*id) == State::Up).collect();
        others.into_iter().for_each(|id| self.catch_up(now, id));
    }

    /// Sends a follower the writes that it has missed, if the leader is up.
    fn catch_up(&mut self, now: Time, id: CopyId) {
        if self.leader.is_none_or(|leader| self.state(leader) != State::Up) {
            return;
        }
        let Some(copy) = self.copies[id.index()].as_mut().filter(|copy| copy.synced_at < Time::MAX) else { return };
        if copy.sent() < self.settled {
            // Advance the follower to the start of the retained log, because the earlier writes that it missed have
            // been discarded.
            (copy.settled, copy.pending) = (self.settled, VecDeque::new());
        }
        for index in copy.sent() - self.settled..self.log.len() as Position {
            copy.send(self.log[index as usize].at.max(now), self.apply);
        }
    }

    /// Discards the writes that a crashed leader had not flushed. Returns how many of them were acknowledged.
    fn crash(&mut self, now: Time) -> u64 {
        let is_written = |entry: &Entry| entry.at <= now;
        let kept = self.log.partition_point(is_written);
        self.truncate_log(self.settled + kept as Position)
    }

    /// Truncates the log after `last`. Returns the number of acknowledged writes that are lost.
    fn truncate_log(&mut self, last: Position) -> u64 {
        let kept = last.saturating_sub(self.settled) as usize;
        // If `last` is before the start of the retained log, the writes between the two are no longer stored. Count
        // them all as lost, because all of them had been acknowledged.
        let older = self.settled.saturating_sub(last);
        self.first_lost = self.log.iter().skip(kept).find(|entry| entry.is_acknowledged).map(|entry| entry.writer);
        let lost =
            older + self.log.drain(kept.min(self.log.len())..).filter(|entry| entry.is_acknowledged).count() as u64;
        self.settled -= older;
        self.acknowledged.retain(|_, position| *position <= last);
        self.undecided.retain(|_, position| *position <= last);
        if let Some(history) = self.history.as_mut().filter(|_| lost > 0) {
            for position in history.values_mut().filter(|position| **position > last) {
                *position = LOST;
            }
        }
        for copy in self.copies.iter_mut().flatten() {
            let surplus = copy.sent().saturating_sub(last) as usize;
            copy.pending.truncate(copy.pending.len().saturating_sub(surplus));
            copy.settled = copy.settled.min(last);
        }
        lost
    }

    /// Returns the number of writes that a replica has not received.
    pub fn missing(&self, now: Time, id: CopyId) -> u64 {
        let Some(copy) = &self.copies[id.index()] else { return self.last() };
        if self.leader == Some(id) { 0 } else { self.last() - copy.received(now) }
    }

    /// The number of writes made after `time`, among those that the log still holds.
    pub(super) fn written_after(&self, time: Time) -> u64 {
        (self.log.len() - self.log.partition_point(|entry| entry.at <= time)) as u64
    }

    /// Discards a replica's writes after `position`. If it is the leader, its followers discard them too. Returns the
    /// number of acknowledged writes that are lost.
    pub(in crate::component) fn roll_back(&mut self, now: Time, id: CopyId, position: Position) -> u64 {
        if self.leader == Some(id) {
            return self.truncate_log(position.min(self.last()));
        }
        if let Some(copy) = &mut self.copies[id.index()] {
            (copy.settled, copy.pending) = (position.min(copy.received(now)), VecDeque::new());
        }
        0
    }

    /// Returns the writer of the oldest acknowledged write lost in the last truncation, if it was still in the log.
    pub fn first_lost(&self) -> Option<u64> {
        self.first_lost
    }

    /// Promotes a follower. Writes that it has not received are lost. The caller must notify the writers that are still
    /// [waiting](ShardReplicas::take_waiting) for the old leader.
    pub fn promote(&mut self, now: Time, id: CopyId) -> Promoted {
        let copy = self.copies[id.index()].as_ref().expect("the promoted replica exists");
        if self.leader == Some(id) {
            return Promoted { at: now, lost: 0 };
        }
        let received = copy.received(now);
        let at = copy.pending.iter().take((received - copy.settled) as usize).map(|(_, applied)| *applied).max();
        let lost = self.truncate_log(received);
        if let Some(before) = self.leader.and_then(|leader| self.copies[leader.index()].as_mut()) {
            // Rewind the former leader, which had the whole log, to the new leader's log position.
            (before.settled, before.pending) = (received, VecDeque::new());
        }
        self.leader = Some(id);
        if let Some(copy) = &mut self.copies[id.index()] {
            (copy.settled, copy.pending) = (received, VecDeque::new());
            copy.synced_at = copy.synced_at.min(now);
        }
        // Each follower opens a new connection, which the timers of the old one do not hold up.
        for copy in self.copies.iter_mut().flatten() {
            copy.pending.truncate((copy.received(now) - copy.settled) as usize);
            copy.added = [SimDuration::ZERO; 2];
            copy.late_acknowledgements.clear();
        }
        self.catch_up_all(now);
        Promoted { at: at.unwrap_or(now).max(now), lost }
    }

    /// Panics unless all replicas that are up have received every write that is at least `long` old. For tests.
    pub(super) fn check_recovered(&self, now: Time, long: SimDuration) {
        for id in self.ids().filter(|id| self.state(*id) == State::Up && self.is_whole(now, *id)) {
            let next = (self.last() - self.missing(now, id)).saturating_sub(self.settled);
            let is_new = |entry: &Entry| entry.at + long > now;
            assert!(self.log.get(next as usize).is_none_or(is_new), "{id:?} still lags: {:?}", self.state(id));
        }
    }

    /// Discards the log entries that all followers have applied and acknowledged, and those beyond `KEPT_MAX`.
    fn trim_log(&mut self, now: Time) {
        let leader = self.leader;
        let mut all = self.last();
        for (id, copy) in self.copies.iter_mut().enumerate() {
            let Some(copy) = copy.as_mut().filter(|_| leader != Some(CopyId::from_index(id))) else { continue };
            while copy.pending.front().is_some_and(|(_, applied)| {
                *applied < Time::MAX && *applied + copy.return_delay(copy.settled + 1) <= now
            }) {
                copy.pending.pop_front();
                copy.settled += 1;
                copy.late_acknowledgements.remove(&copy.settled);
            }
            all = all.min(copy.settled);
        }
        let kept = self.last().saturating_sub(KEPT_MAX as Position);
        let settled = all.max(kept).max(self.settled);
        for position in self.settled + 1..=settled {
            let Some(entry) = self.log.pop_front() else { break };
            if self.acknowledged.get(&entry.key) == Some(&position) {
                self.acknowledged.remove(&entry.key);
            }
        }
        self.settled = settled;
    }
}

/// The time of the next periodic flush, at which an asynchronous commit reaches the leader's disk.
fn next_flush(now: Time) -> Time {
    let flush = FLUSH.as_nanos();
    Time::from_nanos(now.as_nanos().div_ceil(flush) * flush)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: SimDuration = SimDuration::from_millis(1);

    fn at(ms: u64) -> Time {
        Time::ZERO + MS * ms
    }

    /// A leader and two followers that are 1 ms and 2 ms away, and take 10 ms to apply a write.
    fn three_replicas(commit: Commit, synchronous: Synchronous) -> ShardReplicas {
        let mut copies =
            ShardReplicas::new(LogReplicationSettings { commit, synchronous, patience: None, apply: MS * 10 });
        (0..3).for_each(|id| {
            copies.add(Time::ZERO);
            copies.place(CopyId(id), MS * u64::from(id), 1.0);
        });
        copies
    }

    #[test]
    fn followers_that_apply_too_slowly_fall_behind() {
        let mut copies = three_replicas(Commit::Local, Synchronous::Nobody);
        for write in 0..100 {
            assert!(copies.write(at(5 * write), write, write));
        }
        // The leader makes 100 writes in 495 ms, and each takes a follower 10 ms to apply.
        assert_eq!(copies.missing(at(497), CopyId(2)), 0);
        assert!(
            copies.is_stale(at(1000), CopyId(1), 99)
                && !copies.is_stale(at(1001), CopyId(1), 99)
                && !copies.is_stale(at(1), CopyId(0), 99)
        );
        assert_eq!(copies.lag(at(501), CopyId(1)), MS * (501 - 250));
        assert_eq!(copies.lag(at(2000), CopyId(1)), SimDuration::ZERO);
    }

    #[test]
    fn a_write_waits_for_the_required_followers() {
        let mut any = three_replicas(Commit::Received, Synchronous::Any(2));
        assert!(!any.write(at(0), 7, 42));
        assert_eq!(any.next(at(0)), Some(at(4)));
        assert_eq!((any.committed(at(3)), any.committed(at(4)), any.committed(at(4))), (None, Some(42), None));
        let mut applied = three_replicas(Commit::Applied, Synchronous::Any(1));
        applied.write(at(0), 7, 42);
        assert_eq!(applied.next(at(0)), Some(at(12)));
    }

    #[test]
    fn a_paused_synchronous_follower_blocks_writes_until_it_times_out() {
        let mut copies = three_replicas(Commit::Received, Synchronous::First(1));
        copies.set_state(at(0), CopyId(1), State::Frozen);
        copies.write(at(10), 7, 42);
        assert_eq!(copies.next(at(10)), Some(at(60_000)));
        assert_eq!((copies.committed(at(59_999)), copies.committed(at(60_000))), (None, Some(42)));
        // The leader does not wait for a follower that is down.
        copies.set_state(at(70_000), CopyId(1), State::Down);
        copies.write(at(70_000), 7, 43);
        assert_eq!(copies.next(at(70_000)), Some(at(70_004)));
        copies.set_state(at(70_001), CopyId(2), State::Down);
        assert_eq!(copies.next(at(70_001)), None);
    }

    #[test]
    fn replication_is_asynchronous_after_a_timeout_until_followers_catch_up() {
        let mut copies = three_replicas(Commit::Received, Synchronous::Any(1));
        copies.following.patience = Some(MS * 100);
        (1..3).for_each(|id| _ = copies.set_state(at(0), CopyId(id), State::Cut));
        assert!(!copies.write(at(0), 7, 1));
        assert_eq!((copies.committed(at(99)), copies.committed(at(100))), (None, Some(1)));
        assert!(copies.write(at(101), 7, 2));
        copies.set_state(at(200), CopyId(1), State::Up);
        assert!(copies.write(at(200), 7, 3) && !copies.write(at(202), 7, 4));
    }

    #[test]
    fn promotion_loses_unreplicated_writes() {
        let mut copies = three_replicas(Commit::Local, Synchronous::Nobody);
        for write in 0..50 {
            copies.write(at(write), write, write);
        }
        // Writes in transit still arrive after the leader dies, but not after a partition.
        copies.set_state(at(49), CopyId(0), State::Down);
        assert_eq!(
            (copies.missing(at(49), CopyId(1)), copies.missing(at(49), CopyId(2)), copies.missing(at(51), CopyId(2))),
            (1, 2, 0)
        );
        copies.set_state(at(49), CopyId(1), State::Cut);
        copies.set_state(at(49), CopyId(2), State::Cut);
        assert_eq!(copies.promote(at(1000), CopyId(2)), Promoted { at: at(1000), lost: 2 });
        // The other replicas rewind to the new leader's position, and follow it.
        copies.set_state(at(1000), CopyId(0), State::Up);
        copies.write(at(1000), 7, 1);
        assert_eq!((copies.leader(), copies.missing(at(1002), CopyId(0))), (Some(CopyId(2)), 0));
    }

    #[test]
    fn a_crash_with_asynchronous_commit_loses_unflushed_writes() {
        let mut copies = three_replicas(Commit::Off, Synchronous::Nobody);
        for write in 1..=50 {
            copies.write(at(10 * write), write, write);
        }
        assert_eq!(copies.set_state(at(500), CopyId(0), State::Down), 10);
        assert_eq!(copies.missing(at(500), CopyId(1)), 0);
    }

    #[test]
    fn a_returning_follower_catches_up() {
        let mut copies = three_replicas(Commit::Local, Synchronous::Nobody);
        copies.set_state(at(0), CopyId(1), State::Down);
        (0..100).for_each(|write| _ = copies.write(at(write), write, write));
        assert_eq!(copies.missing(at(100), CopyId(1)), 100);
        copies.set_state(at(200), CopyId(1), State::Up);
        assert_eq!(copies.missing(at(201), CopyId(1)), 0);
        assert!(copies.is_stale(at(1200), CopyId(1), 99) && !copies.is_stale(at(1201), CopyId(1), 99));
        // A new replica is up to date when its initial sync completes.
        let new = copies.add(at(5000));
        copies.write(at(2000), 7, 1);
        assert!(!copies.is_whole(at(4999), new) && copies.missing(at(5000), new) == 0);
    }
}
