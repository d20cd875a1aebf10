//! Same-zone routing: narrows the backends of a call to those near its caller, then applies the service's balancer.
//!
//! - [`Locality::PreferClose`] follows kube-proxy (`pkg/proxy/topology.go`, KEP-4444): the endpoints in the caller's
//!   zone whatever their load, or all endpoints if that zone has none.
//! - [`Locality::Failover`] follows Istio (`applyLocalityFailover`), which gives Envoy three priority levels: the
//!   caller's zone, the rest of its region, and all other regions. Panic mode is off, as in Istio by default.
//!
//! Each set of backends has its own copy of the balancer, so callers in one zone do not disturb the round-robin order
//! or the hash ring of another. Workloads are outside the cluster, and have a region but no zone.
//!
//! Not modelled: `PreferSameNode`, the proportional hints of `topology-mode: Auto`, and Istio's `distribute`,
//! `failoverPriority` and explicit order of regions.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, Time};

use super::priorities::health_score;
use super::{BackendId, Backends, Balance, Choice, Follows, Picked, Settled, WhenFull};
use crate::place::{Place, RegionId, ZoneId};

/// Envoy's default overprovisioning factor, in percent. Istio does not change it.
const OVERPROVISIONING: u32 = 140;

/// Same-zone (topology-aware) routing: how calls prefer replicas near the caller.
///
/// Limitations: Kubernetes' `PreferSameNode` and `topology-mode: Auto`, and Istio's `distribute`, `failoverPriority`
/// and order of regions are not modelled. All callers share one view of ejections and of calls in flight. The capacity
/// warning of `gameday check` assumes that load spreads over all zones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Locality {
    /// Calls use the ready replicas in the caller's zone, whatever their load, or all replicas if that zone has none.
    /// Workloads have no zone and use all replicas. Upstream: Kubernetes 1.35 `trafficDistribution: PreferSameZone`, or
    /// its earlier name `PreferClose`. Both names are accepted.
    #[serde(alias = "PreferSameZone")]
    PreferClose,
    /// Calls stay in the caller's zone while at least 72% of its ready replicas are not ejected. Below that, a growing
    /// percentage of calls goes to the rest of the region, and then to other regions. Requires `outliers` or `health`.
    /// Upstream: Istio 1.28 `localityLbSetting`.
    Failover,
}

/// A set of backends, defined relative to a caller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Zone(ZoneId),
    RestOfRegion(RegionId, ZoneId),
    OtherRegions(RegionId),
}

impl Scope {
    /// Returns the sets of backends that a caller in this zone uses, in failover order (nearest first).
    fn levels(region: RegionId, zone: ZoneId) -> [Scope; 3] {
        [Scope::Zone(zone), Scope::RestOfRegion(region, zone), Scope::OtherRegions(region)]
    }

    fn contains(self, place: Place) -> bool {
        match self {
            Scope::Zone(zone) => place.zone == zone,
            Scope::RestOfRegion(region, zone) => place.region == region && place.zone != zone,
            Scope::OtherRegions(region) => place.region != region,
        }
    }
}

/// A copy of the balancer, to which all backends outside `scope` appear to be down.
#[derive(Clone)]
struct Subset {
    scope: Scope,
    balancer: Box<dyn Balance>,
    backends: Backends,
}

impl Subset {
    fn update(&mut self, now: Time, backends: &Backends) {
        let scope = self.scope;
        self.backends = backends.restricted(&|place| scope.contains(place));
        self.balancer.changed(now, &self.backends);
    }

    fn copy_connections(&mut self, id: BackendId, backends: &Backends) {
        self.backends.copy_connections(id, backends, self.scope.contains(backends.place(id)));
    }
}

/// Backend counts: `in_service` includes ejected backends, and `open` excludes them.
#[derive(Clone, Copy, Default)]
struct Count {
    open: u32,
    in_service: u32,
}

impl Count {
    fn without(self, part: Count) -> Count {
        Count { open: self.open - part.open, in_service: self.in_service - part.in_service }
    }
}

/// Applies a [`Locality`] in front of any balancer.
#[derive(Clone)]
pub(super) struct LocalityRouter {
    locality: Locality,
    /// The balancer that chooses among all backends. The balancer of each subset starts as a copy of this one, so that
    /// it knows the calls that are already in flight.
    all: Box<dyn Balance>,
    inner_follows_calls: bool,
    subsets: Vec<Subset>,
    by_zone: Vec<Count>,
    by_region: Vec<Count>,
    total: Count,
    /// The number of calls in flight that this router has been told about. It can be below the pool's count, because
    /// the pool does not report calls sent before the balancer was replaced.
    in_flight: u64,
}

impl LocalityRouter {
    pub(super) fn new(locality: Locality, balancer: Box<dyn Balance>) -> LocalityRouter {
        LocalityRouter {
            locality,
            inner_follows_calls: balancer.follows() == Follows::Calls,
            all: balancer,
            subsets: Vec::new(),
            by_zone: Vec::new(),
            by_region: Vec::new(),
            total: Count::default(),
            in_flight: 0,
        }
    }

