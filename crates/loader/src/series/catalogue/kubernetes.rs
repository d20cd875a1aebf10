//! The metrics of kube-state-metrics, the kubelet and cAdvisor.
//!
//! The jobs and target labels are those of kube-prometheus. A value that the simulation can never produce, such as the
//! node condition `DiskPressure`, is not listed, so a rule that needs it is reported as not evaluable.

use super::{Family, Group, Need, Source, metric};

/// Builds a label list that consists of the `job` and `instance` labels of kube-state-metrics, followed by `$labels`.
macro_rules! state {
    ($labels:literal) => {
        concat!("job=kube-state-metrics instance=kube-state-metrics ", $labels)
    };
}

const CONTAINERS: &[Family] = &[
    metric("container_cpu_usage_seconds_total", "", "CPU time used").basic(),
    metric("container_cpu_cfs_periods_total", "", "CFS periods with work").needs(Need::CpuLimit).basic(),
    metric("container_cpu_cfs_throttled_periods_total", "", "throttled CFS periods").needs(Need::CpuLimit).basic(),
    metric("container_cpu_cfs_throttled_seconds_total", "", "CPU time lost to throttling").needs(Need::CpuLimit),
    metric("container_spec_cpu_quota", "", "CFS quota, in microseconds").needs(Need::CpuLimit),
    metric("container_spec_cpu_period", "", "CFS period, in microseconds"),
    metric("container_memory_working_set_bytes", "", "memory in use").needs(Need::Memory),
    metric("container_memory_usage_bytes", "", "the same, because there is no page cache").needs(Need::Memory),
    metric("container_memory_rss", "", "the same").needs(Need::Memory),
    metric("container_spec_memory_limit_bytes", "", "memory limit, or 0"),
];

pub(super) const CADVISOR_BY_SERVICE: Group = Group::new(
    "cAdvisor",
    Source::CadvisorByService,
    "job instance<target metrics_path=/metrics/cadvisor node namespace pod container image name<container_id",
    CONTAINERS,
);

pub(super) const CADVISOR: Group = Group::new(
    "cAdvisor, if a rule names the kubelet's job",
    Source::Cadvisor,
    "job=kubelet instance<node metrics_path=/metrics/cadvisor node namespace pod container image name<container_id",
    CONTAINERS,
);

pub(super) const KUBELET: Group = Group::new(
    "Kubelet",
    Source::Kubelet,
    "job=kubelet instance<node metrics_path=/metrics node",
    &[
        metric("up", "", "1 if the kubelet was scraped successfully; only if a rule names this job"),
        metric("kubelet_node_name", "", "always 1"),
        metric("kubelet_running_pods", "", "pods on the node"),
    ],
)
.cluster_wide();

pub(super) const STATE: Group = Group::new(
    "kube-state-metrics",
    Source::State,
    state!(""),
    &[metric("up", "", "1 if kube-state-metrics was scraped successfully; only if a rule names this job")],
)
.cluster_wide();

const WAITING: &str = "container reason:ContainerCreating|PodInitializing|CrashLoopBackOff";
const EXITED: &str = "container reason:OOMKilled|Error|Unknown";
const RESOURCES: &str = "container node resource:cpu|memory unit:core|byte";

pub(super) const PODS: Group = Group::new(
    "Pods",
    Source::State,
    state!("namespace pod uid<target"),
    &[
        metric("kube_pod_info", "node created_by_kind<owner_kind created_by_name<owner_name", "always 1"),
        metric("kube_pod_labels", "label_*", "always 1"),
        metric("kube_pod_owner", "owner_kind owner_name owner_is_controller=true", "always 1"),
        metric("kube_pod_status_phase", "phase:Pending|Running|Succeeded", "1 for the current phase"),
        metric("kube_pod_status_ready", "condition:true|false|unknown", "1 for the status of the Ready condition"),
        metric("kube_pod_status_scheduled", "condition:true|false|unknown", "the same for PodScheduled"),
        metric("kube_pod_status_unschedulable", "", "1 while no node fits the pod"),
        metric("kube_pod_status_reason", "reason=SchedulingGated", "always 0"),
        metric("kube_pod_container_info", "container image", "always 1"),
        metric("kube_pod_container_status_ready", "container", "1 if the container's probes pass"),
        metric("kube_pod_container_status_running", "container", "1 if it runs"),
        metric("kube_pod_container_status_waiting", "container", "1 if it waits to start"),
        metric("kube_pod_container_status_waiting_reason", WAITING, "1 while it waits"),
        metric("kube_pod_container_status_last_terminated_reason", EXITED, "1 once it has restarted"),
        metric("kube_pod_container_status_restarts_total", "container", "its restarts").basic(),
        metric("kube_pod_container_resource_requests", RESOURCES, "its requests"),
        metric("kube_pod_container_resource_limits", RESOURCES, "its limits").needs(Need::Limits),
        init("kube_pod_init_container_status_ready", "container"),
        init("kube_pod_init_container_status_running", "container"),
        init("kube_pod_init_container_status_waiting", "container"),
        init("kube_pod_init_container_status_waiting_reason", WAITING),
        init("kube_pod_init_container_status_last_terminated_reason", EXITED),
        init("kube_pod_init_container_status_restarts_total", "container").basic(),
    ],
);

const fn init(name: &'static str, labels: &'static str) -> Family {
    metric(name, labels, "for init containers and native sidecars").needs(Need::InitContainers)
}

