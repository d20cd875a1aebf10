//! Selects the pods of a database by their role, or by their shard.
//!
//! A role is looked up when a fault starts. The fault then stays on those pods, even after a failover.

use gameday_algorithms::ids::{ComponentId, FaultId, PodId, ReplicaId};
use sim_core::{Rng, Time};

use super::Target;
use super::member_choice::MemberChoice;
use crate::world::World;

/// Narrows a selection of the pods that host a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// `Leader` or `Follower`.
    pub member: Option<MemberChoice>,
    /// The number of a shard.
    pub shard: Option<u16>,
}

impl World {
    /// The database of which a pod leads a shard, and the pod's replica.
    pub(super) fn led_by(&self, pod: PodId) -> Option<(ComponentId, ReplicaId)> {
        let replica = self.cluster[pod].replica?;
        let data = self.servers[self.servers[replica].service].data?;
        self.components[data].is_leader(replica).then_some((data, replica))
    }

    fn has_role(&self, pod: PodId, role: Role) -> bool {
        let Some(replica) = self.cluster[pod].replica.map(|id| &self.servers[id]) else { return false };
        let shard = replica.upstream / self.servers[replica.service].subsets();

        role.shard.is_none_or(|wanted| wanted == shard)
            && role.member.is_none_or(|member| (member == MemberChoice::Leader) == self.led_by(pod).is_some())
    }

    /// The pods of `target` that have the role which a fault asks for. `None` if it asks for none.
    pub(super) fn pods_in_role(&self, fault: FaultId, target: &Target) -> Option<Vec<PodId>> {
        let role = self.chaos.faults[fault].target_role;
        if role == Role::default() {
            return None;
        }

        Some(self.cluster.pods_in(target).into_iter().filter(|pod| self.has_role(*pod, role)).collect())
    }

    /// The pods of `target`, running or not, that lead a shard and can hand it to a follower.
    pub(super) fn leaders_with_successor(&self, now: Time, fault: FaultId, target: &Target) -> Vec<PodId> {
        let role = self.chaos.faults[fault].target_role;
        let mut pods = self.cluster.pods_in(target);
        for pod in self.cluster.stuck_pods_in(target) {
            if !pods.contains(&pod) {
                pods.push(pod);
            }
        }

        let can_hand_over =
            |(data, replica): (ComponentId, ReplicaId)| self.components[data].can_switch_over(now, replica);
        pods.retain(|pod| self.has_role(*pod, role) && self.led_by(*pod).is_some_and(can_hand_over));
        pods
    }

    /// Narrows `from` to one pod with the role that a fault asks for, if it asks for one. Returns false if there is
    /// none.
    pub(super) fn choose_sending_pod(&self, fault: FaultId, from: &mut Target, rng: &mut Rng) -> bool {
        let role = self.chaos.faults[fault].from_role;
        if role == Role::default() {
            return true;
        }

        let mut pods = self.cluster.pods_in(from);
        pods.retain(|pod| self.has_role(*pod, role));
        let chosen = from.draw(pods, None, |pod| self.cluster.identity_of_pod(pod), rng);
        let pod = chosen.first().map(|pod| &self.cluster[*pod]);

        let replica_sets = pod.iter().map(|pod| pod.replica_set).collect();
        *from =
            Target { replica_sets: Some(replica_sets), pod: pod.map(|pod| pod.serial), count: None, ..from.clone() };
        pod.is_some()
    }
}
