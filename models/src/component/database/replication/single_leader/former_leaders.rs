//! Runs the leaders that have been replaced until they are fenced, and the guards with which a leader fences itself.

use gameday_algorithms::ids::TaskId;
use gameday_algorithms::outcome::Outcome;
use sim_core::{SimDuration, Time};

use super::SingleLeader;
use crate::chaos::Side;
use crate::component::database::CopyId;
use crate::component::database::failover::fencing::{Guard, Guards, Support};
use crate::component::database::log_replication::{Commit, State, Synchronous};
use crate::component::database::members::Members;
use crate::component::database::replication::Write;
use crate::component::database::replication::leader::{LOST, Leader, TWO_PRIMARIES};
use crate::component::{AccessContext, Env, SideEffect};
use crate::requests::attribution::Mechanism;

/// Redis's default `min-replicas-max-lag`.
const MAX_LAG: SimDuration = SimDuration::from_secs(10);
/// Redis Cluster's `CLUSTER_MAX_REJOIN_DELAY`.
const REJOIN_DELAY_MAX: SimDuration = SimDuration::from_secs(5);

/// A write that waits at a former leader for synchronous followers.
#[derive(Clone, Copy)]
pub(super) struct Stranded {
    pub(super) at: CopyId,
    pub(super) task: TaskId,
    key: u64,
}

pub(super) fn new_guards(settings: &Leader) -> Guards {
    let max_lag = settings.min_replicas_max_lag.unwrap_or(MAX_LAG);
    Guards {
        followers: settings.min_replicas_to_write.map(|_| Guard::new(max_lag, SimDuration::ZERO)),
        majority: settings.preset().isolation_timeout.map(|timeout| Guard::new(timeout, timeout.min(REJOIN_DELAY_MAX))),
    }
}

impl SingleLeader {
    pub(super) fn is_former_leader(&self, id: CopyId) -> bool {
        self.former_leaders.iter().any(|former| former.copy == id)
    }

    /// The guards of a replica that takes itself for the leader.
    pub(super) fn guards_of(&self, now: Time, id: CopyId) -> Option<&Guards> {
        if self.serving_leader(now) == Some(id) && self.copies.state(id) != State::Down {
            return Some(&self.guards);
        }
        self.former_leaders.iter().find(|former| former.copy == id).map(|former| &former.guards)
    }

    /// Acknowledges a write that no other replica will ever have, unless it must wait for synchronous followers.
    pub(super) fn write_to_former_leader(&mut self, env: &mut Env<'_, '_>, id: CopyId, user: &AccessContext) -> Write {
        let Leader { synchronous, commit, patience, .. } = self.settings;
        let former = self.former_leaders.iter_mut().find(|former| former.copy == id).expect("it is a former leader");
        former.has_diverged = true;

        if synchronous != Synchronous::Nobody && matches!(commit, Commit::Received | Commit::Applied) {
            let since = *former.waits_since.get_or_insert(env.now);
            if patience.is_none_or(|patience| env.now < since + patience) {
                self.stranded.push(Stranded { at: id, task: user.task, key: user.key });
                env.note_mechanism(Mechanism::NoSynchronousFollower);
                return Write::Later;
            }
        }

        self.acknowledge_in_vain(env, user.task, user.key);
        Write::At(env.now)
    }

    fn acknowledge_in_vain(&mut self, env: &mut Env<'_, '_>, task: TaskId, key: u64) {
        // A client that has given up never gets the acknowledgement.
        if env.is_awaited(task) {
            self.copies.lose_write(key);
            env.emit(LOST, 1);
            env.report_task_effect(SideEffect::Lost, task.word(), None);
            env.note_mechanism(Mechanism::TwoPrimaries);
        }
    }

    /// When a former leader stops waiting for synchronous followers, if it ever does.
    pub(super) fn patience_ends(&self, id: CopyId) -> Option<Time> {
        let former = self.former_leaders.iter().find(|former| former.copy == id)?;
        Some(former.waits_since? + self.settings.patience?)
    }

    /// Acknowledges the writes whose former leader has run out of patience.
    pub(super) fn release_stranded(&mut self, env: &mut Env<'_, '_>) {
        for write in std::mem::take(&mut self.stranded) {
            if self.patience_ends(write.at).is_some_and(|time| time <= env.now) {
                self.acknowledge_in_vain(env, write.task, write.key);
                self.ended.push((write.task.word(), Outcome::Ok));
            } else {
                self.stranded.push(write);
            }
        }
    }

