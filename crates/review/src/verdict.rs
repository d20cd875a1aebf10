//! Gives each change its class, draws the verdict of a review, and combines the reviews of several targets.

use std::collections::{BTreeMap, BTreeSet};

use import::changes::Change;

use super::results::{
    Class, DecisiveGuess, DrillName, Effect, Finding, Mistake, Review, ReviewedChange, ReviewedTarget, Verdict,
};
use super::{Proposal, change_ids};

/// Gives the `review` of `proposal` its verdict.
pub(super) fn conclude(mut review: Review, proposal: &Proposal) -> Review {
    // Drop improvements if the new configuration has mistakes. They may be spurious, as when a guessed stub replaces a
    // deleted service.
    let is_broken = !review.mistakes.is_empty();
    review.findings.retain(|finding| !is_broken || finding.effect != Effect::Better);

    let decisive = review.guesses.as_ref().map(|report| report.decisive.clone()).unwrap_or_default();
    let mut doubts = Vec::from_iter(decisive.iter().map(|guess| (break_even(guess), Vec::from_iter(guess.change))));
    doubts.append(&mut review.margins);
    classify(&mut review, &doubts);
    doubts.extend(proposal.watch.iter().filter_map(|pattern| watch(pattern, &mut review.changes)));
    accept(&mut review, &proposal.target, &proposal.accepted, &proposal.spent_ids);

    // These help more than any other doubt, but not beside a regression.
    if !review.is_regression() {
        let open = doubts.into_iter().filter_map(|(text, causes)| unless_accepted(text, &causes, &review.changes));
        review.doubts.splice(0..0, open);
    }
    if review.stopped_early {
        review.doubts.push("The work was stopped early, so the review is incomplete.".to_owned());
    }
    let is_excused = |finding: &Finding| {
        let mut excuses = decisive.iter().filter(|own| own.worse.is_none());
        excuses.any(|own| own.change.map_or(finding.changes.is_empty(), |change| finding.changes.contains(&change)))
    };
    if review.findings.iter().any(|own| own.effect == Effect::Undecided && !is_excused(own)) {
        review.doubts.push("A drill seems worse, but varies too much to tell. Raise --cap to decide it.".to_owned());
    }
    review.decide();
    review
}

/// Raises the class of each change that causes one of the smaller `margins`, a finding or a mistake.
fn classify(review: &mut Review, margins: &[(String, Vec<usize>)]) {
    let mut classes = Vec::new();
    for (margin, causes) in margins {
        for index in suspects(causes, &review.changes) {
            review.changes[index].doubts.push(margin.clone());
            classes.push((index, Class::LessMargin));
        }
    }
    for finding in review.findings.iter().filter(|finding| finding.effect != Effect::Better) {
        let class = if finding.effect == Effect::Worse { Class::Worse } else { Class::LessMargin };
        classes.extend(suspects(&finding.changes, &review.changes).into_iter().map(|index| (index, class)));
    }
    classes.extend(review.mistakes.iter().flat_map(|mistake| &mistake.changes).map(|index| (*index, Class::Invalid)));

    for (index, class) in classes {
        review.changes[index].class = review.changes[index].class.max(class);
    }
}

/// The `causes` of a result. If no single change is responsible, any that was simulated can be.
fn suspects(causes: &[usize], changes: &[ReviewedChange]) -> Vec<usize> {
    if !causes.is_empty() {
        return causes.to_vec();
    }
    let modelled = Vec::from_iter((0..changes.len()).filter(|index| changes[*index].is_modelled));
    let assessed = Vec::from_iter(modelled.iter().copied().filter(|index| changes[*index].reason.is_none()));
    if assessed.is_empty() { modelled } else { assessed }
}

/// Gives a doubt to the `changes` that match `pattern`. Returns it with their indices, if there are any.
fn watch(pattern: &str, changes: &mut [ReviewedChange]) -> Option<(String, Vec<usize>)> {
    let doubt = format!("The change matches `{pattern}` under `watch` in gameday.ron.");
    let matching = Vec::from_iter((0..changes.len()).filter(|index| changes[*index].change.matches(pattern)));
    for index in &matching {
        changes[*index].doubts.push(doubt.clone());
    }
    (!matching.is_empty()).then_some((doubt, matching))
}

