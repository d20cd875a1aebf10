//! Records what holds up drains and rollouts: refused evictions, and pods that do not become ready.
//!
//! These are the details that `kubectl drain` and `kubectl describe pod` would show. They never affect the simulation.

use gameday_algorithms::ids::{PodId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{NodeId, Reachability};
use gameday_algorithms::pod::budget::BudgetStatus;
use gameday_algorithms::self_healing::{Action, Cause};
use sim_core::Time;

use super::{Cluster, PodRecord};
use crate::service::Servers;

/// The maximum number of recorded periods of refused evictions.
const REFUSALS_MAX: usize = 10_000;

/// Why a pod is not ready. The reasons that matter most come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unready {
    /// A ResourceQuota keeps the pod from being created.
    OverQuota,
    /// The pod fits on no node.
    Unschedulable,
    /// A container of the pod has exited, or is waiting for a service that it depends on.
    Restarting(Cause),
    /// The pod's node is down.
    NodeDown,
    /// The pod has started, but has not passed its probes.
    FailingProbe,
    /// The pod's image is being pulled, or its process is starting.
    Starting,
}

/// A failure of a pod that has not become ready since an earlier failure, or since it replaced another pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailedStart {
    pub replica_set: ReplicaSetId,
    /// The pod's number in its replica set.
    pub serial: u32,
    /// When the pod stopped serving, or when it was created if it never served.
    pub since: Time,
    pub at: Time,
    pub cause: Cause,
    /// Whether other services can be the cause, because the process was listening or waited for a dependency.
    pub uses_others: bool,
}

/// A running process that has not become ready, after a restart or in place of another pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingStart {
    pub replica_set: ReplicaSetId,
    /// The pod's number in its replica set.
    pub serial: u32,
    /// When the process started.
    pub since: Time,
    /// Whether other services can be the cause, because the process is listening or waited for a dependency.
    pub uses_others: bool,
}

/// A period in which the disruption budget of a service refused all evictions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedEvictions {
    /// The service that the budget protects.
    pub service: ServiceId,
    /// The nodes that were being drained.
    pub nodes: Vec<NodeId>,
    /// The time of the first refusal.
    pub first: Time,
    /// The time of the last refusal.
    pub last: Time,
    /// Whether the period ended because the budget allowed an eviction.
    pub is_resolved: bool,
    /// The status of the budget at the last refusal.
    pub budget: BudgetStatus,
    /// Why the budget was used up: the most serious reason for which a pod of the service was not ready, with that
    /// pod's replica set.
    pub unready: Option<(ReplicaSetId, Unready)>,
}

impl RefusedEvictions {
    /// Whether a drain would still be retrying an eviction at `now`.
    pub fn is_open(&self, now: Time) -> bool {
        !self.is_resolved && now <= self.last + super::drain::RETRY
    }
}

impl Cluster {
    pub(super) fn unready_pods(&self, servers: &Servers) -> impl Iterator<Item = (ReplicaSetId, Unready)> {
        let pods = self.pods.ids().map(|id| (id, &self.pods[id]));
        // Also report a terminating StatefulSet pod on a dead node, because it blocks its own replacement.
        let is_stuck = |pod: &PodRecord| {
            pod.node.is_some_and(|node| !self.nodes[node].is_in_contact())
                && self.stateful_set(pod.replica_set).is_some()
        };
        let unready = pods.filter(move |(_, pod)| !pod.ready && (pod.is_active() || is_stuck(pod)));
        let refused = self.replica_sets.entries().filter(|(_, set)| set.refused.pods > 0);
        let refused = refused.map(|(id, _)| (id, Unready::OverQuota));
        unready.map(move |(id, pod)| (pod.replica_set, self.why_unready(servers, id, pod))).chain(refused)
    }

    /// The most serious reason for which any pod of `service` is not ready, with that pod's replica set.
    pub(super) fn main_unready(&self, servers: &Servers, service: ServiceId) -> Option<(ReplicaSetId, Unready)> {
        let services = self.budget_peers.get(&service).map_or(std::slice::from_ref(&service), |peers| peers);
        let own = self.unready_pods(servers).filter(|(set, _)| services.contains(&self.replica_sets[*set].service));
        own.min_by_key(|(_, reason)| *reason)
    }

    fn why_unready(&self, servers: &Servers, id: PodId, pod: &PodRecord) -> Unready {
        let Some(replica) = pod.replica.map(|replica| &servers[replica]) else {
            return if self.waits_for_node(id) { Unready::Unschedulable } else { Unready::Starting };
        };
        let restart = pod.incident.filter(|incident| incident.action == Action::Restart);
        match (replica.reachability, restart) {
            (Reachability::Unreachable, _) => Unready::NodeDown,
            (_, Some(incident)) => Unready::Restarting(incident.cause),
            (Reachability::Listening, None) => Unready::FailingProbe,
            _ if replica.settings.down => Unready::FailingProbe,
            _ if pod.containers.restarts() > 0 => Unready::Restarting(Cause::Crash),
            _ => Unready::Starting,
        }
    }
}

/// The history of refused evictions.
#[derive(Clone, Debug, Default)]
pub(super) struct RefusalLog {
    periods: Vec<RefusedEvictions>,
}

impl RefusalLog {
    pub(super) fn periods(&self) -> &[RefusedEvictions] {
        &self.periods
    }

    fn open_period(&mut self, now: Time, service: ServiceId) -> Option<&mut RefusedEvictions> {
        self.periods.iter_mut().rfind(|period| period.service == service).filter(|period| period.is_open(now))
    }

    /// Records that the budget of a service has allowed an eviction.
    pub(super) fn allow(&mut self, now: Time, service: ServiceId) {
        if let Some(period) = self.open_period(now, service) {
            period.is_resolved = true;
        }
    }

    /// Records that the budget of a service has refused an eviction from `node`.
    pub(super) fn refuse(
        &mut self,
        now: Time,
        node: NodeId,
        service: ServiceId,
        budget: BudgetStatus,
        unready: Option<(ReplicaSetId, Unready)>,
    ) {
        let has_room = self.periods.len() < REFUSALS_MAX;
        match self.open_period(now, service) {
            Some(period) => {
                (period.last, period.budget) = (now, budget);
                // If the pod is now merely starting, keep an earlier, more serious reason such as `Unschedulable`: that
                // caused the delay.
                let is_starting = unready.is_some_and(|(_, reason)| reason >= Unready::FailingProbe);
                let earlier = period.unready.filter(|(_, was)| is_starting && *was < Unready::FailingProbe);
                period.unready = earlier.or(unready);
                if !period.nodes.contains(&node) {
                    period.nodes.push(node);
                }
            }
            None if has_room => self.periods.push(RefusedEvictions {
                service,
                nodes: vec![node],
                first: now,
                last: now,
                is_resolved: false,
                budget,
                unready,
            }),
            None => {}
        }
    }
}
