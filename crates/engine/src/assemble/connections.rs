//! Gives servers and callers their connection settings.

use gameday_loader::schema::Service;
use models::connection::{Caller, ClientConnections};
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::world::World;

use super::Assembly;

impl Assembly<'_> {
    pub(super) fn add_connections(&self, world: &mut World) {
        let services = &self.scenario.services;
        let has_limit = |service: &Service| service.server.worker_connections.is_some();
        // If either service sets `worker_connections`, a caller without connection settings opens one connection per
        // request, so that its requests count towards that limit.
        let mut connect = |caller, to: &str, settings: Option<&ClientConnections>, is_limited: bool| {
            let counted = (is_limited || has_limit(&services[to])).then(ClientConnections::per_request);
            if let Some(settings) = settings.copied().or(counted) {
                world.set_client_connections(caller, self.layout.service(to), settings, self.seed);
            }
        };
        for (id, service) in (0..).map(ServiceId).zip(services.values()) {
            for to in service.callees() {
                connect(Caller::Service(id), to, service.upstreams.get(to), has_limit(service));
            }
        }
        for (id, workload) in (0..).map(WorkloadId).zip(self.scenario.workloads.values()) {
            for to in workload.callees() {
                connect(Caller::Workload(id), to, workload.connection.as_ref(), false);
            }
        }
        for (id, service) in (0..).map(ServiceId).zip(services.values()) {
            if !service.server.is_default() {
                world.set_server_connections(id, service.server, self.seed);
            }
        }
    }
}
