//! PodDisruptionBudgets: limits on voluntary evictions.
//!
//! Drains, the cluster autoscaler and preemption consult the budget. Rolling updates, replica scale-downs and crashes
//! do not.
//!
//! Source: Kubernetes, pkg/controller/disruption/disruption.go and pkg/registry/core/pod/storage/eviction.go.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Phase;
use crate::kubernetes::amount::Amount;

/// A PodDisruptionBudget (PDB): limits voluntary evictions, such as those of a node drain. Percentages round up for
/// both `MinAvailable` and `MaxUnavailable`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum DisruptionBudget {
    /// The minimum number or percentage of pods that must stay healthy. Upstream: Kubernetes `spec.minAvailable`.
    MinAvailable(Amount),
    /// The maximum number or percentage of pods that can be unavailable. Upstream: Kubernetes `spec.maxUnavailable`.
    MaxUnavailable(Amount),
}

/// The pods that a disruption budget covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guarded<'a> {
    /// The number of pods.
    pub pods: u32,
    /// The number of pods that are ready and not terminating.
    pub healthy: u32,
    /// The desired replica count of each controller that owns some of the pods.
    pub scales: &'a [u32],
}

/// The status of a disruption budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BudgetStatus {
    /// The expected number of pods.
    pub expected: u32,
    /// Pods that must be healthy.
    pub desired: u32,
    /// Pods that are healthy.
    pub healthy: u32,
    /// Healthy pods that may be evicted now.
    pub allowed: u32,
}

impl DisruptionBudget {
    /// Computes the budget's status for the given pods.
    pub fn status(self, guarded: &Guarded<'_>) -> BudgetStatus {
        // Pods without a controller do not contribute to the expected count.
        let scale = guarded.scales.iter().fold(0, |sum: u32, &scale| sum.saturating_add(scale));
        let (expected, desired) = match self {
            DisruptionBudget::MinAvailable(Amount::Count(count)) => (guarded.pods, count),
            DisruptionBudget::MinAvailable(share) => (scale, share.of_rounded_up(scale)),
            DisruptionBudget::MaxUnavailable(amount) => (scale, scale.saturating_sub(amount.of_rounded_up(scale))),
        };
        let healthy = guarded.healthy;
        let allowed = if expected == 0 { 0 } else { healthy.saturating_sub(desired) };
        BudgetStatus { expected, desired, healthy, allowed }
    }
}

impl BudgetStatus {
    /// Returns whether a pod may be evicted. An eviction that counts against the budget reduces `allowed` by one.
    pub fn evict(&mut self, phase: Phase, ready: bool) -> bool {
        if matches!(phase, Phase::Pending | Phase::Succeeded | Phase::Failed) {
            return true;
        }
        if !ready && self.desired > 0 && self.healthy >= self.desired {
            return true;
        }
        let allowed = self.allowed > 0;
        self.allowed = self.allowed.saturating_sub(1);
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(budget: &str, pods: u32, healthy: u32, scales: &[u32]) -> BudgetStatus {
        crate::test_settings::read::<DisruptionBudget>(budget).unwrap().status(&Guarded { pods, healthy, scales })
    }

    #[test]
    fn percentages_round_up_for_min_available_and_max_unavailable() {
        assert_eq!(status("MinAvailable(\"34%\")", 3, 3, &[3]).allowed, 1);
        assert_eq!(status("MaxUnavailable(\"30%\")", 7, 7, &[7]).allowed, 3);
        assert_eq!(status("MinAvailable(\"28%\")", 22, 9, &[11, 11]).desired, 7);
    }

    #[test]
    fn pods_without_a_controller_are_evictable_only_with_an_absolute_min_available() {
        assert_eq!(status("MinAvailable(3)", 4, 4, &[]).allowed, 1);
        assert_eq!(status("MinAvailable(\"28%\")", 4, 4, &[]).allowed, 0);
        assert_eq!(status("MaxUnavailable(1)", 4, 4, &[]).allowed, 0);
    }

    #[test]
    fn evicting_a_ready_pod_consumes_the_disruption_budget() {
        let mut status = status("MaxUnavailable(1)", 3, 3, &[3]);
        assert!(status.evict(Phase::Pending, false), "a pending pod can always be evicted");
        assert!(status.evict(Phase::Running, false), "an unready pod can be evicted while the budget is met");
        assert!(status.evict(Phase::Running, true));
        assert!(!status.evict(Phase::Running, true));
    }
}
