//! Selects the modelled changes that the drills can judge.
//!
//! If `PRICING_URL` is deleted, the simulated caller stops calling `pricing` and looks healthier, although its code may
//! still make that call. Such a change alters what the import guesses, and not necessarily the real system. The old
//! version gets it too, so that it can neither cause a difference nor hide one.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use gameday_loader::schema::{Scenario, Step, split_reference, walk};
use gameday_studies::drills::Part;
use import::changes::{Action, Change, Comparison};
use import::layout::Snapshot;

use super::drill::is_remote;
use super::regression_attribution::IntermediateVersions;
use super::scenario_versions::new_flaws;
use super::scope::edges;
use super::shared_conditions::Candidate;

/// Why no drill can judge a change that adds or removes a region.
pub(super) const RELOCATION: &str = "The regions change, and the files do not show where the clients are.";

/// The modelled changes of a review, by what the drills can say about them.
#[derive(Default)]
pub(super) struct TestableChanges {
    /// The indices of the changes in which the simulated versions differ.
    pub(super) simulated: Vec<usize>,
    /// The indices of the changes that alter only what the import guesses.
    pub(super) guessed: Vec<usize>,
    /// Why a change cannot be called better or no worse, by its index.
    pub(super) reasons: BTreeMap<usize, String>,
    /// The indices of the changes that add or remove a region.
    pub(super) relocating: Vec<usize>,
    /// The old version with the `guessed` changes, if there are any and they are valid without the others.
    pub(super) baseline: Option<Rc<Candidate>>,
}

impl TestableChanges {
    /// Sorts the `modelled` changes since `base`. `files` are those of the new version, if both are imported.
    pub(super) fn of(
        base: &Candidate,
        intermediates: &IntermediateVersions<'_>,
        modelled: &[usize],
        files: Option<&Snapshot>,
    ) -> TestableChanges {
        let head = &intermediates.head;
        let changes = &intermediates.versions.changes;
        let comparison = intermediates.versions.comparison();
        let mut testable = TestableChanges { simulated: modelled.to_vec(), ..TestableChanges::default() };
        let (Some(files), Some(old), Some(new)) = (files, base.scenario(), head.scenario()) else { return testable };

        // Building a version takes long, so it is done only if the two differ in these ways.
        let is_rewired =
            calls(old) != calls(new) || !old.services.keys().eq(new.services.keys()) || !has_same_regions(old, new);
        let has_repair = !new_flaws(&base.mistakes, &head.mistakes).is_empty();
        for &index in modelled {
            let reverted = (is_rewired || has_repair).then(|| intermediates.without(&[index])).flatten();
            if reverted.as_ref().is_some_and(|reverted| reverted.is_like(head)) {
                testable.simulated.retain(|other| *other != index);
                continue;
            }
            let before = reverted.as_ref().and_then(|reverted| reverted.scenario());

            // If several changes add the same region, it remains without any one of them.
            let relocates_alone = || {
                let others = Vec::from_iter((0..changes.len()).filter(|other| *other != index));
                let alone = intermediates.without(&others);
                alone.as_ref().and_then(|alone| alone.scenario()).is_some_and(|alone| !has_same_regions(old, alone))
            };
            if before.is_some_and(|before| !has_same_regions(before, new))
                || !has_same_regions(old, new) && relocates_alone()
            {
                testable.reasons.insert(index, RELOCATION.to_owned());
                testable.guessed.push(index);
                testable.relocating.push(index);
                continue;
            }

            let rewiring = before.and_then(|before| Rewiring::between([old, before, new], files, comparison));
            if let Some(Rewiring { reason, is_guess }) = Rewiring::of_ingress(&changes[index]).or(rewiring) {
                testable.reasons.insert(index, reason);
                testable.guessed.extend(is_guess.then_some(index));
            }
        }

        if !testable.guessed.is_empty() {
            let others = Vec::from_iter((0..changes.len()).filter(|index| !testable.guessed.contains(index)));
            testable.baseline = intermediates.valid_without(&others);
        }
        if testable.baseline.is_some() {
            testable.simulated.retain(|index| !testable.guessed.contains(index));
        }
        testable
    }
}

