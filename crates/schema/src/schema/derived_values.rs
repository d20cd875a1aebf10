//! Values derived from a scenario: defaults that depend on other fields, and queries that several crates share.

use std::borrow::Cow;
use std::collections::BTreeSet;

use indexmap::IndexMap;
use models::api::ApiSettings;
use models::component::{Division, MessageBroker, Reading};
use models::pod::probe::{ProbeKind, ProbeSettings};
use models::requests::tokens::Tokens;
use models::scale::Autoscaler;
use models::service::Discipline;
use models::traffic::Visit;
use sim_core::{Cores, SimDuration};

use super::{
    Call, Cluster, ControlPlane, Group, Key, NodePool, Pod, Probes, RaftGroup, Scenario, Service, Step, Usage, Version,
    Workload, walk,
};

impl Scenario {
    /// A copy of the scenario without faults, operator actions, releases or pipelines.
    pub fn uneventful(&self) -> Scenario {
        let (faults, actions, releases, pipelines) = Default::default();
        Scenario { faults, actions, releases, pipelines, ..self.clone() }
    }

    /// The service called `name`, if it exists, or all services if there is no name.
    pub fn services_named(&self, name: Option<&str>) -> indexmap::map::Iter<'_, String, Service> {
        let only = |name| self.services.get_index_of(name).map_or(0..0, |index| index..index + 1);
        self.services[name.map_or(0..self.services.len(), only)].iter()
    }

    /// The autoscalers of all services and their groups.
    pub fn autoscalers(&self) -> impl Iterator<Item = &Autoscaler> {
        self.services.values().flat_map(|service| {
            std::iter::once(&service.autoscaler)
                .chain(service.groups.iter().filter_map(|group| group.autoscaler.as_ref()))
        })
    }

    /// The operations that `steps` perform on a component, as indices into the component's `uses()`.
    pub fn uses(&self, steps: &[Step], component: &str) -> impl Iterator<Item = usize> + use<> {
        let mut found = Vec::new();
        walk("", steps, &mut |_, step| {
            if let Step::Use(Usage { of, to, .. }) = step
                && of == component
            {
                let uses = self.components.get(of).map_or(&[][..], |component| component.uses());
                found.push(
                    to.as_ref().and_then(|to| uses.iter().position(|operation| operation.name == to)).unwrap_or(0),
                );
            }
        });
        found.into_iter()
    }

    /// The number of GPUs that each replica of a service needs for its models. Uses the initial version if `version` is
    /// `None`. GPUs that several models share are counted once.
    pub fn gpus_of(&self, name: &str, version: Option<&Version>) -> u32 {
        let endpoints = &self.services[name].endpoints;
        let called = endpoints.keys().filter(|endpoint| self.version_with(name, endpoint).is_none());
        let handler = |called| version.and_then(|version| version.endpoints.get(called)).unwrap_or(called);
        let steps: Vec<_> = called.filter_map(|called| endpoints.get(handler(called))).collect();
        let is_used = |name: &&String| steps.iter().any(|steps| self.uses(steps, name).next().is_some());
        let mut needed: IndexMap<&str, u32> = IndexMap::new();
        for name in self.components.keys().filter(is_used) {
            let gpus = self.components[name].footprint().map_or(0, |footprint| footprint.gpus);
            let place = self.host(name).map_or(name.as_str(), |(host, _)| host);
            let max = needed.entry(place).or_default();
            *max = gpus.max(*max);
        }
        needed.values().sum()
    }

    /// The mean prompt length and output length in tokens, weighted by the workloads' request `rates`.
    pub fn tokens(&self, rates: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
        let all: f64 = rates.clone().sum();
        let mean = |length: &dyn Fn(&Workload) -> Tokens| {
            let tokens = self
                .workloads
                .values()
                .zip(rates.clone())
                .map(|(workload, rate)| f64::from(length(workload).mean) * rate);
            tokens.sum::<f64>() / all
        };
        let prompt = mean(&|workload| workload.prompt.unwrap_or(Tokens::PROMPT));
        (prompt, mean(&|workload| workload.output.unwrap_or(Tokens::OUTPUT)))
    }

    /// Whether the metric `cost` is money.
    pub fn has_prices(&self) -> bool {
        self.nodes.values().any(|pool| pool.price > 0.0 || pool.reserved.is_some())
    }

    /// The cost of all nodes up to `until`. Reserved nodes are charged for the whole time, and others while they exist.
    pub fn cost_of_nodes(&self, until: sim_core::Time, on_demand_hours: &[f64]) -> f64 {
        let hours = until.as_secs_f64() / 3_600.0;
        let cost = |(pool, on_demand): (&super::NodePool, &f64)| {
            let reserved = pool.reserved.map_or(0.0, |reserved| f64::from(reserved.count) * reserved.price * hours);
            pool.price * on_demand + reserved
        };
        self.nodes.values().zip(on_demand_hours).map(cost).sum()
    }

    /// Whether any service has a `Predict` step, whose predictions can be wrong.
    pub fn predicts(&self) -> bool {
        self.services.values().any(Service::predicts)
    }

    /// Finds the component that `component` runs on, such as the `Gpus` of a model. Returns that host's name, and the
    /// index of `component` among the host's guests.
    pub fn host(&self, component: &str) -> Option<(&str, u8)> {
        let host = self.components.get(component)?.on().filter(|host| self.components.contains_key(*host))?;
        let place = self.guests(host).iter().position(|guest| *guest == component)?;
        Some((host, place as u8))
    }

    /// The sorted names of the components that run on the component `host`, such as the models on a set of GPUs.
    pub fn guests(&self, host: &str) -> Vec<&str> {
        let guests = self.components.iter().filter(|(_, component)| component.on() == Some(host));
        let mut names: Vec<&str> = guests.map(|(name, _)| name.as_str()).collect();
        names.sort_unstable();
        names
    }

    /// The metrics of a component: its own, followed by those that its host reports for it.
    pub fn metric_specs(&self, component: &str) -> impl Iterator<Item = &'static Reading> + use<> {
        let of_host = self.host(component).map_or(&[][..], |(host, _)| self.components[host].readings_of_guests());
        self.components[component].readings().iter().chain(of_host)
    }

    /// Whether the replicas of `service` store the data of `component`. They do if one of the service's `Use` steps
    /// performs an operation on the component, and that operation takes no nested steps.
    pub fn keeps(&self, service: &Service, component: &str) -> bool {
        let data = self.components.get_full(component).filter(|(.., component)| component.divides(1).is_some());
        data.is_some_and(|(index, ..)| self.kept_by(service).contains(&index))
    }

    /// The indices of the components whose data a service [keeps](Self::keeps).
    pub fn kept_by(&self, service: &Service) -> BTreeSet<usize> {
        let mut kept = BTreeSet::new();
        for steps in service.endpoints.values().filter(|_| !self.components.is_empty()) {
            walk("", steps, &mut |_, step| {
                if let Step::Use(Usage { of, to, .. }) = step
                    && let Some((index, _, data)) = self.components.get_full(of)
                    && data.divides(1).is_some()
                {
                    let named = data.uses().iter().find(|operation| Some(operation.name) == to.as_deref());
                    kept.extend(
                        named.or(data.uses().first()).filter(|operation| !operation.around_steps).map(|_| index),
                    );
                }
            });
        }
        kept
    }

    /// How a component's data is sharded over the replicas of the service that stores it. `None` if no service does.
    pub fn division(&self, component: &str) -> Option<Division<'_>> {
        self.components.get(component)?.divides(1)?;
        let keeper = self.services.values().find(|service| self.keeps(service, component))?;
        self.components[component].divides(self.regions_with(keeper).len().max(1) as u16)
    }

    /// The regions in which a service runs, in the file's order.
    pub fn regions_with(&self, service: &Service) -> Vec<&str> {
        let groups = service.all_groups();
        let is_in = |region: &&String| {
            groups.iter().map(|group| service.regions_of(group)).any(|own| own.is_empty() || own.contains(region))
        };
        self.regions.keys().filter(is_in).map(String::as_str).collect()
    }

    /// The fan-out of a call: `times`, multiplied by the number of shards for `EachShard`.
    pub fn times(&self, call: &Call) -> u32 {
        let times = u32::from(call.times);
        if call.key != Key::EachShard {
            return times;
        }
        times * u32::from(self.shards_of(split_reference(&call.to).0))
    }

    /// The number of shards of the data that a service stores, or 1 if it stores none.
    pub fn shards_of(&self, service: &str) -> u16 {
        // Count this service's regions as the regions of the data. This is safe because validation allows only one
        // service to store a component's data.
        let division = |service| {
            let data = &self.components[self.kept_by(service).pop_first()?];
            data.divides(self.regions_with(service).len().max(1) as u16)
        };
        self.services.get(service).and_then(division).map_or(1, |division| division.shards)
    }

    /// Whether a service stores a component's data, so that not every replica can serve every request.
    pub fn keeps_data(&self, service: &Service) -> bool {
        !self.kept_by(service).is_empty()
    }

    /// Each message broker, with its name and the endpoint that consumes its messages.
    pub fn brokers(&self) -> impl Iterator<Item = (&String, &str, MessageBroker)> {
        self.components.iter().filter_map(|(name, component)| {
            let broker = component.properties().broker?;
            Some((name, component.calls().first()?.1, broker))
        })
    }

    /// The maximum total number of nodes.
    pub fn nodes_max(&self) -> u32 {
        let max = |pool: &NodePool| pool.scale.map_or(pool.count, |scale| scale.max.max(pool.count));
        self.nodes.values().map(max).fold(0, u32::saturating_add)
    }

    /// The cluster settings, or the defaults if the scenario has none.
    pub fn cluster(&self) -> Cow<'_, Cluster> {
        self.cluster.as_ref().map_or_else(Default::default, Cow::Borrowed)
    }

    /// Whether a run is followed by the resilience scorecard.
    pub fn has_scorecard(&self) -> bool {
        self.scorecard || self.min_resilience_score.is_some()
    }

    /// The Raft group of the control plane, if it uses Raft.
    pub fn raft_group(&self) -> Option<&RaftGroup> {
        match &self.cluster.as_ref()?.control_plane {
            ControlPlane::Raft(group) => Some(group),
            ControlPlane::Instant | ControlPlane::Delay(_) => None,
        }
    }

    /// The API server's capacity settings, if the scenario has any.
    pub fn api(&self) -> Option<&ApiSettings> {
        self.cluster.as_ref()?.api.as_ref()
    }

    /// Whether the cluster must be simulated, because replicas, nodes or the control plane can change during a run.
    pub fn has_cluster(&self) -> bool {
        let is_static = |service: &Service| {
            !self.is_scaled(service)
                && service.probes == Probes::default()
                && service.memory.is_none()
                && service.pod.containers.is_empty()
        };
        !(self.nodes.is_empty()
            && self.faults.is_empty()
            && self.actions.is_empty()
            && self.releases.is_empty()
            && self.steady_state.is_empty()
            && self.raft_group().is_none()
            && self.api().is_none()
            && self.services.values().all(is_static))
    }

    /// Whether the service, or any of its groups, has an autoscaler.
    pub fn is_scaled(&self, service: &Service) -> bool {
        let groups = service.all_groups();
        let mut scaled = groups.iter().map(|group| group.autoscaler.as_ref().unwrap_or(&service.autoscaler));
        scaled.any(|autoscaler| autoscaler.limits().is_some())
    }

    /// Fills in every default that depends on other fields.
    pub fn fill_in(&mut self) {
        self.sample_every = Some(self.step());
        if !self.regions.is_empty() {
            self.network.get_or_insert_default();
        }
        if self.has_cluster() {
            self.cluster.get_or_insert_default();
        }
        for release in &mut self.releases {
            if let Some(service) = self.services.get_mut(&release.service) {
                service.version = Some(service.first_version().to_owned());
                let rollout = service.rollout.insert(service.filled_rollout());
                release.rollout.get_or_insert_with(|| rollout.clone());
            }
        }
        for service in self.services.values_mut() {
            if service.groups.is_empty() {
                service.replicas.get_or_insert(1);
            }
            service.pod = service.filled_pod();
            service.fill_in_volume();
            for group in &mut service.groups {
                group.autoscaler.get_or_insert_with(|| service.autoscaler.clone());
            }
        }
        for workload in self.workloads.values_mut().filter(|workload| workload.origins.is_empty()) {
            workload.from = workload.from.take().or_else(|| self.regions.keys().next().cloned());
        }
    }

    /// The indices of the service and the endpoint that "service/endpoint" means, if they exist.
    pub fn resolve(&self, reference: &str) -> Option<(usize, usize)> {
        let (service, endpoint) = split_reference(reference);
        let (service, _, found) = self.services.get_full(service)?;
        let endpoint = match endpoint {
            Some(endpoint) => found.endpoints.get_index_of(endpoint)?,
            None => found.default_endpoint()?,
        };
        Some((service, endpoint))
    }

    /// The sampling interval. It is `sample_every` if that is set. Otherwise it is the shortest round interval (such as
    /// 10s or 30s) that gives at most 360 samples, but no longer than 1h.
    pub fn step(&self) -> SimDuration {
        let short = [1, 5, 10, 50, 100, 500].into_iter().map(SimDuration::from_millis);
        let long = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800].into_iter().map(SimDuration::from_secs);
        let auto =
            || short.chain(long).find(|step| *step >= self.duration / 360).unwrap_or(SimDuration::from_secs(3_600));
        self.sample_every.unwrap_or_else(auto)
    }
}

