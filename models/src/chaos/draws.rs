//! Records which kinds of victim each fault could have hit by chance, and how often it did.
//!
//! For example, a fault that pauses one of twelve pods may spare the only database. The assessment then asks for more
//! replications. Victims of one kind, such as the followers of a database, are taken to be interchangeable.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{ConsensusGroupId, FaultId, PodId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{NodeId, RegionId, ZoneId};
use gameday_algorithms::raft::MemberId;
use sim_core::Time;
use sim_core::sim::Cx;

use super::member_choice::MemberChoice;
use super::named_victims::NamedVictims;
use super::{Fault, Hits, Injection};
use crate::consensus::GroupMember;
use crate::world::World;

/// A property of a victim that can decide how much harm its loss does. One victim can have several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VictimKind {
    /// A pod of this service, in any version, or a node that runs one.
    Service(ServiceId),
    /// A pod of this replica group, or a node that runs one.
    Group(ReplicaSetId),
    /// A node that runs every pod of a service that has several.
    AllPods(ServiceId),
    /// The pod that takes the writes of a database or a shard, or its node.
    Primary(ServiceId),
    /// The leader of a Raft group.
    Leader(ConsensusGroupId),
    /// A follower in a Raft group. Followers differ, because each client uses its nearest member.
    Follower(ConsensusGroupId, MemberId),
    /// Members of a Raft group that were selected by role while this one led. Leaders differ as followers do.
    Elected(ConsensusGroupId, MemberId),
    /// A whole zone.
    Zone(RegionId, ZoneId),
    /// A region, or a pod in it.
    Region(RegionId),
}

/// The random choices of victims that one fault has made.
#[derive(Clone, Debug, Default)]
pub struct Draws {
    /// The number of victims that chance selected.
    pub victims: u64,
    /// The number of victims of each kind.
    pub hits: BTreeMap<VictimKind, u64>,
    /// The kinds that some candidates had, and others did not.
    pub avoidable: BTreeSet<VictimKind>,
}

impl World {
    /// The random choices of each fault that has had any.
    #[doc(hidden)]
    pub fn draws(&self) -> &BTreeMap<FaultId, Draws> {
        &self.chaos.draws
    }

    /// Records that `fault` selected `victims`, which are in the same order as the `candidates`.
    pub(super) fn note_draw<T: Copy + PartialEq, K: IntoIterator<Item = VictimKind>>(
        &mut self,
        fault: FaultId,
        candidates: &[T],
        victims: &[T],
        kinds_of: impl Fn(&World, T) -> K,
    ) {
        let is_by_chance = self.chaos.faults[fault].schedule.chance().is_some_and(|chance| chance < 1.0);
        if victims.len() == candidates.len() && !is_by_chance {
            return;
        }

        let mut draws = self.chaos.draws.remove(&fault).unwrap_or_default();
        let mut candidates_by_kind = BTreeMap::<VictimKind, usize>::new();
        let mut remaining = victims.iter().peekable();
        for candidate in candidates {
            let is_hit = remaining.next_if_eq(&candidate).is_some();
            for kind in kinds_of(self, *candidate) {
                *candidates_by_kind.entry(kind).or_default() += 1;
                if is_hit {
                    *draws.hits.entry(kind).or_default() += 1;
                }
            }
        }

        candidates_by_kind.retain(|_, count| *count < candidates.len());
        draws.avoidable.extend(candidates_by_kind.into_keys());
        draws.victims += victims.len() as u64;
        self.chaos.draws.insert(fault, draws);
    }

    /// Records that `fault` hit the Raft `members` of some place. An election has decided whether the leader is there.
    pub(super) fn note_members_by_place(&mut self, fault: FaultId, members: &[GroupMember]) {
        let mut leaders = Vec::new();
        for (id, group) in self.consensus_groups() {
            let count = members.iter().filter(|member| member.0 == id).count();
            if let Some(leader) = group.leader().filter(|_| 0 < count && count < group.ids().count()) {
                leaders.push((VictimKind::Leader(id), members.contains(&(id, leader))));
            }
        }

        for (kind, is_hit) in leaders {
            let draws = self.chaos.draws.entry(fault).or_default();
            draws.avoidable.insert(kind);
            *draws.hits.entry(kind).or_default() += u64::from(is_hit);
        }
    }

