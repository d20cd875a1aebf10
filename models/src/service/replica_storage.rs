//! Storage for all services and their replicas.

use gameday_algorithms::balance::{Balance, Checks};
use gameday_algorithms::ids::{ReplicaId, ServiceId};
use gameday_algorithms::support::table::{Table, found_by_id};
use sim_core::{SimDuration, Time};

use super::{PodCpu, Pool, Replica, ReplicaSettings, Service, Shedding, Upstream, Versions};
use crate::cpu::Cpus;

/// All services and their replicas.
#[derive(Clone, Default)]
pub(crate) struct Servers {
    pub(super) services: Table<ServiceId, Service>,
    pub(super) replicas: Table<ReplicaId, Replica>,
    pub(crate) cpus: Cpus,
}

found_by_id!(Servers {
    services[ServiceId] => Service,
    replicas[ReplicaId] => Replica,
});

impl Servers {
    /// Adds a service without replicas.
    pub(crate) fn add_service(&mut self, service: Service) -> ServiceId {
        self.services.push(service)
    }

    /// Replaces a service's load shedding policy, and resets the shedding state of its replicas.
    pub(crate) fn shed(&mut self, service: ServiceId, shedding: Option<Shedding>) {
        self.services[service].settings.shedding = shedding;
        let replicas: Vec<ReplicaId> = self.services[service].all_replicas().collect();
        replicas.into_iter().for_each(|id| self.replicas[id].shedders.clear());
    }

    /// All services.
    pub(crate) fn services(&self) -> &Table<ServiceId, Service> {
        &self.services
    }

    /// The replicas of all services.
    pub(crate) fn replicas(&self) -> &Table<ReplicaId, Replica> {
        &self.replicas
    }

    /// A replica and its service.
    #[inline(always)]
    pub(crate) fn with_service(&mut self, id: ReplicaId) -> (&mut Replica, &mut Service) {
        let replica = &mut self.replicas[id];
        let service = replica.service;
        (replica, &mut self.services[service])
    }

    /// Adds a replica to one of a service's backend pools. The replica can receive traffic immediately.
    pub(crate) fn push_replica(
        &mut self,
        service: ServiceId,
        upstream: u16,
        weight: u32,
        identity: u64,
        settings: ReplicaSettings,
    ) -> ReplicaId {
        let id = self.replicas.next_id();
        let owner = &mut self.services[service];
        let Upstream { pool, replicas, .. } = &mut owner.upstreams[usize::from(upstream)];
        let backend = pool.add(weight, settings.place, identity);
        replicas.push(id);
        let replica = Replica::new(service, backend, owner, settings);
        self.replicas.push(Replica { upstream, ..replica });
        self.attach_cpu(Time::ZERO, id, PodCpu::default());
        id
    }

    /// Records a persistent connection to a replica, which its balancer counts as a call in flight.
    pub(crate) fn connect(&mut self, to: ReplicaId) {
        let (replica, service) = self.with_service(to);
        replica.connected += 1;
        if service.settings.connections.is_some() {
            replica.update_request_limit(&service.settings);
        }
        service.upstreams[usize::from(replica.upstream)].pool.hold(replica.backend);
    }

    /// Records that a connection to a replica has closed. `has_slot` says whether the connection counted towards the
    /// connection limit. It is false if a request on the connection is being counted in the connection's place.
    pub(crate) fn disconnect(&mut self, from: ReplicaId, has_slot: bool) {
        if has_slot {
            self.count_connection(from, false);
        }
        let (replica, service) = self.with_service(from);
        service.upstreams[usize::from(replica.upstream)].pool.release(replica.backend, 1);
    }

    /// Increments or decrements the number of connections that count towards a replica's connection limit.
    pub(crate) fn count_connection(&mut self, at: ReplicaId, is_added: bool) {
        let (replica, service) = self.with_service(at);
        replica.connected = if is_added { replica.connected + 1 } else { replica.connected - 1 };
        replica.update_request_limit(&service.settings);
    }

    /// The active health checks of the proxy in front of a replica, if it has any.
    pub(crate) fn checks_of(&self, id: ReplicaId) -> Option<Checks> {
        self.services[self.replicas[id].service].settings.proxy?.check
    }

    /// Whether attempts are queued at the proxy for this replica's upstream.
    pub(crate) fn has_pending_queue(&self, id: ReplicaId) -> bool {
        let Replica { service, upstream, .. } = &self.replicas[id];
        !self.services[*service].upstreams[usize::from(*upstream)].pending_queue.is_empty()
    }

    /// The balancer that sends calls to a replica.
    pub(crate) fn pool_of(&mut self, id: ReplicaId) -> &mut Pool {
        let Replica { service, upstream, .. } = self.replicas[id];
        &mut self.services[service].upstreams[usize::from(upstream)].pool
    }

    /// Replaces a service's balancer, with a separate instance for each upstream.
    pub(crate) fn exchange_balancer(&mut self, now: Time, service: ServiceId, balancer: Box<dyn Balance>) {
        for upstream in &mut self.services[service].upstreams {
            upstream.pool.set_balancer(now, balancer.clone());
        }
    }

    /// The version state of a service. Panics unless the service has releases.
    pub(crate) fn versions_of(&mut self, service: ServiceId) -> &mut Versions {
        self.services[service].versions.as_mut().expect("a service with releases has versions")
    }

    /// Frees a replica for reuse after its pod is gone. Returns the number of attempts that reached that pod.
    pub(crate) fn vacate(&mut self, id: ReplicaId) -> u64 {
        self.detach_cpu(id);
        let (replica, service) = self.with_service(id);
        replica.pod = None;
        replica.clear_condition(&service.settings);
        service.vacant.push_back(id);
        std::mem::take(&mut replica.reached)
    }

    /// Reports each backend's CPU and memory utilisation to its balancer.
    pub(crate) fn read_signals(&mut self, now: Time, every: SimDuration) {
        let Servers { services, replicas, cpus } = self;
        for service in services {
            for Upstream { pool, replicas: own, .. } in &mut service.upstreams {
                for &id in &*own {
                    let replica = &mut replicas[id];
                    let cpu = replica.scrape_cpu(replica.cpu_time(now, cpus), every, service.cpu.limit);
                    let memory = replica.scrape_memory(&service.settings);
                    pool.set_signals(replica.backend, cpu, memory);
                }
            }
        }
    }
}
