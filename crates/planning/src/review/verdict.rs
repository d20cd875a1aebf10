//! Draws the verdict of a review from its findings and doubts, and combines the reviews of several targets.

use std::collections::BTreeMap;

use import::changes::Change;
use sim_core::rng::hash_name;

use super::results::{
    DecisiveGuess, DrillName, Effect, Finding, Mistake, Review, ReviewedChange, ReviewedTarget, Verdict,
};

/// Gives `review` its verdict. `accepted` has the reason for each accepted change of the `target`, by its id.
pub(super) fn conclude(mut review: Review, target: &str, accepted: &BTreeMap<String, String>) -> Review {
    accept(&mut review, target, accepted);
    // Drop improvements if the new configuration has mistakes. They may be spurious, as when a guessed stub replaces a
    // deleted service.
    let is_broken = !review.mistakes.is_empty();
    review.findings.retain(|finding| !is_broken || finding.effect != Effect::Better);
    let decisive = review.guesses.as_ref().map_or(&[][..], |report| &report.decisive);
    let is_excused = |finding: &Finding| {
        let mut excuses = decisive.iter().filter(|own| own.worse.is_none());
        excuses.any(|own| own.change.map_or(finding.changes.is_empty(), |change| finding.changes.contains(&change)))
    };
    let is_noisy = review.findings.iter().any(|own| own.effect == Effect::Undecided && !is_excused(own));
    let is_open = |guess: &&DecisiveGuess| guess.change.is_none_or(|at| review.changes[at].accepted.is_none());
    let break_evens = Vec::from_iter(decisive.iter().filter(is_open).map(|guess| break_even(guess, &review.changes)));
    // A condition helps more than any other doubt, but not beside a regression.
    let conditions = std::mem::take(&mut review.conditions).into_iter().filter(|_| !review.is_regression());
    let conditions =
        Vec::from_iter(conditions.filter_map(|(text, causes)| unless_accepted(text, &causes, &review.changes)));
    review.doubts.splice(0..0, break_evens.into_iter().chain(conditions));
    let unmodelled = review.changes.iter().any(|change| change.reason.is_some() && change.accepted.is_none());
    let doubts = [
        (review.stopped_early, "The work was stopped early, so the review is incomplete."),
        (is_noisy, "A drill seems worse, but varies too much to tell. Raise --cap to decide it."),
        (unmodelled, "A change that can affect traffic is not modelled."),
    ];
    review.doubts.extend(doubts.iter().filter(|(applies, _)| *applies).map(|(_, text)| (*text).to_owned()));
    review.decide();
    review
}

/// A `condition` with the id of the first of its `causes` that is not accepted. `None` if all are. Without a single cause,
/// all modelled changes count.
fn unless_accepted(condition: String, causes: &[usize], changes: &[ReviewedChange]) -> Option<String> {
    let counts = |(at, own): &(usize, &ReviewedChange)| causes.contains(at) || causes.is_empty() && own.is_modelled;
    let mut all = changes.iter().enumerate().filter(counts).peekable();
    if all.peek().is_none() {
        return Some(condition);
    }
    let (_, open) = all.find(|(_, own)| own.accepted.is_none())?;
    Some(format!("{condition} If that is no risk, give {} a reason under `accepted` in gameday.ron.", open.id))
}

/// Names each change, and marks the regressions for which only accepted changes are responsible.
fn accept(review: &mut Review, target: &str, accepted: &BTreeMap<String, String>) {
    for reviewed in &mut review.changes {
        let Change { object, field, action, before, after, checksum, .. } = &reviewed.change;
        let checksum = checksum.map(|checksum| format!(" {checksum}")).unwrap_or_default();
        let text = format!("{target} {object} {field} {action:?} {before:?} {after:?}{checksum}");
        reviewed.id = format!("change-{:08x}", hash_name(&text) as u32);
        reviewed.accepted = accepted.get(&reviewed.id).cloned();
    }
    let modelled = Vec::from_iter((0..review.changes.len()).filter(|at| review.changes[*at].is_modelled));
    let is_accepted = |blamed: &[usize]| {
        let changes = if blamed.is_empty() { &modelled } else { blamed };
        !changes.is_empty() && changes.iter().all(|at| review.changes[*at].accepted.is_some())
    };
    for finding in review.findings.iter_mut().filter(|own| own.effect != Effect::Better && is_accepted(&own.changes)) {
        finding.effect = Effect::Accepted;
    }
    for mistake in review.mistakes.iter_mut().filter(|own| !own.changes.is_empty()) {
        mistake.is_accepted = is_accepted(&mistake.changes);
    }
}

