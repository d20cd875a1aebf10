//! Lists the connections in a scenario: which services and workloads connect to which services, with what settings.

use indexmap::IndexSet;
use models::connection::ClientConnections;

use super::{Scenario, Service, Workload, split_reference, walk};
use crate::text::key;

/// The connection settings of one caller for one service.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectionUse<'a> {
    /// The path of the connection settings in the scenario, in the syntax of `--set`.
    pub path: String,
    /// The name of the calling service or workload.
    pub caller: &'a str,
    /// Whether the caller is a workload.
    pub is_workload: bool,
    /// The name of the called service.
    pub to: &'a str,
    /// The caller's client-side connection settings.
    pub client: &'a ClientConnections,
}

impl Scenario {
    /// The name of each connection pool that has `keeps_former_primary: true`, and that of the service it connects to.
    pub fn pools_that_keep_former_primary(&self) -> impl Iterator<Item = (&String, &str)> {
        self.components.iter().filter_map(|(name, component)| {
            let is_kept = component.properties().connections?.keeps_former_primary?;
            is_kept.then_some((name, component.connects_to()?))
        })
    }

    /// The connection settings of all services and workloads. A workload has one entry per service that it calls.
    pub fn connection_uses(&self) -> Vec<ConnectionUse<'_>> {
        let mut uses = Vec::new();
        for (caller, service) in &self.services {
            for (to, client) in &service.upstreams {
                let path = format!("services.{}.upstreams.{}", key(caller), key(to));
                uses.push(ConnectionUse { path, caller, is_workload: false, to, client });
            }
        }
        for (caller, workload) in &self.workloads {
            let Some(client) = &workload.connection else { continue };
            for to in workload.callees() {
                let path = format!("workloads.{}.connection", key(caller));
                uses.push(ConnectionUse { path, caller, is_workload: true, to, client });
            }
        }
        uses
    }
}

impl Service {
    /// The distinct names of the services that this service's endpoints call.
    pub fn callees(&self) -> Vec<&str> {
        let mut names = IndexSet::new();
        for steps in self.endpoints.values() {
            walk("", steps, &mut |_, step| names.extend(step.calls().iter().map(|call| split_reference(&call.to).0)));
        }
        names.into_iter().collect()
    }
}

impl Workload {
    /// The distinct names of the services that this workload calls.
    pub fn callees(&self) -> Vec<&str> {
        let names: IndexSet<&str> = self.endpoints().map(|to| split_reference(to).0).collect();
        names.into_iter().collect()
    }
}
