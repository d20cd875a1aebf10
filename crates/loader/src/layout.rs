//! Maps the names in a scenario to the numeric IDs of the simulation.
//!
//! Names are resolved only here. The simulation is assembled in this order, and metrics and reports use the layout to
//! turn IDs back into names.

use models::chaos::{BuildContext, Schedule};
use models::cluster::{PoolId, ReplicaSetId};
use models::component::ComponentId;
use models::consensus::ConsensusGroupId;
use models::place::{RegionId, ZoneId};
use models::policy::CallPolicy;
use models::raft::MemberId;
use models::requests::plan::EndpointId;
use models::requests::workload::WorkloadId;
use models::service::ServiceId;

use crate::inputs::Inputs;
use crate::schema::{RaftGroup, Release, Scenario, Target, walk};

/// The mapping between a scenario's names and the simulation's IDs.
#[derive(Clone, Debug)]
pub struct Layout<'a> {
    /// The scenario that the layout describes.
    pub scenario: &'a Scenario,
    /// The call sites, indexed by `SiteId`.
    pub sites: Vec<Site>,
    /// The replica sets, indexed by `ReplicaSetId`.
    pub pods: Vec<Pods<'a>>,
    /// The titles of faults ("Crash shop") and then of operator actions ("Scale shop to 100"), indexed by `FaultId`.
    pub faults: Vec<String>,
    /// The release names, such as "shop v2", indexed by `ReleaseId`.
    pub releases: Vec<String>,
}

/// A call site: a caller and the service that it calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Site {
    /// The source of the calls.
    pub caller: Caller,
    /// The service that is called.
    pub callee: ServiceId,
}

/// The source of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Caller {
    /// The clients of a workload.
    Workload(WorkloadId),
    /// An endpoint of a service.
    Service(ServiceId),
    /// The kubelet, which probes the service's pods.
    Probes,
    /// A component that makes calls of its own, such as a queue that delivers messages.
    Component(ComponentId),
}

/// A replica set: the identical pods of one group of a service, or of one released version.
#[derive(Clone, Debug)]
pub struct Pods<'a> {
    /// The service that the pods belong to.
    pub service: ServiceId,
    /// The version that the pods run.
    pub version: &'a str,
    /// The display name: "shop", `shop[1]` if the service has several groups, or "shop v2" for a released version.
    pub name: String,
}

