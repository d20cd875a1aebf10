//! Reviews a configuration change: runs the same fault drills on the old and new versions, and finds the changed lines
//! that cause any regression.
//!
//! ```text
//! scenario_versions ──▶ shared_conditions ──▶ scope ──▶ drill, traffic_surge_size ──▶ comparison (harm_metrics)
//!     ──▶ regression_attribution ──▶ sensitivity (guess_ranges) ──▶ results
//! ```

mod blind_spots;
mod comparison;
mod data_changes;
mod drill;
mod guess_ranges;
mod harm_metrics;
mod regression_attribution;
mod renames;
mod results;
mod scenario_versions;
mod scope;
mod sensitivity;
mod shared_conditions;
mod stages;
mod traffic_surge_size;
mod untested_limits;

use std::collections::BTreeSet;
use std::path::PathBuf;

use language::text::Diagnostics;

use self::regression_attribution::IntermediateVersions;
use self::renames::Rename;
pub use self::results::{
    Confirmation, DecisiveGuess, DrillName, Effect, Finding, GuessReport, Mistake, Resources, Review, ReviewedChange,
    Verdict,
};
pub use self::scenario_versions::Side;
use self::scenario_versions::{Flaw, UNREADABLE, Versions, new_flaws};
use self::shared_conditions::{Candidate, Conditions};
use self::stages::ReviewStages;
use crate::assumptions::Assumptions;
use crate::variant_runner::{Assumed, Error, Halt, Runner, TrialRunner};

/// The default for the maximum number of seeds with which each fault drill is run.
const DEFAULT_CAP: u32 = 90;

/// The old and the new version of a system, and the settings of their review.
#[derive(Debug)]
#[non_exhaustive]
pub struct Proposal {
    /// The old version.
    pub base: Side,
    /// The new version.
    pub head: Side,
    /// The assumptions to apply to both versions.
    pub assumptions: Option<Assumptions>,
    /// Overrides to apply to both versions, each written "path=value".
    pub overrides: Vec<String>,
    /// The base seed from which each run's seed is derived. It defaults to the seed of the old version.
    pub seed: Option<u64>,
    /// The maximum number of seeds with which each fault drill is run.
    pub cap: u32,
}

impl Proposal {
    /// A review with the default settings.
    pub fn new(base: Side, head: Side) -> Proposal {
        Proposal { base, head, assumptions: None, overrides: Vec::new(), seed: None, cap: DEFAULT_CAP }
    }

    /// The scripts, recordings and rule files that a review of this proposal reads. None of them is opened.
    pub fn data_files(&self) -> Vec<PathBuf> {
        let paths =
            |side: &Side| Vec::from_iter(data_changes::names(self, side).iter().map(|name| side.folder().join(name)));
        [&self.base, &self.head].map(paths).concat()
    }

    /// Compares the two versions. If the runner is stopped early, returns the results found so far.
    ///
    /// # Errors
    ///
    /// If either version is invalid, or if the store cannot be written.
    pub fn review(&self, runner: &Runner<'_>) -> Result<Review, Error> {
        // Validate the original files first, because later errors would cite the lines of a rewritten text.
        for side in
            [&self.base, &self.head].into_iter().filter(|_| self.assumptions.is_none() && self.overrides.is_empty())
        {
            if let Side::Scenario(source, folder) = side {
                gameday_analysis::parse(source, folder)?;
            }
        }
        let versions = Versions::new(self)?;
        let conditions = Conditions::new(self, [&versions.base, &versions.head], true)?;
        let base = conditions.prepare(&versions.base, "the old version", self.base.folder())?;
        base.loaded.as_ref().map_err(Diagnostics::clone)?;
        let head = conditions.prepare(&versions.head, "the new version", self.head.folder())?;
        let trial_runner = TrialRunner::new(*runner);
        let intermediates = IntermediateVersions::new(&versions, &conditions, self.head.folder(), head);
        let mut review = Review::default();
        let work = self.sort_changes(&trial_runner, &intermediates, &mut review).and_then(|modelled| {
            review.mistakes = self.mistakes(&base, &intermediates, &modelled);
            ReviewStages::new(self, &trial_runner, &base, &intermediates, &modelled)
                .map_or(Ok(()), |stages| trial_runner.assuming(Assumed::Guesses, || stages.fill(&mut review)))
        });
        match work {
            Err(Halt::Store(error)) => return Err(Error::Store(error)),
            Err(Halt::Stopped) => review.stopped_early = true,
            Ok(()) => {}
        }
        self.qualify(&base, &intermediates, &mut review);
        Ok(conclude(Review { runs: trial_runner.runs(), ..review }))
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
        review.doubts.extend(untested_limits::doubts(base, &intermediates.head));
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
        let plain =
            self.assumptions.as_ref().and_then(|_| Conditions::new(self, [&versions.base, &versions.head], false).ok());
        let head =
            plain.as_ref().and_then(|plain| Some((plain, plain.prepare(&versions.head, "", self.head.folder()).ok()?)));
        let hidden = head.map(|(plain, head)| {
            IntermediateVersions::new(versions, plain, self.head.folder(), head).modelled(trial_runner, &others)
        });
        let hidden = hidden.transpose()?.unwrap_or_default();
        for (index, change) in versions.changes.iter().enumerate() {
            let reason = match hidden.contains(&index) {
                true => Some("the assumptions replace what it sets".to_owned()),
                false => change.omitted.clone().or_else(|| {
                    blind_spots::of_change(change, modelled.contains(&index), &versions.renames).map(str::to_owned)
                }),
            };
            review.changes.push(ReviewedChange {
                change: change.clone(),
                is_modelled: modelled.contains(&index),
                reason,
            });
        }
        Ok(modelled)
    }

