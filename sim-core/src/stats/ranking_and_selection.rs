//! Ranking and selection: finds the best of several alternatives with a given probability, while spending few
//! replications on the poor ones.
//!
//! This is the KN procedure of Kim and Nelson (2001). A first stage estimates the variance of each pairwise difference.
//! Each surviving alternative then gets one more replication per round, and is eliminated when it trails another by
//! more than a margin that shrinks with each round. Differences are paired by replication, so common random numbers
//! shorten the procedure.
//!
//! If the best alternative leads all others by at least the indifference zone, it is selected with at least the given
//! probability. This holds for normal observations with any variances and any dependence between alternatives. If
//! several are within the zone of the best, one of them is selected.
//!
//! Not supported: constraints (remove infeasible alternatives first), and non-normal observations. Means over a
//! replication are close enough to normal.

use super::Welford;

/// The state of a ranking-and-selection procedure, which looks for the alternative with the highest mean.
#[derive(Clone, Debug)]
pub struct Selection {
    indifference: f64,
    /// The constant `h²` of Kim and Nelson's procedure, which scales the margin for eliminating an alternative.
    spread: f64,
    /// The first-stage variance of the difference between each pair of alternatives.
    variances: Vec<Vec<f64>>,
    sums: Vec<f64>,
    survivors: Vec<usize>,
    replications: u32,
}

impl Selection {
    /// Starts a selection from first-stage results, where `samples[i][r]` is the value of alternative `i` in
    /// replication `r`. Ten or more replications are advised. `probability` is the required probability of a correct
    /// selection, such as 0.95. Differences below `indifference` are treated as unimportant.
    ///
    /// # Panics
    ///
    /// If there are no alternatives, their sample counts differ or are below two, `indifference` is not positive, or
    /// `probability` is not between 0 and 1.
    pub fn new(samples: &[Vec<f64>], probability: f64, indifference: f64) -> Selection {
        let first = samples.first().map_or(0, Vec::len);
        assert!(first >= 2, "the first stage must have at least two replications");
        assert!(
            samples.iter().all(|list| list.len() == first),
            "all alternatives must have the same number of samples"
        );
        assert!(indifference > 0.0, "the indifference zone must be positive: {indifference}");
        let variance = |a: &Vec<f64>, b: &Vec<f64>| a.iter().zip(b).map(|(a, b)| a - b).collect::<Welford>().variance();
        let mut selection = Selection {
            indifference,
            spread: spread(samples.len(), first, probability),
            variances: samples.iter().map(|a| samples.iter().map(|b| variance(a, b)).collect()).collect(),
            sums: samples.iter().map(|list| list.iter().sum()).collect(),
            survivors: (0..samples.len()).collect(),
            replications: first as u32,
        };
        selection.eliminate();
        selection
    }

    /// The alternatives that have not been eliminated, in their original order. The selection ends when one is left.
    pub fn survivors(&self) -> &[usize] {
        &self.survivors
    }

    /// The number of replications recorded for each alternative that has not been eliminated.
    pub fn replications(&self) -> u32 {
        self.replications
    }

    /// The alternative with the highest mean so far. It is the winner once it is the only survivor.
    pub fn leader(&self) -> usize {
        let better = |a: usize, b: usize| if self.sums[b] > self.sums[a] { b } else { a };
        self.survivors.iter().copied().reduce(better).expect("there is always a survivor")
    }

    /// Records one more sample for each remaining alternative, in the order of [`survivors`](Self::survivors).
    ///
    /// # Panics
    ///
    /// If there is not one sample for each survivor.
    pub fn record(&mut self, samples: &[f64]) {
        assert_eq!(samples.len(), self.survivors.len(), "there must be one sample per survivor");
        for (&alternative, sample) in self.survivors.iter().zip(samples) {
            self.sums[alternative] += sample;
        }
        self.replications += 1;
        self.eliminate();
    }

    fn eliminate(&mut self) {
        let stays = |candidate: &usize| self.survivors.iter().all(|&other| !self.is_beaten(*candidate, other));
        self.survivors = self.survivors.iter().copied().filter(stays).collect();
        // At least one alternative must survive, even with exact ties or rounding errors.
        assert!(!self.survivors.is_empty(), "the leader is never eliminated");
    }

    /// Whether `candidate` trails `other` by more than the current margin.
    fn is_beaten(&self, candidate: usize, other: usize) -> bool {
        if candidate == other {
            return false;
        }
        let zone = self.indifference;
        let allowed = self.spread * self.variances[candidate][other] / (zone * zone) - f64::from(self.replications);
        // Once the margin is zero, only the leader survives. A tie goes to the lower index.
        let behind = self.sums[other] - self.sums[candidate];
        let allowed = (zone / 2.0 * allowed).max(0.0);
        behind > allowed || (allowed == 0.0 && behind == 0.0 && other < candidate)
    }
}

