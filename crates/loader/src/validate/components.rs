//! Validates components (caches, queues, databases, pools and so on), and the steps, faults and actions that use them.

use models::component::{Component, Use};

use super::Check;
use crate::schema::{Scenario, Service, Step, Usage, split_reference, walk};
use crate::text::{Code, key};

const COMPONENTS_MAX: usize = 10_000;
const SHARD_REPLICAS_MAX: u32 = 100;
const HOSTED_MODELS_MAX: usize = 100;

impl Check<'_> {
    pub(super) fn components(&mut self) {
        let scenario = self.scenario;
        self.at_most("components", "components", scenario.components.len(), COMPONENTS_MAX);
        let mut hosts = vec![Vec::new(); scenario.components.len()];
        for (name, service) in &scenario.services {
            scenario.kept_by(service).into_iter().for_each(|data| hosts[data].push((name, service)));
        }
        for ((name, component), hosts) in scenario.components.iter().zip(hosts) {
            let path = format!("components.{}", key(name));
            self.model(&path, component.validate());
            if let Some(group) = component.group() {
                self.raft_group(&format!("{path}.group"), group);
            }
            for (field, to) in component.calls() {
                let path = format!("{path}.{field}");
                self.endpoint(&path, to);
                let called = scenario.resolve(to).map(|(service, _)| &scenario.services[service]);
                if called.is_some_and(|service| scenario.keeps_data(service)) {
                    let message = format!(
                        "a {} cannot call a database service: it may select a replica without the data",
                        component.name()
                    );
                    let help = match field {
                        "host" => "give it a service of its own",
                        _ => "point it at a consumer service that calls the database",
                    };
                    self.advise(Code::InvalidValue, path, message, help);
                }
            }
            self.brokers(&format!("{path}.host"), component);
            if component.divides(1).is_some() {
                self.database(&path, name, component, &hosts);
            }
            if let Some(to) = component.connects_to() {
                self.connected(&path, to, component);
            }
            if let Some(server) = component.server() {
                self.named(&format!("{path}.server"), "service", server, &scenario.services);
            }
            if component.uses().is_empty() && scenario.guests(name).is_empty() {
                let help = format!("assign a model to them, for example `Llm(on: {name:?})`");
                self.advise(Code::InvalidValue, path.clone(), "no model runs on these GPUs", help);
            }
            if let Some(host) = component.on() {
                self.host(&format!("{path}.on"), host);
            }
            if component.needs_keys() && scenario.workloads.values().all(|workload| !workload.has_keys()) {
                let message = format!(
                    "a {} requires a workload with `keys`; otherwise every request has a unique key",
                    component.name()
                );
                let help = "add keys to a workload, for example `keys: Zipf(keys: 10000, exponent: 1.0)`";
                self.advise(Code::InvalidValue, path, message, help);
            }
        }
    }

    /// Checks that the service which hosts a stream or a queue has fixed pods, and enough of them.
    fn brokers(&mut self, path: &str, component: &Component) {
        let scenario = self.scenario;
        let host = component.host_endpoint().and_then(|to| scenario.services.get_key_value(split_reference(to).0));
        let Some(((name, service), least)) = host.zip(component.properties().brokers_min) else { return };

        let (problem, help) = if scenario.is_scaled(service) {
            ("is scaled, but partitions do not move to other pods".to_owned(), "give it a fixed number of `replicas`")
        } else if scenario.regions_with(service).len() > 1 {
            ("runs in several regions, but the brokers must be in one".to_owned(), "give it one of `regions`")
        } else if service.replica_count() < least {
            let problem = format!("needs at least {least} pods, one for each replica of a partition");
            (problem, "raise its `replicas`, or lower `replication.factor`")
        } else {
            return;
        };
        self.advise(Code::InvalidValue, path, format!("the host {name:?} {problem}"), help);
    }

    /// Checks the `Gpus` component that a model's `on` field names.
    fn host(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(host) if host.readings_of_guests().is_empty() => {
                let message = format!("`on` must name a Gpus component, but {name:?} is a {}", host.name());
                let help = "declare `components: { \"gpus\": Gpus() }` and write `on: \"gpus\"`";
                self.advise(Code::InvalidValue, path, message, help);
            }
            Some(_) if self.scenario.guests(name).len() > HOSTED_MODELS_MAX => {
                self.invalid(path, format!("too many models on {name:?}: the limit is {HOSTED_MODELS_MAX}"));
            }
            Some(_) => {}
        }
    }

    /// Checks that exactly one service hosts a database, and that it has a suitable number of replicas.
    fn database(&mut self, path: &str, name: &str, component: &Component, hosts: &[(&String, &Service)]) {
        let scenario = self.scenario;
        let [(host, service)] = hosts[..] else {
            let message = match hosts {
                [] => format!("no service hosts {name:?}, because no endpoint reads or writes it"),
                [(first, _), (second, _), ..] => {
                    format!("only one service can host {name:?}, but both {first:?} and {second:?} read or write it")
                }
                _ => unreachable!("a single host is valid"),
            };
            let help = format!(
                "put steps such as `Use(of: {name:?}, to: \"write\")` in one service, and call it from the others"
            );
            return self.advise(Code::InvalidValue, path, message, help);
        };
        if scenario.kept_by(service).len() > 1 {
            self.invalid(path, format!("a service can host only one database, and {host:?} also hosts another"));
        }
        let Some(division) = component.divides(scenario.regions_with(service).len().max(1) as u16) else { return };
        if let Some(store) = division.elected_by {
            self.has_consensus_group(path, store);
        }
        if service.balancer.has_tiers() {
            let message = format!(
                "{host:?} cannot use a tiered balancer, because its {} may select replicas directly",
                component.name()
            );
            self.advise(Code::InvalidValue, path, message, "use a single-tier balancer");
        }
        let shards = u32::from(division.shards);
        let least = service.autoscaler.limits().map_or(service.replica_count(), |limits| limits.min);
        let most = service.autoscaler.limits().map_or(0, |limits| limits.max).max(service.replica_count());
        let copies = most / shards.max(1);
        if copies > SHARD_REPLICAS_MAX {
            let message = format!("too many replicas per shard: the limit is {SHARD_REPLICAS_MAX}, found {copies}");
            self.advise(
                Code::InvalidValue,
                path,
                message,
                "shard the data, for example `sharding: Modulo(shards: 10)`",
            );
        }
        if (1..division.shards_min).contains(&division.shards) {
            let needed = division.shards_min;
            let message =
                format!("this failover requires at least {needed} shards, because their leaders vote; found {shards}");
            self.advise(Code::InvalidValue, path, message, format!("use {needed} shards, or another `failover`"));
        }
        let needed = division.copies_min.saturating_mul(shards);
        if division.each_region && division.copies_min > 1 && min_replicas_per_region(scenario, service, least) < needed
        {
            let message = format!("a region-local quorum requires at least {needed} replicas in every region");
            self.advise(
                Code::InvalidValue,
                path,
                message,
                "add replicas to each region, or use a quorum across regions",
            );
        } else if least < needed {
            let message = format!("{host:?} must have at least {needed} replicas for {shards} shard(s), found {least}");
            let help = "increase `replicas`, or the autoscaler's `min` if the service has one";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    /// Checks the service to which a component keeps connections.
    fn connected(&mut self, path: &str, to: &str, component: &Component) {
        let at = format!("{path}.to");
        self.named(&at, "service", to, &self.scenario.services);
        if self.scenario.shards_of(to) > 1 {
            let message =
                format!("cannot pool connections to sharded service {to:?}: a connection reaches only one shard");
            self.invalid(&at, message);
        }
        for (field, called) in component.calls() {
            if split_reference(called).0 != to {
                let message = format!("`{field}` must be an endpoint of {to:?}, found {called:?}");
                self.invalid(&format!("{path}.{field}"), message);
            }
        }
    }

    /// Checks that the steps which hold a pooled connection call the pool's service.
    fn needs_connection(&mut self, path: &str, steps: &[Step], to: &str) {
        let mut is_used = false;
        walk("", steps, &mut |_, step| is_used |= step.calls().iter().any(|call| split_reference(&call.to).0 == to));
        if !is_used && !steps.is_empty() {
            let message = format!("the connection is unused: no nested step calls {to:?}");
            let usual = format!("nest the call that uses it: `steps: [Call(to: {to:?})]`");
            let help = self.connections_of_cache(to).unwrap_or(usual);
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    /// Validates a `Use` step: its component, operation and nested steps.
    pub(super) fn usage(&mut self, path: &str, Usage { of, to, steps }: &Usage) {
        let Some(component) = self.scenario.components.get(of) else {
            return self.named_component(&format!("{path}.of"), of);
        };
        let uses = component.uses();
        if uses.is_empty() {
            let guests = self.scenario.guests(of).join(", ");
            let message =
                format!("a {} component cannot be used directly; use one of its models: {guests}", component.name());
            return self.invalid(&format!("{path}.of"), message);
        }
        let wanted = to.as_ref().map_or(Some(&uses[0]), |to| uses.iter().find(|operation| operation.name == to));
        let Some(Use { name, around_steps, .. }) = wanted else {
            let what = format!("{} operation", component.name());
            let known = uses.iter().map(|operation| operation.name);
            return self.unknown(&format!("{path}.to"), &what, to.as_deref().unwrap_or_default(), known);
        };
        match (around_steps, steps.is_empty()) {
            (true, true) => {
                let message = format!("operation {name:?} on {of:?} requires nested `steps`");
                let help = format!("add them, for example `Use(of: {of:?}, steps: [Call(to: …)])`");
                self.advise(Code::MissingField, path, message, help);
            }
            (false, false) => {
                let other = uses.iter().find(|operation| operation.around_steps);
                let other = other.map(|operation| format!(", or write `to: {:?}`", operation.name)).unwrap_or_default();
                let message = format!("operation {name:?} does not run nested `steps`; remove them{other}");
                self.invalid(&format!("{path}.steps"), message);
            }
            _ => {}
        }
        if let Some(to) = component.connects_to().filter(|to| self.scenario.services.contains_key(*to)) {
            self.needs_connection(&format!("{path}.steps"), steps, to);
        }
    }

    /// Checks that a flushed component exists and holds data.
    pub(super) fn flushed(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(component) if !component.has_contents() => {
                self.invalid(path, format!("{name:?} cannot be flushed: a {} holds no data", component.name()));
            }
            Some(_) => {}
        }
    }

    /// Checks that a resharded component exists and has at least two shards.
    pub(super) fn resharded(&mut self, path: &str, name: &str) {
        let division = self.scenario.division(name);
        if !self.scenario.components.contains_key(name) {
            self.named_component(path, name);
        } else if division.is_none_or(|division| division.shards < 2) {
            self.invalid(path, format!("{name:?} must have at least 2 shards to be resharded"));
        }
    }

    /// Checks that a restored component exists and has backups.
    pub(super) fn restored(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(component) if !component.is_backed_up() => {
                let message = format!("{name:?} has no backups to restore");
                let help =
                    format!("configure backups on a database: `components.{}.backup: (every: \"1d\")`", key(name));
                self.advise(Code::InvalidValue, path, message, help);
            }
            Some(_) => {}
        }
    }

    /// Checks that the target of a schema migration is a database that a service hosts.
    pub(super) fn migrated(&mut self, path: &str, name: &str) {
        if !self.scenario.components.contains_key(name) {
            self.named_component(path, name);
        } else if self.scenario.division(name).is_none() {
            self.invalid(
                path,
                format!("a migration requires a database that a service hosts, and {name:?} is not one"),
            );
        }
    }

    pub(super) fn lock_timeouts(&mut self) {
        for (index, release) in self.scenario.releases.iter().enumerate() {
            let Some(migration) = &release.version.migration else { continue };
            let Some(timeout) = migration.lock_timeout else { continue };
            let path = format!("releases[{index}].version.migration.lock_timeout");
            if timeout == sim_core::SimDuration::ZERO {
                self.invalid(&path, "`lock_timeout` must be greater than 0s; omit it for no limit");
            } else if !migration.locks {
                self.invalid(&path, "`lock_timeout` has no effect with `locks: false`");
            }
        }
    }

    /// Checks that a component exists and has a consensus group.
    pub(super) fn has_consensus_group(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(component) if component.group().is_none() => {
                self.invalid(path, format!("{name:?} is a {}, which has no consensus group", component.name()));
            }
            Some(_) => {}
        }
    }

    fn named_component(&mut self, path: &str, name: &str) {
        let known = &self.scenario.components;
        if known.is_empty() {
            let help = format!("declare it, for example `components: {{ {name:?}: Cache(entries: 1000) }}`");
            let message = format!("unknown component {name:?}: the scenario declares no components");
            return self.advise(Code::UnknownReference, path, message, help);
        }
        self.unknown(path, "component", name, known.keys().map(String::as_str));
    }
}

/// The smallest number of replicas that the service has in any of its regions, given `all` replicas in total.
fn min_replicas_per_region(scenario: &Scenario, service: &Service, all: u32) -> u32 {
    let regions = scenario.regions_with(service);
    let groups = service.all_groups();
    if groups.iter().any(|group| group.region.is_none()) {
        return all / regions.len().max(1) as u32;
    }
    let of = |region: &&str| {
        let there = groups.iter().filter(|group| group.region.as_deref() == Some(*region));
        there.map(|group| group.replicas).sum()
    };
    regions.iter().map(of).min().unwrap_or(all)
}
