//! Extracts the values that calibration changed in a scenario into a separate assumptions file.

use gameday_syntax::tree::Item;

use super::{SECTIONS, TRAFFIC, call_policies};

const HEADER: &str = "\
// Measured rates, service times and calls. `gameday import` and `gameday review` apply them with --assume.
// Calls get their timeouts and retries from the configuration.
";

pub(super) fn extract(imported: &Item, calibrated: &Item) -> String {
    let mut root = Item::new("Assumptions()");
    for section in calibrated.members().iter().filter(|section| SECTIONS.contains(&section.name.as_str())) {
        let own = match (section.name.as_str(), imported.get(&section.name)) {
            ("expect", Some(old)) => new_checks(old, section),
            ("calibration" | "unknowns", _) | (_, None) => Some(section.clone()),
            (_, Some(old)) => difference(old, section),
        };
        own.into_iter().for_each(|own| root.set(&section.name, own));
    }
    for removed in
        imported.all("workloads").iter().filter(|workload| calibrated.at(&["workloads", &workload.name]).is_none())
    {
        root.entry("workloads", "{}").set(&removed.name, Item::new("None"));
    }
    HEADER.to_owned() + &root.file()
}

/// Whether calibration left a value unchanged. Confirming a guess by measurement counts as a change.
fn is_unchanged(old: &Item, new: &Item) -> bool {
    old.compact() == new.compact() && old.has_guess() == new.has_guess()
}

/// The part of `new` that differs from `old`, if any does.
fn difference(old: &Item, new: &Item) -> Option<Item> {
    let is_whole = TRAFFIC.contains(&new.name.as_str()) || new.name == "mix";
    if !old.has_keys() || !new.has_keys() || old.opening() != new.opening() || is_whole && new.opening() != "(" {
        return (!is_unchanged(old, new)).then(|| new.clone());
    }
    let mut changed = new.emptied();
    for member in new.members() {
        let own = match old.get(&member.name) {
            Some(before) if is_unchanged(before, member) && new.name == "endpoints" => None,
            _ if new.name == "endpoints" => Some(call_policies::without_configured(member, old)),
            Some(before) => difference(before, member),
            None => Some(member.clone()),
        };
        own.into_iter().for_each(|own| changed.set(&member.name, own));
    }
    (!changed.members().is_empty()).then_some(changed)
}

fn new_checks(old: &Item, new: &Item) -> Option<Item> {
    let mut checks = new.emptied();
    let is_new = |check: &&Item| !old.members().iter().any(|before| is_unchanged(before, check));
    checks.members_mut().extend(new.members().iter().filter(is_new).cloned());
    (!checks.members().is_empty()).then_some(checks)
}
