//! Node-pressure eviction: a node that runs low on memory evicts pods one at a time.
//!
//! Follows the kubelet (pkg/kubelet/eviction). Below 100 MiB of free memory, it evicts without a grace period. Pods
//! that use more than they request go first, ordered by lowest priority and then by the largest excess. The node
//! accepts no new pods for five minutes.
//!
//! Not modelled: soft eviction thresholds and disk pressure.

use std::sync::Arc;

use gameday_algorithms::ids::PodId;
use gameday_algorithms::place::NodeId;
use gameday_algorithms::pod::container::{ContainerTemplate, ContainerUsage};
use gameday_algorithms::schedule::{Effect, Taint};
use gameday_algorithms::self_healing::Cause;
use sim_core::sim::Cx;
use sim_core::{Bytes, SimDuration, Time};

use super::containers::{Container, MAIN};
use crate::world::{Event, World};

/// How often a kubelet checks for memory pressure (`evictionMonitoringPeriod`).
pub const EVICTION_MONITORING_PERIOD: SimDuration = SimDuration::from_secs(10);
/// How long a node must have enough memory before its pressure condition clears (`evictionPressureTransitionPeriod`).
pub const EVICTION_PRESSURE_TRANSITION_PERIOD: SimDuration = SimDuration::from_secs(300);
/// With less free memory than this, a kubelet evicts pods (`memory.available<100Mi`).
const EVICTION_MEMORY_AVAILABLE: Bytes = Bytes::new(100 << 20);
/// The taint of a node under memory pressure.
const PRESSURE_TAINT: &str = "node.kubernetes.io/memory-pressure";

impl World {
    /// Starts the eviction checks of the kubelets, if the memory use of any container is known.
    pub(crate) fn start_kubelets(&mut self, cx: &mut Cx<'_, World>) {
        let uses_memory = |other: &Arc<ContainerTemplate>| other.usage != ContainerUsage::default();
        let is_known = self.cluster.replica_sets.entries().any(|(id, set)| {
            self.servers[set.service].settings.memory.is_some()
                || self.cluster.containers.others((set.service, id)).iter().any(uses_memory)
        });
        if self.cluster.scheduler.is_some() && is_known {
            cx.after(EVICTION_MONITORING_PERIOD, Event::CheckMemory);
        }
    }

    /// Runs every kubelet's check for memory pressure.
    pub(crate) fn check_memory(&mut self, cx: &mut Cx<'_, World>) {
        for id in self.cluster.nodes.ids() {
            let node = &self.cluster.nodes[id];
            if node.removed || !node.alive {
                continue;
            }
            let used = node.pods.iter().map(|&pod| self.memory_used(pod, cx.now).count()).fold(0, u64::saturating_add);
            let has_pressure = used.saturating_add(EVICTION_MEMORY_AVAILABLE.count()) > node.allocatable.memory.count();
            if has_pressure {
                self.evict_for_pressure(cx, id);
            } else if node.pressure_at.is_some_and(|last| cx.now.since(last) >= EVICTION_PRESSURE_TRANSITION_PERIOD) {
                self.cluster.node(id).pressure_at = None;
                self.mark_pressure(cx, id, false);
            }
        }
        cx.after(EVICTION_MONITORING_PERIOD, Event::CheckMemory);
    }

    /// Evicts one pod from a node under memory pressure.
    fn evict_for_pressure(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        if self.cluster.node(id).pressure_at.replace(cx.now).is_none() {
            self.mark_pressure(cx, id, true);
        }
        let rank = |&pod: &PodId| {
            let record = &self.cluster.pods[pod];
            let template = &self.cluster.replica_sets[record.replica_set].template;
            let requested = template.requests.unwrap_or_default().memory.count();
            let above = i128::from(self.memory_used(pod, cx.now).count()) - i128::from(requested);
            (above <= 0, template.priority, std::cmp::Reverse(above), record.serial)
        };
        let runs = |pod: &PodId| {
            self.cluster.pods[*pod].containers.iter().any(|container| container.state() == Container::Running)
        };
        let pods = self.cluster.nodes[id].pods.iter().copied();
        if let Some(pod) = pods.filter(runs).min_by_key(rank) {
            self.evict_at_once(cx, pod, Cause::NodePressure);
        }
    }

    fn mark_pressure(&mut self, cx: &mut Cx<'_, World>, id: NodeId, has_pressure: bool) {
        self.set_taint(cx, id, None, has_pressure.then(|| Taint::new(PRESSURE_TAINT, Effect::NoSchedule)));
    }

    /// The memory that the containers of a pod use, as far as that is known.
    pub(crate) fn memory_used(&self, pod: PodId, now: Time) -> Bytes {
        let containers = &self.cluster.pods[pod].containers;
        let running = containers.ids().filter(|container| containers[*container].state() == Container::Running);
        let is_known = |container: &u8| *container != MAIN || self.knows_memory(pod);
        let used = running.filter(is_known).map(|container| self.container_memory(pod, container, now).count());
        Bytes::new(used.fold(0, u64::saturating_add))
    }

    fn knows_memory(&self, pod: PodId) -> bool {
        self.servers[self.cluster.replica_sets[self.cluster.pods[pod].replica_set].service].settings.memory.is_some()
    }

    /// The memory that a running container uses.
    pub(super) fn container_memory(&self, pod: PodId, container: u8, now: Time) -> Bytes {
        let record = &self.cluster.pods[pod];
        let replica = &self.servers[record.replica.expect("a pod that runs has a replica")];
        let own = &record.containers[container];
        if let Some(sidecar) = &own.sidecar {
            return sidecar.memory(now.since(own.started()), replica.held());
        }
        let memory = self.servers[replica.service].settings.memory;
        let used = memory.map_or(0, |memory| memory.used(replica.held().into()).count() + replica.memory_taken());
        Bytes::new(used + self.leaked(pod, now).count())
    }
}
