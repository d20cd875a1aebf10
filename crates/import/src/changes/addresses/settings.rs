//! Lists the addresses in the settings of all workloads, in a form that two versions can compare.

use std::collections::{BTreeMap, BTreeSet};

use super::sidecars;
use crate::calls::lines_by_section;
use crate::listen_address_mismatches::default_ports;
use crate::system::{Program, Role, Secret, Service, System, Workload, WrittenAddress, default_port};

const AMQPS_PORT: u16 = 5671;

/// A place that holds addresses, such as the variable `PRICING_URL` of one workload.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Setting<'a> {
    pub(super) caller: &'a str,
    /// The variable or file, the section of that file, and the key or flag. All are empty for a database proxy.
    pub(super) path: [&'a str; 3],
    pub(super) is_init: bool,
}

/// An address with its defaults filled in. It may be secret, so output may show only `callees`.
#[derive(Default)]
pub(super) struct Address<'a> {
    pub(super) scheme: &'a str,
    /// The host name, without the standard cluster domain and without a namespace that the files confirm.
    pub(super) host: &'a str,
    pub(super) port: Option<u16>,
    /// Whether the address itself has neither a scheme nor a port, so that `port` comes from elsewhere.
    pub(super) is_bare_host: bool,
    /// Whether the address is local, and no other container of the pod mentions its port.
    pub(super) lacks_listener: bool,
    /// Whether a later version may drop the address without a condition.
    pub(super) is_dispensable: bool,
    pub(super) path: &'a str,
    /// Whether the setting has stray whitespace, such as a final line break.
    pub(super) is_padded: bool,
    /// Whether the address is in the configuration file of a proxy, which can route to any workload.
    pub(super) is_route: bool,
    pub(super) service: Option<&'a Service>,
    /// The workloads behind `service`. There are none for a server outside the files.
    pub(super) callees: &'a [String],
    /// The hosts and ports in the same list that are not taken for calls, such as `localhost`.
    pub(super) other_entries: Option<&'a BTreeSet<(String, Option<u16>)>>,
}

pub(super) fn of(system: &System) -> BTreeMap<Setting<'_>, Vec<Address<'_>>> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for caller in &system.workloads {
        for (name, address) in sidecars::addresses(caller) {
            let setting = Setting { caller: &caller.name, path: [name, "", name], is_init: false };
            found.entry(setting).or_default().push(address);
        }
        for (written, is_init) in system.written_addresses.get(&caller.name).into_iter().flatten() {
            let address = resolve(system, caller, written, *is_init);
            if !address.callees.contains(&caller.name) {
                let path = [&written.setting, &written.section, &written.key].map(String::as_str);
                found.entry(Setting { caller: &caller.name, path, is_init: *is_init }).or_default().push(address);
            }
        }
    }
    found
}

fn resolve<'a>(system: &'a System, caller: &'a Workload, written: &'a WrittenAddress, is_init: bool) -> Address<'a> {
    let service = written.service.as_ref().and_then(|name| system.service(name));
    let callees = service.map_or(&[][..], |service| &service.workloads);
    let namespace = &callees.first().and_then(|name| system.workload(name)).unwrap_or(caller).namespace;
    let programs = || caller.process.containers.iter().filter(|program| program.is_init == is_init);
    let scheme = if written.scheme == "postgresql" { "postgres" } else { &written.scheme };
    let is_redis = matches!(scheme, "redis" | "rediss");
    let is_route = caller.role() == Role::Proxy && programs().any(|program| file(program, &written.setting).is_some());
    // A final slash makes nginx's `proxy_pass` replace the prefix of each request's path.
    let path = if is_route { &written.path } else { written.path.trim_end_matches('/') };
    let stated_port = written.port.or_else(|| programs().find_map(|program| separate_port(program, written)));
    // A driver has a default port, but a program can require a variable such as `DB_PORT`.
    let store = callees.first().filter(|_| written.key != written.setting);
    let stock_port = || default_ports(system.workload(store?)?)?.first().copied();
    Address {
        scheme,
        host: shortened(revealed(system, &written.host), namespace),
        port: stated_port.or_else(|| usual_port(scheme, &written.key)).or_else(stock_port),
        is_bare_host: scheme.is_empty() && written.port.is_none(),
        lacks_listener: false,
        is_dispensable: false,
        path: if is_redis && path == "/0" { "" } else { path },
        is_padded: written.is_padded,
        is_route,
        service,
        callees,
        other_entries: Some(&written.other_entries),
    }
}

