//! A shard with a single leader. [`ShardReplicas`] tracks each replica's log position. This module connects it to the
//! simulated replicas and network, and its submodules do the same for the parts of a
//! [failover](super::super::failover).

mod former_leaders;
mod promotion;
mod replica_states;
mod watching;

use std::collections::BTreeSet;

use gameday_algorithms::ids::{ComponentId, ReplicaId};
use gameday_algorithms::outcome::Outcome;
use sim_core::{Bytes, Draw, RequestRng, SimDuration, Time};

use super::leader::{LAG, LOST, Leader, Reads, TWO_PRIMARIES};
use super::{Batch, Ended, Read, Replicate, Serving, Write};
use crate::component::database::failover::clients::{Client, Clients, Connections, breaks_connection};
use crate::component::database::failover::detection::Pings;
use crate::component::database::failover::fencing::{FormerLeader, Guards};
use crate::component::database::failover::preset::{EmptyLeader, Preset, Watchers};
use crate::component::database::failover::{LeaderRace, Promote};
use crate::component::database::log_replication::{Commit, LogReplicationSettings, ShardReplicas, State, Synchronous};
use crate::component::database::members::Members;
use crate::component::database::persistence::{Persistence, SavedData};
use crate::component::database::{CopyId, FRESH_READ};
use crate::component::{AccessContext, EligibleReplicas, Env, SideEffect};
use crate::requests::attribution::{Mechanism, ReplicationLag};

/// If no request depends on when a follower applies a write, it collects the writes of this long. That saves events.
const LINGER: SimDuration = SimDuration::from_millis(100);

/// The most that Linux buffers for a connection whose reader is slow (`tcp_rmem`).
const SOCKET_BUFFER: Bytes = Bytes::new(6 << 20);

#[derive(Clone)]
pub(super) struct SingleLeader {
    settings: Leader,
    /// The most writes that a follower has received and not applied.
    buffered_max: u64,
    preset: Preset,
    rng: RequestRng,
    copies: ShardReplicas,
    failover: Box<dyn Promote>,
    pings: Option<Pings>,
    /// The replicas that have been sent a ping, which the database has yet to deliver.
    pinged: Vec<CopyId>,
    /// The time at which the leader was lost, if the shard has none.
    lost_since: Option<Time>,
    /// Whether the leader is shutting down gracefully, in which case it first sends its whole log.
    is_ending: bool,
    /// The time at which the failover strategy must be polled again.
    next_poll: Option<Time>,
    /// The time from which the leader serves requests, once it has applied its `replay`.
    serves_from: Time,
    /// The number of writes that a new leader has received and not applied.
    replay: u64,
    /// Whether the leader knows that it has lost its lock.
    has_stepped_down: bool,
    guards: Guards,
    former_leaders: Vec<FormerLeader>,
    stranded: Vec<former_leaders::Stranded>,
    connections: Connections,
    /// The finished writes that `look` has yet to return, such as those that failed because their leader was replaced.
    ended: Vec<Ended>,
    /// The replicas' competition for the leader lock, while none of them holds it.
    race: Option<LeaderRace>,
    /// How much of the log each replica has saved to disk. `None` if a restart loses nothing.
    saved: Option<SavedData>,
    /// The replicas that have restarted without any data, and have neither led nor received a copy since.
    empty: BTreeSet<CopyId>,
    /// The followers that were whole once, and wait for a new copy.
    outdated: BTreeSet<CopyId>,
    /// Whether a replica with no data has become the leader, and this data loss has yet to be reported to the database
    /// component.
    is_emptied: bool,
    /// The time of the latest write.
    written_at: Time,
}

impl SingleLeader {
    pub(super) fn new(settings: &Leader, rng: RequestRng) -> SingleLeader {
        let Leader { synchronous, commit, patience, apply, .. } = *settings;
        let preset = settings.preset();
        let phase = rng.branch(u64::MAX).unit();

        SingleLeader {
            copies: ShardReplicas::with_manual_apply(LogReplicationSettings { commit, synchronous, patience, apply }),
            failover: settings.failover.build(),
            pings: preset.ping_every.map(|period| Pings::new(period, Time::ZERO + period.scale(phase))),
            pinged: Vec::new(),
            settings: settings.clone(),
            buffered_max: u64::MAX,
            preset,
            rng,
            lost_since: None,
            is_ending: false,
            next_poll: None,
            serves_from: Time::ZERO,
            replay: 0,
            has_stepped_down: false,
            guards: former_leaders::new_guards(settings),
            former_leaders: Vec::new(),
            stranded: Vec::new(),
            connections: Connections::default(),
            ended: Vec::new(),
            race: None,
            saved: settings.effective_persistence().build(),
            empty: BTreeSet::new(),
            outdated: BTreeSet::new(),
            is_emptied: false,
            written_at: Time::ZERO,
        }
    }

