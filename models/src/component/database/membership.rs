//! Adds replicas to their shards and removes them, as their pods come and go.

use gameday_algorithms::ids::ReplicaId;
use sim_core::Time;

use super::members::Member;
use super::{CopyId, Data, Shard};
use crate::component::Env;

impl Data {
    pub(super) fn remove_member(&mut self, env: &mut Env<'_, '_>, number: u16, copy: CopyId) {
        self.cancel_work(number, copy);
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        let was_whole = replication.is_whole(env.now, copy);
        members.remove(copy);
        replication.leave(env, members, copy);

        // The replicas that were still copying the shard have nothing left to copy.
        let is_there = members.iter().any(|(id, _)| replication.is_whole(env.now, id));
        if was_whole && !is_there && members.iter().next().is_some() {
            self.lose(env, number..number + 1, false);
        }
    }

    /// Removes a leader without a volume, whose place was kept for its next pod, once it has a successor.
    pub(super) fn remove_replaced_leader(&mut self, env: &mut Env<'_, '_>, number: u16) {
        let Shard { members, replication, .. } = &self.shards[usize::from(number)];
        let replaced = members
            .iter()
            .find(|(id, member)| !member.is_up && member.is_gone(env) && !replication.keeps_place(*id, false));
        if let Some((id, _)) = replaced {
            self.remove_member(env, number, id);
        }
    }

    /// Handles the exit of a replica's process. If its pod has been deleted, its volume passes to a replacement pod
    /// that is already running, if there is one. If the `volumes` setting is false, the deleted pod's disk is lost
    /// instead.
    pub(super) fn stop(&mut self, env: &mut Env<'_, '_>, number: u16, replica: ReplicaId) {
        let Some(copy) = self.shards[usize::from(number)].members.on(replica) else { return };
        self.cancel_work(number, copy);

        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        let member = members.get_mut(copy).expect("the entry was just looked up");
        member.is_up = false;
        let stopped = *member;
        let is_gone = stopped.is_gone(env);
        if !replication.keeps_place(copy, self.settings.volumes || !is_gone) {
            return self.remove_member(env, number, copy);
        }
        if !is_gone {
            return;
        }

        let successor =
            members.iter().find(|(_, member)| member.is_up && member.is_early).map(|(id, member)| (id, *member));
        let Some((id, successor)) = successor else { return };
        let must_wait = !replication.is_whole(env.now, id) && self.holds_volume(env, number, &stopped);
        self.remove_member(env, number, id);

        let Shard { members, without_volume, .. } = &mut self.shards[usize::from(number)];
        if must_wait {
            without_volume.insert(successor.replica);
        } else {
            *members.get_mut(copy).expect("the member with the volume exists") =
                Member { is_early: false, ..successor };
        }
    }

    /// Adds a replica to its shard when its process starts listening.
    pub(super) fn join(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let number = env.shard(replica).1;
        let volumes = self.settings.volumes;
        let shard = &self.shards[usize::from(number)];
        let member = Member::new(env, replica);
        let is_own = |(_, other): &(CopyId, &Member)| other.replica == replica && other.pod == member.pod;
        let is_left = |(_, other): &(CopyId, &Member)| {
            !other.is_up && other.is_gone(env) && !self.holds_volume(env, number, other)
        };
        let own = shard.members.iter().find(is_own).map(|(id, _)| id);
        let left: Vec<_> = shard.members.iter().filter(is_left).map(|(id, _)| id).collect();

        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        // Prefer to reuse the volume of the previous pod in this replica slot, so that no replica ends up with two
        // volumes.
        let is_here = |id: &&CopyId| members.get(**id).is_some_and(|member| member.replica == replica);
        // Without a volume, only its name tells the others that a pod is the former leader.
        let has_same_name = |id: CopyId| members.get(id).is_some_and(|other| other.ordinal == member.ordinal);
        let is_awaited = |id: &&CopyId| replication.keeps_place(**id, volumes) && (volumes || has_same_name(**id));
        let successor = left.iter().filter(is_awaited).find(is_here).or(left.iter().find(is_awaited));
        if let Some(id) = own.or(successor.copied()) {
            let before = members.get_mut(id).expect("the entry was just looked up");
            *before = Member { is_early: before.is_early && own.is_some(), ..member };
            if own.is_none() && !volumes {
                replication.wipe(id);
            }
            return;
        }

        let is_dropped = |id: &&CopyId| is_here(id) || !replication.keeps_place(**id, volumes);
        let dropped: Vec<CopyId> = left.iter().filter(is_dropped).copied().collect();
        for id in dropped {
            self.remove_member(env, number, id);
        }
        let Shard { members, replication, .. } = &self.shards[usize::from(number)];
        let is_there = members.iter().any(|(id, _)| replication.is_whole(env.now, id));
        if !is_there && env.now > Time::ZERO {
            self.lose(env, number..number + 1, false);
        }
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        let whole_at = if is_there && env.now > Time::ZERO { Time::MAX } else { env.now };
        let id = members.add(Member { is_early: volumes && env.now > Time::ZERO, ..member });
        replication.join(env, members, id, whole_at);
    }
}
