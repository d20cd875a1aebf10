//! Exports the series of pods and containers: `up`, cAdvisor's resource usage, and the status in kube-state-metrics.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use gameday_loader::schema::{PodContainer, Service};
use gameday_loader::series::{ServiceNames, Source};
use models::cluster::{ContainerObject, ContainerState, PodObject};
use models::place::Place;
use models::pod::Phase;
use models::pod::container::ContainerKind;
use models::self_healing::Cause;
use models::service::ReplicaId;
use models::world::World;
use sim_core::{Bytes, Cores, Time};

use super::exporters::Losses;
use super::nodes::{Node, NodeKey};
use super::scrape::{Key, STATUSES, Scrape, Subject, flag, status};

const CFS_PERIOD_MICROS: f64 = 100_000.0;
/// The exported pod phases. `Failed` and `Unknown` are omitted, because evicted pods simply disappear in the model. A
/// rule that selects only those two phases is therefore reported as not evaluable.
const PHASES: &[&str] = &["Pending", "Running", "Succeeded"];

/// A pod during one scrape.
pub(super) struct Pod<'a> {
    pub(super) object: PodObject,
    /// The index of the pod's service.
    pub(super) service: usize,
    /// Whether the pod's process responds to the scrape.
    pub(super) is_up: bool,
    names: &'a ServiceNames,
    /// The pod's `instance` label and its name.
    own_names: OnceCell<(String, String)>,
    node: Option<&'a Node<'a>>,
}

/// The replica set, serial number and node of a pod, which together determine its label values.
pub(super) type PodKey = (u16, u32, Option<NodeKey>);

impl Pod<'_> {
    pub(super) fn key(&self) -> PodKey {
        (self.object.replica_set.0, self.object.serial, self.node.map(Node::key))
    }

    fn own_names(&self) -> &(String, String) {
        let set = usize::from(self.object.replica_set.0);
        let serial = self.object.serial;
        self.own_names.get_or_init(|| (self.names.target(set, serial), self.names.pod(set, serial)))
    }

    /// The label values that identify this pod as a scrape target.
    pub(super) fn target_fields(&self) -> [(&str, &str); 3] {
        let (target, name) = self.own_names();
        [("target", target), ("pod", name), ("node", self.node.map_or("", Node::name))]
    }

    fn fields(&self) -> Vec<(&str, &str)> {
        let mut fields = self.target_fields().to_vec();
        for field in self.names.set_fields(usize::from(self.object.replica_set.0)) {
            fields.push(field);
        }
        fields
    }

    /// Exports `up`.
    pub(super) fn scrape_up(&self, scrape: &mut Scrape) {
        let key = Key::new(Source::Target, Some(self.key()));
        let targets = scrape.known(&key).unwrap_or_else(|| {
            scrape.resolve(key, Subject::new(Source::Target, Some(self.service), &self.target_fields()))
        });
        scrape.add(targets, flag(self.is_up));
    }
}

/// The request and the limit of each resource of a container.
#[derive(Clone, Copy)]
struct Spec {
    is_init: bool,
    cpu: [Option<f64>; 2],
    memory: [Option<f64>; 2],
}

impl Spec {
    fn new(is_init: bool, cpu: [Option<Cores>; 2], memory: [Option<Bytes>; 2]) -> Spec {
        let cpu = cpu.map(|cores| cores.map(|cores| cores.as_milli() as f64 / 1e3));
        Spec { is_init, cpu, memory: memory.map(|bytes| bytes.map(|bytes| bytes.count() as f64)) }
    }

    /// The containers of a service's pods, beginning with the main one.
    fn all(service: &Service) -> Vec<Spec> {
        let pod = service.filled_pod();
        let main = Spec::new(false, [pod.cpu, pod.cpu_limit], [pod.memory, service.memory.map(|memory| memory.limit)]);
        let other = |container: &PodContainer| {
            let is_init = container.kind != ContainerKind::Sidecar;
            Spec::new(
                is_init,
                [container.cpu_request(), container.cpu_limit],
                [container.memory_request(), container.memory_limit],
            )
        };
        std::iter::once(main).chain(pod.containers.iter().map(other)).collect()
    }
}

