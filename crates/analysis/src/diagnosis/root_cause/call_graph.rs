//! The call graph as root-cause analysis needs it: call sites by endpoint, and the components around them.

use std::ops::Range;

use gameday_loader::layout::{Caller, Layout, each_call};
use gameday_loader::schema::Step;
use models::component::ComponentId;
use models::requests::plan::SiteId;
use models::service::ServiceId;

use super::Analysis;

/// The indices of a service and of one of its endpoints.
type Endpoint = (usize, usize);

/// A call site's position in the call graph: the calling endpoint, the called endpoint and the components that enclose
/// the call.
pub(super) struct SitePlace {
    /// The endpoint that makes the call. Workloads, probes and components have none.
    from: Option<Endpoint>,
    to: Option<Endpoint>,
    /// The components whose `Use` steps enclose the call.
    around: Vec<ComponentId>,
}

/// Locates every call site in the call graph. The result is indexed by [`SiteId`].
pub(super) fn site_places(layout: &Layout<'_>) -> Vec<SitePlace> {
    fn collect(layout: &Layout<'_>, steps: &[Step], from: Endpoint, around: &[ComponentId], all: &mut Vec<SitePlace>) {
        for step in steps {
            all.extend(step.calls().iter().map(|_| SitePlace { from: Some(from), to: None, around: around.to_vec() }));
            let mut around = around.to_vec();
            if let Step::Use(usage) = step {
                around.push(layout.component(&usage.of));
            }
            step.inside("").into_iter().for_each(|(_, steps)| collect(layout, steps, from, &around, all));
        }
    }
    let mut all = Vec::new();
    for (index, service) in layout.scenario.services.values().enumerate() {
        for (endpoint, steps) in service.endpoints.values().enumerate() {
            collect(layout, steps, (index, endpoint), &[], &mut all);
        }
    }
    all.resize_with(layout.sites.len(), || SitePlace { from: None, to: None, around: Vec::new() });
    let mut places = all.iter_mut();
    each_call(layout.scenario, &mut |_, to, _| {
        places.next().into_iter().for_each(|place| place.to = layout.scenario.resolve(to));
    });
    all
}

/// The store that holds the leader lock of a service's database, if it has `Lease` failover.
pub(crate) fn lease_store(layout: &Layout<'_>, id: ServiceId) -> Option<ComponentId> {
    let scenario = layout.scenario;
    let service = &layout.scenario.services[usize::from(id.0)];
    let mut kept = scenario.components.keys().filter(|name| scenario.keeps(service, name));
    kept.find_map(|name| scenario.division(name)?.elected_by).map(|store| layout.component(store))
}

impl Analysis<'_> {
    /// The call sites whose caller and callee satisfy `keep`.
    pub(super) fn sites(&self, keep: &dyn Fn(Caller, ServiceId) -> bool) -> Vec<SiteId> {
        let all = (0..).map(SiteId).zip(&self.layout.sites);
        all.filter(|(_, site)| keep(site.caller, site.callee)).map(|(id, _)| id).collect()
    }

    /// Returns the call sites that call a service, excluding its health probes.
    pub(super) fn sites_to(&self, id: ServiceId) -> Vec<SiteId> {
        self.sites(&|caller, callee| callee == id && caller != Caller::Probes)
    }

    /// Finds the endpoint that contains `site`, and returns the call sites that call this endpoint.
    pub(super) fn sites_into_endpoint_of(&self, site: SiteId) -> Vec<SiteId> {
        let mut sites = self.endpoint_of(site).map_or_else(Vec::new, |(id, _)| self.sites_to(ServiceId(id as u16)));
        sites.retain(|other| self.places[usize::from(other.0)].to == self.endpoint_of(site));
        sites
    }

    /// The call sites that are nested inside a `Use` step of the component `id`.
    pub(super) fn sites_inside(&self, id: ComponentId) -> Vec<SiteId> {
        (0..)
            .map(SiteId)
            .zip(self.places)
            .filter(|(_, place)| place.around.contains(&id))
            .map(|(site, _)| site)
            .collect()
    }

    pub(super) fn endpoint_of(&self, site: SiteId) -> Option<(usize, usize)> {
        self.places[usize::from(site.0)].from
    }

    /// The index of the endpoint that `site` calls, within its service.
    pub(super) fn called_endpoint(&self, site: SiteId) -> Option<usize> {
        self.places[usize::from(site.0)].to.map(|(_, endpoint)| endpoint)
    }

    pub(super) fn components_around(&self, site: SiteId) -> &[ComponentId] {
        &self.places[usize::from(site.0)].around
    }

    pub(super) fn callee(&self, site: SiteId) -> ServiceId {
        self.layout.sites[usize::from(site.0)].callee
    }

    /// The services whose endpoints use a component.
    pub(super) fn users_of(&self, id: ComponentId) -> Vec<ServiceId> {
        self.topology.users_of(id).to_vec()
    }

    /// Returns a flag per service that is true if the service is in `services`, or is called by them directly or
    /// indirectly.
    pub(super) fn reached_from(&self, services: &[ServiceId]) -> Vec<bool> {
        let mut reached = vec![false; self.layout.scenario.services.len()];
        let mut open = services.to_vec();
        while let Some(id) = open.pop() {
            if !std::mem::replace(&mut reached[usize::from(id.0)], true) {
                open.extend(self.topology.callees(Caller::Service(id)));
            }
        }
        reached
    }

    /// The calls per second made from the call sites `sites` during the sampling intervals `steps`.
    pub(super) fn calls(&self, sites: &[SiteId], steps: &Range<usize>) -> f64 {
        self.rate(steps, |step| sites.iter().map(|site| step.calls[usize::from(site.0)]).sum())
    }

    /// Attempts per second through `sites`: calls, retries, hedges and shadow traffic.
    pub(super) fn attempts(&self, sites: &[SiteId], steps: &Range<usize>) -> f64 {
        let all = self.measure.causes[steps.clone()].iter().flat_map(|step| &step.repeats);
        let repeats: u64 = all.filter(|((site, _), _)| sites.contains(site)).map(|(_, count)| count).sum();
        self.calls(sites, steps) + repeats as f64 / self.seconds(steps)
    }
}
