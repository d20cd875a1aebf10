//! Schema of the rules that admit, place and evict pods.

use std::borrow::Cow;

use models::schedule::{self, Effect};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, Cores, SimDuration};

use super::{Pod, Scenario, Service};

/// What creates and replaces the pods of a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PodOwner {
    /// A Deployment or a StatefulSet, which keeps `replicas` pods.
    #[default]
    Controller,
    /// A DaemonSet, or the kubelet for a static pod. Each node that the pod's rules allow has one, so `replicas` counts
    /// only in estimates. A drain leaves these pods alone, and they stay on a lost node.
    DaemonSet,
    /// Nothing replaces a pod that is evicted or lost.
    Nobody,
}

/// A ResourceQuota: limits on the totals of some services' pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Quota {
    /// The services whose pods count. Default: all.
    pub services: Vec<String>,
    /// The most pods. Default: no limit. Upstream: Kubernetes `pods`.
    pub pods: Option<u32>,
    /// The most CPU that they request. Default: no limit. Upstream: Kubernetes `requests.cpu`.
    pub cpu: Option<Cores>,
    /// The most memory that they request. Default: no limit. Upstream: Kubernetes `requests.memory`.
    pub memory: Option<Bytes>,
    /// The highest sum of their CPU limits. Default: no limit. Upstream: Kubernetes `limits.cpu`.
    pub cpu_limit: Option<Cores>,
    /// The highest sum of their memory limits. Default: no limit. Upstream: Kubernetes `limits.memory`.
    pub memory_limit: Option<Bytes>,
}

/// The resources that a container runtime needs for each pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Overhead {
    /// CPU, in cores. Default: 0.
    pub cpu: Cores,
    /// Memory, in bytes with a unit. Default: 0.
    pub memory: Bytes,
}

/// A toleration, which allows a pod to run on nodes with matching taints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Toleration {
    /// The taint key to match. If empty or omitted, all keys match. Upstream: Kubernetes `spec.tolerations[].key`.
    pub key: String,
    /// The taint value to match. If omitted, all values match, like the operator `Exists`.
    /// Upstream: Kubernetes `spec.tolerations[].value`.
    pub value: Option<String>,
    /// The taint effect to match. If omitted, all effects match. Upstream: Kubernetes `spec.tolerations[].effect`.
    pub effect: Option<Effect>,
    /// How long the pod stays on a node with a matching NoExecute taint. A lost node has the taint
    /// `node.kubernetes.io/unreachable`. Default: for ever. Upstream: Kubernetes `tolerationSeconds`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stays_for: Option<SimDuration>,
}

impl Toleration {
    /// The taints that this toleration matches, as the scheduler takes them.
    pub fn matcher(&self) -> schedule::Toleration {
        schedule::Toleration { key: self.key.clone(), value: self.value.clone(), effect: self.effect }
    }
}

impl Scenario {
    /// The service `name` as it is in `version`. It is owned if that version has its own pod template or probes.
    pub fn service_at(&self, name: &str, version: &str) -> Cow<'_, Service> {
        let mut service = Cow::Borrowed(&self.services[name]);
        let first = self.releases.iter().find(|release| release.service == name && release.version.name == version);
        let Some(version) = first.map(|release| &release.version) else { return service };

        if let Some(probes) = &version.probes {
            service.to_mut().probes = probes.clone();
        }
        if let Some(pod) = &version.pod {
            service.to_mut().pod = Pod {
                pull: pod.pull.clone().or_else(|| service.pod.pull.clone()),
                startup: pod.startup.clone().or_else(|| service.pod.startup.clone()),
                warm_up: pod.warm_up.or(service.pod.warm_up),
                ..pod.clone()
            };
        }
        service
    }
}
