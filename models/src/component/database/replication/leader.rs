//! Single-leader replication: one replica accepts all writes, and the followers replay its log.
//!
//! The cost of a failover depends on three independent settings: what a write waits for, how the next leader is chosen,
//! and where reads go. [`ShardReplicas`] tracks each replica's log position. This module connects it to the simulated
//! replicas and network.
//!
//! Not modelled: split brain, where an unfenced former leader keeps accepting writes from the clients that can reach
//! it. Such writes fail here, as if the leader had stepped down.

use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::order::Order;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, RequestRng, SettingsError, SimDuration, Time, forward_check, metric};

use super::super::CopyId;
use super::super::failover::{After, Candidate, Failover, LeaderRace, Promote, Verdict, View};
use super::super::log_replication::{Commit, LogReplicationSettings, ShardReplicas, State, Synchronous};
use super::super::members::Members;
use super::super::persistence::{Persistence, SavedData};
use super::{Ended, Read, Replicate, Serving, Settings, Write};
use crate::component::database::restore::{OF_BACKUPS, with_backup_metrics};
use crate::component::database::{COMMON, OF_ROWS};
use crate::component::{AccessContext, EligibleReplicas, Env, Kind, Reading, SideEffect};
use crate::requests::attribution::{Mechanism, ReplicationLag};

/// Single-leader (primary and standby) replication: one replica accepts all writes.
///
/// Limitations: there are no cascading or delayed replicas, and a former leader rewinds its log instantly. Split brain
/// is not modelled: writes to a former leader fail, as if it had been fenced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Leader {
    /// Followers that a write waits for, such as `Any(1)` or `First(1)`. Default: `Nobody` (asynchronous replication).
    /// Upstream: PostgreSQL `synchronous_standby_names`.
    pub synchronous: Synchronous,
    /// Commit level: how far a write must get before it is acknowledged. Default: `Received`.
    /// Upstream: PostgreSQL `synchronous_commit`.
    pub commit: Commit,
    /// How long a write waits for synchronous followers. After that, the leader replicates asynchronously until they
    /// catch up, as MySQL does after 10s. Default: no timeout. Upstream: MySQL `rpl_semi_sync_source_timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patience: Option<SimDuration>,
    /// Time that a follower takes to apply one write. Writes are applied serially. Default: 50us.
    pub apply: SimDuration,
    /// Replicas that serve reads. Default: `Leader`.
    pub reads: Reads,
    /// Failover strategy, used when the leader fails. Default: `After("30s")`.
    pub failover: Failover,
    /// With `Lease` failover, the largest lag at which a follower is promoted. Each write counts as `record_size`. The
    /// lag is measured against the position that the leader publishes every 10s, so later writes can be lost too. If
    /// all followers lag by more, the shard waits for its leader to return. Default: 1MiB.
    /// Upstream: Patroni 4.1 `maximum_lag_on_failover`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maximum_lag_on_failover: Option<Bytes>,
    /// The data that a replica still has after a restart. If a leader restarts before a failover, its followers discard
    /// the writes that it has lost. Default: `Snapshots()` with `RedisCluster` failover, as in Redis 7.0, and otherwise
    /// `AppendOnly`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persistence: Option<Persistence>,
}

impl Leader {
    /// Returns the persistence in effect, whose default depends on the failover strategy.
    pub fn effective_persistence(&self) -> Persistence {
        match (&self.persistence, &self.failover) {
            (Some(persistence), _) => persistence.clone(),
            (None, Failover::RedisCluster(_)) => Persistence::of_redis(),
            (None, _) => Persistence::AppendOnly,
        }
    }
}

impl Default for Leader {
    fn default() -> Leader {
        Leader {
            synchronous: Synchronous::default(),
            commit: Commit::default(),
            patience: None,
            apply: SimDuration::from_micros(50),
            reads: Reads::default(),
            failover: Failover::After(After(SimDuration::from_secs(30))),
            maximum_lag_on_failover: None,
            persistence: None,
        }
    }
}

/// Read routing: the replicas of a shard that serve reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Reads {
    /// Only the leader, so reads see every acknowledged write.
    #[default]
    Leader,
    /// Any replica, regardless of its replication lag. The service's load balancer chooses.
    Any,
    /// Any replica whose replication lag is at most this duration.
    Within(SimDuration),
}

const LAG: u8 = (COMMON.len() + OF_ROWS.len()) as u8;
const LOST: u8 = LAG + 1;

