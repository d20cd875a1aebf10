//! Adds components to a world, and links them to the services that use them or keep their data.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::Caller;
use gameday_loader::schema::{Service, Step};
use models::component::{BuildContext, ComponentId, DataOwner, Division, Guest};
use models::requests::plan::{EndpointId, SiteId};
use models::service::{Discipline, ServiceId};
use models::world::World;
use sim_core::{Draw, Seed, SimDuration};

use super::Assembly;

impl Assembly<'_> {
    /// If a service stores a component's data, divides the service's replicas among that component's shards.
    pub(super) fn keep_data(&self, world: &mut World, id: ServiceId) {
        for (component, division) in self.kept_by(id) {
            let regions = if division.by_region { self.regions_of(self.service(id)) } else { Vec::new() };
            world.keep_data(id, component, division.shards, regions);
        }
    }

    /// The hosts of caches that run one command at a time, in order of arrival. They reply in batches, like Redis.
    pub(super) fn batching_hosts(&self) -> BTreeSet<ServiceId> {
        let mut hosts = BTreeSet::new();
        for component in self.scenario.components.values() {
            let target = component.host_endpoint().and_then(|to| self.scenario.resolve(to));
            let Some((host, endpoint)) = target else { continue };
            let service = &self.scenario.services[host];

            // An event loop runs other commands while one waits.
            let never_waits = service.endpoints[endpoint].iter().all(|step| matches!(step, Step::Work(_)));
            let has_one_loop = service.event_loop && service.shared_cores() == Some(1);
            let is_in_order = matches!(service.discipline, Discipline::Fifo);
            let is_serial = service.workers == Some(1) && is_in_order || has_one_loop && never_waits;

            if is_serial && component.properties().cache.is_some() {
                hosts.insert(ServiceId(host as u16));
            }
        }
        hosts
    }

    /// Adds all components. `sites` has the call sites of each.
    pub(super) fn add_components(&self, world: &mut World, sites: Vec<Vec<SiteId>>, distances: &[Vec<SimDuration>]) {
        let scenario = self.scenario;
        let mut electorates = self.electorates();
        let mut guests = self.guests();
        for ((id, (name, component)), sites) in (0..).map(ComponentId).zip(&scenario.components).zip(sites) {
            let keeper = component.server().map(|server| self.layout.service(server)).or_else(|| self.keeper(id));
            let context = BuildContext {
                sites,
                users: self.topology.users_of(id).to_vec(),
                kept_by: keeper.map(|service| DataOwner {
                    service,
                    writes: self.writing_endpoints(service, name),
                    regions: self.regions_of(self.service(service)),
                }),
                connects_to: component.connects_to().map(|to| self.layout.service(to)),
                electorates: electorates.remove(name.as_str()).unwrap_or_default(),
                council: component.group().map(|group| self.consensus_group(group, distances)),
                guests: guests.remove(name.as_str()).unwrap_or_default().into_values().collect(),
                seed: Seed::new(self.seed.stream(&format!("component/{name}")).next_u64()),
            };
            let mut model = component.build(context);
            for steps in keeper.iter().flat_map(|service| self.service(*service).endpoints.values()) {
                for operation in scenario.uses(steps, name) {
                    model.prepare_for(operation as u8);
                }
            }
            if let Some((host, _)) = component.host_endpoint().and_then(|to| scenario.resolve(to)) {
                model.spread_over(scenario.services[host].replica_count());
            }
            world.add_component(model);

            let connections = component.properties().connections;
            if connections.is_some_and(|connections| connections.keeps_former_primary == Some(true)) {
                world.keep_former_primary(id);
            }
        }
    }

    fn service(&self, id: ServiceId) -> &Service {
        &self.scenario.services[usize::from(id.0)]
    }

    fn keeps(&self, service: ServiceId, component: ComponentId) -> bool {
        self.scenario.keeps(self.service(service), self.layout.caller(Caller::Component(component)))
    }

    /// The service that keeps the data of a component, if one does.
    fn keeper(&self, component: ComponentId) -> Option<ServiceId> {
        self.topology.users_of(component).iter().copied().find(|user| self.keeps(*user, component))
    }

    /// The components whose data is stored on a service's replicas. Validation allows only one such service per
    /// component.
    fn kept_by(&self, id: ServiceId) -> impl Iterator<Item = (ComponentId, Division<'_>)> {
        self.topology.used_by(id).filter(move |component| self.keeps(id, *component)).filter_map(move |component| {
            let regions = self.regions_of(self.service(id)).len() as u16;
            Some((component, self.scenario.components[usize::from(component.0)].divides(regions)?))
        })
    }

    /// Maps the name of each store to the services that use it to elect their primary.
    fn electorates(&self) -> BTreeMap<&str, Vec<ServiceId>> {
        let mut electorates: BTreeMap<&str, Vec<ServiceId>> = BTreeMap::new();
        for id in (0..self.scenario.services.len()).map(|index| ServiceId(index as u16)) {
            for store in self.kept_by(id).filter_map(|(_, division)| division.elected_by) {
                electorates.entry(store).or_default().push(id);
            }
        }
        electorates
    }

    /// Maps the name of each host component to the components that run on it, sorted by name.
    fn guests(&self) -> BTreeMap<&str, BTreeMap<&str, Guest>> {
        let mut guests: BTreeMap<&str, BTreeMap<&str, Guest>> = BTreeMap::new();
        for (id, (name, component)) in (0..).map(ComponentId).zip(&self.scenario.components) {
            let Some(host) = component.on() else { continue };
            let readings = component.readings().len() as u8;
            let footprint = component.footprint().unwrap_or_default();
            guests.entry(host).or_default().insert(name, Guest { id, readings, footprint });
        }
        guests
    }

    /// The endpoints of a service that change the data of a component.
    fn writing_endpoints(&self, id: ServiceId, component: &str) -> Vec<EndpointId> {
        let settings = &self.scenario.components[component];
        let changes =
            |steps: &[Step]| self.scenario.uses(steps, component).any(|operation| !settings.only_reads(operation));
        let endpoints = (self.first_endpoints[usize::from(id.0)]..).zip(self.service(id).endpoints.values());
        endpoints.filter(|(_, steps)| changes(steps)).map(|(endpoint, _)| EndpointId(endpoint as u16)).collect()
    }
}
