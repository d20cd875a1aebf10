//! Schema of the selector by which an exported experiment finds a service's pods in a real cluster.

use models::schedule::{Labels, Requirement};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

/// Selects the pods of one service in your cluster. It must match no other pod in the service's namespace. All its
/// conditions must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PodSelector {
    /// Labels that the pods have. Default: none. Upstream: Kubernetes `spec.selector.matchLabels`.
    pub labels: Labels,
    /// Further conditions on their labels. Default: none. Upstream: Kubernetes `spec.selector.matchExpressions`.
    pub expressions: Vec<Requirement>,
    /// Name of the only pod, for a Pod without a controller. Default: any name.
    pub pod: Option<String>,
    /// Name of the StatefulSet whose pods are numbered from 0, such as `db` for `db-0`. An experiment needs it to hit
    /// a particular pod. Default: none.
    pub stateful_set: Option<String>,
}
