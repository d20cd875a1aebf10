//! Reviews one pair of versions: sorts their changes, runs the drills and adds what needs no simulation.

use std::collections::{BTreeMap, BTreeSet};

use gameday_spec::text::Diagnostics;
use import::changes::Action;
use import::layout::{IS_TEMPLATE, Snapshot};

use super::independent_groups::LeftOut;
use super::regression_attribution::IntermediateVersions;
use super::renames::Rename;
use super::results::{Mistake, Review, ReviewedChange};
use super::scenario_versions::{Flaw, LazyVersion, Side, UNREADABLE, Version, Versions, new_flaws};
use super::shared_conditions::{Candidate, Conditions};
use super::stages::ReviewStages;
use super::traffic_split::Split;
use super::{blind_spots, lost_calls, smaller_margins, untested_limits};
use crate::assumptions::Assumptions;
use crate::variant_runner::{Assumed, Error, Halt, TrialRunner};

/// Two versions with the settings of a [`Proposal`](super::Proposal). An audit compares each version with several others.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) base: &'a Side,
    pub(super) head: &'a Side,
    /// The versions of `base` and `head`.
    pub(super) lazy_versions: [&'a LazyVersion; 2],
    pub(super) assumptions: Option<&'a Assumptions>,
    pub(super) overrides: &'a [String],
    pub(super) seed: Option<u64>,
    pub(super) cap: u32,
    /// The reason for each accepted finding, by its id.
    pub(super) accepted: &'a BTreeMap<String, String>,
    /// Whether to stop as soon as no drill has been worse, because only a regression is of interest.
    pub(super) is_quick: bool,
    /// The parts of the system that neither version includes, because they cannot affect the question.
    pub(super) left_out: Option<&'a LeftOut>,
}

