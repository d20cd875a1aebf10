//! Whether components make sense, and each is used for what it is there for.

use models::component::{Component, Use};

use super::Check;
use crate::schema::{Scenario, Service, Step, Usage, split_reference, walk};
use crate::text::{Code, key};

const COMPONENTS_MAX: usize = 1_000;
const COPIES_MAX: u32 = 100;
const GUESTS_MAX: usize = 100;

impl Check<'_> {
    pub(super) fn components(&mut self) {
        let scenario = self.scenario;
        self.at_most("components", "components", scenario.components.len(), COMPONENTS_MAX);
        for (name, component) in &scenario.components {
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
                    let message =
                        format!("a {} chooses the server itself, which may not have the data", component.name());
                    let help = "let the consumer call that service";
                    self.advise(Code::InvalidValue, path, message, help);
                }
            }
            if component.divides(1).is_some() {
                self.data(&path, name, component);
            }
            if let Some(to) = component.connects_to() {
                self.connected(&path, to, component);
            }
            if component.uses().is_empty() && scenario.guests(name).is_empty() {
                let help = format!("let the models that share them say so: `Llm(on: {name:?})`");
                self.advise(Code::InvalidValue, path.clone(), "nobody shares them", help);
            }
            if let Some(host) = component.on() {
                self.host(&format!("{path}.on"), host);
            }
            if component.needs_keys() && scenario.workloads.values().all(|workload| !workload.has_keys()) {
                let message = format!("no workload has `keys`, so no two requests are alike to a {}", component.name());
                let help = "say what they ask for: `keys: Zipf(keys: 10000, exponent: 1.0)`";
                self.advise(Code::InvalidValue, path, message, help);
            }
        }
    }

    /// A component on which another lives.
    fn host(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(host) if host.readings_of_guests().is_empty() => {
                let message = format!("{name:?} is a {}, and models share Gpus", host.name());
                let help = "describe them, `components: { \"gpus\": Gpus() }`, and write `on: \"gpus\"`";
                self.advise(Code::InvalidValue, path, message, help);
            }
            Some(_) if self.scenario.guests(name).len() > GUESTS_MAX => {
                self.invalid(path, format!("more than {GUESTS_MAX} share {name:?}"));
            }
            Some(_) => {}
        }
    }

    /// Data that the servers of a service keep.
    fn data(&mut self, path: &str, name: &str, component: &Component) {
        let scenario = self.scenario;
        let keepers: Vec<_> = scenario.services.iter().filter(|(_, service)| scenario.keeps(service, name)).collect();
        let [(keeper, service)] = keepers[..] else {
            let message = match &keepers[..] {
                [] => format!("no server keeps {name:?}: no endpoint reads or writes it"),
                [(one, _), (other, _), ..] => {
                    format!(
                        "{one:?} and {other:?} both read or write {name:?}, and it is on the servers of one service"
                    )
                }
                _ => unreachable!("one is as it should be"),
            };
            let help = format!(
                "let the endpoints of one service do so, `Use(of: {name:?}, to: \"write\")`, and others call them"
            );
            return self.advise(Code::InvalidValue, path, message, help);
        };
        if scenario.components.iter().filter(|(of, _)| scenario.keeps(service, of)).count() > 1 {
            self.invalid(
                path,
                format!("{keeper:?} keeps other data already, which divides its servers in its own way"),
            );
        }
        let Some(division) = scenario.division(name) else { return };
        if let Some(store) = division.elected_by {
            self.kept_by_members(path, store);
        }
        if service.balancer.has_tiers() {
            let message = format!(
                "a {} may choose the server itself, and the tiers of {keeper:?} would not know of it",
                component.name()
            );
            self.advise(Code::InvalidValue, path, message, "choose a balancer of one tier");
        }
        let shards = u32::from(division.shards);
        let least = service.autoscaler.limits().map_or(service.replica_count(), |limits| limits.min);
        let most = service.autoscaler.limits().map_or(0, |limits| limits.max).max(service.replica_count());
        let copies = most / shards.max(1);
        if copies > COPIES_MAX {
            let message = format!("each write would go to {copies} copies, which are more than {COPIES_MAX}");
            self.advise(Code::InvalidValue, path, message, "divide the data: `sharding: Modulo(shards: 10)`");
        }
        if (1..division.shards_min).contains(&division.shards) {
            let needed = division.shards_min;
            let message = format!("the leaders of all shards vote for a new one, and of {shards} too few are left");
            self.advise(
                Code::InvalidValue,
                path,
                message,
                format!("divide the data into {needed} shards, or let others decide"),
            );
        }
        let needed = division.copies_min.saturating_mul(shards);
        if division.each_region && division.copies_min > 1 && servers_of_each_region(scenario, service, least) < needed
        {
            let message =
                format!("a copy asks those of its region alone, and there are fewer than {needed} in one of them");
            self.advise(Code::InvalidValue, path, message, "give each region its copies, or have all regions answer");
        } else if least < needed {
            let message = format!("{keeper:?} has {least} servers, and {shards} shards need {needed}");
            let help = "give each shard its copies, the fewest that an autoscaler leaves included";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    /// A service to whose servers a component keeps connections.
    fn connected(&mut self, path: &str, to: &str, component: &Component) {
        let at = format!("{path}.to");
        self.named(&at, "service", to, &self.scenario.services);
        if self.scenario.shards_of(to) > 1 {
            let message =
                format!("not every server of {to:?} has all data, and a connection leads to one for all requests");
            self.invalid(&at, message);
        }
        for (field, called) in component.calls() {
            if split_reference(called).0 != to {
                let message = format!("a connection to {to:?} is opened there, and not at {called:?}");
                self.invalid(&format!("{path}.{field}"), message);
            }
        }
    }

    /// Who has a connection needs it for something.
    fn needs_connection(&mut self, path: &str, steps: &[Step], to: &str) {
        let mut is_used = false;
        walk("", steps, &mut |_, step| is_used |= step.calls().iter().any(|call| split_reference(&call.to).0 == to));
        if !is_used && !steps.is_empty() {
            let message = format!("no step inside calls {to:?}, where the connection leads");
            let help = format!("put those inside that do: `steps: [Call(to: {to:?})]`");
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    /// A step that uses a component.
    pub(super) fn usage(&mut self, path: &str, Usage { of, to, steps }: &Usage) {
        let Some(component) = self.scenario.components.get(of) else {
            return self.named_component(&format!("{path}.of"), of);
        };
        let uses = component.uses();
        if uses.is_empty() {
            let guests = self.scenario.guests(of).join(", ");
            let message = format!("a {} is not used by itself, but with what is on it: {guests}", component.name());
            return self.invalid(&format!("{path}.of"), message);
        }
        let wanted = to.as_ref().map_or(Some(&uses[0]), |to| uses.iter().find(|one| one.name == to));
        let Some(Use { name, around_steps, .. }) = wanted else {
            let what = format!("use of a {},", component.name());
            let known = uses.iter().map(|one| one.name);
            return self.unknown(&format!("{path}.to"), &what, to.as_deref().unwrap_or_default(), known);
        };
        match (around_steps, steps.is_empty()) {
            (true, true) => {
                let message = format!("to {name} {of:?} does nothing without steps inside");
                let help = format!("say what is done there: `Use(of: {of:?}, steps: [Call(to: …)])`");
                self.advise(Code::MissingField, path, message, help);
            }
            (false, false) => {
                let message = format!("to {name} has no steps inside: these would never be done");
                self.invalid(&format!("{path}.steps"), message);
            }
            _ => {}
        }
        if let Some(to) = component.connects_to().filter(|to| self.scenario.services.contains_key(*to)) {
            self.needs_connection(&format!("{path}.steps"), steps, to);
        }
    }

    /// A component that a fault empties.
    pub(super) fn flushed(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(component) if !component.has_contents() => {
                self.invalid(path, format!("{name:?} is a {}: it holds nothing that could be lost", component.name()));
            }
            Some(_) => {}
        }
    }

    /// A component of which shards that are empty get their part.
    pub(super) fn resharded(&mut self, path: &str, name: &str) {
        let division = self.scenario.division(name);
        if !self.scenario.components.contains_key(name) {
            self.named_component(path, name);
        } else if division.is_none_or(|division| division.shards < 2) {
            self.invalid(path, format!("{name:?} has no shards between which anything could move"));
        }
    }

    /// A component of which somebody restores a backup.
    pub(super) fn restored(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(component) if !component.is_backed_up() => {
                let message = format!("{name:?} has no backups that anybody could restore");
                let help = format!("give a database some: `components.{}.backup: (every: \"1d\")`", key(name));
                self.advise(Code::InvalidValue, path, message, help);
            }
            Some(_) => {}
        }
    }

    /// A component whose data get another form.
    pub(super) fn migrated(&mut self, path: &str, name: &str) {
        if !self.scenario.components.contains_key(name) {
            self.named_component(path, name);
        } else if self.scenario.division(name).is_none() {
            self.invalid(path, format!("{name:?} is no database that a service keeps"));
        }
    }

    /// A component whose members something befalls.
    pub(super) fn kept_by_members(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            None => self.named_component(path, name),
            Some(component) if component.group().is_none() => {
                self.invalid(path, format!("{name:?} is a {}: no members keep it", component.name()));
            }
            Some(_) => {}
        }
    }

    fn named_component(&mut self, path: &str, name: &str) {
        let known = &self.scenario.components;
        if known.is_empty() {
            let help = format!("describe it: `components: {{ {name:?}: Cache(entries: 1000) }}`");
            let message = format!("unknown component {name:?}: the scenario has none");
            return self.advise(Code::UnknownReference, path, message, help);
        }
        self.unknown(path, "component", name, known.keys().map(String::as_str));
    }
}

/// How many servers the region has that has fewest, of so many in all.
fn servers_of_each_region(scenario: &Scenario, service: &Service, all: u32) -> u32 {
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
