//! Cluster gauges: counts of pods and nodes, and resource utilisation.

use gameday_algorithms::ids::{PodId, ReplicaId, ReplicaSetId};
use gameday_algorithms::place::{Place, Reachability, ZoneId};
use gameday_algorithms::pod::Phase;
use gameday_algorithms::pod::container::ContainerKind;
use gameday_algorithms::self_healing::Incident;
use gameday_algorithms::support::labelled::labelled;
use gameday_algorithms::support::table::Id;
use sim_core::Time;
use sim_core::logs::NodeState;
use sim_core::sim::Cx;

use super::Cluster;
use super::containers::MAIN;
use crate::service::Servers;
use crate::world::{Fact, World};

/// A cluster-wide gauge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ClusterGauge {
    /// The number of nodes.
    Nodes,
    /// The number of nodes that the control plane considers ready.
    ReadyNodes,
    /// The number of pods that have no node yet, or whose image is being pulled.
    PendingPods,
    /// The number of pods in the `Running` phase, excluding terminating ones. Their containers have started, but need
    /// not be running now.
    RunningPods,
    /// The number of terminating pods.
    EndingPods,
    /// The allocatable CPU of ready nodes, in millicores.
    CpuAllocatable,
    /// The CPU requests of pods on ready nodes, in millicores.
    CpuRequested,
    /// The mean CPU usage of pods on ready nodes since the last sample, in millicores.
    CpuUsed,
    /// The allocatable memory of ready nodes, in bytes.
    MemoryAllocatable,
    /// The memory requests of pods on ready nodes, in bytes.
    MemoryRequested,
    /// The memory usage of pods on ready nodes, in bytes.
    MemoryUsed,
}

impl ClusterGauge {
    /// Every gauge, in declaration order.
    pub const ALL: [ClusterGauge; 11] = [
        ClusterGauge::Nodes,
        ClusterGauge::ReadyNodes,
        ClusterGauge::PendingPods,
        ClusterGauge::RunningPods,
        ClusterGauge::EndingPods,
        ClusterGauge::CpuAllocatable,
        ClusterGauge::CpuRequested,
        ClusterGauge::CpuUsed,
        ClusterGauge::MemoryAllocatable,
        ClusterGauge::MemoryRequested,
        ClusterGauge::MemoryUsed,
    ];
}

labelled! {
    /// The actual state of a pod, which may differ from the control plane's view.
    pub enum PodState {
        /// The pod is serving, and its queue is empty.
        Ready = "ready",
        /// The pod is serving, but has requests waiting in its queue.
        Queueing = "queueing",
        /// The pod has not become ready yet, or is failing a probe.
        Unready = "unready",
        /// The pod is terminating.
        Ending = "ending",
        /// The pod has crashed or is paused, or its node is down.
        Down = "down",
    }
}

impl World {
    /// Returns each pod's replica set, its number in that set, its zone if it has one, and its state.
    pub fn pod_states(&self) -> impl Iterator<Item = (ReplicaSetId, u32, Option<ZoneId>, PodState)> {
        self.placed_pods()
            .map(|(replica_set, serial, place, state)| (replica_set, serial, place.map(|own| own.zone), state))
    }

    /// The replica set and the number of each pod that leads a shard of a database.
    pub fn leading_pods(&self) -> impl Iterator<Item = (ReplicaSetId, u32)> {
        let leads = |replica: ReplicaId| {
            self.servers[self.servers[replica].service]
                .data
                .is_some_and(|data| self.components[data].is_leader(replica))
        };
        let leaders = self.cluster.pods.iter().filter(move |pod| pod.replica.is_some_and(leads));
        leaders.map(|pod| (pod.replica_set, pod.serial))
    }

    /// The replica set of each pod that waits for a node.
    pub(crate) fn unplaced_pods(&self) -> impl Iterator<Item = ReplicaSetId> {
        let unplaced = self.cluster.pods.iter().filter(|pod| pod.replica.is_none() && pod.is_active() && !pod.ready);
        unplaced.map(|pod| pod.replica_set)
    }