#[derive(Clone)]
pub(super) struct Pods {
    /// The service of each replica set.
    owners: Vec<usize>,
    /// The containers of each service.
    specs: Vec<Vec<Spec>>,
    /// The CPU seconds that each replica had used when its current process started.
    used_before: BTreeMap<ReplicaId, f64>,
}

impl Pods {
    pub(super) fn new(layout: &Layout<'_>) -> Pods {
        Pods {
            owners: layout.pods.iter().map(|pods| usize::from(pods.service.0)).collect(),
            specs: layout.scenario.services.values().map(Spec::all).collect(),
            used_before: BTreeMap::new(),
        }
    }

    pub(super) fn booted(&mut self, replica: ReplicaId, worked_nanos: u64) {
        self.used_before.insert(replica, worked_nanos as f64 / 1e9);
    }

    /// All pods, with the results of their scrapes.
    pub(super) fn list<'a>(
        &self,
        now: Time,
        world: &World,
        names: &'a [ServiceNames],
        nodes: &'a [Option<Node<'a>>],
        losses: &Losses,
    ) -> Vec<Pod<'a>> {
        let mut reachable = Vec::new();
        for pod in world.scraped(now, Place::default()).filter(|pod| pod.answers) {
            let number = pod.replica.number() as usize;
            reachable.resize(reachable.len().max(number + 1), false);
            reachable[number] = true;
        }
        let pod = |object: PodObject| {
            let service = self.owners[usize::from(object.replica_set.0)];
            let node = object.node.and_then(|node| nodes.get(node.0 as usize)?.as_ref());
            let is_up = object.replica.is_some_and(|replica| reachable.get(replica.number() as usize) == Some(&true));
            let mut pod = Pod { object, service, is_up, names: &names[service], own_names: OnceCell::new(), node };
            pod.is_up &= losses.are_none() || losses.responds(&pod.own_names().0);
            pod
        };
        world.pod_objects(now).into_iter().map(pod).collect()
    }

    /// Exports cAdvisor's series, if the pod's kubelet responds.
    pub(super) fn scrape_containers(&self, scrape: &mut Scrape, pod: &Pod<'_>) {
        let Some(replica) = pod.object.replica else { return };
        let names = pod.names;
        let service = Some(pod.service);
        if !pod.node.is_some_and(|node| node.responds) {
            return;
        }
        for (index, container) in pod.object.containers.iter().enumerate() {
            let Some(cpu) = container.cpu else { continue };
            let spec = self.specs[pod.service][index];
            let name = &names.containers[index];
            let before = self.used_before.get(&replica).filter(|_| index == 0).copied().unwrap_or(0.0);
            let throttling = |value: f64| (cpu.periods > 0).then_some(value);
            let memory = Some(container.memory.count() as f64).filter(|bytes| *bytes > 0.0);
            let samples = [
                ("container_cpu_usage_seconds_total", Some((cpu.used - before).max(0.0))),
                ("container_cpu_cfs_periods_total", throttling(cpu.periods as f64)),
                ("container_cpu_cfs_throttled_periods_total", throttling(cpu.throttled_periods as f64)),
                ("container_cpu_cfs_throttled_seconds_total", throttling(cpu.throttled)),
                ("container_spec_cpu_quota", spec.cpu[1].map(|cores| cores * CFS_PERIOD_MICROS)),
                ("container_spec_cpu_period", Some(CFS_PERIOD_MICROS)),
                ("container_memory_working_set_bytes", memory),
                ("container_memory_usage_bytes", memory),
                ("container_memory_rss", memory),
                ("container_spec_memory_limit_bytes", Some(spec.memory[1].unwrap_or(0.0))),
            ];
            let id = format!("{}-{name}", pod.own_names().0);
            let mut fields = pod.fields();
            fields.extend([("container", &**name), ("container_id", &*id)]);
            for source in [Source::CadvisorByService, Source::Cadvisor] {
                for (family, value) in samples.iter().filter_map(|(family, value)| Some((family, (*value)?))) {
                    scrape.sample(Subject::new(source, service, &fields), family, &[], value);
                }
            }
        }
    }

    /// Exports the series of kube-state-metrics.
    pub(super) fn scrape_state(&self, scrape: &mut Scrape, pod: &Pod<'_>) {
        let names = pod.names;
        let object = &pod.object;
        let fields = pod.fields();
        let subject = Subject::new(Source::State, Some(pod.service), &fields);
        for family in ["kube_pod_info", "kube_pod_labels", "kube_pod_owner"] {
            scrape.sample(subject, family, &[], 1.0);
        }
        let phase = match object.phase {
            Phase::Pending => "Pending",
            Phase::Running => "Running",
            Phase::Succeeded => "Succeeded",
            Phase::Failed => "Failed",
            Phase::Unknown => "Unknown",
        };
        scrape.one_of(subject, "kube_pod_status_phase", &[], ("phase", PHASES), phase);
        let is_scheduled = object.node.is_some();
        scrape.one_of(subject, "kube_pod_status_scheduled", &[], ("condition", STATUSES), status(is_scheduled));
        if is_scheduled {
            scrape.one_of(subject, "kube_pod_status_ready", &[], ("condition", STATUSES), status(object.is_ready));
        }
        if object.is_unschedulable {
            scrape.sample(subject, "kube_pod_status_unschedulable", &[], 1.0);
        }
        scrape.sample(subject, "kube_pod_status_reason", &[], 0.0);
        for (index, (spec, name)) in self.specs[pod.service].iter().zip(&names.containers).enumerate() {
            if let Some(container) = object.containers.get(index) {
                container_status(scrape, subject, name, spec.is_init, container);
            }
            let families = ["kube_pod_container_resource_requests", "kube_pod_container_resource_limits"];
            for (resource, unit, amounts) in [("cpu", "core", spec.cpu), ("memory", "byte", spec.memory)] {
                let fields = [("container", &**name), ("resource", resource), ("unit", unit)];
                for (family, amount) in families.into_iter().zip(amounts).filter(|_| !spec.is_init) {
                    amount.into_iter().for_each(|amount| scrape.sample(subject, family, &fields, amount));
                }
            }
        }
    }
}

