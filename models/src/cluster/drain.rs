//! Node drains: cordons a node, evicts its pods as disruption budgets allow, and optionally removes it.
//!
//! As in `kubectl drain`, an eviction that a budget blocks is retried after a delay. The pods of DaemonSets
//! stay, as with `--ignore-daemonsets`, and pods without a controller are evicted, as with `--force`.

use std::sync::Arc;

use gameday_algorithms::cluster_autoscaler::LONG_TERMINATING_EXTRA;
use gameday_algorithms::ids::{PodId, ReplicaSetId};
use gameday_algorithms::place::NodeId;
use gameday_algorithms::pod::budget::{BudgetStatus, Guarded};
use gameday_algorithms::schedule::Owner;
use gameday_algorithms::self_healing::{Action, Affected, Cause, Incident, Recovery};
use sim_core::order::Order;
use sim_core::rng::mix;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::{Cluster, RefusedEvictions, ReplicaSet, Unready};
use crate::service::ServiceId;
use crate::world::{Event, Fact, World};

/// The delay before `kubectl drain` retries a refused eviction.
pub(super) const RETRY: SimDuration = SimDuration::from_secs(5);

impl World {
    /// Lets drains evict the unready pods of a service whatever its disruption budget says, as
    /// `unhealthyPodEvictionPolicy: AlwaysAllow` does.
    pub fn allow_unready_evictions(&mut self, service: ServiceId) {
        self.cluster.evict_unready.push(service);
    }

    /// Makes one disruption budget cover the pods of all `services`. Each must have the same budget in its template.
    pub fn share_budget(&mut self, services: &[ServiceId]) {
        let peers: Arc<[ServiceId]> = services.into();
        self.cluster.budget_peers.extend(services.iter().map(|service| (*service, Arc::clone(&peers))));
    }

    /// The periods in which disruption budgets refused evictions, in order of their start.
    pub fn refused_evictions(&self) -> &[RefusedEvictions] {
        self.cluster.refusals.periods()
    }

    /// Returns, for each pod that is not ready, its replica set and the reason. A terminating pod is included only if
    /// it belongs to a StatefulSet and its node is down.
    pub fn unready_pods(&self) -> impl Iterator<Item = (ReplicaSetId, Unready)> {
        self.cluster.unready_pods(&self.servers)
    }

    /// Returns the failures of each pod that is still trying to start.
    pub fn failed_starts(&self) -> impl Iterator<Item = super::FailedStart> {
        self.cluster.pods.iter().filter(|pod| pod.is_active()).flat_map(|pod| pod.failed_starts.iter().copied())
    }

    /// Returns each running process that has not become ready, after a restart or in place of another pod.
    pub fn pending_starts(&self) -> impl Iterator<Item = super::PendingStart> {
        let is_up = |pod: &&super::PodRecord| {
            pod.is_active()
                && pod.containers[super::MAIN].runs()
                && pod.node.is_some_and(|node| self.cluster.nodes[node].alive)
        };
        let recovering = self.cluster.pods.iter().filter(|pod| pod.incident.is_some()).filter(is_up);
        recovering.map(|pod| super::PendingStart {
            replica_set: pod.replica_set,
            serial: pod.serial,
            since: pod.containers[super::MAIN].started(),
            uses_others: pod.containers[super::MAIN].listens()
                || pod.incident.is_some_and(|incident| incident.cause == Cause::MissingDependency),
        })
    }

    /// Cordons a node and starts to evict its pods.
    pub(crate) fn drain(&mut self, cx: &mut Cx<'_, World>, id: NodeId, cause: Cause) {
        let node = self.cluster.node(id);
        (node.cordoned, node.was_disrupted) = (true, true);
        self.cluster.cordon(cx, id, true);
        let node = self.cluster.node(id);
        let incident = Incident { affected: Affected::Node(id), cause, action: Action::Drain, since: cx.now };
        node.drain.get_or_insert(incident);
        self.continue_drain(cx, id);
    }

    /// Requests the eviction of the pods that remain on a draining node.
    pub(crate) fn continue_drain(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let Some(incident) = self.cluster.node(id).drain else { return };
        let mut refused = false;
        // The requests race each other, so chance decides which pod gets what a budget allows.
        let mut pods = Vec::from_iter(self.cluster.pods_to_drain(id));
        pods.order_by_key(|pod| mix(self.cluster.identity_of_pod(*pod) ^ cx.now.as_nanos()));
        for pod in pods {
            let record = &self.cluster.pods[pod];
            if record.deleting.is_some() || record.marked {
                continue;
            }
            let replica_set = record.replica_set;
            let phase = record.phase;
            let ready = record.ready;
            let service = self.cluster.replica_sets[replica_set].service;
            let budget = self.cluster.budget(replica_set);
            let is_exempt = !ready && self.cluster.evict_unready.contains(&service);
            if let Some(budget) = budget.filter(|budget| !is_exempt && !{ *budget }.evict(phase, ready)) {
                refused = true;
                let unready = self.cluster.main_unready(&self.servers, service);
                self.cluster.refusals.refuse(cx.now, id, service, budget, unready);
            } else {
                self.cluster.refusals.allow(cx.now, service);
                self.mark_for_deletion(cx, pod, Some(incident.cause));
            }
        }
        self.drain_done(cx, id);
        let node = self.cluster.node(id);
        // Run the drain again later if an eviction was refused. Do the same if the node is being removed, because its
        // pods may be stuck terminating, and the removal must eventually stop waiting for them.
        if node.drain.is_some() && (refused || node.leaving.is_some()) {
            cx.after(RETRY, Event::Drain(id));
        }
    }