    /// Returns the percentages of a caller's calls that go to its own zone, the rest of its region, and other regions.
    /// All are 0 if the caller may use any backend.
    fn loads(&self, region: RegionId, zone: ZoneId) -> [u32; 3] {
        let count = |counts: &[Count], index: u16| counts.get(usize::from(index)).copied().unwrap_or_default();
        let zone = count(&self.by_zone, zone.0);
        let region = count(&self.by_region, region.0);
        if self.locality == Locality::PreferClose {
            return [if zone.open > 0 { 100 } else { 0 }, 0, 0];
        }
        let levels = [zone, region.without(zone), self.total.without(region)];
        let health = levels.map(|level| health_score(OVERPROVISIONING, level.open, level.in_service));
        let total = health.iter().sum::<u32>().min(100);
        let mut left = 100;
        let mut loads = health.map(|health| {
            let load = (100 * health).checked_div(total).unwrap_or(0).min(left);
            left -= load;
            load
        });
        // Envoy gives the rounding remainder to the first healthy level.
        if let Some(first) = loads.iter_mut().find(|load| **load > 0) {
            *first += left;
        }
        loads
    }

    /// Randomly chooses whether a call goes to the caller's zone, the rest of its region or other regions. Returns
    /// `None` if the call may use any backend.
    fn draw_scope(&self, choice: &mut Choice<'_>) -> Option<Scope> {
        let loads = self.loads(choice.region, choice.zone);
        let is_split = loads.iter().any(|load| (1..100).contains(load));
        let mut mark = if is_split { choice.draws.below(100) as u32 } else { 0 };
        let level = loads.iter().position(|load| {
            let hit = mark < *load;
            mark = mark.saturating_sub(*load);
            hit
        })?;
        Some(Scope::levels(choice.region, choice.zone)[level])
    }

    fn subset(&mut self, now: Time, scope: Scope, backends: &Backends) -> &mut Subset {
        let index = self.subsets.iter().position(|subset| subset.scope == scope).unwrap_or(self.subsets.len());
        if index == self.subsets.len() {
            self.subsets.push(Subset { scope, balancer: self.all.clone(), backends: Backends::default() });
            self.subsets[index].update(now, backends);
        }
        &mut self.subsets[index]
    }
}

impl Balance for LocalityRouter {
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        if self.in_flight != backends.in_flight() {
            self.changed(now, backends);
        }
        let Some(scope) = self.draw_scope(choice) else { return self.all.pick(now, choice, backends) };
        let Subset { balancer, backends: near, .. } = self.subset(now, scope, backends);
        let picked = balancer.pick(now, choice, near);
        // If the nearby backends are at their connection limit, return `None` so that the call queues: load alone never
        // moves a call to another zone.
        if picked.is_some() || near.open_ids().iter().any(|id| near.is_full(*id)) {
            return picked;
        }
        if !choice.may_repeat {
            return self.all.pick(now, choice, backends);
        }
        // This retry has already tried every nearby replica. Pick one of them again instead of leaving the zone.
        let mut again = Choice { tried: &[], draws: &mut *choice.draws, ..*choice };
        let picked = balancer.pick(now, &mut again, near);
        choice.via = again.via;
        picked
    }

    fn when_full(&self) -> WhenFull {
        self.all.when_full()
    }

    fn allows(&self, caller: Place, backend: BackendId, backends: &Backends) -> bool {
        let Some(farthest) = self.loads(caller.region, caller.zone).iter().rposition(|load| *load > 0) else {
            return true;
        };
        let levels = Scope::levels(caller.region, caller.zone);
        levels[..=farthest].iter().any(|scope| scope.contains(backends.place(backend)))
    }

    fn sent(&mut self, now: Time, picked: Picked, backends: &Backends) {
        self.in_flight += 1;
        self.subsets.iter_mut().for_each(|subset| subset.copy_connections(picked.backend, backends));
        if self.inner_follows_calls {
            self.all.sent(now, picked, backends);
            self.subsets.iter_mut().for_each(|subset| subset.balancer.sent(now, picked, &subset.backends));
        }
    }

    fn settled(&mut self, now: Time, picked: Picked, settled: &Settled, backends: &Backends) {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.subsets.iter_mut().for_each(|subset| subset.copy_connections(picked.backend, backends));
        if self.inner_follows_calls {
            self.all.settled(now, picked, settled, backends);
            self.subsets.iter_mut().for_each(|subset| subset.balancer.settled(now, picked, settled, &subset.backends));
        }
    }

    fn changed(&mut self, now: Time, backends: &Backends) {
        self.by_zone.clear();
        self.by_region.clear();
        self.total = Count::default();
        for id in (0..backends.len() as u32).map(BackendId).filter(|id| backends.is_in_service(*id)) {
            let place = backends.place(id);
            let zone = entry(&mut self.by_zone, place.zone.0);
            let region = entry(&mut self.by_region, place.region.0);
            for count in [zone, region, &mut self.total] {
                count.open += u32::from(backends.is_open(id));
                count.in_service += 1;
            }
        }
        self.in_flight = backends.in_flight();
        self.all.changed(now, backends);
        self.subsets.iter_mut().for_each(|subset| subset.update(now, backends));
    }

    fn renewed(&mut self, backend: BackendId) {
        self.all.renewed(backend);
        self.subsets.iter_mut().for_each(|subset| subset.balancer.renewed(backend));
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

fn entry(counts: &mut Vec<Count>, index: u16) -> &mut Count {
    let index = usize::from(index);
    counts.resize(counts.len().max(index + 1), Count::default());
    &mut counts[index]
}
