//! Infers the call graph from service addresses in environment variables and arguments.
//!
//! Configuration rarely declares calls, but a caller needs the address of its dependency. A value that names a service
//! in a host position counts as a call: `http://stock:8080`, `postgres://me@db/shop`, or a bare `stock` in a variable
//! whose name suggests a host. `depends_on` only sets the startup order, and does not count.
//!
//! Limits: a known address does not mean that every request uses it, and other forms of service discovery are not
//! detected.

use std::collections::BTreeMap;

use crate::kubernetes::is_together;
use crate::system::{Call, System};

/// Something that a workload is told, in which addresses may be.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    pub(crate) from: String,
    /// The variable, or `args`.
    pub(crate) by: String,
    pub(crate) text: String,
    /// Whether it is told so itself, not by a list that it shares with others.
    pub(crate) is_own: bool,
}

/// A host's name and the service that it stands for.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) host: String,
    pub(crate) namespace: String,
    pub(crate) service: String,
    /// Those behind it, who do not call themselves.
    pub(crate) workloads: Vec<String>,
}

/// What names of variables say that hold a host and nothing else.
const HOLDS_HOST: [&str; 6] = ["HOST", "ADDR", "URL", "URI", "ENDPOINT", "SERVER"];

/// The calls that the addresses show, each once.
pub(crate) fn calls(addresses: &[Address], known: &[Known], system: &System) -> Vec<Call> {
    let mut calls: Vec<Call> = Vec::new();
    for address in addresses {
        let namespace = system.workload(&address.from).map_or("", |workload| &workload.namespace);
        for host in hosts(address) {
            let Some(service) = find(host, namespace, known) else { continue };
            let is_new = !calls.iter().any(|call| call.from == address.from && call.to == service.service);
            if is_new && !service.workloads.contains(&address.from) {
                calls.push(Call {
                    from: address.from.clone(),
                    to: service.service.clone(),
                    by: address.by.clone(),
                    certainty: if address.is_own { "certain" } else { "possible" },
                });
            }
        }
    }
    calls
}

/// Records the services whose addresses each database proxy has.
pub(crate) fn egress(known: &[Known], system: &mut System) {
    for workload in 0..system.workloads.len() {
        for member in 0..system.workloads[workload].members.len() {
            let found = calls(&system.workloads[workload].members[member].addresses, known, system);
            system.workloads[workload].members[member].egress = found.into_iter().map(|call| call.to).collect();
        }
    }
}

/// The ports in the addresses, by the names of the caller and the service.
pub(crate) fn ports(
    addresses: &[Address],
    known: &[Known],
    system: &System,
) -> BTreeMap<(String, String), Vec<String>> {
    let mut ports: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
    for address in addresses {
        let namespace = system.workload(&address.from).map_or("", |workload| &workload.namespace);
        for host in hosts(address) {
            let Some(service) = find(host, namespace, known) else { continue };
            let own = ports.entry((address.from.clone(), service.service.clone())).or_default();
            for rest in address.text.split(&format!("{host}:")).skip(1) {
                own.push(rest.chars().take_while(char::is_ascii_digit).collect());
            }
        }
    }
    ports
}

/// The service that a host's name stands for: `stock`, `stock.shop`, `stock.shop.svc.cluster.local`, or
/// `stock-0.stock`, one of its pods.
fn find<'a>(host: &str, namespace: &str, known: &'a [Known]) -> Option<&'a Known> {
    let labels: Vec<&str> = host.split('.').collect();
    let is_pod = labels[0].rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok());
    let labels = if is_pod && labels.len() > 1 { &labels[1..] } else { &labels[..] };
    // Longer names that do not say so are out in the world.
    let is_inside = labels.len() < 3 || labels[2] == "svc";
    let namespace = labels.get(1).copied().unwrap_or(namespace);
    let mut those = known.iter().filter(|one| is_inside && one.host == labels[0]);
    let exact = those.clone().find(|one| one.namespace == namespace);
    exact.or_else(|| those.find(|one| is_together(&one.namespace, namespace)))
}

/// The names in a text that stand where hosts do.
fn hosts(address: &Address) -> Vec<&str> {
    let text = address.text.as_str();
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    let holds_host = HOLDS_HOST.iter().any(|word| address.by.to_ascii_uppercase().contains(word));
    let mut hosts = Vec::new();
    let mut end = 0;
    while let Some(start) = text[end..].find(is_name).map(|at| at + end) {
        end = text[start..].find(|c| !is_name(c)).map_or(text.len(), |len| start + len);
        let (before, after) = (&text[..start], &text[end..]);
        // Who logs in there, not where.
        if after.split(['/', ',', ' ']).next().is_some_and(|authority| authority.contains('@')) {
            continue;
        }
        let has_port = after.strip_prefix(':').is_some_and(|port| port.starts_with(|c: char| c.is_ascii_digit()));
        let is_alone = before.is_empty() && after.is_empty() && holds_host;
        // As in connection strings, and in `--redis-host=redis`.
        let is_named = ["host=", "server="].iter().any(|name| before.to_ascii_lowercase().ends_with(name));
        if before.ends_with("//") || before.ends_with('@') || has_port || is_alone || is_named {
            hosts.push(&text[start..end]);
        }
    }
    hosts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_stand_where_addresses_have_them() {
        let found = |by: &str, text: &str| {
            let address = Address { from: String::new(), by: by.to_owned(), text: text.to_owned(), is_own: true };
            hosts(&address).join(" ")
        };
        assert_eq!(found("DB", "postgres://me:secret@db.shop:5432/stock"), "db.shop");
        assert_eq!(found("BROKERS", "kafka-0.kafka:9092,kafka-1.kafka:9092"), "kafka-0.kafka kafka-1.kafka");
        assert_eq!(found("args", "--backend-url=http://backend/echo"), "backend");
        assert_eq!(found("REDIS_HOST", "redis"), "redis");
        assert_eq!(found("ConnectionStrings", "Server=sql;Database=shop"), "sql");
        assert_eq!(found("OTEL_SERVICE_NAME", "shop"), "");
        assert_eq!(found("MOTTO", "call stock, not shop"), "");
    }

    #[test]
    fn a_host_is_found_in_its_own_namespace_first() {
        let known = ["shop", "test"].map(|namespace| Known {
            host: "db".to_owned(),
            namespace: namespace.to_owned(),
            service: format!("db-{namespace}"),
            workloads: Vec::new(),
        });
        let found = |host| find(host, "test", &known).map(|one| one.service.as_str());
        assert_eq!(found("db"), Some("db-test"));
        assert_eq!(found("db.shop.svc.cluster.local"), Some("db-shop"));
        assert_eq!(found("db-0.db.shop"), Some("db-shop"));
        assert_eq!(found("db.example.com"), None);
    }
}
