//! The names of services, pods and nodes in the labels of series.

use models::pod::container::{ContainerKind, ContainerUsage};
use models::scale::Autoscaler;
use sim_core::rng::hash_name;

use super::catalogue::Need;
use crate::layout::{Caller, Layout};
use crate::schema::{ControllerKind, Service};

/// The names of a service in the labels of series.
#[derive(Clone, Debug)]
pub struct ServiceNames {
    /// The service's name in the scenario.
    pub name: String,
    /// The Kubernetes namespace.
    pub namespace: String,
    /// The name of the service's Deployment or other Kubernetes workload.
    pub workload: String,
    /// The kind of the service's Kubernetes workload, such as Deployment.
    pub kind: ControllerKind,
    /// The name of the Kubernetes Service, which is also the Prometheus job.
    pub job: String,
    /// The names of the containers in the service's pods, beginning with the main container.
    pub containers: Vec<String>,
    /// The names of the service's endpoints.
    pub endpoints: Vec<String>,
    /// The labels on the series that the service's processes export. If two have the same name, the first wins.
    pub(super) target_labels: Vec<(String, String)>,
    /// The Kubernetes labels of the service's pods.
    pub(super) pod_labels: Vec<(String, String)>,
    /// The label fields, as (name, value), that are the same in all of the service's series.
    pub(super) constants: Vec<(&'static str, String)>,
    /// One entry per replica set: its `ReplicaSetId`, and the label fields that are the same in all of its series.
    pub(super) sets: Vec<(usize, Vec<(&'static str, String)>)>,
    /// The width to which the serial number at the end of a pod name is zero-padded.
    digits: usize,
    pub(super) replicas: u32,
    pub(super) features: Vec<Need>,
}

impl ServiceNames {
    pub(super) fn all(layout: &Layout<'_>) -> Vec<ServiceNames> {
        let services = &layout.scenario.services;
        let mut all: Vec<ServiceNames> =
            services.iter().map(|(name, service)| ServiceNames::new(name, service)).collect();
        for (id, pods) in layout.pods.iter().enumerate() {
            let index = usize::from(pods.service.0);
            all[index].add_set(&services[index], id, &pods.name, pods.version);
        }
        for site in &layout.sites {
            match site.caller {
                Caller::Service(caller) => all[usize::from(caller.0)].features.push(Need::Calls),
                Caller::Workload(_) => all[usize::from(site.callee.0)].features.push(Need::Traffic),
                Caller::Probes | Caller::Component(_) => {}
            }
        }
        for index in layout.scenario.releases.iter().filter_map(|release| services.get_index_of(&release.service)) {
            all[index].features.push(Need::Releases);
        }
        all
    }

    fn new(name: &str, service: &Service) -> ServiceNames {
        let metadata = service.metadata.clone().unwrap_or_default();
        let namespace = metadata.namespace.unwrap_or_else(|| "default".to_owned());
        let workload = metadata.name.unwrap_or_else(|| name.to_owned());
        let job = metadata.service.unwrap_or_else(|| workload.clone());
        let usual = if service.stateful.is_some() { ControllerKind::StatefulSet } else { ControllerKind::Deployment };
        let kind = metadata.kind.unwrap_or(usual);
        let main = service.main_container(name).to_owned();
        let others = service.pod.containers.iter().map(|container| container.name.clone());
        let app = ("app".to_owned(), name.to_owned());
        let target_labels: Vec<(String, String)> = metadata.labels.into_iter().chain([app]).collect();
        let constants = vec![
            ("name", name.to_owned()),
            ("namespace", namespace.clone()),
            ("workload", workload.clone()),
            ("kind", kind.label().to_owned()),
            ("job", job.clone()),
            ("host", format!("{job}.{namespace}.svc.cluster.local")),
            ("main", main.clone()),
        ];
        ServiceNames {
            name: name.to_owned(),
            containers: std::iter::once(main).chain(others).collect(),
            endpoints: service.endpoints.keys().cloned().collect(),
            pod_labels: target_labels.iter().cloned().chain(service.pod.labels.clone()).collect(),
            sets: Vec::new(),
            digits: if service.metadata.is_some() && kind != ControllerKind::StatefulSet { 5 } else { 1 },
            replicas: service.replica_count(),
            features: features(service, kind),
            namespace,
            workload,
            kind,
            job,
            target_labels,
            constants,
        }
    }

    /// Adds a replica set. `title` is its name in reports.
    fn add_set(&mut self, service: &Service, id: usize, title: &str, version: &str) {
        let target = title.replace(' ', "-");
        let is_group = service.groups.len() > 1 && self.sets.len() < service.groups.len();
        let group = if is_group { format!("-{}", self.sets.len()) } else { String::new() };
        let named = |name: Option<&String>| format!("{}{group}", name.unwrap_or(&self.workload));
        let metadata = service.metadata.as_ref();
        let hash = hash_name(&format!("{target}/{}", self.sets.len())) >> 24;
        let replica_set = format!("{}-{hash:010x}", self.workload);
        let (owner_kind, owner) = match self.kind {
            ControllerKind::StatefulSet => (self.kind.label(), named(None)),
            ControllerKind::DaemonSet => (self.kind.label(), self.workload.clone()),
            _ => ("ReplicaSet", replica_set.clone()),
        };
        // Use Kubernetes-style pod names only for StatefulSets and services with `metadata`. Other pods have the same
        // names as in gameday's reports.
        let is_real = metadata.is_some() || self.kind == ControllerKind::StatefulSet;
        let fields = vec![
            ("pod_prefix", if is_real { owner.clone() } else { target.clone() }),
            ("target_prefix", target),
            ("owner_kind", owner_kind.to_owned()),
            ("owner_name", owner),
            ("replicaset", replica_set),
            ("version", version.to_owned()),
            ("image", format!("{}:{version}", self.workload)),
            ("autoscaler", named(metadata.and_then(|metadata| metadata.autoscaler.as_ref()))),
            ("budget", named(metadata.and_then(|metadata| metadata.budget.as_ref()))),
        ];
        self.sets.push((id, fields));
    }

    /// Returns the (name, value) fields from which the metric labels of replica set `id` are built.
    pub fn set_fields(&self, id: usize) -> impl Iterator<Item = (&'static str, &str)> {
        let own = self.sets.iter().filter(move |(known, _)| *known == id).flat_map(|(_, fields)| fields);
        own.map(|(field, value)| (*field, value.as_str()))
    }

    /// Returns the value of the label field `name` for replica set `id`, or the empty string if it has none.
    pub fn set_field(&self, id: usize, name: &str) -> &str {
        self.set_fields(id).find(|(field, _)| *field == name).map_or("", |(_, value)| value)
    }

    /// The name of a pod.
    pub fn pod(&self, set: usize, serial: u32) -> String {
        format!("{}-{serial:0digits$}", self.set_field(set, "pod_prefix"), digits = self.digits)
    }

    /// The `instance` label of a pod, which is unique in the scenario.
    pub fn target(&self, set: usize, serial: u32) -> String {
        format!("{}-{serial}", self.set_field(set, "target_prefix"))
    }
}

fn features(service: &Service, kind: ControllerKind) -> Vec<Need> {
    let others = || service.pod.containers.iter();
    let groups = service.all_groups();
    let autoscalers = || groups.iter().map(|group| group.autoscaler.as_ref().unwrap_or(&service.autoscaler));
    let has_cpu_limit = service.pod.cpu_limit.is_some() || others().any(|other| other.cpu_limit.is_some());
    let has_memory_limit = service.memory.is_some() || others().any(|other| other.memory_limit.is_some());
    let all = [
        (Need::Nothing, true),
        (Need::Deployment, kind == ControllerKind::Deployment),
        (Need::ReplicaSets, matches!(kind, ControllerKind::Deployment | ControllerKind::Rollout)),
        (Need::StatefulSet, kind == ControllerKind::StatefulSet),
        (Need::DaemonSet, kind == ControllerKind::DaemonSet),
        (
            Need::Autoscaler,
            autoscalers().any(|autoscaler| autoscaler.limits().is_some() && !matches!(autoscaler, Autoscaler::Kpa(_))),
        ),
        (Need::Hpa, autoscalers().any(|autoscaler| matches!(autoscaler, Autoscaler::Hpa(_)))),
        (Need::Budget, service.budget.is_some()),
        (Need::CpuLimit, has_cpu_limit),
        (Need::Limits, has_cpu_limit || has_memory_limit),
        (Need::Memory, service.memory.is_some() || others().any(|other| other.usage != ContainerUsage::default())),
        (Need::InitContainers, others().any(|other| other.kind != ContainerKind::Sidecar)),
    ];
    all.into_iter().filter(|(_, has)| *has).map(|(need, _)| need).collect()
}

/// Formats a node's name as `<pool>-<number>`. A node that is dedicated to one pod has no pool, and is named
/// `node-<id>`.
pub fn node_name(pool: Option<&str>, number: u32) -> String {
    format!("{}-{number}", pool.unwrap_or("node"))
}

/// Converts a Kubernetes label key to a valid Prometheus label name.
pub fn label_name(key: &str) -> String {
    key.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
}
