//! Decides which injections a sign of failure or recovery can belong to, from what each injection hit.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{Fault, SteadyState, Target};
use models::chaos::{CheckId, Impact, Named, Prerequisite};
use models::cluster::ReplicaSetId;
use models::component::ComponentId;
use models::consensus::ConsensusGroupId;
use models::raft::MemberId;
use models::requests::workload::WorkloadId;
use models::self_healing::Affected;
use models::service::ServiceId;

use super::chaos::InjectionRecord;
use crate::topology::Topology;

/// Something that shows a failure.
#[derive(Clone, Copy, Debug)]
pub(super) enum Symptom {
    /// A pod failed a probe or was restarted or evicted, or a node was marked as lost.
    Unhealthy(Affected),
    /// A node was down, or a pod was restarted or replaced because of that.
    LostWithNode(Affected),
    /// A Raft group replaced this leader.
    NewLeader(ConsensusGroupId, MemberId),
    /// The API server refused requests.
    ApiRefusals,
    /// A steady-state check was violated.
    Violation(CheckId),
}

/// How an injection is connected with a symptom. A symptom belongs to the injections with the strongest link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Link {
    /// The injection hit something that can cause the symptom in turn, such as the control plane.
    Indirect,
    /// The symptom comes from a victim of the injection.
    Direct,
}

/// A set of services, components and workloads.
#[derive(Clone, Debug, Default)]
struct Parts {
    services: BTreeSet<ServiceId>,
    components: BTreeSet<ComponentId>,
    workloads: BTreeSet<WorkloadId>,
}

impl Parts {
    /// Adds `services`, everything that they call, and the components that all of these use.
    fn with_dependencies(mut self, layout: &Layout<'_>, topology: &Topology, services: &[ServiceId]) -> Parts {
        let scenario = layout.scenario;
        self.services.extend(services);
        self.services.extend(topology.downstream(services.iter().copied().map(Caller::Service).collect()));
        self.components.extend(self.services.iter().flat_map(|id| topology.used_by(*id)));
        for id in self.components.clone() {
            let name = layout.caller(Caller::Component(id));
            let lease_store = scenario.division(name).and_then(|division| division.elected_by);
            self.components.extend(lease_store.map(|store| layout.component(store)));
            self.services.extend(scenario.components[name].server().map(|server| layout.service(server)));
        }
        self
    }
}

/// What the settings of a fault show about its victims, beyond those that the simulation records.
#[derive(Clone, Debug, Default)]
struct Aim {
    named: Parts,
    /// The replica sets of the version that the fault deploys.
    deploys: Vec<ReplicaSetId>,
    /// Whether the fault is a partition that can cut nodes off from the control plane.
    isolates_nodes: bool,
    overloads_api: bool,
}

impl Aim {
    fn new(layout: &Layout<'_>, fault: &Fault) -> Aim {
        let properties = fault.what.properties();
        let mut aim = Aim { overloads_api: properties.needs == Some(Prerequisite::ApiCapacity), ..Aim::default() };
        let sides = [&fault.target, &fault.from];
        for side in sides {
            aim.named.components.extend(side.component.as_deref().map(|name| layout.component(name)));
            aim.named.workloads.extend(side.workload.as_deref().map(|name| layout.workload(name)));
        }
        let is_place = |side: &&Target| side.service.is_none() && side.component.is_none() && side.workload.is_none();
        aim.isolates_nodes = properties
            .impacts
            .iter()
            .any(|impact| matches!(impact, Impact::Partition | Impact::PacketLoss(_) | Impact::Delay(_)))
            && sides.iter().all(is_place);
        match fault.what.names() {
            Named::Emptied(name) => _ = aim.named.components.insert(layout.component(name)),
            Named::Release(name) => {
                if let Some(release) = layout.release(name) {
                    let service = layout.service(&release.service);
                    let is_deployed =
                        |id: &ReplicaSetId| layout.pods[usize::from(id.0)].version == release.version.name;
                    aim.deploys = layout.pods_of(service).filter(is_deployed).collect();
                    aim.named.services.insert(service);
                }
            }
            _ => {}
        }
        aim
    }
}

/// The parts of a scenario that connect injections with symptoms.
#[derive(Clone, Debug, Default)]
pub(super) struct Links {
    /// Indexed by fault.
    aims: Vec<Aim>,
    /// What each steady-state check depends on.
    checks: Vec<Parts>,
    /// The service of each replica set.
    services: Vec<ServiceId>,
    /// What each service depends on, if its probes call one of its endpoints.
    probed: BTreeMap<ServiceId, Parts>,
}

