//! Finds the CPU usage of each service, without its sidecars.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use sim_core::order::Order;

use super::group_by_service::{Group, Member};
use super::interval_amounts::Series;
use super::known_families::{Origin, Role};
use super::labels::{Labels, is_in};
use super::store::{Family, Store};
use super::{CpuUsage, import_notices, service_names};
use crate::{Resolver, ServiceName};

const POD: &str = "pod pod_name k8s_pod_name container_label_io_kubernetes_pod_name";
const CONTAINER: &str = "container k8s_container_name container_label_io_kubernetes_container_name container_name";
const COMPOSE: &str = "container_label_com_docker_compose_service container_label_com_docker_swarm_service_name";
const SIDECARS: &str = "istio-proxy istio-init istio-validation linkerd-proxy linkerd-init envoy-sidecar kuma-sidecar \
    consul-dataplane daprd cloud-sql-proxy cloudsql-proxy vault-agent otc-container kube-rbac-proxy";
/// The ports of the exporters for hosts, HAProxy, MySQL, nginx, Redis, Memcached, PostgreSQL, MongoDB and Kafka.
const EXPORTER_PORTS: &str = "9100 9101 9104 9113 9121 9150 9187 9216 9308";

type Services<'a> = BTreeMap<ServiceName, Vec<Member<'a>>>;

/// Chooses, for each service, the preferred metric family that measures `role`. The service name is empty if no label
/// gives one.
pub(super) fn choices<'a>(
    store: &'a Store,
    role: Role,
    resolve: Resolver<'_>,
    notes: &mut BTreeSet<String>,
) -> BTreeMap<ServiceName, Group<'a>> {
    let mut families = store.with_roles(&[role]);
    families.order_by_key(|family| (family.kind.origin, family.kind.rank));
    let mut chosen = BTreeMap::new();
    for family in families {
        for (service, mut members) in by_service(family, resolve) {
            if chosen.contains_key(&service) {
                continue;
            }
            let sidecars = remove_sidecars(&service, &mut members, resolve);
            if !sidecars.is_empty() && role == Role::Cpu {
                notes.insert(format!("CPU usage does not include the sidecar {}", import_notices::list(&sidecars, 4)));
            }
            let group = Group::new(family, members, notes);
            if !group.members.is_empty() && group.rate().is_some() {
                chosen.insert(service, group);
            }
        }
    }
    chosen
}

/// The usage of a service in `window`; `None` if it has no samples there.
pub(super) fn usage(service: ServiceName, group: &Group<'_>, window: Option<&Range<f64>>) -> Option<CpuUsage> {
    let timeline = group.timeline.within(window);
    let length = Some(timeline.length()).filter(|length| *length > 0.0)?;
    let unit = group.family.kind.unit.unwrap_or(1.0);
    let seconds = group.members.iter().map(|member| group.count(member, &timeline)).sum::<f64>() * unit;
    let mut replicas: BTreeMap<Option<&str>, Vec<&Series>> = BTreeMap::new();
    for member in &group.members {
        let labels = member.labels;
        let is_process = !is_container(group.family, labels);
        let others = if is_process { "service_instance_id instance" } else { "name container_id container_name id" };
        replicas.entry(labels.first(POD).or(labels.first(others))).or_default().extend(member.parts.count());
    }
    let presence: f64 = replicas.values().map(|series| timeline.presence(series)).sum();
    let replicas = (!replicas.contains_key(&None)).then(|| presence / length);
    let is_of_processes = group.members.iter().all(|member| !is_container(group.family, member.labels));
    Some(CpuUsage { service, cores: seconds / length, replicas, is_of_processes, source: group.family.source("") })
}

/// Whether a series describes a container. If so, its `job` and `instance` labels name the kubelet or cAdvisor, not the
/// service.
fn is_container(family: &Family, labels: &Labels) -> bool {
    let is_named = [POD, CONTAINER, COMPOSE, "name"].iter().any(|names| labels.first(names).is_some());
    family.kind.origin == Origin::Container || family.kind.origin == Origin::Expression && is_named
}