fn container_status(scrape: &mut Scrape, pod: Subject<'_>, name: &str, is_init: bool, container: &ContainerObject) {
    let waiting = match container.state {
        ContainerState::Creating => Some("ContainerCreating"),
        ContainerState::Initialising => Some("PodInitializing"),
        ContainerState::BackingOff => Some("CrashLoopBackOff"),
        _ => None,
    };
    let exit = container.last_exit.map(|cause| match cause {
        Cause::OutOfMemory => "OOMKilled",
        Cause::NodeLost => "Unknown",
        _ => "Error",
    });
    let samples = [
        ("info", Some(""), 1.0),
        ("status_ready", Some(""), flag(container.is_ready)),
        ("status_running", Some(""), flag(container.state == ContainerState::Running)),
        ("status_waiting", Some(""), flag(waiting.is_some())),
        ("status_waiting_reason", waiting, 1.0),
        ("status_last_terminated_reason", exit, 1.0),
        ("status_restarts_total", Some(""), container.restarts.into()),
    ];
    let prefix = if is_init { "kube_pod_init_container_" } else { "kube_pod_container_" };
    let mut family = String::with_capacity(2 * prefix.len() + 20);
    for (suffix, reason, value) in samples {
        if let Some(reason) = reason {
            family.clear();
            family.extend([prefix, suffix]);
            scrape.sample(pod, &family, &[("container", name), ("reason", reason)], value);
        }
    }
}