    /// Returns each pod as [`World::pod_states`] does, with its node too.
    pub fn placed_pods(&self) -> impl Iterator<Item = (ReplicaSetId, u32, Option<Place>, PodState)> {
        self.cluster.pods.iter().map(|pod| {
            let replica = pod.replica.map(|replica| &self.servers[replica]);
            let has_run = pod.ready || pod.ready_changed > pod.created || pod.containers.restarts() > 0;
            let state = match replica {
                Some(server) if server.reachability == Reachability::Unreachable || server.is_paused() => {
                    PodState::Down
                }
                _ if !pod.is_active() => PodState::Ending,
                Some(server) if server.reachability == Reachability::Refusing && has_run => PodState::Down,
                _ if !pod.ready => PodState::Unready,
                Some(server) if server.wait_queue.next().is_some() => PodState::Queueing,
                _ => PodState::Ready,
            };
            (pod.replica_set, pod.serial, replica.map(|server| server.settings.place), state)
        })
    }

    /// Returns how many times a replica has stopped listening. It costs much less than reading the states of all pods.
    pub fn replica_stops(&self) -> u64 {
        self.cluster.stops
    }

    /// Returns the place of each node of a pool, and its actual state.
    pub fn node_states(&self) -> impl Iterator<Item = (Place, NodeState)> {
        self.cluster.nodes.iter().filter(|node| node.pool.is_some()).map(|node| {
            let state = match node {
                _ if node.removed => NodeState::Removed,
                _ if !node.alive => NodeState::Down,
                _ if node.cordoned => NodeState::Cordoned,
                _ => NodeState::Up,
            };
            (node.place, state)
        })
    }

    /// Records the replica counts of each replica set, and the cluster-wide gauges.
    pub(crate) fn sample_cluster(&mut self, cx: &mut Cx<'_, World>) {
        for (id, replica_set) in self.cluster.replica_sets.entries() {
            let mut desired = replica_set.desired;
            let mut active = replica_set.active;
            let mut ready = replica_set.ready;
            if let Some(deployment) = self.cluster.headed_by(id) {
                // For a deployment, report the totals of all versions under its initial replica set.
                let sets = || deployment.sets.iter().map(|set| &self.cluster.replica_sets[*set]);
                desired = deployment.wanted;
                (active, ready) = (sets().map(|set| set.active).sum(), sets().map(|set| set.ready).sum());
            }
            cx.emit(Fact::Counted { replica_set: id, desired, active, ready });
        }
        self.cluster.emit_version_metrics(cx, &self.servers);
        self.cluster.emit_api_metrics(cx);
        let mut values = [0; ClusterGauge::ALL.len()];
        let sidecar_seconds = self.cluster.sample_all_containers(cx.now, &self.servers);
        values[ClusterGauge::CpuUsed as usize] =
            (sidecar_seconds * 1e3 / self.sample_every.as_secs_f64()).round() as u64;
        let mut add = |gauge: ClusterGauge, value: u64| {
            values[gauge as usize] = u64::saturating_add(values[gauge as usize], value);
        };
        for node in self.cluster.nodes.iter().filter(|node| !node.removed) {
            add(ClusterGauge::Nodes, 1);
            // Skip nodes that are not ready: they count towards neither the allocatable resources nor the requests and
            // usage.
            if !node.ready {
                continue;
            }
            add(ClusterGauge::ReadyNodes, 1);
            add(ClusterGauge::CpuAllocatable, node.allocatable.cpu.as_milli());
            add(ClusterGauge::MemoryAllocatable, node.allocatable.memory.count());
        }
        for (pool, _) in self.cluster.pools.entries() {
            let nodes = || self.cluster.nodes.iter().filter(|node| node.pool == Some(pool) && !node.removed);
            let ready = nodes().filter(|node| node.ready).count() as u32;
            cx.emit(Fact::Pooled { pool, nodes: nodes().count() as u32, ready });
        }
        for replica_set in &self.cluster.replica_sets {
            let requests = replica_set.template.requests.unwrap_or_default();
            let knows_memory = self.servers[replica_set.service].settings.memory.is_some();
            for &pod in &replica_set.pods {
                let record = &self.cluster.pods[pod];
                add(ClusterGauge::EndingPods, u64::from(record.deleting.is_some()));
                add(ClusterGauge::PendingPods, u64::from(record.phase == Phase::Pending));
                add(ClusterGauge::RunningPods, u64::from(record.phase == Phase::Running && record.deleting.is_none()));
                let Some(replica) = record.replica.map(|replica| &self.servers[replica]) else { continue };
                if !self.cluster.nodes[replica.settings.place.node].ready {
                    continue;
                }
                add(ClusterGauge::CpuRequested, requests.cpu.as_milli());
                add(ClusterGauge::MemoryRequested, requests.memory.count());
                add(ClusterGauge::CpuUsed, (replica.cores_used * 1e3).round() as u64);
                if knows_memory || record.containers.ids().count() > 1 {
                    add(ClusterGauge::MemoryUsed, self.memory_used(pod, cx.now).count());
                }
            }
        }
        for gauge in ClusterGauge::ALL {
            cx.emit(Fact::Surveyed { gauge, value: values[gauge as usize] });
        }
    }

