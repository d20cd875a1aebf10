//! The container templates of each service, and the statistics of their containers over time.

use std::collections::BTreeMap;
use std::sync::Arc;

use gameday_algorithms::ids::{FaultId, ReplicaSetId, ServiceId};
use gameday_algorithms::pod::container::{ContainerKind, ContainerTemplate};
use gameday_algorithms::self_healing::Cause;
use sim_core::{Bytes, Cores, Time};

use super::containers::MAIN;
use crate::cpu::CpuUsage;

/// The statistics of one container of a service's pods, over one sampling interval.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ContainerStats {
    /// The number of container restarts.
    pub restarts: u64,
    /// The cause of the latest of those restarts.
    pub cause: Option<Cause>,
    /// Requests that this proxy sidecar refused during its start-up, while the main container was already listening.
    pub refused_starting: u64,
    /// Requests that this proxy refused or reset in a terminating pod, although the main container was still serving.
    pub failed_stopping: u64,
    /// The number of the main container's outgoing calls that failed because this sidecar was not listening.
    pub refused_egress: u64,
    /// The number of times that the main container failed to start because this proxy was not listening yet.
    pub failed_startups: u64,
    /// The number of pods in which this container was blocking the main container's start or the pod's readiness, at
    /// the end of the interval.
    pub blocking: u64,
    /// The number of requests that were in this proxy at the end of the interval.
    pub held: u64,
    /// CPU statistics. Those of the main container are in [`World::cpu_history`](crate::world::World::cpu_history).
    pub cpu: CpuUsage,
}

impl ContainerStats {
    /// Merges in the statistics of a later interval. Counters are summed, and gauges take the larger value.
    #[must_use]
    pub fn plus(self, later: ContainerStats) -> ContainerStats {
        ContainerStats {
            restarts: self.restarts + later.restarts,
            cause: later.cause.or(self.cause),
            refused_starting: self.refused_starting + later.refused_starting,
            failed_stopping: self.failed_stopping + later.failed_stopping,
            refused_egress: self.refused_egress + later.refused_egress,
            failed_startups: self.failed_startups + later.failed_startups,
            blocking: self.blocking.max(later.blocking),
            held: self.held.max(later.held),
            cpu: self.cpu.plus(later.cpu),
        }
    }
}

/// A service and one of its replica sets, which together identify a pod template.
pub(super) type Template = (ServiceId, ReplicaSetId);

/// The containers of a service's pods: the main container's name and resource requests, and the templates of the
/// others.
#[derive(Clone, Debug)]
pub(super) struct PodLayout {
    pub(super) name: String,
    pub(super) cpu: Option<Cores>,
    pub(super) memory: Option<Bytes>,
    pub(super) others: Vec<Arc<ContainerTemplate>>,
}

impl PodLayout {
    /// The name and the CPU and memory requests of each container that keeps running, with its index.
    pub(super) fn running(&self) -> impl Iterator<Item = (u8, &str, Option<Cores>, Option<Bytes>)> {
        let others = self.others.iter().zip(1..).filter(|(other, _)| other.kind != ContainerKind::Init);
        let others = others.map(|(other, index)| (index, other.name.as_str(), other.cpu, other.memory));
        std::iter::once((MAIN, self.name.as_str(), self.cpu, self.memory)).chain(others)
    }

    fn position(&self, wanted: &str) -> Option<u8> {
        let mut names = std::iter::once(&self.name).chain(self.others.iter().map(|other| &other.name));
        names.position(|name| name == wanted).map(|index| index as u8)
    }
}

/// The containers of a version, and the CPU limit of its main one.
#[derive(Clone, Debug)]
struct VersionLayout {
    layout: PodLayout,
    cpu_limit: Option<Cores>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ContainerLog {
    layouts: BTreeMap<ServiceId, PodLayout>,
    /// The versions that have their own pod template.
    versions: BTreeMap<ReplicaSetId, VersionLayout>,
    /// The name of the container that each fault targets, for faults that name one.
    targets: BTreeMap<FaultId, String>,
    open: BTreeMap<(ServiceId, u8), ContainerStats>,
    closed: Vec<(Time, ServiceId, u8, ContainerStats)>,
}

impl ContainerLog {
    pub(super) fn set_layout(&mut self, service: ServiceId, layout: PodLayout) {
        self.layouts.insert(service, layout);
    }

    pub(super) fn set_version(&mut self, set: ReplicaSetId, layout: PodLayout, cpu_limit: Option<Cores>) {
        self.versions.insert(set, VersionLayout { layout, cpu_limit });
    }

    /// The containers of the pods of a replica set of a service.
    pub(super) fn layout(&self, (service, set): Template) -> Option<&PodLayout> {
        self.versions.get(&set).map(|own| &own.layout).or_else(|| self.layouts.get(&service))
    }

    /// The same, apart from the main one.
    pub(super) fn others(&self, template: Template) -> &[Arc<ContainerTemplate>] {
        self.layout(template).map_or(&[], |layout| &layout.others)
    }

    /// The CPU limit of the main container in a replica set, given that of its service.
    pub(super) fn cpu_limit(&self, set: ReplicaSetId, of_service: Option<Cores>) -> Option<Cores> {
        self.versions.get(&set).map_or(of_service, |own| own.cpu_limit)
    }

    /// The indices that the containers of the service's own template have in a replica set, up to the first it lacks.
    pub(super) fn in_service_order(&self, template: Template) -> impl Iterator<Item = u8> {
        let others = self.layouts.get(&template.0).into_iter().flat_map(|layout| &layout.others);
        std::iter::once(MAIN).chain(others.map_while(move |other| self.layout(template)?.position(&other.name)))
    }

    pub(super) fn set_target(&mut self, fault: FaultId, container: &str) {
        self.targets.insert(fault, container.to_owned());
    }

    /// The index of the container that a fault targets in a service's pods. `None` if they have no container of that
    /// name.
    pub(super) fn target(&self, fault: FaultId, template: Template) -> Option<u8> {
        self.targets.get(&fault).map_or(Some(MAIN), |wanted| self.layout(template)?.position(wanted))
    }

    /// Applies `change` to a container's statistics for the current sampling interval. Does nothing for
    /// single-container pods, or for a container that only a later version has.
    pub(super) fn count(&mut self, (service, set): Template, container: u8, change: impl FnOnce(&mut ContainerStats)) {
        let Some(layout) = self.layouts.get(&service).filter(|layout| !layout.others.is_empty()) else { return };
        let index = match self.versions.get(&set).filter(|_| container != MAIN) {
            Some(own) => layout.position(&own.layout.others[usize::from(container) - 1].name),
            None => Some(container),
        };
        if let Some(index) = index {
            change(self.open.entry((service, index)).or_default());
        }
    }

    /// Ends the current interval at `now`.
    pub(super) fn close(&mut self, now: Time) {
        if !self.open.is_empty() {
            let open = std::mem::take(&mut self.open);
            self.closed.extend(Self::entries(&open, now));
        }
    }

    /// Returns the container statistics of every sampling interval, treating the current interval as ending at `now`.
    pub(super) fn history(&self, now: Time) -> impl Iterator<Item = (Time, ServiceId, u8, ContainerStats)> {
        self.closed.iter().copied().chain(Self::entries(&self.open, now))
    }

    fn entries(
        open: &BTreeMap<(ServiceId, u8), ContainerStats>,
        now: Time,
    ) -> impl Iterator<Item = (Time, ServiceId, u8, ContainerStats)> {
        let changed = open.iter().filter(|(_, stats)| **stats != ContainerStats::default());
        changed.map(move |(&(service, container), &stats)| (now, service, container, stats))
    }
}
