//! Decides whether a later version has an equivalent of each old address.

use std::collections::BTreeMap;

use super::NewNames;
use super::settings::{self, Address, Setting};
use crate::System;
use crate::listen_address_mismatches::{default_ports, known_ports};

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
    system: &'a System,
    settings: BTreeMap<Setting<'a>, Vec<Address<'a>>>,
    new_names: &'a NewNames<'a>,
}

impl<'a> Version<'a> {
    pub(super) fn of(system: &'a System, new_names: &'a NewNames<'a>) -> Version<'a> {
        Version { system, settings: settings::of(system), new_names }
    }

    /// Whether this version has the workload `old`, under any name.
    pub(super) fn has(&self, old: &'a str) -> bool {
        self.system.workload(self.name(old)).is_some()
    }

    /// The name of the workload `old` in this version, in which its rename may be reverted.
    fn name(&self, old: &'a str) -> &'a str {
        self.new_names.get(old).copied().filter(|new| self.system.workload(new).is_some()).unwrap_or(old)
    }

    /// What must be true for the caller to work, if `setting` has lost some of its `old` addresses or gained others.
    pub(super) fn conditions(&self, setting: &Setting<'a>, old: &[Address<'a>]) -> Vec<String> {
        let setting = Setting { caller: self.name(setting.caller), ..*setting };
        let mut unmatched = Vec::from_iter(self.settings.get(&setting).into_iter().flatten());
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
        let addition = (is_longer && unmatched.iter().any(|new| !self.confirms_addition(old, new)))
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
        let is_open = new.port.is_some_and(|port| self.listener(new, port).is_some());
        let is_closed = new.port.is_some() && !is_open && self.has_other_listener(new, None);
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
        let drops_port = new.is_bare_host && !old.is_bare_host;
        drops_port || new.lacks_listener || new.port != old.port && !self.confirms_port(old, new)
    }

    /// Whether the new port replaces the old one, or leads to the same listener. A second listener, such as the
    /// management UI of a broker, may speak another protocol.
    fn confirms_port(&self, old: &Address<'a>, new: &Address<'a>) -> bool {
        let [before, after] = [old.port, new.port].map(|port| self.listener(new, port?));
        // An address without a port may have used any listener.
        let replaces_old = if old.port.is_some() { before.is_none() } else { !self.has_other_listener(new, after) };
        after.is_some() && (replaces_old || before == after)
    }

    /// Whether the host of `address` has a listener besides `listener`.
    fn has_other_listener(&self, address: &Address<'a>, listener: Option<u16>) -> bool {
        let mappings = address.service.iter().flat_map(|service| &service.ports);
        let mut ports: Vec<u16> = mappings.filter_map(|mapping| mapping.port.parse().ok()).collect();
        for callee in address.callees.iter().filter_map(|name| self.system.workload(name)) {
            let declared = callee.process.containers.iter().flat_map(|program| &program.ports);
            ports.extend(declared.map(|port| port.number));
            ports.extend(default_ports(callee).unwrap_or_default());
        }
        ports.into_iter().filter_map(|port| self.listener(address, port)).any(|other| Some(other) != listener)
    }

    /// The container port that a connection to `port` on the host of `address` reaches, if the files declare it.
    fn listener(&self, address: &Address<'a>, port: u16) -> Option<u16> {
        let service = address.service?;
        let callee = self.system.workload(address.callees.first()?)?;
        // Neither Compose nor a headless Service translates ports.
        if service.ports.is_empty() || service.access.is_headless {
            let mut declared = callee.process.containers.iter().flat_map(|program| &program.ports);
            let is_default = known_ports(callee, port).is_some_and(|ports| ports.contains(&port));
            return (is_default || declared.any(|declared| declared.number == port)).then_some(port);
        }
        let mapping = service.ports.iter().find(|mapping| mapping.port.parse() == Ok(port))?;
        callee.ports.resolve(&mapping.target_port)
    }
}