/// A `doubt` with the id of the first of its `causes` that is not accepted. `None` if all are.
fn unless_accepted(doubt: String, causes: &[usize], changes: &[ReviewedChange]) -> Option<String> {
    let suspects = suspects(causes, changes);
    if suspects.is_empty() {
        return Some(doubt);
    }
    let open = suspects.into_iter().map(|index| &changes[index]).find(|change| change.accepted.is_none())?;
    Some(format!("{doubt} If that is no risk, give {} a reason under `accepted` in gameday.ron.", open.id))
}

/// Names each change, and marks the regressions for which only accepted changes are responsible.
fn accept(review: &mut Review, target: &str, accepted: &BTreeMap<String, String>, spent: &BTreeSet<String>) {
    change_ids::assign(&mut review.changes, target, accepted, spent);
    for reviewed in &mut review.changes {
        if let Some([before, after]) = reviewed.change.public_values.take() {
            reviewed.change.before = before;
            reviewed.change.after = after;
        }
    }

    let is_accepted = |blamed: &[usize]| {
        let changes = suspects(blamed, &review.changes);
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
    pub fn add_doubt(&mut self, doubt: String) {
        self.doubts.push(doubt);
        self.decide();
    }

    /// Adds a mistake for which no single change is known to be responsible.
    pub fn add_mistake(&mut self, message: String) {
        self.mistakes.push(Mistake::new(None, message, Vec::new()));
        self.decide();
    }

    /// Adds the `changes` to the deployer of `target` that no rendering shows, and a mistake for each of its `broken`
    /// dependencies. A change that several targets share is listed once.
    pub fn add_deployer_changes(
        &mut self,
        target: &str,
        changes: Vec<Change>,
        broken: Vec<String>,
        accepted: &BTreeMap<String, String>,
        spent_ids: &BTreeSet<String>,
        patterns: &[String],
    ) {
        let is_new = |change: &Change| self.changes.iter().all(|known| known.change != *change);
        let changes = changes.into_iter().filter(is_new).map(|change| ReviewedChange::new(change, false)).collect();
        let mut own = Review { changes, ..Review::default() };
        let is_cause = |index: &usize| own.changes[*index].change.field.starts_with("spec.dependsOn");
        let causes = Vec::from_iter((0..own.changes.len()).filter(is_cause));
        let position = causes.first().map(|index| own.changes[*index].change.position.clone());
        own.mistakes = broken.into_iter().map(|text| Mistake::new(position.clone(), text, causes.clone())).collect();

        classify(&mut own, &[]);
        let watched = Vec::from_iter(patterns.iter().filter_map(|pattern| watch(pattern, &mut own.changes)));
        accept(&mut own, target, accepted, spent_ids);
        self.doubts
            .extend(watched.into_iter().filter_map(|(text, causes)| unless_accepted(text, &causes, &own.changes)));

        for index in own.mistakes.iter_mut().flat_map(|mistake| &mut mistake.changes) {
            *index += self.changes.len();
        }
        self.changes.append(&mut own.changes);
        self.mistakes.append(&mut own.mistakes);
        self.decide();
    }

    /// Adds the review of the target `name`. With `is_one_of_many`, its drills and sentences name it.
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
fn break_even(guess: &DecisiveGuess) -> String {
    let DecisiveGuess { limit, changes_at, .. } = guess;
    let advice = guess.advice.as_ref().map(|own| format!(" {own}")).unwrap_or_default();
    match &guess.worse {
        Some(DrillName { drill, subject, .. }) => {
            let subject = subject.as_ref().map(|subject| format!(" ({subject})")).unwrap_or_default();
            format!(
                "The change is safe with {limit}. At {changes_at}, the drill \"{drill}\"{subject} is worse.{advice}"
            )
        }
        None => format!("The change is a regression with {limit}, but not at {changes_at}.{advice}"),
    }
}