const READINGS: [Reading; COMMON.len() + OF_ROWS.len() + 2 + OF_BACKUPS.len()] = {
    let [stale, destroyed] = COMMON;
    let [waited, aborted, in_doubt] = OF_ROWS;
    with_backup_metrics([
        stale,
        destroyed,
        waited,
        aborted,
        in_doubt,
        // The replication lag of the replica that served a read.
        Reading { name: "lag", kind: Kind::Span, better: Better::Lower },
        // Acknowledged writes that were lost when a leader failed.
        Reading { name: metric::LOST, kind: Kind::Loss("writes"), better: Better::Lower },
    ])
};

impl Settings for Leader {
    fn validate(&self) -> Result<(), SettingsError> {
        let waits = self.synchronous != Synchronous::Nobody;
        refuse!(
            waits && self.copies_min().0 == 1,
            "synchronous",
            "must wait for at least 1 follower; use `Nobody` for asynchronous replication"
        );
        refuse!(!waits && self.commit == Commit::Applied, "commit", "`Applied` requires `synchronous` followers");
        refuse!(!waits && self.patience.is_some(), "patience", "requires `synchronous` followers");
        refuse!(
            self.maximum_lag_on_failover.is_some() && self.failover.elected_by().is_none(),
            "maximum_lag_on_failover",
            "requires `Lease` failover"
        );
        self.persistence.iter().try_for_each(Persistence::validate).map_err(|error| error.within("persistence"))?;
        self.failover.validate().map_err(|error| error.within("failover"))
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let mut candidates = Vec::new();
        if self.reads == Reads::Leader {
            candidates.push(CandidateChange::new("reads", "Any", "reads from all replicas"));
        } else {
            let apply = format!("\"{}\"", self.apply / 2);
            candidates.push(CandidateChange::new("apply", apply, "followers that apply writes twice as fast"));
            candidates.push(CandidateChange::new("reads", "Leader", "reads from the leader only"));
        }
        if let Failover::After(After(wait)) = self.failover {
            for soon in [wait / 3, wait / 10] {
                let value = format!("After(\"{soon}\")");
                candidates.push(CandidateChange::new("failover", value, format!("failover after {soon}")));
            }
        }
        if self.synchronous == Synchronous::Nobody {
            candidates.push(CandidateChange::new("synchronous", "Any(1)", "synchronous replication to one follower"));
        }
        if self.effective_persistence() != Persistence::AppendOnly {
            candidates.push(CandidateChange::new("persistence", "AppendOnly", "an append-only file"));
        }
        candidates
    }

    fn readings(&self) -> &'static [Reading] {
        &READINGS
    }

    fn elected_by(&self) -> Option<&str> {
        self.failover.elected_by()
    }

    fn has_transactions(&self) -> bool {
        true
    }

    fn copies_min(&self) -> (u32, bool) {
        (self.synchronous.count(2) as u32 + 1, false)
    }

    fn shards_min(&self) -> u16 {
        self.failover.shards_min()
    }

    fn build(&self, rng: RequestRng) -> Box<dyn Replicate> {
        let Leader { synchronous, commit, patience, apply, .. } = *self;
        Box::new(SingleLeader {
            copies: ShardReplicas::new(LogReplicationSettings { commit, synchronous, patience, apply }),
            failover: self.failover.build(),
            settings: self.clone(),
            rng,
            lost_since: None,
            is_ending: false,
            next_poll: None,
            serves_from: Time::ZERO,
            ended: Vec::new(),
            race: None,
            saved: self.effective_persistence().build(),
            is_emptied: false,
            written_at: Time::ZERO,
        })
    }
}

#[derive(Clone)]
struct SingleLeader {
    settings: Leader,
    rng: RequestRng,
    copies: ShardReplicas,
    failover: Box<dyn Promote>,
    /// The time at which the leader was lost, if the shard has none.
    lost_since: Option<Time>,
    /// Whether the leader is shutting down gracefully, in which case it first sends its whole log.
    is_ending: bool,
    /// The time at which the failover strategy must be polled again.
    next_poll: Option<Time>,
    /// The time from which the leader serves requests. A new leader first applies the writes that it has received.
    serves_from: Time,
    /// The finished writes that `look` has yet to return, such as those that failed because their leader was replaced.
    ended: Vec<Ended>,
    /// The replicas' competition for the leader lock, while none of them holds it.
    race: Option<LeaderRace>,
    /// How much of the log each replica has saved to disk. `None` if a restart loses nothing.
    saved: Option<SavedData>,
    /// Whether a replica with no data has become the leader, and this data loss has yet to be reported to the database
    /// component.
    is_emptied: bool,
    /// The time of the latest write.
    written_at: Time,
}

