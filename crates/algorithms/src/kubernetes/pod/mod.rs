//! Pods: the rules for starting, probing, restarting and deleting them.

pub mod backoff;
pub mod budget;
pub mod container;
pub mod delete_rank;
pub mod endpoints;
pub mod probe;
pub mod termination;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, Cores};

/// The phase of a pod (`status.phase`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// The pod has been accepted, but not all of its containers have started yet.
    Pending,
    /// The pod is bound to a node, and its containers have started.
    Running,
    /// All containers have exited successfully and will not be restarted.
    Succeeded,
    /// All containers have exited, at least one with a failure, and will not be restarted.
    Failed,
    /// The pod's node is not reporting its state.
    Unknown,
}

/// Compute resources that a node provides or a pod requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Resources {
    /// The amount of CPU, in cores. Default: 0.
    pub cpu: Cores,
    /// The amount of memory, in bytes with a unit. Default: 0.
    pub memory: Bytes,
}

/// The ID of a container instance, which changes on every restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContainerId(pub u32);

/// The restart policy of a pod's containers. Upstream: Kubernetes `spec.restartPolicy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RestartPolicy {
    /// Restarts a container whenever it exits.
    #[default]
    Always,
    /// Restarts a container only if it exits with a failure.
    OnFailure,
    /// Never restarts a container.
    Never,
}
