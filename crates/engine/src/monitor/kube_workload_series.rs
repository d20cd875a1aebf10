//! Exports the series of kube-state-metrics for Kubernetes workloads, their autoscalers and their disruption budgets.
//!
//! A service's replica groups are exported together as one Deployment or DaemonSet. StatefulSets, autoscalers and
//! disruption budgets are exported per group.

use gameday_loader::layout::Layout;
use gameday_loader::schema::ControllerKind;
use gameday_loader::series::{ServiceNames, Source};
use models::cluster::{ReplicaSetObject, WorkloadObject};
use models::rollout::Rollout;
use models::scale::{Autoscaler, Reason};

use super::scrape::{STATUSES, Scrape, Subject, status};

#[derive(Clone)]
pub(super) struct Workloads {
    /// The service of each replica set.
    owners: Vec<usize>,
    /// The rollout strategy of each service.
    rollouts: Vec<Rollout>,
    /// The minimum and maximum replica count of each replica group's autoscaler, indexed by the group's replica set.
    bounds: Vec<Option<(u32, u32)>>,
}

/// The summed replica counts of one or more Kubernetes workloads, such as Deployments.
struct Replicas {
    desired: u32,
    current: u32,
    ready: u32,
    updated: u32,
    generation: u32,
}

impl Replicas {
    fn from_workloads(workloads: &[WorkloadObject]) -> Replicas {
        let sets = || workloads.iter().flat_map(|workload| &workload.sets);
        Replicas {
            desired: workloads.iter().map(|workload| workload.desired).sum(),
            current: sets().map(|set| set.active).sum(),
            ready: sets().map(|set| set.ready).sum(),
            updated: workloads.iter().map(|workload| workload.sets[workload.update].active).sum(),
            generation: 1 + workloads.iter().map(|workload| workload.releases).sum::<u32>(),
        }
    }
}

impl Workloads {
    pub(super) fn new(layout: &Layout<'_>) -> Workloads {
        let services = || layout.scenario.services.values();
        let mut bounds = Vec::new();
        for service in services() {
            for group in service.all_groups() {
                let autoscaler = group.autoscaler.as_ref().unwrap_or(&service.autoscaler);
                let limits = autoscaler.limits().filter(|_| !matches!(autoscaler, Autoscaler::Kpa(_)));
                bounds.push(limits.map(|limits| (limits.min, limits.max)));
            }
        }
        Workloads {
            owners: layout.pods.iter().map(|pods| usize::from(pods.service.0)).collect(),
            rollouts: services().map(|service| service.filled_rollout()).collect(),
            bounds,
        }
    }

    pub(super) fn scrape(&self, scrape: &mut Scrape, workloads: &[WorkloadObject], names: &[ServiceNames]) {
        let owner = |workload: &WorkloadObject| self.owners[usize::from(workload.sets[0].id.0)];
        for groups in workloads.chunk_by(|left, right| owner(left) == owner(right)) {
            let service = owner(&groups[0]);
            let names = &names[service];
            let subject = Subject::new(Source::State, Some(service), &[]);
            match names.kind {
                ControllerKind::Deployment => deployment(scrape, subject, groups, &self.rollouts[service]),
                ControllerKind::DaemonSet => daemon_set(scrape, subject, &Replicas::from_workloads(groups)),
                _ => {}
            }
            for workload in groups {
                let head = usize::from(workload.sets[0].id.0);
                let fields = ["owner_name", "autoscaler", "budget"].map(|field| (field, names.set_field(head, field)));
                let subject = Subject { fields: &fields, ..subject };
                match names.kind {
                    ControllerKind::StatefulSet => stateful_set(scrape, subject, workload, names),
                    ControllerKind::DaemonSet => {}
                    _ => workload.sets.iter().for_each(|set| replica_set(scrape, subject, set, names)),
                }
                autoscaler(scrape, subject, workload, self.bounds[head]);
                if let Some(budget) = workload.budget {
                    let counts = [
                        ("expected_pods", budget.expected),
                        ("desired_healthy", budget.desired),
                        ("current_healthy", budget.healthy),
                        ("pod_disruptions_allowed", budget.allowed),
                    ];
                    gauges(scrape, subject, "kube_poddisruptionbudget_status_", &counts);
                }
            }
        }
    }
}

/// Exports gauges whose names begin with `prefix`.
fn gauges(scrape: &mut Scrape, subject: Subject<'_>, prefix: &str, counts: &[(&str, u32)]) {
    for (suffix, count) in counts {
        scrape.sample(subject, &[prefix, suffix].concat(), &[], f64::from(*count));
    }
}

