//! The accuracy of majority and weighted voting.
//!
//! Each additional voter that is better than random improves accuracy if errors are independent (Condorcet, 1785). With
//! strongly correlated errors, eleven voters are barely better than one. For voters of unequal accuracy, the optimal
//! weight is the log-odds of being correct (Nitzan and Paroush, 1982).
//!
//! Predictions are binary, and ties are broken at random.

/// Returns the accuracy of a majority vote of `voters` models, each with the given `accuracy`. `correlation` is the
/// correlation between any two voters' errors. It is modelled by drawing each question's difficulty from a Beta
/// distribution.
pub fn majority(accuracy: f64, correlation: f64, voters: u32) -> f64 {
    // `chances[k]` is the probability that `k` of the votes so far are correct. Votes follow a Pólya urn model: each
    // correct vote suggests an easier question, and so makes the next vote more likely to be correct.
    let mut chances = vec![1.0];
    for asked in 0..voters {
        let right = |so_far: usize| match asked {
            0 => accuracy,
            _ => {
                let own = accuracy * (1.0 - correlation) + so_far as f64 * correlation;
                own / (1.0 - correlation + f64::from(asked) * correlation)
            }
        };
        let mut next = vec![0.0; chances.len() + 1];
        for (so_far, chance) in chances.into_iter().enumerate() {
            next[so_far + 1] += chance * right(so_far);
            next[so_far] += chance * (1.0 - right(so_far));
        }
        chances = next;
    }
    let worth = |(right, chance): (usize, f64)| chance * decides((2 * right) as f64 - f64::from(voters));
    chances.into_iter().enumerate().map(worth).sum()
}

/// The accuracy of a weighted vote of independent voters. It enumerates all outcomes, so use at most about 24 voters.
pub fn weighted_vote(accuracies: &[f64], weights: &[f64]) -> f64 {
    fn rest(voters: &[(f64, f64)], lead: f64) -> f64 {
        match voters {
            [] => decides(lead),
            [(accuracy, weight), others @ ..] => {
                accuracy * rest(others, lead + weight) + (1.0 - accuracy) * rest(others, lead - weight)
            }
        }
    }
    rest(&accuracies.iter().copied().zip(weights.iter().copied()).collect::<Vec<_>>(), 0.0)
}

/// The optimal weight of a voter with this accuracy. It is negative for an accuracy below 50%.
pub fn log_odds(accuracy: f64) -> f64 {
    libm::log(accuracy / (1.0 - accuracy))
}

/// The probability that the correct side wins when it is ahead by `lead`.
fn decides(lead: f64) -> f64 {
    // Treat a tiny lead as a tie, because equal sums of weights may differ by a rounding error.
    if lead.abs() < 1e-9 { 0.5 } else { f64::from(u8::from(lead > 0.0)) }
}
