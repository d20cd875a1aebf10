//! Chooses a successor for the leader, and promotes it.

use gameday_algorithms::outcome::Outcome;
use sim_core::{Bytes, SimDuration, Time};

use super::{SingleLeader, former_leaders};
use crate::component::Env;
use crate::component::database::CopyId;
use crate::component::database::failover::detection::Pings;
use crate::component::database::failover::fencing::{Fencing, FormerLeader};
use crate::component::database::failover::preset::Watchers;
use crate::component::database::failover::{Candidate, LeaderRace, Verdict, View};
use crate::component::database::log_replication::State;
use crate::component::database::members::Members;
use crate::component::database::replication::Serving;
use crate::component::database::replication::leader::FAILOVERS;
use crate::requests::attribution::Mechanism;

impl SingleLeader {
    /// The running followers that could lead. Those that wait for a new copy count only if there is no other.
    fn candidates(&self, env: &Env<'_, '_>, members: &Members) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for (id, member) in members.iter() {
            let is_outdated = self.preset.rejoin.promotes_outdated && self.outdated.contains(&id);
            if self.copies.leader() != Some(id)
                && member.runs(env)
                && (self.copies.is_whole(env.now, id) || is_outdated)
            {
                let reaches = members.iter().filter(|(other, _)| members.are_in_touch(env, id, *other)).count();
                candidates.push(Candidate { id, missing_writes: self.copies.missing(env.now, id), reaches });
            }
        }

