//! Defaults of the cluster autoscaler.

use models::cluster_autoscaler::{ClusterAutoscalerSettings, UNREMOVABLE_RECHECK_TIME};
use sim_core::SimDuration;

use super::{Constant, number, span, text};

// The following constants are not modelled.

const GPU_UTILIZATION_THRESHOLD: f64 = 0.5;
const EXPANDER: &str = "least-waste";
const NON_EMPTY_CANDIDATES: u32 = 30;
const CANDIDATES_POOL_RATIO: f64 = 0.1;
const CANDIDATES_POOL_MIN: u32 = 50;
const EMPTY_BULK_DELETE_MAX: u32 = 10;
const GRACEFUL_TERMINATION_MAX: SimDuration = SimDuration::from_secs(600);
const NODE_DELETE_DELAY: SimDuration = SimDuration::from_secs(5);
const INACTIVITY_MAX: SimDuration = SimDuration::from_secs(600);
const FAILING_TIME_MAX: SimDuration = SimDuration::from_secs(900);

pub(super) fn table() -> Vec<Constant> {
    let settings = ClusterAutoscalerSettings::default();
    vec![
        span(&["ca.scanInterval"], settings.scan_interval),
        span(&["ca.scaleDownUnneededTime"], settings.scale_down_unneeded_time),
        span(&["ca.scaleDownDelayAfterAdd"], settings.scale_down_delay_after_add),
        span(&["ca.scaleDownDelayAfterDelete"], settings.scale_down_delay_after_delete),
        span(&["ca.scaleDownDelayAfterFailure"], settings.scale_down_delay_after_failure),
        span(&["ca.scaleDownUnreadyTime"], settings.scale_down_unready_time),
        number(
            &["ca.scaleDownUtilizationThreshold", "ca.utilizationThreshold"],
            settings.scale_down_utilization_threshold.fraction(),
        ),
        number(&["ca.scaleDownGpuUtilizationThreshold"], GPU_UTILIZATION_THRESHOLD),
        span(&["ca.maxNodeProvisionTime"], settings.max_node_provision_time),
        number(&["ca.maxTotalUnreadyPercentage"], settings.max_total_unready.fraction() * 100.0),
        number(&["ca.okTotalUnreadyCount"], settings.ok_total_unready_count),
        span(&["ca.newPodScaleUpDelay"], settings.new_pod_scale_up_delay),
        text(&["ca.expander"], EXPANDER),
        number(&["ca.scaleDownNonEmptyCandidatesCount"], NON_EMPTY_CANDIDATES),
        number(&["ca.scaleDownCandidatesPoolRatio"], CANDIDATES_POOL_RATIO),
        number(&["ca.scaleDownCandidatesPoolMinCount"], CANDIDATES_POOL_MIN),
        number(&["ca.maxEmptyBulkDelete"], EMPTY_BULK_DELETE_MAX),
        span(&["ca.maxGracefulTermination"], GRACEFUL_TERMINATION_MAX),
        number(&["ca.maxNodesTotal"], settings.max_nodes_total),
        span(&["ca.unremovableNodeRecheckTimeout"], UNREMOVABLE_RECHECK_TIME),
        number(&["ca.expendablePodsPriorityCutoff"], settings.expendable_pods_priority_cutoff),
        span(&["ca.nodeDeleteDelayAfterTaint"], NODE_DELETE_DELAY),
        number(&["ca.maxScaleDownParallelism"], settings.max_scale_down_parallelism),
        number(&["ca.maxDrainParallelism"], settings.max_drain_parallelism),
        span(&["ca.maxInactivity"], INACTIVITY_MAX),
        span(&["ca.maxFailingTime"], FAILING_TIME_MAX),
    ]
}
