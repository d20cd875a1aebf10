//! Reviews one pair of versions: sorts their changes, runs the drills and adds what needs no simulation.

use gameday_loader::text::Diagnostics;
use gameday_studies::trials::runner::{Assumed, Error, Halt, TrialRunner};
use import::changes::{Action, Change, Comparison};
use import::layout::{IS_TEMPLATE, Snapshot};

use super::independent_groups::LeftOut;
use super::regression_attribution::IntermediateVersions;
use super::renames::Rename;
use super::results::{Mistake, Review, ReviewedChange};
use super::scenario_versions::{
    Flaw, LazyVersion, Side, UNREADABLE, Version, Versions, caused_flaws, mistakes_of, new_flaws,
};
use super::shared_conditions::{Candidate, Conditions};
use super::stages::ReviewStages;
use super::testable_changes::{RELOCATION, TestableChanges};
use super::{smaller_margins, untested_limits};
use crate::assumptions::Assumptions;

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
        let mut baseline = None;
        let work = self.sort_changes(trial_runner, &intermediates, &mut review).and_then(|modelled| {
            self.add_mistakes(&base, &intermediates, &modelled, &mut review);

            let files = versions.comparison().and(self.head.snapshot());
            let testable = TestableChanges::of(&base, &intermediates, &modelled, files);
            for (index, reason) in &testable.reasons {
                review.changes[*index].reason.get_or_insert_with(|| reason.clone());
            }
            review.margins.extend(testable.relocating.iter().map(|index| (RELOCATION.to_owned(), vec![*index])));
            baseline.clone_from(&testable.baseline);

            ReviewStages::new(self, trial_runner, baseline.as_deref().unwrap_or(&base), &intermediates, &testable)
                .map_or(Ok(()), |stages| trial_runner.assuming(Assumed::Guesses, || stages.fill(&mut review)))
        });
        match work {
            Err(Halt::Store(error)) => return Err(Error::Store(error)),
            Err(Halt::Stopped) => review.stopped_early = true,
            Ok(()) => {}
        }
        self.qualify(baseline.as_deref().unwrap_or(&base), &intermediates, &mut review);
        Ok(Review { runs: trial_runner.runs(), ..review })
    }

    /// The changes and the new mistakes of two imported versions that cannot be simulated.
    pub(super) fn review_without_drills(&self) -> Review {
        let mut review = Review::default();
        let Some((base, head)) = self.base.snapshot().zip(self.head.snapshot()) else { return review };
        let comparison = Comparison::new(base, head);
        review.changes = comparison.changes().iter().map(|change| ReviewedChange::new(change.clone(), false)).collect();

        let [old, new] = [self.base, self.head].map(Side::mistakes);
        let mut certain = caused_flaws(&new, &old, Some(&comparison));
        certain.retain(|flaw| !flaw.may_exist_elsewhere);
        let indices = 0..if certain.is_empty() { 0 } else { review.changes.len() };
        let left =
            Vec::from_iter(indices.map(|index| comparison.reverted(&[index]).map(|system| mistakes_of(&system))));
        for flaw in certain {
            let is_gone = |left: &Vec<Flaw>| left.iter().all(|other| other.message != flaw.message);
            let causes = (0..left.len()).filter(|index| left[*index].as_ref().is_ok_and(is_gone)).collect();
            review.mistakes.push(Mistake::new(self.head.position(flaw), flaw.message.clone(), causes));
        }

        add_mistakes_of_the_update(&comparison, &mut review);
        self.add_unread(&new, &mut review);
        review
    }

    /// Adds a doubt for each file that cannot be read, and for each changed setting that the rendering does not follow.
    fn add_unread(&self, mistakes: &[Flaw], review: &mut Review) {
        let unread = self.head.unread();
        for flaw in mistakes.iter().filter(|flaw| flaw.kind == UNREADABLE).chain(&unread) {
            let place = self.head.position(flaw).map(|position| position.to_string()).unwrap_or_default();
            let is_reported = review.mistakes.iter().any(|mistake| mistake.message == flaw.message);
            let changes = if is_reported { "any other changes" } else { "changes" };
            review.doubts.push(format!("{place} cannot be read, so {changes} to it were not reviewed."));
        }

        let snapshots = self.base.snapshot().zip(self.head.snapshot());
        let changed = snapshots.into_iter().flat_map(|(old, new)| old.unfollowed_changes(new));
        review.doubts.extend(changed.map(|what| format!("The rendering does not show a change of {what}.")));
    }

    /// Adds the doubts, smaller margins and notes that need no simulation.
    fn qualify(&self, base: &Candidate, intermediates: &IntermediateVersions<'_>, review: &mut Review) {
        let versions = intermediates.versions;
        self.add_unread(&versions.head.mistakes, review);
        review.margins.extend(margins(base, intermediates, &review.changes, self.head));
        if let Some(comparison) = versions.comparison() {
            review.margins.extend(super::durability::conditions_of_files(comparison, &review.margins));
        }
        review.margins.extend(intermediates.conditions.splits.iter().map(|split| (split.condition(), Vec::new())));

        let missing = self.head.snapshot().map(Snapshot::missing_settings).unwrap_or_default();
        review.notes.extend((!missing.is_empty()).then(|| format!("Rendered without {}.", missing.join("; "))));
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
        // Finding out takes another import, and the remedy of an audit is known to be modelled.
        let modelled = if self.is_quick { all.clone() } else { intermediates.modelled(trial_runner, &all)? };
        let others: Vec<usize> = all.into_iter().filter(|index| modelled.binary_search(index).is_err()).collect();
        let plain = self.assumptions.and_then(|_| Conditions::new(self, [&versions.base, &versions.head], false).ok());
        let head =
            plain.as_ref().and_then(|plain| Some((plain, plain.prepare(&versions.head, "", self.head.folder()).ok()?)));
        let hidden = head.map(|(plain, head)| {
            IntermediateVersions::new(versions, plain, self.head.folder(), head).modelled(trial_runner, &others)
        });
        let hidden = hidden.transpose()?.unwrap_or_default();
        for (index, change) in versions.changes.iter().enumerate() {
            let mut reviewed = ReviewedChange::new(change.clone(), modelled.contains(&index));
            let is_event = matches!(change.field.split(['.', '[']).next(), Some("workloads" | "faults"));
            if hidden.contains(&index) {
                reviewed.reason = Some("The assumptions replace what it sets.".to_owned());
            } else if is_event && !reviewed.is_modelled && versions.comparison().is_none() {
                let reason = "Both versions get the old load and faults. Test the new ones with `gameday run`.";
                reviewed.reason = Some(reason.to_owned());
                review.margins.push((reason.to_owned(), vec![index]));
            }
            review.changes.push(reviewed);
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
            let is_gone = |candidate: &Candidate| candidate.mistakes.iter().all(|own| own.message != flaw.message);
            // Reverting a rename only rewords a mistake. So does reverting a change that swaps one mistake for another.
            let is_repaired =
                |candidate: &Candidate| is_gone(candidate) && candidate.mistakes.len() < head.mistakes.len();
            let found = mistake(self.head.position(flaw), flaw.message.clone(), &is_repaired);
            if found.changes.is_empty() {
                mistake(self.head.position(flaw), flaw.message.clone(), &is_gone)
            } else {
                found
            }
        };
        let comparison = intermediates.versions.comparison();
        for flaw in caused_flaws(&head.mistakes, &base.mistakes, comparison) {
            let mut mistake = of_flaw(flaw);
            let is_in_other_target = |comparison: &Comparison<'_>| {
                let is_moved = |index: &usize| comparison.is_moved_to_other_target(*index);
                mistake.changes.iter().any(is_moved) || comparison.names_object_of_other_target(&flaw.location)
            };
            if flaw.may_exist_elsewhere && comparison.is_some_and(is_in_other_target) {
                continue;
            }

            let is_added = |index: &usize| {
                let change = &intermediates.versions.changes[*index];
                change.action == Action::Added && !change.field.contains("selector")
            };
            // A new reference may be to an object that is managed elsewhere. A removed or renamed one was managed here.
            // `broken_references` finds a new one that replaces a resolved one, and tells the two apart for an address.
            if flaw.is_unknown_host || flaw.may_exist_elsewhere && mistake.changes.iter().all(is_added) {
                for index in mistake.changes {
                    review.changes[index].reason = Some(flaw.message.clone());
                }
            } else {
                if mistake.changes.is_empty() {
                    mistake.changes = changes_at(flaw, &review.changes);
                }
                review.mistakes.push(mistake);
            }
        }
        if let Some(comparison) = comparison {
            add_mistakes_of_the_update(comparison, review);
        }

        let all = &mut review.mistakes;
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
}