/// Splits "service/endpoint" into its two parts. The endpoint is optional.
pub fn split_reference(reference: &str) -> (&str, Option<&str>) {
    reference.split_once('/').map_or((reference, None), |(service, endpoint)| (service, Some(endpoint)))
}

impl Service {
    /// Whether any endpoint has a `Predict` step.
    fn predicts(&self) -> bool {
        let mut found = false;
        for steps in self.endpoints.values() {
            walk("", steps, &mut |_, step| found |= matches!(step, Step::Predict { .. }));
        }
        found
    }

    /// The pod template, with the defaults that depend on the service's other fields filled in.
    pub fn filled_pod(&self) -> Pod {
        let cores = self.cores().map(|cores| Cores::milli((cores * 1e3) as u64));
        let usable = cores.into_iter().chain(self.pod.cpu_limit).min();
        let memory = self.memory.map(|memory| memory.limit);
        Pod { cpu: self.pod.cpu.or(usable), memory: self.pod.memory.or(memory), ..self.pod.clone() }
    }

    /// The field name, kind and settings of each probe.
    pub fn probes(&self) -> [(&'static str, ProbeKind, Option<&ProbeSettings>); 4] {
        [
            ("startup", ProbeKind::Startup, self.probes.startup.as_ref()),
            ("liveness", ProbeKind::Liveness, self.probes.liveness.as_ref()),
            ("readiness", ProbeKind::Readiness, self.probes.readiness.as_ref()),
            ("deep", ProbeKind::Deep, self.probes.deep.as_ref()),
        ]
    }

    /// The index of the endpoint used when a call names only the service: its sole endpoint, or else the endpoint named
    /// `request`.
    pub fn default_endpoint(&self) -> Option<usize> {
        if self.endpoints.len() == 1 { Some(0) } else { self.endpoints.get_index_of("request") }
    }

    /// The endpoints that the service's probes call.
    pub fn probed(&self) -> impl Iterator<Item = &String> {
        self.probes().into_iter().filter_map(|(.., probe)| probe?.endpoint.as_ref())
    }

    /// The regions that one of the service's groups runs in. An empty list means all regions.
    pub fn regions_of(&self, group: &Group) -> Vec<String> {
        group.region.clone().map_or_else(|| self.regions.clone(), |region| vec![region])
    }

    /// The replica groups of the service. A service without `groups` has one implicit group.
    pub fn all_groups(&self) -> Vec<Group> {
        if !self.groups.is_empty() {
            return self.groups.clone();
        }
        let replicas = self.replicas.unwrap_or(1);
        vec![Group { replicas, region: None, weight: 1, speed: 1.0, error_rate: None, down: false, autoscaler: None }]
    }

    /// How many replicas there are when the run begins.
    pub fn replica_count(&self) -> u32 {
        self.all_groups().iter().fold(0, |sum, group| sum.saturating_add(group.replicas))
    }

    /// The number of threads that each replica can run at once. `None` if it is unlimited.
    pub fn cores(&self) -> Option<f64> {
        self.shared_cores().or(self.workers).map(f64::from)
    }

    /// The number of cores that a replica's requests share. `None` if each worker has a dedicated core.
    pub fn shared_cores(&self) -> Option<u32> {
        match self.discipline {
            Discipline::Sharing { cores } => Some(cores),
            _ => self.cores.or(self.event_loop.then_some(1)),
        }
    }

    /// The cores that each replica can use on average, given its threads and its CPU limit.
    pub fn usable_cores(&self) -> Option<f64> {
        let limit = self.pod.cpu_limit.map(|limit| limit.as_milli() as f64 / 1e3);
        self.cores().into_iter().chain(limit).reduce(f64::min)
    }

    /// The fraction of a replica's cores that its CPU limit lets it use on average. For example, a limit of 500m on two
    /// cores gives 0.25.
    pub fn cpu_share(&self) -> f64 {
        let limit = self.pod.cpu_limit.map(|limit| limit.as_milli() as f64 / 1e3);
        limit.zip(self.cores()).map_or(1.0, |(limit, cores)| (limit / cores).min(1.0))
    }
}

impl Workload {
    /// Whether the `Load` action can scale this workload's traffic.
    pub fn takes_load(&self) -> bool {
        self.users.is_none() && self.clients.is_none() && !matches!(self.arrivals, models::traffic::Arrivals::Times(_))
    }

