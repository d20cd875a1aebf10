//! Which services call each other and use which components, indexed in both directions.
//!
//! A `Scenario` supports the same queries, but walks the steps of all services for each one.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{Step, walk};
use models::component::ComponentId;
use models::service::ServiceId;

/// The dependencies between the parts of a system. Lists are in the order of the scenario, and have no duplicates.
pub struct Topology {
    /// The components that each service's endpoints use, indexed by service.
    used: Vec<BTreeSet<ComponentId>>,
    /// The services that use each component, indexed by component.
    users: Vec<Vec<ServiceId>>,
    callees: BTreeMap<Caller, BTreeSet<ServiceId>>,
    /// The services that call each service, indexed by callee.
    callers: Vec<BTreeSet<ServiceId>>,
}

impl Topology {
    /// Collects which services call each other, and which components they use.
    pub fn new(layout: &Layout<'_>) -> Topology {
        let services = &layout.scenario.services;
        let mut topology = Topology {
            used: vec![BTreeSet::new(); services.len()],
            users: vec![Vec::new(); layout.scenario.components.len()],
            callees: BTreeMap::new(),
            callers: vec![BTreeSet::new(); services.len()],
        };
        for (index, service) in services.values().enumerate().filter(|_| !layout.scenario.components.is_empty()) {
            for steps in service.endpoints.values() {
                walk("", steps, &mut |_, step| {
                    let Step::Use(usage) = step else { return };
                    let component = layout.component(&usage.of);
                    if topology.used[index].insert(component) {
                        topology.users[usize::from(component.0)].push(ServiceId(index as u16));
                    }
                });
            }
        }
        for site in &layout.sites {
            topology.callees.entry(site.caller).or_default().insert(site.callee);
            if let Caller::Service(caller) = site.caller {
                topology.callers[usize::from(site.callee.0)].insert(caller);
            }
        }
        topology
    }

    /// The components that the endpoints of a service use.
    pub fn used_by(&self, id: ServiceId) -> impl Iterator<Item = ComponentId> {
        self.used[usize::from(id.0)].iter().copied()
    }

    /// The services whose endpoints use a component.
    pub fn users_of(&self, id: ComponentId) -> &[ServiceId] {
        &self.users[usize::from(id.0)]
    }

    /// The services that `caller` calls directly.
    pub fn callees(&self, caller: Caller) -> impl Iterator<Item = ServiceId> {
        self.callees.get(&caller).into_iter().flatten().copied()
    }

    /// The services that any of `callers` calls, directly or through services and components.
    pub fn downstream(&self, callers: Vec<Caller>) -> Vec<ServiceId> {
        let mut found = BTreeSet::new();
        let mut components = BTreeSet::new();
        let mut open = callers;
        while let Some(caller) = open.pop() {
            for callee in self.callees(caller).filter(|callee| found.insert(*callee)) {
                open.extend(self.used_by(callee).filter(|id| components.insert(*id)).map(Caller::Component));
                open.push(Caller::Service(callee));
            }
        }
        found.into_iter().collect()
    }

    /// The services that call any of `callees`, directly or through other services.
    pub fn upstream(&self, callees: &[ServiceId]) -> Vec<ServiceId> {
        let mut found = BTreeSet::new();
        let mut open = callees.to_vec();
        while let Some(callee) = open.pop() {
            open.extend(self.callers[usize::from(callee.0)].iter().filter(|caller| found.insert(**caller)));
        }
        found.into_iter().collect()
    }
}
