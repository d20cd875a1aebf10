//! Selects the Raft members that a fault or operator action hits.

use gameday_algorithms::ids::FaultId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::order::Order;
use sim_core::sim::Cx;
use sim_core::{Draw, Rng};

use super::draws::VictimKind;
use super::{Chaos, Hits, Target};
use crate::consensus::GroupMember;
use crate::world::World;

/// A member of a Raft group, or a replica of a database. A role is looked up when the fault starts, and the fault then
/// stays on that member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MemberChoice {
    /// The leader. The fault hits nothing while there is none. With several shards, it is that of a random shard.
    Leader,
    /// A random member other than the leader, or `count` of them.
    Follower,
    /// The member with this number in the output file `members.csv`, from 0. Chance decides whether it leads.
    /// For a database, use `pod`.
    Number(u32),
}

impl Chaos {
    /// Whether the roles that a fault names decide if it hits the leader. Otherwise an election does.
    pub(super) fn names_role(&self, fault: FaultId) -> bool {
        let choices = [self.faults[fault].target_member, self.faults[fault].from_member];
        let has_number = choices.iter().any(|choice| matches!(choice, Some(MemberChoice::Number(_))));
        choices.contains(&Some(MemberChoice::Leader)) || choices.contains(&Some(MemberChoice::Follower)) && !has_number
    }
}

impl World {
    pub(super) fn choose_senders(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: FaultId,
        rng: &mut Rng,
    ) -> Option<Vec<GroupMember>> {
        let choice = self.chaos.faults[id].from_member?;
        let from = self.chaos.faults[id].from.clone();

        let mut receivers = Vec::new();
        if let Some(number @ MemberChoice::Number(_)) = self.chaos.faults[id].target_member {
            let target = self.chaos.faults[id].target.clone();
            receivers = self.choose_members(cx, id, (&target, Some(number)), &[], rng);
        }

        let mut senders = self.choose_members(cx, id, (&from, Some(choice)), &receivers, rng);
        senders.order_by(Ord::cmp);
        if matches!(choice, MemberChoice::Number(_)) && !self.chaos.names_role(id) {
            self.note_members_by_place(id, &senders);
        }
        Some(senders)
    }

    /// Selects one running member, whatever its role.
    fn choose_any_member(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: FaultId,
        target: &Target,
        rng: &mut Rng,
    ) -> Vec<GroupMember> {
        let mut candidates = self.first_members(cx, target, Hits::Members, usize::MAX);
        candidates.order_by(Ord::cmp);
        let victims = Vec::from_iter(candidates.get(rng.below(candidates.len().max(1))).copied());

        self.note_draw(id, &candidates, &victims, |_, (group, member)| vec![VictimKind::Follower(group, member)]);
        self.note_members_by_place(id, &victims);
        victims
    }

    /// Selects members for a fault in each group that `target` names. A `choice` never selects the fault's `other_end`.
    pub(super) fn choose_members(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: FaultId,
        (target, choice): (&Target, Option<MemberChoice>),
        other_end: &[GroupMember],
        rng: &mut Rng,
    ) -> Vec<GroupMember> {
        let hits = self.chaos.faults[id].hits;
        let count = target.count.or(hits.are_members().then_some(1)).map_or(usize::MAX, |count| count as usize);
        let Some(choice) = choice else {
            if self.chaos.faults[id].schedule.is_per_candidate() {
                return self.choose_any_member(cx, id, target, rng);
            }
            return self.first_members(cx, target, hits, count);
        };

        // A fault on a number also hits a member that is down, and is still there when that returns.
        let among = if matches!(choice, MemberChoice::Number(_)) { Hits::Seats } else { hits };
        let mut candidates = self.first_members(cx, target, among, usize::MAX);
        if among != hits {
            // An operator's candidates exclude a member that is being replaced.
            candidates.extend(self.first_members(cx, target, hits, usize::MAX));
            candidates.order_by(Ord::cmp);
            candidates.dedup();
        }
        candidates.retain(|member| !other_end.contains(member));
        candidates.retain(|&(group, member)| {
            let leads = self.consensus_group(group).latest_leader() == Some(member);
            match choice {
                MemberChoice::Leader => leads,
                MemberChoice::Follower => !leads,
                MemberChoice::Number(number) => u32::from(member.0) == number,
            }
        });

        let groups = candidates.chunk_by(|first, second| first.0 == second.0);
        if among == Hits::Seats {
            // An operator replaces the failed members, which come first.
            return groups.flat_map(|members| members.iter().take(count).copied()).collect();
        }

        let mut victims = Vec::new();
        for members in groups {
            victims.extend(target.draw(members.to_vec(), None, |(_, member)| u64::from(member.0), rng));
        }
        self.note_draw(id, &candidates, &victims, |_, (group, member)| vec![VictimKind::Follower(group, member)]);
        victims
    }
}
