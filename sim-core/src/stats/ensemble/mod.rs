//! The accuracy of combined prediction models: error correlation, voting and routing.
//!
//! Individual accuracies do not determine combined accuracy, which depends on whether the models fail on the same
//! questions. For two models that are each 80% accurate, at least one is correct on anywhere from 80% to 100% of the
//! questions.

mod accuracy_by_difficulty;
mod model_routing;
mod votes;

pub use accuracy_by_difficulty::Skill;
pub use model_routing::{Group, escalate};
pub use votes::{log_odds, majority, weighted_vote};

use super::student::binomial_below;

/// A contingency table of two models' correct and wrong predictions, such as those of a version and its shadow, or of a
/// weak and a strong model.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// The questions on which both models were correct.
    pub both: u64,
    /// The questions on which only the first model was correct.
    pub first: u64,
    /// The questions on which only the second model was correct.
    pub second: u64,
    /// The questions on which neither model was correct.
    pub neither: u64,
}

impl Answers {
    /// The total number of questions.
    pub fn count(self) -> u64 {
        self.both + self.first + self.second + self.neither
    }

    fn share(self, count: u64) -> f64 {
        count as f64 / self.count() as f64
    }

    /// The accuracy of the first and of the second model.
    pub fn accuracy(self) -> [f64; 2] {
        [self.share(self.both + self.first), self.share(self.both + self.second)]
    }

    /// The fraction of questions on which exactly one model was correct.
    pub fn disagreement(self) -> f64 {
        self.share(self.first + self.second)
    }

    /// Cohen's kappa, which measures how far the two models agree beyond chance: 1 for complete agreement, 0 for chance
    /// agreement, and negative for less. `None` if both are always right, or always wrong.
    pub fn kappa(self) -> Option<f64> {
        let [first, second] = self.accuracy();
        // The expected disagreement of independent models with these accuracies.
        let chance = first * (1.0 - second) + second * (1.0 - first);
        (chance > 0.0).then(|| 1.0 - self.disagreement() / chance)
    }

    /// The p-value of McNemar's exact test that both models are equally accurate. Only the questions on which exactly
    /// one was correct count.
    pub fn p_value(self) -> f64 {
        let fewer = self.first.min(self.second);
        (2.0 * binomial_below(fewer + 1, self.first + self.second, 0.5)).min(1.0)
    }

    /// McNemar's statistic with continuity correction. It is chi-square distributed with one degree of freedom.
    pub fn chi_square(self) -> f64 {
        let apart = self.first.abs_diff(self.second) as f64 - 1.0;
        apart * apart / (self.first + self.second) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kappa_and_mcnemar_match_known_values() {
        let always = Answers { both: 10, ..Answers::default() };
        assert_eq!((always.kappa(), always.p_value()), (None, 1.0));
        // A textbook example: the models disagree on 40 of 100 questions, split 30 to 10.
        let apart = Answers { both: 30, first: 30, second: 10, neither: 30 };
        assert!(apart.p_value() < 0.003 && (apart.chi_square() - 9.025).abs() < 1e-12);
    }

    #[test]
    fn fully_correlated_voters_add_no_accuracy() {
        assert_eq!(majority(0.8, 1.0, 11), 0.8);
        assert!((majority(0.8, 0.0, 3) - 0.896).abs() < 1e-12);
        // With equal weights, a weighted vote is a majority vote.
        assert!((weighted_vote(&[0.8; 5], &[log_odds(0.8); 5]) - majority(0.8, 0.0, 5)).abs() < 1e-12);
        assert!((weighted_vote(&[0.7; 4], &[1.0; 4]) - majority(0.7, 0.0, 4)).abs() < 1e-12);
    }
}
