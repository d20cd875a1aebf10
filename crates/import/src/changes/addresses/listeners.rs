//! Compares where two versions of a workload listen, as far as settings such as `--bind 0.0.0.0:8000` suggest it.
//!
//! This evidence is too weak to prove a mistake. `listen_address_mismatches` does that for the programs that it knows.

use std::collections::BTreeSet;

use super::values::{self, Value};
use crate::calls::names_own_address;
use crate::system::Workload;

/// The hosts that stand for all interfaces. ASP.NET Core uses `+`, and Go omits the host.
const ALL_INTERFACES: [&str; 6] = ["0.0.0.0", "[::]", "::", "*", "+", ""];
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];

#[derive(Default, PartialEq)]
pub(super) struct Listeners {
    /// The ports that are open to other hosts.
    ports: BTreeSet<u16>,
    /// The ports of the main server, as in `PORT` but not `--metrics-addr`.
    main_ports: BTreeSet<u16>,
    /// The settings that name all interfaces without a port, such as `--host 0.0.0.0`.
    open_hosts: usize,
    /// The settings that restrict the main server to the loopback address.
    local_hosts: usize,
}

impl Listeners {
    pub(super) fn of(workload: &Workload) -> Listeners {
        let mut found = Listeners::default();
        let running = workload.process.containers.iter().filter(|program| !program.is_init);
        running.flat_map(values::of).for_each(|value| found.read(&value, &workload.name));
        found
    }

    fn read(&mut self, value: &Value<'_>, workload: &str) {
        let mut previous = "";
        for word in value.text.split([' ', '\t', '\n', '"', '\'', ',', ';', '=']).filter(|word| !word.is_empty()) {
            // The previous word can be a directive or a flag, as in `listen 80`.
            let name = if previous.is_empty() { &value.name } else { previous };
            let is_main = || names_own_address(name, workload);
            let address = word.split_once("://").map_or(word, |(_, rest)| rest.trim_end_matches('/'));
            let (host, port) =
                address.rsplit_once(':').map_or((address, None), |(host, port)| (host, port.parse().ok()));
            if let Some(port) = port.filter(|_| ALL_INTERFACES.contains(&host)) {
                self.ports.insert(port);
                self.main_ports.extend(is_main().then_some(port));
            } else if let Some(port) = address.parse().ok().filter(|_| is_main()) {
                self.ports.insert(port);
                self.main_ports.insert(port);
            }
            self.open_hosts += usize::from(matches!(address, "0.0.0.0" | "::"));
            self.local_hosts += usize::from(LOOPBACK.contains(&host) && is_main());
            previous = word;
        }
    }

    /// What must be true for `workload` to work if it changes to `new`, and gets connections on the `needed` ports.
    pub(super) fn condition(&self, new: &Listeners, needed: &BTreeSet<u16>, workload: &str) -> Option<String> {
        let loses_port = self.ports.difference(&new.ports).any(|port| needed.contains(port));
        let leaves_default = !new.main_ports.is_subset(&self.main_ports) && new.ports.is_disjoint(needed);
        let narrows_hosts = new.open_hosts < self.open_hosts || new.local_hosts > self.local_hosts;
        let is_in_doubt = !needed.is_empty() && (loses_port || leaves_default || narrows_hosts);
        is_in_doubt.then(|| format!("{workload} still listens on the address and port that its clients use"))
    }
}