    /// The endpoints that the workload calls, each with its weight.
    pub fn targets(&self) -> Vec<(f64, &String)> {
        let Some(journey) = self.journey() else {
            return self.to.iter().map(|to| (1.0, to)).chain(by_name(&self.mix)).collect();
        };

        let mut weights = IndexMap::<&String, f64>::new();
        for (step, visits) in journey.steps.values().zip(journey.mean_visits()) {
            *weights.entry(&step.to).or_default() += visits;
        }
        weights.into_iter().map(|(to, weight)| (weight, to)).collect()
    }

    /// The endpoints that the workload calls, in the order of the file.
    pub fn endpoints(&self) -> impl Iterator<Item = &String> {
        let of_steps = self.visit.iter().flat_map(|visit| visit.steps.values()).map(|step| &step.to);
        self.to.iter().chain(self.mix.keys()).chain(of_steps)
    }

    /// The workload's visit, if it has steps.
    pub fn journey(&self) -> Option<&Visit> {
        self.visit.as_ref().filter(|visit| !visit.steps.is_empty())
    }

    /// Whether several requests can have the same key. They can if keys are drawn from `keys`, or identify persistent
    /// `clients`.
    pub fn has_keys(&self) -> bool {
        self.keys.is_some() || self.clients.is_some()
    }
}

/// Sorts weighted entries by name, so that random selection does not depend on their order in the file.
pub fn by_name(weights: &IndexMap<String, f64>) -> Vec<(f64, &String)> {
    let mut list: Vec<(f64, &String)> = weights.iter().map(|(name, weight)| (*weight, name)).collect();
    list.sort_by_key(|(_, name)| *name);
    list
}

/// The most pods that the service has at a time.
pub fn replicas_max(service: &Service) -> u32 {
    sizes_max(service).fold(0, u32::saturating_add)
}

/// The maximum number of pods in each of the service's replica groups, allowing for autoscaling.
pub fn sizes_max(service: &Service) -> impl Iterator<Item = u32> {
    service.all_groups().into_iter().map(|set| {
        let autoscaler = set.autoscaler.as_ref().unwrap_or(&service.autoscaler);
        autoscaler.limits().map_or(set.replicas, |limits| limits.max.max(set.replicas))
    })
}