impl SingleLeader {
    /// Updates each member's replication state (up, down, paused or partitioned) from its process and the network.
    fn update_states(&mut self, env: &mut Env<'_, '_>, members: &Members) {
        let leader = self.copies.leader();
        // Choose the update order. A running leader is updated after its followers, so that it sends them their missing
        // writes. A dead leader is updated first, so that it sends nothing more.
        let sends = leader.filter(|leader| members.get(*leader).is_some_and(|leader| leader.is_up));
        if sends.is_none() && std::mem::take(&mut self.is_ending) {
            self.copies.deliver(env.now);
        }
        let mut all: Vec<_> = members.iter().collect();
        all.order_by_key(|(id, _)| (leader == Some(*id)) == sends.is_some());
        for (id, member) in all {
            let state = match sends {
                _ if !member.is_up => State::Down,
                _ if env.is_paused(member.replica) => State::Frozen,
                Some(leader) if leader != id && !members.are_in_touch(env, leader, id) => State::Cut,
                _ => State::Up,
            };
            let delay = leader
                .and_then(|leader| members.get(leader))
                .map_or(SimDuration::ZERO, |leader| env.travel(leader.place, member.place));
            self.copies.place(id, delay, env.slowness(member.replica));
            self.draw_delays(env, members, id, self.rng.branch(env.now.as_nanos()));
            self.stop_or_restart(env, id, state);
            let lost = self.copies.set_state(env.now, id, state);
            self.emit_lost(env, lost);
        }
        if let Some(saved) = &mut self.saved
            && let Some(leader) = leader.filter(|leader| self.copies.state(*leader) == State::Up)
        {
            for id in self.copies.ids().filter(|id| self.copies.state(*id) == State::Up) {
                self.is_emptied |= saved.take_empty(id) && id == leader;
            }
        }
    }

    /// Draws what faults add to the next message from the leader to a follower, and to its acknowledgement.
    fn draw_delays(&mut self, env: &Env<'_, '_>, members: &Members, id: CopyId, rng: RequestRng) {
        let Some((leader, follower)) = self.copies.leader().and_then(|leader| members.get(leader)).zip(members.get(id))
        else {
            return;
        };
        let gap = env.now.since(self.written_at);
        let [there, back] =
            env.added_delays(env.message_delays(), (leader.replica, follower.replica), gap, rng.branch(id.0.into()));
        self.copies.set_added_delays(id, [there, back + env.added_flush_time(follower.replica)]);
    }

    /// Applies the `persistence` setting to a replica that is about to stop or restart. Unsaved writes are lost at the
    /// restart, not at the crash, because a failover in between keeps them.
    fn stop_or_restart(&mut self, env: &mut Env<'_, '_>, id: CopyId, state: State) {
        let Some(saved) = &mut self.saved else { return };
        if state != State::Down {
            if let Some(position) = saved.restart(env.now, id, self.copies.leader() == Some(id)) {
                let lost = self.copies.roll_back(env.now, id, position);
                self.emit_lost(env, lost);
            }
        } else if self.copies.state(id) != State::Down {
            let last = self.copies.last();
            saved.stop(env.now, id, last - self.copies.missing(env.now, id), last);
        }
    }

    /// Starts the race for the leader lock, unless it is under way.
    fn start_race(&mut self, now: Time) -> &mut LeaderRace {
        let maximum_lag = self.settings.maximum_lag_on_failover;
        self.race.get_or_insert_with(|| LeaderRace::new(now, maximum_lag, self.is_ending, &mut self.rng))
    }

    /// Whether the shard has a working leader. The leader must be running, and must reach either at least half of its
    /// followers or every follower that is up.
    fn has_leader(&self, env: &Env<'_, '_>, members: &Members) -> bool {
        self.copies.leader().is_some_and(|leader| {
            let others = members.iter().filter(|(id, _)| *id != leader).count();
            let reached =
                members.iter().filter(|(id, _)| *id != leader && members.are_in_touch(env, leader, *id)).count();
            let is_there = members.get(leader).is_some_and(|member| member.is_up && !env.is_paused(member.replica));
            let up = members.iter().filter(|(id, member)| *id != leader && member.is_up).count();
            is_there && (2 * reached >= others || reached == up)
        })
    }

    fn emit_lost(&self, env: &mut Env<'_, '_>, writes: u64) {
        if let Some(writer) = self.copies.first_lost().filter(|_| writes > 0) {
            env.report_task_effect(SideEffect::Lost, writer, None);
        }
        if writes > 0 {
            env.emit(LOST, writes);
        }
    }

