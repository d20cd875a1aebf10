//! Merges an assumptions file (known rates, service times and calls) into an imported scenario.

use std::collections::BTreeSet;

use gameday_loader::text::key;
use gameday_syntax::tree::Item;

use super::{Assumed, Assumptions, TRAFFIC, call_policies, match_workloads, rename_workloads};

/// The fields whose values in the assumptions file always apply, even if the imported configuration sets them. The same
/// holds for [`TRAFFIC`].
const ALWAYS: [&str; 5] = ["to", "mix", "duration", "warm_up", "calibration"];
/// Pairs of mutually exclusive fields. Setting the first removes the second.
const EXCLUSIVE: [(&str, &str); 4] = [("to", "mix"), ("mix", "to"), ("users", "rate"), ("clients", "rate")];

struct Merge<'a> {
    file: &'a str,
    unused: Vec<String>,
}

pub(super) fn apply(assumptions: &Assumptions, mut scenario: Item) -> Assumed {
    let assumed = &assumptions.root;
    let before = scenario.clone();
    let mut merge = Merge { file: &assumptions.name, unused: Vec::new() };
    let names = match_workloads(scenario.all("workloads"), assumed.all("workloads"));
    rename_workloads(&mut scenario, &names);
    for section in assumed.members() {
        match section.name.as_str() {
            "expect" | "unknowns" => {}
            "nodes" if scenario.all("nodes").iter().all(Item::has_guess) => replace_nodes(&mut scenario, section),
            "services" | "components" | "workloads" => merge.entries(scenario.entry(&section.name, "{}"), section),
            _ => merge.member(&mut scenario, section, ""),
        }
    }
    checks(&mut scenario, assumed.all("expect"));
    merge.remove_unused(&mut scenario, &before, assumed);
    assumed.all("unknowns").iter().for_each(|own| merge.unknown(&mut scenario, own));
    let added = scenario.all("services").iter().filter(|service| before.at(&["services", &service.name]).is_none());
    Assumed { added: added.map(|service| service.name.clone()).collect(), text: scenario.file(), unused: merge.unused }
}

impl Merge<'_> {
    fn note(&mut self, assumed: &Item, path: &str, reason: &str) {
        self.unused.push(format!("{}:{}: {path} is not used, because {reason}", self.file, assumed.line));
    }

    /// Merges one section of the assumptions file (services, components or workloads) into the scenario's section
    /// `target`.
    fn entries(&mut self, target: &mut Item, section: &Item) {
        for assumed in section.members() {
            let is_whole = ["endpoints", "to", "mix"].iter().any(|name| assumed.get(name).is_some())
                || section.name == "components" && assumed.opening() != "(";
            match target.get(&assumed.name) {
                _ if assumed.is("None") && section.name == "workloads" => target.remove(&assumed.name),
                None if !is_whole => {
                    let path = format!("{}.{}", section.name, key(&assumed.name));
                    self.note(assumed, &path, "the configuration has nothing of that name");
                }
                _ => self.member(target, assumed, &section.name),
            }
        }
    }

    /// Sets an entry of `unknowns`, for those of its services that the scenario has.
    fn unknown(&mut self, scenario: &mut Item, assumed: &Item) {
        let exists = |name: &Item| {
            let is_in = |section, name: &str| scenario.at(&[section, name]).is_some();
            name.as_string().is_none_or(|name| is_in("services", &name) || is_in("components", &name))
        };
        let mut own = assumed.clone();
        let fields = own.at_mut(&["range"]).into_iter().flat_map(Item::members_in_place);
        let applies = fields.filter(|field| ["of", "from", "to"].contains(&field.name.as_str())).all(|field| {
            if field.bracket().is_none() {
                return exists(field);
            }
            field.members_mut().retain(exists);
            !field.members().is_empty()
        });
        if applies {
            scenario.entry("unknowns", "{}").set(&assumed.name, own);
        } else {
            self.note(assumed, &format!("unknowns.{}", key(&assumed.name)), "the configuration lacks its service");
        }
    }

    /// Merges the field or map entry `assumed` into `target`, whose path in the scenario is `parent`.
    fn member(&mut self, target: &mut Item, assumed: &Item, parent: &str) {
        let name = assumed.name.as_str();
        let path = if parent.is_empty() { name.to_owned() } else { format!("{parent}.{}", key(name)) };
        let is_field = target.opening() != "{";
        let is_traffic = is_field && parent.starts_with("workloads.") && TRAFFIC.contains(&name);
        let is_forced = is_traffic || is_field && ALWAYS.contains(&name);
        for (_, other) in EXCLUSIVE.iter().filter(|(own, _)| is_forced && *own == name && !assumed.is("None")) {
            target.remove(other);
        }
        let Some(own) = target.at_mut(&[name]) else { return target.set(name, assumed.clone()) };
        let is_alike = own.opening() == assumed.opening() || assumed.opening() == "(";
        if is_field && name == "endpoints" {
            call_policies::replace_endpoints(own, assumed);
        } else if own.has_keys() && assumed.has_keys() && is_alike && !is_forced {
            assumed.members().iter().for_each(|inner| self.member(own, inner, &path));
        } else if is_forced || own.has_guess() || own.compact() == assumed.compact() {
            target.set(name, assumed.clone());
        } else {
            self.note(assumed, &path, "the configuration sets it");
        }
    }

    /// Removes the services and components that the assumptions added if nothing uses them. Also removes a service's
    /// guessed `request` endpoint if the assumptions define other endpoints and nothing calls it any more.
    fn remove_unused(&mut self, scenario: &mut Item, before: &Item, assumed: &Item) {
        for section in ["services", "components", "services"] {
            let used = references(scenario);
            let is_used = |name: &str| used.contains(name) || has_prefix(&used, &format!("{name}/"));
            for entry in assumed.all(section).iter().filter(|entry| before.at(&[section, &entry.name]).is_none()) {
                if scenario.at(&[section, &entry.name]).is_some() && !is_used(&entry.name) {
                    scenario.entry(section, "{}").remove(&entry.name);
                    self.note(entry, &format!("{section}.{}", key(&entry.name)), "nothing calls it");
                }
            }
        }
        let used = references(scenario);
        for service in
            assumed.all("services").iter().filter(|service| before.at(&["services", &service.name]).is_some())
        {
            let name = &service.name;
            let endpoints = service.all("endpoints");
            if endpoints.is_empty() || service.at(&["endpoints", "request"]).is_some() {
                continue;
            }
            let is_called = |endpoint: &str| used.contains(&format!("{name}/{endpoint}"));
            if !used.contains(name) && !is_called("request") {
                scenario.at_mut(&["services", name, "endpoints"]).into_iter().for_each(|own| own.remove("request"));
            } else if !endpoints.iter().any(|endpoint| {
                is_called(&endpoint.name) || before.at(&["services", name, "endpoints", &endpoint.name]).is_some()
            }) {
                let path = format!("services.{}.endpoints", key(name));
                self.note(&endpoints[0], &path, "nothing calls these endpoints; calls go to \"request\"");
            }
        }
    }
}