    /// Keeps track of the contact with each former leader, and fences those that are due. Returns whether any was.
    pub(super) fn watch_former_leaders(&mut self, env: &mut Env<'_, '_>, members: &Members) -> bool {
        let leader = self.copies.leader().and_then(|id| members.get(id)).map(|member| member.replica);

        let mut fenced = Vec::new();
        for former in &mut self.former_leaders {
            let Some(member) = members.get(former.copy).filter(|member| member.is_up) else {
                fenced.push((former.copy, false));
                continue;
            };
            let is_reached = leader.is_some_and(|leader| {
                let is_late = |timeout| env.added_round_trip(Side::Replica(leader), member.replica, self.rng) > timeout;
                env.are_connected(Some(leader), member.replica) && !self.preset.ping_timeout.is_some_and(is_late)
            });
            if former.set_reachable(member.runs(env) && is_reached) {
                self.pinged.push(former.copy);
            }
            if former.fenced_at(self.preset.fencing).is_some_and(|time| time <= env.now) {
                env.emit_stepped_down(member.replica);
                fenced.push((former.copy, former.has_diverged));
            }
        }

        for &(id, has_diverged) in &fenced {
            self.forget_former_leader(env, members, id);
            if let Some(member) = members.get(id).filter(|member| member.is_up) {
                env.disconnect(member.replica);
                self.rejoin_as_follower(env, members, id, has_diverged);
            }
        }
        !fenced.is_empty()
    }

    /// Ends the time in which a replica is a second primary, if it is one.
    pub(super) fn forget_former_leader(&mut self, env: &mut Env<'_, '_>, members: &Members, id: CopyId) {
        let Some(index) = self.former_leaders.iter().position(|former| former.copy == id) else { return };
        let former = self.former_leaders.remove(index);
        env.emit(TWO_PRIMARIES, env.now.since(former.replaced).as_nanos());
        if let Some(member) = members.get(id) {
            env.set_unfenced(member.replica, false);
        }

        for write in self.stranded.extract_if(.., |stranded| stranded.at == id) {
            self.ended.push((write.task.word(), Outcome::Error));
        }
    }

    /// Makes a former leader that has just been fenced close its clients' connections, and get back in sync.
    pub(super) fn rejoin_as_follower(&mut self, env: &Env<'_, '_>, members: &Members, id: CopyId, has_diverged: bool) {
        let replica = members.get(id).expect("the former leader is a member").replica;
        self.connections.close_to(env.now, replica, |client| env.is_within_reach(client, replica));
        if has_diverged && self.preset.rejoin.copies_everything {
            self.request_copy(env.now, id);
        }
    }

    /// Tells the guards of each primary whom it hears.
    pub(super) fn update_guards(&mut self, env: &Env<'_, '_>, members: &Members) {
        if self.guards.followers.is_none() && self.guards.majority.is_none() {
            return;
        }

        if let Some(id) = self.copies.leader() {
            self.guards = self.updated(env, members, id, self.guards);
        }

        let leader = self.copies.leader().and_then(|id| members.get(id)).map(|member| member.replica);
        for index in 0..self.former_leaders.len() {
            // A former leader that was paused or busy serves its backlog before it sees that its followers have left.
            let former = &self.former_leaders[index];
            let is_cut = members.get(former.copy).is_some_and(|member| !env.are_connected(leader, member.replica));
            if former.followed_until <= env.now && (is_cut || former.is_in_contact()) {
                self.former_leaders[index].guards = self.updated(env, members, former.copy, former.guards);
            }
        }
    }

    fn updated(&self, env: &Env<'_, '_>, members: &Members, id: CopyId, mut guards: Guards) -> Guards {
        let Some(primary) = members.get(id) else { return guards };
        if let Some(guard) = &mut guards.followers {
            guard.update(env.now, self.support_of_followers(env, members, id));
        }

        if let Some(guard) = &mut guards.majority {
            let voters = self.voters(env, members);
            let reached = voters.running.iter().filter(|voter| env.are_connected(Some(primary.replica), **voter));
            let has_majority = reached.count() + 1 > voters.all / 2;
            guard.update(env.now, if has_majority { Support::Present } else { Support::Silent });
        }
        guards
    }

    fn support_of_followers(&self, env: &Env<'_, '_>, members: &Members, primary: CopyId) -> Support {
        let replica = members.get(primary).expect("the primary is a member").replica;
        let max_lag = self.settings.min_replicas_max_lag.unwrap_or(MAX_LAG);
        let is_late = |follower| env.added_round_trip(Side::Replica(replica), follower, self.rng) > max_lag;

        let mut present = 0;
        let mut silent = 0;
        for (id, member) in members.iter().filter(|(id, _)| *id != primary && self.copies.is_whole(env.now, *id)) {
            let follows = self.copies.leader() == Some(primary) && !self.is_former_leader(id);
            // A follower that exits, or turns to another leader, closes its connection. That takes a working network.
            if !env.are_connected(Some(replica), member.replica) {
                silent += u16::from(!self.is_former_leader(id));
            } else if follows && member.runs(env) && !is_late(member.replica) {
                present += 1;
            } else if follows && member.is_up {
                silent += 1;
            }
        }

        match self.settings.min_replicas_to_write.unwrap_or(0) {
            needed if present >= needed => Support::Present,
            needed if present + silent >= needed => Support::Silent,
            _ => Support::Gone,
        }
    }
}
