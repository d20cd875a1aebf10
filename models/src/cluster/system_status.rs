//! Summarises the state of the whole system, so that a caller can tell whether it has recovered from a fault.

use std::collections::BTreeSet;

use gameday_algorithms::ids::ReplicaSetId;
use sim_core::Time;
use sim_core::rng::hash_words;

use super::Cluster;
use super::containers::MAIN;
use super::pod::PodRecord;
use crate::world::World;

/// The state of the system at one instant.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SystemStatus {
    /// The desired size of each replica set.
    pub sizes: Vec<u32>,
    /// The pods that are missing, do not serve, or have yet to stop.
    pub unsettled_pods: usize,
    /// The replica sets that should have pods, but have none that serves.
    pub empty_sets: usize,
    /// The nodes of pools that can take pods.
    pub nodes: usize,
    /// The primaries of databases, the leaders of Raft groups, and the components that are up.
    pub leaders: usize,
    /// Whether a rollout or a replacement of nodes is under way.
    pub is_rolling: bool,
    /// The calls in flight, the unprocessed messages and the writes that followers have yet to apply.
    pub backlog: u64,
    /// The time until which triggered faults and actions have a start or an end ahead.
    pub busy_until: Time,
    /// A hash of where the serving pods run, and of which pods and members lead.
    pub arrangement: u64,
}

impl PodRecord {
    fn serves(&self) -> bool {
        self.ready && self.is_active() && self.containers[MAIN].listens()
    }
}

impl Cluster {
    /// The replica sets that have a pod that does not serve.
    pub(crate) fn incomplete_sets(&self) -> BTreeSet<ReplicaSetId> {
        self.pods.iter().filter(|pod| !pod.serves()).map(|pod| pod.replica_set).collect()
    }
}

impl World {
    /// The requests that wait for a worker, and the messages that wait for a consumer.
    pub fn waiting_work(&self) -> u64 {
        let requests: u64 = self.servers.services().iter().map(|service| service.levels.waiting.value()).sum();
        requests + self.components.iter().map(|component| component.undelivered()).sum::<u64>()
    }

    /// How full the caches of each component are, in entries or bytes.
    pub fn cached(&self) -> Vec<u64> {
        self.components.iter().map(|component| component.cached()).collect()
    }

    /// The hours for which the replicas of all services have run.
    pub fn replica_hours(&self, now: Time) -> f64 {
        let nanos: u128 = self.servers.services().iter().map(|service| service.levels.running.integral(now)).sum();
        nanos as f64 / 3_600e9
    }

    pub fn status(&self, now: Time) -> SystemStatus {
        let cluster = &self.cluster;
        let pooled = cluster.nodes.iter().filter(|node| node.pool.is_some() && !node.removed);
        let mut status = SystemStatus {
            nodes: pooled.filter(|node| node.is_in_contact() && node.ready && !node.cordoned).count(),
            is_rolling: self.nodes_to_replace() > 0
                || cluster.deployments.iter().any(|deployment| deployment.active.is_some())
                || cluster.releases.iter().any(|release| release.migrating.is_some()),
            backlog: self.calls_in_flight() as u64,
            busy_until: self.chaos.busy_until(),
            ..SystemStatus::default()
        };

        for set in cluster.replica_sets.iter() {
            let mut serving = 0;
            for &id in &set.pods {
                let pod = &cluster[id];
                let Some(node) = pod.node.map(|node| &cluster[node]).filter(|_| pod.serves()) else {
                    status.unsettled_pods += usize::from(!pod.is_active() && pod.containers.any_runs());
                    continue;
                };

                let is_primary = self.is_primary(now, id);
                let machine = if node.pool.is_some() { node.identity } else { node.place.zone.0.into() };
                let role = if is_primary { u64::from(pod.serial) } else { u64::MAX };
                status.arrangement =
                    status.arrangement.wrapping_add(hash_words(&[set.service.0.into(), machine, role]));
                status.leaders += usize::from(is_primary);
                serving += 1;
            }
            status.unsettled_pods += set.desired.abs_diff(serving) as usize;
            status.empty_sets += usize::from(set.desired > 0 && serving == 0);
            status.sizes.push(set.desired);
        }

        for leader in self.consensus_groups().filter_map(|(_, group)| group.leader()) {
            status.arrangement = hash_words(&[status.arrangement, leader.0.into()]);
            status.leaders += 1;
        }
        for (id, component) in self.components.entries() {
            status.backlog += component.backlog() + component.buffered() + component.replication_lag(now).writes;
            status.leaders += usize::from(self.chaos.hosts().is_up(id));
        }
        status
    }
}