pub(super) const DEPLOYMENTS: Group = Group::new(
    "Deployments",
    Source::State,
    state!("namespace deployment<workload"),
    &[
        metric("kube_deployment_labels", "label_*", "always 1"),
        metric("kube_deployment_spec_replicas", "", "desired replicas").basic(),
        metric("kube_deployment_status_replicas", "", "current replicas").basic(),
        metric("kube_deployment_status_replicas_ready", "", "ready replicas"),
        metric("kube_deployment_status_replicas_available", "", "the same").basic(),
        metric("kube_deployment_status_replicas_unavailable", "", "replicas that are missing or not ready").basic(),
        metric("kube_deployment_status_replicas_updated", "", "replicas of the latest version"),
        metric(
            "kube_deployment_status_condition",
            "condition:Available|Progressing status:true|false|unknown \
             reason:MinimumReplicasAvailable|MinimumReplicasUnavailable|NewReplicaSetAvailable|ReplicaSetUpdated|\
             ProgressDeadlineExceeded",
            "1 for the status of each condition",
        ),
        metric("kube_deployment_metadata_generation", "", "1 plus the number of released versions"),
        metric("kube_deployment_status_observed_generation", "", "the same"),
    ],
)
.needs(Need::Deployment);

pub(super) const REPLICA_SETS: Group = Group::new(
    "ReplicaSets",
    Source::State,
    state!("namespace replicaset"),
    &[
        metric("kube_replicaset_owner", "owner_kind<kind owner_name<workload owner_is_controller=true", "always 1"),
        metric("kube_replicaset_spec_replicas", "", "desired replicas"),
        metric("kube_replicaset_status_replicas", "", "current replicas"),
        metric("kube_replicaset_status_ready_replicas", "", "ready replicas"),
    ],
)
.needs(Need::ReplicaSets);

pub(super) const STATEFUL_SETS: Group = Group::new(
    "StatefulSets",
    Source::State,
    state!("namespace statefulset<owner_name"),
    &[
        metric("kube_statefulset_replicas", "", "desired replicas").basic(),
        metric("kube_statefulset_status_replicas", "", "pods, including those that are terminating"),
        metric("kube_statefulset_status_replicas_ready", "", "ready replicas").basic(),
        metric("kube_statefulset_status_replicas_available", "", "the same"),
        metric("kube_statefulset_status_replicas_current", "", "replicas of the stable version"),
        metric("kube_statefulset_status_replicas_updated", "", "replicas of the latest version"),
        metric("kube_statefulset_status_current_revision", "revision<replicaset", "1 for the stable version"),
        metric("kube_statefulset_status_update_revision", "revision<replicaset", "1 for the latest version"),
        metric("kube_statefulset_metadata_generation", "", "1 plus the number of released versions"),
        metric("kube_statefulset_status_observed_generation", "", "the same"),
    ],
)
.needs(Need::StatefulSet);

pub(super) const DAEMON_SETS: Group = Group::new(
    "DaemonSets",
    Source::State,
    state!("namespace daemonset<workload"),
    &[
        metric("kube_daemonset_status_desired_number_scheduled", "", "desired pods"),
        metric("kube_daemonset_status_current_number_scheduled", "", "current pods"),
        metric("kube_daemonset_status_updated_number_scheduled", "", "pods of the latest version"),
        metric("kube_daemonset_status_number_ready", "", "ready pods"),
        metric("kube_daemonset_status_number_available", "", "the same"),
        metric("kube_daemonset_status_number_unavailable", "", "pods that are missing or not ready"),
    ],
)
.needs(Need::DaemonSet);

pub(super) const AUTOSCALERS: Group = Group::new(
    "HorizontalPodAutoscalers",
    Source::State,
    state!("namespace horizontalpodautoscaler<autoscaler"),
    &[
        metric(
            "kube_horizontalpodautoscaler_info",
            "scaletargetref_kind<kind scaletargetref_name<workload",
            "always 1",
        ),
        metric("kube_horizontalpodautoscaler_spec_min_replicas", "", "minimum replicas"),
        metric("kube_horizontalpodautoscaler_spec_max_replicas", "", "maximum replicas"),
        metric("kube_horizontalpodautoscaler_status_current_replicas", "", "the workload's `spec.replicas`"),
        metric("kube_horizontalpodautoscaler_status_desired_replicas", "", "the same"),
        metric(
            "kube_horizontalpodautoscaler_status_condition",
            "condition:AbleToScale|ScalingActive|ScalingLimited status:true|false|unknown",
            "1 for the status of each condition",
        )
        .needs(Need::Hpa),
    ],
)
.needs(Need::Autoscaler);

pub(super) const BUDGETS: Group = Group::new(
    "PodDisruptionBudgets",
    Source::State,
    state!("namespace poddisruptionbudget<budget"),
    &[
        metric("kube_poddisruptionbudget_status_expected_pods", "", "pods that the budget covers"),
        metric("kube_poddisruptionbudget_status_desired_healthy", "", "pods that must be ready"),
        metric("kube_poddisruptionbudget_status_current_healthy", "", "ready pods"),
        metric("kube_poddisruptionbudget_status_pod_disruptions_allowed", "", "evictions that are allowed"),
    ],
)
.needs(Need::Budget);

const CAPACITY: &str = "resource:cpu|memory|pods unit:core|byte|integer";

pub(super) const NODES: Group = Group::new(
    "Nodes",
    Source::State,
    state!("node"),
    &[
        metric("kube_node_info", "", "always 1"),
        metric(
            "kube_node_status_condition",
            "condition:Ready|MemoryPressure status:true|false|unknown",
            "1 for the status of each condition",
        ),
        metric("kube_node_spec_unschedulable", "", "1 if the node is cordoned"),
        metric("kube_node_spec_taint", "key value effect:NoSchedule|PreferNoSchedule|NoExecute", "1 for each taint"),
        metric("kube_node_status_allocatable", CAPACITY, "resources for pods").needs(Need::Pools),
        metric("kube_node_status_capacity", CAPACITY, "the same").needs(Need::Pools),
    ],
)
.cluster_wide();
