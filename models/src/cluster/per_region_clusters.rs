//! A separate cluster in each region, with its own control plane and node lifecycle controller.
//!
//! A command goes to the control plane of the region that it changes. An operator action that changes several regions
//! is committed in each of them in turn, and takes effect after the last. An action that changes no region, such as a
//! change to a client setting, takes effect at once.
//!
//! Not modelled: API servers per cluster. The clusters share the scheduler's queue and the cluster autoscaler.

use gameday_algorithms::ids::{ConsensusGroupId, FaultId, PoolId, ReplicaSetId, ServiceId};
use gameday_algorithms::node::lifecycle::Lifecycle;
use gameday_algorithms::place::RegionId;
use sim_core::order::Order;

use super::control_plane::Decisions;
use super::{Cluster, Command};
use crate::consensus::ConsensusGroupSettings;
use crate::world::World;

impl World {
    /// Makes each of `regions` a cluster of its own. `groups` is empty, or has the Raft group of each region.
    ///
    /// Each replica set and node pool must be in one region. Call this before the world starts.
    pub fn split_cluster_by_region(&mut self, regions: usize, groups: &[ConsensusGroupSettings]) {
        let Cluster { settings, seed, decisions, lifecycles, .. } = &mut self.cluster;
        assert!(settings.api.is_none(), "API servers are not modelled per cluster");
        assert!(groups.len() == regions * decisions.len(), "each cluster has a Raft group, or none has");
        *lifecycles = vec![Lifecycle::new(settings.lifecycle.clone()); regions];
        let regional = |(region, group): (u16, &ConsensusGroupSettings)| {
            // Seed each Raft group by its region's name, so that elections are not synchronised and do not depend on
            // the order of regions.
            let seed = seed.replication(self.network.identity(RegionId(region)) as u32);
            Decisions::new(ConsensusGroupId::RegionalControlPlane(RegionId(region)), group, seed)
        };
        *decisions = (0..).zip(groups).map(regional).collect();
    }

    /// Records which services an operator action changes. The action must be committed by the control planes of their
    /// regions.
    pub fn set_action_services(&mut self, action: FaultId, services: Vec<ServiceId>) {
        self.cluster.action_services.insert(action, services);
    }

    /// The index of the next Raft group that must commit a command, after the one with index `done`.
    pub(super) fn next_control_plane(&self, command: Command, done: Option<usize>) -> Option<usize> {
        if self.cluster.decisions.len() == 1 {
            return done.is_none().then_some(0);
        }
        let mut indices: Vec<usize> = self.regions_of(command).iter().map(|region| usize::from(region.0)).collect();
        indices.order_by(Ord::cmp);
        indices.into_iter().find(|index| Some(*index) > done)
    }

    fn regions_of(&self, command: Command) -> Vec<RegionId> {
        let cluster = &self.cluster;
        match command {
            Command::Scale { replica_set, .. }
            | Command::Create { replica_set }
            | Command::Resize { replica_set, .. } => cluster.regions_of_set(replica_set),
            Command::Bind { node, .. } | Command::RemoveNode { node } => vec![cluster[node].place.region],
            Command::AddNodes { pool, .. } => cluster.regions_of_pool(pool),
            Command::Release { release } | Command::Route { release, .. } => {
                cluster.regions_of_set(cluster[release].replica_set)
            }
            Command::Delete { pod, .. } => {
                cluster.pod(pod).map_or_else(Vec::new, |pod| cluster.regions_of_set(pod.replica_set))
            }
            Command::Act { action } => self.regions_of_action(action),
            Command::Undo { injection } => {
                self.chaos.fault_of(injection).map_or_else(Vec::new, |action| self.regions_of_action(action))
            }
        }
    }

    fn regions_of_action(&self, action: FaultId) -> Vec<RegionId> {
        let cluster = &self.cluster;
        let Some(target) = self.chaos.target_of(action) else {
            let services = cluster.action_services.get(&action).map_or(&[][..], Vec::as_slice);
            let sets = cluster.replica_sets.ids().filter(|id| services.contains(&cluster[*id].service));
            return sets.flat_map(|id| cluster.regions_of_set(id)).collect();
        };
        let node = cluster.nodes.entries().find(|(id, _)| Some(*id) == target.node);
        // If the target gives a zone but no region, assume the first region.
        let region = target.region.or(target.zone.map(|_| RegionId(0))).or(node.map(|(_, node)| node.place.region));
        if let Some(region) = region {
            return vec![region];
        }
        if let Some(pool) = target.pool {
            return cluster.regions_of_pool(pool);
        }
        let is_changed = |id: &ReplicaSetId| {
            target.service.is_none_or(|service| service == cluster[*id].service)
                && target.replica_sets.as_ref().is_none_or(|selected| selected.contains(id))
        };
        cluster.replica_sets.ids().filter(is_changed).flat_map(|id| cluster.regions_of_set(id)).collect()
    }
}

impl Cluster {
    fn regions_of_set(&self, id: ReplicaSetId) -> Vec<RegionId> {
        self[id].template.zones.iter().filter_map(|zones| Some(zones.first()?.0)).collect()
    }

    fn regions_of_pool(&self, id: PoolId) -> Vec<RegionId> {
        self[id].places.iter().map(|(place, _)| place.region).collect()
    }

    /// Returns the index of the cluster that manages `region`, for looking up its node lifecycle controller and Raft
    /// group.
    pub(super) fn cluster_of(&self, region: RegionId) -> usize {
        if self.lifecycles.len() == 1 { 0 } else { usize::from(region.0) }
    }
}
