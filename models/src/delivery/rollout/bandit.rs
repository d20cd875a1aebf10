//! Bandits: whom to send the next customer to, while it is still open which version is best.
//!
//! An experiment gives every version its fixed share until the end, and those who had the worse one pay for what is
//! learned. A bandit learns and earns at once: the more it knows, the fewer get what is worse. The price is a verdict
//! that comes later, or never.
//!
//! Sources: Thompson (1933); Auer, Cesa-Bianchi and Fischer (2002) for UCB1 and epsilon-greedy. Left out: rewards
//! other than success or failure, and versions that change.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::beta;
use sim_core::{Draw, Ratio, RequestRng, SettingsError, forward_check, strategies};

use crate::support::refuse::refuse;

/// What came of a version so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Arm {
    /// Customers who got it.
    pub plays: u64,
    /// Those of them for whom it was a success.
    pub wins: u64,
}

impl Arm {
    /// One more customer had it.
    pub fn record(&mut self, won: bool) {
        self.plays += 1;
        self.wins += u64::from(won);
    }

    fn mean(self) -> f64 {
        self.wins as f64 / self.plays as f64
    }
}

/// How a bandit chooses.
pub trait Play {
    /// The arm for the next customer; of equally good ones the first.
    fn pick(&self, arms: &[Arm], draws: &mut RequestRng) -> usize;

    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }
}

strategies! {
    /// Who gets the next customer while it is open which version is best.
    pub enum Bandit: Play {
        /// Each as often as it may be the best one, by what is known.
        Thompson(Thompson),
        /// The one that may be best if one hopes for the most that is still likely.
        Ucb1(Ucb1),
        /// The one that looks best, but for a share of customers who get any.
        EpsilonGreedy(EpsilonGreedy),
    }
}

/// Draws what each chance of success may be, and takes the greatest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Thompson {}

impl Play for Thompson {
    fn pick(&self, arms: &[Arm], draws: &mut RequestRng) -> usize {
        first_greatest(arms, |arm| beta((arm.wins + 1) as f64, (arm.plays - arm.wins + 1) as f64, draws))
    }
}

/// The upper confidence bound: the mean, and more the less an arm was tried.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Ucb1 {}

impl Play for Ucb1 {
    fn pick(&self, arms: &[Arm], _: &mut RequestRng) -> usize {
        let plays: u64 = arms.iter().map(|arm| arm.plays).sum();
        let hope = 2.0 * libm::log(plays as f64);
        untried(arms).unwrap_or_else(|| first_greatest(arms, |arm| arm.mean() + (hope / arm.plays as f64).sqrt()))
    }
}

/// The best so far, except for a few.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EpsilonGreedy {
    /// The share of customers who get any version, the best one included. Default 10%.
    pub epsilon: Ratio,
}

impl Default for EpsilonGreedy {
    fn default() -> EpsilonGreedy {
        EpsilonGreedy { epsilon: Ratio::new(0.1) }
    }
}

impl Play for EpsilonGreedy {
    fn pick(&self, arms: &[Arm], draws: &mut RequestRng) -> usize {
        if let Some(arm) = untried(arms) {
            return arm;
        }
        if draws.chance(self.epsilon.fraction()) { draws.below(arms.len()) } else { first_greatest(arms, Arm::mean) }
    }

    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.epsilon > Ratio::ONE, "epsilon", "there are no more than all customers, 100%");
        Ok(())
    }

    forward_check!();
}

fn untried(arms: &[Arm]) -> Option<usize> {
    arms.iter().position(|arm| arm.plays == 0)
}

fn first_greatest(arms: &[Arm], mut worth: impl FnMut(Arm) -> f64) -> usize {
    let mut best = (0, f64::NEG_INFINITY);
    for (index, arm) in arms.iter().enumerate() {
        let worth = worth(*arm);
        if worth > best.1 {
            best = (index, worth);
        }
    }
    best.0
}
