//! The kube-scheduler constants that are not configurable. The defaults of configurable values are in `settings`.
//!
//! Source: `pkg/scheduler/schedule_one.go` and `framework/plugins/{podtopologyspread,imagelocality}`.

use sim_core::{Bytes, Cores};

/// Clusters smaller than this have all of their nodes scored, and at least so many are looked for.
pub const MIN_FEASIBLE_NODES: usize = 100;
/// The share of nodes to find, in percent, for the smallest cluster that is not searched in full.
pub const NODES_TO_FIND_PERCENTAGE: usize = 50;
/// For each so many nodes the share sinks by one percent.
pub const NODES_A_PERCENT: usize = 125;
/// The share of nodes to find, in percent, for the largest clusters.
pub const MIN_NODES_TO_FIND_PERCENTAGE: usize = 5;

/// The best score that a plug-in gives.
pub const MAX_NODE_SCORE: i64 = 100;

/// What a container without a CPU request counts, in scores alone.
pub const UNSTATED_CPU: Cores = Cores::milli(100);
/// What a container without a memory request counts, in scores alone.
pub const UNSTATED_MEMORY: Bytes = Bytes::new(200 * 1024 * 1024);

/// The skew over hosts that the soft default spread waters down.
pub const DEFAULT_HOSTNAME_SKEW: u32 = 3;
/// The skew over zones that the soft default spread waters down.
pub const DEFAULT_ZONE_SKEW: u32 = 5;
/// The label whose value is a node's own.
pub const HOSTNAME_KEY: &str = "kubernetes.io/hostname";
/// The label of a node's zone.
pub const ZONE_KEY: &str = "topology.kubernetes.io/zone";
/// The label of a node's region.
pub const REGION_KEY: &str = "topology.kubernetes.io/region";
/// The taint of a node that is not ready.
pub const NOT_READY_TAINT: &str = "node.kubernetes.io/not-ready";
/// The taint of a node that is cordoned, which a pod may tolerate.
pub const UNSCHEDULABLE_TAINT: &str = "node.kubernetes.io/unschedulable";

/// The size of images on a node below which they do not matter.
pub const IMAGE_SIZE_MIN: Bytes = Bytes::new(23 << 20);
/// The size of an image on a node above which more does not matter, for each of a pod's containers.
pub const IMAGE_SIZE_MAX: Bytes = Bytes::new(1_000 << 20);