        if candidates.iter().any(|candidate| !self.outdated.contains(&candidate.id)) {
            candidates.retain(|candidate| !self.outdated.contains(&candidate.id));
        }
        candidates
    }

    /// Asks the failover strategy what to do about a lost leader.
    pub(super) fn choose_successor(&mut self, env: &mut Env<'_, '_>, members: &Members, serving: Serving) {
        let Some(lost_since) = self.lost_since else { return };
        let mut candidates = self.candidates(env, members);
        let mut voters = self.voters(env, members);
        if self.preset.watchers != Watchers::Followers && voters.all > 1 && voters.running.len() <= voters.all / 2 {
            env.note_mechanism(Mechanism::NoMajority);
        }
        if !self.failover.goes_ahead(env.now) {
            voters.running.retain(|watcher| self.silent_since(env, members, *watcher).is_some());
        }

        let mut agreeing = voters.running.len();
        if self.preset.watchers != Watchers::Followers {
            candidates.retain(|candidate| {
                let replica = members.get(candidate.id).expect("a candidate is a member").replica;
                let reached =
                    voters.running.iter().filter(|watcher| env.is_reached_from(self.side_of(env, **watcher), replica));
                reached.count() > voters.all / 2
            });
        }
        if self.preset.watchers == Watchers::OtherLeaders {
            agreeing = agreeing.min(serving.serving);
        }

        let all = self.copies.ids().count();
        let view = View { lost_since, copies: &candidates, all, masters_reached: agreeing, masters: voters.all };
        self.next_poll = match self.failover.look(env.now, &view, &mut self.rng) {
            Verdict::Again(at) => Some(at),
            Verdict::Never => None,
            Verdict::Promote(copy) => {
                let former = self.copies.leader().and_then(|id| members.get(id));
                let is_running = former.is_some_and(|member| member.is_up && env.is_listening(member.replica));
                if is_running && self.preset.fencing == Fencing::Immediate {
                    env.note_mechanism(Mechanism::RunningPrimaryReplaced);
                }
                self.promote(env, members, copy);
                env.emit_elected(members.get(copy).expect("the promoted replica exists").replica);
                None
            }
        };
    }

    /// The follower that would take over in a switchover: the most up-to-date one that is connected to the leader, or
    /// that runs while the leader does not. A lock passes only from a leader that runs.
    pub(super) fn successor(&self, now: Time) -> Option<CopyId> {
        let leader = self.copies.leader()?;
        let connected = match self.copies.state(leader) {
            State::Up => State::Up,
            _ if self.settings.failover.elected_by().is_some() => return None,
            State::Frozen => State::Cut,
            _ => State::Up,
        };

        let is_ready =
            |id: &CopyId| *id != leader && self.copies.state(*id) == connected && self.copies.is_whole(now, *id);
        self.copies.ids().filter(is_ready).min_by_key(|id| self.copies.missing(now, *id))
    }

    /// Hands the leadership to the most up-to-date follower, if there is one. Unless that `is_forced`, the leader first
    /// stops its writes and sends its whole log.
    pub(super) fn transfer_leadership(&mut self, env: &mut Env<'_, '_>, members: &Members, is_forced: bool) {
        let Some(successor) = self.successor(env.now) else { return };
        let leader = self.copies.leader().and_then(|id| members.get(id)).filter(|member| member.runs(env));

        if !is_forced && leader.is_some() {
            self.copies.deliver(env.now);
            self.has_stepped_down = true;
        }
        if self.settings.failover.elected_by().is_some() {
            // The leader releases its lock, and the followers race for it.
            if let Some(leader) = leader {
                let maximum_lag = self.settings.maximum_lag_on_failover;
                self.race = Some(LeaderRace::new(maximum_lag, env.now));
                env.step_down(leader.replica);
            }
            return;
        }

        self.promote(env, members, successor);
        env.emit_elected(members.get(successor).expect("the promoted replica exists").replica);
    }

    pub(super) fn promote(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId) {
        let now = env.now;
        let predecessor = self.copies.leader().filter(|id| *id != copy);
        let is_new = self.copies.leader() != Some(copy);
        self.forget_former_leader(env, members, copy);
        self.outdated.remove(&copy);

        // The writes that only linger would have been applied by now.
        let lingered = Time::from_nanos(now.as_nanos().saturating_sub(self.linger().as_nanos()));
        if is_new {
            self.replay = self.copies.waiting_to_apply(lingered, copy).map_or(0, |(_, writes)| writes);
            env.emit(FAILOVERS, 1);
        }
        let has_diverged = self.copies.missing(now, copy) > 0;
        let lost = self.copies.promote(now, copy).lost;
        self.note_loss(env, lost, Mechanism::LossyFailover);

        let waiting: Vec<u64> = self.copies.take_waiting().collect();
        self.ended.extend(waiting.into_iter().map(|writer| (writer, Outcome::Error)));
        let guards = std::mem::replace(&mut self.guards, former_leaders::new_guards(&self.settings));
        if let Some((id, member)) = predecessor.and_then(|id| Some((id, members.get(id)?))) {
            let is_unaware = self.copies.state(id) != State::Down && !self.has_stepped_down;
            if is_unaware && self.preset.fencing != Fencing::Immediate {
                let mut former = FormerLeader::new(now, id, guards, has_diverged);
                // The ping that it has yet to answer is the first message.
                former.set_reachable(self.pings.as_ref().is_some_and(Pings::waits_at_server));
                if self.copies.state(id) == State::Up {
                    self.stay_with(now, &mut former, copy);
                }
                self.former_leaders.push(former);
                env.set_unfenced(member.replica, true);
            } else if is_unaware {
                self.rejoin_as_follower(env, members, id, has_diverged);
            } else {
                self.connections
                    .close_to(env.now, member.replica, |client| env.is_within_reach(client, member.replica));
            }
        }

        // The first leader was promoted before the run began.
        self.serves_from = if now > Time::ZERO { now + self.preset.promotion } else { now };
        self.lost_since = None;
        self.next_poll = None;
        self.is_ending = false;
        self.has_stepped_down = false;
        self.race = None;
        self.failover = self.settings.failover.build();
        if let Some(pings) = &mut self.pings {
            pings.reset();
        }

        self.watch_former_leaders(env, members);
        self.update_states(env, members);
        self.update_guards(env, members);
        env.point_to(members.get(copy).expect("the promoted replica exists").replica);
    }

    /// Leaves the connected followers with a former leader until they are told of its `successor`. They then have
    /// writes that the successor lacks.
    fn stay_with(&mut self, now: Time, former: &mut FormerLeader, successor: CopyId) {
        let is_connected = |id: &CopyId| ![former.copy, successor].contains(id) && self.copies.state(*id) == State::Up;
        let followers: Vec<CopyId> = self.copies.ids().filter(is_connected).collect();
        if followers.is_empty() || self.preset.repointing == SimDuration::ZERO {
            return;
        }

        former.followed_until = now + self.preset.repointing;
        for id in followers {
            self.request_copy(now, id);
        }
    }

    /// Handles the end of the leader's lock. A leader that runs notices it and closes its connections. A paused one
    /// does not, and nor does one that is never fenced.
    pub(super) fn lose_lock(&mut self, env: &mut Env<'_, '_>, members: &Members) {
        self.start_race(env, members);
        if self.preset.fencing == Fencing::Never && !self.has_stepped_down {
            return;
        }

        self.serves_from = Time::MAX;
        let leader = self.copies.leader().and_then(|id| members.get(id));
        if let Some(replica) = leader.filter(|member| member.runs(env)).map(|member| member.replica) {
            self.has_stepped_down = true;
            self.connections.close_to(env.now, replica, |client| env.is_within_reach(client, replica));
        }
    }

    /// Starts the race for the leader lock, unless it is under way.
    fn start_race(&mut self, env: &Env<'_, '_>, members: &Members) -> &mut LeaderRace {
        self.race.get_or_insert_with(|| {
            // The leader publishes its position when it renews its lock, and at a graceful stop.
            let member = members.iter().next().filter(|_| !self.is_ending);
            let published_at = member.map_or(env.now, |(_, member)| env.last_lock_renewal(member.replica));
            LeaderRace::new(self.settings.maximum_lag_on_failover, published_at)
        })
    }

    /// Whether a replica takes the free leader lock.
    pub(super) fn wins_race(
        &mut self,
        env: &mut Env<'_, '_>,
        members: &Members,
        copy: CopyId,
        record_size: Bytes,
    ) -> bool {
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
        let published_at = self.start_race(env, members).published_at();
        let lag = missing.saturating_sub(self.copies.written_after(published_at));
        let lag = lag.saturating_mul(record_size.count());
        let race = self.start_race(env, members);
        if let Some(member) = members.get(copy).filter(|_| lag > race.maximum_lag().count()) {
            env.note_declined_failover(member.replica, Bytes::new(lag), race.maximum_lag());
        }
        race.accepts(now, copy, lag, &ahead)
    }
}