    /// The leaders of the stores in which an election has decided which members an injection hits.
    pub(super) fn deciding_leaders(
        &mut self,
        cx: &mut Cx<'_, World>,
        injection: &Injection,
        named: Option<&NamedVictims>,
    ) -> Vec<GroupMember> {
        let id = injection.fault();
        let Fault { hits, ref schedule, .. } = self.chaos.faults[id];
        let choice = self.chaos.member_choices.get(&id).copied();

        let are_victims_by_role = match (named, choice) {
            _ if injection.members.is_empty() || !injection.is_outside_pods || hits == Hits::Seats => false,
            (Some(named), _) => named.knows_roles,
            (None, Some(choice)) => choice == MemberChoice::Leader,
            // Without a choice, a fault takes the leader first.
            (None, None) => {
                !schedule.is_per_candidate()
                    && injection.members.len() < self.first_members(cx, injection.target(), hits, usize::MAX).len()
            }
        };
        let are_senders_by_role = self.chaos.sender_choices.get(&id) == Some(&MemberChoice::Leader)
            || named.is_some_and(|named| named.knows_roles);

        let mut stores = BTreeSet::new();
        if are_victims_by_role {
            stores.extend(injection.members.iter().map(|member| member.0));
        }
        if are_senders_by_role {
            stores.extend(injection.senders.iter().flatten().map(|member| member.0));
        }
        stores.retain(|group| matches!(group, ConsensusGroupId::Component(_)));

        stores.into_iter().filter_map(|group| Some((group, self.consensus_group(group).latest_leader()?))).collect()
    }

    /// Records the `leaders` that decided the victims of an injection, and so which clients lose their nearest member.
    /// Call it after the injection is applied.
    pub(super) fn note_leaders(&mut self, injection: &Injection, leaders: &[GroupMember]) {
        let is_action = self.chaos.faults[injection.fault()].people.is_some();

        for &(id, leader) in leaders {
            let group = self.consensus_group(id);
            let members = Vec::from_iter(group.ids());

            // Clients leave a stopped member at once. Within one region, the next member serves them as well.
            let mut victims = injection.members.iter().filter(|victim| victim.0 == id);
            let are_stopped = is_action || victims.all(|victim| !group.is_up(victim.1));
            let is_in_one_region =
                members.iter().all(|member| group.place(*member).region == group.place(leader).region);
            if members.len() == 1 || are_stopped && is_in_one_region && injection.senders.is_none() {
                continue;
            }

            let draws = self.chaos.draws.entry(injection.fault()).or_default();
            draws.avoidable.extend(members.into_iter().map(|member| VictimKind::Elected(id, member)));
            *draws.hits.entry(VictimKind::Elected(id, leader)).or_default() += 1;
        }
    }

    /// Whether a pod takes the writes of a database or a shard.
    pub(crate) fn is_primary(&self, now: Time, pod: PodId) -> bool {
        let replica = self.cluster[pod].replica;
        replica.is_some_and(|replica| self.components.iter().any(|component| component.is_primary(now, replica)))
    }

    pub(super) fn kinds_of_pod(&self, now: Time, id: PodId) -> impl Iterator<Item = VictimKind> + use<> {
        let pod = &self.cluster[id];
        let replica_set = &self.cluster[pod.replica_set];

        let group = match replica_set.deployment {
            Some(_) => VictimKind::Service(replica_set.service),
            None => VictimKind::Group(pod.replica_set),
        };
        let region = pod.node.map(|node| VictimKind::Region(self.cluster[node].place.region));
        let primary = self.is_primary(now, id).then_some(VictimKind::Primary(replica_set.service));
        [Some(group), region, primary].into_iter().flatten()
    }

    pub(super) fn kinds_of_node(&self, now: Time, id: NodeId) -> Vec<VictimKind> {
        let cluster = &self.cluster;

        let mut kinds = BTreeSet::from([VictimKind::Region(cluster[id].place.region)]);
        let mut ready = BTreeMap::<ServiceId, u32>::new();
        for &pod in cluster[id].pods.iter().filter(|pod| cluster[**pod].is_active()) {
            kinds.extend(self.kinds_of_pod(now, pod));
            *ready.entry(cluster[cluster[pod].replica_set].service).or_default() += u32::from(cluster[pod].ready);
        }

        for (service, count) in ready {
            if count > 1 && count == cluster.ready(service) {
                kinds.insert(VictimKind::AllPods(service));
            }
        }
        Vec::from_iter(kinds)
    }
}