fn deployment(scrape: &mut Scrape, subject: Subject<'_>, groups: &[WorkloadObject], rollout: &Rollout) {
    let Replicas { desired, current, ready, updated, generation } = Replicas::from_workloads(groups);
    let counts = [
        ("labels", 1),
        ("spec_replicas", desired),
        ("status_replicas", current),
        ("status_replicas_ready", ready),
        ("status_replicas_available", ready),
        ("status_replicas_unavailable", desired.saturating_sub(ready)),
        ("status_replicas_updated", updated),
        ("metadata_generation", generation),
        ("status_observed_generation", generation),
    ];
    gauges(scrape, subject, "kube_deployment_", &counts);
    let max_unavailable = rollout.bounds(desired).filter(|_| matches!(rollout, Rollout::Rolling(_)));
    let is_available = ready >= desired.saturating_sub(max_unavailable.map_or(0, |(_, unavailable)| unavailable));
    let is_stuck = groups.iter().any(|workload| workload.is_stuck);
    let progress = match groups.iter().all(|workload| workload.current == workload.update) {
        _ if is_stuck => "ProgressDeadlineExceeded",
        true => "NewReplicaSetAvailable",
        false => "ReplicaSetUpdated",
    };
    let availability = if is_available { "MinimumReplicasAvailable" } else { "MinimumReplicasUnavailable" };
    for (condition, holds, reason) in [("Available", is_available, availability), ("Progressing", !is_stuck, progress)]
    {
        let fields = [("condition", condition), ("reason", reason)];
        scrape.one_of(subject, "kube_deployment_status_condition", &fields, ("status", STATUSES), status(holds));
    }
}

fn daemon_set(scrape: &mut Scrape, subject: Subject<'_>, replicas: &Replicas) {
    let counts = [
        ("desired_number_scheduled", replicas.desired),
        ("current_number_scheduled", replicas.current),
        ("updated_number_scheduled", replicas.updated),
        ("number_ready", replicas.ready),
        ("number_available", replicas.ready),
        ("number_unavailable", replicas.desired.saturating_sub(replicas.ready)),
    ];
    gauges(scrape, subject, "kube_daemonset_status_", &counts);
}

fn replica_set(scrape: &mut Scrape, subject: Subject<'_>, set: &ReplicaSetObject, names: &ServiceNames) {
    let fields = [("replicaset", names.set_field(usize::from(set.id.0), "replicaset"))];
    let counts = [
        ("owner", 1),
        ("spec_replicas", set.desired),
        ("status_replicas", set.active),
        ("status_ready_replicas", set.ready),
    ];
    if set.exists {
        gauges(scrape, Subject { fields: &fields, ..subject }, "kube_replicaset_", &counts);
    }
}

fn stateful_set(scrape: &mut Scrape, subject: Subject<'_>, workload: &WorkloadObject, names: &ServiceNames) {
    let Replicas { desired, ready, updated, generation, .. } = Replicas::from_workloads(std::slice::from_ref(workload));
    let counts = [
        ("replicas", desired),
        ("status_replicas", workload.sets.iter().map(|set| set.pods).sum()),
        ("status_replicas_ready", ready),
        ("status_replicas_available", ready),
        ("status_replicas_current", workload.sets[workload.current].active),
        ("status_replicas_updated", updated),
        ("metadata_generation", generation),
        ("status_observed_generation", generation),
    ];
    gauges(scrape, subject, "kube_statefulset_", &counts);
    for (family, index) in [
        ("kube_statefulset_status_current_revision", workload.current),
        ("kube_statefulset_status_update_revision", workload.update),
    ] {
        let revision = names.set_field(usize::from(workload.sets[index].id.0), "replicaset");
        scrape.sample(subject, family, &[("replicaset", revision)], 1.0);
    }
}

/// Exports an autoscaler's series. The replica bounds come from the running HPA, because an operator may have changed
/// them. Other autoscalers use the `declared` bounds.
fn autoscaler(scrape: &mut Scrape, subject: Subject<'_>, workload: &WorkloadObject, declared: Option<(u32, u32)>) {
    let Some((min, max)) = workload.hpa.map(|(bounds, _)| (bounds.min, bounds.max)).or(declared) else { return };
    let counts = [
        ("info", 1),
        ("spec_min_replicas", min),
        ("spec_max_replicas", max),
        // The HPA reads the desired size of its target, so the surge pods of a rollout do not count.
        ("status_current_replicas", workload.desired),
        ("status_desired_replicas", workload.desired),
    ];
    gauges(scrape, subject, "kube_horizontalpodautoscaler_", &counts);
    let Some((_, conditions)) = workload.hpa else { return };
    for (condition, holds) in [
        ("AbleToScale", Some(true)),
        ("ScalingActive", conditions.active.map(|reason| reason == Reason::ValidMetricFound)),
        ("ScalingLimited", conditions.limited.map(|reason| reason != Reason::DesiredWithinRange)),
    ] {
        let family = "kube_horizontalpodautoscaler_status_condition";
        let fields = [("condition", condition)];
        holds
            .into_iter()
            .for_each(|holds| scrape.one_of(subject, family, &fields, ("status", STATUSES), status(holds)));
    }
}
