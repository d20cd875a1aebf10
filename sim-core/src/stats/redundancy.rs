//! The theoretical durability and availability of data with replication, repair and backups.
//!
//! Data is stored as fragments (replicas or erasure-coded shards), which fail at random and are replaced. Data is lost
//! when too many are missing at once, so the probability of loss falls quickly with more fragments or faster repair.
//! The model is a Markov chain whose state is the number of missing fragments, with data loss as the absorbing state.
//!
//! Probabilities below 1e-15 keep their precision, because the calculation avoids subtraction. It starts with the
//! probability for a very short interval, and doubles the interval until it reaches a year.
//!
//! The model assumes independent failures, and exponential failure and repair times. It ignores correlated causes such
//! as fires, operator errors and bugs.

use crate::time::SimDuration;

/// A mean year of 365.25 days.
pub const YEAR: SimDuration = SimDuration::from_secs(8766 * 3600);

/// Data stored as several fragments (replicas or erasure-coded shards), some of which may be missing.
#[derive(Clone, Copy, Debug)]
pub struct Redundancy {
    /// The number of fragments.
    pub pieces: u32,
    /// The number of fragments that may be missing at once. It must be less than `pieces`.
    pub may_miss: u32,
    /// The failure rate of each fragment, per year. It must be positive.
    pub failures_a_year: f64,
    /// The mean time to replace a failed fragment. It must not be zero.
    pub repair: SimDuration,
    /// Whether fragments are repaired one at a time, rather than in parallel.
    pub one_at_a_time: bool,
}

impl Redundancy {
    /// The total failure and repair rates, per year, while `missing` fragments are missing.
    fn rates(&self, missing: u32) -> (f64, f64) {
        let repaired = if self.one_at_a_time { missing.min(1) } else { missing };
        let repairs = YEAR.as_secs_f64() / self.repair.as_secs_f64();
        (f64::from(self.pieces - missing) * self.failures_a_year, f64::from(repaired) * repairs)
    }

    /// The unavailability: the fraction of time in which too many fragments are missing. It assumes that each failed
    /// fragment comes back independently with its data intact, as after a restart.
    pub fn down(&self) -> f64 {
        let up = YEAR.as_secs_f64() / self.failures_a_year;
        let repair = self.repair.as_secs_f64();
        down(&vec![repair / (up + repair); self.pieces as usize], self.may_miss as usize)
    }

    /// The mean time to data loss, in years.
    pub fn mean_years_to_loss(&self) -> f64 {
        // Add up the mean time that it takes to go from k missing fragments to k + 1, for each k. That time is the wait
        // for a failure, plus the time to get back to k whenever a repair comes first.
        let longer = |(total, last): (f64, f64), missing| {
            let (fails, repaired) = self.rates(missing);
            let next = (1.0 + repaired * last) / fails;
            (total + next, next)
        };
        (0..=self.may_miss).fold((0.0, 0.0), longer).0
    }

    /// The probability of data loss within a year, starting with all fragments intact.
    pub fn loss_within_a_year(&self) -> f64 {
        let lost = self.may_miss as usize + 1;
        let rates: Vec<(f64, f64)> = (0..=self.may_miss).map(|missing| self.rates(missing)).collect();
        let fastest = rates.iter().map(|(fails, repaired)| fails + repaired).fold(0.0, f64::max);
        let mut changes = fastest;
        let mut doublings = 0;
        while changes > 0.5 {
            changes /= 2.0;
            doublings += 1;
        }
        // Build the transition matrix by uniformisation: every state makes transitions (jumps) at the same rate, and a
        // jump may lead back to the same state.
        let mut change = vec![vec![0.0; lost + 1]; lost + 1];
        change[lost][lost] = 1.0;
        for (missing, (fails, repaired)) in rates.into_iter().enumerate() {
            change[missing][missing + 1] = fails / fastest;
            change[missing][missing] = 1.0 - (fails + repaired) / fastest;
            if missing > 0 {
                change[missing][missing - 1] = repaired / fastest;
            }
        }
        // Compute the transition matrix for one short interval, by summing over the possible numbers of jumps in it.
        // That number is Poisson distributed. Negligible terms are left out.
        let mut after = vec![vec![0.0; lost + 1]; lost + 1];
        for count in (1..=lost + 20).rev() {
            after = product(&after, &change);
            for (state, row) in after.iter_mut().enumerate() {
                row.iter_mut().for_each(|chance| *chance *= changes / count as f64);
                row[state] += 1.0;
            }
        }
        normalise(&mut after);
        for _ in 0..doublings {
            after = product(&after, &after);
            normalise(&mut after);
        }
        after[0][lost]
    }
}

