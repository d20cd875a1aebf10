//! Decides which counterfactual runs an incident needs, and draws the conclusion from them.
//!
//! The most likely events are removed one at a time, and all events together. If no single removal prevents the
//! incident but removing all does, bisection finds a minimal set of events to remove, as in delta debugging.

use sim_core::order::Order;
use sim_core::results::DegradedPeriod;
use sim_core::trigger::{Attribution, Role, Status};

use super::counterfactuals::{Counterfactual, Counterfactuals};
use super::removable_events;

/// Removing events counts as preventing an incident if at most this fraction of the incident remains in the rerun.
const GONE: f64 = 0.1;
/// An event contributes to an incident if removing it leaves at most this fraction of the incident. Smaller effects are
/// often noise.
const SHRUNK: f64 = 0.75;
/// The number of events that are removed one at a time before bisection takes over.
const SINGLES_MAX: usize = 12;
/// A suspected cause is retested in this many further replications, to rule out a chance effect.
const REPEATS: u32 = 2;
/// An incident recurs in another replication if at least this fraction of it appears there.
const RECURS: f64 = 0.5;

/// Tests the events that may have caused `incident`, and returns its attribution.
pub(super) fn conclude(
    trials: &mut Counterfactuals<'_>,
    inferred: &Attribution,
    incident: &DegradedPeriod,
) -> Attribution {
    let end = incident.to_s.unwrap_or(f64::INFINITY);
    let candidates = (0..trials.events.len()).filter(|index| trials.events[*index].event.at_s < end).collect();
    let mut search =
        Search { trials, incident: inferred.incident, candidates, by_chance: Vec::new(), unverified: Vec::new() };
    let (status, causes) = search.find();
    search.attribution(inferred, status, &causes)
}

struct Search<'a, 'b> {
    trials: &'a mut Counterfactuals<'b>,
    incident: usize,
    /// The events that began before the incident ended, the most likely first.
    candidates: Vec<usize>,
    /// The events whose removal prevents the incident only by chance: without them, it still occurs in another
    /// replication.
    by_chance: Vec<usize>,
    /// The events whose removal prevented the incident, but which could not be retested in other replications because
    /// the run budget was spent.
    unverified: Vec<usize>,
}

impl Search<'_, '_> {
    /// Searches for the incident's cause. Returns the conclusion and the indices of the events that it concerns.
    fn find(&mut self) -> (Status, Vec<usize>) {
        if self.candidates.is_empty() {
            return (Status::NoEvent, Vec::new());
        }
        let all = self.candidates.clone();
        let mut first = vec![Counterfactual::without(&all)];
        first.extend(singles(&all[..all.len().min(SINGLES_MAX)]));
        self.trials.run(&first);
        let floor = self.remaining(&all);
        let mut minimal = None;
        if self.leaving_at_most(GONE).is_empty()
            && let Some(floor) = floor.filter(|floor| *floor <= SHRUNK)
        {
            minimal = self.minimal_set(if floor <= GONE { GONE } else { (floor + GONE).min(SHRUNK) });
            self.trials.run(&singles(minimal.as_deref().unwrap_or_default()));
        }
        match self.necessary() {
            necessary if necessary.len() == 1 => return (Status::Confirmed, necessary),
            necessary if necessary.len() > 1 => return (Status::Together, necessary),
            _ if !self.by_chance.is_empty() || !self.unverified.is_empty() => {
                return (Status::Inconclusive, Vec::new());
            }
            _ => {}
        }
        let contributors = self.most_precise(self.leaving_at_most(SHRUNK));
        match minimal {
            Some(set) if contributors.is_empty() && self.are_redundant(&set) => (Status::Either, set),
            Some(set) => (Status::Contributes, set),
            None if !contributors.is_empty() => (Status::Contributes, contributors),
            None if floor.is_some_and(|floor| floor > SHRUNK) => (Status::NoEvent, Vec::new()),
            None => (Status::Inconclusive, Vec::new()),
        }
    }

    /// Returns the fraction of the incident that remains in a rerun without the events `removed`. Returns `None` if
    /// there was no such rerun, or if it had none of the affected traffic and so proves nothing.
    fn remaining(&self, removed: &[usize]) -> Option<f64> {
        let trial = Counterfactual::without(removed);
        self.trials.remaining(&trial, self.incident).filter(|_| !self.trials.is_idle(&trial, self.incident))
    }

    /// Returns each event whose removal, on its own, left at most `fraction` of the incident in a rerun.
    fn leaving_at_most(&self, fraction: f64) -> Vec<usize> {
        let leaves = |event: &usize| self.remaining(&[*event]).is_some_and(|remaining| remaining <= fraction);
        self.candidates.iter().copied().filter(leaves).collect()
    }

    /// Keeps only the most specific of `events`, dropping any that includes another. For example, a pipeline's pushes
    /// are dropped in favour of the defective version that they deliver.
    fn most_precise(&self, events: Vec<usize>) -> Vec<usize> {
        let includes = |a: usize, b: usize| self.trials.events[a].includes(&self.trials.events[b]);
        let is_broader = |a: usize| events.iter().any(|b| includes(a, *b));
        events.iter().copied().filter(|event| !is_broader(*event)).collect()
    }

