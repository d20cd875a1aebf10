//! The servers of remote components, and the outages that have taken them down.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ComponentId, InjectionId};
use gameday_algorithms::place::{RegionId, ZoneId};
use gameday_algorithms::raft::Loss;

use super::Side;
use crate::component::Host;

/// What an injection has taken down.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outage {
    Zone(ZoneId),
    Component(ComponentId),
    /// The component's process is down, but its machine responds.
    Process(ComponentId),
}

/// The locations and outages of all remote components. Overlapping outages are recorded separately, so they can end in
/// any order.
#[derive(Clone, Default)]
pub(crate) struct Hosts {
    hosts: BTreeMap<ComponentId, Host>,
    outages: Vec<(InjectionId, Outage)>,
    adds_distance: bool,
}

impl Hosts {
    pub(crate) fn insert(&mut self, id: ComponentId, host: Host) {
        self.adds_distance |= host.adds_distance;
        self.hosts.insert(id, host);
    }

    /// The host of a component, or `None` if it is not remote.
    pub(crate) fn get(&self, id: ComponentId) -> Option<&Host> {
        self.hosts.get(&id)
    }

    /// Whether the locations of components can be ignored: none is down, and none adds network latency.
    #[inline]
    pub(crate) fn are_transparent(&self) -> bool {
        self.outages.is_empty() && !self.adds_distance
    }

    /// The network endpoint of a remote component, for matching against network faults. `None` if the component is not
    /// remote.
    pub(crate) fn side(&self, id: ComponentId) -> Option<Side> {
        self.get(id).map(|host| Side::Component(id, host.region, host.only_zone()))
    }

    /// Whether the component's servers are running. Always true for a component that is not remote.
    pub(crate) fn is_up(&self, id: ComponentId) -> bool {
        self.outages.is_empty() || self.get(id).is_none() || self.has_machine(id) && !self.has(Outage::Process(id))
    }

    /// Whether a remote component's machines are running, with or without its process.
    pub(crate) fn has_machine(&self, id: ComponentId) -> bool {
        let has_zone =
            |host: &Host| host.zones.is_empty() || host.zones.iter().any(|zone| !self.has(Outage::Zone(*zone)));
        self.get(id).is_some_and(has_zone) && !self.has(Outage::Component(id))
    }

    fn has(&self, wanted: Outage) -> bool {
        self.outages.iter().any(|(_, outage)| *outage == wanted)
    }

    /// The zones in which any component has servers.
    pub(super) fn places(&self) -> impl Iterator<Item = (RegionId, ZoneId)> {
        self.hosts.values().flat_map(|host| host.zones.iter().map(|zone| (host.region, *zone)))
    }

    /// Takes down the servers of every remote component in `zones`, and the servers of `component` in all zones.
    /// Returns false if there are no remote components.
    pub(super) fn lose(
        &mut self,
        by: InjectionId,
        zones: &[ZoneId],
        component: Option<ComponentId>,
        loss: Loss,
    ) -> bool {
        if self.hosts.is_empty() {
            return false;
        }
        let outage = if loss == Loss::Process { Outage::Process } else { Outage::Component };
        let lost = zones.iter().copied().map(Outage::Zone).chain(component.map(outage));
        self.outages.extend(lost.map(|outage| (by, outage)));
        true
    }

    /// Ends the outages of an injection.
    pub(super) fn restore(&mut self, injection: InjectionId) {
        self.outages.retain(|(by, _)| *by != injection);
    }
}
