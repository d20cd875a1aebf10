//! Finds the calls that a service makes in the old version, but not in the new one.
//!
//! If `PRICING_URL` is deleted or set to localhost, the simulated caller stops calling `pricing` and looks healthier.
//! The real code may still make that call, and fail.

use gameday_experiments::drills::Part;
use import::layout::Snapshot;

use super::scope::edges;
use super::shared_conditions::Candidate;

/// A condition for each service that no longer calls another. `base` was imported from `old_files`.
pub(super) fn conditions(old_files: &Snapshot, base: &Candidate, head: &Candidate) -> Vec<String> {
    let Some((old, new)) = base.scenario().zip(head.scenario()) else { return Vec::new() };
    let [before, after] = [old, new].map(edges);
    let remains = |part: &Part| matches!(part, Part::Service(name) if new.services.contains_key(name));
    // A server outside the files vanishes with its address. The removal of a workload is a doubt already.
    let is_outside = |part: &Part| matches!(part, Part::Service(name) if old_files.place_of(name, None).is_none());
    // A Service that switches from blue to green replaces a call. A changed address has its own condition.
    let has_new_call = |caller: &Part| after.keys().any(|edge| edge.0 == *caller && !before.contains_key(edge));
    let is_lost = |edge: &&(Part, Part)| {
        let (caller, callee) = edge;
        remains(caller) && (remains(callee) || is_outside(callee)) && !after.contains_key(edge) && !has_new_call(caller)
    };
    let condition = |(caller, callee): &(Part, Part)| {
        let caller = caller.name();
        let callee = callee.name();
        format!(
            "{caller} no longer has the address of {callee}. The change is safe if its code does not call {callee}."
        )
    };
    before.keys().filter(is_lost).map(condition).collect()
}
