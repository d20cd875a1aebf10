//! Builds a [`World`] from a validated scenario: resolves names to indices and instantiates models from their settings.

mod chaos;
mod cluster;
mod components;
mod connections;
mod initial_state;
mod nemeses;
mod nodes;
mod operator_config_changes;
mod pipelines;
mod pod_rules;
mod releases;
mod request_plan;

use std::collections::BTreeMap;

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Scenario, Service, Workload, by_name};
use models::balance::{Balance, BuildContext, Pool};
use models::network::Network;
use models::place::RegionId;
use models::requests::clients::Clients;
use models::requests::plan::{EndpointId, SiteId};
use models::requests::tokens::{Lengths, Tokens};
use models::requests::workload::{self, ArrivalStream, Shares, Source};
use models::service::{ServiceId, ServiceSettings};
use models::traffic::Works;
use models::world::World;
use sim_core::rng::hash_name;
use sim_core::{Ratio, Seed, SimDuration};

use self::request_plan::Planned;
use crate::measure::objective::Objective;
use crate::topology::Topology;

/// Probes sleep only in longer runs, so that the observers of an ordinary run see each probe.
const SLEEP_AFTER: SimDuration = SimDuration::from_secs(86_400);

/// Builds the world that `scenario` describes; panics if it has not been [validated](gameday_loader::validate).
pub fn assemble(scenario: &Scenario, inputs: &Inputs, seed: Seed) -> World {
    let mut world = Assembly::new(scenario, inputs, seed).world();
    crate::monitor::instrument(&mut world, scenario, inputs);
    world.allow_sleep(scenario.duration > SLEEP_AFTER);
    world
}

/// Adds the last fault or operator action of `scenario` to a `world` that was built without it.
pub(crate) fn add_last_fault(world: &mut World, scenario: &Scenario, inputs: &Inputs, seed: Seed) {
    let assembly = Assembly::new(scenario, inputs, seed);
    assembly.add_faults(world, &assembly.network().distances(), assembly.layout.faults.len() - 1);
}

struct Assembly<'a> {
    scenario: &'a Scenario,
    layout: Layout<'a>,
    topology: Topology,
    /// The ID of each service's first endpoint.
    first_endpoints: Vec<usize>,
    inputs: &'a Inputs,
    seed: Seed,
}