impl<'a> Layout<'a> {
    /// Computes the layout of a scenario. In an invalid scenario, some names may have no ID.
    pub fn of(scenario: &Scenario) -> Layout<'_> {
        let groups = scenario.services.iter().enumerate().flat_map(|(index, (name, service))| {
            let groups = service.groups.len();
            (0..groups.max(1)).map(move |group| Pods {
                service: ServiceId(index as u16),
                version: service.first_version(),
                name: if groups > 1 { format!("{name}[{group}]") } else { name.clone() },
            })
        });
        let released = scenario.new_versions().flat_map(|Release { service, version, .. }| {
            let index = scenario.services.get_index_of(service);
            let name = format!("{service} {}", version.name);
            // A repeated version needs two replica sets. Each deployment replaces one with the other.
            let sets = if scenario.is_repeated(&name) { 2 } else { 1 };
            let pods = index.map(|index| Pods { service: ServiceId(index as u16), version: &version.name, name });
            std::iter::repeat_n(pods, sets).flatten()
        });
        Layout {
            scenario,
            sites: sites(scenario),
            pods: groups.chain(released).collect(),
            faults: scenario.fault_titles(),
            releases: scenario.release_names(),
        }
    }

    /// The ID of the service called `name`.
    ///
    /// # Panics
    ///
    /// If there is no such service, which validation rules out. The other look-ups of an ID by name panic in the same
    /// way.
    #[inline]
    pub fn service(&self, name: &str) -> ServiceId {
        ServiceId(self.scenario.services.get_index_of(name).expect("validated services exist") as u16)
    }

    /// The ID of the workload called `name`.
    #[inline]
    pub fn workload(&self, name: &str) -> WorkloadId {
        WorkloadId(self.scenario.workloads.get_index_of(name).expect("validated workloads exist") as u16)
    }

    /// The ID of the region called `name`.
    pub fn region(&self, name: &str) -> RegionId {
        RegionId(self.scenario.regions.get_index_of(name).expect("validated regions exist") as u16)
    }

    /// The ID of the node pool called `name`.
    pub fn pool(&self, name: &str) -> PoolId {
        PoolId(self.scenario.nodes.get_index_of(name).expect("validated pools exist") as u16)
    }

    /// The ID of the component called `name`.
    #[inline]
    pub fn component(&self, name: &str) -> ComponentId {
        ComponentId(self.scenario.components.get_index_of(name).expect("validated components exist") as u16)
    }

    /// The ID of the endpoint `to`, which is written as "service/endpoint".
    pub fn endpoint(&self, to: &str) -> EndpointId {
        let (service, endpoint) = self.scenario.resolve(to).expect("validated endpoints exist");
        EndpointId((self.endpoints_before(service) + endpoint) as u16)
    }

    /// The name of a caller.
    pub fn caller(&self, caller: Caller) -> &'a str {
        let Scenario { workloads, services, components, .. } = self.scenario;
        let name = match caller {
            Caller::Workload(id) => workloads.keys().nth(usize::from(id.0)),
            Caller::Service(id) => services.keys().nth(usize::from(id.0)),
            Caller::Component(id) => components.keys().nth(usize::from(id.0)),
            Caller::Probes => return "probes",
        };
        name.expect("a part of the scenario")
    }

    /// The name of an endpoint, as "service/endpoint".
    pub fn endpoint_name(&self, service: ServiceId, endpoint: EndpointId) -> String {
        let index = usize::from(service.0);
        let (name, settings) = self.scenario.services.get_index(index).expect("a service of the scenario");
        let own = usize::from(endpoint.0) - self.endpoints_before(index);
        format!("{name}/{}", settings.endpoints.get_index(own).expect("an endpoint of the service").0)
    }

    /// The names of all endpoints, indexed by `EndpointId`.
    pub fn endpoint_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (name, service) in &self.scenario.services {
            names.extend(service.endpoints.keys().map(|endpoint| format!("{name}/{endpoint}")));
        }
        names
    }

    /// The number of endpoints in all earlier services. Endpoint IDs are consecutive across services.
    fn endpoints_before(&self, service: usize) -> usize {
        self.scenario.services.values().take(service).map(|settings| settings.endpoints.len()).sum()
    }

    /// The zones of a region.
    pub fn zones(&self, region: RegionId) -> Vec<(RegionId, ZoneId)> {
        let index = usize::from(region.0);
        let before: u16 = self.scenario.regions.values().take(index).map(|region| region.zones).sum();
        let zones = before..before + self.scenario.regions[index].zones;
        zones.map(|zone| (region, ZoneId(zone))).collect()
    }

    /// The name of a consensus group's owner (the control plane or a component), and the group's Raft settings.
    pub fn consensus_settings(&self, id: ConsensusGroupId) -> (&str, &RaftGroup) {
        let members = "only members have a leader";
        match id {
            ConsensusGroupId::ControlPlane | ConsensusGroupId::RegionalControlPlane(_) => {
                ("control plane", self.scenario.raft_group().expect(members))
            }
            ConsensusGroupId::Component(id) => {
                let component = self.scenario.components.get_index(usize::from(id.0));
                let (name, component) = component.expect("a component of the scenario");
                (name, component.group().expect(members))
            }
        }
    }

    /// The display name of a consensus group member, such as "member 2" or "config member 2".
    pub fn member(&self, group: ConsensusGroupId, id: MemberId) -> String {
        match group {
            ConsensusGroupId::ControlPlane => format!("member {id}"),
            ConsensusGroupId::RegionalControlPlane(region) => format!("{} member {id}", self.region_name(region)),
            ConsensusGroupId::Component(_) => format!("{} member {id}", self.consensus_settings(group).0),
        }
    }

    /// The Raft groups of the control planes: none, one, or one per region.
    pub fn control_planes(&self) -> Vec<ConsensusGroupId> {
        let regions = (0..self.scenario.regions.len() as u16).map(RegionId);
        match self.scenario.raft_group() {
            None => Vec::new(),
            Some(_) if self.scenario.cluster().per_region => {
                regions.map(ConsensusGroupId::RegionalControlPlane).collect()
            }
            Some(_) => vec![ConsensusGroupId::ControlPlane],
        }
    }

    /// Returns a consensus group's display name, such as "control plane of europe", and its Raft settings. A regional
    /// control plane's settings list only its own region.
    pub fn consensus_group(&self, id: ConsensusGroupId) -> (String, RaftGroup) {
        let (name, group) = self.consensus_settings(id);
        let ConsensusGroupId::RegionalControlPlane(region) = id else { return (name.to_owned(), group.clone()) };
        let region = self.region_name(region);
        (format!("{name} of {region}"), RaftGroup { regions: vec![region.to_owned()], ..group.clone() })
    }

    fn region_name(&self, region: RegionId) -> &str {
        self.scenario.regions.get_index(usize::from(region.0)).expect("a region of the scenario").0
    }

    /// The display name of a zone, such as "europe, zone 1".
    pub fn place(&self, (region, zone): (RegionId, ZoneId)) -> String {
        let (name, _) = self.scenario.regions.get_index(usize::from(region.0)).expect("a region of the scenario");
        format!("{name}, zone {}", zone.0 - self.zones(region)[0].1.0)
    }

    /// The region and zone of each member of a Raft group. Members are assigned round robin to regions, and then to the
    /// zones within each region. All entries are `None` if the scenario has no regions.
    pub fn member_locations(&self, group: &RaftGroup) -> Vec<Option<(RegionId, ZoneId)>> {
        let regions = match group.regions.as_slice() {
            [] => self.scenario.regions.keys().take(1).map(|name| self.region(name)).collect(),
            named => self.regions(named),
        };
        let location = |member: usize| {
            let zones = self.zones(*regions.get(member.checked_rem(regions.len())?)?);
            zones.get(member / regions.len() % zones.len()).copied()
        };
        (0..group.members as usize).map(location).collect()
    }

    /// The IDs of the `named` regions. If none is named, all regions sorted by name, so that file order has no effect.
    pub fn regions(&self, named: &[String]) -> Vec<RegionId> {
        let mut names: Vec<&String> = named.iter().collect();
        if names.is_empty() {
            names.extend(self.scenario.regions.keys());
            names.sort();
        }
        names.into_iter().map(|name| self.region(name)).collect()
    }

    /// The replica sets of a service: its initial groups, followed by its released versions.
    pub fn pods_of(&self, service: ServiceId) -> impl Iterator<Item = ReplicaSetId> {
        // The initial replica sets come first and are sorted by service, so search them with a binary search. Scan the
        // remaining sets linearly. There are at most two of those per release.
        let sorted = &self.pods[..self.pods.len().saturating_sub(2 * self.scenario.releases.len())];
        let groups = sorted.partition_point(|pods| pods.service.0 < service.0)
            ..sorted.partition_point(|pods| pods.service.0 <= service.0);
        let own = groups.chain(sorted.len()..self.pods.len()).filter(move |index| self.pods[*index].service == service);
        own.map(|index| ReplicaSetId(index as u16))
    }

    /// The replica set that a release deploys or rolls back to.
    pub fn pods_after(&self, release: &Release) -> ReplicaSetId {
        let service = self.service(&release.service);
        let mut pods = self.pods_of(service);
        pods.find(|id| self.pods[usize::from(id.0)].version == release.version.name).expect("each version has pods")
    }

    /// The release with this name.
    pub fn release(&self, name: &str) -> Option<&Release> {
        self.releases.iter().position(|known| known == name).map(|index| &self.scenario.releases[index])
    }

    /// The context for building faults and schedules.
    pub fn chaos_context(&self, inputs: &Inputs) -> BuildContext {
        let mut listened = Vec::new();
        for trigger in self.scenario.triggers() {
            if trigger.needs_listener() && !listened.contains(trigger) {
                listened.push(trigger.clone());
            }
        }

        BuildContext {
            recordings: inputs.recordings.clone(),
            services: self.scenario.services.keys().cloned().collect(),
            workloads: self.scenario.workloads.keys().cloned().collect(),
            faults: self.faults.clone(),
            checks: self.scenario.steady_state.keys().cloned().collect(),
            releases: self.releases.clone(),
            components: self.scenario.components.keys().cloned().collect(),
            alerts: inputs.alerts(),
            listened,
            changes: Default::default(),
        }
    }

    /// The `index` of a fault or action, followed by those of the others that its script controls.
    pub fn faults_of_script(&self, index: usize) -> Vec<usize> {
        let schedules = self
            .scenario
            .faults
            .iter()
            .map(|fault| &fault.when)
            .chain(self.scenario.actions.iter().map(|action| &action.when));
        let others = schedules
            .enumerate()
            .filter(|(_, when)| matches!(when, Schedule::By(owner) if owner.0 == self.faults[index]));
        [index].into_iter().chain(others.map(|(other, _)| other)).collect()
    }

    /// The replica sets that match the labels and the version of `target`.
    pub fn labelled(&self, target: &Target) -> Vec<ReplicaSetId> {
        let fits = |pods: &Pods<'_>| {
            let (name, service) =
                self.scenario.services.get_index(usize::from(pods.service.0)).expect("a service of the scenario");
            let has = |(key, value): (&String, &String)| match key.as_str() {
                "app" => value == name,
                _ => service.pod.labels.get(key) == Some(value),
            };
            target.labels.iter().all(has) && target.version.as_ref().is_none_or(|wanted| wanted == pods.version)
        };
        let fitting = self.pods.iter().enumerate().filter(|(_, pods)| fits(pods));
        fitting.map(|(index, _)| ReplicaSetId(index as u16)).collect()
    }
}

