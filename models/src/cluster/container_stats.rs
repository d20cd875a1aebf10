//! The container templates of each service, and the statistics of their containers over time.

use std::collections::BTreeMap;
use std::sync::Arc;

use gameday_algorithms::ids::{FaultId, ReplicaSetId, ServiceId};
use gameday_algorithms::pod::container::ContainerTemplate;
use gameday_algorithms::self_healing::Cause;
use sim_core::{Bytes, Cores, Time};

use super::containers::MAIN;
use crate::cpu::CpuUsage;

/// The statistics of one container of a service's pods, over one sampling interval.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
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

/// One container of one pod, as kube-state-metrics and cAdvisor report it.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct ContainerStatus<'a> {
    /// The pod's replica set.
    pub replica_set: ReplicaSetId,
    /// The pod's number in its replica set.
    pub serial: u32,
    /// The container's name. `None` for the main container.
    pub name: Option<&'a str>,
    /// Whether the container is an init container or a native sidecar.
    pub is_init: bool,
    /// The container's restart count.
    pub restarts: u32,
    /// The container's cumulative CPU statistics. `None` for the main container, and for one that is not running.
    pub cpu: Option<CpuUsage>,
}

/// The containers of a service's pods: the main container's name and resource requests, and the templates of the
/// others.
#[derive(Clone, Debug)]
pub(super) struct PodLayout {
    pub(super) name: String,
    pub(super) cpu: Option<Cores>,
    pub(super) memory: Option<Bytes>,
    pub(super) others: Vec<Arc<ContainerTemplate>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ContainerLog {
    layouts: BTreeMap<ServiceId, PodLayout>,
    /// The name of the container that each fault targets, for faults that name one.
    targets: BTreeMap<FaultId, String>,
    open: BTreeMap<(ServiceId, u8), ContainerStats>,
    closed: Vec<(Time, ServiceId, u8, ContainerStats)>,
}

impl ContainerLog {
    pub(super) fn set_layout(&mut self, service: ServiceId, layout: PodLayout) {
        self.layouts.insert(service, layout);
    }

    pub(super) fn layout(&self, service: ServiceId) -> Option<&PodLayout> {
        self.layouts.get(&service)
    }

    /// The containers of a service's pods, apart from the main one.
    pub(super) fn others(&self, service: ServiceId) -> &[Arc<ContainerTemplate>] {
        self.layout(service).map_or(&[], |layout| &layout.others)
    }

    pub(super) fn set_target(&mut self, fault: FaultId, container: &str) {
        self.targets.insert(fault, container.to_owned());
    }

    /// The index of the container that a fault targets in a service's pods. `None` if they have no container of that
    /// name.
    pub(super) fn target(&self, fault: FaultId, service: ServiceId) -> Option<u8> {
        let Some(wanted) = self.targets.get(&fault) else { return Some(MAIN) };
        let layout = self.layout(service)?;
        let mut names = std::iter::once(&layout.name).chain(layout.others.iter().map(|other| &other.name));
        names.position(|name| name == wanted).map(|index| index as u8)
    }

    /// Applies `change` to a container's statistics for the current sampling interval. Does nothing for
    /// single-container pods.
    pub(super) fn count(&mut self, service: ServiceId, container: u8, change: impl FnOnce(&mut ContainerStats)) {
        if !self.others(service).is_empty() {
            change(self.open.entry((service, container)).or_default());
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
