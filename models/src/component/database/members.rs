//! The membership of a shard: which service replica hosts each copy of the data, and its state.

use gameday_algorithms::ids::{PodId, ReplicaId};
use gameday_algorithms::place::Place;

use super::CopyId;
use crate::component::Env;

/// One copy of a shard's data, and the service replica that has its disk.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    pub replica: ReplicaId,
    /// The identity of the pod for random choices. The replacement of a StatefulSet's pod has the same.
    pub identity: u64,
    /// Distinguishes successive pods that use the same replica slot.
    pub(in crate::component) pod: Option<PodId>,
    /// The pod's number, if it belongs to a StatefulSet.
    pub(in crate::component) ordinal: Option<u32>,
    pub place: Place,
    /// Whether the replica's process is running.
    pub is_up: bool,
    /// Whether the replica started while all existing volumes were in use, as a rollout's surge pod does. Such a
    /// replica copies the data to a disk of its own, and uses that disk until a volume becomes free.
    pub is_early: bool,
}

impl Member {
    /// The member on a replica that has just started to listen.
    pub(in crate::component) fn new(env: &Env<'_, '_>, replica: ReplicaId) -> Member {
        Member {
            replica,
            identity: env.identity(replica),
            pod: env.pod_of(replica),
            ordinal: env.ordinal_of(replica),
            place: env.place(replica),
            is_up: true,
            is_early: false,
        }
    }

    /// Whether its pod is terminating or has been deleted.
    pub(in crate::component) fn is_gone(&self, env: &Env<'_, '_>) -> bool {
        env.is_gone(self.replica, self.identity) || env.pod_of(self.replica) != self.pod
    }

    /// Whether its volume is still attached to a lost node, so that no other pod can mount it.
    pub(in crate::component) fn is_stranded(&self, env: &Env<'_, '_>) -> bool {
        self.pod.is_some_and(|pod| env.is_volume_stranded(self.place, pod))
    }

    /// Whether its process is running and not paused.
    pub fn runs(&self, env: &Env<'_, '_>) -> bool {
        self.is_up && !env.is_paused(self.replica)
    }

    /// Whether its pod and node are there, even if its process has crashed.
    pub fn has_pod(&self, env: &Env<'_, '_>) -> bool {
        self.is_up || !self.is_gone(env) && !env.has_vanished(self.replica)
    }
}

/// The members of a shard, indexed by [`CopyId`]. Permanently removed members are `None`.
#[derive(Clone, Debug, Default)]
pub struct Members(Vec<Option<Member>>);

impl Members {
    /// Adds a member under the lowest free id.
    pub fn add(&mut self, member: Member) -> CopyId {
        let free = self.0.iter().position(Option::is_none);
        match free {
            Some(index) => self.0[index] = Some(member),
            None => self.0.push(Some(member)),
        }
        CopyId::from_index(free.unwrap_or(self.0.len() - 1))
    }

    /// Removes a member permanently.
    pub fn remove(&mut self, id: CopyId) {
        self.0[id.index()] = None;
    }

    /// Returns a member, unless it was removed.
    pub fn get(&self, id: CopyId) -> Option<&Member> {
        self.0.get(id.index())?.as_ref()
    }

    pub fn get_mut(&mut self, id: CopyId) -> Option<&mut Member> {
        self.0.get_mut(id.index())?.as_mut()
    }

    /// Iterates over the current members, including those that are down.
    pub fn iter(&self) -> impl Iterator<Item = (CopyId, &Member)> {
        self.0.iter().enumerate().filter_map(|(index, member)| Some((CopyId::from_index(index), member.as_ref()?)))
    }

    /// Returns the id of the shard member that runs on `replica`.
    pub fn on(&self, replica: ReplicaId) -> Option<CopyId> {
        self.iter().find(|(_, member)| member.replica == replica).map(|(id, _)| id)
    }

    /// Returns the number of ids allocated, including those of removed members.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether two members are both running and can reach each other.
    pub fn are_in_touch(&self, env: &Env<'_, '_>, first: CopyId, second: CopyId) -> bool {
        let (Some(first), Some(second)) = (self.get(first), self.get(second)) else { return false };
        first.runs(env)
            && second.runs(env)
            && (first.replica == second.replica || env.are_connected(Some(first.replica), second.replica))
    }
}
