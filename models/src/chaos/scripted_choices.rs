//! Records the choices of a nemesis as [random draws](super::draws).
//!
//! For example, two services have the same load, and a script pauses the busiest pod. It draws no random number, but
//! chance decides which service it hits. Chance can reach a script in many ways, even through the order of its targets,
//! so each choice among different kinds of victim counts.

use std::collections::BTreeMap;

use gameday_algorithms::ids::FaultId;
use gameday_algorithms::nemesis::{Victim, VictimId, VictimType};
use sim_core::Time;
use sim_core::sim::Cx;

use super::Target;
use super::draws::VictimKind;
use crate::world::World;

impl World {
    /// Records that a nemesis is about to inject `fault` into the `named` victims.
    pub(super) fn note_named(&mut self, cx: &mut Cx<'_, World>, fault: FaultId, named: &[VictimId]) {
        // Among Raft members, the election is the draw.
        if self.victim_type(fault) == Some(VictimType::Member) {
            return;
        }

        let candidates = self.possible_victims(cx, fault);
        let victims = Vec::from_iter(candidates.iter().filter(|victim| !victim.is_hit && named.contains(&victim.id)));
        if victims.is_empty() || victims.len() == candidates.len() {
            return;
        }

        let mut candidates_by_kind = BTreeMap::<VictimKind, usize>::new();
        for kind in candidates.iter().flat_map(|victim| self.kinds_of_victim(cx.now, victim)) {
            *candidates_by_kind.entry(kind).or_default() += 1;
        }
        candidates_by_kind.retain(|_, count| *count < candidates.len());
        if candidates_by_kind.is_empty() {
            return;
        }

        let hit_kinds = Vec::from_iter(victims.iter().flat_map(|victim| self.kinds_of_victim(cx.now, victim)));
        let are_placed = self.victim_type(fault) == Some(VictimType::Node) && self.cluster.has_random_placement();
        let draws = self.chaos.draws.entry(fault).or_default();
        draws.are_named = true;
        draws.avoidable.extend(candidates_by_kind.into_keys());
        if are_placed {
            draws.note_places(victims.len(), candidates.len());
        }
        for kind in hit_kinds {
            *draws.hits.entry(kind).or_default() += 1;
        }
    }

    fn kinds_of_victim(&self, now: Time, victim: &Victim) -> Vec<VictimKind> {
        match victim.id {
            VictimId::Pod(pod) => Vec::from_iter(self.kinds_of_pod(now, pod)),
            VictimId::Node(node) => self.kinds_of_node(now, node),
            VictimId::Zone(zone) => {
                let places = self.losable_places(&Target { zone: Some(zone), ..Target::default() });
                places.into_iter().map(|(region, zone)| VictimKind::Zone(region, zone)).collect()
            }
            VictimId::Region(region) => vec![VictimKind::Region(region)],
            VictimId::Member(group, member) => vec![VictimKind::Follower(group, member)],
        }
    }
}