    /// The leader, unless it is still being promoted or has stepped down.
    fn serving_leader(&self, now: Time) -> Option<CopyId> {
        self.copies.leader().filter(|_| self.serves_from <= now && self.replay == 0)
    }

    fn linger(&self) -> SimDuration {
        let is_observed = self.settings.reads != Reads::Leader || self.settings.commit == Commit::Applied;
        if is_observed { SimDuration::ZERO } else { LINGER }
    }

    fn emit_lost(&self, env: &mut Env<'_, '_>, writes: u64) {
        if let Some(writer) = self.copies.first_lost().filter(|_| writes > 0) {
            env.report_task_effect(SideEffect::Lost, writer, None);
        }
        if writes > 0 {
            env.emit(LOST, writes);
        }
    }

    /// Reports lost writes together with the mechanism that lost them.
    fn note_loss(&self, env: &mut Env<'_, '_>, writes: u64, mechanism: fn(ComponentId) -> Mechanism) {
        if writes > 0 {
            env.note_mechanism(mechanism);
        }
        self.emit_lost(env, writes);
    }

    /// Records that a replica has completed a command. A server takes its connections in turn, so a ping waits for the
    /// command in progress, but not for the backlog of the others.
    fn answer_watchers(&mut self, copy: CopyId) {
        if let Some(pings) = self.pings.as_mut().filter(|_| self.copies.leader() == Some(copy)) {
            pings.answer();
        }
    }

    /// Whether a call goes over the client's own connection to the leader.
    fn uses_connection(&self, writes: bool) -> bool {
        self.preset.clients == Clients::StayUntilError && (writes || self.settings.reads == Reads::Leader)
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
        self.outdated.clear();
        self.empty.clear();
    }

    fn finish_copy(&mut self, now: Time, copy: CopyId) {
        self.copies.finish_copy(now, copy);
        self.outdated.remove(&copy);
        self.empty.remove(&copy);
    }

    fn copy_delay(&self) -> SimDuration {
        self.preset.rejoin.copy_delay
    }

    fn keeps_place(&self, copy: CopyId, has_volume: bool) -> bool {
        let persistence = self.settings.effective_persistence();
        if has_volume && persistence != Persistence::Off {
            return true;
        }

        let leads_without_data = match self.preset.rejoin.empty_leader {
            EmptyLeader::LeadsIfInMemory => persistence != Persistence::AppendOnly,
            EmptyLeader::Leads => true,
            EmptyLeader::LeadsWithVolume => has_volume,
            EmptyLeader::Follows => false,
        };
        leads_without_data && (has_volume || self.copies.leader() == Some(copy))
    }

    fn wipe(&mut self, copy: CopyId) {
        self.empty.insert(copy);
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId) {
        if self.copies.leader() == Some(copy) {
            self.replay = 0;
            self.end_sending(env.now);
        }
        self.copies.remove(env.now, copy);
        self.empty.remove(&copy);
        self.outdated.remove(&copy);
        if let Some(saved) = &mut self.saved {
            saved.remove(copy);
        }

        self.watch_former_leaders(env, members);
        self.update_states(env, members);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, members: &Members) {
        self.connections.unblock(|client, replica, since| env.next_retransmission(client, replica, since));
        self.resume_pings(env, members);
        self.watch_former_leaders(env, members);
        self.update_states(env, members);
        self.update_guards(env, members);

        // Route connections to whichever pod now has the leader's disk, because a replacement pod becomes leader
        // without a promotion. If failover uses a leader lock, skip this: the pod must first win the lock.
        let leader = self.copies.leader().and_then(|leader| members.get(leader));
        if let Some(leader) = leader.filter(|_| self.settings.failover.elected_by().is_none()) {
            env.point_to(leader.replica);
        }
        self.detect(env, members);
    }

    fn is_watched_by_other_shards(&self) -> bool {
        self.preset.watchers == Watchers::OtherLeaders
    }

    fn take_ping(&mut self) -> Option<CopyId> {
        self.pinged.pop()
    }

    fn answer_ping(&mut self, now: Time, copy: CopyId) {
        self.answer_watchers(copy);
        if let Some(former) = self.former_leaders.iter_mut().find(|former| former.copy == copy)
            && former.answer(now)
        {
            self.pinged.push(copy);
        }
    }

