//! Lists the addresses in the settings of all workloads, in a form that two versions can compare.

use std::collections::BTreeMap;

use crate::system::{Program, Role, Secret, Service, System, Workload, WrittenAddress, default_port};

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
    pub(super) path: &'a str,
    /// Whether the setting has stray whitespace, such as a final line break.
    pub(super) is_padded: bool,
    /// Whether the address is in the configuration file of a proxy, which can route to any workload.
    pub(super) is_route: bool,
    pub(super) service: Option<&'a Service>,
    /// The workloads behind `service`. There are none for a server outside the files.
    pub(super) callees: &'a [String],
}

pub(super) fn of(system: &System) -> BTreeMap<Setting<'_>, Vec<Address<'_>>> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for caller in &system.workloads {
        found.insert(Setting { caller: &caller.name, path: [""; 3], is_init: false }, proxied_instances(caller));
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
    Address {
        scheme,
        host: shortened(&written.host, namespace),
        port: stated_port.or_else(|| default_port(if is_redis { "redis" } else { scheme })),
        path: if is_redis && path == "/0" { "" } else { path },
        is_padded: written.is_padded,
        is_route,
        service,
        callees,
    }
}

/// The instances that the database proxies in a pod connect to, as in `cloud-sql-proxy --port=5432 acme:eu:shop`. Each
/// has the local port on which the application reaches it.
fn proxied_instances(caller: &Workload) -> Vec<Address<'_>> {
    let mut found = Vec::new();
    for proxy in caller.members.iter().filter(|member| member.is_egress_proxy()) {
        let programs = caller.process.containers.iter().filter(|program| program.name == proxy.container.name);
        let words = Vec::from_iter(programs.flat_map(Program::arguments).flat_map(|own| own.value.split_whitespace()));
        let port = number_after("--port", &words.join(" "));
        let is_instance = |word: &&str| word.matches(':').count() >= 2 || word.contains("/instances/");
        found.extend(words.into_iter().filter(is_instance).map(|host| Address { host, port, ..Address::default() }));
    }
    found
}

fn variable<'a>(program: &'a Program, name: &str) -> Option<&'a str> {
    let variable = program.variable(name)?;
    Some(variable.secret.as_ref().and_then(Secret::expose).unwrap_or(&variable.value.value))
}

fn file<'a>(program: &'a Program, path: &str) -> Option<&'a str> {
    let file = program.files.iter().find(|file| file.path == path)?;
    Some(file.secret.as_ref().and_then(Secret::expose).unwrap_or(&file.text))
}

/// The port that another key gives a host, as `DB_PORT` does for `DB_HOST`, and `--db-port` for `--db-host`.
fn separate_port(program: &Program, written: &WrittenAddress) -> Option<u16> {
    let key = written.key.to_ascii_lowercase();
    let prefix = ["host", "hostname", "server", "addr", "address"].iter().find_map(|word| key.strip_suffix(word))?;
    let port_key = format!("{prefix}port");
    if written.key == written.setting {
        let port = program.all_variables().find(|variable| variable.name.eq_ignore_ascii_case(&port_key))?;
        return variable(program, &port.name)?.trim().parse().ok();
    }
    let arguments = || Vec::from_iter(program.arguments().map(|argument| argument.value.as_str())).join(" ");
    let text = variable(program, &written.setting).or_else(|| file(program, &written.setting));
    let text = text.map_or_else(arguments, str::to_owned);
    number_after(&port_key, &text[text.find(&written.section)?..])
}

/// The number that follows the first `key` in `text`, whatever separates them.
fn number_after(key: &str, text: &str) -> Option<u16> {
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
