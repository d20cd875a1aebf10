//! Resolves the target of a fault to pods, containers, nodes and locations.

use gameday_algorithms::ids::{FaultId, InjectionId, PodId, PoolId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{NodeId, Place, RegionId, ZoneId};
use gameday_algorithms::schedule::{self, Scheduler};
use sim_core::order::Order;
use sim_core::sim::Cx;

use super::{Cluster, Container};
use crate::chaos::Target;
use crate::service::{Effect, Servers};
use crate::world::World;

impl Cluster {
    /// Returns a pod's stable identity for random choices, derived from its replica set and serial number.
    pub(crate) fn identity_of_pod(&self, pod: PodId) -> u64 {
        let record = &self.pods[pod];
        self.replica_sets[record.replica_set].rng.branch(u64::from(record.serial)).number()
    }

    /// Returns a node's stable identity for random choices, derived from its name or, for a dedicated node, from its
    /// pod.
    pub(crate) fn identity_of_node(&self, id: NodeId) -> u64 {
        let node = &self.nodes[id];
        match node.pods.first() {
            Some(&pod) if node.pool.is_none() => self.identity_of_pod(pod),
            _ => node.identity,
        }
    }

    /// Returns the matching pods whose main container is running.
    pub(crate) fn pods_in(&self, target: &Target) -> Vec<PodId> {
        let pods = self.replica_sets.iter().flat_map(|replica_set| replica_set.pods.iter().copied());
        let runs = |pod: &PodId| {
            let record = &self.pods[*pod];
            let on_node = record.node.is_some_and(|node| self.matches_node(target, node) && self.is_up(node));
            record.deleting.is_none() && record.container() == Container::Running && on_node
        };
        pods.filter(|pod| self.matches_pod(target, *pod)).filter(runs).collect()
    }

    /// Returns the pods that match `target` and are not ready or are on a node that is down. An unscheduled pod matches
    /// only if `target` names no region, zone, pool or node.
    pub(crate) fn stuck_pods_in(&self, target: &Target) -> Vec<PodId> {
        let pods = self.replica_sets.iter().flat_map(|replica_set| replica_set.pods.iter().copied());
        let is_anywhere = (target.region, target.zone, target.pool, target.node) == (None, None, None, None);
        let is_stuck = |pod: &PodId| match self.pods[*pod].node {
            Some(node) => self.matches_node(target, node) && !(self.pods[*pod].ready && self.is_up(node)),
            None => is_anywhere,
        };
        pods.filter(|pod| self.matches_pod(target, *pod)).filter(is_stuck).collect()
    }

    /// Returns the matching nodes. Nodes that are down are included only if `down` is true.
    pub(crate) fn nodes_in(&self, target: &Target, down: bool) -> Vec<NodeId> {
        let all = self.nodes.ids();
        let runs = |id: NodeId| {
            let pods = &self.nodes[id].pods;
            !target.selects_pods() || pods.iter().any(|&pod| self.matches_pod(target, pod))
        };
        all.filter(|&node| self.matches_node(target, node) && (down || self.is_up(node)) && runs(node)).collect()
    }

    /// Returns the matching zones in which pool nodes or dedicated nodes can run, sorted.
    pub(crate) fn places_in(&self, target: &Target) -> Vec<(RegionId, ZoneId)> {
        let own = self.replica_sets.iter().flat_map(|replica_set| replica_set.template.zones.iter().flatten());
        let own = own.copied().filter(|_| self.pools.is_empty());
        let pools = self.pools.iter().flat_map(|pool| &pool.places);
        let pools = pools.map(|(Place { region, zone, .. }, _)| (*region, *zone));
        let mut places: Vec<_> = own.chain(pools).filter(|&(region, zone)| target.holds(region, zone)).collect();
        places.order_by(Ord::cmp);
        places.dedup();
        places
    }

    /// Whether chance has decided where some pod runs.
    pub(crate) fn has_random_placement(&self) -> bool {
        self.scheduler.as_ref().is_some_and(Scheduler::has_broken_tie)
    }

    /// Returns the running nodes that the node affinity and the tolerations of a replica set allow.
    pub(crate) fn nodes_allowed_for(&self, id: ReplicaSetId) -> Vec<NodeId> {
        let (Some(scheduler), Some(class)) = (&self.scheduler, self[id].class) else { return Vec::new() };
        let effects = [schedule::Effect::NoSchedule, schedule::Effect::NoExecute];

        let mut nodes = self.nodes_in(&Target::default(), false);
        nodes.retain(|node| self.nodes[*node].pool.is_some() && scheduler.cluster().allows(class, *node, &effects));
        nodes
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.nodes[node].alive
    }

    /// Whether a node matches the target's location, pool and node.
    pub(crate) fn matches_node(&self, target: &Target, id: NodeId) -> bool {
        let node = &self.nodes[id];
        !node.removed
            && target.holds(node.place.region, node.place.zone)
            && target.pool.is_none_or(|pool| node.pool == Some(pool))
            && target.node.is_none_or(|wanted| wanted == id)
    }

    /// Whether a pod matches the target's service, replica sets and pod number.
    fn matches_pod(&self, target: &Target, pod: PodId) -> bool {
        let record = &self.pods[pod];
        let service = self.replica_sets[record.replica_set].service;
        target.service.is_none_or(|wanted| wanted == service)
            && target.replica_sets.as_ref().is_none_or(|sets| sets.contains(&record.replica_set))
            && target.pod.is_none_or(|serial| serial == record.serial)
    }

    /// Whether a pod on a node matches the target, at any stage of its lifecycle.
    pub(crate) fn is_target_pod(&self, target: &Target, pod: PodId) -> bool {
        let node = self.pods[pod].node;
        self.matches_pod(target, pod) && node.is_some_and(|node| self.matches_node(target, node))
    }

    /// Stops nodes from being provisioned in these zones and pools.
    pub(crate) fn close(&mut self, zones: &[ZoneId], pools: &[PoolId]) {
        self.lost_zones.extend(zones);
        self.lost_pools.extend(pools);
    }

    /// Reverts one [`Cluster::close`]. Other calls may still keep the same zones and pools closed.
    pub(crate) fn reopen(&mut self, zones: &[ZoneId], pools: &[PoolId]) {
        fn take<T: PartialEq + std::fmt::Debug>(lost: &mut Vec<T>, item: &T) {
            let index = lost.iter().position(|other| other == item);
            lost.remove(index.expect("the item was marked as lost"));
        }
        zones.iter().for_each(|zone| take(&mut self.lost_zones, zone));
        pools.iter().for_each(|pool| take(&mut self.lost_pools, pool));
    }

    /// How many replicas of a service are ready.
    pub(crate) fn ready(&self, service: ServiceId) -> u32 {
        self.sets_of_service(service).map(|replica_set| replica_set.ready).sum()
    }
}

impl Cluster {
    pub(crate) fn set_target_container(&mut self, fault: FaultId, container: &str) {
        self.containers.set_target(fault, container);
    }

    /// The container of a pod that a fault affects, if the pod has it.
    pub(crate) fn targeted_container(&self, fault: FaultId, pod: PodId) -> Option<u8> {
        self.containers.target(fault, self.template_of(self.pods[pod].replica_set))
    }

    pub(crate) fn add_sidecar_effect(
        &mut self,
        cx: &mut Cx<'_, World>,
        servers: &Servers,
        (pod, container): (PodId, u8),
        injection: InjectionId,
        effect: Effect,
    ) {
        self.pods[pod].containers.sidecar(container).add_effect(injection, effect);
        self.watch_memory(cx, servers, pod, container);
    }

    pub(crate) fn remove_sidecar_effects(
        &mut self,
        cx: &mut Cx<'_, World>,
        servers: &Servers,
        pod: PodId,
        injection: InjectionId,
    ) {
        for container in self.pods[pod].containers.ids().skip(1) {
            if self.pods[pod].containers.sidecar(container).remove_effects(injection) {
                self.watch_memory(cx, servers, pod, container);
            }
        }
    }
}
