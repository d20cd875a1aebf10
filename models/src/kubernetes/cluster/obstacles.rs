//! Records what holds up drains and rollouts: refused evictions, and pods that do not become ready.
//!
//! These are the details that `kubectl drain` and `kubectl describe pod` would show. They never affect the simulation.

use sim_core::Time;

use super::PodRecord;
use crate::ids::{PodId, ReplicaSetId, ServiceId};
use crate::kubernetes::incident::{Action, Cause};
use crate::kubernetes::pod::budget::BudgetStatus;
use crate::place::{NodeId, Reachability};
use crate::world::World;

/// The most periods of refused evictions that are recorded.
const REFUSALS_MAX: usize = 10_000;

/// Why a pod is not ready. The reasons that matter most come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Unready {
    /// No node has room for it.
    Unschedulable,
    /// Its container has exited, or waits for a service that it needs.
    Restarting(Cause),
    /// Its node is down.
    NodeDown,
    /// It has started, but has not passed its probes.
    FailingProbe,
    /// Its image is being pulled, or its process is starting.
    Starting,
}

/// A period in which the disruption budget of a service refused all evictions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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
    /// The pods of the service that used up the budget, and why they were not ready.
    pub unready: Option<(ReplicaSetId, Unready)>,
}

impl RefusedEvictions {
    /// Whether a drain would still be retrying an eviction at `now`.
    pub fn is_open(&self, now: Time) -> bool {
        !self.is_resolved && now <= self.last + super::drain::RETRY
    }
}

impl World {
    /// The periods in which disruption budgets refused evictions, in order of their start.
    pub fn refused_evictions(&self) -> &[RefusedEvictions] {
        &self.cluster.refusals
    }

    /// The replica set of each pod that is not ready and not terminating, with the reason.
    pub fn unready_pods(&self) -> impl Iterator<Item = (ReplicaSetId, Unready)> {
        let pods = self.cluster.pods.ids().map(|id| (id, &self.cluster.pods[id]));
        let unready = pods.filter(|(_, pod)| pod.is_active() && !pod.ready);
        unready.map(|(id, pod)| (pod.replica_set, self.why_unready(id, pod)))
    }

    fn why_unready(&self, id: PodId, pod: &PodRecord) -> Unready {
        let Some(replica) = pod.replica.map(|replica| &self.servers[replica]) else {
            return if self.cluster.waits_for_node(id) { Unready::Unschedulable } else { Unready::Starting };
        };
        let restart = pod.incident.filter(|incident| incident.action == Action::Restart);
        match (replica.reachability, restart) {
            (Reachability::Unreachable, _) => Unready::NodeDown,
            (_, Some(incident)) => Unready::Restarting(incident.cause),
            (Reachability::Listening, None) => Unready::FailingProbe,
            _ if replica.settings.down => Unready::FailingProbe,
            _ if pod.restarts > 0 => Unready::Restarting(Cause::Crash),
            _ => Unready::Starting,
        }
    }

    /// Records that a pod's budget has allowed its eviction.
    pub(super) fn note_eviction(&mut self, now: Time, replica_set: ReplicaSetId) {
        let service = self.cluster.replica_sets[replica_set].service;
        let last = self.cluster.refusals.iter_mut().rfind(|period| period.service == service);
        if let Some(period) = last.filter(|period| period.is_open(now)) {
            period.is_resolved = true;
        }
    }

    /// Records that a pod's budget has refused its eviction from `node`.
    pub(super) fn note_refusal(&mut self, now: Time, node: NodeId, replica_set: ReplicaSetId, budget: BudgetStatus) {
        let sets = &self.cluster.replica_sets;
        let service = sets[replica_set].service;
        let unready = self.unready_pods().filter(|(set, _)| sets[*set].service == service).min_by_key(|(_, why)| *why);
        let refusals = &mut self.cluster.refusals;
        let has_room = refusals.len() < REFUSALS_MAX;
        match refusals.iter_mut().rfind(|period| period.service == service).filter(|period| period.is_open(now)) {
            Some(period) => {
                (period.last, period.budget) = (now, budget);
                // A pod that waited long for a node and is now starting was held up by the wait.
                let is_starting = unready.is_some_and(|(_, why)| why >= Unready::FailingProbe);
                let earlier = period.unready.filter(|(_, was)| is_starting && *was < Unready::FailingProbe);
                period.unready = earlier.or(unready);
                if !period.nodes.contains(&node) {
                    period.nodes.push(node);
                }
            }
            None if has_room => refusals.push(RefusedEvictions {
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
