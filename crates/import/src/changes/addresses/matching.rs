//! Decides whether a later version has an equivalent of each old address.

use std::collections::{BTreeMap, BTreeSet};

use super::listeners::Listeners;
use super::settings::{self, Address, Setting};
use super::{NewNames, containers};
use crate::System;
use crate::listen_address_mismatches::{default_ports, known_ports};
use crate::system::{Role, Service, Workload};

/// How an address differs from its predecessor, from the smallest difference to the largest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mismatch {
    Whitespace,
    Path,
    Protocol,
    Domain,
    OutsideHost,
    Server,
}

/// The addresses of a version that follows the old one.
pub(super) struct Version<'a> {
    old_system: &'a System,
    system: &'a System,
    settings: BTreeMap<Setting<'a>, Vec<Address<'a>>>,
    new_names: &'a NewNames<'a>,
}

impl<'a> Version<'a> {
    pub(super) fn of(old_system: &'a System, system: &'a System, new_names: &'a NewNames<'a>) -> Version<'a> {
        Version { old_system, system, settings: settings::of(system), new_names }
    }

    /// Whether this version has the workload `old`, under any name.
    pub(super) fn has(&self, old: &'a str) -> bool {
        self.system.workload(self.name(old)).is_some()
    }

    /// The name of the workload `old` in this version, in which its rename may be reverted.
    fn name(&self, old: &'a str) -> &'a str {
        self.new_names.get(old).copied().filter(|new| self.system.workload(new).is_some()).unwrap_or(old)
    }

    /// What must be true for the workload `old` to work with the options that it has in this version.
    pub(super) fn option_conditions(&self, old: &'a Workload) -> BTreeSet<String> {
        let new = self.system.workload(self.name(&old.name)).filter(|_| old.role() != Role::Telemetry);
        let Some(new) = new else { return BTreeSet::new() };
        let mut conditions = containers::conditions((self.old_system, old), (self.system, new));
        let [before, after] = [old, new].map(Listeners::of);
        let declared = new.process.containers.iter().flat_map(|program| &program.ports).map(|port| port.number);
        if before != after && before.may_refuse(&after, &self.called_ports(new), &declared.collect()) {
            conditions.insert(format!("{} still listens on the address and port that its clients use", old.name));
        }
        for (callee, was_shared) in self.old_system.shares_network.get(&old.name).into_iter().flatten() {
            let is_shared = self.system.shares_network.get(&new.name).and_then(|all| all.get(self.name(callee)));
            if *was_shared && is_shared == Some(&false) {
                conditions
                    .insert(format!("{} does not need {callee}, with which it no longer shares a network", old.name));
            }
        }
        conditions
    }

    /// The container ports of `workload` to which a Service or a caller connects.
    fn called_ports(&self, workload: &Workload) -> BTreeSet<u16> {
        let mappings = self.system.services_of(&workload.name).flat_map(|service| &service.ports);
        let targets = mappings.filter_map(|mapping| workload.ports.resolve(&mapping.target_port));
        let calls = self.settings.values().flatten().filter(|address| address.callees.contains(&workload.name));
        let direct = calls.filter(|address| !address.service.is_some_and(translates_ports));
        targets.chain(direct.filter_map(|address| address.port)).collect()
    }

    /// What must be true for the caller to work, if `setting` has lost some of its `old` addresses or gained others.
    pub(super) fn conditions(&self, setting: &Setting<'a>, old: &[Address<'a>]) -> Vec<String> {
        let setting = Setting { caller: self.name(setting.caller), ..*setting };
        let new = self.settings.get(&setting).map_or(&[][..], Vec::as_slice);
        let gains_unknown = !other_entries(self.system, new).is_subset(&other_entries(self.old_system, old));
        let mut unmatched = Vec::from_iter(new);
        // A new address stands for only one old one, so that an intact entry of a list cannot excuse a broken one.
        let mut lost = Vec::new();
        for old in old {
            match unmatched.iter().position(|new| self.mismatch(old, new).is_none()) {
                Some(at) => _ = unmatched.remove(at),
                None => lost.push(old),
            }
        }
        let caller = setting.caller;
        lost.retain(|old| !old.is_dispensable);
        let is_longer = unmatched.iter().filter(|new| !new.lacks_listener).count() > lost.len();
        let gains_call = is_longer && unmatched.iter().any(|new| !self.confirms_addition(old, new));
        let addition = (gains_call || gains_unknown && lost.is_empty())
            .then(|| format!("{caller} can reach a server at each added address"));
        let condition = |old: &Address<'a>| {
            let closest = unmatched.iter().filter_map(|new| self.mismatch(old, new)).min();
            let callee = old.callees.first().map_or("the server", String::as_str);
            match closest.unwrap_or(Mismatch::Server) {
                Mismatch::Whitespace => format!("{caller} accepts the space or line break beside the address"),
                Mismatch::Path => format!("{callee} has the path or database of the new address"),
                Mismatch::Protocol => format!("{callee} answers on the scheme and port of the new address"),
                Mismatch::Domain => format!("{callee} has the namespace and domain of the new address"),
                Mismatch::OutsideHost => "the new address leads to a server that can replace the old one".to_owned(),
                Mismatch::Server => format!("{caller} does not use this setting to reach {callee}"),
            }
        };
        lost.into_iter().map(condition).chain(addition).collect()
    }

    /// Whether the files show a server at `new`, which has joined the `old` entries of a list.
    fn confirms_addition(&self, old: &[Address<'a>], new: &Address<'a>) -> bool {
        if old.iter().any(|old| self.mismatch(old, new).is_none()) {
            return true;
        }
        let is_known_host = !new.callees.is_empty() && !new.host.contains('.');
        let is_like_others = old.iter().any(|old| (old.scheme, old.port, old.path) == (new.scheme, new.port, new.path));
        let is_open = new.port.is_some_and(|port| listener(self.system, new, port).is_some());
        let is_closed = new.port.is_some() && !is_open && self.has_listener(new);
        // The routes of a proxy lead to unrelated servers, so their ports and paths may differ.
        is_known_host && (is_like_others && !is_closed || new.is_route && is_open)
    }

    /// The largest difference between two addresses that the files do not show to be harmless.
    fn mismatch(&self, old: &Address<'a>, new: &Address<'a>) -> Option<Mismatch> {
        let keeps_callee = old.callees.iter().any(|old| new.callees.iter().any(|new| new == self.name(old)));
        let changes_host = new.host != old.host;
        if changes_host && new.callees.is_empty() {
            Some(Mismatch::OutsideHost)
        } else if changes_host && !keeps_callee && !new.is_route {
            Some(Mismatch::Server)
        } else if changes_host && new.host.contains('.') {
            Some(Mismatch::Domain)
        } else if new.scheme != old.scheme || self.may_miss_port(old, new) {
            Some(Mismatch::Protocol)
        } else if new.path != old.path {
            Some(Mismatch::Path)
        } else {
            (new.is_padded && !old.is_padded).then_some(Mismatch::Whitespace)
        }
    }

    fn may_miss_port(&self, old: &Address<'a>, new: &Address<'a>) -> bool {
        // A program expects either a host or a host with its port, and the files do not show that it accepts both.
        let changes_form = new.is_bare_host != old.is_bare_host;
        changes_form || new.lacks_listener || new.port != old.port && !self.confirms_port(old, new)
    }

    /// Whether the new port replaces the old one, or leads to the same listener. A second listener, such as the
    /// management UI of a broker, may speak another protocol.
    fn confirms_port(&self, old: &Address<'a>, new: &Address<'a>) -> bool {
        let [before, after] = [old.port, new.port].map(|port| listener(self.system, new, port?));
        // Compose need not declare a port, so one that was never declared may still be open.
        let is_closed = |port| listener(self.old_system, old, port).is_some() || self.knows_all_ports(new, port);
        after.is_some() && (before == after || before.is_none() && old.port.is_some_and(is_closed))
    }

    /// Whether the files would show it if the host of `address` listened on `port`.
    fn knows_all_ports(&self, address: &Address<'a>, port: u16) -> bool {
        let mut callees = address.callees.iter().filter_map(|name| self.system.workload(name));
        address.service.is_some_and(translates_ports) || callees.any(|callee| known_ports(callee, port).is_some())
    }

    /// Whether the files show any port on which the host of `address` listens.
    fn has_listener(&self, address: &Address<'a>) -> bool {
        let has_ports = |callee: &Workload| {
            default_ports(callee).is_some() || callee.process.containers.iter().any(|program| !program.ports.is_empty())
        };
        let mut callees = address.callees.iter().filter_map(|name| self.system.workload(name));
        address.service.is_some_and(translates_ports) || callees.any(has_ports)
    }
}

