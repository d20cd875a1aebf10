//! Divides a system into groups that cannot affect each other, so that a drill simulates only the group of its subject.
//!
//! If `web` calls `api`, and `mailer` only reads a queue of its own, a drill on `api` leaves out `mailer` and the queue.
//! Random streams are keyed by name, so `web` and `api` behave as they do in the whole system.
//!
//! An entry of the scenario is in one group with everything whose name it mentions. That joins more than calls do, which
//! costs only time, and it needs no list of the settings that refer to a service.

use std::collections::{BTreeMap, BTreeSet};

use gameday_syntax::tree::Item;

use super::slices::replace_calls;

/// The sections whose keys name the parts of a system.
const PARTS: [&str; 3] = ["services", "components", "workloads"];
/// The sections whose entries belong to the parts that they mention.
const ATTACHED: [&str; 4] = ["not_modelled", "unknowns", "steady_state", "allow"];
/// The sections that a drill replaces or switches off.
pub(super) const REPLACED: [&str; 6] = ["faults", "actions", "releases", "pipelines", "monitoring", "calibration"];
/// The fields with which all services share something: a quota, a control plane, the room that a DaemonSet leaves, the
/// nodes onto which a scheduler packs their pods, or the rate at which pods are evicted from lost nodes.
const SHARED: [&str; 7] = ["quotas", "scheduler", "control_plane", "api", "owner", "node_lifecycle", "stays_for"];

/// The names of the services, components and workloads that are left out of a drill.
pub(super) type LeftOut = BTreeSet<String>;

/// The group of each part of a system. It is empty if the system cannot be divided.
#[derive(Debug, Default)]
pub(super) struct Groups {
    groups: BTreeMap<String, usize>,
    /// The groups in which the two versions differ.
    changed: BTreeSet<usize>,
}

impl Groups {
    /// The groups that are independent in both `versions` of a scenario.
    pub(super) fn of(versions: [&Item; 2]) -> Groups {
        let parts = || versions.into_iter().flat_map(|tree| PARTS.into_iter().flat_map(|section| tree.all(section)));
        let names = BTreeSet::from_iter(parts().map(|part| part.name.clone()));
        if versions.iter().any(|tree| shares_resources(tree, &names)) {
            return Groups::default();
        }
        let mut links = Links::default();
        for part in parts() {
            links.join(mentions(part, &names).into_iter().chain([part.name.clone()]));
        }
        for tree in versions {
            ATTACHED.iter().flat_map(|section| tree.all(section)).for_each(|own| links.join(mentions(own, &names)));
            join_by_pod_rules(tree.all("services"), &mut links);
        }
        let groups = BTreeMap::from_iter(names.iter().map(|name| (name.clone(), links.group(name))));
        let [old, new] = versions.map(|tree| {
            let own = PARTS.into_iter().flat_map(|section| tree.all(section));
            BTreeSet::from_iter(own.map(|part| (&part.name, part.compact())))
        });
        let mut changed = BTreeSet::from_iter(old.symmetric_difference(&new).map(|(name, _)| groups[*name]));
        let [old, new] = versions.map(|tree| Vec::from_iter(common_sections(tree).map(Item::compact)));
        if old != new {
            changed.clear();
        }
        Groups { groups, changed }
    }

    /// The parts that a fault in `subject` cannot reach.
    pub(super) fn apart_from(&self, subject: &str) -> LeftOut {
        self.outside(&BTreeSet::from_iter(self.groups.get(subject).copied()))
    }

    /// The parts that no difference between the versions can reach.
    pub(super) fn unchanged(&self) -> LeftOut {
        self.outside(&self.changed)
    }

    fn outside(&self, kept: &BTreeSet<usize>) -> LeftOut {
        let outside = self.groups.iter().filter(|(_, group)| !kept.is_empty() && !kept.contains(group));
        outside.map(|(name, _)| name.clone()).collect()
    }
}

/// Removes the parts in `left_out` from `scenario`, with the entries that concern them and the events that no drill has.
pub(super) fn leave_out(scenario: &mut Item, left_out: &LeftOut) {
    if left_out.is_empty() {
        return;
    }
    replace_calls(scenario, left_out);
    REPLACED.iter().for_each(|section| scenario.remove(section));
    for section in scenario.members_in_place().iter_mut().filter(|own| !own.members().is_empty()) {
        if PARTS.contains(&section.name.as_str()) {
            section.members_mut().retain(|part| !left_out.contains(&part.name));
        } else if ATTACHED.contains(&section.name.as_str()) || section.name == "expect" {
            section.members_mut().retain(|entry| mentions(entry, left_out).is_empty());
        }
    }
}

/// The sections that apply to all parts, such as `regions`.
fn common_sections(scenario: &Item) -> impl Iterator<Item = &Item> {
    let others = [&PARTS[..], &ATTACHED, &REPLACED, &["expect", "name", "description"]].concat();
    scenario.members().iter().filter(move |section| !others.contains(&section.name.as_str()))
}

/// Whether services can compete for something that has no name of its own, such as a node.
pub(super) fn shares_resources(scenario: &Item, names: &BTreeSet<String>) -> bool {
    // A review enlarges a guessed pool until each pod has a node to itself. A pool of one is the host of Compose.
    let is_spacious = |pool: &Item| {
        pool.get("scale").is_none() && pool.get("count").is_some_and(|count| count.is_guess() && !count.is("1"))
    };
    let mut is_shared = false;
    scenario.walk(&mut |item| is_shared |= SHARED.contains(&item.key()));
    is_shared
        || !scenario.all("nodes").iter().all(is_spacious)
        || common_sections(scenario).any(|section| section.name == "bundles" && !mentions(section, names).is_empty())
}

