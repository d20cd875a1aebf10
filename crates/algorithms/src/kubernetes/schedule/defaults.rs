//! The kube-scheduler constants that are not configurable. The defaults of configurable values are in `settings`.
//!
//! Source: `pkg/scheduler/schedule_one.go` and `framework/plugins/{podtopologyspread,imagelocality}`.

use sim_core::{Bytes, Cores};

/// The minimum number of feasible nodes to search for. Smaller clusters are searched in full.
pub const MIN_FEASIBLE_NODES: usize = 100;
/// The search for feasible nodes stops once this percentage of all nodes has been found feasible. `NODES_A_PERCENT`
/// lowers the percentage as the cluster grows.
pub const NODES_TO_FIND_PERCENTAGE: usize = 50;
/// The number of nodes that lowers `NODES_TO_FIND_PERCENTAGE` by one percentage point. With 1,000 nodes, the search for
/// feasible nodes stops at 50 - 1000 / 125 = 42%.
pub const NODES_A_PERCENT: usize = 125;
/// The lowest value to which a large cluster can reduce `NODES_TO_FIND_PERCENTAGE`.
pub const MIN_NODES_TO_FIND_PERCENTAGE: usize = 5;

/// The best score that a plug-in gives.
pub const MAX_NODE_SCORE: i64 = 100;

/// The CPU request assumed for scoring if a container has none.
pub const UNSTATED_CPU: Cores = Cores::milli(100);
/// The memory request assumed for scoring if a container has none.
pub const UNSTATED_MEMORY: Bytes = Bytes::new(200 * 1024 * 1024);

/// The `maxSkew` across nodes of the default soft spread constraint.
pub const DEFAULT_HOSTNAME_SKEW: u32 = 3;
/// The `maxSkew` across zones of the default soft spread constraint.
pub const DEFAULT_ZONE_SKEW: u32 = 5;
/// The label of a node's hostname, which is unique to the node.
pub const HOSTNAME_KEY: &str = "kubernetes.io/hostname";
/// The label of a node's zone.
pub const ZONE_KEY: &str = "topology.kubernetes.io/zone";
/// The label of a node's region.
pub const REGION_KEY: &str = "topology.kubernetes.io/region";
/// The taint of a node that is not ready.
pub const NOT_READY_TAINT: &str = "node.kubernetes.io/not-ready";
/// The taint of a node that is cordoned, which a pod may tolerate.
pub const UNSCHEDULABLE_TAINT: &str = "node.kubernetes.io/unschedulable";

/// The total image size below which a node's image locality score is 0.
pub const IMAGE_SIZE_MIN: Bytes = Bytes::new(23 << 20);
/// The image size per container at which a node's image locality score reaches its maximum.
pub const IMAGE_SIZE_MAX: Bytes = Bytes::new(1_000 << 20);
