//! The backend state that a balancer sees, indexed so that common picks need no search.
//!
//! The backends that can take calls ("open" backends) are kept in a sorted list, so a random or round-robin pick costs
//! one lookup. A retry may have to avoid backends that it has already tried. A random draw that hits such a backend is
//! repeated, and after a few misses the draw uses the exact list of remaining backends, so the choice stays unbiased.

use sim_core::Draw;

use super::{BackendId, Choice};
use crate::place::{Place, Reachability, RegionId, ZoneId};

/// The number of rejected random draws after which a pick falls back to the slower, exact method.
const MISSES_MAX: u32 = 8;

/// The backends that a balancer chooses from, as parallel vectors indexed by [`BackendId`].
///
/// A backend is usually a replica. In the upper tiers of [`Tiers`](super::Tiers) it stands for a group, such as a
/// region. A backend is *in service* if it is up and has a weight above 0, and *open* if it is also not ejected by
/// passive health checks or outlier detection.
#[derive(Clone, Debug, Default)]
pub struct Backends {
    /// Each backend's traffic weight relative to the others. A weight of 0 takes it out of service.
    pub weights: Vec<u32>,
    /// The number of calls in flight from this balancer to each backend, including persistent connections.
    pub connections: Vec<u32>,
    /// Each backend's region.
    pub regions: Vec<RegionId>,
    /// Each backend's zone.
    pub zones: Vec<ZoneId>,
    /// Each backend's stable identity, for hashing.
    pub identities: Vec<u64>,
    /// Each backend's CPU utilisation at the last scrape, from 0 to 1.
    pub cpu: Vec<f64>,
    /// Each backend's memory utilisation at the last scrape, from 0 to 1.
    pub memory: Vec<f64>,
    /// For each backend that represents a group, such as a region, a pair of member counts: (able to take calls, in
    /// service). Ejected members count as in service.
    pub(super) members: Vec<(u32, u32)>,
    /// The actual reachability of each backend, which the balancer may not know yet.
    reached: Vec<Reachability>,
    up: Vec<bool>,
    /// Whether each backend is up, has a weight above 0, and is not ejected.
    open: Vec<bool>,
    /// The IDs of the backends that can take calls, in ascending order, as of the last [`Backends::refresh`].
    open_ids: Vec<BackendId>,
    /// Running sums of the weights of `open_ids`; empty while these weights are equal.
    weight_sums: Vec<u64>,
    open_weight: u64,
    in_flight: u64,
    /// The leader, if the service uses leader election.
    pub(super) elected: Option<BackendId>,
    /// Whether the service is waiting for an election: it has lost its leader and has no new one yet.
    pub awaits_election: bool,
    /// The proxy's limit on the calls in flight to each backend.
    pub(super) maxconn: Option<u32>,
}

impl Backends {
    /// Returns the total number of backends, including those that are down or ejected.
    pub fn len(&self) -> usize {
        self.weights.len()
    }

    /// Returns whether there are no backends.
    pub fn is_empty(&self) -> bool {
        self.weights.is_empty()
    }

    /// Returns the backends that can take calls (in service and not ejected), in order of ID. The list is refreshed
    /// before each pick.
    pub fn open_ids(&self) -> &[BackendId] {
        &self.open_ids
    }

    /// Returns whether the backend is in service and not ejected.
    pub fn is_open(&self, id: BackendId) -> bool {
        self.open[id.index()]
    }

    /// Returns the current leader, if the service uses leader election and has one.
    pub fn elected(&self) -> Option<BackendId> {
        self.elected
    }

    /// Returns whether the backend is up and has a weight above 0, even if it is ejected.
    pub fn is_in_service(&self, id: BackendId) -> bool {
        self.up[id.index()] && self.weights[id.index()] > 0
    }

    /// Returns whether the backend can take calls and is not in `tried`, so that [`pick`](super::Balance::pick) may
    /// return it.
    pub fn is_candidate(&self, id: BackendId, tried: &[BackendId]) -> bool {
        self.open[id.index()] && !tried.contains(&id)
    }

    /// Returns the backends that can take calls and are not in `tried`, in order of ID.
    pub fn candidates<'a>(&'a self, tried: &'a [BackendId]) -> impl Iterator<Item = BackendId> + Clone + 'a {
        self.open_ids.iter().copied().filter(move |id| !tried.contains(id))
    }

    /// Returns whether all backends that can take calls have the same weight.
    pub fn weights_are_equal(&self) -> bool {
        self.weight_sums.is_empty()
    }

    /// Returns the total weight of the backends that can take calls.
    pub fn open_weight(&self) -> u64 {
        self.open_weight
    }

    /// Returns the number of calls in flight to all backends.
    pub fn in_flight(&self) -> u64 {
        self.in_flight
    }

    /// Picks an available backend uniformly at random, excluding those in `choice.tried` and `taken`. Returns `None` if
    /// none is left.
    pub fn draw(&self, choice: &mut Choice<'_>, taken: &[BackendId]) -> Option<BackendId> {
        if self.open_ids.is_empty() {
            return None;
        }
        let tried = choice.tried;
        for _ in 0..MISSES_MAX {
            let id = self.open_ids[choice.draws.below(self.open_ids.len())];
            if !tried.contains(&id) && !taken.contains(&id) {
                return Some(id);
            }
        }
        let mut left = self.candidates(tried).filter(|id| !taken.contains(id));
        let count = left.clone().count();
        if count == 0 { None } else { left.nth(choice.draws.below(count)) }
    }

    /// Draws a candidate with probability proportional to its weight. Returns `None` if there are none.
    #[inline]
    pub fn draw_weighted(&self, choice: &mut Choice<'_>) -> Option<BackendId> {
        if self.weights_are_equal() && choice.tried.is_empty() && !self.open_ids.is_empty() {
            return Some(self.open_ids[choice.draws.below(self.open_ids.len())]);
        }
        self.draw_untried(choice)
    }

