//! Looking for a case that breaks something, and making it small. What a case is, and how it is run, is the caller's.
//!
//! Cases are drawn at first (swarm testing: Groce and others, 2012). Each run says which abstract states it has been in, and
//! from when. Later cases mostly begin as one that reached a state which few runs have reached, and differ from that moment on:
//! what takes three unlikely steps is then found in the sum of their odds rather than their product (coverage as in Mallory,
//! Meng and others, 2023). An [`Explorer`] runs nothing: it proposes a round of cases and learns of them in order, so they may be
//! run anywhere.

use std::collections::BTreeMap;

use crate::rng::hash_words;
use crate::{Draw, RequestRng, Seed, Time};

/// So many cases are drawn before any is made of another.
const SWARM: u64 = 16;
/// The share of cases that are drawn after that: no change of a known case leads everywhere.
const FRESH: f64 = 0.25;

/// All cases that may be tried.
pub trait Space {
    /// One of them.
    type Case: Clone;

    /// Any case.
    fn draw(&self, draws: &mut RequestRng) -> Self::Case;

    /// A case like `case`, which was in a rare state at `moment`.
    fn vary(&self, case: &Self::Case, moment: Time, draws: &mut RequestRng) -> Self::Case;
}

/// The abstract states that a run has been in, each with the first time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage(pub BTreeMap<u64, Time>);

impl Coverage {
    /// The run is in the state that these words describe.
    pub fn reach(&mut self, now: Time, state: &[u64]) {
        self.0.entry(hash_words(state)).or_insert(now);
    }
}

/// A state that has been reached.
struct State {
    /// By so many runs.
    runs: u32,
    /// By which case of the corpus soonest, and when.
    soonest: (usize, Time),
}

/// Proposes cases, and learns from their runs.
pub struct Explorer<C> {
    draws: RequestRng,
    learnt: u64,
    corpus: Vec<C>,
    states: BTreeMap<u64, State>,
}

impl<C: Clone> Explorer<C> {
    /// One that knows nothing. As long as it learns nothing, it searches at random.
    pub fn new(seed: Seed) -> Explorer<C> {
        let draws = RequestRng::new(seed.stream("search").next_u64());
        Explorer { draws, learnt: 0, corpus: Vec::new(), states: BTreeMap::new() }
    }

    /// How many abstract states all runs have reached together.
    pub fn states(&self) -> usize {
        self.states.len()
    }

    /// The next case to try.
    pub fn propose(&mut self, space: &impl Space<Case = C>) -> C {
        let mut draws = RequestRng::new(self.draws.next_u64());
        let is_guided = self.learnt >= SWARM && !draws.chance(FRESH);
        match is_guided.then(|| self.rare(&mut draws)).flatten() {
            Some((case, moment)) => space.vary(&self.corpus[case], moment, &mut draws),
            None => space.draw(&mut draws),
        }
    }

    /// The way to a state, which is the likelier the fewer runs have been there.
    fn rare(&self, draws: &mut RequestRng) -> Option<(usize, Time)> {
        let weight = |state: &State| 1.0 / (f64::from(state.runs) * f64::from(state.runs));
        let mut left = draws.unit() * self.states.values().map(weight).sum::<f64>();
        let drawn = self.states.values().find(|state| {
            left -= weight(state);
            left < 0.0
        });
        drawn.map(|state| state.soonest)
    }

    /// `case` has been run. It is kept if it reached a state first, or sooner than all others.
    pub fn learn(&mut self, case: &C, coverage: &Coverage) {
        self.learnt += 1;
        let mut is_kept = false;
        for (&state, &at) in &coverage.0 {
            let state = self.states.entry(state).or_insert(State { runs: 0, soonest: (0, Time::MAX) });
            state.runs += 1;
            if at < state.soonest.1 {
                (state.soonest, is_kept) = ((self.corpus.len(), at), true);
            }
        }
        if is_kept {
            self.corpus.push(case.clone());
        }
    }
}

/// Goes from `case` to one of those that are `simpler`, again and again, as long as one `breaks` the same thing; and no further
/// once that says `None`, for lack of time. Simpler cases must come to an end.
pub fn shrink<C>(mut case: C, simpler: impl Fn(&C) -> Vec<C>, mut breaks: impl FnMut(&C) -> Option<bool>) -> C {
    let mut candidates = simpler(&case);
    // What has just been in vain will hardly do now: it comes last.
    let (mut next, mut in_vain) = (0, 0);
    while in_vain < candidates.len() {
        next %= candidates.len();
        match breaks(&candidates[next]) {
            None => break,
            Some(false) => (next, in_vain) = (next + 1, in_vain + 1),
            Some(true) => {
                case = candidates.swap_remove(next);
                (candidates, in_vain) = (simpler(&case), 0);
            }
        }
    }
    case
}

/// `items` without each half, then without each quarter, and so on down to single ones, the last first (delta debugging).
pub fn fewer<T: Clone>(items: &[T]) -> Vec<Vec<T>> {
    let first = Some(items.len().div_ceil(2).max(1));
    let sizes = std::iter::successors(first, |size| (*size > 1).then(|| size.div_ceil(2)));
    let without = |from: usize, size: usize| [&items[..from], &items[items.len().min(from + size)..]].concat();
    sizes.flat_map(|size| (0..items.len()).step_by(size).rev().map(move |from| without(from, size))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Six digits, which open it if all are 7; it clicks for each one that is right so far.
    struct Lock;

    impl Space for Lock {
        type Case = Vec<usize>;

        fn draw(&self, draws: &mut RequestRng) -> Vec<usize> {
            (0..6).map(|_| draws.below(10)).collect()
        }

        fn vary(&self, case: &Vec<usize>, moment: Time, draws: &mut RequestRng) -> Vec<usize> {
            let kept = moment.as_nanos() as usize;
            [&case[..kept], &self.draw(draws)[kept..]].concat()
        }
    }

    #[test]
    fn one_case_in_a_million_is_found_step_by_step() {
        let mut explorer = Explorer::new(Seed::new(1));
        let opens = (0..1_000).any(|_| {
            let (case, mut coverage) = (explorer.propose(&Lock), Coverage::default());
            let right = case.iter().take_while(|digit| **digit == 7).count() as u64;
            (0..=right).for_each(|click| coverage.reach(Time::from_nanos(click), &[click]));
            explorer.learn(&case, &coverage);
            right == 6
        });
        assert!(opens);
    }

    #[test]
    fn what_is_not_needed_is_shrunk_away() {
        let breaks = |case: &Vec<u32>| Some([3, 41, 97].iter().all(|needed| case.contains(needed)));
        assert_eq!(shrink((0..100).collect::<Vec<u32>>(), |case| fewer(case), breaks), [3, 41, 97]);
    }
}