    fn mistakes(&self, base: &Candidate, intermediates: &IntermediateVersions<'_>, modelled: &[usize]) -> Vec<Mistake> {
        let head = &intermediates.head;
        let mistake = |position, message: String, is_gone: &dyn Fn(&Candidate) -> bool| {
            let is_cause =
                |index: &usize| intermediates.without(&[*index]).is_some_and(|candidate| is_gone(&candidate));
            Mistake { position, message, changes: modelled.iter().copied().filter(is_cause).collect() }
        };
        let of_flaw = |flaw: &Flaw| {
            let is_gone = |candidate: &Candidate| {
                head.mistakes.len() > candidate.mistakes.len()
                    && candidate.mistakes.iter().all(|own| own.message != flaw.message)
            };
            mistake(self.head.position(flaw), flaw.message.clone(), &is_gone)
        };
        let mut all: Vec<Mistake> = new_flaws(&head.mistakes, &base.mistakes).into_iter().map(of_flaw).collect();
        for (index, message) in intermediates.versions.harms_of_applying() {
            match all.iter_mut().find(|own| own.message == *message) {
                Some(known) => known.changes.push(*index),
                None => all.push(Mistake {
                    position: Some(intermediates.versions.changes[*index].position.clone()),
                    message: message.clone(),
                    changes: vec![*index],
                }),
            }
        }
        let unread = self.head.unread();
        let of_file = |flaw: &Flaw| Mistake {
            position: self.head.position(flaw),
            message: flaw.message.clone(),
            changes: Vec::new(),
        };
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
        all
    }
}

fn conclude(mut review: Review) -> Review {
    // Drop improvements if the new configuration has mistakes. They may be spurious, as when a guessed stub replaces a
    // deleted service.
    let is_broken = !review.mistakes.is_empty();
    review.findings.retain(|finding| !is_broken || finding.effect != Effect::Better);
    let count = |effect: Effect| review.findings.iter().filter(|finding| finding.effect == effect).count();
    let worse = count(Effect::Worse);
    let decisive = review.guesses.as_ref().map_or(&[][..], |report| &report.decisive);
    let is_excused = |finding: &Finding| {
        let mut excuses = decisive.iter().filter(|own| own.worse.is_none());
        excuses.any(|own| own.change.map_or(finding.changes.is_empty(), |change| finding.changes.contains(&change)))
    };
    let is_noisy = review.findings.iter().any(|own| own.effect == Effect::Undecided && !is_excused(own));
    let break_evens = Vec::from_iter(decisive.iter().map(|guess| break_even(guess, &review.changes)));
    review.doubts.splice(0..0, break_evens);
    let unmodelled = review.changes.iter().any(|change| change.reason.is_some());
    let doubts = [
        (review.stopped_early, "The work was stopped early, so the review is incomplete."),
        (is_noisy, "A drill seems worse, but varies too much to tell. Raise --cap to decide it."),
        (unmodelled, "A change that can affect traffic is not modelled."),
    ];
    review.doubts.extend(doubts.iter().filter(|(applies, _)| *applies).map(|(_, text)| (*text).to_owned()));
    review.verdict = match (worse + review.mistakes.len(), review.doubts.len()) {
        (0, 0) => Verdict::NoRegression,
        (0, _) => Verdict::Inconclusive,
        _ => Verdict::Regression,
    };
    review
}

/// Says up to which value of a guess the verdict holds.
fn break_even(guess: &DecisiveGuess, changes: &[ReviewedChange]) -> String {
    let DecisiveGuess { limit, changes_at, .. } = guess;
    let advice = guess.advice.as_ref().map(|own| format!(" {own}")).unwrap_or_default();
    match (&guess.worse, guess.change) {
        (Some(DrillName { drill, subject }), _) => {
            let subject = subject.as_ref().map(|subject| format!(" ({subject})")).unwrap_or_default();
            format!(
                "The change is safe with {limit}. At {changes_at}, the drill \"{drill}\"{subject} is worse.{advice}"
            )
        }
        (None, change) => {
            let place = change.map_or("The change".to_owned(), |at| changes[at].change.position.to_string());
            format!("{place} is a regression with {limit}, but not at {changes_at}.{advice}")
        }
    }
}
