//! Recognises renamed services and components, and gives them the same name in all versions.
//!
//! An added service or component counts as a rename of a removed one if both have the same callers. They must share one
//! name, because fault drills select their target by name, and random streams are keyed by name.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::split_reference;
use gameday_syntax::tree::Item;

use crate::assumptions::{Assumptions, references_in};

const SECTIONS: [&str; 2] = ["services", "components"];

/// A renamed service or component, with its old and new names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rename {
    pub(super) old: String,
    pub(super) new: String,
    /// Whether the review uses the old name, because the assumptions file refers to that name.
    keeps_old: bool,
}

impl Rename {
    /// Returns (the name to replace, the name that the review uses).
    pub(super) fn direction(&self) -> (&str, &str) {
        if self.keeps_old { (&self.new, &self.old) } else { (&self.old, &self.new) }
    }
}

/// Finds the services and components of `base` that have a different name in `head`.
pub(super) fn find(base: &Item, head: &Item, assumptions: Option<&Assumptions>) -> Vec<Rename> {
    let names = |scenario: &Item| -> BTreeSet<String> {
        SECTIONS.iter().flat_map(|section| scenario.all(section)).map(|part| part.name.clone()).collect()
    };
    let common = &names(base) & &names(head);
    let [old_callers, new_callers] = [base, head].map(|scenario| callers(scenario, &common));
    let mut renames: Vec<Rename> = Vec::new();
    for section in SECTIONS {
        let [gone, mut added] = [base, head].map(|scenario| {
            scenario.all(section).iter().filter(|part| !common.contains(&part.name)).collect::<Vec<_>>()
        });
        let mut open: Vec<&Item> = gone;
        // To break ties between similar candidates, the first pass matches only pairs in which one name contains the
        // other.
        for needs_related_name in [true, false] {
            open.retain(|old| {
                let fits = |at: &usize| {
                    let new = added[*at];
                    (!needs_related_name || new.name.contains(&old.name) || old.name.contains(&new.name))
                        && new.opening() == old.opening()
                        && old_callers.get(&old.name) == new_callers.get(&new.name)
                };
                let best = (0..added.len()).rev().filter(fits).max_by_key(|at| likeness(old, added[*at]));
                let Some(new) = best.map(|at| added.remove(at).name.clone()) else { return true };
                let keeps_old =
                    assumptions.is_some_and(|assumed| assumed.mentions(&old.name) && !assumed.mentions(&new));
                if renames.iter().all(|known| known.old != old.name) {
                    renames.push(Rename { old: old.name.clone(), new, keeps_old });
                }
                false
            });
        }
    }
    renames
}

/// Maps each service and component to the names of its callers. The empty string stands for a workload, and for any
/// caller that is not in `common`, the names that both versions have.
fn callers(scenario: &Item, common: &BTreeSet<String>) -> BTreeMap<String, BTreeSet<String>> {
    let mut callers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for section in ["services", "components", "workloads"] {
        for part in scenario.all(section) {
            let name = if section != "workloads" && common.contains(&part.name) { part.name.as_str() } else { "" };
            for reference in references_in(part.get("endpoints").unwrap_or(part)) {
                callers.entry(split_reference(&reference).0.to_owned()).or_default().insert(name.to_owned());
            }
        }
    }
    callers
}

/// Scores how likely `new` is to be `old` renamed: by the number of equal fields, and then by the similarity of the
/// names' lengths.
fn likeness(old: &Item, new: &Item) -> (usize, std::cmp::Reverse<usize>) {
    let is_equal = |field: &&Item| new.get(&field.name).is_some_and(|other| other.compact() == field.compact());
    (old.members().iter().filter(is_equal).count(), std::cmp::Reverse(old.name.len().abs_diff(new.name.len())))
}

/// Renames the services and components in `scenario` to the names that the review uses. A rename is skipped if the
/// scenario has both names.
pub(super) fn apply(renames: &[Rename], scenario: &mut Item) {
    let has = |name: &str| SECTIONS.iter().any(|section| scenario.at(&[section, name]).is_some());
    let names: BTreeMap<&str, &str> =
        renames.iter().map(Rename::direction).filter(|(from, to)| has(from) && !has(to)).collect();
    // Also rename the prefix of references such as "service/endpoint" and "service.metric".
    let renamed = |text: &str| {
        let ends = text.match_indices(['/', '.']).map(|(at, _)| at).chain([text.len()]);
        ends.rev().find_map(|end| Some(format!("{}{}", names.get(&text[..end])?, &text[end..])))
    };
    if !names.is_empty() {
        replace_names(scenario, &renamed);
    }
}

/// Replaces every string and map key for which `renamed` returns a new name. Endpoint names, workload names and
/// `metadata` are left unchanged.
fn replace_names(item: &mut Item, renamed: &dyn Fn(&str) -> Option<String>) {
    if ["metadata", "endpoint", "slo", "workload"].contains(&item.name.as_str()) {
        return;
    } else if let Some(name) = item.as_string().and_then(|name| renamed(&name)) {
        item.set_literal(Item::string(&name).head().to_owned());
    }
    let has_names = item.bracket() == Some('{') && !["endpoints", "workloads"].contains(&item.name.as_str());
    for member in item.members_in_place() {
        replace_names(member, renamed);
        renamed(&member.name).filter(|_| has_names).iter().for_each(|name| member.rename(name));
    }
}