/// Computes Kim and Nelson's constant `h²`, which scales the elimination margin, for a first stage of `first`
/// replications. The formula also holds for correlated alternatives.
fn spread(alternatives: usize, first: usize, probability: f64) -> f64 {
    assert!(probability > 0.0 && probability < 1.0, "the selection probability must be between 0 and 1: {probability}");
    if alternatives < 2 {
        return 0.0;
    }
    let freedom = (first - 1) as f64;
    let share = 2.0 * (1.0 - probability) / (alternatives - 1) as f64;
    let eta = 0.5 * (libm::pow(share, -2.0 / freedom) - 1.0);
    2.0 * eta.max(0.0) * freedom
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{Draw, RequestRng};
    use crate::ziggurat::normal;

    /// Runs a selection among alternatives with the given true `means`, and returns the winner and the total number of
    /// replications used.
    fn race(means: &[f64], sigma: f64, common: f64, zone: f64, rng: &mut RequestRng) -> (usize, u64) {
        let mut row = |alternatives: &[usize]| -> Vec<f64> {
            let shared = common * normal(rng);
            alternatives
                .iter()
                .map(|&i| means[i] + shared + sigma * (1.0 + (i % 4) as f64 / 4.0) * normal(rng))
                .collect()
        };
        let all: Vec<usize> = (0..means.len()).collect();
        let rows: Vec<Vec<f64>> = (0..10).map(|_| row(&all)).collect();
        let samples: Vec<Vec<f64>> = all.iter().map(|&i| rows.iter().map(|row| row[i]).collect()).collect();
        let mut selection = Selection::new(&samples, 0.95, zone);
        let mut used = 10 * means.len() as u64;
        while selection.survivors().len() > 1 {
            let alternatives = selection.survivors().to_vec();
            used += alternatives.len() as u64;
            selection.record(&row(&alternatives));
        }
        (selection.leader(), used)
    }

    #[test]
    fn the_kim_nelson_h_squared_constant_matches_the_published_value() {
        // The expected value is from Kim and Nelson (2006), Selecting the best system, section 3. For two alternatives,
        // ten first-stage replications and a probability of 0.95, their formula gives eta = (0.1^(-2/9) - 1) / 2 =
        // 0.3341 and h² = 18 * eta = 6.014.
        assert!((spread(2, 10, 0.95) - 18.0 * 0.5 * (libm::pow(10.0, 2.0 / 9.0) - 1.0)).abs() < 1e-12);
        assert!((spread(2, 10, 0.95) - 6.013).abs() < 2e-3, "{}", spread(2, 10, 0.95));
        assert!(spread(100, 10, 0.95) > spread(10, 10, 0.95));
    }

    #[test]
    fn the_best_alternative_wins_with_the_required_probability_in_the_hardest_case() {
        // Every other alternative trails the best by exactly the indifference zone, which is the hardest case that the
        // guarantee covers.
        for (common, seed) in [(0.0, 1), (3.0, 2)] {
            let mut rng = RequestRng::new(seed);
            let means = [0.0, 0.0, 1.0, 0.0, 0.0];
            let correct = (0..600).filter(|_| race(&means, 2.0, common, 1.0, &mut rng).0 == 2).count();
            // Expect the right winner in 95% of 600 trials (570), less a tolerance of 3.5 standard errors.
            assert!(correct >= 551, "{correct} of 600");
        }
    }

    #[test]
    fn selection_finds_the_best_of_100_alternatives_with_under_100_runs_each_on_average() {
        let means: Vec<f64> = (0..100).map(|i| -f64::from(i) / 5.0).collect();
        let mut rng = RequestRng::new(3);
        let (winner, used) = race(&means, 0.5, 5.0, 0.2, &mut rng);
        assert_eq!(winner, 0);
        assert!(used < 100 * 100, "{used}");
    }

    #[test]
    fn an_exact_tie_selects_the_first_alternative() {
        let selection = Selection::new(&[vec![1.0; 5], vec![1.0; 5], vec![0.5; 5]], 0.95, 0.1);
        assert_eq!(selection.survivors(), [0]);
        assert_eq!(Selection::new(&[vec![1.0, 2.0]], 0.95, 0.1).survivors(), [0]);
    }

    #[test]
    fn the_mm1_queue_with_the_shortest_wait_is_selected() {
        // Simulate the waiting times of M/M/1 queues at utilisations of 0.50, 0.55 and 0.60, by Lindley's recursion.
        // The shortest wait is best, and the exact mean wait at utilisation rho is rho / (1 - rho) service times. Each
        // replication has 500 requests, with common random numbers.
        let waits = |rng: RequestRng| -> Vec<f64> {
            [0.5, 0.55, 0.6]
                .map(|load| {
                    let mut rng = rng;
                    let mut wait = 0.0_f64;
                    let mut sum = 0.0;
                    for _ in 0..500 {
                        let gap = -libm::log(rng.unit_open()) / load;
                        let work = -libm::log(rng.unit_open());
                        sum += wait;
                        wait = (wait + work - gap).max(0.0);
                    }
                    -sum / 500.0
                })
                .to_vec()
        };
        let correct = (0..200).filter(|run| {
            let row = |r: u64| waits(RequestRng::new(1 + run).branch(r));
            let rows: Vec<Vec<f64>> = (0..10).map(row).collect();
            let samples: Vec<Vec<f64>> = (0..3).map(|i| rows.iter().map(|row| row[i]).collect()).collect();
            let mut selection = Selection::new(&samples, 0.95, 0.1);
            while selection.survivors().len() > 1 {
                let row = row(u64::from(selection.replications()));
                let samples: Vec<f64> = selection.survivors().iter().map(|&i| row[i]).collect();
                selection.record(&samples);
            }
            selection.leader() == 0
        });
        assert!(correct.count() >= 190);
    }
}