    /// Returns the incidents of pods and nodes that are still open.
    pub fn incidents(&self) -> impl Iterator<Item = Incident> {
        let nodes = self.cluster.nodes.iter().flat_map(|node| node.incident.into_iter().chain(node.drain));
        let pods = self.cluster.pods.iter().filter_map(|pod| pod.incident);
        nodes.chain(pods).chain(self.cluster.replica_sets.iter().flat_map(|set| set.replacing.iter().copied()))
    }

    /// Returns the issue time of each command that has not been applied yet.
    pub fn undecided(&self) -> impl Iterator<Item = Time> {
        self.cluster.commands.iter().map(|issued| issued.at)
    }

    /// Returns the node-hours billed at the on-demand price so far, by pool. Reserved nodes are excluded.
    pub fn on_demand_hours(&self, now: Time) -> Vec<f64> {
        let all = self.node_hours(now);
        let pools = self.cluster.pools.iter().zip(all);
        pools.map(|(pool, all)| if pool.provision.reserved == 0 { all } else { pool.on_demand_hours(now) }).collect()
    }

    /// Returns the node-hours that each pool has used so far, in the order in which the pools were added. The last
    /// entry is for nodes without a pool.
    pub fn node_hours(&self, now: Time) -> Vec<f64> {
        let mut hours = self.cluster.hours.clone();
        for node in self.cluster.nodes.iter().filter(|node| !node.removed) {
            let index = node.pool.map_or(hours.len() - 1, Id::index);
            hours[index] += now.since(node.created).as_secs_f64() / 3_600.0;
        }
        hours
    }
}

impl Cluster {
    /// Ends the sampling interval of all containers. Returns the CPU seconds that sidecars and init containers used.
    fn sample_all_containers(&mut self, now: Time, servers: &Servers) -> f64 {
        let mut used = 0.0;
        for id in self.replica_sets.ids() {
            let service = self.replica_sets[id].service;
            if self.containers.others((service, id)).is_empty() {
                continue;
            }
            for index in 0..self.replica_sets[id].pods.len() {
                let pod = self.replica_sets[id].pods[index];
                used += self.sample_containers(now, servers, pod);
                let record = &self.pods[pod];
                let is_alive = record.is_active() && record.node.is_some_and(|node| self.nodes[node].alive);
                for container in record.containers.ids().filter(|container| is_alive && *container != MAIN) {
                    let own = &record.containers[container];
                    let is_blocking = match own.kind() {
                        ContainerKind::Init => own.is_launched() && !own.is_passed(),
                        _ => own.is_launched() && !record.is_container_ready(container),
                    };
                    self.containers.count((service, id), container, |stats| {
                        stats.blocking += u64::from(is_blocking);
                        stats.held += own.sidecar.as_ref().map_or(0, |sidecar| sidecar.held() as u64);
                    });
                }
            }
        }
        self.containers.close(now);
        used
    }

    /// Records the CPU statistics of a pod's sidecars and init containers. Returns the CPU seconds that they used.
    pub(super) fn sample_containers(&mut self, now: Time, servers: &Servers, pod: PodId) -> f64 {
        let record = &mut self.pods[pod];
        let template = (self.replica_sets[record.replica_set].service, record.replica_set);
        let mut used = 0.0;
        for (sidecar, index) in record.containers.sidecars().zip(1..) {
            let usage = sidecar.sample(now, servers);
            self.containers.count(template, index, |stats| stats.cpu = stats.cpu.plus(usage));
            used += usage.used;
        }
        used
    }
}
