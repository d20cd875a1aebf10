//! An index for least connections with smooth round-robin tie-breaking that avoids scanning all backends.
//!
//! Open backends are ranked by calls in flight, and ordered by credit within each rank. As in
//! [`Credits`](super::smooth::Credits), a pick credits every candidate of the lowest rank with its weight and charges
//! the total to the chosen one. All weights are equal, so the credit is stored once per rank.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{BackendId, Backends};

/// Open backends by their calls in flight.
#[derive(Clone, Default)]
pub(super) struct Ranks {
    ranks: Vec<Rank>,
    /// The rank of each backend, if it is open.
    places: Vec<Option<usize>>,
    /// Each backend's credit, without what its rank was given.
    credits: Vec<i64>,
    /// All ranks below this one are empty.
    lowest: usize,
}

#[derive(Clone, Default)]
struct Rank {
    /// The most credit first, then the lowest id.
    members: BTreeSet<(Reverse<i64>, BackendId)>,
    /// What everybody in it was given.
    given: i64,
}

impl Ranks {
    /// Ranks of backends with these credits; nobody is open yet.
    pub(super) fn new(credits: Vec<i64>) -> Ranks {
        Ranks { credits, ..Ranks::default() }
    }

    /// The credits of all.
    pub(super) fn into_credits(self) -> Vec<i64> {
        let given = |at: usize| self.places.get(at).copied().flatten().map_or(0, |rank| self.ranks[rank].given);
        self.credits.iter().enumerate().map(|(at, credit)| credit + given(at)).collect()
    }

    pub(super) fn changed(&mut self, backends: &Backends) {
        self.places.resize(backends.len(), None);
        self.credits.resize(backends.len(), 0);
        (0..backends.len() as u32).for_each(|id| self.update(BackendId(id), backends));
    }

    /// The backend's calls in flight changed, or it was opened or closed.
    #[inline]
    pub(super) fn update(&mut self, id: BackendId, backends: &Backends) {
        let rank = backends.is_open(id).then(|| backends.connections[id.index()] as usize);
        let place = std::mem::replace(&mut self.places[id.index()], rank);
        if place == rank {
            return;
        }
        let credit = &mut self.credits[id.index()];
        if let Some(Rank { members, given }) = place.map(|rank| &mut self.ranks[rank]) {
            members.remove(&(Reverse(*credit), id));
            *credit += *given;
        }
        let Some(rank) = rank else { return };
        if self.ranks.len() <= rank {
            self.ranks.resize_with(rank + 1, Rank::default);
        }
        let Rank { members, given } = &mut self.ranks[rank];
        *credit -= *given;
        members.insert((Reverse(*credit), id));
        self.lowest = self.lowest.min(rank);
    }

    /// The one whose turn it is, of those with the fewest calls that are not in `tried`; all weigh so much.
    pub(super) fn pick(&mut self, tried: &[BackendId], weight: i64) -> Option<BackendId> {
        while self.ranks.get(self.lowest).is_some_and(|rank| rank.members.is_empty()) {
            self.lowest += 1;
        }
        for at in self.lowest..self.ranks.len() {
            let members = &self.ranks[at].members;
            let Some(&(_, chosen)) = members.iter().find(|(_, id)| !tried.contains(id)) else { continue };
            let is_here = |(index, id): &(usize, &BackendId)| {
                self.places[id.index()] == Some(at) && !tried[..*index].contains(id)
            };
            let left_out: Vec<BackendId> = tried.iter().enumerate().filter(is_here).map(|(_, id)| *id).collect();
            let candidates = members.len() - left_out.len();
            // A clear winner leaves the credits as they are.
            if candidates > 1 {
                self.ranks[at].given += weight;
                left_out.into_iter().for_each(|id| self.charge(at, id, weight));
                self.charge(at, chosen, weight * candidates as i64);
            }
            return Some(chosen);
        }
        None
    }

    fn charge(&mut self, rank: usize, id: BackendId, credit: i64) {
        let members = &mut self.ranks[rank].members;
        let own = &mut self.credits[id.index()];
        members.remove(&(Reverse(*own), id));
        *own -= credit;
        members.insert((Reverse(*own), id));
    }
}
