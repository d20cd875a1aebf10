//! Defaults of Deployments, Argo Rollouts (utils/defaults/defaults.go) and Flagger (pkg/apis/flagger/v1beta1/canary.go,
//! pkg/controller/scheduler.go).

use models::rollout::analysis::CONSECUTIVE_ERROR_LIMIT;
use models::rollout::progressive::INTERVAL_MIN;
use models::rollout::progressive::ladder::TOTAL_WEIGHT;
use models::rollout::{Canary, Progressive, Rolling};
use sim_core::SimDuration;

use super::{Constant, amount, number, span};

/// The default replica count of a Deployment.
const REPLICAS: f64 = 1.0;
/// The number of successful, and of unsuccessful, analysis runs that Argo Rollouts keeps.
const HISTORY_LIMIT: f64 = 5.0;
/// The look-back window of Flagger's metric checks.
const METRIC_INTERVAL: SimDuration = SimDuration::from_secs(60);
/// The percentage of pods that must be ready before Flagger proceeds.
const READY_THRESHOLD: f64 = 100.0;

pub(super) fn deployment() -> Vec<Constant> {
    let rolling = Rolling::default();
    vec![
        amount(&["deployment.maxSurge"], rolling.max_surge),
        amount(&["deployment.maxUnavailable"], rolling.max_unavailable),
        span(&["deployment.progressDeadline"], rolling.progress_deadline),
        number(&["deployment.revisionHistoryLimit"], rolling.revision_history_limit),
        span(&["deployment.minReadySeconds"], rolling.min_ready),
        number(&["deployment.replicas"], REPLICAS),
    ]
}

pub(super) fn argo() -> Vec<Constant> {
    let canary = Canary::default();
    vec![
        number(&["argo.replicas"], REPLICAS),
        number(&["argo.revisionHistoryLimit"], Rolling::default().revision_history_limit),
        number(&["argo.analysisRunSuccessfulHistoryLimit", "argo.successfulRunHistoryLimit"], HISTORY_LIMIT),
        number(&["argo.analysisRunUnsuccessfulHistoryLimit", "argo.unsuccessfulRunHistoryLimit"], HISTORY_LIMIT),
        amount(&["argo.maxSurge"], canary.max_surge),
        amount(&["argo.maxUnavailable"], canary.max_unavailable),
        span(&["argo.progressDeadline"], canary.progress_deadline),
        span(&["argo.scaleDownDelay"], canary.scale_down_delay),
        span(&["argo.abortScaleDownDelay"], canary.abort_scale_down_delay),
        number(&["argo.consecutiveErrorLimit"], CONSECUTIVE_ERROR_LIMIT),
    ]
}

pub(super) fn flagger() -> Vec<Constant> {
    let progressive = Progressive::default();
    vec![
        span(&["flagger.interval", "flagger.analysisInterval"], progressive.interval),
        span(&["flagger.interval.min", "flagger.analysisInterval.min"], INTERVAL_MIN),
        span(&["flagger.metricInterval"], METRIC_INTERVAL),
        span(&["flagger.progressDeadline"], progressive.progress_deadline),
        number(&["flagger.threshold", "flagger.analysisThreshold"], progressive.threshold),
        number(&["flagger.maxWeight", "flagger.canaryMaxWeight"], TOTAL_WEIGHT),
        number(&["flagger.totalWeight"], TOTAL_WEIGHT),
        number(&["flagger.primaryReadyThreshold", "flagger.readyThreshold"], READY_THRESHOLD),
        number(&["flagger.canaryReadyThreshold"], READY_THRESHOLD),
    ]
}