impl Review {
    fn is_regression(&self) -> bool {
        self.findings.iter().any(|own| own.effect == Effect::Worse) || self.mistakes.iter().any(|own| !own.is_accepted)
    }

    fn decide(&mut self) {
        self.verdict = match self.is_regression() {
            true => Verdict::Regression,
            false if self.doubts.is_empty() => Verdict::NoRegression,
            false => Verdict::Inconclusive,
        };
    }

    /// Adds a reason why the review may have missed a regression.
    #[doc(hidden)]
    pub fn add_doubt(&mut self, doubt: String) {
        self.doubts.push(doubt);
        self.decide();
    }

    /// Adds a mistake for which no single change is known to be responsible.
    #[doc(hidden)]
    pub fn add_mistake(&mut self, message: String) {
        self.mistakes.push(Mistake::new(None, message, Vec::new()));
        self.decide();
    }

    /// Adds the review of the target `name`. With `is_one_of_many`, its drills and sentences name it.
    #[doc(hidden)]
    pub fn add_target(&mut self, (name, description): (&str, &str), mut other: Review, is_one_of_many: bool) {
        let offset = self.changes.len();
        let lists = other.findings.iter_mut().map(|own| &mut own.changes);
        let indices = lists.chain(other.mistakes.iter_mut().map(|own| &mut own.changes)).flatten();
        let decisive = other.guesses.iter_mut().flat_map(|own| &mut own.decisive).flat_map(|own| &mut own.change);
        indices.chain(decisive).for_each(|index| *index += offset);
        if is_one_of_many {
            let drills = other.drills.iter_mut().chain(other.findings.iter_mut().map(|own| &mut own.drill));
            drills.for_each(|drill| drill.target = Some(name.to_owned()));
            let messages = other.mistakes.iter_mut().map(|own| &mut own.message);
            other
                .doubts
                .iter_mut()
                .chain(&mut other.notes)
                .chain(messages)
                .filter(|own| !own.starts_with(name))
                .for_each(|own| *own = format!("{name}: {own}"));
        }
        self.targets.push(ReviewedTarget {
            name: name.to_owned(),
            description: description.to_owned(),
            verdict: other.verdict,
        });
        self.changes.append(&mut other.changes);
        self.mistakes.append(&mut other.mistakes);
        self.findings.append(&mut other.findings);
        self.drills.append(&mut other.drills);
        self.doubts.append(&mut other.doubts);
        self.notes.append(&mut other.notes);
        match (&mut self.cost, other.cost) {
            (Some(own), Some(more)) => own.iter_mut().zip(more).for_each(|(own, more)| own.add(&more)),
            (own, more) => *own = own.take().or(more),
        }
        if let Some(more) = other.guesses {
            let own = self.guesses.get_or_insert_default();
            own.count += more.count;
            own.varied.extend(Vec::from_iter(more.varied.into_iter().filter(|kind| !own.varied.contains(kind))));
            own.decisive.extend(more.decisive);
        }
        self.runs += other.runs;
        self.stopped_early |= other.stopped_early;
        self.decide();
    }
}

/// Says up to which value of a guess the verdict holds.
fn break_even(guess: &DecisiveGuess, changes: &[ReviewedChange]) -> String {
    let DecisiveGuess { limit, changes_at, .. } = guess;
    let advice = guess.advice.as_ref().map(|own| format!(" {own}")).unwrap_or_default();
    match (&guess.worse, guess.change) {
        (Some(DrillName { drill, subject, .. }), _) => {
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
