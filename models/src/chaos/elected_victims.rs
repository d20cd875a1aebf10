//! Records who led when a fault selected its victims by role.
//!
//! For example, a fault pauses the leader of a store. An election has decided which member that is, and so which clients
//! lose their nearest member. The leader is therefore a [random draw](super::draws).

use std::collections::BTreeSet;

use gameday_algorithms::ids::ConsensusGroupId;
use gameday_algorithms::place::Place;
use sim_core::sim::Cx;

use super::draws::VictimKind;
use super::member_choice::MemberChoice;
use super::named_victims::NamedVictims;
use super::{Fault, Hits, Injection};
use crate::consensus::GroupMember;
use crate::world::World;

impl World {
    /// The leaders of the Raft groups in which an election has decided what an injection hits.
    pub(super) fn deciding_leaders(
        &mut self,
        cx: &mut Cx<'_, World>,
        injection: &Injection,
        named: Option<&NamedVictims>,
    ) -> Vec<GroupMember> {
        let knows_roles = named.is_some_and(|named| named.knows_roles);
        let groups = match self.chaos.faults[injection.fault()].hits {
            Hits::Zones if knows_roles => self.groups_spread_by(|place| place.zone),
            Hits::Regions if knows_roles => self.groups_spread_by(|place| place.region),
            _ => self.stores_hit_by_role(cx, injection, named),
        };

        groups.into_iter().filter_map(|group| Some((group, self.consensus_group(group).latest_leader()?))).collect()
    }

    /// The groups whose members are not all in the same `part` of the topology.
    fn groups_spread_by<T: Ord>(&self, part: impl Fn(Place) -> T) -> BTreeSet<ConsensusGroupId> {
        let mut spread = BTreeSet::new();
        for (id, group) in self.consensus_groups() {
            if BTreeSet::from_iter(group.ids().map(|member| part(group.place(member)))).len() > 1 {
                spread.insert(id);
            }
        }
        spread
    }

    fn stores_hit_by_role(
        &mut self,
        cx: &mut Cx<'_, World>,
        injection: &Injection,
        named: Option<&NamedVictims>,
    ) -> BTreeSet<ConsensusGroupId> {
        let id = injection.fault();
        let Fault { hits, ref schedule, .. } = self.chaos.faults[id];

        let are_victims_by_role = match (named, self.chaos.faults[id].target_member) {
            _ if injection.members.is_empty() || !injection.is_outside_pods || hits == Hits::Seats => false,
            (Some(named), _) => named.knows_roles,
            (None, Some(choice)) => choice == MemberChoice::Leader,
            // Without a choice, a fault takes the leader first.
            (None, None) => {
                !schedule.is_per_candidate()
                    && injection.members.len() < self.first_members(cx, injection.target(), hits, usize::MAX).len()
            }
        };
        let are_senders_by_role = self.chaos.faults[id].from_member == Some(MemberChoice::Leader)
            || named.is_some_and(|named| named.knows_roles);

        let mut stores = BTreeSet::new();
        if are_victims_by_role {
            stores.extend(injection.members.iter().map(|member| member.0));
        }
        if are_senders_by_role {
            stores.extend(injection.senders.iter().flatten().map(|member| member.0));
        }
        stores.retain(|group| matches!(group, ConsensusGroupId::Component(_)));
        stores
    }

    /// Records the `leaders` that decided the victims of an injection. Call it after the injection is applied.
    pub(super) fn note_leaders(&mut self, injection: &Injection, leaders: &[GroupMember]) {
        for &(id, leader) in leaders {
            let members = Vec::from_iter(self.consensus_group(id).ids());
            if members.len() == 1 || self.are_victims_alike(injection, id) {
                continue;
            }

            let draws = self.chaos.draws.entry(injection.fault()).or_default();
            draws.avoidable.extend(members.into_iter().map(|member| VictimKind::Elected(id, member)));
            *draws.hits.entry(VictimKind::Elected(id, leader)).or_default() += 1;
        }
    }

    /// Whether an injection only stops members of a group in one region. Clients leave a stopped member at once, and
    /// any other one serves them as well. An operator's action stops a member too, but not immediately.
    fn are_victims_alike(&self, injection: &Injection, id: ConsensusGroupId) -> bool {
        let is_action = self.chaos.faults[injection.fault()].people.is_some();
        let mut victims = injection.members.iter().filter(|member| member.0 == id);

        injection.is_outside_pods
            && injection.senders.is_none()
            && (is_action || victims.all(|member| !self.consensus_group(id).is_up(member.1)))
            && !self.groups_spread_by(|place| place.region).contains(&id)
    }
}
