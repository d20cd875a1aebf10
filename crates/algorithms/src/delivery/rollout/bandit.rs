//! Multi-armed bandits: choose the version for the next request while the best version is still unknown.
//!
//! A fixed experiment sends a constant percentage of traffic to the worse version until it ends. A bandit reduces that
//! percentage as evidence accumulates. In exchange, a verdict comes later or not at all.
//!
//! Sources: Thompson (1933); Auer, Cesa-Bianchi and Fischer (2002) for UCB1 and epsilon-greedy. Not modelled: rewards
//! other than success or failure, and versions whose success rate changes over time.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::beta;
use sim_core::{Draw, Ratio, RequestRng, SettingsError, strategies};

use crate::support::validation::refuse;

/// The results so far of one arm of a bandit (one version).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Arm {
    /// The number of requests that this version served.
    pub plays: u64,
    /// The number of good responses that this version gave. At most `plays`.
    pub wins: u64,
}

impl Arm {
    /// Records one request, which was good if `won` is true.
    pub fn record(&mut self, won: bool) {
        self.plays += 1;
        self.wins += u64::from(won);
    }

    fn mean(self) -> f64 {
        self.wins as f64 / self.plays as f64
    }
}

/// A multi-armed bandit algorithm. It keeps no state: the arms hold all results so far.
///
/// To make an implementation available in scenario files, add a variant to [`Bandit`].
pub trait Play {
    /// Returns the index in `arms` of the version for the next request. Ties go to the lowest index.
    ///
    /// `arms` is not empty, but an arm may have no plays yet. Take all randomness from `rng`, so that runs stay
    /// deterministic.
    fn pick(&self, arms: &[Arm], rng: &mut RequestRng) -> usize;

    /// Validates the settings. The default accepts all settings.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }
}

strategies! {
    /// The multi-armed bandit algorithm that splits traffic between the versions of an A/B test.
    ///
    /// Limitations: the only reward is success or failure, and the algorithms assume that a version's success rate is
    /// constant.
    pub enum Bandit: Play {
        /// Thompson sampling: picks each version with the probability that it is the best.
        Thompson(Thompson),
        /// UCB1: picks the version with the highest upper confidence bound on its success rate.
        Ucb1(Ucb1),
        /// Epsilon-greedy: picks the best version so far, and a random one for a percentage of requests.
        EpsilonGreedy(EpsilonGreedy),
    }
}

/// Thompson sampling: draws a success rate for each version from its posterior distribution, and picks the highest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Thompson {}

impl Play for Thompson {
    fn pick(&self, arms: &[Arm], rng: &mut RequestRng) -> usize {
        argmax(arms, |arm| beta((arm.wins + 1) as f64, (arm.plays - arm.wins + 1) as f64, rng))
    }
}

/// UCB1: picks the version with the highest mean success rate plus a bonus that shrinks as it gets more requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Ucb1 {}

impl Play for Ucb1 {
    fn pick(&self, arms: &[Arm], _: &mut RequestRng) -> usize {
        let plays: u64 = arms.iter().map(|arm| arm.plays).sum();
        let exploration = 2.0 * libm::log(plays as f64);
        untried(arms).unwrap_or_else(|| argmax(arms, |arm| arm.mean() + (exploration / arm.plays as f64).sqrt()))
    }
}

/// Epsilon-greedy: picks the version with the best success rate so far, except for occasional random exploration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EpsilonGreedy {
    /// The percentage of requests sent to a random version, which may be the best one. Default: 10%.
    pub epsilon: Ratio,
}

impl Default for EpsilonGreedy {
    fn default() -> EpsilonGreedy {
        EpsilonGreedy { epsilon: Ratio::new(0.1) }
    }
}

impl Play for EpsilonGreedy {
    fn pick(&self, arms: &[Arm], rng: &mut RequestRng) -> usize {
        if let Some(arm) = untried(arms) {
            return arm;
        }
        if rng.chance(self.epsilon.fraction()) { rng.below(arms.len()) } else { argmax(arms, Arm::mean) }
    }

    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.epsilon > Ratio::ONE, "epsilon", "must be at most 100%");
        Ok(())
    }
}

fn untried(arms: &[Arm]) -> Option<usize> {
    arms.iter().position(|arm| arm.plays == 0)
}

fn argmax(arms: &[Arm], mut score: impl FnMut(Arm) -> f64) -> usize {
    let mut best = (0, f64::NEG_INFINITY);
    for (index, arm) in arms.iter().enumerate() {
        let score = score(*arm);
        if score > best.1 {
            best = (index, score);
        }
    }
    best.0
}
