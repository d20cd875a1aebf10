//! Finds the changes after which an address may no longer reach its server.
//!
//! A simulated call does not use its address, so no drill fails if `DB_URL` gets a wrong port. Every address of the old
//! version must therefore remain in its setting, either unchanged or in a form that the files confirm. The responsible
//! change is found by reverting changes, so it does not matter how the setting is written.

mod containers;
mod listeners;
mod matching;
mod options;
mod settings;
mod sidecars;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use self::matching::Version;
use self::settings::{Address, Setting};
use super::Comparison;
use crate::system::Workload;

/// The most conditions that one change lists. A shared list of addresses has one for each workload.
const LISTED_MAX: usize = 3;

/// The new name of each renamed workload, by its old name.
type NewNames<'a> = BTreeMap<&'a str, &'a str>;

impl Comparison<'_> {
    /// The condition under which each change to an address is safe, by the index of that change.
    #[doc(hidden)]
    pub fn address_conditions(&self, new_names: &NewNames<'_>) -> BTreeMap<usize, String> {
        let base = &self.base.imported.system;
        let head = Version::of(base, &self.head.imported.system, new_names);
        let mut doubts = Vec::new();
        for (setting, mut addresses) in settings::of(base) {
            for old in &mut addresses {
                // The removal of a workload is a doubt already.
                let is_removed = !old.callees.is_empty() && !old.callees.iter().any(|name| head.has(name));
                old.is_dispensable = old.lacks_listener || is_removed;
            }
            let conditions = head.conditions(&setting, &addresses);
            if head.has(setting.caller) && !conditions.is_empty() {
                doubts.push(Doubt { subject: Subject::Setting(setting, addresses), conditions });
            }
        }
        for workload in &base.workloads {
            let doubt = |condition| Doubt { subject: Subject::Options(workload), conditions: vec![condition] };
            doubts.extend(head.option_conditions(workload).into_iter().map(doubt));
        }
        let mut attribution = Attribution { comparison: self, new_names, found: BTreeMap::new() };
        attribution.bisect(&Vec::from_iter(0..self.changes.len()), doubts.iter().collect());
        attribution.found.into_iter().map(|(change, conditions)| (change, sentence(&conditions))).collect()
    }
}

fn sentence(conditions: &BTreeSet<&str>) -> String {
    let listed = Vec::from_iter(conditions.iter().copied().take(LISTED_MAX)).join(", and ");
    match conditions.len().saturating_sub(LISTED_MAX) {
        0 => format!("it is safe only if {listed}"),
        more => format!("it is safe only if {listed}, and likewise for {more} more"),
    }
}

/// A part of the old version that has changed, and the conditions under which that is safe.
struct Doubt<'a> {
    subject: Subject<'a>,
    conditions: Vec<String>,
}

enum Subject<'a> {
    /// A setting with its old addresses.
    Setting(Setting<'a>, Vec<Address<'a>>),
    /// The connection options of an old workload.
    Options(&'a Workload),
}

impl<'a> Doubt<'a> {
    fn remains_in(&self, version: &Version<'a>) -> bool {
        match &self.subject {
            Subject::Setting(setting, addresses) => !version.conditions(setting, addresses).is_empty(),
            Subject::Options(old) => version.option_conditions(old).iter().any(|own| self.conditions.contains(own)),
        }
    }
}

struct Attribution<'a> {
    comparison: &'a Comparison<'a>,
    new_names: &'a NewNames<'a>,
    /// The conditions of each change, by its index.
    found: BTreeMap<usize, BTreeSet<&'a str>>,
}

impl<'a> Attribution<'a> {
    /// Gives each of the `doubts` to the fewest of `changes` whose reversal removes it.
    fn bisect(&mut self, changes: &[usize], doubts: Vec<&'a Doubt<'a>>) {
        if changes.len() < 2 || doubts.is_empty() {
            return self.blame(changes, &doubts);
        }
        let (first, second) = changes.split_at(changes.len() / 2);
        let (of_first, others) = self.revert(first, doubts);
        let (of_second, of_both) = self.revert(second, others);
        self.bisect(first, of_first);
        self.bisect(second, of_second);
        self.blame(&self.needed(changes, &of_both), &of_both);
    }

    /// The `changes` that must be reverted together to remove `doubts`, such as those of `DB_HOST` and `DB_PORT`.
    fn needed(&self, changes: &[usize], doubts: &[&'a Doubt<'a>]) -> Vec<usize> {
        let mut needed = changes.to_vec();
        for change in changes {
            let others = Vec::from_iter(needed.iter().copied().filter(|other| other != change));
            let (_, remaining) = self.revert(&others, doubts.to_vec());
            if remaining.is_empty() && !others.is_empty() {
                needed = others;
            }
        }
        needed
    }

    /// Divides `doubts` into those that reverting `changes` removes, and those that remain.
    fn revert(&self, changes: &[usize], doubts: Vec<&'a Doubt<'a>>) -> (Vec<&'a Doubt<'a>>, Vec<&'a Doubt<'a>>) {
        let Some(Ok(system)) = (!doubts.is_empty()).then(|| self.comparison.reverted(changes)) else {
            return (Vec::new(), doubts);
        };
        let version = Version::of(&self.comparison.base.imported.system, &system, self.new_names);
        doubts.into_iter().partition(|doubt| !doubt.remains_in(&version))
    }

    fn blame(&mut self, changes: &[usize], doubts: &[&'a Doubt<'a>]) {
        for condition in doubts.iter().flat_map(|doubt| &doubt.conditions) {
            for change in changes {
                self.found.entry(*change).or_default().insert(condition);
            }
        }
    }
}
