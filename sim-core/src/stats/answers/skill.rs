//! A model's probability of a correct prediction, as a function of the question's difficulty.
//!
//! Models that find the same questions hard have correlated errors. The probability for each question follows a Beta
//! distribution whose mean is the model's accuracy, as in [`majority`](super::majority), and a harder question lowers
//! it for all models. With zero correlation, all questions are equally hard.

use std::sync::Arc;

use crate::stats::student::incomplete_beta;

/// Grades of difficulty that are told apart.
const GRADES: usize = 1000;

/// Below this correlation a model is as good on all questions, within half a point.
const LEAST: f64 = 1e-4;

/// What a model is worth on easy questions and on hard ones. Cloning shares it.
#[derive(Clone, Debug)]
pub struct Skill {
    /// Its chance of being right on questions of each grade, the easiest first.
    chances: Arc<[f64]>,
}

impl Skill {
    /// A model that is right with probability `accuracy`. `correlation` is that between its being right and that of
    /// another one like it.
    pub fn new(accuracy: f64, correlation: f64) -> Skill {
        let grades = (0..GRADES).map(|number| (number as f64 + 0.5) / GRADES as f64);
        let spread = (1.0 - correlation) / correlation;
        let (a, b) = (accuracy * spread, (1.0 - accuracy) * spread);
        let chances = match correlation < LEAST {
            true => Arc::from([accuracy]),
            false if a == 0.0 || b == 0.0 => grades.map(|grade| f64::from(u8::from(grade < accuracy))).collect(),
            false => grades.rev().map(|grade| quantile(a, b, grade)).collect(),
        };
        Skill { chances }
    }

    /// How often it is right on questions of this difficulty, from 0 for the easiest to less than 1.
    pub fn on(&self, difficulty: f64) -> f64 {
        self.chances[(difficulty * self.chances.len() as f64) as usize]
    }

    /// Whether it is right with this `luck`, uniform from 0 to less than 1, and how far its score is from a toss-up, from 0 to 1.
    ///
    /// The log-odds that it gives the right answer are those of its chance, plus logistic noise: it errs more often by little than by much.
    pub fn answer(&self, difficulty: f64, luck: f64) -> (bool, f64) {
        let chance = self.on(difficulty);
        let (right, wrong) = (chance * (1.0 - luck), luck * (1.0 - chance));
        (luck < chance, (right - wrong).abs() / (right + wrong))
    }
}

/// Below this value is the share `of` a Beta distribution.
fn quantile(a: f64, b: f64, of: f64) -> f64 {
    let (mut least, mut most) = (0.0, 1.0);
    for _ in 0..40 {
        let middle = (least + most) / 2.0;
        let is_below = incomplete_beta(a, b, middle, 1.0 - middle) < of;
        *(if is_below { &mut least } else { &mut most }) = middle;
    }
    (least + most) / 2.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::answers::majority;

    #[test]
    fn models_that_find_the_same_hard_are_worth_together_what_the_formula_says() {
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
