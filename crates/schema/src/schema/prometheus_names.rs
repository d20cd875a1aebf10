//! Schema of the names in Prometheus series: a service's `metadata`, and `monitoring.mappings`.

use indexmap::IndexMap;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::PodSelector;

/// The names under which a service runs in your cluster. They appear in the labels of Prometheus series, so that
/// alert rules select the service as they do in production, and they identify the service in telemetry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceMetadata {
    /// The `namespace` label. Default: default. Upstream: Kubernetes `metadata.namespace`.
    pub namespace: Option<String>,
    /// Name of the Kubernetes workload, which is also the prefix of its pods' names. Default: the service's name.
    /// Upstream: Kubernetes `metadata.name`.
    pub name: Option<String>,
    /// Kind of the workload. Default: StatefulSet if `stateful` is set, otherwise Deployment. Upstream: Kubernetes
    /// `kind`.
    pub kind: Option<ControllerKind>,
    /// Name of the Kubernetes Service, which is the `job` and `service` label. Default: `name`.
    pub service: Option<String>,
    /// Name of the HorizontalPodAutoscaler. Default: `name`.
    pub autoscaler: Option<String>,
    /// Name of the PodDisruptionBudget. Default: `name`.
    pub budget: Option<String>,
    /// Pod labels that Prometheus copies to the series of the service's pods. Default: `app`, with the service's name.
    pub labels: IndexMap<String, String>,
    /// Selects the service's pods in your cluster, and no others. The Chaos Mesh export leaves out the faults on a
    /// service without one. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<PodSelector>,
    /// Other names of the service in traces, logs and metrics, such as its `service.name` or host name. Only
    /// calibration reads them. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
}

/// The kind of a Kubernetes workload, which decides the kube-state-metrics series that describe it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ControllerKind {
    /// A Deployment, with `kube_deployment_*` and `kube_replicaset_*` series.
    Deployment,
    /// A StatefulSet, with `kube_statefulset_*` series.
    StatefulSet,
    /// A DaemonSet, with `kube_daemonset_*` series.
    DaemonSet,
    /// A Rollout of Argo Rollouts, with `kube_replicaset_*` series.
    Rollout,
}

impl ControllerKind {
    /// The kind as Kubernetes spells it.
    pub fn label(self) -> &'static str {
        match self {
            ControllerKind::Deployment => "Deployment",
            ControllerKind::StatefulSet => "StatefulSet",
            ControllerKind::DaemonSet => "DaemonSet",
            ControllerKind::Rollout => "Rollout",
        }
    }
}

/// Gives simulated series the metric name, label names and label values that your rules use. `values` applies first,
/// then `rename`, then `labels`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SeriesMapping {
    /// The simulated metric. Name a histogram without `_bucket`, `_sum` or `_count`. Default: all metrics.
    pub metric: Option<String>,
    /// Your name for `metric`. If set, the mapping creates a copy of the metric, and leaves the original unchanged.
    pub name: Option<String>,
    /// Restricts the mapping to the series of this service. Default: all series.
    pub service: Option<String>,
    /// Replacements of label values, from simulated to yours, by label: `{"job": {"shop": "prod/shop"}}`. Default:
    /// none.
    pub values: IndexMap<String, IndexMap<String, String>>,
    /// Replacements of label names, from simulated to yours: `{"code": "status_code"}`. Default: none.
    pub rename: IndexMap<String, String>,
    /// Labels to set on every series: `{"cluster": "eu-1"}`. An empty value removes the label. Default: none.
    pub labels: IndexMap<String, String>,
}