/// The services that share a disruption budget or a placement rule with another one.
pub(super) fn bound_by_pod_rules(services: &[Item]) -> BTreeSet<String> {
    let mut links = Links::default();
    join_by_pod_rules(services, &mut links);

    let mut groups = BTreeMap::<usize, Vec<String>>::new();
    for service in services {
        groups.entry(links.group(&service.name)).or_default().push(service.name.clone());
    }
    groups.into_values().filter(|group| group.len() > 1).flatten().collect()
}

/// Joins the services that have one disruption budget, and those whose placement depends on each other's pods.
fn join_by_pod_rules(services: &[Item], links: &mut Links) {
    let pairs =
        |labels: &Item| BTreeSet::from_iter(labels.members().iter().map(|own| (own.name.clone(), own.compact())));
    let mut labelled = Vec::new();
    let mut selectors = Vec::new();
    for service in services {
        let budget = service.get("shared_budget").map(|name| format!("budget {}", name.compact()));
        links.join(budget.into_iter().chain([service.name.clone()]));
        let mut labels = BTreeSet::new();
        service.walk(&mut |item| match item.key() {
            "near" | "apart" => {
                selectors.extend(item.members().iter().map(|rule| (&service.name, rule.get("labels").map(pairs))));
            }
            "counted" => selectors.push((&service.name, Some(pairs(item)))),
            "labels" => labels.extend(pairs(item)),
            _ => {}
        });
        labelled.push((&service.name, labels));
    }
    for (name, selector) in selectors {
        let selected = labelled.iter().filter(|(_, labels)| selector.iter().all(|own| own.is_subset(labels)));
        links.join(selected.map(|(other, _)| (*other).clone()).chain([name.clone()]));
    }
}

/// The `names` that occur in a string or a map key within `item`, as in "api/get", "api.p99" or "services.api.workers".
pub(super) fn mentions(item: &Item, names: &BTreeSet<String>) -> Vec<String> {
    let mut found = Vec::new();
    item.walk(&mut |own| {
        let value = own.head().starts_with(['"', 'r']).then(|| own.as_string()).flatten();
        let key = own.key().starts_with('"').then(|| own.name.clone());
        for text in value.into_iter().chain(key) {
            // A name can contain a separator, so every run of pieces is a candidate.
            let cuts = Vec::from_iter(text.match_indices(['/', '.', '"', '[']).map(|(at, _)| at));
            for start in cuts.iter().map(|at| at + 1).chain([0]) {
                let ends = cuts.iter().copied().chain([text.len()]).filter(|end| *end > start);
                found.extend(ends.filter_map(|end| names.get(&text[start..end]).cloned()));
            }
        }
    });
    found
}

/// Disjoint sets of names.
#[derive(Default)]
struct Links {
    indices: BTreeMap<String, usize>,
    parents: Vec<usize>,
}

impl Links {
    fn group(&mut self, name: &str) -> usize {
        let mut index = *self.indices.entry(name.to_owned()).or_insert(self.parents.len());
        self.parents.extend((index == self.parents.len()).then_some(index));
        while self.parents[index] != index {
            self.parents[index] = self.parents[self.parents[index]];
            index = self.parents[index];
        }
        index
    }

    fn join(&mut self, names: impl IntoIterator<Item = String>) {
        let groups = Vec::from_iter(names.into_iter().map(|name| self.group(&name)));
        groups.iter().for_each(|group| self.parents[*group] = groups[0]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a drill on `a` leaves out of a system with the services `a`, `b` and `c.1`.
    fn left_out(a: &str, b: &str, rest: &str) -> String {
        let tree = Item::new(format!("Scenario(services: {{\"a\": ({a}), \"b\": ({b}), \"c.1\": ()}},\n{rest}\n)"));
        Vec::from_iter(Groups::of([&tree; 2]).apart_from("a")).join(" ")
    }

    #[test]
    fn a_drill_keeps_what_is_connected_to_its_subject_in_either_direction() {
        let call = |to: &str| format!("endpoints: {{\"get\": [Call(to: {to:?})]}}");
        let usage = "endpoints: {\"get\": [Use(of: \"db\")]}";
        assert_eq!(left_out("", "", ""), "b c.1");
        assert_eq!(left_out(&call("c.1/get"), "", ""), "b");
        assert_eq!(left_out("", &call("a"), ""), "c.1");
        assert_eq!(left_out(usage, usage, "components: {\"db\": Database()},"), "c.1");
        assert_eq!(
            left_out("", "", "workloads: {\"w\": (mix: {\"a/get\": 1, \"b\": 1}), \"x\": (to: \"c.1\")},"),
            "c.1 x"
        );
    }

    #[test]
    fn budgets_and_placement_rules_join_services() {
        let budget = "shared_budget: \"all\"";
        let apart = |labels: &str| format!("pod: (apart: [(labels: {{{labels}}}, on: Node)])");
        let labelled = "pod: (labels: {\"tier\": \"web\"})";
        assert_eq!(left_out(budget, budget, ""), "c.1");
        assert_eq!(left_out(&apart("\"tier\": \"web\""), labelled, ""), "c.1");
        assert_eq!(left_out(&apart("\"tier\": \"db\""), labelled, ""), "b c.1");
        assert_eq!(left_out(&apart(""), "", ""), "");
    }

    #[test]
    fn shared_nodes_and_limits_make_one_group() {
        assert_eq!(left_out("", "", "nodes: {\"n\": (count: 9)}, // guess"), "b c.1");
        for rest in [
            "nodes: {\"n\": (count: 9)},",
            "nodes: {\"n\": (count: 1)}, // guess",
            "quotas: {\"q\": (pods: 9)},",
            "cluster: (api: ()),",
            "cluster: (scheduler: ()),",
        ] {
            assert_eq!(left_out("", "", rest), "", "{rest}");
        }
    }
}