    fn promote(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId) {
        let promoted = self.copies.promote(env.now, copy);
        self.emit_lost(env, promoted.lost);
        (self.serves_from, self.lost_since, self.next_poll, self.is_ending) = (promoted.at, None, None, false);
        self.ended.extend(self.copies.take_waiting().map(|writer| (writer, Outcome::Error)));
        self.failover = self.settings.failover.build();
        self.race = None;
        self.update_states(env, members);
        env.point_to(members.get(copy).expect("the promoted replica exists").replica);
    }
}

impl Replicate for SingleLeader {
    fn join(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, whole_at: Time) {
        let id = self.copies.add(whole_at);
        assert_eq!(id, copy, "replica and member ids must match");
        if let Some(leader) = members.get(id).filter(|_| self.copies.leader() == Some(id)) {
            env.point_to(leader.replica);
        }
        self.update_states(env, members);
    }

    fn is_whole(&self, now: Time, copy: CopyId) -> bool {
        self.copies.is_whole(now, copy)
    }

    fn begin_anew(&mut self, now: Time) {
        self.copies.begin_anew(now);
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId) {
        self.copies.remove(env.now, copy);
        self.saved.iter_mut().for_each(|saved| saved.remove(copy));
        self.update_states(env, members);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, members: &Members) {
        self.update_states(env, members);
        // Route connections to whichever pod now has the leader's disk, because a replacement pod becomes leader
        // without a promotion. If failover uses a leader lock, skip this: the pod must first win the lock.
        let leader = self.copies.leader().and_then(|leader| members.get(leader));
        if let Some(leader) = leader.filter(|_| self.settings.failover.elected_by().is_none()) {
            env.point_to(leader.replica);
        }
        if self.has_leader(env, members) {
            if self.lost_since.take().is_some() {
                (self.failover, self.next_poll) = (self.settings.failover.build(), None);
            }
        } else {
            self.lost_since.get_or_insert(env.now);
        }
    }

    fn accepts_lock(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, record_size: Bytes) -> bool {
        let now = env.now;
        let leader = self.copies.leader();
        if leader == Some(copy) {
            return true;
        }
        if !self.copies.is_whole(now, copy) {
            return false;
        }
        let missing = self.copies.missing(now, copy);
        let is_ahead = |other: &CopyId| {
            leader != Some(*other)
                && self.copies.is_whole(now, *other)
                && self.copies.missing(now, *other) < missing
                && members.are_in_touch(env, copy, *other)
        };
        let ahead: Vec<CopyId> = self.copies.ids().filter(is_ahead).collect();
        let published_at = self.start_race(now).published_at();
        let lag = missing.saturating_sub(self.copies.written_after(published_at));
        let lag = lag.saturating_mul(record_size.count());
        let race = self.start_race(now);
        if let Some(member) = members.get(copy).filter(|_| lag > race.maximum_lag().count()) {
            env.note_declined_failover(member.replica, Bytes::new(lag), race.maximum_lag());
        }
        race.accepts(now, copy, lag, &ahead)
    }

    fn take_emptied(&mut self) -> bool {
        std::mem::take(&mut self.is_emptied)
    }

    fn elected(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: Option<CopyId>) {
        match copy {
            Some(copy) => self.promote(env, members, copy),
            None => {
                self.serves_from = Time::MAX;
                self.start_race(env.now);
            }
        }
    }

    fn hand_over(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId) {
        self.saved.iter_mut().for_each(|saved| saved.shut_down(copy));
        if self.copies.leader() != Some(copy) {
            return;
        }
        self.is_ending = true;
        if !self.settings.failover.hands_over() {
            return;
        }
        let can =
            |id: &CopyId| *id != copy && self.copies.state(*id) == State::Up && self.copies.is_whole(env.now, *id);
        let successor = self.copies.ids().filter(can).min_by_key(|id| self.copies.missing(env.now, *id));
        if let Some(successor) = successor {
            self.copies.deliver(env.now);
            self.promote(env, members, successor);
            env.emit_elected(members.get(successor).expect("the promoted replica exists").replica);
        }
    }

    fn lag(&self, now: Time) -> ReplicationLag {
        let copies = &self.copies;
        let connected = copies.ids().filter(|id| copies.state(*id) == State::Up && copies.is_whole(now, *id));
        let lags = connected.map(|id| ReplicationLag { age: copies.lag(now, id), writes: copies.unapplied(now, id) });
        lags.max_by_key(|lag| lag.age).unwrap_or_default()
    }

