//! ResourceQuotas: the API server refuses a pod that would exceed one, and its controller retries with a backoff.
//!
//! A pod counts until it is gone, or until its grace period has passed on a node that is down. Source: Kubernetes 1.34,
//! `pkg/quota/v1/evaluator/core/pods.go` and the default rate limiter of a controller's work queue.

use gameday_algorithms::ids::{PodId, ReplicaSetId};
use sim_core::sim::Cx;
use sim_core::{EventHandle, SimDuration, Time};

use super::{Cluster, Command};
use crate::world::{Event, World};

/// The first and the longest delay before a controller tries again. It doubles with each failure.
const BACKOFF: (SimDuration, SimDuration) = (SimDuration::from_millis(5), SimDuration::from_secs(1_000));

/// Pods, requested millicores, requested bytes, and the limits in millicores and bytes.
pub type QuotaAmounts = [u64; 5];

#[derive(Clone)]
pub(super) struct Quota {
    hard: QuotaAmounts,
    /// The replica sets that it covers, each with what one of its pods uses.
    sets: Vec<(ReplicaSetId, QuotaAmounts)>,
    /// The replica sets of which it has admitted a new pod.
    admitted: Vec<ReplicaSetId>,
}

/// The pods of a replica set that a quota has refused.
#[derive(Clone, Default)]
pub(crate) struct Refused {
    /// They still count as being created.
    pub(crate) pods: u32,
    failures: u32,
    timer: Option<EventHandle>,
}

impl World {
    /// Adds a quota for `sets`, each with what one of its pods uses. Call this before the world starts.
    pub fn add_quota(&mut self, hard: QuotaAmounts, sets: Vec<(ReplicaSetId, QuotaAmounts)>) {
        self.cluster.quotas.push(Quota { hard, sets, admitted: Vec::new() });
    }

    /// For each quota, the replica sets of which it has admitted a pod. The initial pods do not count.
    pub fn admitted_by_quota(&self) -> Vec<Vec<ReplicaSetId>> {
        self.cluster.quotas.iter().map(|quota| quota.admitted.clone()).collect()
    }

    /// Handles the timer of a replica set whose pods were refused.
    pub(crate) fn end_quota_backoff(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        self.cluster.replica_sets[id].refused.timer = None;
        self.retry_refused_pods(cx, id);
    }

    /// Tries again to create the pods that a quota refused. A controller does so whenever its size or its pods change.
    pub(super) fn retry_refused_pods(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        let refused = &mut self.cluster.replica_sets[id].refused;
        refused.timer.take().into_iter().for_each(|timer| _ = cx.cancel(timer));
        for _ in 0..std::mem::take(&mut refused.pods) {
            self.command(cx, Command::Create { replica_set: id });
        }
    }
}

impl Cluster {
    /// Whether a quota has no room for another pod of a replica set.
    pub(super) fn exceeds_quota(&self, now: Time, id: ReplicaSetId) -> bool {
        let count = |set: ReplicaSetId| {
            let grace = self[set].template.termination.grace_period;
            let counts = |pod: &&PodId| self[**pod].deleting.is_none_or(|since| now <= since + grace);
            self[set].pods.iter().filter(counts).count() as u64
        };
        self.quotas.iter().any(|Quota { hard, sets, .. }| {
            let Some((_, own)) = sets.iter().find(|(set, _)| *set == id) else { return false };
            let used = |at: usize| sets.iter().map(move |(set, each)| count(*set).saturating_mul(each[at]));
            (0..hard.len()).any(|at| own[at] > 0 && used(at).fold(own[at], u64::saturating_add) > hard[at])
        })
    }

    fn record_admission(&mut self, id: ReplicaSetId) {
        for quota in &mut self.quotas {
            if !quota.admitted.contains(&id) && quota.sets.iter().any(|(set, _)| *set == id) {
                quota.admitted.push(id);
            }
        }
    }

    /// Puts off the creation of a pod that exceeds a quota. Returns whether it did.
    pub(super) fn refuses_pod(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) -> bool {
        let is_wanted = self.stateful_set(id).is_some() || self[id].staying() < self[id].desired;
        let is_refused = is_wanted && self.exceeds_quota(cx.now, id);
        if is_wanted && !is_refused {
            self.record_admission(id);
        }

        let refused = &mut self.replica_sets[id].refused;
        if is_refused {
            refused.pods += 1;
            if refused.timer.is_none() {
                let delay = BACKOFF.0.scale(f64::from(1_u32 << refused.failures.min(20))).min(BACKOFF.1);
                refused.timer = Some(cx.after(delay, Event::EndQuotaBackoff(id)));
                refused.failures += 1;
            }
        } else if refused.pods == 0 && self.replica_sets[id].creating == 1 {
            self.replica_sets[id].refused.failures = 0;
        }
        is_refused
    }
}
