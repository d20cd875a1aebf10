//! Records which kinds of victim each fault could have hit by chance, and how often it did.
//!
//! For example, a fault that pauses one of twelve pods may spare the only database. The assessment then asks for more
//! replications. Victims of one kind, such as the followers of a database, are taken to be interchangeable.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{ConsensusGroupId, FaultId, PodId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{NodeId, RegionId, ZoneId};
use gameday_algorithms::raft::MemberId;
use sim_core::Time;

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
    /// A node, zone or pool that has as many pods of this service as any other, while some have fewer.
    MostPods(ServiceId),
    /// The pod that takes the writes of a database or a shard, or its node.
    Primary(ServiceId),
    /// The node, zone or pool in which the scheduler has put that pod.
    PlaceOfPrimary(ServiceId),
    /// The leader of a Raft group.
    Leader(ConsensusGroupId),
    /// A follower in a Raft group. Followers differ, because each client uses its nearest member.
    Follower(ConsensusGroupId, MemberId),
    /// Whatever is selected by role while this member leads its Raft group. Leaders differ as followers do.
    Elected(ConsensusGroupId, MemberId),
    /// A whole zone.
    Zone(RegionId, ZoneId),
    /// A region, or a pod in it.
    Region(RegionId),
}

/// The random choices of victims that one fault has made.
#[derive(Clone, Debug, Default)]
pub struct Draws {
    /// The number of victims of each kind.
    pub hits: BTreeMap<VictimKind, u64>,
    /// The kinds that some candidates had, and others did not.
    pub avoidable: BTreeSet<VictimKind>,
    /// Whether a nemesis named the victims. It may spare a kind on purpose.
    pub are_named: bool,
    /// A pod that the scheduler places at random is hit in one of this many replications.
    pub placement_odds: Option<usize>,
}

impl Draws {
    /// Records that the fault hit `hit` of the `places` in which the scheduler could put a pod.
    pub(super) fn note_places(&mut self, hit: usize, places: usize) {
        self.placement_odds = self.placement_odds.max(Some(places.div_ceil(hit)));
    }
}

impl World {
    /// The random choices of each fault that has had any.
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
            self.note_kind(fault, kind, is_hit);
        }
    }

    /// Records that chance has decided whether `fault` hit a victim of this `kind`.
    pub(super) fn note_kind(&mut self, fault: FaultId, kind: VictimKind, is_hit: bool) {
        let draws = self.chaos.draws.entry(fault).or_default();
        draws.avoidable.insert(kind);
        *draws.hits.entry(kind).or_default() += u64::from(is_hit);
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