fn has_prefix(texts: &BTreeSet<String>, prefix: &str) -> bool {
    texts.range(prefix.to_owned()..).next().is_some_and(|text| text.starts_with(prefix))
}

/// The targets of all calls, and the components that steps use.
fn references(scenario: &Item) -> BTreeSet<String> {
    let endpoints = scenario.all("services").iter().filter_map(|service| service.get("endpoints"));
    endpoints.chain(scenario.all("components")).chain(scenario.all("workloads")).flat_map(references_in).collect()
}

/// The call targets and components that one service's endpoints, one component or one workload refer to.
pub(crate) fn references_in(part: &Item) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    part.walk(&mut |item| {
        let is_reference = ["to", "of", "on", "dead_letters", "dead_letter", ""].contains(&item.name.as_str());
        found.extend(item.as_string().filter(|_| is_reference));
        found.extend(item.all("mix").iter().map(|target| target.name.clone()));
    });
    found
}

/// Adds the assumed checks, replacing those with the same SLO or metric, and drops the SLOs of removed workloads.
fn checks(scenario: &mut Item, assumed: &[Item]) {
    let subject = |check: &Item| ["slo", "metric"].map(|name| check.get(name).map(Item::compact));
    let workloads: BTreeSet<String> = scenario.all("workloads").iter().map(|workload| workload.name.clone()).collect();
    let subjects: BTreeSet<_> = assumed.iter().map(subject).collect();
    let is_orphan =
        |check: &Item| check.get("slo").and_then(Item::as_string).is_some_and(|name| !workloads.contains(&name));
    let checks = scenario.entry("expect", "[]").members_mut();
    checks.retain(|check| !subjects.contains(&subject(check)) && !is_orphan(check));
    checks.extend(assumed.iter().cloned());
}

/// Replaces the guessed node pools with `pools`. Pods without CPU settings get a request of 0, since they would
/// otherwise reserve a core per worker.
fn replace_nodes(scenario: &mut Item, pools: &Item) {
    scenario.set("nodes", pools.clone());
    for service in scenario.entry("services", "{}").members_mut() {
        if ["cpu", "cpu_limit"].iter().all(|name| service.at(&["pod", name]).is_none()) {
            service.entry("pod", "()").set("cpu", Item::string("0"));
        }
    }
}