fn by_service<'a>(family: &'a Family, resolve: Resolver<'_>) -> Services<'a> {
    let identity =
        |labels: &'a Labels| [labels.all("instance id name"), labels.all(POD), labels.all(CONTAINER)].concat();
    let is_total = |labels: &Labels| labels.get("cpu").is_none_or(|cpu| cpu == "total");
    let totals: BTreeSet<_> = family.members.keys().filter(|labels| is_total(labels)).map(identity).collect();
    let is_workload = |labels: &&Labels| labels.first(CONTAINER).is_some_and(|container| container != "POD");
    let itemised: BTreeSet<_> = family.members.keys().filter(is_workload).map(|labels| labels.first(POD)).collect();
    let mut services = Services::new();
    for (labels, parts) in &family.members {
        let is_idle = labels.first("state cpu_mode mode").is_some_and(|mode| is_in("wait iowait idle", mode));
        // Skip pod-level series that would count the pod's containers twice. Also skip the pause container, which has
        // an image but no `container` label.
        let is_pod = labels.first(POD).is_some() && !is_workload(&labels);
        let is_repeated =
            is_pod && (itemised.contains(&labels.first(POD)) || labels.first("image container").is_some());
        if is_idle || is_repeated || !is_total(labels) && totals.contains(&identity(labels)) {
            continue;
        }
        let service = match is_container(family, labels) {
            true => container_service(labels, resolve),
            false if is_exporter(labels) => None,
            false => service_names::service(labels, family.kind.origin, resolve)
                .or(Some(ServiceName::Unknown(String::new()))),
        };
        if let Some(service) = service {
            services.entry(service).or_default().push(Member::new(labels, parts));
        }
    }
    separate_namesakes(&mut services, resolve);
    services
}

/// Whether a series comes from an exporter. Its process metrics then describe the exporter, not the service that the
/// job is named after.
fn is_exporter(labels: &Labels) -> bool {
    let port = labels.get("instance").and_then(|instance| instance.rsplit_once(':')).map(|(_, port)| port);
    port.is_some_and(|port| is_in(EXPORTER_PORTS, port))
        || labels.all("container instance").iter().any(|name| name.contains("exporter"))
}

/// Finds the service that a container's series belongs to. `None` for the host's own cgroups.
fn container_service(labels: &Labels, resolve: Resolver<'_>) -> Option<ServiceName> {
    let mut names: Vec<String> = labels.all(COMPOSE).into_iter().map(str::to_owned).collect();
    let mut others = Vec::new();
    if let Some(pod) = labels.first(POD) {
        names.extend(service_names::workloads(pod));
        others.extend(labels.first(CONTAINER).filter(|name| !is_in(SIDECARS, name)).map(str::to_owned));
    } else if names.is_empty() {
        names.extend(
            labels.first(CONTAINER).or(labels.get("name")).map(service_names::container_services).unwrap_or_default(),
        );
    } else {
        others.extend(labels.get("name").map(str::to_owned));
    }
    if names.is_empty() && labels.get("id").is_none() {
        return service_names::service(labels, Origin::Container, resolve);
    }
    service_names::choose(&names, &others, resolve)
}

/// Corrects containers that were assigned to a service only because they share its name, such as a `redis` sidecar in a
/// `web` pod. If the service has pods of its own, each such container is reassigned to the workload that owns its pod.
fn separate_namesakes(services: &mut Services<'_>, resolve: Resolver<'_>) {
    let owner =
        |member: &Member<'_>| service_names::choose(&service_names::workloads(member.labels.first(POD)?), &[], resolve);
    for (service, members) in std::mem::take(services) {
        let has_pods = members.iter().any(|member| owner(member).as_ref() == Some(&service));
        for member in members {
            let service = owner(&member).filter(|_| has_pods).unwrap_or_else(|| service.clone());
            services.entry(service).or_default().push(member);
        }
    }
}

/// Removes well-known sidecars from `members`. If a pod has a container named after the service, all its other
/// containers count as sidecars too.
fn remove_sidecars(service: &ServiceName, members: &mut Vec<Member<'_>>, resolve: Resolver<'_>) -> BTreeSet<String> {
    let (ServiceName::Known(name) | ServiceName::Unknown(name)) = service;
    let is_main = |container: &str| container == name || resolve(container).as_ref() == Some(name);
    let with_main = members.iter().filter(|member| member.labels.first(CONTAINER).is_some_and(is_main));
    let pods: BTreeSet<&str> = with_main.filter_map(|member| member.labels.first(POD)).collect();
    // Treat a proxy as a sidecar only if there are other containers. In a gateway, the proxy is the only one.
    let has_others = members.iter().any(|member| member.labels.first(CONTAINER).is_none_or(|it| !is_in(SIDECARS, it)));
    let mut removed = BTreeSet::new();
    members.retain(|member| {
        let Some(container) = member.labels.first(CONTAINER).filter(|container| !is_main(container)) else {
            return true;
        };
        let is_sidecar =
            has_others && is_in(SIDECARS, container) || member.labels.first(POD).is_some_and(|pod| pods.contains(pod));
        if is_sidecar {
            removed.insert(container.to_owned());
        }
        !is_sidecar
    });
    removed
}