/// The real name of `host`, which the import has replaced if it comes from an env file.
pub(super) fn revealed<'a>(system: &'a System, host: &'a str) -> &'a str {
    system.private_hosts.get(host).and_then(Secret::expose).unwrap_or(host)
}

pub(super) fn variable<'a>(program: &'a Program, name: &str) -> Option<&'a str> {
    let variable = program.variable(name)?;
    Some(variable.secret.as_ref().and_then(Secret::expose).unwrap_or(&variable.value.value))
}

pub(super) fn file<'a>(program: &'a Program, path: &str) -> Option<&'a str> {
    let file = program.files.iter().find(|file| file.path == path)?;
    Some(file.secret.as_ref().and_then(Secret::expose).unwrap_or(&file.text))
}

/// The port that another key gives a host, as `DB_PORT` does for `DB_HOST`, and `--db-port` for `--db-host`.
fn separate_port(program: &Program, written: &WrittenAddress) -> Option<u16> {
    let key = written.scheme.is_empty().then(|| written.key.to_ascii_lowercase())?;
    let prefix = ["host", "hostname", "server", "addr", "address"].iter().find_map(|word| key.strip_suffix(word))?;
    // Beside `--server`, `--port` is usually the port on which the program itself listens.
    if prefix.ends_with("--") && !key.contains("host") {
        return None;
    }
    let port_key = format!("{prefix}port");
    if written.key == written.setting {
        let port = program.all_variables().find(|variable| variable.name.eq_ignore_ascii_case(&port_key))?;
        return variable(program, &port.name)?.trim().parse().ok();
    }
    let arguments = || Vec::from_iter(program.arguments().map(|argument| argument.value.as_str())).join(" ");
    let section = |text| {
        let lines = lines_by_section(text).filter(|(section, _)| *section == written.section);
        Vec::from_iter(lines.map(|(_, line)| line)).join(" ")
    };
    let text = variable(program, &written.setting).or_else(|| file(program, &written.setting));
    number_after(&port_key, &text.map_or_else(arguments, section))
}

/// The default port of the protocol that the `scheme` names, or else a word of a `key` such as `POSTGRES_HOST`.
fn usual_port(scheme: &str, key: &str) -> Option<u16> {
    match scheme {
        "" => key.to_ascii_lowercase().split('_').find_map(default_port),
        "rediss" => default_port("redis"),
        "amqps" => Some(AMQPS_PORT),
        _ => default_port(scheme),
    }
}

/// The number that follows the first `key` in `text`, whatever separates them.
pub(super) fn number_after(key: &str, text: &str) -> Option<u16> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"-._".contains(letter));
    let mut from_key = words.filter(|word| !word.is_empty()).skip_while(|word| !word.eq_ignore_ascii_case(key));
    from_key.nth(1)?.parse().ok()
}

/// Shortens `stock.shop.svc.cluster.local` to `stock` if `namespace` is `shop`, and to `stock.shop` otherwise.
///
/// A final dot turns off the DNS search list, so it is harmless only after the whole cluster domain.
fn shortened<'a>(host: &'a str, namespace: &str) -> &'a str {
    let domains = [".svc.cluster.local.", ".svc.cluster.local", ".svc"];
    let name = domains.iter().find_map(|domain| host.strip_suffix(domain)).filter(|name| name.contains('.'));
    let name = name.unwrap_or(host);
    name.rsplit_once('.').filter(|(_, last)| *last == namespace && !last.is_empty()).map_or(name, |(name, _)| name)
}
