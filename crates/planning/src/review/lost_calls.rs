//! Finds the addresses that a service has in the old version, but not in the new one.
//!
//! If `PRICING_URL` is deleted or set to localhost, the simulated caller stops calling `pricing` and looks healthier.
//! The real code may still make that call, and fail.

use std::collections::BTreeSet;

use gameday_experiments::drills::Part;
use import::changes::Change;
use import::layout::{AddressSetting, Snapshot};

use super::renames::Rename;
use super::scope::edges;
use super::shared_conditions::Candidate;

pub(super) struct LostAddresses<'a> {
    old_files: &'a Snapshot,
    old: BTreeSet<AddressSetting<'a>>,
    new: BTreeSet<AddressSetting<'a>>,
    /// The addresses that only the old version has.
    removed: Vec<AddressSetting<'a>>,
    /// The removed addresses whose setting no change names, as in `environment[0]`. Any change may have removed them.
    unattributed: BTreeSet<AddressSetting<'a>>,
}

impl<'a> LostAddresses<'a> {
    pub(super) fn between(old_files: &'a Snapshot, new_files: &'a Snapshot, changes: &[Change]) -> LostAddresses<'a> {
        let [old, new] = [old_files, new_files].map(Snapshot::address_settings);
        let removed = Vec::from_iter(old.difference(&new).copied());
        let is_unattributed = |address: &&AddressSetting<'_>| {
            new_files.place_of(address.caller, None).is_some() && !changes.iter().any(|change| names(change, address))
        };
        let unattributed = removed.iter().filter(is_unattributed).copied().collect();
        LostAddresses { old_files, old, new, removed, unattributed }
    }

    /// The addresses that the setting of `old` holds in the new version.
    fn replacements(&self, old: &AddressSetting<'_>) -> Vec<&AddressSetting<'a>> {
        self.new.iter().filter(|new| (new.caller, new.setting, new.key) == (old.caller, old.setting, old.key)).collect()
    }

    /// A condition for each service that no longer calls another. `base` was imported from the old files.
    pub(super) fn conditions(&self, base: &Candidate, head: &Candidate) -> Vec<String> {
        let Some((old, new)) = base.scenario().zip(head.scenario()) else { return Vec::new() };
        let [before, after] = [old, new].map(edges);
        let remains = |part: &Part| matches!(part, Part::Service(name) if new.services.contains_key(name));
        // A server outside the files vanishes with its address. The removal of a workload is a doubt already.
        let is_outside =
            |part: &Part| matches!(part, Part::Service(name) if self.old_files.place_of(name, None).is_none());
        // The same host name leads to a new callee, as when a Service switches from blue to green.
        let is_redirected = |caller: &Part, callee: &Part| {
            let mut removed =
                self.removed.iter().filter(|old| (old.caller, old.callee) == (caller.name(), callee.name()));
            after.keys().any(|edge| edge.0 == *caller && !before.contains_key(edge))
                && removed.all(|old| self.replacements(old).iter().any(|new| new.host == old.host))
        };
        let is_lost = |edge: &&(Part, Part)| {
            let (caller, callee) = edge;
            remains(caller)
                && (remains(callee) || is_outside(callee))
                && !after.contains_key(edge)
                && !is_redirected(caller, callee)
        };
        let condition = |(caller, callee): &(Part, Part)| {
            let (caller, callee) = (caller.name(), callee.name());
            format!(
                "{caller} no longer has the address of {callee}. The change is safe if its code does not call {callee}."
            )
        };
        before.keys().filter(is_lost).map(condition).collect()
    }

    /// Explains the risk of a `change` to an address whose simulated call remains.
    ///
    /// For example, the call remains if a second variable or a `depends_on` entry names the same callee.
    pub(super) fn reason(&self, change: &Change, is_modelled: bool, renames: &[Rename]) -> Option<String> {
        let is_changed = |old: &&AddressSetting<'_>| names(change, old) || self.unattributed.contains(*old);
        let is_still_called = |old: &&AddressSetting<'_>| {
            !is_modelled || self.new.iter().any(|new| (new.caller, new.callee) == (old.caller, old.callee))
        };
        let keeps_name = |old: &&AddressSetting<'_>| renames.iter().all(|rename| rename.old != old.callee);
        self.removed.iter().filter(is_changed).filter(is_still_called).filter(keeps_name).find_map(|old| self.risk(old))
    }

    /// What must be true for the caller to do without the address `old`, unless the files show that it can.
    fn risk(&self, old: &AddressSetting<'_>) -> Option<String> {
        let (caller, callee) = (old.caller, old.callee);
        let mut successors = self.replacements(old);
        successors.retain(|new| new.callee == callee || new.host == old.host);
        if successors.is_empty() {
            return Some(format!("it is safe only if {caller} does not use this setting to reach {callee}"));
        }
        successors.retain(|new| !self.old.contains(*new));
        if successors.iter().any(|new| new.host != old.host && new.host.contains('.')) {
            return Some(format!("it is safe only if {callee} has the namespace and domain of the new address"));
        }
        let changes_protocol = successors.iter().any(|new| new.scheme != old.scheme || old.has_port && !new.has_port);
        changes_protocol
            .then(|| format!("it is safe only if {callee} answers on the scheme and port of the new address"))
    }
}

/// Whether the field of `change` has the name of the setting that holds `address`.
fn names(change: &Change, address: &AddressSetting<'_>) -> bool {
    let field = format!("{}[", change.field);
    field.contains(&format!("[{}]", address.setting)) || field.contains(&format!(".{}[", address.setting))
}
