//! Maps the names in a scenario to the numeric IDs of the simulation.

use gameday_algorithms::released::{Released, to_released};
use gameday_spec::layout as internal;
pub use gameday_spec::layout::{Caller, Pods, Site};
use models::chaos::BuildContext;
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
use crate::schema::{RaftGroup, Release, Scenario, Target};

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

/// Declares methods that call their namesakes on the internal layout.
macro_rules! delegate {
    ($($(#[$attribute:meta])* pub fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $result:ty;)+) => {
        $($(#[$attribute])* pub fn $name(&self $(, $argument: $type)*) -> $result {
            self.with_internal(|layout| layout.$name($($argument),*))
        })+
    };
}

impl<'a> Layout<'a> {
    /// Computes the layout of a scenario. In an invalid scenario, some names may have no ID.
    pub fn of(scenario: &Scenario) -> Layout<'_> {
        let converted = scenario.to_internal();
        let internal::Layout { sites, pods, faults, releases, .. } = internal::Layout::of(&converted);

        let mut borrowed = Vec::new();
        for Pods { service, version, name } in pods {
            let first = scenario.services[usize::from(service.0)].first_version();
            let mut versions = scenario.releases.iter().map(|release| release.version.name.as_str());
            borrowed.push(Pods { service, version: versions.find(|name| *name == version).unwrap_or(first), name });
        }
        Layout { scenario, sites, pods: borrowed, faults, releases }
    }

    /// Calls `read` with the internal form of this layout.
    #[doc(hidden)]
    pub fn with_internal<T>(&self, read: impl FnOnce(&internal::Layout<'_>) -> T) -> T {
        let Layout { scenario, sites, pods, faults, releases } = self.clone();
        read(&internal::Layout { scenario: &scenario.to_internal(), sites, pods, faults, releases })
    }

    delegate! {
        /// The ID of the service called `name`.
        pub fn service(&self, name: &str) -> ServiceId;
        /// The ID of the workload called `name`.
        pub fn workload(&self, name: &str) -> WorkloadId;
        /// The ID of the region called `name`.
        pub fn region(&self, name: &str) -> RegionId;
        /// The ID of the node pool called `name`.
        pub fn pool(&self, name: &str) -> PoolId;
        /// The ID of the component called `name`.
        pub fn component(&self, name: &str) -> ComponentId;
        /// The ID of the endpoint `to`, which is written as "service/endpoint".
        pub fn endpoint(&self, to: &str) -> EndpointId;
        /// The name of an endpoint, as "service/endpoint".
        pub fn endpoint_name(&self, service: ServiceId, endpoint: EndpointId) -> String;
        /// The zones of a region.
        pub fn zones(&self, region: RegionId) -> Vec<(RegionId, ZoneId)>;
        /// The display name of a consensus group member, such as "member 2" or "config member 2".
        pub fn member(&self, group: ConsensusGroupId, id: MemberId) -> String;
        /// The Raft groups of the control planes: none, one, or one per region.
        pub fn control_planes(&self) -> Vec<ConsensusGroupId>;
        /// Returns a consensus group's display name, such as "control plane of europe", and its Raft settings. A regional
        /// control plane's settings list only its own region.
        pub fn consensus_group(&self, id: ConsensusGroupId) -> (String, RaftGroup);
        /// The display name of a zone, such as "europe, zone 1".
        pub fn place(&self, place: (RegionId, ZoneId)) -> String;
        /// The region and zone of each member of a Raft group. Members are assigned round robin to regions, and then to the
        /// zones within each region. All entries are `None` if the scenario has no regions.
        pub fn member_locations(&self, group: &RaftGroup) -> Vec<Option<(RegionId, ZoneId)>>;
        /// The IDs of the `named` regions. If none is named, all regions sorted by name, so that file order has no effect.
        pub fn regions(&self, named: &[String]) -> Vec<RegionId>;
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

    /// The release with this name.
    pub fn release(&self, name: &str) -> Option<&Release> {
        self.releases.iter().position(|known| known == name).map(|index| &self.scenario.releases[index])
    }

    /// The replica sets of a service: its initial groups, followed by its released versions.
    pub fn pods_of(&self, service: ServiceId) -> impl Iterator<Item = ReplicaSetId> {
        self.with_internal(|layout| Vec::from_iter(layout.pods_of(service))).into_iter()
    }

    /// The replica set that a release deploys or rolls back to.
    pub fn pods_after(&self, release: &Release) -> ReplicaSetId {
        self.with_internal(|layout| layout.pods_after(&release.to_internal()))
    }

    /// The context for building faults and schedules.
    pub fn chaos_context(&self, inputs: &Inputs) -> BuildContext {
        self.with_internal(|layout| layout.chaos_context(&inputs.to_internal()))
    }

    /// The replica sets that match the labels and the version of `target`.
    pub fn labelled(&self, target: &Target) -> Vec<ReplicaSetId> {
        self.with_internal(|layout| layout.labelled(&target.to_internal()))
    }
}

/// The names of earlier releases.
#[doc(hidden)]
impl Layout<'_> {
    pub fn council(&self, id: ConsensusGroupId) -> (&str, &RaftGroup) {
        self.consensus_settings(id)
    }

    pub fn seats(&self, group: &RaftGroup) -> Vec<Option<(RegionId, ZoneId)>> {
        self.member_locations(group)
    }

    pub fn chaos_surroundings(&self, inputs: &Inputs) -> BuildContext {
        self.chaos_context(inputs)
    }
}

/// Visits every call in the scenario, in `SiteId` order: those of endpoints, workloads, probes and components. `visit`
/// receives the caller, the target endpoint and the call's policies.
pub fn each_call(scenario: &Scenario, visit: &mut dyn FnMut(Caller, &str, &[CallPolicy])) {
    internal::each_call(&scenario.to_internal(), &mut |caller, to, policies| {
        visit(caller, to, &Vec::from_iter(policies.iter().map(to_released)));
    });
}
