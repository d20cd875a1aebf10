//! The cluster autoscaler's settings, as a scenario file would write them.
//!
//! Defaults: cluster-autoscaler/FAQ.md, `config/const.go` and `main.go`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, forward_check};

use super::expander::{Expander, LeastWaste};
use crate::support::refuse::refuse;

/// When nodes are added and removed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterAutoscalerSettings {
    /// From one look at the cluster to the next.
    pub scan_interval: SimDuration,
    /// Which of several pools grows.
    pub expander: Expander,
    /// How long a pod waits before nodes are added for it.
    pub new_pod_scale_up_delay: SimDuration,
    /// Pods with a lower priority than this bring no nodes and keep none.
    pub expendable_pods_priority_cutoff: i32,
    /// A node that has not come after so long will not.
    pub max_node_provision_time: SimDuration,
    /// The most nodes in all pools together; 0 is no limit.
    pub max_nodes_total: u32,
    /// Whether nodes are removed at all.
    pub scale_down: bool,
    /// Whether nodes that are not ready are removed.
    pub scale_down_unready: bool,
    /// A node whose pods ask for no more than this share of it may be removed.
    pub scale_down_utilization_threshold: Ratio,
    /// How long a node must have been unneeded.
    pub scale_down_unneeded_time: SimDuration,
    /// How long a node that is not ready must have been unneeded.
    pub scale_down_unready_time: SimDuration,
    /// No node is removed for so long after one was added.
    pub scale_down_delay_after_add: SimDuration,
    /// No node is removed for so long after one was removed.
    pub scale_down_delay_after_delete: SimDuration,
    /// No node is removed for so long after a scale-up failed.
    pub scale_down_delay_after_failure: SimDuration,
    /// Whether pods of daemon sets are left out of a node's utilization.
    pub ignore_daemon_sets_utilization: bool,
    /// Whether pods of the node itself are left out of its utilization.
    pub ignore_mirror_pods_utilization: bool,
    /// The most nodes that are removed at a time.
    pub max_scale_down_parallelism: u32,
    /// The most nodes with pods that are removed at a time.
    pub max_drain_parallelism: u32,
    /// With more than this share of nodes not ready, and more than the count, nothing is done.
    pub max_total_unready: Ratio,
    /// With at most so many nodes not ready, all goes on.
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
    /// Whether the parameters make sense; the error says which does not, and why.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            self.scan_interval == SimDuration::ZERO,
            "scan_interval",
            "the autoscaler needs time between its looks"
        );
        if self.scale_down_utilization_threshold > Ratio::ONE {
            let threshold = self.scale_down_utilization_threshold;
            return Err(SettingsError::at(
                "scale_down_utilization_threshold",
                format_args!("{threshold} is more than all of it"),
            ));
        }
        refuse!(
            self.max_total_unready > Ratio::ONE,
            "max_total_unready",
            "{} is more than all of them",
            self.max_total_unready
        );
        if self.max_scale_down_parallelism == 0 {
            return Err(SettingsError::at(
                "max_scale_down_parallelism",
                format_args!("at least one node is removed at a time; scale_down turns removal off"),
            ));
        }
        Ok(())
    }

    forward_check!(pub fn check(&self));
}
