//! The services, data stores, calls and entry points of a scenario.
//!
//! They are read from the written scenario and not from the system description, so the summary shows what will run.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::ron_output::{Entry, Ron};
use crate::system::{Application, Engine, Role};
use crate::{Draft, System, Workload};

/// A service of the scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ServiceSummary {
    /// The service's name.
    pub name: String,
    /// The initial number of replicas.
    pub replicas: u32,
    /// The service's role, such as `server`, `proxy` or `worker`.
    pub role: &'static str,
}

/// A database, cache or message broker of the scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StoreSummary {
    /// The name of the store's service.
    pub name: String,
    /// The product, such as `PostgreSQL`.
    pub engine: &'static str,
    /// Whether the store is external: the imported files give its address but do not define it.
    pub is_external: bool,
}

/// A dependency of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CallSummary {
    /// The calling service.
    pub from: String,
    /// The service or data store that is called.
    pub to: String,
    /// Whether the call is guessed from indirect evidence rather than stated in the files.
    pub is_guess: bool,
}

/// A source of traffic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EntryPoint {
    /// The traffic source's name under `workloads` in the scenario.
    pub name: String,
    /// The services that receive the traffic.
    pub to: Vec<String>,
    /// The request rate, such as `10/s`.
    pub rate: Option<String>,
}

#[derive(Default)]
pub(super) struct Contents {
    pub(super) services: Vec<ServiceSummary>,
    pub(super) stores: Vec<StoreSummary>,
    pub(super) calls: Vec<CallSummary>,
    pub(super) entry_points: Vec<EntryPoint>,
}

fn name(entry: &Entry) -> &str {
    entry.key().trim_end_matches(": ").trim_matches('"')
}

fn children(entry: &Entry) -> impl Iterator<Item = &Entry> {
    let entries = match entry.value() {
        Ron::Group(_, _, entries) => entries.as_slice(),
        Ron::Plain(_) => &[],
    };
    entries.iter().filter(|entry| entry.is_written())
}

fn child<'a>(entry: &'a Entry, key: &str) -> Option<&'a Entry> {
    children(entry).find(|child| name(child) == key)
}

fn plain(entry: &Entry) -> Option<&str> {
    match entry.value() {
        Ron::Plain(text) => Some(text.trim_matches('"')),
        Ron::Group(..) => None,
    }
}

/// Collects the services that are named in a `to` or `mix` field below `entry`. `found` maps each service's name to
/// whether all mentions of it are guesses.
fn targets<'a>(entry: &'a Entry, is_guess: bool, is_target: bool, found: &mut BTreeMap<&'a str, bool>) {
    let is_guess = is_guess || entry.has_guess();
    let is_target = is_target || matches!(entry.key(), "to: " | "mix: ");
    // In a weighted `mix`, the target's name is the map key. Otherwise, it is the value.
    let quoted = [Some(name(entry)).filter(|_| entry.key().starts_with('"')), plain(entry)];
    if let Some(target) = quoted.into_iter().flatten().next().filter(|_| is_target) {
        *found.entry(target.split('/').next().unwrap_or(target)).or_insert(true) &= is_guess;
    }
    children(entry).for_each(|child| targets(child, is_guess, is_target, found));
}

pub(super) fn collect(system: &System, draft: &Draft) -> Contents {
    let section = |key| child(&draft.root, key).into_iter().flat_map(children);
    let services: BTreeMap<&str, &Entry> = section("services").map(|entry| (name(entry), entry)).collect();
    let targets_of = |entry| {
        let mut found = BTreeMap::new();
        children(entry).for_each(|child| targets(child, false, false, &mut found));
        found.retain(|name, _| services.contains_key(name));
        found
    };
    let external = system.external_stores.values().map(|store| (store.name.as_str(), &store.application)).collect();
    // Use `store_uses` to decide whether a call to a data store is a guess. The scenario's query steps cannot show
    // this, because they are always marked as guesses.
    let uses = system.store_uses.iter().filter(|usage| !usage.origin.is_guess());
    let certain: BTreeSet<(&str, &str)> = uses.map(|usage| (usage.caller.as_str(), usage.store.as_str())).collect();
    let mut contents = Contents::default();
    for service in section("services") {
        let from = name(service);
        let count = |entry| child(entry, "replicas").and_then(plain).and_then(|count| count.parse::<u32>().ok());
        let in_groups =
            child(service, "groups").map(|groups| children(groups).map(|group| count(group).unwrap_or(1)).sum());
        let replicas = count(service).or(in_groups).unwrap_or(1);
        match store(system, from, &external) {
            Some(store) => contents.stores.push(store),
            None => {
                contents.services.push(ServiceSummary { name: from.to_owned(), replicas, role: role(system, from) })
            }
        }
        let call = |(to, is_guess): (&str, bool)| CallSummary {
            from: from.to_owned(),
            to: to.to_owned(),
            is_guess: is_guess && !certain.contains(&(from, to)),
        };
        contents.calls.extend(targets_of(service).into_iter().map(call));
    }
    for workload in section("workloads") {
        contents.entry_points.push(EntryPoint {
            name: name(workload).to_owned(),
            to: targets_of(workload).into_keys().map(str::to_owned).collect(),
            rate: child(workload, "rate").and_then(plain).map(str::to_owned),
        });
    }
    contents
}

fn role(system: &System, name: &str) -> &'static str {
    match system.workload(name).filter(|_| !system.proxies.placeholders.contains_key(name)).map(Workload::role) {
        Some(Role::Server) => "server",
        Some(Role::Proxy) => "proxy",
        Some(Role::Worker) => "worker",
        Some(Role::Database) => "database",
        Some(Role::Cache) => "cache",
        Some(Role::Broker) => "message broker",
        Some(Role::Telemetry) => "telemetry",
        Some(Role::Job) => "one-shot job",
        Some(Role::LoadGenerator) => "load generator",
        Some(Role::Admin) => "admin tool",
        Some(Role::Infrastructure) => "infrastructure",
        None => "not in the files",
    }
}

fn store(system: &System, name: &str, external: &BTreeMap<&str, &Application>) -> Option<StoreSummary> {
    let own = system.workload(name).map(|workload| &workload.application);
    let engine = match own.or(external.get(name).copied())?.store.as_ref()?.engine {
        Engine::PostgreSql => "PostgreSQL",
        Engine::MySql => "MySQL",
        Engine::MongoDb => "MongoDB",
        Engine::Redis => "Redis",
        Engine::Memcached => "Memcached",
        Engine::RabbitMq => "RabbitMQ",
        Engine::Kafka => "Kafka",
        Engine::ObjectStore => "object store",
        Engine::OtherDatabase => "database",
        Engine::OtherBroker => "message broker",
    };
    Some(StoreSummary { name: name.to_owned(), engine, is_external: own.is_none() })
}
