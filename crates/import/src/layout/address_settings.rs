//! Lists the settings that give a workload the address of another, so that a review can compare two versions of them.

use std::collections::BTreeSet;

use super::Snapshot;
use crate::system::{WrittenAddress, default_port};

/// A setting such as `PRICING_URL`, and one workload, store or outside server that its address reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
#[non_exhaustive]
pub struct AddressSetting<'a> {
    pub caller: &'a str,
    /// The name of the variable or file, or `args`.
    pub setting: &'a str,
    /// The key or flag within the setting.
    pub key: &'a str,
    pub scheme: &'a str,
    /// Whether the address has a port, or a scheme that implies one.
    pub has_port: bool,
    /// The host name, without the standard cluster domain and without a namespace that the files confirm.
    pub host: &'a str,
    pub callee: &'a str,
}

impl<'a> AddressSetting<'a> {
    /// A setting of which only the callee is known.
    fn of(caller: &'a str, setting: &'a str, callee: &'a str) -> AddressSetting<'a> {
        AddressSetting { caller, setting, key: "", scheme: "", has_port: false, host: callee, callee }
    }
}

impl Snapshot {
    /// The configured addresses. An order of startup, such as `depends_on`, is not an address.
    #[doc(hidden)]
    pub fn address_settings(&self) -> BTreeSet<AddressSetting<'_>> {
        let system = &self.imported.system;
        let mut found = BTreeSet::new();
        for address in system.used_addresses.iter().filter(|address| !address.is_guess) {
            let names = system.service(&address.service).into_iter().flat_map(|service| &service.workloads);
            let WrittenAddress { key, scheme, host } = &address.written;
            let has_port = address.port.or_else(|| default_port(scheme)).is_some();
            for callee in names.filter_map(|name| system.workload(name)) {
                let plain = AddressSetting::of(&address.caller, &address.by, &callee.name);
                found.insert(AddressSetting {
                    key,
                    scheme,
                    has_port,
                    host: shortened(host, &callee.namespace),
                    ..plain
                });
            }
        }
        for (caller, outgoing) in &system.graph.outgoing {
            let outside = outgoing.edges.iter().filter(|edge| edge.callees.is_empty());
            found.extend(outside.map(|edge| AddressSetting::of(caller, &edge.variable, &edge.host)));
        }
        found.extend(system.store_uses.iter().map(|own| AddressSetting::of(&own.caller, &own.variable, &own.store)));
        found.retain(|address| !address.setting.is_empty());
        found
    }
}

/// Shortens `stock.shop.svc.cluster.local` to `stock` if `namespace` is `shop`, and to `stock.shop` otherwise.
fn shortened<'a>(host: &'a str, namespace: &str) -> &'a str {
    let host = host.trim_end_matches('.');
    let host = [".svc.cluster.local", ".svc"].iter().find_map(|domain| host.strip_suffix(domain)).unwrap_or(host);
    host.rsplit_once('.').filter(|(_, last)| *last == namespace).map_or(host, |(name, _)| name)
}
