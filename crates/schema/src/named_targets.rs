//! Resolves the names of nodes, zones and databases in the targets of faults and actions, as in
//! `target: (node: "worker-1")`.

use std::collections::BTreeMap;

use crate::schema::{NameOrNumber, Scenario, Target};
use crate::text::{Code, Problem, Suggestion};

/// Replaces each name in a target with its number. A fault or action that has no `name` of its own keeps those names in
/// its title. Returns a problem for each name that is unknown.
pub fn resolve(scenario: &mut Scenario) -> Vec<Problem> {
    select_hosts(scenario);
    if !scenario.injections().any(|injection| has_name(injection.target) || has_name(injection.from)) {
        return Vec::new();
    }
    let mut resolver = Resolver::new(scenario);

    for (index, action) in scenario.actions.iter_mut().enumerate() {
        if has_name(&action.target) {
            let labels = resolver.target(&format!("actions[{index}].target"), &mut action.target);
            if action.name.is_none() {
                action.name = Some(resolver.title(action.title(), &labels));
            }
        }
    }
    for (index, fault) in scenario.faults.iter_mut().enumerate() {
        if has_name(&fault.target) || has_name(&fault.from) {
            let mut labels = resolver.target(&format!("faults[{index}].target"), &mut fault.target);
            labels.extend(resolver.target(&format!("faults[{index}].from"), &mut fault.from));
            if fault.name.is_none() {
                fault.name = Some(resolver.title(fault.title(), &labels));
            }
        }
    }
    resolver.problems
}

/// Replaces each target that names a database with the service that hosts it.
fn select_hosts(scenario: &mut Scenario) {
    let mut hosts = BTreeMap::new();
    for injection in scenario.injections() {
        for name in injection.target.component.iter().chain(&injection.from.component) {
            let host = scenario.services.iter().find(|(_, service)| scenario.keeps(service, name));
            hosts.extend(host.map(|(service, _)| (name.clone(), service.clone())));
        }
    }

    let of_faults = scenario.faults.iter_mut().flat_map(|fault| [&mut fault.target, &mut fault.from]);
    for target in of_faults.chain(scenario.actions.iter_mut().map(|action| &mut action.target)) {
        let host = target.component.as_ref().and_then(|name| hosts.get(name));
        if let Some(host) = host.filter(|host| target.service.as_ref().is_none_or(|service| service == *host)) {
            target.service = Some(host.clone());
            target.component = None;
        }
    }
}

fn has_name(target: &Target) -> bool {
    matches!(target.node, Some(NameOrNumber::Name(_))) || matches!(target.zone, Some(NameOrNumber::Name(_)))
}

/// The words of a title that describe a node or zone by its number, and the name that replaces them.
type Label = (String, String);

struct Resolver {
    /// Each name with the target that selects it by number.
    nodes: Vec<(String, Target)>,
    zones: Vec<(String, Target)>,
    /// How often each title has been given.
    titles: BTreeMap<String, u32>,
    problems: Vec<Problem>,
}

impl Resolver {
    fn new(scenario: &Scenario) -> Resolver {
        let mut nodes = Vec::new();
        for node in scenario.named_nodes() {
            let target = Target { node: Some(NameOrNumber::Number(node.number)), ..Target::default() };
            nodes.push((node.name.clone(), target));
        }

        let mut zones = Vec::new();
        for (name, region) in &scenario.regions {
            for number in 0..region.zones {
                let zone = Some(NameOrNumber::Number(number));
                let target = Target { region: Some(name.clone()), zone, ..Target::default() };
                zones.push((scenario.zone_name(name, number.into()), target));
            }
        }
        Resolver { nodes, zones, titles: BTreeMap::new(), problems: Vec::new() }
    }

    fn target(&mut self, path: &str, target: &mut Target) -> Vec<Label> {
        let mut names = Vec::new();
        if let Some(NameOrNumber::Name(name)) = &target.node {
            names.push(("node", name.clone(), &self.nodes));
        }
        if let Some(NameOrNumber::Name(name)) = &target.zone {
            names.push(("zone", name.clone(), &self.zones));
        }

        let mut labels = Vec::new();
        for (kind, name, known) in names {
            let found = known.iter().find(|(known, place)| *known == name && may_share_region(target, place));
            let Some((_, place)) = found else {
                self.problems.push(unknown(&format!("{path}.{kind}"), kind, &name, known));
                continue;
            };
            target.node = place.node.clone().or(target.node.take());
            target.zone = place.zone.clone().or(target.zone.take());
            target.region = place.region.clone().or(target.region.take());
            labels.push((place.describe().unwrap_or_default(), name));
        }
        labels
    }

    /// Puts the names of `labels` into `title`, and numbers it if it has been given before.
    fn title(&mut self, mut title: String, labels: &[Label]) -> String {
        for (numbered, name) in labels {
            title = title.replacen(numbered, name, 1);
        }
        let times = self.titles.entry(title.clone()).or_default();
        *times += 1;
        if *times > 1 { format!("{title} ({times})") } else { title }
    }
}

fn may_share_region(target: &Target, place: &Target) -> bool {
    target.region.is_none() || place.region.is_none() || target.region == place.region
}

fn unknown(path: &str, kind: &str, name: &str, known: &[(String, Target)]) -> Problem {
    let suggestion = match known.is_empty() {
        true => Suggestion::plain("name the nodes in the `names` of their pool, or use a number"),
        false => Suggestion::for_name(name, known.iter().map(|(name, _)| name.as_str())),
    };
    Problem::new(Code::UnknownReference, path, format!("unknown {kind} {name:?}")).suggest(suggestion)
}