    /// Completes the drain of a node if it has no pods left to wait for.
    pub(crate) fn drain_done(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        if (self.cluster.pods_to_drain(id).next().is_none() || self.cluster.has_only_stuck_pods(cx.now, id))
            && let Some(incident) = self.cluster.node(id).drain.take()
        {
            cx.emit(Fact::Recovered(Recovery { incident, success: true, took: cx.now.since(incident.since) }));
            self.remove_if_scaled_down(cx, id);
        }
    }

    /// Ends the drain of a node, and makes it schedulable again unless it was cordoned before the run.
    pub(crate) fn uncordon(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let node = self.cluster.node(id);
        let is_leaving = node.leaving.is_some() || node.drain.is_some_and(|drain| drain.cause == Cause::Reclaimed);
        if node.removed || is_leaving {
            return;
        }
        let node = self.cluster.node(id);
        let is_cordoned = node.stays_cordoned;
        node.cordoned = is_cordoned;
        if let Some(incident) = node.drain.take() {
            cx.emit(Fact::Recovered(Recovery { incident, success: false, took: cx.now.since(incident.since) }));
        }
        self.cluster.cordon(cx, id, is_cordoned);
        self.schedule(cx);
    }

    /// Reclaims a node for the cloud provider: drains it during the notice period, and then removes it.
    pub(crate) fn reclaim(&mut self, cx: &mut Cx<'_, World>, id: NodeId, notice: SimDuration) {
        self.drain(cx, id, Cause::Reclaimed);
        cx.after(notice, Event::Remove(id));
    }

    /// Removes a node from the cluster, and kills the pods that are still on it.
    pub(crate) fn remove_node(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        let node = self.cluster.node(id);
        if node.removed {
            return;
        }
        let drain = node.drain.take();
        if let Some(incident) = drain {
            let success = self.cluster.pods_to_drain(id).next().is_none();
            cx.emit(Fact::Recovered(Recovery { incident, success, took: cx.now.since(incident.since) }));
        }
        let cause = drain.map_or(Cause::NodeLost, |incident| incident.cause);
        self.cluster.node_recovered(cx, id, false);
        self.cluster.retire(cx.now, id);
        if let Some(scheduler) = &mut self.cluster.scheduler {
            scheduler.remove_node(cx.now, id);
        }
        for pod in self.cluster.node(id).pods.clone() {
            if self.cluster.nodes[id].alive {
                self.cluster.strand_volume(pod, id);
            }
            self.end_containers(cx, pod, None);
            self.delete_pod(cx, pod, Some(cause));
            // Force-remove the pod if it still exists. On a node that is down, its deletion would wait for the kubelet.
            if self.cluster.pods.get(pod).is_some() {
                self.remove_pod(cx, pod);
            }
        }
        self.count_all_daemons(cx);
        self.schedule(cx);
    }
}

impl Cluster {
    fn pods_to_drain(&self, id: NodeId) -> impl Iterator<Item = PodId> {
        self.nodes[id].pods.iter().copied().filter(|pod| self[self[*pod].replica_set].owner != Owner::DaemonSet)
    }

    /// Whether all pods on a node that is being removed are so far past their grace period that the removal stops
    /// waiting. This happens if the kubelet is dead.
    fn has_only_stuck_pods(&self, now: Time, id: NodeId) -> bool {
        let is_over = |pod: PodId| {
            let record = &self.pods[pod];
            let grace = self.replica_sets[record.replica_set].template.termination.grace_period;
            record.deleting.is_some_and(|since| since + grace + LONG_TERMINATING_EXTRA < now)
        };
        self.nodes[id].leaving.is_some() && self.pods_to_drain(id).all(is_over)
    }

    /// Marks a node as unschedulable or schedulable in the scheduler.
    pub(super) fn cordon(&mut self, cx: &mut Cx<'_, World>, id: NodeId, cordoned: bool) {
        if let Some(scheduler) = &mut self.scheduler {
            scheduler.set_cordoned(cx.now, id, cordoned);
        }
    }

    /// Returns the status of the disruption budget, if any, that a replica set shares with the other sets of its
    /// service, and with any other services that it covers.
    pub(crate) fn budget(&self, id: ReplicaSetId) -> Option<BudgetStatus> {
        let ReplicaSet { service, template, .. } = &self.replica_sets[id];
        let budget = template.budget?;
        let services = self.budget_peers.get(service).map_or(std::slice::from_ref(service), |peers| peers);
        let all = || services.iter().flat_map(|service| self.sets_of_service(*service));
        let healthy = |pod: &&PodId| {
            let record = &self.pods[**pod];
            record.ready && record.deleting.is_none() && !record.marked
        };
        let healthy = all().flat_map(|set| &set.pods).filter(healthy).count() as u32;
        // A Deployment counts with its own size, without the surge of a rollout.
        let scale = |set: &ReplicaSet| match set.deployment {
            _ if set.owner == Owner::Nobody => 0,
            Some(deployment) if set.version == 0 => self.deployments[deployment].wanted,
            Some(_) => 0,
            None => set.desired,
        };
        let scales: Vec<u32> = all().map(scale).collect();
        Some(budget.status(&Guarded { pods: all().map(|set| set.active).sum(), healthy, scales: &scales }))
    }
}