/// The hosts and ports beside `addresses` that are not taken for calls.
fn other_entries<'a>(system: &'a System, addresses: &[Address<'a>]) -> BTreeSet<(&'a str, Option<u16>)> {
    let mut lists = Vec::from_iter(addresses.iter().filter_map(|address| address.other_entries));
    // The addresses of one list share their set.
    lists.dedup_by(|a, b| std::ptr::eq(*a, *b));
    lists.into_iter().flatten().map(|(host, port)| (settings::revealed(system, host), *port)).collect()
}

/// Whether `service` forwards only its own ports. Compose and a headless Service connect straight to a container.
fn translates_ports(service: &Service) -> bool {
    !service.ports.is_empty() && !service.access.is_headless
}

/// The container port that a connection to `port` on the host of `address` reaches, if the files declare it.
fn listener(system: &System, address: &Address<'_>, port: u16) -> Option<u16> {
    let service = address.service?;
    let callee = system.workload(address.callees.first()?)?;
    if !translates_ports(service) {
        let mut declared = callee.process.containers.iter().flat_map(|program| &program.ports);
        let is_default = known_ports(callee, port).is_some_and(|ports| ports.contains(&port));
        let is_declared = declared.any(|declared| declared.number == port);
        return (is_default || is_declared || Listeners::of(callee).has(port)).then_some(port);
    }
    let mapping = service.ports.iter().find(|mapping| mapping.port.parse() == Ok(port))?;
    callee.ports.resolve(&mapping.target_port)
}
