//! Follows the processes of a shard's replicas and the network between them: who receives the log, how late, and what
//! a replica still has when it restarts.

use sim_core::order::Order;
use sim_core::{RequestRng, SimDuration, Time};

use super::SingleLeader;
use crate::component::Env;
use crate::component::database::CopyId;
use crate::component::database::log_replication::State;
use crate::component::database::members::Members;
use crate::component::database::persistence::Persistence;
use crate::requests::attribution::Mechanism;

/// A leader that needs a majority waits for this long after a restart, to hear whether it has been replaced. This is
/// Redis Cluster's `CLUSTER_WRITABLE_DELAY`.
const WRITABLE_DELAY: SimDuration = SimDuration::from_secs(2);

impl SingleLeader {
    /// Updates each member's replication state (up, down, paused or partitioned) from its process and the network.
    pub(super) fn update_states(&mut self, env: &mut Env<'_, '_>, members: &Members) {
        let leader = self.copies.leader();
        // A leader that restarts too late to stop a failover must not hand its state to its followers.
        let is_too_late =
            leader.is_some_and(|id| self.copies.state(id) == State::Down) && self.failover.goes_ahead(env.now);
        // Choose the update order. A running leader is updated after its followers, so that it sends them their missing
        // writes. A dead leader is updated first, so that it sends nothing more.
        let sends = leader.filter(|leader| !is_too_late && members.get(*leader).is_some_and(|leader| leader.is_up));
        if sends.is_none() {
            self.end_sending(env.now);
        }
        let mut all: Vec<_> = members.iter().collect();
        all.order_by_key(|(id, _)| (leader == Some(*id)) == sends.is_some());

        for (id, member) in all {
            let state = match sends {
                _ if !member.is_up || is_too_late && leader == Some(id) => State::Down,
                _ if env.is_paused(member.replica) => State::Frozen,
                _ if self.is_former_leader(id) => State::Cut,
                Some(leader) if leader != id && !members.are_in_touch(env, leader, id) => State::Cut,
                _ => State::Up,
            };
            let delay = leader
                .and_then(|leader| members.get(leader))
                .map_or(SimDuration::ZERO, |leader| env.travel(leader.place, member.place));
            self.copies.place(id, delay, 1.0);
            self.draw_delays(env, members, id, self.rng.branch(env.now.as_nanos()));
            if state == State::Cut && self.copies.state(id) == State::Up && leader != Some(id) {
                self.stop_sending_to(env.now, id);
            }
            self.stop_or_restart(env, id, state);
            let lost = self.copies.set_state(env.now, id, state);
            self.emit_lost(env, lost);
        }

        if let Some(leader) = leader.filter(|leader| self.copies.state(*leader) == State::Up) {
            self.is_emptied |= self.empty.remove(&leader);
        }
    }

    /// Handles the exit of the leader's process. At a graceful stop, it first sends its whole log.
    pub(super) fn end_sending(&mut self, now: Time) {
        if std::mem::take(&mut self.is_ending) {
            self.copies.deliver(now);
        } else if self.copies.leader().is_some_and(|id| self.copies.state(id) != State::Down) {
            for id in self.copies.ids().collect::<Vec<_>>() {
                self.stop_sending_to(now, id);
            }
        }
    }

    fn stop_sending_to(&mut self, now: Time, id: CopyId) {
        // The writes that only linger would have been applied by now.
        let lags = self.copies.lag(now, id) > self.linger() * 2;
        self.copies.stop_sending(now, id, if lags { self.buffered_max } else { u64::MAX });
    }

    /// Whether the leader restarted during a failover that has since been given up.
    pub(super) fn has_outlasted_failover(&self, now: Time, members: &Members) -> bool {
        let is_held_down =
            |id| self.copies.state(id) == State::Down && members.get(id).is_some_and(|member| member.is_up);
        self.lost_since.is_some() && self.copies.leader().is_some_and(is_held_down) && !self.failover.goes_ahead(now)
    }

    /// Draws what faults add to the next message from the leader to a follower, and to its acknowledgement.
    pub(super) fn draw_delays(&mut self, env: &Env<'_, '_>, members: &Members, id: CopyId, rng: RequestRng) {
        let Some((leader, follower)) = self.copies.leader().and_then(|leader| members.get(leader)).zip(members.get(id))
        else {
            return;
        };
        let gap = env.now.since(self.written_at);
        let [there, back] =
            env.added_delays(env.message_delays(), (leader.replica, follower.replica), gap, rng.branch(id.0.into()));
        self.copies.set_added_delays(id, [there, back + env.added_flush_time(follower.replica)]);
    }

    /// Decides what a replica that is about to stop or restart still has. Unsaved writes are lost at the restart, not
    /// at the crash, because a failover in between keeps them.
    fn stop_or_restart(&mut self, env: &mut Env<'_, '_>, id: CopyId, state: State) {
        let is_leader = self.copies.leader() == Some(id);
        if (state == State::Down) == (self.copies.state(id) == State::Down) {
            return;
        }

        if state == State::Down {
            let last = self.copies.last();
            if let Some(saved) = &mut self.saved {
                saved.stop(env.now, id, last - self.copies.missing(env.now, id), last);
            }
            if let Some(pings) = self.pings.as_mut().filter(|_| is_leader) {
                pings.reset();
            }
            return;
        }

        if let Some(guard) = self.guards.majority.as_mut().filter(|_| is_leader) {
            guard.refuse_until(env.now + WRITABLE_DELAY);
        }
        if self.settings.effective_persistence() == Persistence::Off {
            self.empty.insert(id);
        }
        let is_empty = self.empty.contains(&id);
        let saved = self.saved.as_mut().and_then(|saved| saved.restart(env.now, id, is_leader));
        // A snapshot records its place in the log, so a follower that has saved everything goes on from there.
        let received = self.copies.last() - self.copies.missing(env.now, id);
        let can_resume = saved.is_some_and(|position| position == received);
        if let Some(position) = if is_empty { Some(0) } else { saved } {
            let lost = self.copies.roll_back(env.now, id, position);
            if is_leader {
                self.note_loss(env, lost, Mechanism::LeaderWithoutData);
            }
        }
        if !is_leader && (is_empty || self.preset.rejoin.copies_everything && !can_resume) {
            self.request_copy(env.now, id);
        }
    }

    /// Makes a follower wait for a new copy of the whole shard.
    pub(super) fn request_copy(&mut self, now: Time, id: CopyId) {
        if self.copies.is_whole(now, id) {
            self.outdated.insert(id);
            self.copies.begin_copy(now, id);
        }
    }
}
