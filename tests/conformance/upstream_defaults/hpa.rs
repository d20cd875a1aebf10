//! Defaults of the Horizontal Pod Autoscaler.

use models::scale::Hpa;
use models::scale::hpa::CPU_UTILIZATION;
use models::scale::hpa::behavior::{
    Behavior, Directions, POLICY_PERIOD_MAX, POLICY_PERIOD_MIN, Policy, STABILIZATION_WINDOW_MAX,
};
use models::scale::hpa::rates::{LEGACY_SCALE_UP_FACTOR, LEGACY_SCALE_UP_MINIMUM};

use super::{Constant, number, span};

/// The number of autoscalers that are reconciled concurrently. The model has no such limit.
const CONCURRENT_SYNCS: u32 = 5;

pub(super) fn table() -> Vec<Constant> {
    let hpa = Hpa::up_to(1);
    let Directions { up, down } = Behavior::default().filled(hpa.downscale_stabilization);
    let [Policy::Pods { value: up_pods, period }, Policy::Percent { value: up_share, .. }] = up.policies[..] else {
        panic!("upwards so many pods or such a share of them, whichever is more");
    };
    let [Policy::Percent { value: down_share, .. }] = down.policies[..] else {
        panic!("downwards a share of the pods");
    };
    vec![
        span(&["hpa.syncPeriod", "hpa.horizontalPodAutoscalerSyncPeriod"], hpa.sync_period),
        span(&["hpa.downscaleStabilization", "hpa.scaleDown.stabilizationWindow"], hpa.downscale_stabilization),
        span(&["hpa.cpuInitializationPeriod"], hpa.cpu_initialization),
        span(&["hpa.initialReadinessDelay"], hpa.initial_readiness_delay),
        number(&["hpa.tolerance"], hpa.tolerance.fraction()),
        number(&["hpa.concurrentSyncs", "hpa.concurrentHorizontalPodAutoscalerSyncs"], CONCURRENT_SYNCS),
        number(&["hpa.scaleUp.defaultPods"], up_pods),
        number(&["hpa.scaleUp.defaultPercent"], up_share.fraction() * 100.0),
        span(&["hpa.scaleUp.stabilizationWindow", "hpa.upscaleStabilization"], up.window),
        number(&["hpa.scaleDown.defaultPercent"], down_share.fraction() * 100.0),
        span(&["hpa.policyPeriod", "hpa.scaleUp.defaultPeriod", "hpa.scaleDown.defaultPeriod"], period),
        span(&["hpa.policyPeriod.min"], POLICY_PERIOD_MIN),
        span(&["hpa.policyPeriod.max"], POLICY_PERIOD_MAX),
        span(&["hpa.stabilizationWindow.max"], STABILIZATION_WINDOW_MAX),
        number(&["hpa.defaultMinReplicas"], hpa.min),
        number(&["hpa.defaultCpuUtilization", "hpa.defaultCPUUtilizationPercentage"], CPU_UTILIZATION),
        number(&["hpa.legacyScaleUpLimitFactor", "hpa.scaleUpLimitFactor"], LEGACY_SCALE_UP_FACTOR),
        number(&["hpa.legacyScaleUpLimitMinimum", "hpa.scaleUpLimitMinimum"], LEGACY_SCALE_UP_MINIMUM),
    ]
}
