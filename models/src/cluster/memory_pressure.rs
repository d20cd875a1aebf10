//! Node-pressure eviction: a node that runs low on memory evicts pods one at a time.
//!
//! Follows the kubelet (pkg/kubelet/eviction). Below 100 MiB of free memory, it evicts without a grace period. Pods
//! that use more than they request go first, ordered by lowest priority and then by the largest excess. The node
//! accepts no new pods for five minutes.
//!
//! If the running containers fill the node between two checks, the kernel acts first and kills one of them. That is
//! noticed at the next check, up to 10 s late.
//!
//! Not modelled: a node that stalls before the kernel acts, soft eviction thresholds and disk pressure.

use std::sync::Arc;

use gameday_algorithms::ids::PodId;
use gameday_algorithms::place::NodeId;
use gameday_algorithms::pod::container::{ContainerTemplate, ContainerUsage};
use gameday_algorithms::schedule::{Effect, Taint};
use gameday_algorithms::self_healing::Cause;
use sim_core::sim::Cx;
use sim_core::{Bytes, SimDuration, Time};

use super::containers::{Container, MAIN};
use crate::requests::attribution::Mechanism;
use crate::world::{Event, World};

/// How often a kubelet checks for memory pressure (`evictionMonitoringPeriod`).
pub const EVICTION_MONITORING_PERIOD: SimDuration = SimDuration::from_secs(10);
/// How long a node must have enough memory before its pressure condition clears (`evictionPressureTransitionPeriod`).
pub const EVICTION_PRESSURE_TRANSITION_PERIOD: SimDuration = SimDuration::from_secs(300);
/// With less free memory than this, a kubelet evicts pods (`memory.available<100Mi`).
const EVICTION_MEMORY_AVAILABLE: Bytes = Bytes::new(100 << 20);
/// The taint of a node under memory pressure.
const PRESSURE_TAINT: &str = "node.kubernetes.io/memory-pressure";

/// The priority of `system-cluster-critical`. A kubelet evicts no pod that has at least this priority.
const CRITICAL_PRIORITY: i32 = 2_000_000_000;
/// The priority of `system-node-critical`, whose containers the kernel kills last.
const NODE_CRITICAL_PRIORITY: i32 = 2_000_001_000;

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
            let mut used = self.node_memory_used(id, cx.now);
            if used > node.allocatable.memory.count() {
                self.requests.note_mechanism(cx.now, Mechanism::FullNode);
                if self.was_filled_between_checks(id, cx.now) {
                    self.kill_for_node_memory(cx, id);
                    used = self.node_memory_used(id, cx.now);
                }
            }
            let node = &self.cluster.nodes[id];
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

    fn node_memory_used(&self, id: NodeId, now: Time) -> u64 {
        let pods = self.cluster.nodes[id].pods.iter();
        pods.map(|&pod| self.memory_used(pod, now).count()).fold(0, u64::saturating_add)
    }

    /// Whether a full node had room at the last check, and the containers that ran then have used it up since. A
    /// container that has just started does not count, because the model gives it all its memory at once.
    fn was_filled_between_checks(&self, id: NodeId, now: Time) -> bool {
        let node = &self.cluster.nodes[id];
        let is_recent = |time: Time| now.since(time) <= EVICTION_MONITORING_PERIOD;
        let mut containers = node.pods.iter().flat_map(|pod| self.cluster.pods[*pod].containers.iter());
        !node.pressure_at.is_some_and(is_recent) && !containers.any(|own| own.runs() && is_recent(own.started()))
    }

    /// Kills containers as the kernel's OOM killer does, until the others fit their node.
    fn kill_for_node_memory(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let service = |world: &World, pod: PodId| world.cluster[world.cluster[pod].replica_set].service;
        let mut filled_by = None;
        while self.node_memory_used(id, cx.now) > self.cluster.nodes[id].allocatable.memory.count() {
            let all = self.cluster.nodes[id].pods.iter().flat_map(|pod| self.oom_scores(*pod, cx.now));
            let priority = |pod: PodId| self.cluster.replica_sets[self.cluster.pods[pod].replica_set].template.priority;
            let rank = |(score, pod, _): &(i128, PodId, u8)| (priority(*pod) < NODE_CRITICAL_PRIORITY, *score);
            let Some((_, largest, _)) = all.clone().max_by_key(|(score, ..)| *score) else { return };
            let Some((_, pod, container)) = all.max_by_key(rank) else { return };
            let victim = service(self, pod);
            let by = *filled_by.get_or_insert(service(self, largest));
            self.requests.note_mechanism(cx.now, Mechanism::NodeOutOfMemory { victim, by });
            self.crash_container(cx, pod, container, Cause::OutOfMemory);
        }
    }

    /// The memory that each running container of a pod uses beyond its request, with the pod and the container. The
    /// kubelet's `oom_score_adj` makes the kernel choose by that amount.
    fn oom_scores(&self, pod: PodId, now: Time) -> Vec<(i128, PodId, u8)> {
        let record = &self.cluster.pods[pod];
        let layout = self.cluster.containers.layout(self.cluster.template_of(record.replica_set));
        let score = |(container, _, _, request): (u8, &str, _, Option<Bytes>)| {
            let is_known = container != MAIN || self.knows_memory(pod);
            let runs = record.containers[container].state() == Container::Running;
            let used = (runs && is_known).then(|| self.container_memory(pod, container, now).count())?;
            Some((i128::from(used) - i128::from(request.unwrap_or_default().count()), pod, container))
        };
        layout.into_iter().flat_map(|layout| layout.running()).filter_map(score).collect()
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
        let is_evictable = |pod: &PodId| {
            self.cluster.replica_sets[self.cluster.pods[*pod].replica_set].template.priority < CRITICAL_PRIORITY
        };
        if let Some(pod) = pods.filter(runs).filter(is_evictable).min_by_key(rank) {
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
        let used =
            memory.map_or(0, |memory| memory.used(replica.requests_in_memory()).count() + replica.memory_taken());
        Bytes::new(used + self.leaked(pod, now).count())
    }
}