    fn answers(&self, now: Time, members: &Members, writes: bool) -> EligibleReplicas {
        let leader = self.copies.leader().filter(|_| self.serves_from <= now).and_then(|leader| members.get(leader));
        let is_behind = |id: CopyId| match self.settings.reads {
            Reads::Within(most) => self.copies.lag(now, id) > most,
            _ => false,
        };
        if writes || self.settings.reads == Reads::Leader {
            return leader.map_or(EligibleReplicas::Nobody, |leader| EligibleReplicas::Only(leader.replica));
        }
        let unfit = members.iter().filter(|(id, _)| is_behind(*id) || !self.copies.is_whole(now, *id));
        let unfit: Vec<_> = unfit.map(|(_, member)| member.replica).collect();
        if unfit.is_empty() { EligibleReplicas::Any } else { EligibleReplicas::AllBut(unfit) }
    }

    fn read(&mut self, env: &mut Env<'_, '_>, _: &Members, copy: CopyId, user: &AccessContext) -> Option<Read> {
        if self.settings.reads != Reads::Leader {
            env.emit(LAG, self.copies.lag(env.now, copy).as_nanos());
        }
        Some(Read { at: env.now, missed: usize::from(self.copies.is_stale(env.now, copy, user.key)) })
    }

    fn write(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Write {
        if self.copies.leader() != Some(copy) || self.serves_from > env.now {
            if self.copies.leader().is_some_and(|leader| leader != copy) {
                env.note_mechanism(Mechanism::FormerPrimary);
            }
            // A replica that is not the serving leader is read-only.
            return Write::Fails(Outcome::Error);
        }
        if let Some(saved) = &mut self.saved {
            saved.write(env.now, self.copies.last());
        }
        if env.message_delays().exist() {
            for (id, _) in members.iter() {
                self.draw_delays(env, members, id, user.seed);
            }
        }
        self.written_at = env.now;
        if self.copies.write(env.now, user.key, user.task.word()) { Write::At(env.now) } else { Write::Later }
    }

    fn decide(&mut self, key: u64, is_committed: Option<bool>) {
        match is_committed {
            None => self.copies.hold(key),
            Some(is_committed) => self.copies.decide(key, is_committed),
        }
    }

    fn give_up(&mut self, writer: u64) {
        self.copies.give_up(writer);
    }

    fn look(&mut self, env: &mut Env<'_, '_>, members: &Members, serving: Serving) -> Vec<Ended> {
        while let Some(writer) = self.copies.committed(env.now) {
            self.ended.push((writer, Outcome::Ok));
        }
        if let Some(lost_since) = self.lost_since {
            let is_there = |id: &CopyId| {
                let runs = members.get(*id).is_some_and(|member| member.is_up && !env.is_paused(member.replica));
                runs && self.copies.is_whole(env.now, *id) && self.copies.leader() != Some(*id)
            };
            let there = self.copies.ids().filter(is_there);
            let candidate = |id: CopyId| Candidate {
                id,
                missing_writes: self.copies.missing(env.now, id),
                reaches: members.iter().filter(|(other, _)| members.are_in_touch(env, id, *other)).count(),
            };
            let copies: Vec<Candidate> = there.map(candidate).collect();
            let all = self.copies.ids().count();
            let view =
                View { lost_since, copies: &copies, all, masters_reached: serving.serving, masters: serving.all };
            self.next_poll = match self.failover.look(env.now, &view, &mut self.rng) {
                Verdict::Again(at) => Some(at),
                Verdict::Never => None,
                Verdict::Promote(copy) => {
                    let former = self.copies.leader().and_then(|id| members.get(id));
                    if former.is_some_and(|member| member.is_up && env.is_listening(member.replica)) {
                        env.note_mechanism(Mechanism::RunningPrimaryReplaced);
                    }
                    self.promote(env, members, copy);
                    env.emit_elected(members.get(copy).expect("the promoted replica exists").replica);
                    None
                }
            };
        }
        std::mem::take(&mut self.ended)
    }

    fn stops_all(&self, now: Time) -> bool {
        self.lost_since.is_some() && self.failover.stops_all(now)
    }

    fn next(&self, now: Time) -> Option<Time> {
        self.copies.next(now).into_iter().chain(self.next_poll).min()
    }

    fn check_recovered(&self, now: Time, long: SimDuration) {
        // Skip the check if there is no leader: a shard whose leader has lost its disk may never get another.
        if self.copies.leader().is_none() {
            return;
        }
        assert!(self.lost_since.is_none() && self.serves_from <= now, "the failover has not completed");
        self.copies.check_recovered(now, long);
    }

    fn is_serving(&self, now: Time, members: &Members) -> bool {
        self.serves_from <= now
            && self.lost_since.is_none()
            && self.copies.leader().is_some_and(|leader| members.get(leader).is_some())
    }
}
