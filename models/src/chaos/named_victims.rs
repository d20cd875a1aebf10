//! Describes the possible victims of a fault to a nemesis, and injects the fault into those that it names.

use std::collections::BTreeSet;

use gameday_algorithms::ids::{FaultId, PodId};
use gameday_algorithms::nemesis::{Victim, VictimId, VictimType};
use gameday_algorithms::place::{NodeId, ZoneId};
use sim_core::Time;
use sim_core::order::Order;
use sim_core::sim::Cx;

use super::target::identity_of_zone;
use super::{Hits, Injection, Target};
use crate::consensus::GroupMember;
use crate::world::World;

/// The victims of one injection, in place of a random choice.
pub(super) struct NamedVictims {
    pub(super) victims: BTreeSet<VictimId>,
    pub(super) senders: Option<Vec<GroupMember>>,
    /// Whether the nemesis has asked for a role.
    pub(super) knows_roles: bool,
}

/// The Raft members among `victims`, in ascending order.
pub(super) fn members(victims: &BTreeSet<VictimId>) -> Vec<GroupMember> {
    let mut members = Vec::new();
    for victim in victims {
        if let VictimId::Member(group, member) = *victim {
            members.push((group, member));
        }
    }
    members
}

impl World {
    /// What a nemesis can choose among. `None` for an action, and for a fault that hits its target as a whole.
    pub(super) fn victim_type(&self, id: FaultId) -> Option<VictimType> {
        let fault = &self.chaos.faults[id];
        let is_remote = fault.target.component.is_some_and(|id| self.chaos.hosts.get(id).is_some());

        match fault.hits {
            _ if is_remote || fault.people.is_some() || fault.target.workload.is_some() => None,
            Hits::Named | Hits::Calls => None,
            Hits::Members | Hits::Seats => Some(VictimType::Member),
            _ if fault.target.component.is_some() || fault.target_member.is_some() => Some(VictimType::Member),
            Hits::Pods | Hits::Messages => Some(VictimType::Pod),
            Hits::Nodes => Some(VictimType::Node),
            Hits::Zones => Some(VictimType::Zone),
            Hits::Regions => Some(VictimType::Region),
        }
    }

    pub(super) fn possible_victims(&mut self, cx: &mut Cx<'_, World>, id: FaultId) -> Vec<Victim> {
        let target = self.chaos.faults[id].target.clone();
        let mut victims = match self.victim_type(id) {
            None => Vec::new(),
            Some(VictimType::Pod) => {
                self.cluster.pods_in(&target).iter().map(|pod| self.describe_pod(cx.now, *pod)).collect()
            }
            Some(VictimType::Node) => {
                self.cluster.nodes_in(&target, false).iter().map(|node| self.describe_node(cx.now, *node)).collect()
            }
            Some(VictimType::Member) => self.describe_members(cx, &target),
            Some(place) => self.describe_places(cx.now, &target, place),
        };

        let hit = BTreeSet::from_iter(self.chaos.injections_of(id).flat_map(|injection| self.victims_of(injection)));
        for victim in &mut victims {
            victim.is_hit = hit.contains(&victim.id);
        }
        victims
    }

    /// Everything that an injection has hit, of any type.
    pub(super) fn victims_of(&self, injection: &Injection) -> impl Iterator<Item = VictimId> {
        let pods = injection.pods().iter().map(|pod| VictimId::Pod(*pod));
        let members = injection.members.iter().map(|(group, member)| VictimId::Member(*group, *member));
        let nodes = injection
            .nodes()
            .iter()
            .flat_map(|node| [VictimId::Node(*node), VictimId::Region(self.cluster[*node].place.region)]);
        pods.chain(members).chain(nodes).chain(injection.zones.iter().map(|zone| VictimId::Zone(*zone)))
    }

