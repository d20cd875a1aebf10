//! Lists the settings that give a workload the address of another, so that a review can compare two versions of them.

use std::collections::BTreeSet;

use super::Snapshot;

/// A setting such as `PRICING_URL`, and one workload, store or outside server that its address reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
#[non_exhaustive]
pub struct AddressSetting<'a> {
    pub caller: &'a str,
    /// The name of the variable or file, or `args`.
    pub setting: &'a str,
    /// The host name, without the standard cluster domain and without a namespace that the files confirm.
    pub host: &'a str,
    pub callee: &'a str,
}

impl Snapshot {
    /// The configured addresses. An order of startup, such as `depends_on`, is not an address.
    #[doc(hidden)]
    pub fn address_settings(&self) -> BTreeSet<AddressSetting<'_>> {
        let system = &self.imported.system;
        let mut found = BTreeSet::new();
        for address in system.used_addresses.iter().filter(|address| !address.is_guess) {
            let names = system.service(&address.service).into_iter().flat_map(|service| &service.workloads);
            for callee in names.filter_map(|name| system.workload(name)) {
                let host = shortened(&address.host, &callee.namespace);
                found.insert(AddressSetting {
                    caller: &address.caller,
                    setting: &address.by,
                    host,
                    callee: &callee.name,
                });
            }
        }
        for (caller, outgoing) in &system.graph.outgoing {
            for edge in outgoing.edges.iter().filter(|edge| edge.callees.is_empty()) {
                found.insert(AddressSetting { caller, setting: &edge.variable, host: &edge.host, callee: &edge.host });
            }
        }
        for usage in &system.store_uses {
            let store = &usage.store;
            found.insert(AddressSetting {
                caller: &usage.caller,
                setting: &usage.variable,
                host: store,
                callee: store,
            });
        }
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