    #[inline(never)]
    fn draw_untried(&self, choice: &mut Choice<'_>) -> Option<BackendId> {
        if self.weights_are_equal() {
            return self.draw(choice, &[]);
        }
        let tried = choice.tried;
        for _ in 0..MISSES_MAX {
            let mark = choice.draws.below_u64(self.open_weight);
            let id = self.open_ids[self.weight_sums.partition_point(|&sum| sum <= mark)];
            if !tried.contains(&id) {
                return Some(id);
            }
        }
        let weight = |id: BackendId| u64::from(self.weights[id.index()]);
        self.draw_by(choice, weight)
    }

    /// Draws a candidate with probability proportional to `weight`. Returns `None` if all weights are 0.
    pub(super) fn draw_by(&self, choice: &mut Choice<'_>, weight: impl Fn(BackendId) -> u64) -> Option<BackendId> {
        let mut candidates = self.candidates(choice.tried);
        let total: u64 = candidates.clone().map(&weight).sum();
        if total == 0 {
            return None;
        }
        let mut mark = choice.draws.below_u64(total);
        candidates.find(|&id| {
            let hit = mark < weight(id);
            mark = mark.saturating_sub(weight(id));
            hit
        })
    }

    /// Adds a backend that is up and has no calls in flight.
    pub(crate) fn push(&mut self, weight: u32, place: Place, identity: u64) -> BackendId {
        let id = BackendId(u32::try_from(self.len()).expect("fewer than 2^32 backends"));
        self.weights.push(weight);
        self.connections.push(0);
        self.regions.push(place.region);
        self.zones.push(place.zone);
        self.identities.push(identity);
        self.cpu.push(0.0);
        self.memory.push(0.0);
        self.members.push((1, 1));
        self.reached.push(Reachability::Listening);
        self.up.push(true);
        self.open.push(weight > 0);
        id
    }

    /// The backend's region and zone. Balancers do not track nodes.
    pub(crate) fn place(&self, id: BackendId) -> Place {
        Place { region: self.regions[id.index()], zone: self.zones[id.index()], ..Place::default() }
    }

    pub(super) fn reached(&self, id: BackendId) -> Reachability {
        self.reached[id.index()]
    }

    pub(super) fn reach(&mut self, id: BackendId, reached: Reachability) {
        self.reached[id.index()] = reached;
    }

    pub fn is_up(&self, id: BackendId) -> bool {
        self.up[id.index()]
    }

    pub(crate) fn set_up(&mut self, id: BackendId, up: bool) {
        self.up[id.index()] = up;
    }

    /// Recomputes whether the backend can take calls, and returns whether that changed.
    pub(crate) fn reopen(&mut self, id: BackendId, is_ejected: bool) -> bool {
        let open = self.is_in_service(id) && !is_ejected;
        std::mem::replace(&mut self.open[id.index()], open) != open
    }

    /// Rebuilds the cached list of the backends that can take calls, and the sums of their weights.
    pub(crate) fn refresh(&mut self) {
        self.open_ids.clear();
        self.open_ids.resize(self.open.len(), BackendId(0));
        let (mut count, mut total, mut heaviest) = (0, 0, 0);
        for (id, (&is_open, &weight)) in self.open.iter().zip(&self.weights).enumerate() {
            if is_open {
                self.open_ids[count] = BackendId(id as u32);
                count += 1;
                total += u64::from(weight);
                heaviest = weight.max(heaviest);
            }
        }
        self.open_ids.truncate(count);
        self.open_weight = total;

        self.weight_sums.clear();
        let weights_differ = total != count as u64 * u64::from(heaviest);
        if weights_differ {
            let weights = self.open_ids.iter().map(|id| u64::from(self.weights[id.index()]));
            self.weight_sums.extend(weights.scan(0, |sum, weight| {
                *sum += weight;
                Some(*sum)
            }));
        }
    }

    /// Returns whether the backend is at the proxy's connection limit.
    pub(super) fn is_full(&self, id: BackendId) -> bool {
        self.maxconn.is_some_and(|limit| self.connections[id.index()] >= limit)
    }

    /// Returns a copy with the same backend IDs, in which each backend is marked down unless `included` accepts its
    /// region and zone.
    pub(super) fn restricted(&self, included: &dyn Fn(Place) -> bool) -> Backends {
        let mut copy = self.clone();
        for index in (0..self.len()).filter(|index| !included(self.place(BackendId(*index as u32)))) {
            (copy.up[index], copy.open[index], copy.reached[index]) = (false, false, Reachability::Refusing);
            copy.in_flight -= u64::from(self.connections[index]);
        }
        copy.refresh();
        copy
    }

    /// Updates one backend's calls in flight in a [restricted](Self::restricted) copy of `original`.
    pub(super) fn copy_connections(&mut self, id: BackendId, original: &Backends, is_included: bool) {
        let count = original.connections[id.index()];
        let before = std::mem::replace(&mut self.connections[id.index()], count);
        if is_included {
            self.in_flight = self.in_flight + u64::from(count) - u64::from(before);
        }
    }

    /// Increments the backend's calls in flight.
    #[inline(always)]
    pub(crate) fn connect(&mut self, id: BackendId) {
        self.connections[id.index()] += 1;
        self.in_flight += 1;
    }

    /// Decrements the backend's calls in flight. Panics if there are none.
    #[inline(always)]
    pub(crate) fn disconnect(&mut self, id: BackendId) {
        let connections = &mut self.connections[id.index()];
        assert!(*connections > 0, "backend {} has no call in flight", id.0);
        *connections -= 1;
        self.in_flight -= 1;
    }
}
