//! Finds the addresses that a service has in the old version, but not in the new one.
//!
//! If `PRICING_URL` is deleted or set to localhost, the simulated caller stops calling `pricing` and looks healthier.
//! The real code may still make that call, and fail.

use gameday_experiments::drills::Part;
use import::changes::Change;
use import::layout::Snapshot;

use super::scope::edges;
use super::shared_conditions::Candidate;

pub(super) struct LostAddresses<'a> {
    old_files: &'a Snapshot,
    /// The settings that no longer hold an address, as (caller, setting, former target).
    settings: Vec<(&'a str, &'a str, &'a str)>,
}

impl<'a> LostAddresses<'a> {
    pub(super) fn between(old_files: &'a Snapshot, new_files: &Snapshot) -> LostAddresses<'a> {
        LostAddresses { old_files, settings: old_files.lost_addresses(new_files) }
    }

    /// A condition for each service that no longer calls another. `base` was imported from the old files.
    pub(super) fn conditions(&self, base: &Candidate, head: &Candidate) -> Vec<String> {
        let Some((old, new)) = base.scenario().zip(head.scenario()) else { return Vec::new() };
        let [before, after] = [old, new].map(edges);
        let remains = |part: &Part| matches!(part, Part::Service(name) if new.services.contains_key(name));
        // A server outside the files vanishes with its address. The removal of a workload is a doubt already.
        let is_outside =
            |part: &Part| matches!(part, Part::Service(name) if self.old_files.place_of(name, None).is_none());
        // The same setting points to a new callee, as in a blue-green switch or behind a new proxy.
        let is_redirected = |caller: &Part, callee: &Part| {
            after.keys().any(|edge| edge.0 == *caller && !before.contains_key(edge))
                && !self.settings.iter().any(|(from, _, to)| *from == caller.name() && *to == callee.name())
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

    /// Explains the risk of a `change` that removes an address without changing the scenario. The simulated call remains
    /// if a second variable or a `depends_on` entry names the same callee.
    pub(super) fn reason(&self, change: &Change) -> Option<String> {
        let is_changed = |setting: &str| {
            change.field.contains(&format!("[{setting}]")) || change.field.ends_with(&format!(".{setting}"))
        };
        let (caller, _, callee) = self.settings.iter().find(|(_, setting, _)| is_changed(setting))?;
        Some(format!("it is safe only if {caller} does not use this setting to reach {callee}"))
    }
}