    pub(super) fn inject_into(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: FaultId,
        named: Vec<VictimId>,
        senders: Option<Vec<VictimId>>,
        knows_roles: bool,
    ) {
        if named.is_empty() {
            return;
        }

        let named = BTreeSet::from_iter(named);
        let senders = senders.map(|senders| members(&BTreeSet::from_iter(senders)));
        let possible = self.possible_victims(cx, id).into_iter().map(|victim| victim.id);
        let mut victims = BTreeSet::from_iter(possible.filter(|victim| named.contains(victim)));
        for injection in
            self.chaos.injections_of(id).filter(|injection| senders.is_none() || injection.senders == senders)
        {
            for victim in self.victims_of(injection) {
                victims.remove(&victim);
            }
        }
        let has_no_link = senders
            .as_ref()
            .is_some_and(|senders| senders.is_empty() || senders.len() == 1 && *senders == members(&victims));
        if victims.is_empty() || has_no_link {
            return;
        }

        if !knows_roles {
            self.note_members_by_place(id, &members(&victims));
        }
        self.apply_fault_to(cx, id, Some(&NamedVictims { victims, senders, knows_roles }));
    }

    fn describe_pod(&self, now: Time, id: PodId) -> Victim {
        let pod = &self.cluster[id];
        let zone = pod.node.map_or(ZoneId(0), |node| self.cluster[node].place.zone);

        let mut victim = Victim::new(VictimId::Pod(id), pod.serial, zone, self.cluster.identity_of_pod(id));
        victim.is_ready = pod.ready;
        victim.age = now.since(pod.started.unwrap_or(now));
        self.add_load(now, &mut victim, &[id]);
        victim
    }

    fn describe_node(&self, now: Time, id: NodeId) -> Victim {
        let node = &self.cluster[id];
        let mut victim = Victim::new(VictimId::Node(id), id.0, node.place.zone, self.cluster.identity_of_node(id));
        victim.is_ready = node.ready;
        self.add_load(now, &mut victim, &node.pods);
        victim
    }

    fn describe_members(&mut self, cx: &mut Cx<'_, World>, target: &Target) -> Vec<Victim> {
        let mut members = self.first_members(cx, target, Hits::Members, usize::MAX);
        members.order_by(Ord::cmp);

        let mut victims = Vec::new();
        for (id, member) in members {
            let group = self.consensus_group(id);
            let mut victim =
                Victim::new(VictimId::Member(id, member), member.0.into(), group.place(member).zone, member.0.into());
            victim.is_leader = group.latest_leader() == Some(member);
            victims.push(victim);
        }
        victims
    }

    fn describe_places(&self, now: Time, target: &Target, place: VictimType) -> Vec<Victim> {
        let places = self.losable_places(target);

        let mut victims = Vec::new();
        for &(region, zone) in &places {
            let mut inside = Target { region: Some(region), ..Target::default() };
            let mut victim =
                Victim::new(VictimId::Region(region), region.0.into(), zone, self.network.identity(region));
            if place == VictimType::Zone {
                inside.zone = Some(zone);
                victim = Victim::new(
                    VictimId::Zone(zone),
                    zone.0.into(),
                    zone,
                    identity_of_zone(&self.network, &places, (region, zone)),
                );
            }

            let mut leaders =
                self.consensus_groups().filter_map(|(_, group)| Some(group.place(group.latest_leader()?)));
            victim.is_leader = leaders.any(|place| inside.holds(place.region, place.zone));
            self.add_load(now, &mut victim, &self.cluster.pods_in(&inside));
            victims.push(victim);
        }
        victims.dedup();
        victims
    }

    fn add_load(&self, now: Time, victim: &mut Victim, pods: &[PodId]) {
        for &pod in pods {
            let Some(id) = self.cluster[pod].replica else { continue };
            let replica = &self.servers[id];
            let pool = &self.servers[replica.service].upstreams[usize::from(replica.upstream)].pool;

            victim.pods += 1;
            victim.in_flight += replica.held();
            victim.cpu += replica.cores_used;
            victim.is_leader |= self.is_primary(now, pod) || pool.backends().elected() == Some(replica.backend);
        }
    }
}