    fn accepts_lock(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, record_size: Bytes) -> bool {
        self.wins_race(env, members, copy, record_size)
    }

    fn take_emptied(&mut self) -> bool {
        std::mem::take(&mut self.is_emptied)
    }

    fn elected(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: Option<CopyId>) {
        match copy {
            Some(copy) => self.promote(env, members, copy),
            None => self.lose_lock(env, members),
        }
    }

    fn hand_over(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId) {
        if let Some(saved) = &mut self.saved {
            saved.shut_down(copy);
        }
        if self.copies.leader() != Some(copy) {
            return;
        }

        self.is_ending = true;
        if self.settings.hand_over.unwrap_or(self.settings.failover.hands_over()) {
            self.transfer_leadership(env, members, false);
        }
    }

    fn set_record_size(&mut self, size: Bytes) {
        // A synchronous follower has what it has acknowledged.
        if self.preset.has_no_relay_log && self.settings.synchronous == Synchronous::Nobody {
            self.buffered_max = SOCKET_BUFFER.count() / size.count().max(1);
        }
    }

    fn keep_history(&mut self) {
        self.copies.keep_history();
    }

    fn can_switch_over(&self, now: Time) -> bool {
        self.successor(now).is_some()
    }

    fn switch_over(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId) {
        if self.copies.leader() == Some(copy) {
            self.transfer_leadership(env, members, self.preset.has_forced_switchover);
        }
    }

    fn leader(&self) -> Option<CopyId> {
        self.copies.leader()
    }

    fn unapplied(&self, now: Time, copy: CopyId) -> Option<Batch> {
        let each = self.settings.apply;
        if self.copies.leader() == Some(copy) {
            return (self.replay > 0).then_some(Batch { due: now, writes: self.replay, each });
        }

        let (received, writes) = self.copies.waiting_to_apply(now, copy)?;
        Some(Batch { due: received + self.linger(), writes, each })
    }

    fn applied(&mut self, now: Time, copy: CopyId, writes: u64) {
        if self.copies.leader() == Some(copy) {
            self.replay = self.replay.saturating_sub(writes);
        } else {
            self.copies.apply(now, copy, writes);
        }
    }

    fn lag(&self, now: Time) -> ReplicationLag {
        let copies = &self.copies;
        let connected = copies.ids().filter(|id| copies.state(*id) == State::Up && copies.is_whole(now, *id));
        let lags = connected.map(|id| ReplicationLag {
            age: copies.lag(now, id).saturating_sub(self.linger()),
            writes: copies.unapplied(now, id),
        });
        lags.filter(|lag| lag.age > SimDuration::ZERO).max_by_key(|lag| lag.age).unwrap_or_default()
    }