/// A change of which services exist, or of who calls them.
struct Rewiring {
    reason: String,
    /// False if the files say where the requests go instead, so that a drill can show the change to be worse.
    is_guess: bool,
}

impl Rewiring {
    /// Without an Ingress, or the annotation that has revealed its controller, the import guesses clients that neither
    /// retry nor time out.
    fn of_ingress(change: &Change) -> Option<Rewiring> {
        let is_hint = change.field.starts_with("metadata.annotations") && change.omitted.is_some();
        let is_removed = change.action == Action::Removed && (change.field.is_empty() || is_hint);
        let reason = "The files do not show how clients connect without it.".to_owned();
        (is_removed && change.object.starts_with("Ingress ")).then_some(Rewiring { reason, is_guess: true })
    }

    /// What one change does to the calls. `old` is the `new` version without it, and `base` is without any change.
    ///
    /// An address is often replaced by removing one variable and adding another, in several callers. What replaces a
    /// call, and what is new, is therefore judged against `base`.
    fn between(
        [base, old, new]: [&Scenario; 3],
        files: &Snapshot,
        comparison: Option<&Comparison<'_>>,
    ) -> Option<Rewiring> {
        let [before, after] = [old, new].map(calls);
        let added = Vec::from_iter(after.difference(&before));

        if let Some((caller, callee)) = before.difference(&after).find(|(caller, _)| new.services.contains_key(caller))
        {
            let originally = calls(base);
            let mut replacements = after.difference(&originally).chain(added.iter().copied());
            let is_replaced = replacements.any(|(other, to)| other == caller && files.place_of(to, None).is_some());
            let reason = format!("It removes the simulated call from {caller} to {callee}.");
            return Some(Rewiring { reason, is_guess: !is_replaced && !is_balanced(old, caller, callee) });
        }
        if let Some(name) = old.services.keys().find(|name| !new.services.contains_key(*name)) {
            return Some(Rewiring { reason: format!("The files do not show who still needs {name}."), is_guess: true });
        }
        let is_new = |name: &String| {
            [base, old].iter().any(|side| !side.services.contains_key(name) && !side.components.contains_key(name))
        };
        let (caller, callee) = added.into_iter().find(|(caller, callee)| {
            let is_outside = is_new(callee) && files.place_of(callee, None).is_none();
            // An old address can become a call merely because its variable has another name.
            let is_old_address = || comparison.is_some_and(|comparison| comparison.had_unused_address(caller, callee));
            old.services.contains_key(caller) && (is_outside || is_old_address())
        })?;
        let reason = format!("The files do not show whether the requests of {caller} depend on {callee}.");
        Some(Rewiring { reason, is_guess: true })
    }
}

fn has_same_regions(old: &Scenario, new: &Scenario) -> bool {
    BTreeSet::from_iter(old.regions.keys()) == BTreeSet::from_iter(new.regions.keys())
}

/// Each service with each server that it calls, directly or through a component such as a pool.
pub(super) fn calls(scenario: &Scenario) -> BTreeSet<(String, String)> {
    let mut calls = BTreeSet::new();
    for (caller, callee) in edges(scenario).into_keys() {
        let Part::Service(caller) = caller else { continue };
        let name = callee.name();
        let mut servers = vec![name];
        if let (Part::Component(_), Some(component)) = (&callee, scenario.components.get(name)) {
            servers = component.calls().into_iter().map(|(_, to)| split_reference(to).0).collect();
            servers.extend(scenario.host(name).map(|(host, _)| host).or(is_remote(scenario, name).then_some(name)));
        }
        servers.retain(|server| *server != caller);
        calls.extend(servers.into_iter().map(|server| (caller.clone(), server.to_owned())));
    }
    calls
}

/// Whether `callee` is one of several backends over which `caller` balances its requests.
fn is_balanced(scenario: &Scenario, caller: &str, callee: &str) -> bool {
    let mut is_balanced = false;
    for steps in scenario.services[caller].endpoints.values() {
        walk("", steps, &mut |_, step| {
            let has_callee = step.calls().iter().any(|call| split_reference(&call.to).0 == callee);
            is_balanced |= has_callee && step.calls().len() > 1 && matches!(step, Step::Balance(_));
        });
    }
    is_balanced
}
