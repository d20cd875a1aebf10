//! Searches for failing test cases, at random or guided by coverage, and minimises them. The caller defines what a case
//! is and how to run it.
//!
//! By default, cases are random (swarm testing: Groce et al., 2012). The caller can also report which abstract states
//! each run reached, and when. Most later cases then replay a run up to the moment when it reached a rare state, and
//! diverge from there, as in Mallory (Meng et al., 2023). docs/reference/search.md compares the two methods.
//!
//! An [`Explorer`] does not run cases. It proposes them and learns from their results in order, so they can run
//! anywhere.

use std::collections::BTreeMap;

use crate::rng::hash_words;
use crate::{Draw, RequestRng, Seed, Time};

/// The number of random cases that are run before any case is mutated.
const SWARM: u64 = 16;
/// The fraction of cases that are still generated at random after the first `SWARM` cases. Mutation alone cannot reach
/// every case.
const FRESH: f64 = 0.25;

/// A search space: the cases that an [`Explorer`] can try.
///
/// Both methods must take all their randomness from `rng`, so that a search is reproducible.
pub trait Space {
    /// One test case, such as a fault schedule.
    type Case: Clone;

    /// Generates a random case.
    fn draw(&self, rng: &mut RequestRng) -> Self::Case;

    /// Mutates `case`, whose run reached a rare state at time `moment`.
    ///
    /// The result should behave like `case` until `moment`, so that it reaches the same state, and differ afterwards.
    fn vary(&self, case: &Self::Case, moment: Time, rng: &mut RequestRng) -> Self::Case;
}

/// The hashes of the abstract states that a run reached, each with the time at which it was first reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage(pub BTreeMap<u64, Time>);

impl Coverage {
    /// Records that the run is in `state` at time `now`.
    pub fn reach(&mut self, now: Time, state: &[u64]) {
        self.0.entry(hash_words(state)).or_insert(now);
    }
}

/// An abstract state that some run has reached.
struct State {
    /// The number of runs that reached this state.
    runs: u32,
    /// The case that reached this state earliest in simulated time, as (index in the corpus, time).
    soonest: (usize, Time),
}

/// A coverage-guided generator of cases.
pub struct Explorer<C> {
    rng: RequestRng,
    learnt: u64,
    corpus: Vec<C>,
    states: BTreeMap<u64, State>,
}

impl<C: Clone> Explorer<C> {
    /// Creates an explorer with an empty corpus. It searches at random until [`learn`](Self::learn) is called.
    pub fn new(seed: Seed) -> Explorer<C> {
        let rng = RequestRng::new(seed.stream("search").next_u64());
        Explorer { rng, learnt: 0, corpus: Vec::new(), states: BTreeMap::new() }
    }

    /// The number of distinct abstract states that all runs have reached.
    pub fn states(&self) -> usize {
        self.states.len()
    }

    /// Returns the next case to run.
    pub fn propose(&mut self, space: &impl Space<Case = C>) -> C {
        let mut rng = RequestRng::new(self.rng.next_u64());
        let is_guided = self.learnt >= SWARM && !rng.chance(FRESH);
        match is_guided.then(|| self.rare(&mut rng)).flatten() {
            Some((case, moment)) => space.vary(&self.corpus[case], moment, &mut rng),
            None => space.draw(&mut rng),
        }
    }

    /// Picks a random state, preferring those that few runs have reached. Returns the corpus index of the case that
    /// reached the state earliest, and the time at which it did.
    fn rare(&self, rng: &mut RequestRng) -> Option<(usize, Time)> {
        let weight = |state: &State| 1.0 / (f64::from(state.runs) * f64::from(state.runs));
        let mut left = rng.unit() * self.states.values().map(weight).sum::<f64>();
        let drawn = self.states.values().find(|state| {
            left -= weight(state);
            left < 0.0
        });
        drawn.map(|state| state.soonest)
    }

    /// Records the coverage of a run. `case` joins the corpus if it reached a new state, or a known state earlier.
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

/// Minimises a failing `case` by repeatedly replacing it with a simpler case that still fails.
///
/// `simpler` lists the candidates for a case, and must eventually return none. `breaks` returns whether a candidate
/// reproduces the failure, or `None` to stop, for example when time has run out.
pub fn shrink<C>(mut case: C, simpler: impl Fn(&C) -> Vec<C>, mut breaks: impl FnMut(&C) -> Option<bool>) -> C {
    let mut candidates = simpler(&case);
    // After accepting a simplification, continue from the same index instead of restarting. The earlier candidates have
    // just failed to reproduce the failure, so they are retried last.
    let mut next = 0;
    let mut misses = 0;
    while misses < candidates.len() {
        next %= candidates.len();
        match breaks(&candidates[next]) {
            None => break,
            Some(false) => (next, misses) = (next + 1, misses + 1),
            Some(true) => {
                case = candidates.swap_remove(next);
                (candidates, misses) = (simpler(&case), 0);
            }
        }
    }
    case
}

/// Returns copies of `items` with each half removed, then each quarter, and so on down to single items, starting from
/// the end (delta debugging).
pub fn fewer<T: Clone>(items: &[T]) -> Vec<Vec<T>> {
    let first = Some(items.len().div_ceil(2).max(1));
    let sizes = std::iter::successors(first, |size| (*size > 1).then(|| size.div_ceil(2)));
    let without = |from: usize, size: usize| [&items[..from], &items[items.len().min(from + size)..]].concat();
    sizes.flat_map(|size| (0..items.len()).step_by(size).rev().map(move |from| without(from, size))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A combination lock that opens at 777777. The number of correct leading digits is its coverage signal.
    struct Lock;

    impl Space for Lock {
        type Case = Vec<usize>;

        fn draw(&self, rng: &mut RequestRng) -> Vec<usize> {
            (0..6).map(|_| rng.below(10)).collect()
        }

        fn vary(&self, case: &Vec<usize>, moment: Time, rng: &mut RequestRng) -> Vec<usize> {
            let kept = moment.as_nanos() as usize;
            [&case[..kept], &self.draw(rng)[kept..]].concat()
        }
    }

    #[test]
    fn coverage_guided_search_finds_a_one_in_a_million_input_within_1000_trials() {
        let mut explorer = Explorer::new(Seed::new(1));
        let opens = (0..1_000).any(|_| {
            let case = explorer.propose(&Lock);
            let mut coverage = Coverage::default();
            let right = case.iter().take_while(|digit| **digit == 7).count() as u64;
            (0..=right).for_each(|click| coverage.reach(Time::from_nanos(click), &[click]));
            explorer.learn(&case, &coverage);
            right == 6
        });
        assert!(opens);
    }

    #[test]
    fn shrinking_removes_irrelevant_items() {
        let breaks = |case: &Vec<u32>| Some([3, 41, 97].iter().all(|needed| case.contains(needed)));
        assert_eq!(shrink((0..100).collect::<Vec<u32>>(), |case| fewer(case), breaks), [3, 41, 97]);
    }
}