    fn answers(&self, now: Time, members: &Members, writes: bool) -> EligibleReplicas {
        let leader = self.serving_leader(now).and_then(|leader| members.get(leader));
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

    fn route(&mut self, env: &Env<'_, '_>, members: &Members, client: Client, writes: bool) -> EligibleReplicas {
        if !self.uses_connection(writes) {
            return self.answers(env.now, members, writes);
        }
        if let Some(replica) = self.connections.of(client) {
            if !env.is_within_reach(client, replica) {
                self.connections.block(env.now, client);
            }
            return EligibleReplicas::Only(replica);
        }

        // A client that is cut off with a former leader finds only those who still take that one for the leader.
        let primaries =
            self.serving_leader(env.now).into_iter().chain(self.former_leaders.iter().map(|former| former.copy));
        let mut running = primaries.filter_map(|id| members.get(id)).filter(|member| member.runs(env));
        let Some(found) = running.find(|member| env.is_within_reach(client, member.replica)) else {
            return self.answers(env.now, members, writes);
        };
        self.connections.open(client, found.replica);
        EligibleReplicas::Only(found.replica)
    }

    fn call_failed(&mut self, now: Time, members: &Members, client: Client, writes: bool, outcome: Outcome) {
        let Some(replica) = self.connections.of(client).filter(|_| self.uses_connection(writes)) else { return };

        let accepts_writes =
            members.on(replica).and_then(|id| self.guards_of(now, id)).is_some_and(|guards| !guards.refuse(now));
        if breaks_connection(outcome) || !accepts_writes {
            self.connections.close(client);
        }
    }

    fn delivers_from(&self, env: &Env<'_, '_>, user: &AccessContext) -> Time {
        let client = self.uses_connection(true).then(|| env.client_of(user.task)).flatten();
        client.map_or(Time::ZERO, |client| self.connections.delivers_from(client, user.replica))
    }

    fn process_ended(&mut self, env: &Env<'_, '_>, replica: ReplicaId) {
        self.connections.close(Client::Replica(replica));
        self.connections.close_to(env.now, replica, |client| env.is_within_reach(client, replica));
    }

    fn read(&mut self, env: &mut Env<'_, '_>, _: &Members, copy: CopyId, user: &AccessContext) -> Option<Read> {
        self.answer_watchers(copy);
        if self.guards_of(env.now, copy).is_some_and(|guards| guards.refuse_reads(env.now)) {
            env.note_mechanism(Mechanism::IsolatedPrimary);
            return None;
        }
        if self.settings.reads != Reads::Leader {
            env.emit(LAG, self.copies.lag(env.now, copy).as_nanos());
        }

        let is_lost = user.does == FRESH_READ && !self.is_former_leader(copy) && self.copies.is_lost(user.key);
        Some(Read { at: env.now, missed: usize::from(is_lost || self.copies.is_stale(env.now, copy, user.key)) })
    }

    fn write(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Write {
        self.answer_watchers(copy);
        let Some(guards) = self.guards_of(env.now, copy) else {
            if self.copies.leader().is_some_and(|leader| leader != copy) {
                env.note_mechanism(Mechanism::FormerPrimary);
            }
            // A replica that is not a primary is read-only.
            return Write::Fails(Outcome::Error);
        };
        if guards.refuse(env.now) {
            env.note_mechanism(Mechanism::IsolatedPrimary);
            return Write::Fails(Outcome::Error);
        }
        if self.copies.leader() != Some(copy) {
            return self.write_to_former_leader(env, copy, user);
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
        if self.copies.write(env.now, user.key, user.task.word()) {
            return Write::At(env.now);
        }

        if self.copies.lacks_followers(env.now) {
            env.note_mechanism(Mechanism::NoSynchronousFollower);
        }
        Write::Later
    }

    fn decide(&mut self, key: u64, is_committed: Option<bool>) {
        match is_committed {
            None => self.copies.hold(key),
            Some(is_committed) => self.copies.decide(key, is_committed),
        }
    }

    fn give_up(&mut self, writer: u64) {
        self.copies.give_up(writer);
        self.stranded.retain(|stranded| stranded.task.word() != writer);
    }

    fn look(&mut self, env: &mut Env<'_, '_>, members: &Members, serving: Serving) -> Vec<Ended> {
        while let Some(writer) = self.copies.committed(env.now) {
            self.ended.push((writer, Outcome::Ok));
        }

        self.send_ping(env, members);
        if self.lost_since.is_some() || self.pings.as_ref().is_some_and(Pings::are_pending) {
            self.detect(env, members);
        }
        self.choose_successor(env, members, serving);
        self.release_stranded(env);
        if self.watch_former_leaders(env, members) || self.has_outlasted_failover(env.now, members) {
            self.update_states(env, members);
            self.update_guards(env, members);
            self.detect(env, members);
        } else if !self.former_leaders.is_empty() || env.message_delays().exist() || self.guards.lack_majority() {
            self.update_guards(env, members);
        }
        std::mem::take(&mut self.ended)
    }

    fn stops_all(&self, now: Time) -> bool {
        self.lost_since.is_some() && self.failover.stops_all(now)
    }

    fn next(&self, now: Time) -> Option<Time> {
        let ping = self.pings.as_ref().map(|pings| pings.next(now));
        let fenced = self.former_leaders.iter().filter_map(|former| former.fenced_at(self.preset.fencing));
        let released = self.stranded.first().and_then(|stranded| self.patience_ends(stranded.at));
        let left = self.former_leaders.iter().map(|former| former.followed_until).filter(|time| *time > now);
        let of_former_leaders = fenced.chain(released).chain(left);
        self.copies.next(now).into_iter().chain(self.next_poll).chain(ping).chain(of_former_leaders).min()
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        self.former_leaders.iter().map(|former| (TWO_PRIMARIES, now.since(former.replaced))).collect()
    }

    fn check_recovered(&self, now: Time, long: SimDuration) {
        // Skip the check if there is no leader: a shard whose leader has lost its disk may never get another.
        if self.copies.leader().is_none() {
            return;
        }
        assert!(self.lost_since.is_none() && self.serving_leader(now).is_some(), "the failover has not completed");
        self.copies.check_recovered(now, long);
    }

    fn is_serving(&self, now: Time, members: &Members) -> bool {
        self.lost_since.is_none() && self.serving_leader(now).is_some_and(|leader| members.get(leader).is_some())
    }
}
