//! The accuracy of combined prediction models: error correlation, voting and routing.
//!
//! Individual accuracies do not determine combined accuracy, which depends on whether the models fail on the same
//! questions. For two models that are each 80% accurate, at least one is correct on anywhere from 80% to 100% of the
//! questions.

mod routing;
mod skill;
mod votes;

pub use routing::{Group, escalate};
pub use skill::Skill;
pub use votes::{log_odds, majority, weighted_vote};

use super::student::binomial_below;

/// How many questions two models have answered rightly and wrongly: an old version and its shadow, or a weak model
/// and a strong one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// Both were right.
    pub both: u64,
    /// Only the first was.
    pub first: u64,
    /// Only the second was.
    pub second: u64,
    /// Neither was.
    pub neither: u64,
}

impl Answers {
    /// All questions.
    pub fn count(self) -> u64 {
        self.both + self.first + self.second + self.neither
    }

    fn share(self, count: u64) -> f64 {
        count as f64 / self.count() as f64
    }

    /// The shares that the first and the second have right.
    pub fn accuracy(self) -> [f64; 2] {
        [self.share(self.both + self.first), self.share(self.both + self.second)]
    }

    /// The share on which only one of them was right.
    pub fn disagreement(self) -> f64 {
        self.share(self.first + self.second)
    }

    /// Cohen's kappa: how far they agree beyond chance, from 0 to 1; `None` if both are always right, or always wrong.
    pub fn kappa(self) -> Option<f64> {
        let [first, second] = self.accuracy();
        // By chance, models as good as these disagree so often.
        let chance = first * (1.0 - second) + second * (1.0 - first);
        (chance > 0.0).then(|| 1.0 - self.disagreement() / chance)
    }

    /// McNemar's exact p-value: how often chance alone makes one of two equally good models better by as much. Only
    /// questions on which one was right count.
    pub fn p_value(self) -> f64 {
        let fewer = self.first.min(self.second);
        (2.0 * binomial_below(fewer + 1, self.first + self.second, 0.5)).min(1.0)
    }

    /// McNemar's statistic, corrected for continuity: one degree of freedom of chi-square.
    pub fn chi_square(self) -> f64 {
        let apart = self.first.abs_diff(self.second) as f64 - 1.0;
        apart * apart / (self.first + self.second) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_models_that_never_err_agree_by_chance_alone() {
        let always = Answers { both: 10, ..Answers::default() };
        assert_eq!((always.kappa(), always.p_value()), (None, 1.0));
        // A textbook's: 40 of 100 on which they differ, ten one way.
        let apart = Answers { both: 30, first: 30, second: 10, neither: 30 };
        assert!(apart.p_value() < 0.003 && (apart.chi_square() - 9.025).abs() < 1e-12);
    }

    #[test]
    fn whoever_errs_with_the_others_adds_nothing() {
        assert_eq!(majority(0.8, 1.0, 11), 0.8);
        assert!((majority(0.8, 0.0, 3) - 0.896).abs() < 1e-12);
        // Equal voters, weighed or counted.
        assert!((weighted_vote(&[0.8; 5], &[log_odds(0.8); 5]) - majority(0.8, 0.0, 5)).abs() < 1e-12);
        assert!((weighted_vote(&[0.7; 4], &[1.0; 4]) - majority(0.7, 0.0, 4)).abs() < 1e-12);
    }
}