/// The indices of the `changes` to the field that has `flaw`.
fn changes_at(flaw: &Flaw, changes: &[ReviewedChange]) -> Vec<usize> {
    let has_flaw = |change: &Change| {
        flaw.message.starts_with(&format!("{}: {}", change.object, change.field))
            && change.omitted.as_ref().is_some_and(|reason| flaw.message.contains(reason))
    };
    (0..changes.len()).filter(|index| has_flaw(&changes[*index].change)).collect()
}

/// Adds the mistakes that only a comparison of the versions shows: harmful updates and broken references.
fn add_mistakes_of_the_update(comparison: &Comparison<'_>, review: &mut Review) {
    let position = |index: &usize| comparison.changes()[*index].position.clone();
    for (index, message) in comparison.harms_of_applying() {
        match review.mistakes.iter_mut().find(|mistake| mistake.message == *message) {
            Some(known) => known.changes.push(*index),
            None => review.mistakes.push(Mistake::new(Some(position(index)), message.clone(), vec![*index])),
        }
    }

    for (message, causes, creator) in comparison.broken_references() {
        if let Some(creator) = creator {
            review.margins.push((format!("{message}. The change is safe if the new {creator} creates it."), causes));
            continue;
        }
        let is_blamed = |index: &usize| review.mistakes.iter().any(|mistake| mistake.changes.contains(index));
        if causes.is_empty() || !causes.iter().all(is_blamed) {
            review.mistakes.push(Mistake::new(causes.first().map(position), message, causes));
        }
    }
}

/// What must hold for the new version to be safe, each with the indices of the `changes` that need it.
fn margins(
    base: &Candidate,
    intermediates: &IntermediateVersions<'_>,
    changes: &[ReviewedChange],
    head: &Side,
) -> Vec<(String, Vec<usize>)> {
    let between = |new: &Candidate| {
        [
            untested_limits::doubts(base, new, head.has_cluster()),
            super::durability::conditions(base, new),
            smaller_margins::conditions(base, new, head.snapshot()),
        ]
        .concat()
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