impl<'a> Assembly<'a> {
    fn new(scenario: &'a Scenario, inputs: &'a Inputs, seed: Seed) -> Assembly<'a> {
        let layout = Layout::of(scenario);
        let counts = scenario.services.values().map(|service| service.endpoints.len());
        let first_endpoints = counts.scan(0, |next, count| Some(std::mem::replace(next, *next + count))).collect();
        Assembly { scenario, topology: Topology::new(&layout), layout, first_endpoints, inputs, seed }
    }

    fn network(&self) -> Network {
        let regions = self.scenario.network_regions();
        match &self.scenario.network {
            None if regions.is_empty() => Network::instant(),
            settings => Network::new(&settings.clone().unwrap_or_default(), &regions, &self.inputs.recordings),
        }
    }

    fn world(&self) -> World {
        let scenario = self.scenario;
        let network = self.network();
        let distances = network.distances();
        let Planned { plan, entries, probes, components } = self.plan();
        let world =
            World::new(network, plan, scenario.step()).with_cluster(self.cluster_settings(&distances), self.seed);
        let mut world = self.with_pools(world);
        self.split_cluster(&mut world, &distances);
        let batching_hosts = self.batching_hosts();
        for ((id, (name, service)), sites) in (0..).map(ServiceId).zip(&scenario.services).zip(&probes) {
            self.add_service(&mut world, id, (name, service), &distances);
            if batching_hosts.contains(&id) {
                world.batch_replies(id);
            }
            self.keep_data(&mut world, id);
            self.add_replica_sets(&mut world, id, (name, service), sites);
        }
        self.add_releases(&mut world, &probes);
        self.add_shared_limits(&mut world);
        self.add_initial_state(&mut world);
        self.add_gitops(&mut world);
        self.add_components(&mut world, components, &distances);
        self.add_lock_timeouts(&mut world);
        let objectives = Objective::of_workloads(scenario);
        for (((name, workload), entries), objective) in scenario.workloads.iter().zip(entries).zip(objectives) {
            world.add_workload(self.workload(name, workload, &entries).with_limit(objective.threshold));
        }
        self.add_connections(&mut world);
        self.locate_components(&mut world);
        self.add_faults(&mut world, &distances, 0);
        self.add_nemeses(&mut world);
        self.add_listeners(&mut world);
        self.add_pipelines(&mut world);
        scenario.steady_state.values().for_each(|check| _ = world.add_check(self.check(check)));
        world
    }

    fn add_service(
        &self,
        world: &mut World,
        id: ServiceId,
        (name, service): (&str, &Service),
        distances: &[Vec<SimDuration>],
    ) {
        let settings = ServiceSettings {
            identity: hash_name(name),
            workers: service.workers,
            queue: service.queue,
            discipline: service.discipline.clone(),
            proxy: service.filled_proxy(),
            shedding: service.shedding,
            retry_after: service.retry_after,
            contention: service.contention,
            connections: service.connections,
            memory: service.memory,
        };
        let pool = Pool::new(self.balancer(id, service, distances), service.health.clone());
        let maxconn = service.proxy.and_then(|proxy| proxy.maxconn);
        let pool = pool.with_outliers(service.outliers.clone()).with_maxconn(maxconn);
        let max_weight = service.groups.iter().map(|group| group.weight).max().unwrap_or(1);
        let pool = pool.with_locality(service.routing.locality).with_slow_start(service.routing.slow_start, max_weight);
        assert_eq!(world.add_service(settings, pool), id, "service IDs match the layout");
        for (name, kind, _) in service.probes() {
            if service.exec_probes.iter().any(|probe| probe == name) {
                world.set_exec_probe(id, kind);
            }
        }
        if let Some(lag) = &service.routing.endpoint_lag {
            world.set_endpoint_lag(id, lag.sampler(&self.inputs.recordings));
        }
    }

    /// The ID of "service/endpoint". Unlike [`Layout::endpoint`], it uses precomputed offsets instead of counting.
    fn endpoint(&self, to: &str) -> EndpointId {
        let (service, endpoint) = self.scenario.resolve(to).expect("validated endpoints exist");
        EndpointId((self.first_endpoints[service] + endpoint) as u16)
    }

    /// The regions in which a service runs.
    fn regions_of(&self, service: &Service) -> Vec<RegionId> {
        let regions: Vec<RegionId> =
            self.scenario.regions_with(service).into_iter().map(|region| self.layout.region(region)).collect();
        if regions.is_empty() { vec![RegionId(0)] } else { regions }
    }

    fn balancer(&self, id: ServiceId, service: &Service, distances: &[Vec<SimDuration>]) -> Box<dyn Balance> {
        service.effective_balancer().build(&BuildContext {
            health: service.health.clone(),
            regions: self.scenario.regions.keys().cloned().collect(),
            distances: distances.to_vec(),
            shared: self.shared_prefix_ratio(id),
        })
    }

    /// If the service uses a language model, returns the fraction of an average prompt that is a shared prefix.
    /// Requests with the same key share that prefix. Returns `None` if there is no such prefix.
    fn shared_prefix_ratio(&self, service: ServiceId) -> Option<Ratio> {
        let components = self.topology.used_by(service).map(|id| &self.scenario.components[usize::from(id.0)]);
        let models = components.filter_map(|component| component.properties().inference);
        let prefix = models.map(|inference| inference.shared_prefix).find(|tokens| *tokens > 0)?;
        Some(Ratio::new(
            (f64::from(prefix) / self.scenario.tokens(self.scenario.workloads.values().map(|_| 1.0)).0).min(1.0),
        ))
    }

    fn workload(&self, name: &str, workload: &Workload, entries: &[(f64, SiteId)]) -> workload::Workload {
        let origins: Vec<(f64, RegionId)> = if workload.origins.is_empty() {
            vec![(1.0, workload.from.as_ref().map_or(RegionId(0), |name| self.layout.region(name)))]
        } else {
            by_name(&workload.origins).into_iter().map(|(weight, name)| (weight, self.layout.region(name))).collect()
        };
        let context = self.inputs.traffic_context(workload, self.scenario.duration);
        let (source, works) = match (&workload.clients, &workload.users) {
            (Some(clients), _) => {
                let wait = clients.wait.sampler(&self.inputs.recordings);
                let clients = Clients::new(clients.count, wait, clients.heartbeat);
                (Source::Connected(Box::new(clients)), Works::default())
            }
            (None, Some(users)) => {
                let think = users.think.sampler(&self.inputs.recordings);
                (Source::Closed { users: users.count, think }, Works::default())
            }
            (None, None) => {
                let stream = self.seed.stream(&format!("workload/{name}/arrivals"));
                let arrivals = ArrivalStream::new(workload.arrivals.build(&context), stream);
                (Source::Open(Box::new(arrivals)), workload.arrivals.works(&context))
            }
        };
        let requests = self.seed.stream(&format!("workload/{name}/requests"));
        let weighted = "validated weights are not all zero";
        let origins = Shares::new(&origins).expect(weighted);
        let targets = Shares::new(entries).expect(weighted);
        let built = workload::Workload::new(source, requests, origins, targets);

        let prompt = workload.prompt.unwrap_or(Tokens::PROMPT);
        let output = workload.output.unwrap_or(Tokens::OUTPUT);
        let built = built.with_priority(workload.priority).with_works(works).with_lengths(Lengths::new(prompt, output));
        let built = match &workload.visit {
            Some(visit) if !visit.steps.is_empty() => {
                let by_target = BTreeMap::from_iter(
                    workload.targets().into_iter().zip(entries).map(|((_, to), (_, site))| (to, *site)),
                );
                let sites = Vec::from_iter(visit.steps.values().map(|step| by_target[&step.to]));
                built.with_journey(visit, &sites, &self.inputs.recordings)
            }
            Some(visit) => built.with_visits(1.0 - 1.0 / visit.requests, visit.think.sampler(&self.inputs.recordings)),
            None => built,
        };
        match &workload.keys {
            Some(keys) => built.with_keys(keys.sampler()),
            None => built,
        }
    }
}
