//! Read-only views of pods, workloads and nodes, as the Kubernetes API reports them to monitoring.
//!
//! The API knows only what kubelets report, so the containers of a dead node still count as running. Not modelled:
//! evicted pods, which Kubernetes keeps in the phase `Failed`, and stale data while the API is unavailable.

use gameday_algorithms::ids::{PodId, PoolId, ReplicaId, ReplicaSetId};
use gameday_algorithms::place::{NodeId, Place};
use gameday_algorithms::pod::Phase;
use gameday_algorithms::pod::budget::{BudgetStatus, Guarded};
use gameday_algorithms::pod::container::ContainerKind;
use gameday_algorithms::rollout::{Phase as ReleasePhase, Reason};
use gameday_algorithms::scale::Bounds;
use gameday_algorithms::scale::hpa::controller::Conditions;
use gameday_algorithms::self_healing::Cause;
use sim_core::Bytes;

use super::containers::{Container, MAIN};
use super::{Cluster, PodRecord};
use crate::cpu::CpuUsage;

/// The status of a pod.
#[derive(Clone, Debug)]
pub struct PodObject {
    /// The replica set that owns the pod.
    pub replica_set: ReplicaSetId,
    /// The pod's number in its replica set, or its ordinal in a StatefulSet.
    pub serial: u32,
    /// The node that the pod is bound to.
    pub node: Option<NodeId>,
    /// The simulated server that the pod's main container runs. `None` until the pod has a node.
    pub replica: Option<ReplicaId>,
    /// The pod's phase.
    pub phase: Phase,
    /// The pod's Ready condition.
    pub is_ready: bool,
    /// Whether the scheduler has found no node for the pod.
    pub is_unschedulable: bool,
    /// The main container, followed by the others in the order of the pod template. Empty until the pod has a node.
    pub containers: Vec<ContainerObject>,
}

/// The status of a container.
#[derive(Clone, Copy, Debug)]
pub struct ContainerObject {
    /// The container's current state.
    pub state: ContainerState,
    /// Whether the container's probes pass.
    pub is_ready: bool,
    /// The container's restart count.
    pub restarts: u32,
    /// Why the container last exited, if it has restarted.
    pub last_exit: Option<Cause>,
    /// The container's cumulative CPU statistics, if it is running. For a main container, `used` includes the CPU time
    /// of earlier pods that had the same replica id, because ids are reused.
    pub cpu: Option<CpuUsage>,
    /// The container's memory use. Zero if it is not running, or its memory is not modelled.
    pub memory: Bytes,
}

/// The state of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerState {
    /// The container is waiting for its image or its volume.
    Creating,
    /// The container is waiting for init containers, or for its startup dependencies.
    Initialising,
    /// The container has exited, and is waiting for the end of its restart backoff.
    BackingOff,
    /// The container is running.
    Running,
    /// The container has exited and will not restart.
    Terminated,
}

/// The status of a Deployment or StatefulSet: a replica set with all its later versions.
#[derive(Clone, Debug)]
pub struct WorkloadObject {
    /// The desired number of replicas.
    pub desired: u32,
    /// The workload's replica sets, beginning with the initial one.
    pub sets: Vec<ReplicaSetObject>,
    /// The index in `sets` of the stable version.
    pub current: usize,
    /// The index in `sets` of the version that the pods are being updated to.
    pub update: usize,
    /// The number of versions that have been released.
    pub releases: u32,
    /// Whether the workload's rollout has exceeded the progress deadline.
    pub is_stuck: bool,
    /// The bounds and conditions of the workload's HorizontalPodAutoscaler.
    pub hpa: Option<(Bounds, Conditions)>,
    /// The status of the workload's PodDisruptionBudget.
    pub budget: Option<BudgetStatus>,
}

/// The status of a replica set.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaSetObject {
    /// The id of the replica set.
    pub id: ReplicaSetId,
    /// The desired number of pods.
    pub desired: u32,
    /// The number of pods, including terminating ones.
    pub pods: u32,
    /// The pods that are not terminating.
    pub active: u32,
    /// The active pods that are ready.
    pub ready: u32,
    /// Whether the replica set would exist in Kubernetes: it is the initial one, or its version has been released.
    pub exists: bool,
}

/// The status of a node.
#[derive(Clone, Copy, Debug)]
pub struct NodeObject {
    /// The node's id and zone.
    pub place: Place,
    /// The node's pool and its number in that pool. `None` for the dedicated node of a pod.
    pub pool: Option<(PoolId, u32)>,
    /// Whether the control plane receives the node's heartbeats.
    pub is_ready: bool,
    /// Whether the node is cordoned.
    pub is_cordoned: bool,
    /// Whether the node is under memory pressure.
    pub has_memory_pressure: bool,
    /// Whether the Cluster Autoscaler is removing the node.
    pub is_leaving: bool,
    /// Whether the node's kubelet responds to a scrape.
    pub responds: bool,
    /// The number of pods on the node.
    pub pods: usize,
}

