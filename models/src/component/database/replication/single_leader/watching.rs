//! Finds out which watchers take the leader for failed.

use gameday_algorithms::ids::ReplicaId;
use sim_core::{SimDuration, Time};

use super::SingleLeader;
use crate::chaos::Side;
use crate::component::Env;
use crate::component::database::failover::clients::Client;
use crate::component::database::failover::preset::Watchers;
use crate::component::database::members::{Member, Members};
use crate::requests::attribution::Mechanism;

/// Those who decide on a failover.
pub(super) struct Voters {
    /// The replicas at which the running watchers are.
    pub(super) running: Vec<ReplicaId>,
    /// The number of all voters, including those that are down and the leader's own.
    pub(super) all: usize,
}

impl SingleLeader {
    fn leading_member<'m>(&self, members: &'m Members) -> Option<&'m Member> {
        members.get(self.copies.leader()?)
    }

    /// Where the messages of the watcher at, or near, a replica come from.
    pub(super) fn side_of(&self, env: &Env<'_, '_>, watcher: ReplicaId) -> Side {
        if self.preset.watchers == Watchers::Separate {
            Side::Watcher(env.place(watcher))
        } else {
            Side::Replica(watcher)
        }
    }

    pub(super) fn voters(&self, env: &Env<'_, '_>, members: &Members) -> Voters {
        let all = members.iter().map(|(_, member)| member);
        match self.preset.watchers {
            Watchers::Followers => {
                let followers = members.iter().filter(|(id, _)| self.copies.leader() != Some(*id));
                let running = followers.filter(|(_, member)| member.runs(env)).map(|(_, member)| member.replica);
                Voters { running: running.collect(), all: all.count() }
            }
            Watchers::Sidecars => {
                let running = all.filter(|member| member.has_pod(env)).map(|member| member.replica);
                // Sentinels do not forget one that is gone.
                Voters { running: running.collect(), all: members.len() }
            }
            Watchers::Separate => {
                let followers = members.iter().filter(|(id, _)| self.copies.leader() != Some(*id));
                let running: Vec<ReplicaId> = followers.map(|(_, member)| member.replica).collect();
                Voters { all: running.len(), running }
            }
            Watchers::OtherLeaders => {
                let Some((_, member)) = members.iter().next() else { return Voters { running: Vec::new(), all: 0 } };
                let (running, all) = env.other_leaders(member.replica);
                Voters { running, all }
            }
        }
    }

    /// Since when a watcher has had no answer from the leader. A silence that has just begun counts from now.
    pub(super) fn silent_since(&self, env: &Env<'_, '_>, members: &Members, watcher: ReplicaId) -> Option<Time> {
        let leader = self.leading_member(members).filter(|member| member.runs(env));
        let side = self.side_of(env, watcher);
        if leader.is_none_or(|member| member.replica != watcher && !env.is_reached_from(side, member.replica)) {
            return Some(env.now);
        }
        self.pings.as_ref()?.silent_since(env.now, watcher)
    }

    /// Since when the shard has had no working leader, as far as its present state shows.
    fn failed_since(&self, env: &Env<'_, '_>, members: &Members) -> Option<Time> {
        if self.leading_member(members).is_none_or(|member| !member.runs(env)) {
            return Some(env.now);
        }

        let voters = self.voters(env, members);
        let silences: Vec<Time> =
            voters.running.iter().filter_map(|watcher| self.silent_since(env, members, *watcher)).collect();
        let has_failed = if self.preset.watchers == Watchers::Followers {
            // The leader must reach at least half of its followers, or every one that is up.
            let reached = voters.running.len() - silences.len();
            2 * reached < voters.all - 1 && !silences.is_empty()
        } else {
            silences.len() > voters.all / 2
        };
        silences.into_iter().max().filter(|_| has_failed)
    }

    /// Starts a failover if the leader has failed, and cancels one if it has returned in time.
    pub(super) fn detect(&mut self, env: &mut Env<'_, '_>, members: &Members) {
        let Some(since) = self.failed_since(env, members) else {
            if self.lost_since.is_some() && !self.failover.goes_ahead(env.now) {
                self.lost_since = None;
                self.next_poll = None;
                self.failover = self.settings.failover.build();
            }
            return;
        };

        self.lost_since.get_or_insert(since);
        if since < env.now {
            env.note_mechanism(Mechanism::UnansweredPings);
        }
    }

    pub(super) fn send_ping(&mut self, env: &Env<'_, '_>, members: &Members) {
        let is_sent = self.pings.as_mut().is_some_and(|pings| pings.send(env.now));
        if !is_sent {
            return;
        }
        let leader = self.copies.leader().zip(self.leading_member(members)).filter(|(_, member)| member.is_up);
        let Some((id, member)) = leader else {
            return self.pings.iter_mut().for_each(|pings| pings.reset());
        };
        self.pinged.push(id);

        if !env.message_delays().exist() {
            return;
        }
        for watcher in self.voters(env, members).running.into_iter().filter(|watcher| *watcher != member.replica) {
            let side = self.side_of(env, watcher);
            let Some(pings) = &mut self.pings else { return };

            if env.is_reached_from(side, member.replica) {
                let delay = env.added_round_trip(side, member.replica, self.rng.branch(env.identity(watcher)));
                pings.delay(env.now, watcher, delay.min(RECONNECT));
            } else if self.preset.keeps_ping_connections {
                pings.block(env.now, watcher);
            }
        }
    }

    /// Lets the pings that a partition has held up arrive with TCP's next retransmission.
    pub(super) fn resume_pings(&mut self, env: &Env<'_, '_>, members: &Members) {
        let Some(leader) = self.leading_member(members).map(|member| member.replica) else { return };
        let Some(mut pings) = self.pings.take() else { return };

        pings.unblock(|watcher, sent| {
            let next = env.next_retransmission(Client::Replica(watcher), leader, sent).unwrap_or(env.now);
            env.is_reached_from(self.side_of(env, watcher), leader).then_some(next.min(env.now + RECONNECT))
        });
        self.pings = Some(pings);
    }
}

/// A watcher replaces a connection on which it has waited for this long, so no reply is later than that.
const RECONNECT: SimDuration = SimDuration::from_secs(60);
