//! Applies failure rates that are stated for each possible victim, and draws repair times.

use gameday_algorithms::ids::FaultId;
use sim_core::SimDuration;
use sim_core::sim::Cx;

use super::{Chaos, Hits};
use crate::world::World;

impl World {
    /// Whether a fault that is due takes place.
    pub(super) fn strikes(&mut self, cx: &mut Cx<'_, World>, id: FaultId) -> bool {
        if !self.chaos.faults[id].schedule.is_per_candidate() {
            return true;
        }

        let candidates = self.count_candidates(cx, id);
        let fault = &mut self.chaos.faults[id];
        fault.schedule.strikes(candidates, &mut fault.times)
    }

    /// The number of victims among which an injection would now choose.
    fn count_candidates(&mut self, cx: &mut Cx<'_, World>, id: FaultId) -> usize {
        let hits = self.chaos.faults[id].hits;
        let target = self.chaos.faults[id].target.clone();
        match hits {
            _ if target.component.is_some_and(|id| self.chaos.hosts.get(id).is_some()) => 1,
            _ if hits.are_members() || target.component.is_some() => {
                self.first_members(cx, &target, hits, usize::MAX).len()
            }
            Hits::Nodes => self.cluster.nodes_in(&target, false).len(),
            Hits::Zones => self.losable_places(&target).len(),
            Hits::Regions => self.losable_places(&target).chunk_by(|first, second| first.0 == second.0).count(),
            _ => self.cluster.pods_in(&target).len(),
        }
    }
}

impl Chaos {
    /// Draws the duration of a fault's next injection. `None` if it has no time limit.
    pub(super) fn draw_duration(&mut self, id: FaultId) -> Option<SimDuration> {
        let fault = &mut self.faults[id];
        let Some((sampler, rng)) = &mut fault.random_duration else { return fault.lasts };
        let duration = self.direction.take_forced_duration(id).unwrap_or_else(|| sampler.draw(rng));
        Some(duration.max(SimDuration::from_nanos(1)))
    }
}
