//! The order in which a replica set deletes pods when it scales down.
//!
//! Unscheduled, non-running and unready pods go first. Next come pods with a low deletion cost, pods that share a node
//! with others of the same owner, and young pods, which have fewer cached entries and connections. Ages are compared on
//! a log2 scale, with ties broken by the pod's random ID. A scale-down therefore does not always remove the newest
//! pods, which may all be in one zone.
//!
//! Source: Kubernetes, pkg/controller/controller_utils.go (`ActivePodsWithRanks`).

use std::cmp::Ordering;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SimDuration, Time};

use super::Phase;

/// The Kubernetes feature gates that affect which pods a replica set deletes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DeleteRank {
    /// Whether pods with a lower deletion cost are deleted first. Default: true.
    /// Upstream: Kubernetes `PodDeletionCost`.
    pub deletion_cost: bool,
    /// Whether pod ages are compared on a log2 scale instead of exactly. Default: true.
    /// Upstream: Kubernetes `LogarithmicScaleDown`.
    pub logarithmic: bool,
}

impl Default for DeleteRank {
    fn default() -> DeleteRank {
        DeleteRank { deletion_cost: true, logarithmic: true }
    }
}

/// A pod that may be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletable {
    /// Whether the pod is bound to a node.
    pub assigned: bool,
    /// The pod's phase.
    pub phase: Phase,
    /// Whether the pod is ready.
    pub ready: bool,
    /// The pod's deletion cost, which has no unit (`controller.kubernetes.io/pod-deletion-cost`).
    pub cost: i32,
    /// The number of active pods with the same owner on this pod's node, including this pod.
    pub colocated: u32,
    /// The time at which the pod became ready, if known.
    pub ready_since: Option<Time>,
    /// The highest restart count among the pod's containers.
    pub restarts: u32,
    /// When the pod was created, if known.
    pub created: Option<Time>,
    /// The tie-breaker between pods of similar age.
    pub id: u64,
}

impl DeleteRank {
    /// `Less` if the first pod is deleted before the second, `Equal` if neither comes first.
    ///
    /// As in Kubernetes, this is not a total order, because it is not transitive.
    pub fn compare(&self, now: Time, first: &Deletable, second: &Deletable) -> Ordering {
        let cost = |pod: &Deletable| if self.deletion_cost { pod.cost } else { 0 };
        (first.assigned.cmp(&second.assigned))
            .then_with(|| ordinal(first.phase).cmp(&ordinal(second.phase)))
            .then_with(|| first.ready.cmp(&second.ready))
            .then_with(|| cost(first).cmp(&cost(second)))
            .then_with(|| second.colocated.cmp(&first.colocated))
            .then_with(|| {
                // Compare restart counts only if the pods became ready at the same time. Otherwise the ready times
                // decide the order, or the IDs do if those times are close.
                let ids = || first.id.cmp(&second.id);
                let ready = |pod: &Deletable| pod.ready_since.filter(|_| pod.ready).map(stored);
                self.compare_ages(now, ready(first), ready(second), ids)
                    .or_else(|| Some(second.restarts.cmp(&first.restarts)).filter(|order| order.is_ne()))
                    .or_else(|| self.compare_ages(now, first.created.map(stored), second.created.map(stored), ids))
                    .unwrap_or(Ordering::Equal)
            })
    }

    /// Compares two pods by age: unknown ages sort first, then younger pods. On the logarithmic scale, two different
    /// ages within the same power of two are ordered by the tie-breaker `ids`. Returns `None` if the ages are equal.
    fn compare_ages(
        &self,
        now: Time,
        first: Option<Time>,
        second: Option<Time>,
        ids: impl FnOnce() -> Ordering,
    ) -> Option<Ordering> {
        (first != second).then(|| match (first, second) {
            (Some(first), Some(second)) if self.logarithmic => {
                magnitude(now.since(first)).cmp(&magnitude(now.since(second))).then_with(ids)
            }
            (Some(first), Some(second)) => second.cmp(&first),
            _ => first.is_some().cmp(&second.is_some()),
        })
    }

    /// The indices of `pods` in the order of their deletion.
    pub fn order(&self, now: Time, pods: &[Deletable]) -> Vec<usize> {
        let mut order: Vec<usize> = Vec::with_capacity(pods.len());
        for (index, pod) in pods.iter().enumerate() {
            // Use an insertion sort: `compare` is not a total order, which may make the standard library's sorts panic.
            let before = |&other: &usize| self.compare(now, &pods[other], pod) != Ordering::Greater;
            order.insert(order.partition_point(before), index);
        }
        order
    }
}

/// Ranks phases as pending, unknown, running. Terminated pods are not active, and rank with pending ones.
fn ordinal(phase: Phase) -> u8 {
    match phase {
        Phase::Pending | Phase::Succeeded | Phase::Failed => 0,
        Phase::Unknown => 1,
        Phase::Running => 2,
    }
}

/// Truncates a time to whole seconds, which is the precision of Kubernetes timestamps.
fn stored(instant: Time) -> Time {
    const SECOND: u64 = 1_000_000_000;
    Time::from_nanos(instant.as_nanos() / SECOND * SECOND)
}

/// The log2 of an age in nanoseconds. An age of zero gives `None`, which sorts first.
fn magnitude(age: SimDuration) -> Option<u32> {
    age.as_nanos().checked_ilog2()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Time = Time::from_nanos(1_000_000_000_000_000);

    fn ready(id: u64, age_secs: u64) -> Deletable {
        let since = Some(Time::from_nanos(NOW.as_nanos() - age_secs * 1_000_000_000));
        let assigned = true;
        let phase = Phase::Running;
        let ready = true;
        Deletable { assigned, phase, ready, cost: 0, colocated: 1, ready_since: since, restarts: 0, created: since, id }
    }

    #[test]
    fn pods_are_deleted_in_kubernetes_rank_order() {
        let pods = [
            ready(0, 9_000),
            Deletable { restarts: 3, ..ready(1, 9_000) },
            ready(2, 60),
            Deletable { colocated: 2, ..ready(3, 9_000) },
            Deletable { cost: -1, ..ready(4, 9_000) },
            Deletable { ready: false, ..ready(5, 9_000) },
            Deletable { phase: Phase::Pending, ready: false, ..ready(6, 9_000) },
            Deletable { assigned: false, phase: Phase::Pending, ready: false, ..ready(7, 9_000) },
        ];
        assert_eq!(DeleteRank::default().order(NOW, &pods), [7, 6, 5, 4, 3, 2, 1, 0]);
    }

    #[test]
    fn ages_are_compared_on_a_log_scale_by_default() {
        let rank = DeleteRank::default();
        let pods = [ready(9, 18_000), ready(3, 28_800), ready(5, 90_000)];
        assert_eq!(rank.order(NOW, &pods), [1, 0, 2]);
        assert_eq!(DeleteRank { logarithmic: false, ..rank }.order(NOW, &pods), [0, 1, 2]);
    }

    #[test]
    fn sorting_pods_does_not_panic_if_the_ranking_rules_are_not_transitive() {
        // Pod 1 precedes pod 2 by ID, 2 precedes 3 by restarts, and 3 precedes 1 by ID.
        let three = Deletable { id: 0, ..ready(0, 28_800) };
        let pods = [ready(1, 18_000), Deletable { restarts: 1, ..ready(2, 28_800) }, three];
        assert_eq!(DeleteRank::default().order(NOW, &pods.repeat(50)).len(), 150);
    }
}
