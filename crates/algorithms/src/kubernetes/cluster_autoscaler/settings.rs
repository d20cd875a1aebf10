//! The scenario settings of the cluster autoscaler.
//!
//! Source of the defaults: cluster-autoscaler/FAQ.md, `config/const.go` and `main.go`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration};

use super::expander::{Expander, LeastWaste};
use crate::support::validation::refuse;

/// The Kubernetes cluster autoscaler: when nodes are added and removed.
///
/// Limitations: the model follows release 1.31, and 1.35 for which nodes can be removed. It omits accelerators,
/// balancing similar node groups, provisioning for future pods, cluster-wide CPU and memory limits, and local storage
/// that blocks a scale-down. For pods with volumes, a pool that spans zones acts as one node group per zone, with a
/// shared size limit and backoff. A real multi-zone node group may add its node in the wrong zone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterAutoscalerSettings {
    /// The time between evaluations of the cluster. Default: 10s. Upstream: Cluster Autoscaler `--scan-interval`.
    pub scan_interval: SimDuration,
    /// The strategy that chooses which node pool to scale up. Default: `LeastWaste`.
    /// Upstream: Cluster Autoscaler `--expander`.
    pub expander: Expander,
    /// The time that a pod must be pending before it triggers a scale-up. Default: 0s.
    /// Upstream: Cluster Autoscaler `--new-pod-scale-up-delay`.
    pub new_pod_scale_up_delay: SimDuration,
    /// Pods with a priority below this value neither trigger a scale-up nor block a scale-down. Default: -10.
    /// Upstream: Cluster Autoscaler `--expendable-pods-priority-cutoff`.
    pub expendable_pods_priority_cutoff: i32,
    /// The maximum time to wait for a new node before the scale-up counts as failed. Default: 15min.
    /// Upstream: Cluster Autoscaler `--max-node-provision-time`.
    pub max_node_provision_time: SimDuration,
    /// The maximum number of nodes across all pools. Default: 0, which means no limit.
    /// Upstream: Cluster Autoscaler `--max-nodes-total`.
    pub max_nodes_total: u32,
    /// Whether the autoscaler removes nodes. Default: true. Upstream: Cluster Autoscaler `--scale-down-enabled`.
    pub scale_down: bool,
    /// Whether the autoscaler removes unready nodes. Default: true.
    /// Upstream: Cluster Autoscaler `--scale-down-unready-enabled`.
    pub scale_down_unready: bool,
    /// The utilisation (pod requests divided by allocatable resources) at or below which a node can be removed.
    /// Default: 50%. Upstream: Cluster Autoscaler `--scale-down-utilization-threshold`.
    pub scale_down_utilization_threshold: Ratio,
    /// The time that a node must be unneeded before it is removed. Default: 10min.
    /// Upstream: Cluster Autoscaler `--scale-down-unneeded-time`.
    pub scale_down_unneeded_time: SimDuration,
    /// The time that an unready node must be unneeded before it is removed. Default: 20min.
    /// Upstream: Cluster Autoscaler `--scale-down-unready-time`.
    pub scale_down_unready_time: SimDuration,
    /// The time after a scale-up during which no node is removed. Default: 10min.
    /// Upstream: Cluster Autoscaler `--scale-down-delay-after-add`.
    pub scale_down_delay_after_add: SimDuration,
    /// The time after a node removal during which no other node is removed. Default: 0s.
    /// Upstream: Cluster Autoscaler `--scale-down-delay-after-delete`.
    pub scale_down_delay_after_delete: SimDuration,
    /// The time after a failed scale-up during which no node is removed. Default: 3min.
    pub scale_down_delay_after_failure: SimDuration,
    /// Whether DaemonSet pods are excluded from a node's utilisation. Default: false.
    /// Upstream: Cluster Autoscaler `--ignore-daemonsets-utilization`.
    pub ignore_daemon_sets_utilization: bool,
    /// Whether mirror (static) pods are excluded from a node's utilisation. Default: false.
    /// Upstream: Cluster Autoscaler `--ignore-mirror-pods-utilization`.
    pub ignore_mirror_pods_utilization: bool,
    /// The maximum number of nodes being removed at the same time. Default: 10.
    /// Upstream: Cluster Autoscaler `--max-scale-down-parallelism`.
    pub max_scale_down_parallelism: u32,
    /// The maximum number of non-empty nodes being drained at the same time. Default: 1.
    /// Upstream: Cluster Autoscaler `--max-drain-parallelism`.
    pub max_drain_parallelism: u32,
    /// The percentage of unready nodes above which the autoscaler halts, if `ok_total_unready_count` is also exceeded.
    /// Default: 45%. Upstream: Cluster Autoscaler `--max-total-unready-percentage`.
    pub max_total_unready: Ratio,
    /// The number of unready nodes that is tolerated regardless of `max_total_unready`. Default: 3.
    /// Upstream: Cluster Autoscaler `--ok-total-unready-count`.
    pub ok_total_unready_count: u32,
}

impl Default for ClusterAutoscalerSettings {
    fn default() -> ClusterAutoscalerSettings {
        ClusterAutoscalerSettings {
            scan_interval: SimDuration::from_secs(10),
            expander: Expander::LeastWaste(LeastWaste::default()),
            new_pod_scale_up_delay: SimDuration::ZERO,
            expendable_pods_priority_cutoff: -10,
            max_node_provision_time: SimDuration::from_secs(900),
            max_nodes_total: 0,
            scale_down: true,
            scale_down_unready: true,
            scale_down_utilization_threshold: Ratio::new(0.5),
            scale_down_unneeded_time: SimDuration::from_secs(600),
            scale_down_unready_time: SimDuration::from_secs(1_200),
            scale_down_delay_after_add: SimDuration::from_secs(600),
            scale_down_delay_after_delete: SimDuration::ZERO,
            scale_down_delay_after_failure: SimDuration::from_secs(180),
            ignore_daemon_sets_utilization: false,
            ignore_mirror_pods_utilization: false,
            max_scale_down_parallelism: 10,
            max_drain_parallelism: 1,
            max_total_unready: Ratio::new(0.45),
            ok_total_unready_count: 3,
        }
    }
}

impl ClusterAutoscalerSettings {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.scan_interval == SimDuration::ZERO, "scan_interval", "must be greater than 0s");
        if self.scale_down_utilization_threshold > Ratio::ONE {
            let threshold = self.scale_down_utilization_threshold;
            return Err(SettingsError::at(
                "scale_down_utilization_threshold",
                format_args!("must be at most 100%, found {threshold}"),
            ));
        }
        refuse!(
            self.max_total_unready > Ratio::ONE,
            "max_total_unready",
            "must be at most 100%, found {}",
            self.max_total_unready
        );
        if self.max_scale_down_parallelism == 0 {
            return Err(SettingsError::at(
                "max_scale_down_parallelism",
                format_args!("must be at least 1; set `scale_down: false` to disable scale-down"),
            ));
        }
        Ok(())
    }
}
