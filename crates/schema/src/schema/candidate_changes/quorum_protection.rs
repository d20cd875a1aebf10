//! Filters out candidate changes that would let node drains evict the majority of a StatefulSet's pods.
//!
//! A scenario does not say whether the pods of a StatefulSet form a quorum, as ZooKeeper's do. The simulation could
//! therefore show no harm from a change that would stop the real system, so such changes are not offered.

use models::amount::Amount;
use models::pod::budget::DisruptionBudget;
use sim_core::strategy::CandidateChange;

use crate::schema::{Scenario, Service};
use crate::text::{Path, Segment, key};

impl Service {
    /// Whether a disruption budget that allows `unavailable` pods to be down could leave a StatefulSet without a
    /// majority. A single pod is exempt: it has no quorum, and the simulation already shows its eviction as an outage.
    pub(super) fn could_lose_majority(&self, unavailable: Amount) -> bool {
        let count = self.replica_count();
        let (min, max) = self.autoscaler.limits().map_or((count, count), |limits| (limits.min, limits.max));
        // Check the smallest possible replica count, but at least 2, because the smallest set loses its majority first.
        let pods = min.max(2);
        self.stateful.is_some() && pods <= max && unavailable.of_rounded_up(pods) >= pods.div_ceil(2)
    }
}

impl Scenario {
    /// Whether `change` scales a StatefulSet up so far that its disruption budget's fixed `minAvailable` is no longer a
    /// majority of the pods.
    pub(super) fn outgrows_budget(&self, change: &CandidateChange) -> bool {
        let path = Path::parse(&change.path).unwrap_or_default().0;
        let [_, Segment::Key(name), ..] = &path[..] else { return false };
        self.services_named(Some(name)).filter(|(_, service)| service.stateful.is_some()).any(|(name, service)| {
            let Some(DisruptionBudget::MinAvailable(Amount::Count(kept))) = service.budget else { return false };
            let is_majority = |pods: u32| kept > pods / 2;
            let count = service.replica_count();
            let grown = match change.path.strip_prefix(&format!("services.{}.", key(name))) {
                Some("replicas" | "autoscaler.max") => change.value.parse().ok(),
                // Assume that a newly added autoscaler may double the replica count.
                Some("autoscaler") if service.autoscaler.limits().is_none() => Some(count.saturating_mul(2)),
                _ => None,
            };
            count > 1 && is_majority(count) && grown.is_some_and(|pods| !is_majority(pods))
        })
    }
}