    /// The events without which the incident does not occur.
    ///
    /// Removing even a harmless event shifts the timing of later requests, which can prevent a marginal incident by
    /// chance. Each event is therefore also removed in other replications. If the incident still occurs in one of them,
    /// the event is not a cause.
    fn necessary(&mut self) -> Vec<usize> {
        let events = self.most_precise(self.leaving_at_most(GONE));
        let repeats = |event: usize| {
            (1..=REPEATS).map(move |offset| {
                let mut trial = Counterfactual::without(&[event]);
                trial.offset = offset;
                trial
            })
        };
        self.trials.run(&events.iter().flat_map(|event| repeats(*event)).collect::<Vec<_>>());
        let recurs =
            |trial: Counterfactual| self.trials.remaining(&trial, self.incident).is_some_and(|share| share >= RECURS);
        let (by_chance, rest): (_, Vec<_>) = events.into_iter().partition(|event| repeats(*event).any(recurs));
        let has_run = |trial: Counterfactual| self.trials.remaining(&trial, self.incident).is_some();
        let (necessary, unverified) = rest.into_iter().partition(|event| repeats(*event).all(has_run));
        (self.by_chance, self.unverified) = (by_chance, unverified);
        necessary
    }

    /// Finds a minimal set of events whose removal leaves at most the fraction `target` of the incident. Returns `None`
    /// if the run budget is exhausted.
    ///
    /// Each round tries removing the set so far plus a prefix of the candidates. Bisection finds the shortest prefix
    /// that reaches `target`, and the last event of that prefix joins the set.
    fn minimal_set(&mut self, target: f64) -> Option<Vec<usize>> {
        let mut set = Vec::new();
        let mut rest = self.candidates.clone();
        while set.is_empty() || !self.suffices(&set, target)? {
            let mut too_few = 0;
            let mut enough = rest.len();
            while enough - too_few > 1 {
                let middle = too_few + (enough - too_few) / 2;
                match self.suffices(&[&set, &rest[..middle]].concat(), target)? {
                    true => enough = middle,
                    false => too_few = middle,
                }
            }
            rest.truncate(enough);
            set.insert(0, rest.pop()?);
        }
        Some(set)
    }

    fn suffices(&mut self, removed: &[usize], target: f64) -> Option<bool> {
        self.trials.run(&[Counterfactual::without(removed)]);
        Some(self.remaining(removed)? <= target)
    }

    /// Whether the events in `set` are redundant causes: removing all prevents the incident, but removing them singly
    /// has little effect.
    fn are_redundant(&self, set: &[usize]) -> bool {
        let separately: Option<f64> = set.iter().map(|event| Some(1.0 - self.remaining(&[*event])?)).sum();
        self.remaining(set).is_some_and(|remaining| remaining <= GONE) && separately.is_some_and(|sum| sum <= 0.5)
    }

    fn attribution(&self, inferred: &Attribution, status: Status, causes: &[usize]) -> Attribution {
        let all = self.trials.events;
        let suspect = inferred.events.first();
        let suspected = suspect.and_then(|suspect| removable_events::position(all, suspect));
        let describe = |index: &usize| {
            let is_suspect = suspected == Some(*index);
            // Keep the inferred trigger's description, because it has the measured rates of a traffic increase.
            let mut event = all[*index].event.clone();
            event.description = suspect.filter(|_| is_suspect).unwrap_or(&event).description.clone();
            let remaining = self.remaining(&[*index]);
            let is_broader = causes.iter().any(|cause| all[*index].includes(&all[*cause]));
            let is_idle = self.trials.is_idle(&Counterfactual::without(&[*index]), self.incident);
            let has_effect = remaining.is_some_and(|remaining| remaining <= SHRUNK);
            event.reduction = remaining.map(|remaining| 1.0 - remaining);
            event.role = match remaining {
                _ if causes.contains(index) => Role::Cause,
                _ if (has_effect && is_broader) || (is_idle && (!is_suspect || !causes.is_empty())) => return None,
                _ if self.unverified.contains(index) => Role::Suspect,
                _ if has_effect && !self.by_chance.contains(index) => Role::Aggravates,
                None if status != Status::NoEvent && is_suspect => Role::Suspect,
                None if status != Status::NoEvent => Role::Untested,
                _ if is_suspect => Role::Refuted,
                _ => Role::Unrelated,
            };
            Some(event)
        };
        let mut events: Vec<_> = self.candidates.iter().filter_map(describe).collect();
        events.extend(suspect.filter(|_| suspected.is_none()).cloned());
        let reduction = |reduction: Option<f64>| reduction.unwrap_or(0.0);
        events.order_by(|a, b| a.role.cmp(&b.role).then(reduction(b.reduction).total_cmp(&reduction(a.reduction))));
        let mut attribution = inferred.clone();
        let removed = if status == Status::NoEvent { &self.candidates } else { causes };
        attribution.joint_reduction = self.remaining(removed).map(|remaining| 1.0 - remaining);
        (attribution.status, attribution.events) = (status, events);
        attribution
    }
}

fn singles(events: &[usize]) -> Vec<Counterfactual> {
    events.iter().map(|event| Counterfactual::without(&[*event])).collect()
}
