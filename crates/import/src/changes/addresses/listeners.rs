//! Compares where two versions of a workload listen, as far as settings such as `--bind 0.0.0.0:8000` suggest it.
//!
//! This evidence is too weak to prove a mistake. `listen_address_mismatches` does that for the programs that it knows.

use std::collections::{BTreeMap, BTreeSet};

use super::values::{self, Value};
use crate::calls::Listening;
use crate::listen_address_mismatches::default_ports;
use crate::system::Workload;

/// The hosts that stand for all interfaces before a port. Django accepts `0`, ASP.NET Core `+`, and Go no host at all.
const ALL_INTERFACES: [&str; 7] = ["0.0.0.0", "[::]", "::", "*", "0", "+", ""];
const LOOPBACK: [&str; 4] = ["localhost", "127.0.0.1", "[::1]", "::1"];

/// Where a workload seems to listen.
#[derive(Default, PartialEq)]
pub(super) struct Listeners {
    /// The ports that are open to other hosts, by the name of their setting.
    ports: BTreeMap<String, BTreeSet<u16>>,
    /// The ports of the main server, as in `PORT` but not `--metrics-addr`.
    main_ports: BTreeSet<u16>,
    /// The settings that name all interfaces without a port, such as `--host 0.0.0.0`.
    open_hosts: BTreeSet<String>,
    /// Whether a setting of the main server names all interfaces.
    is_open: bool,
    /// The ports on which the main server listens only on loopback. `None` stands for all of them.
    local_ports: BTreeSet<Option<u16>>,
}

impl Listeners {
    pub(super) fn of(workload: &Workload) -> Listeners {
        let mut found = Listeners::default();
        let running = workload.process.containers.iter().filter(|program| !program.is_init);
        running.flat_map(values::of).for_each(|value| found.read(&value, workload));
        if let Some(ports) = default_ports(workload).filter(|_| found.main_ports.is_empty()) {
            found.ports.entry(String::new()).or_default().extend(ports);
        }
        found
    }

    pub(super) fn has(&self, port: u16) -> bool {
        self.ports.values().any(|ports| ports.contains(&port))
    }

    fn read(&mut self, value: &Value<'_>, workload: &Workload) {
        let mut name = value.name.as_str();
        let words = value.text.split([' ', '\t', '\n', '"', '\'', ',', ';', '=']).filter(|word| !word.is_empty());
        for (index, word) in words.enumerate() {
            self.read_word(name, word, workload);
            // A flag or a directive names the next word, as in `listen 80`.
            let is_directive = !value.file.is_empty() && (index == 0 || word == "listen");
            name = if is_directive || word.starts_with('-') { word } else { "" };
        }
    }

    fn read_word(&mut self, name: &str, word: &str, workload: &Workload) {
        let kind = || Listening::of(name, workload);
        let is_main = || kind() == Some(Listening::Main);
        let address = word.split_once("://").map_or(word, |(_, rest)| rest.trim_end_matches('/'));
        let pair = address.rsplit_once(':').filter(|_| !LOOPBACK.contains(&address));
        let (host, port) = pair.map_or((address, None), |(host, port)| (host, port.parse().ok()));
        let open_port = port.filter(|_| ALL_INTERFACES.contains(&host));
        // `-b` takes an address, so a number after it is something else, such as a batch size.
        if let Some(port) = open_port.or(address.parse().ok().filter(|_| name != "-b" && kind().is_some())) {
            self.ports.entry(name.to_owned()).or_default().insert(port);
            self.main_ports.extend(is_main().then_some(port));
            self.is_open |= open_port.is_some() && is_main();
        } else if matches!(address, "0.0.0.0" | "::") {
            self.open_hosts.insert(name.to_owned());
            self.is_open |= is_main();
        } else if LOOPBACK.contains(&host) && is_main() {
            self.local_ports.insert(port);
        }
    }

    /// Whether a workload that changes to `new` may refuse connections to the `called` or the `declared` ports.
    pub(super) fn may_refuse(&self, new: &Listeners, called: &BTreeSet<u16>, declared: &BTreeSet<u16>) -> bool {
        let needed = called | declared;
        let loses_port = self.ports.iter().any(|(name, ports)| {
            let is_kept = |port: &u16| new.ports.get(name).map_or_else(|| new.has(*port), |own| own.contains(port));
            !ports.intersection(&needed).all(is_kept)
        });
        let expected = if called.is_empty() { declared } else { called };
        let leaves_default = !new.main_ports.is_subset(&self.main_ports) && new.main_ports.is_disjoint(expected);
        let loses_host = !self.open_hosts.is_subset(&new.open_hosts) && !new.is_open;
        let mut local = new.local_ports.difference(&self.local_ports);
        let turns_local = local.any(|port| port.is_none_or(|port| needed.contains(&port) || new.main_ports.is_empty()));
        !needed.is_empty() && (loses_port || leaves_default || loses_host || turns_local)
    }
}
