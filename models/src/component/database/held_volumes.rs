//! Keeps the volume of a replica on its lost node while a new pod could not copy the shard.
//!
//! A Deployment replaces the pod of a lost node after about six minutes. A real volume stays attached to that node, so
//! the new pod can only copy the shard from another replica. If none can serve that copy, it waits for a failover or
//! for the volume. Otherwise it would cut a slow failover short, or restore a lost majority or the only replica.
//!
//! Not modelled: the time of that copy.

use gameday_algorithms::ids::ReplicaId;
use sim_core::{SimDuration, Time};

use super::failover::kinds::Failover;
use super::members::Member;
use super::replication::kinds::Replication;
use super::{Data, Shard};
use crate::component::Env;

/// How often a waiting replica looks for a volume, because no event tells a component that a pod was removed.
const LOOK_EVERY_SECONDS: u64 = 5;

/// When a pod that waits for a volume next looks for one.
pub(in crate::component) fn next_look_for_volume(now: Time) -> Time {
    let looks = now.as_secs_f64() as u64 / LOOK_EVERY_SECONDS;
    Time::ZERO + SimDuration::from_secs((looks + 1) * LOOK_EVERY_SECONDS)
}

impl Shard {
    /// When the replicas that wait for a volume look again.
    pub(super) fn next_look_for_volumes(&self, now: Time) -> Option<Time> {
        (!self.without_volume.is_empty()).then(|| next_look_for_volume(now))
    }

    /// Whether a new member could copy the shard now.
    fn admits_members(&self, now: Time, settings: &Replication) -> bool {
        let synced = self.synced_members(now).count();
        let Replication::Leader(leader) = settings else { return synced > 0 };

        // A Raft group cannot add a member without a majority.
        let lacks_majority = matches!(leader.failover, Failover::Raft(_)) && 2 * synced <= self.members.iter().count();
        synced > 0 && self.replication.is_serving(now, &self.members) && !lacks_majority
    }
}

impl Data {
    /// Whether no other pod can have the volume of `member` now.
    pub(super) fn holds_volume(&self, env: &Env<'_, '_>, number: u16, member: &Member) -> bool {
        let shard = &self.shards[usize::from(number)];
        self.settings.volumes && member.is_stranded(env) && !shard.admits_members(env.now, &self.settings.replication)
    }

    /// Whether `replica` is in a new pod, and all the volumes that it could take over are held. A pod that has the
    /// replica id of a removed one waits for that one's volume, so that no two members have the same id.
    pub(super) fn must_wait_for_volume(&self, env: &Env<'_, '_>, number: u16, replica: ReplicaId) -> bool {
        let shard = &self.shards[usize::from(number)];
        let members = || shard.members.iter().map(|(_, member)| member);
        let has_own = members().any(|member| member.replica == replica && member.pod == env.pod_of(replica));
        let left = || members().filter(|member| !member.is_up && member.is_gone(env));
        let is_held = |member: &Member| self.holds_volume(env, number, member);

        let are_all_held = left().next().is_some() && left().all(is_held);
        !has_own && (are_all_held || left().any(|member| member.replica == replica && is_held(member)))
    }

    /// Handles the exit of a replica that waited for a volume. One that has no data yet waits in its place.
    pub(super) fn stop_waiting_for_volume(&mut self, env: &mut Env<'_, '_>, number: u16, replica: ReplicaId) {
        let Shard { members, replication, without_volume, .. } = &mut self.shards[usize::from(number)];
        without_volume.remove(&replica);

        let empty = members.iter().find(|(id, member)| member.is_up && !replication.is_whole(env.now, *id));
        if let Some((id, &Member { replica: successor, is_early: true, .. })) = empty {
            without_volume.insert(successor);
            self.remove_member(env, number, id);
        }
    }

    /// Adds the waiting replicas for which a volume has become free.
    pub(super) fn attach_volumes(&mut self, env: &mut Env<'_, '_>, number: u16) {
        let index = usize::from(number);
        for replica in self.shards[index].without_volume.clone() {
            if self.must_wait_for_volume(env, number, replica) {
                continue;
            }

            self.shards[index].without_volume.remove(&replica);
            self.join(env, replica);

            let Shard { members, replication, .. } = &mut self.shards[index];
            replication.changed(env, members);
            self.emit_copies(env, number);
        }
    }
}