/// All call sites whose target endpoint exists.
fn sites(scenario: &Scenario) -> Vec<Site> {
    let mut sites = Vec::new();
    each_call(scenario, &mut |caller, to, _| {
        let callee = scenario.resolve(to).map(|(service, _)| ServiceId(service as u16));
        sites.extend(callee.map(|callee| Site { caller, callee }));
    });
    sites
}

/// Visits every call in the scenario, in `SiteId` order: those of endpoints, workloads, probes and components. `visit`
/// receives the caller, the target endpoint and the call's policies.
pub fn each_call(scenario: &Scenario, visit: &mut dyn FnMut(Caller, &str, &[CallPolicy])) {
    for (index, service) in scenario.services.values().enumerate() {
        let caller = Caller::Service(ServiceId(index as u16));
        for steps in service.endpoints.values() {
            walk("", steps, &mut |_, step| {
                let calls = step.calls().iter();
                calls.for_each(|call| visit(caller, &call.to, &scenario.expand_bundles(&call.policies)));
            });
        }
    }
    for (index, workload) in scenario.workloads.values().enumerate() {
        let caller = Caller::Workload(WorkloadId(index as u16));
        let policies = scenario.expand_bundles(&workload.policies);
        workload.targets().into_iter().for_each(|(_, to)| visit(caller, to, &policies));
    }
    for (name, service) in &scenario.services {
        service.probed().for_each(|endpoint| visit(Caller::Probes, &format!("{name}/{endpoint}"), &[]));
    }
    for (index, component) in scenario.components.values().enumerate() {
        let caller = Caller::Component(ComponentId(index as u16));
        component.calls().into_iter().for_each(|(_, to)| visit(caller, to, &[]));
    }
}
