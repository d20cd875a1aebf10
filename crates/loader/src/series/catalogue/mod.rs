//! The catalogue of simulated metrics, with their labels. `labels.rs` defines the syntax of the label lists.

mod kubernetes;
mod requests;

use super::Part;

/// The exporter of a metric. All request metrics of one exporter build their labels from the same sample fields, such
/// as the pod and the status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Prometheus itself, which generates series such as `up` for each pod that it scrapes.
    Target,
    /// The process or its proxy, depending on `monitoring.http_metrics`.
    Http,
    /// The proxy in front of a service, for the rules that `monitoring.slos` generates.
    Slo,
    /// Server-side instrumentation in each process, which measures the requests that the process handles.
    Server,
    /// Client-side instrumentation in each process, which measures outgoing calls.
    Client,
    /// The OpenTelemetry Collector, which derives metrics from the server spans of all processes.
    Spans,
    /// The sidecars of a service mesh.
    Mesh,
    /// The ingress proxy, which measures the requests arriving from the scenario's traffic sources.
    Edge,
    /// cAdvisor, with the `job` label set to the container's service.
    CadvisorByService,
    /// cAdvisor, with the `job` label set to the kubelet.
    Cadvisor,
    /// Each kubelet.
    Kubelet,
    /// kube-state-metrics.
    State,
    /// The release controller.
    Releases,
    /// The scenario's components, such as caches and queues, which export their own metrics.
    Components,
}

/// What a service or scenario must have for a metric to exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Deployment,
    ReplicaSets,
    StatefulSet,
    DaemonSet,
    Autoscaler,
    Hpa,
    Budget,
    CpuLimit,
    Limits,
    Memory,
    InitContainers,
    Calls,
    Traffic,
    Releases,
    Components,
    Pools,
}

impl Need {
    /// The message for a scenario that does not meet this requirement.
    pub(super) fn unmet_message(self) -> &'static str {
        match self {
            Need::Nothing => "the scenario has no such service",
            Need::Deployment | Need::ReplicaSets => "no service is a Deployment",
            Need::StatefulSet => "no service is a StatefulSet",
            Need::DaemonSet => "no service is a DaemonSet",
            Need::Autoscaler | Need::Hpa => "no service has a HorizontalPodAutoscaler",
            Need::Budget => "no service has a disruption `budget`",
            Need::CpuLimit => "no container has a CPU limit",
            Need::Limits => "no container has a resource limit",
            Need::Memory => "no service sets `memory`",
            Need::InitContainers => "no pod has an init container",
            Need::Calls => "no service calls another",
            Need::Traffic => "no workload sends requests",
            Need::Releases => "the scenario has no releases",
            Need::Components => "the scenario has no components",
            Need::Pools => "the scenario has no `nodes`",
        }
    }
}

/// Metrics that have the same exporter and share labels.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) title: &'static str,
    pub(super) source: Source,
    /// Whether each series belongs to a service.
    pub(super) is_per_service: bool,
    need: Need,
    pub(super) labels: &'static str,
    pub(super) families: &'static [Family],
}

impl Group {
    const fn new(title: &'static str, source: Source, labels: &'static str, families: &'static [Family]) -> Group {
        Group { title, source, is_per_service: true, need: Need::Nothing, labels, families }
    }

    const fn needs(self, need: Need) -> Group {
        Group { need, ..self }
    }

    const fn cluster_wide(self) -> Group {
        Group { is_per_service: false, ..self }
    }

    /// Returns what a scenario must have to export the metric `family`. It defaults to this group's requirement.
    pub(super) fn need(&self, family: &Family) -> Need {
        if family.need == Need::Nothing { self.need } else { family.need }
    }
}

/// A gauge, counter or histogram.
#[derive(Debug)]
pub(super) struct Family {
    pub(super) name: &'static str,
    /// The family's labels in addition to those of its group.
    pub(super) labels: &'static str,
    pub(super) about: &'static str,
    pub(super) buckets: Option<Buckets>,
    /// Whether `--export openmetrics` writes this metric even if no rule queries it.
    pub(super) is_basic: bool,
    need: Need,
}

/// The unit and default bounds of a histogram.
#[derive(Clone, Copy, Debug)]
pub(super) struct Buckets {
    pub(super) per_second: f64,
    pub(super) bounds: &'static [f64],
}

const fn metric(name: &'static str, labels: &'static str, about: &'static str) -> Family {
    Family { name, labels, about, buckets: None, is_basic: false, need: Need::Nothing }
}

impl Family {
    const fn seconds(self, bounds: &'static [f64]) -> Family {
        Family { buckets: Some(Buckets { per_second: 1.0, bounds }), ..self }
    }

    const fn milliseconds(self, bounds: &'static [f64]) -> Family {
        Family { buckets: Some(Buckets { per_second: 1e3, bounds }), ..self }
    }

    const fn needs(self, need: Need) -> Family {
        Family { need, ..self }
    }

    const fn basic(self) -> Family {
        Family { is_basic: true, ..self }
    }

    /// Lists the kinds of series in this metric, each with its name suffix. A gauge or counter has a single value, and
    /// a histogram has buckets, a sum and a count.
    pub(super) fn parts(&self) -> &'static [(Part, &'static str)] {
        match self.buckets {
            None => &[(Part::Value, "")],
            Some(_) => &[(Part::Buckets, "_bucket"), (Part::Sum, "_sum"), (Part::Count, "_count")],
        }
    }
}

const RELEASES: Group = Group::new(
    "Releases",
    Source::Releases,
    "service<name",
    &[
        metric("deployment_duration_seconds", "", "duration of finished releases")
            .seconds(&sim_core::results::DEPLOYMENT_BOUNDS_S),
        metric("deployment_success_total", "", "successful releases"),
        metric("rollback_total", "reason<rollback_reason", "releases that were rolled back"),
    ],
)
.needs(Need::Releases);

const COMPONENTS: Group = Group::new(
    "Components",
    Source::Components,
    "component reading",
    &[metric("component_reading", "", "a metric of a queue, pool or cache: a gauge, or a counter since time zero")],
)
.cluster_wide()
.needs(Need::Components);

/// All metrics. Where several have the same name, the first is the default.
pub(super) static GROUPS: [Group; 23] = [
    requests::TARGETS,
    requests::HTTP,
    requests::SERVERS,
    requests::CLIENTS,
    requests::SPANS,
    requests::ISTIO,
    requests::INGRESS_NGINX,
    requests::NGINX,
    requests::SLO,
    kubernetes::CADVISOR_BY_SERVICE,
    kubernetes::CADVISOR,
    kubernetes::KUBELET,
    kubernetes::STATE,
    kubernetes::PODS,
    kubernetes::DEPLOYMENTS,
    kubernetes::REPLICA_SETS,
    kubernetes::STATEFUL_SETS,
    kubernetes::DAEMON_SETS,
    kubernetes::AUTOSCALERS,
    kubernetes::BUDGETS,
    kubernetes::NODES,
    RELEASES,
    COMPONENTS,
];