impl Links {
    pub(super) fn new(layout: &Layout<'_>) -> Links {
        let scenario = layout.scenario;
        if scenario.faults.is_empty() {
            return Links::default();
        }
        let topology = Topology::new(layout);
        let check = |check: &SteadyState| {
            let workload = check.workload.as_deref().map(|name| layout.workload(name));
            let called = workload.into_iter().flat_map(|id| topology.callees(Caller::Workload(id)));
            let services: Vec<_> = called.chain(check.service.as_deref().map(|name| layout.service(name))).collect();
            let parts = Parts { workloads: workload.into_iter().collect(), ..Parts::default() };
            parts.with_dependencies(layout, &topology, &services)
        };
        let probed = |id: ServiceId| {
            let mut parts = Parts::default().with_dependencies(layout, &topology, &[id]);
            // A fault on one pod does not fail the probes of the service's other pods.
            parts.services.remove(&id);
            (id, parts)
        };
        Links {
            aims: scenario.faults.iter().map(|fault| Aim::new(layout, fault)).collect(),
            checks: scenario.steady_state.values().map(check).collect(),
            services: layout.pods.iter().map(|pods| pods.service).collect(),
            probed: topology.callees(Caller::Probes).map(probed).collect(),
        }
    }

    fn hits(&self, record: &InjectionRecord, parts: &Parts) -> bool {
        let (named, victims) = (&self.aims[usize::from(record.fault.0)].named, &record.reach);
        let is_used = |group| matches!(group, ConsensusGroupId::Component(id) if parts.components.contains(&id));
        !victims.services.is_disjoint(&parts.services)
            || !named.services.is_disjoint(&parts.services)
            || !named.components.is_disjoint(&parts.components)
            || !named.workloads.is_disjoint(&parts.workloads)
            || victims.members.iter().any(|(group, _)| is_used(*group))
    }

    /// Tells whether an injection hit `service`, one of its callers, or something that any of them calls or needs.
    pub(super) fn reaches(&self, layout: &Layout<'_>, service: ServiceId) -> impl Fn(&InjectionRecord) -> bool {
        let topology = Topology::new(layout);
        let pod = &layout.scenario.services[usize::from(service.0)].pod;
        let needs = pod.needs.iter().chain(pod.containers.iter().flat_map(|container| &container.needs));
        let mut services = [vec![service], topology.upstream(&[service])].concat();
        let is_client = |id: &WorkloadId| topology.callees(Caller::Workload(*id)).any(|own| services.contains(&own));
        let workloads = (0..layout.scenario.workloads.len() as u16).map(WorkloadId).filter(is_client).collect();
        services.extend(needs.map(|name| layout.service(name)));
        let parts = Parts { workloads, ..Parts::default() }.with_dependencies(layout, &topology, &services);
        move |record| self.hits(record, &parts)
    }

    /// How `symptom` is connected with an injection, if it is.
    pub(super) fn link(&self, record: &InjectionRecord, symptom: Symptom) -> Option<Link> {
        let aim = &self.aims[usize::from(record.fault.0)];
        let victims = &record.reach;
        let hits = |parts: &Parts| self.hits(record, parts);
        let hits_pod = |set, serial| victims.pods.contains(&(set, serial)) || aim.deploys.contains(&set);
        let hits_control_plane =
            || aim.overloads_api || victims.members.iter().any(|(id, _)| !matches!(id, ConsensusGroupId::Component(_)));
        let (is_direct, is_indirect) = match symptom {
            Symptom::Unhealthy(Affected::Node(node)) | Symptom::LostWithNode(Affected::Node(node)) => {
                (victims.nodes.contains(&node), aim.isolates_nodes || aim.overloads_api)
            }
            Symptom::LostWithNode(Affected::Pod(set, serial)) => {
                (hits_pod(set, serial), aim.isolates_nodes || aim.overloads_api)
            }
            Symptom::Unhealthy(Affected::Pod(set, serial)) => {
                (hits_pod(set, serial), self.probed.get(&self.services[usize::from(set.0)]).is_some_and(hits))
            }
            Symptom::NewLeader(group, former) => {
                (victims.members.contains(&(group, former)), victims.members.iter().any(|(id, _)| *id == group))
            }
            Symptom::ApiRefusals => (aim.overloads_api, hits_control_plane()),
            Symptom::Violation(check) => {
                (hits(&self.checks[usize::from(check.0)]), hits_control_plane() || !victims.nodes.is_empty())
            }
        };
        if is_direct { Some(Link::Direct) } else { is_indirect.then_some(Link::Indirect) }
    }
}
