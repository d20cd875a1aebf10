//! A model's probability of a correct prediction, as a function of the question's difficulty.
//!
//! Models that find the same questions hard have correlated errors. Across questions, the probability of a correct
//! prediction follows a Beta distribution whose mean is the model's accuracy, as in [`majority`](super::majority). A
//! harder question has a lower probability for all models. With zero correlation, all questions are equally hard.

use std::sync::Arc;

use crate::stats::student::incomplete_beta;

/// The number of difficulty levels.
const GRADES: usize = 1000;

/// If the error correlation is below this value, question difficulty is ignored. It would change accuracy by only about
/// half a percentage point.
const CORRELATION_MIN: f64 = 1e-4;

/// A model's accuracy as a function of difficulty. Clones share the table.
#[derive(Clone, Debug)]
pub struct Skill {
    /// The probability of a correct prediction at each difficulty level, easiest first.
    chances: Arc<[f64]>,
}

impl Skill {
    /// A model with the given overall `accuracy`. `correlation` is the correlation between the errors of two such
    /// models.
    pub fn new(accuracy: f64, correlation: f64) -> Skill {
        let grades = (0..GRADES).map(|number| (number as f64 + 0.5) / GRADES as f64);
        let spread = (1.0 - correlation) / correlation;
        let a = accuracy * spread;
        let b = (1.0 - accuracy) * spread;
        let chances = match correlation < CORRELATION_MIN {
            true => Arc::from([accuracy]),
            false if a == 0.0 || b == 0.0 => grades.map(|grade| f64::from(u8::from(grade < accuracy))).collect(),
            false => grades.rev().map(|grade| quantile(a, b, grade)).collect(),
        };
        Skill { chances }
    }

    /// The accuracy on questions of this `difficulty`, in [0, 1), where 0 is the easiest.
    pub fn on(&self, difficulty: f64) -> f64 {
        self.chances[(difficulty * self.chances.len() as f64) as usize]
    }

    /// Simulates a prediction from a random `sample`, which is uniform between 0 and 1. Returns whether the prediction
    /// is correct, and the model's confidence in it, from 0 to 1.
    ///
    /// Both follow from one score: the log-odds of the model's accuracy, plus logistic noise. The prediction is correct
    /// if the score is positive, and confidence grows with the score's distance from zero. Wrong predictions therefore
    /// tend to have low confidence.
    pub fn answer(&self, difficulty: f64, sample: f64) -> (bool, f64) {
        let chance = self.on(difficulty);
        let right = chance * (1.0 - sample);
        let wrong = sample * (1.0 - chance);
        (sample < chance, (right - wrong).abs() / (right + wrong))
    }
}

/// The `p` quantile of Beta(`a`, `b`), found by bisection.
fn quantile(a: f64, b: f64, p: f64) -> f64 {
    let mut least = 0.0;
    let mut most = 1.0;
    for _ in 0..40 {
        let middle = (least + most) / 2.0;
        let is_below = incomplete_beta(a, b, middle, 1.0 - middle) < p;
        *(if is_below { &mut least } else { &mut most }) = middle;
    }
    (least + most) / 2.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::ensemble::majority;

    #[test]
    fn correlated_models_match_the_majority_vote_formula() {
        for (accuracy, correlation) in [(0.8, 0.0), (0.8, 0.3), (0.65, 0.6), (0.9, 0.95), (0.7, 1.0), (1.0, 0.5)] {
            let skill = Skill::new(accuracy, correlation);
            let over_all = |of: fn(f64) -> f64| {
                (0..GRADES).map(|grade| of(skill.on((grade as f64 + 0.5) / GRADES as f64))).sum::<f64>() / GRADES as f64
            };
            assert!((over_all(|right| right) - accuracy).abs() < 1e-3, "{accuracy} {correlation}");
            let two_of_three = over_all(|right| right * right * (3.0 - 2.0 * right));
            let expected = majority(accuracy, correlation, 3);
            assert!((two_of_three - expected).abs() < 1e-3, "{two_of_three} {expected}");
        }
    }
}