impl Cluster {
    /// The status of a pod. `usage` returns the CPU and memory use of a running container.
    pub(super) fn pod_object(&self, id: PodId, usage: &dyn Fn(u8) -> (CpuUsage, Bytes)) -> PodObject {
        let pod = &self.pods[id];
        let is_alive = pod.node.is_some_and(|node| self.nodes[node].alive);
        let container = |index: u8| {
            let own = &pod.containers[index];
            let usage = own.runs().then(|| usage(index));
            let state = container_state(pod, index, is_alive);
            let is_ready = match (own.kind(), is_alive) {
                (ContainerKind::Init, _) => state == ContainerState::Terminated,
                (_, true) => pod.is_container_ready(index),
                (_, false) => pod.ready,
            };
            let cpu = usage.map(|(cpu, _)| cpu);
            let memory = usage.map(|(_, memory)| memory).unwrap_or_default();
            ContainerObject { state, is_ready, restarts: own.restarts(), last_exit: own.last_exit(), cpu, memory }
        };
        PodObject {
            replica_set: pod.replica_set,
            serial: pod.serial,
            node: pod.node,
            replica: pod.replica,
            phase: pod.phase,
            is_ready: pod.ready,
            is_unschedulable: pod.node.is_none() && self.waits_for_node(id),
            containers: self
                .containers
                .in_service_order(self.template_of(pod.replica_set))
                .filter(|_| pod.replica.is_some())
                .map(container)
                .collect(),
        }
    }

    /// The status of the workload whose initial replica set is `head`.
    pub(super) fn workload_object(&self, head: ReplicaSetId) -> WorkloadObject {
        let set = |id: ReplicaSetId| {
            let set = &self.replica_sets[id];
            let exists = id == head || set.released.is_some();
            let pods = set.pods.len() as u32;
            ReplicaSetObject { id, desired: set.desired, pods, active: set.active, ready: set.ready, exists }
        };
        let sets: Vec<ReplicaSetObject> = self.versions(head).map(set).collect();
        let (current, update, _) = self.revisions(head);
        let [current, update] = [current, update].map(|id| sets.iter().position(|set| set.id == id).unwrap_or(0));
        let release = self.headed_by(head).and_then(|deployment| deployment.last).map(|id| &self.releases[id]);
        let is_stuck = release.is_some_and(|release| {
            release.phase == Some(ReleasePhase::Stalled)
                && matches!(release.reason, None | Some(Reason::ProgressDeadline))
        });
        let desired = self.wanted(head);
        let first = &self.replica_sets[head];
        let (pods, healthy) = sets.iter().fold((0, 0), |(pods, ready), set| (pods + set.active, ready + set.ready));
        WorkloadObject {
            desired,
            current,
            update,
            releases: sets.iter().skip(1).map(|set| u32::from(set.exists)).sum(),
            is_stuck,
            hpa: first.scaling.as_ref().and_then(super::Scaling::hpa_status),
            budget: first.template.budget.map(|budget| budget.status(&Guarded { pods, healthy, scales: &[desired] })),
            sets,
        }
    }

    /// The status of each node. `is_reachable` tells whether monitoring can reach a place.
    pub(super) fn node_objects(&self, is_reachable: &dyn Fn(Place) -> bool) -> Vec<NodeObject> {
        let mut numbers = vec![0; self.pools.len()];
        let mut objects = Vec::new();
        for node in self.nodes.iter() {
            // Derive each node's number in its pool from its position in `nodes`. This matches the number in its name,
            // because the ids of pool nodes are never reused.
            let pool = node.pool.map(|pool| {
                let number = &mut numbers[usize::from(pool.0)];
                *number += 1;
                (pool, *number - 1)
            });
            objects.extend((!node.removed).then(|| NodeObject {
                place: node.place,
                pool,
                is_ready: node.ready,
                is_cordoned: node.cordoned,
                has_memory_pressure: node.pressure_at.is_some(),
                is_leaving: node.leaving.is_some(),
                responds: node.alive && is_reachable(node.place),
                pods: node.pods.len(),
            }));
        }
        objects
    }
}

fn container_state(pod: &PodRecord, index: u8, is_node_alive: bool) -> ContainerState {
    let own = &pod.containers[index];
    let is_init = |other: u8| other != MAIN && pod.containers[other].kind() != ContainerKind::Sidecar;
    match own.state() {
        Container::Running | Container::Stopping => ContainerState::Running,
        Container::Terminated if is_node_alive || own.kind() == ContainerKind::Init => ContainerState::Terminated,
        Container::Terminated if pod.phase == Phase::Running => ContainerState::Running,
        Container::Waiting if own.is_launched() && own.restarts() > 0 => ContainerState::BackingOff,
        _ if own.is_launched() || pod.containers.ids().any(is_init) => ContainerState::Initialising,
        _ => ContainerState::Creating,
    }
}
