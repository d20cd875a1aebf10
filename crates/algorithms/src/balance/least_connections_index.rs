//! An index that lets the least-connections balancer pick without scanning all backends. Ties are broken by smooth
//! round robin.
//!
//! A backend's rank is its number of calls in flight. Within each rank, the available backends are ordered by their
//! round-robin credit. As in [`Credits`](super::smooth_round_robin::Credits), a pick adds each candidate's weight to
//! its credit, and subtracts the total from the chosen backend's credit. Only backends of the lowest rank are
//! candidates. All weights are equal, so the added credit is stored once per rank.

use std::cmp::Reverse;

use super::{BackendId, Backends};

/// An index that groups the available backends by their number of calls in flight (their rank).
#[derive(Clone, Default)]
pub(super) struct Ranks {
    ranks: Vec<Rank>,
    /// Each backend's index in `ranks`, which is its number of calls in flight. `None` if the backend is unavailable.
    places: Vec<Option<usize>>,
    /// Each backend's smooth round-robin credit, excluding the credit in `Rank::given` that all equally loaded backends
    /// share.
    credits: Vec<i64>,
    /// Each open backend's position in the heap of its rank.
    positions: Vec<u32>,
    /// All entries of `ranks` below this index are empty.
    lowest: usize,
}

/// A backend's heap entry. The backend with the most round-robin credit sorts first, and the lowest ID breaks ties.
type Member = (Reverse<i64>, BackendId);

#[derive(Clone, Default)]
struct Rank {
    /// A binary min-heap.
    members: Vec<Member>,
    /// The round-robin credit given to every backend in this rank. It is stored once here instead of being added to
    /// each backend.
    given: i64,
}

impl Rank {
    #[inline]
    fn insert(&mut self, member: Member, positions: &mut [u32]) {
        self.members.push(member);
        self.replace(self.members.len() - 1, member, positions);
    }

    #[inline]
    fn remove(&mut self, at: usize, positions: &mut [u32]) {
        if let Some(last) = self.members.pop().filter(|_| at < self.members.len()) {
            self.replace(at, last, positions);
        }
    }

    /// Replaces the heap entry at position `at`, and restores the heap order.
    fn replace(&mut self, mut at: usize, member: Member, positions: &mut [u32]) {
        let members = self.members.as_mut_slice();
        let mut put = |members: &mut [Member], at: usize, member: Member| {
            members[at] = member;
            positions[member.1.index()] = at as u32;
        };
        while at > 0 && member < members[(at - 1) / 2] {
            put(members, at, members[(at - 1) / 2]);
            at = (at - 1) / 2;
        }
        while 2 * at + 1 < members.len() {
            let left = 2 * at + 1;
            let child = left + usize::from(members.get(left + 1).is_some_and(|right| *right < members[left]));
            if member < members[child] {
                break;
            }
            put(members, at, members[child]);
            at = child;
        }
        put(members, at, member);
    }

    /// Returns the highest-priority backend that is not in `tried`, searching the heap's subtree at position `at`.
    fn first_except(&self, at: usize, tried: &[BackendId]) -> Option<Member> {
        let member = *self.members.get(at)?;
        if !tried.contains(&member.1) {
            return Some(member);
        }
        [2 * at + 1, 2 * at + 2].into_iter().filter_map(|child| self.first_except(child, tried)).min()
    }
}

impl Ranks {
    /// Creates an empty index that starts from each backend's smooth round-robin credit.
    pub(super) fn new(credits: Vec<i64>) -> Ranks {
        Ranks { credits, ..Ranks::default() }
    }

    /// Consumes the index, and returns each backend's total smooth round-robin credit.
    pub(super) fn into_credits(self) -> Vec<i64> {
        let given = |at: usize| self.places.get(at).copied().flatten().map_or(0, |rank| self.ranks[rank].given);
        self.credits.iter().enumerate().map(|(at, credit)| credit + given(at)).collect()
    }

    pub(super) fn changed(&mut self, backends: &Backends) {
        self.places.resize(backends.len(), None);
        self.credits.resize(backends.len(), 0);
        self.positions.resize(backends.len(), 0);
        (0..backends.len() as u32).for_each(|id| self.update(BackendId(id), backends));
    }

    /// Moves a backend to the right heap after its number of calls in flight or its availability has changed.
    #[inline]
    pub(super) fn update(&mut self, id: BackendId, backends: &Backends) {
        let rank = backends.is_open(id).then(|| backends.connections[id.index()] as usize);
        let place = std::mem::replace(&mut self.places[id.index()], rank);
        if place == rank {
            return;
        }
        let credit = &mut self.credits[id.index()];
        if let Some(earlier) = place.map(|rank| &mut self.ranks[rank]) {
            earlier.remove(self.positions[id.index()] as usize, &mut self.positions);
            *credit += earlier.given;
        }
        let Some(rank) = rank else { return };
        if self.ranks.len() <= rank {
            self.ranks.resize_with(rank + 1, Rank::default);
        }
        *credit -= self.ranks[rank].given;
        self.ranks[rank].insert((Reverse(*credit), id), &mut self.positions);
        self.lowest = self.lowest.min(rank);
    }

    /// Picks by smooth round robin among the least loaded backends that are not in `tried`. All backends have this
    /// `weight`.
    pub(super) fn pick(&mut self, tried: &[BackendId], weight: i64) -> Option<BackendId> {
        while self.ranks.get(self.lowest).is_some_and(|rank| rank.members.is_empty()) {
            self.lowest += 1;
        }
        for at in self.lowest..self.ranks.len() {
            let members = &self.ranks[at].members;
            let Some((_, chosen)) = self.ranks[at].first_except(0, tried) else { continue };
            let is_here = |(index, id): &(usize, &BackendId)| {
                self.places[id.index()] == Some(at) && !tried[..*index].contains(id)
            };
            let mut left_out = Vec::new();
            tried.iter().enumerate().filter(is_here).for_each(|(_, id)| left_out.push(*id));
            let candidates = members.len() - left_out.len();
            // Update the round-robin credits only if several backends tied for the lowest load, as nginx does.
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
        let own = &mut self.credits[id.index()];
        *own -= credit;
        self.ranks[rank].replace(self.positions[id.index()] as usize, (Reverse(*own), id), &mut self.positions);
    }
}