impl Case<'_> {
    pub(super) fn versions(&self) -> Result<[&Version; 2], Diagnostics> {
        let [old, new] = [(self.base, 0), (self.head, 1)]
            .map(|(side, at)| self.lazy_versions[at].get_or_init(|| side.version()).as_ref().map_err(Clone::clone));
        Ok([old?, new?])
    }

    /// Validates the original files. Call it first, because later errors would cite the lines of a rewritten text.
    pub(super) fn validate(&self) -> Result<(), Error> {
        for side in
            [self.base, self.head].into_iter().filter(|_| self.assumptions.is_none() && self.overrides.is_empty())
        {
            if let Side::Scenario(source, folder) = side {
                gameday_analysis::parse(source, folder)?;
            }
        }
        Ok(())
    }

    /// The review, still without a verdict.
    pub(super) fn review(&self, trial_runner: &TrialRunner<'_>) -> Result<Review, Error> {
        self.validate()?;
        let versions = Versions::new(self)?;
        let conditions = Conditions::new(self, [&versions.base, &versions.head], true)?;
        let base = conditions.prepare(&versions.base, "the old version", self.base.folder())?;
        base.loaded.as_ref().map_err(Diagnostics::clone)?;
        let head = conditions.prepare(&versions.head, "the new version", self.head.folder())?;
        let intermediates = IntermediateVersions::new(&versions, &conditions, self.head.folder(), head);
        let mut review = Review::default();
        let work = self.sort_changes(trial_runner, &intermediates, &mut review).and_then(|modelled| {
            self.add_mistakes(&base, &intermediates, &modelled, &mut review);
            ReviewStages::new(self, trial_runner, &base, &intermediates, &modelled)
                .map_or(Ok(()), |stages| trial_runner.assuming(Assumed::Guesses, || stages.fill(&mut review)))
        });
        match work {
            Err(Halt::Store(error)) => return Err(Error::Store(error)),
            Err(Halt::Stopped) => review.stopped_early = true,
            Ok(()) => {}
        }
        self.qualify(&base, &intermediates, &mut review);
        Ok(Review { runs: trial_runner.runs(), ..review })
    }

    /// Adds the warnings and notes that need no simulation, such as unreadable files and unmodelled settings.
    fn qualify(&self, base: &Candidate, intermediates: &IntermediateVersions<'_>, review: &mut Review) {
        let versions = intermediates.versions;
        let unread = self.head.unread();
        for flaw in versions.head.mistakes.iter().filter(|flaw| flaw.kind == UNREADABLE).chain(&unread) {
            let place = self.head.position(flaw).map(|position| position.to_string()).unwrap_or_default();
            review.doubts.push(format!("{place} cannot be read, so changes to it were not reviewed."));
        }
        // Warn about unmodelled settings that only the new version has. Even an unedited object, such as a disruption
        // budget, can become unmodelled if a change detaches it from its workload.
        if review.changes.iter().all(|change| change.reason.is_none()) {
            // Match the unmodelled settings of the two versions by kind, because their messages contain object names,
            // which may have changed.
            let mut old: Vec<&str> = versions.base.omissions.iter().map(|flaw| flaw.kind.as_str()).collect();
            let known: BTreeSet<&String> = versions.base.omissions.iter().map(|flaw| &flaw.message).collect();
            let (same, others): (Vec<&Flaw>, Vec<&Flaw>) =
                versions.head.omissions.iter().partition(|flaw| known.contains(&flaw.message));
            for flaw in same.into_iter().chain(others) {
                match old.iter().rposition(|kind| *kind == flaw.kind) {
                    Some(at) => _ = old.swap_remove(at),
                    None => review
                        .doubts
                        .push(format!("Only the new version has this, which is not modelled: {}.", flaw.message)),
                }
            }
        }
        review.doubts.extend(self.unfollowed_changes());
        review.doubts.extend(intermediates.conditions.splits.iter().map(Split::condition));
        let missing = self.head.snapshot().map(Snapshot::missing_settings).unwrap_or_default();
        review.notes.extend((!missing.is_empty()).then(|| format!("Rendered without {}.", missing.join("; "))));
        review.conditions = conditions(
            base,
            intermediates,
            &review.changes,
            self.base.snapshot().filter(|_| self.head.snapshot().is_some()),
        );
        let versions_scored = [base, &intermediates.head]
            .map(|candidate| candidate.scenario().and_then(|candidate| candidate.min_resilience_score));
        if versions_scored.iter().any(Option::is_some) {
            review.notes.push("`min_resilience_score` was not checked. Use `gameday compare` for that.".to_owned());
        }
        for Rename { old, new, .. } in &versions.renames {
            review
                .notes
                .push(format!("{new} was compared with {old}. The switch from one to the other was not tested."));
        }
        let unused = intermediates.head.unused.iter().filter(|text| base.unused.contains(text));
        review.notes.extend(unused.map(|text| format!("{text}.")));
    }

    /// Lists the changes in `review`, and returns the indices of those that are modelled.
    fn sort_changes(
        &self,
        trial_runner: &TrialRunner<'_>,
        intermediates: &IntermediateVersions<'_>,
        review: &mut Review,
    ) -> Result<Vec<usize>, Halt> {
        let versions = intermediates.versions;
        let all = Vec::from_iter(0..intermediates.versions.changes.len());
        let modelled = intermediates.modelled(trial_runner, &all)?;
        let others: Vec<usize> = all.into_iter().filter(|index| modelled.binary_search(index).is_err()).collect();
        let plain = self.assumptions.and_then(|_| Conditions::new(self, [&versions.base, &versions.head], false).ok());
        let head =
            plain.as_ref().and_then(|plain| Some((plain, plain.prepare(&versions.head, "", self.head.folder()).ok()?)));
        let hidden = head.map(|(plain, head)| {
            IntermediateVersions::new(versions, plain, self.head.folder(), head).modelled(trial_runner, &others)
        });
        let hidden = hidden.transpose()?.unwrap_or_default();
        for (index, change) in versions.changes.iter().enumerate() {
            let is_modelled = modelled.contains(&index);
            let reason = match hidden.contains(&index) {
                true => Some("the assumptions replace what it sets".to_owned()),
                false => blind_spots::reason(change, is_modelled, &versions.renames),
            };
            let reason = versions.address_conditions.get(&index).cloned().or(reason);
            review.changes.push(ReviewedChange::new(change.clone(), is_modelled, reason));
        }
        Ok(modelled)
    }

    fn add_mistakes(
        &self,
        base: &Candidate,
        intermediates: &IntermediateVersions<'_>,
        modelled: &[usize],
        review: &mut Review,
    ) {
        let head = &intermediates.head;
        let mistake = |position, message: String, is_gone: &dyn Fn(&Candidate) -> bool| {
            let is_cause =
                |index: &usize| intermediates.without(&[*index]).is_some_and(|candidate| is_gone(&candidate));
            Mistake::new(position, message, modelled.iter().copied().filter(is_cause).collect())
        };
        let of_flaw = |flaw: &Flaw| {
            let is_gone = |candidate: &Candidate| {
                head.mistakes.len() > candidate.mistakes.len()
                    && candidate.mistakes.iter().all(|own| own.message != flaw.message)
            };
            mistake(self.head.position(flaw), flaw.message.clone(), &is_gone)
        };
        let all = &mut review.mistakes;
        for flaw in new_flaws(&head.mistakes, &base.mistakes) {
            let mistake = of_flaw(flaw);
            let is_added = |index: &usize| {
                let change = &intermediates.versions.changes[*index];
                change.action == Action::Added && !change.field.contains("selector")
            };
            // A new reference may be to an object that is managed elsewhere. A removed or renamed one was managed here.
            match flaw.may_exist_elsewhere && mistake.changes.iter().all(is_added) {
                true => review
                    .doubts
                    .push(format!("The change is safe if the cluster has what this refers to: {}.", flaw.message)),
                false => all.push(mistake),
            }
        }
        for (index, message) in intermediates.versions.harms_of_applying() {
            match all.iter_mut().find(|own| own.message == *message) {
                Some(known) => known.changes.push(*index),
                None => {
                    let position = intermediates.versions.changes[*index].position.clone();
                    all.push(Mistake::new(Some(position), message.clone(), vec![*index]));
                }
            }
        }
        // A template is no mistake, because something else may render it. It is a doubt, like any unread file.
        let mut unread = self.head.unread();
        unread.retain(|flaw| flaw.message != IS_TEMPLATE);
        let of_file = |flaw: &Flaw| Mistake::new(self.head.position(flaw), flaw.message.clone(), Vec::new());
        all.extend(new_flaws(&unread, &self.base.unread()).into_iter().map(of_file));
        for name in head.added.iter().filter(|name| !base.added.contains(name)) {
            let message = format!("{name} is gone, but the assumptions have calls to it");
            all.push(mistake(None, message, &|candidate| !candidate.added.contains(name)));
        }
        for error in head.loaded.as_ref().err().iter().flat_map(|errors| errors.0.first()) {
            let path = error.path.as_deref().unwrap_or_default();
            let message = match path.strip_prefix("services.").and_then(|rest| rest.strip_suffix(".memory.limit")) {
                Some(name) => {
                    format!("the memory limit of {name} is below its usage, or a fraction of its old request")
                }
                None => format!(
                    "the new version cannot run with the load and the guesses of the old one: {path}: {}",
                    error.message
                ),
            };
            all.push(mistake(None, message, &|candidate| candidate.loaded.is_ok()));
        }
    }

    /// A doubt for each changed setting that decides what is deployed, but that the rendering does not follow.
    pub(super) fn unfollowed_changes(&self) -> Vec<String> {
        let snapshots = self.base.snapshot().zip(self.head.snapshot());
        let changed = snapshots.into_iter().flat_map(|(old, new)| old.unfollowed_changes(new));
        changed.map(|what| format!("The rendering does not show a change of {what}.")).collect()
    }
}

/// What must hold for the new version to be safe, each with the indices of the `changes` that need it.
fn conditions(
    base: &Candidate,
    intermediates: &IntermediateVersions<'_>,
    changes: &[ReviewedChange],
    old_files: Option<&Snapshot>,
) -> Vec<(String, Vec<usize>)> {
    let between = |new: &Candidate| {
        let lost_calls = old_files.map(|files| lost_calls::conditions(files, base, new)).unwrap_or_default();
        [untested_limits::doubts(base, new), smaller_margins::conditions(base, new), lost_calls].concat()
    };
    let mut all = Vec::from_iter(between(&intermediates.head).into_iter().map(|text| (text, Vec::new())));
    for index in (0..changes.len()).filter(|at| changes[*at].is_modelled) {
        let Some(reverted) = (!all.is_empty()).then(|| intermediates.valid_without(&[index])).flatten() else {
            continue;
        };
        let left = between(&reverted);
        all.iter_mut().filter(|(text, _)| !left.contains(text)).for_each(|(_, causes)| causes.push(index));
    }
    all
}
