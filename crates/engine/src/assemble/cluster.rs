//! Adds the control plane, replica sets, autoscalers and probes to a world.

use gameday_loader::layout::Caller;
use gameday_loader::schema::{
    ControlPlane, CountedMessages, Group, Pod, PodContainer, RaftGroup, Service, SourcedSignal, sourced_signals,
};
use models::cluster::{self, ClusterSettings, Needs, ProbeCheck, ProbeTemplate, SignalView, Source, Template};
use models::consensus::ConsensusGroupSettings;
use models::cpu::CpuSettings;
use models::place::{NodeId, Place, RegionId, ZoneId};
use models::pod::container::ContainerTemplate;
use models::pod::probe::ProbeKind;
use models::pod::termination::Termination;
use models::raft::group::GroupSettings;
use models::requests::plan::SiteId;
use models::scale::{Autoscaler, Scale, ScaleContext, Signal};
use models::service::ServiceId;
use models::world::World;
use sim_core::{Distribution, Draw, RequestRng, SimDuration};

use super::Assembly;
use super::pod_rules::PodSet;

/// The kind, endpoint and call site of each of a service's probes that sends a request.
pub(super) type ProbeSites = Vec<(ProbeKind, String, SiteId)>;

impl Assembly<'_> {
    /// Builds the cluster's settings. `distances` holds the network delays between regions.
    pub(super) fn cluster_settings(&self, distances: &[Vec<SimDuration>]) -> ClusterSettings {
        let cluster = self.scenario.cluster();
        ClusterSettings {
            control_plane: match &cluster.control_plane {
                ControlPlane::Instant => cluster::ControlPlane::After(SimDuration::ZERO),
                ControlPlane::Delay(delay) => cluster::ControlPlane::After(*delay),
                ControlPlane::Raft(group) => {
                    // Always check Raft's safety guarantees for the control plane. It commits so few entries that this
                    // costs almost nothing.
                    let settings = ConsensusGroupSettings { checked: true, ..self.consensus_group(group, distances) };
                    cluster::ControlPlane::Agreed(Box::new(settings))
                }
            },
            api: cluster.api.clone(),
            endpoint_lag: cluster.endpoint_lag.sampler(&self.inputs.recordings),
            metrics: cluster.metrics,
            crash_loop: cluster.crash_loop.clone(),
            lifecycle: cluster.node_lifecycle.clone(),
            provider: cluster.provider,
        }
    }

    /// Gives each region its own cluster, if the scenario asks for that.
    pub(super) fn split_cluster(&self, world: &mut World, distances: &[Vec<SimDuration>]) {
        if self.scenario.cluster().per_region {
            let group = |id| ConsensusGroupSettings {
                checked: true,
                ..self.consensus_group(&self.layout.consensus_group(id).1, distances)
            };
            let groups: Vec<ConsensusGroupSettings> = self.layout.control_planes().into_iter().map(group).collect();
            world.split_cluster_by_region(self.scenario.regions.len(), &groups);
        }
    }

    /// Builds the settings of a consensus group, including the locations of its members.
    pub(super) fn consensus_group(&self, group: &RaftGroup, distances: &[Vec<SimDuration>]) -> ConsensusGroupSettings {
        let seats = self.layout.member_locations(group);
        let count = seats.len();
        let distance = |member: &Option<(RegionId, ZoneId)>, other: &Option<(RegionId, ZoneId)>| match (member, other) {
            (Some(member), Some(other)) if member != other => {
                distances[usize::from(member.0.0)][usize::from(other.0.0)]
            }
            _ => SimDuration::ZERO,
        };
        // If the scenario has no regions, place the members in a dummy zone that never fails.
        let nowhere = (RegionId(0), ZoneId(u16::MAX));
        let places = seats.iter().map(|seat| seat.unwrap_or(nowhere));
        ConsensusGroupSettings {
            group: GroupSettings {
                members: count,
                voters: count,
                raft: group.raft,
                sync: group.sync.clone(),
                ..GroupSettings::default()
            },
            places: places.map(|(region, zone)| Place { region, zone, node: NodeId(u32::MAX) }).collect(),
            distances: seats.iter().map(|member| seats.iter().map(|other| distance(member, other)).collect()).collect(),
            checked: false,
        }
    }

    /// Adds one replica set for each of a service's replica groups.
    pub(super) fn add_replica_sets(
        &self,
        world: &mut World,
        id: ServiceId,
        (name, service): (&str, &Service),
        sites: &ProbeSites,
    ) {
        let pod = service.filled_pod();
        let mut cpu = CpuSettings::default();
        (cpu.limit, cpu.cores, cpu.warm_up) = (pod.cpu_limit, service.cores, pod.warm_up);
        cpu.event_loop = service.event_loop;
        world.set_cpu(id, cpu);
        if pod.stays_down {
            world.disable_restarts(id);
        }
        if service.evict_unready {
            world.allow_unready_evictions(id);
        }
        let others = pod.containers.iter().map(|container| self.container(container, &pod)).collect();
        world.set_containers(id, (service.main_container(name), pod.cpu, pod.memory), others);
        for (number, group) in service.all_groups().into_iter().enumerate() {
            let replica_set = world.add_replica_set(id, group.replicas, self.template(service, &group, sites));
            if let Some(stateful) = service.stateful {
                world.set_stateful(replica_set, stateful, service.filled_rollout().min_ready());
            }
            self.add_pod_rules(world, replica_set, &PodSet { name, service, number, group: &group, version: None });
            let autoscaler = group.autoscaler.as_ref().unwrap_or(&service.autoscaler);
            if let Some((scale, sources)) = self.autoscaler(id, autoscaler) {
                world.set_autoscaler(replica_set, scale, sources);
            }
            let signals = sourced_signals("", autoscaler);
            world.set_signal_views(replica_set, signals.iter().map(|signal| self.signal_view(signal)).collect());
        }
    }

    pub(super) fn container(&self, container: &PodContainer, pod: &Pod) -> ContainerTemplate {
        let sampler = |distribution: &Distribution| distribution.sampler(&self.inputs.recordings);
        let mut template = ContainerTemplate::default();
        template.name.clone_from(&container.name);
        template.kind = container.kind;
        (template.cpu, template.cpu_limit) = (container.cpu_request(), container.cpu_limit);
        (template.memory, template.memory_limit) = (container.memory_request(), container.memory_limit);
        template.usage = container.usage;
        (template.work, template.threads) = (container.work.as_ref().map(sampler), container.thread_count());
        (template.startup, template.startup_busy) = (container.startup.as_ref().map(sampler), container.startup_busy);
        template.failure_rate = container.failure_rate.fraction();
        template.needs = container.needs.iter().map(|name| self.layout.service(name)).collect();
        template.egress = container.egress.iter().map(|name| self.layout.service(name)).collect();
        template.probes = container.all_probes().map(|(_, kind, settings)| (kind, settings.clone())).collect();
        template.termination =
            Termination { pre_stop: container.pre_stop, on_term: container.on_term, ..pod.termination };
        template
    }

    /// Builds the pod template for one of a service's replica groups.
    pub(super) fn template(&self, service: &Service, group: &Group, sites: &ProbeSites) -> Template {
        let recordings = &self.inputs.recordings;
        let pod = service.filled_pod();
        let regions = self.layout.regions(&service.regions_of(group));
        let probes = service.probes().into_iter().filter_map(|(_, kind, settings)| {
            let settings = settings?.clone();
            // A probe that only a later version has shares the call site of another one.
            let sites = sites.iter().filter(|(_, endpoint, _)| Some(endpoint) == settings.endpoint.as_ref());
            let site = sites.min_by_key(|(own, ..)| *own != kind);
            let check = site.map_or(ProbeCheck::Listening, |(.., site)| ProbeCheck::Request(*site));
            Some(ProbeTemplate { kind, settings, check })
        });
        Template {
            weight: group.weight,
            speed: group.speed,
            cpu_share: 1.0,
            error_rate: group.error_rate.unwrap_or(service.error_rate).fraction(),
            down: service.down || group.down,
            // The zones of each region. Empty if the scenario has no regions.
            zones: regions.into_iter().map(|region| self.layout.zones(region)).collect(),
            requests: pod.requests(),
            priority: pod.priority,
            pull: pod.pull.as_ref().map(|pull| pull.sampler(recordings)),
            startup: pod.startup.as_ref().map(|startup| startup.sampler(recordings)),
            startup_busy: pod.startup_busy,
            needs: Needs {
                services: pod.needs.iter().map(|name| self.layout.service(name)).collect(),
                waits: pod.waits,
            },
            termination: pod.termination.clone(),
            budget: service.budget,
            probes: probes.collect(),
            defects: None,
        }
    }

    /// Builds a service's autoscaler and the sources of its signals. `None` if the replica count is fixed.
    pub(super) fn autoscaler(
        &self,
        service: ServiceId,
        autoscaler: &Autoscaler,
    ) -> Option<(Box<dyn Scale>, Vec<Source>)> {
        autoscaler.limits()?;
        let context = ScaleContext { traces: self.inputs.traces.clone() };
        let sources = autoscaler.signals().iter().map(|signal| self.source(signal, service)).collect();
        let mut scale = autoscaler.build(&context);
        let name = self.layout.caller(Caller::Service(service));
        scale.seed(RequestRng::new(self.seed.stream(&format!("autoscaler of {name}")).next_u64()));
        Some((scale, sources))
    }

    fn signal_view(&self, SourcedSignal { source, signal, average, .. }: &SourcedSignal<'_>) -> SignalView {
        let replicas_max = match (source.counts, signal) {
            (CountedMessages::UpToPartitions, Some(Signal::Waiting(name))) => {
                self.scenario.components[name].properties().partitions()
            }
            _ => None,
        };
        SignalView {
            through: source.service.as_ref().map(|name| self.layout.service(name)),
            age: source.age,
            is_undelivered: source.counts == CountedMessages::Undelivered,
            target: *average,
            replicas_max,
            is_missing_zero: source.missing_as_zero,
            fallback: source.fallback.map(|fallback| (fallback.failures, fallback.replicas)),
        }
    }

    fn source(&self, signal: &Signal, own: ServiceId) -> Source {
        match signal {
            Signal::Rate(name) if name.is_empty() => Source::OwnRate,
            Signal::Rate(name) => Source::Rate(self.layout.service(name)),
            Signal::Waiting(name) if name.is_empty() => Source::Waiting(own),
            Signal::Waiting(name) if self.scenario.services.contains_key(name) => {
                Source::Waiting(self.layout.service(name))
            }
            Signal::Waiting(name) => Source::Backlog(self.layout.component(name)),
            Signal::Workload(name) => Source::Workload(self.layout.workload(name)),
        }
    }
}
