//! Reports Services that forward only UDP, although their callers need TCP.

use super::ports::protocol;
use super::{Object, items};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::{System, UsedAddress};

/// Prepares a report if all of a Service's ports are UDP. The report's `name` is the Service's name.
pub(super) fn read(object: &Object<'_>, reading: &Reading<'_>) -> Option<Omission> {
    let ports = items(object.node.at("spec.ports"));
    let first = ports.first().filter(|_| ports.iter().all(|port| protocol(port) == "UDP"))?;
    let reason = "the Service forwards only UDP, so the requests to it, which need TCP, fail";
    Some(object.field(&first.key("protocol").location, reading).reason(reason))
}

/// Keeps only the warnings for UDP-only Services that need TCP. A Service needs TCP if a route, an HTTP URL or a data
/// store address refers to it.
pub(super) fn check(system: &System, mut services: Vec<Omission>) -> Vec<Omission> {
    let needs_tcp = |address: &UsedAddress| {
        let programs = system.workload(&address.caller).into_iter().flat_map(|caller| &caller.process.containers);
        let mut values = programs.filter_map(|program| program.variable(&address.by));
        let mut callees = system.service(&address.service).into_iter().flat_map(|service| &service.workloads);
        values.any(|variable| ["http://", "https://"].iter().any(|scheme| variable.value.value.starts_with(scheme)))
            || callees.any(|name| system.workload(name).is_some_and(|callee| callee.role().is_store()))
    };
    services.retain(|Omission { name, .. }| {
        let mut backends =
            system.network.gateways.iter().flat_map(|table| &table.rules).flat_map(|rule| &rule.backends);
        backends.any(|backend| backend.host == *name && backend.weight.value > 0.0)
            || system.used_addresses.iter().any(|address| address.service == *name && needs_tcp(address))
    });
    services
}
