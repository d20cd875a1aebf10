//! Finds the Redis that each workload of Sentinels monitors.

use super::{Host, Hosts, Known};
use crate::system::{Engine, System, Topology, Workload};

/// Gives each monitored Redis the failover of its Sentinels, and notes the Sentinels for which that is not possible.
pub(super) fn attach(system: &mut System, known: &[Known]) {
    let hosts = Hosts::new(known, system);
    let watchers = system.workloads.iter().filter_map(|workload| {
        Some((workload.name.clone(), workload.application.sentinel.clone()?, monitored(system, &hosts, workload)))
    });

    for (name, sentinel, at) in watchers.collect::<Vec<_>>() {
        match at.and_then(|at| system.workloads[at].application.store.as_mut()).zip(sentinel.monitors.as_ref()) {
            Some((store, host)) => {
                store.topology = host.with(Topology::Failover);
                store.failover.sentinel.get_or_insert(sentinel);
            }
            None => system.note(&name, "no failover is imported, because the master and its replicas are not one workload; describe them as one service"),
        }
    }
}

/// The position of the workload that `watcher` monitors, if that is a Redis with a replica to promote.
fn monitored(system: &System, hosts: &Hosts<'_>, watcher: &Workload) -> Option<usize> {
    let host = watcher.application.sentinel.as_ref()?.monitors.as_ref()?;
    let (Host::Service(service) | Host::LikelyService(service)) = hosts.resolve(&host.value, &watcher.namespace) else {
        return None;
    };
    let is_redis = |workload: &&Workload| {
        let store = workload.application.store.as_ref();
        store.is_some_and(|store| store.engine == Engine::Redis && store.topology.value != Topology::RedisCluster)
    };
    let backends = system.service(service)?.workloads.iter().filter_map(|name| system.workload(name));
    let [redis] = backends.filter(is_redis).collect::<Vec<_>>()[..] else { return None };
    system.workload_position(&redis.name).filter(|_| redis.replicas > 1)
}