fn product(left: &[Vec<f64>], right: &[Vec<f64>]) -> Vec<Vec<f64>> {
    let cell = |row: &[f64], column: usize| row.iter().zip(right).map(|(chance, from)| chance * from[column]).sum();
    left.iter().map(|row| (0..row.len()).map(|column| cell(row, column)).collect()).collect()
}

/// Normalises each row to sum to one. Otherwise each squaring of the transition matrix would double its rounding
/// errors.
fn normalise(chances: &mut [Vec<f64>]) {
    for row in chances {
        let sum: f64 = row.iter().sum();
        row.iter_mut().for_each(|chance| *chance /= sum);
    }
}

/// Returns the fraction of time in which more than `may_miss` independent parts are down. `parts` holds the
/// unavailability of each. Set `may_miss` to 0 if all parts are required, and to `parts.len() - 1` if any one is
/// enough.
pub fn down(parts: &[f64], may_miss: usize) -> f64 {
    // The probability of each number of failed parts. The last entry covers all numbers above `may_miss`.
    let mut chances = vec![0.0; may_miss + 2];
    chances[0] = 1.0;
    for part in parts {
        chances[may_miss + 1] += chances[may_miss] * part;
        for count in (0..=may_miss).rev() {
            let more = if count > 0 { chances[count - 1] * part } else { 0.0 };
            chances[count] = chances[count] * (1.0 - part) + more;
        }
    }
    chances[may_miss + 1]
}

/// Backups, and a log of changes that is shipped between them.
#[derive(Clone, Copy, Debug)]
pub struct Backups {
    /// The interval between the starts of two backups.
    pub every: SimDuration,
    /// The duration of a backup. It captures the data as of its start, and is unusable until it completes.
    pub takes: SimDuration,
    /// The interval of log shipping, if any. It must be shorter than the backup interval.
    pub log_every: Option<SimDuration>,
}

impl Backups {
    /// The data loss window (recovery point) in a disaster: the worst case and the mean.
    pub fn loss(&self) -> (SimDuration, SimDuration) {
        match self.log_every {
            Some(every) => (every, every / 2),
            None => (self.every + self.takes, self.every / 2 + self.takes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two replicas, each with a failure rate and a repair rate of one per year.
    const TWO_REPLICAS: Redundancy =
        Redundancy { pieces: 2, may_miss: 1, failures_a_year: 1.0, repair: YEAR, one_at_a_time: false };

    #[test]
    fn unreplicated_data_is_lost_at_the_failure_rate() {
        let single = Redundancy { pieces: 1, may_miss: 0, ..TWO_REPLICAS };
        assert!((single.loss_within_a_year() - (1.0 - libm::exp(-1.0))).abs() < 1e-15);
        assert!((single.mean_years_to_loss() - 1.0).abs() < 1e-15);
    }

    #[test]
    fn a_small_annual_loss_probability_equals_one_over_the_mean_years_to_data_loss() {
        assert!((TWO_REPLICAS.mean_years_to_loss() - 2.0).abs() < 1e-15);
        let rare = Redundancy { failures_a_year: 1e-3, repair: SimDuration::from_secs(60), ..TWO_REPLICAS };
        let expected = 1.0 / rare.mean_years_to_loss();
        assert!((rare.loss_within_a_year() / expected - 1.0).abs() < 1e-5);
    }

    #[test]
    fn redundancy_reduces_unavailability() {
        assert!((TWO_REPLICAS.down() - 0.25).abs() < 1e-15);
        assert!((down(&[0.1, 0.2], 0) - 0.28).abs() < 1e-15);
        assert!((down(&[0.1, 0.2], 1) - 0.02).abs() < 1e-15);
    }
}
