//! Reports databases and queues that lose their data when a pod is replaced or rescheduled.

use std::collections::BTreeMap;

use super::{Object, items};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::{Role, System, Topology};
use crate::yaml::Node;

/// The folders in which images keep their data.
const DATA: [&str; 7] = ["/var/lib/", "/data", "/bitnami/", "/var/opt/", "/cockroach", "/kafka", "/pgdata"];
/// Folder names that do not hold a store's data.
const OTHERS: [&str; 9] = ["conf", "config", "configdb", "tmp", "run", "log", "logs", "certs", "mysql-files"];

/// The kinds of volumes that hold no data beyond the life of a pod.
const TRANSIENT: [&str; 5] = ["emptyDir", "configMap", "secret", "projected", "downwardAPI"];

/// A data location that does not follow a pod when it is rescheduled.
#[derive(Debug)]
pub(super) enum Local {
    EmptyDir(Omission),
    HostPath(Omission),
    /// The data is in the container's own file system.
    NoVolume(Omission),
}

pub(super) fn local_volumes(object: &Object<'_>, pod: &Node, reading: &Reading<'_>) -> Option<Local> {
    let mounts = items(pod.key("containers")).iter().flat_map(|container| items(container.key("volumeMounts")));
    let mut found = None;
    let mut may_persist = false;
    for mount in mounts {
        let is_mounted = |volume: &&Node| volume.key("name").peek() == mount.key("name").peek();
        let has_data = mount.key("mountPath").peek().is_some_and(is_data);
        // Report nothing for a mount without a matching volume: it refers to a volume claim template, which is
        // persistent.
        let volume = items(pod.key("volumes")).iter().find(is_mounted)?;
        let has = |key: &str| volume.entries().unwrap_or_default().iter().any(|(own, _)| own == key);
        let field = || object.field(&volume.location, reading);
        may_persist |= !TRANSIENT.into_iter().any(has);
        if has("persistentVolumeClaim") {
            return None;
        } else if has_data && has("hostPath") {
            found = Some(Local::HostPath(field()));
        } else if has_data && has("emptyDir") {
            found.get_or_insert_with(|| Local::EmptyDir(field()));
        }
    }
    let container = items(pod.key("containers")).first().filter(|_| !may_persist);
    found.or_else(|| Some(Local::NoVolume(object.field(&container?.location, reading))))
}

fn is_data(path: &str) -> bool {
    let last = path.trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    (DATA.iter().any(|start| path.starts_with(start)) || last.ends_with("data")) && !OTHERS.contains(&last)
}

/// Reports the local `volumes` that hold the data of a database or a queue. Caches are skipped, because they always
/// restart empty, unless Sentinels watch them: an empty master then empties its replicas.
pub(super) fn check(system: &System, volumes: BTreeMap<String, Local>) -> Vec<Omission> {
    let queues = system.queue_stores();
    let report = |(name, local): (String, Local)| {
        let workload = system.workload(&name)?;
        let topology = workload.application.store.as_ref().map(|store| store.topology.value);
        let fails_over = workload.application.store.as_ref().is_some_and(|store| store.failover.sentinel.is_some());
        let kept = match workload.role() {
            role if role == Role::Database || fails_over => "the scenario keeps it unless you set `volumes: false`",
            role if role == Role::Broker || queues.contains(&name) => "the scenario keeps the queued messages",
            _ => return None,
        };
        let lost = "the data is lost whenever the pod is replaced";
        Some(match local {
            // Do not report a read replica: it recovers its data from its primary.
            _ if topology == Some(Topology::ReadReplicas) => return None,
            Local::EmptyDir(volume) => volume.reason(format!("{lost}; {kept}")),
            Local::NoVolume(container) => container.reason(format!("it has no volume for its data, so {lost}; {kept}")),
            Local::HostPath(volume) => volume.reason(
                "the data stays on its node, so a pod on another node starts empty; the scenario keeps the data",
            ),
        })
    };
    volumes.into_iter().filter_map(report).collect()
}
