//! The theoretical durability and availability of data with replication, repair and backups.
//!
//! Fragments fail at random and are replaced. Data is lost when too many are missing at once, so the probability of
//! loss falls quickly with more fragments or faster repair. The model is a Markov chain whose state is the number of
//! missing fragments, with data loss as the absorbing state.
//!
//! Probabilities below 1e-15 keep their precision because nothing is subtracted: the probability for a year is built
//! from that for a very short interval by repeated doubling.
//!
//! The model assumes independent failures, and exponential failure and repair times. It ignores correlated causes such
//! as fires, operator errors and bugs.

use crate::time::SimDuration;

/// The mean one: 365.25 days.
pub const YEAR: SimDuration = SimDuration::from_secs(8766 * 3600);

/// Data on several pieces, of which some may be missing: copies of it, or parts and what completes them.
#[derive(Clone, Copy, Debug)]
pub struct Redundancy {
    /// How many pieces there are.
    pub pieces: u32,
    /// How many of them may be missing at the same time; less than all.
    pub may_miss: u32,
    /// How often each one fails in a year; above 0.
    pub failures_a_year: f64,
    /// How long it takes on average until one that has failed is replaced; not zero.
    pub repair: SimDuration,
    /// Whether one is replaced after the other, rather than all at once.
    pub one_at_a_time: bool,
}

impl Redundancy {
    /// Failures and repairs a year while so many pieces are missing.
    fn rates(&self, missing: u32) -> (f64, f64) {
        let repaired = if self.one_at_a_time { missing.min(1) } else { missing };
        let repairs = YEAR.as_secs_f64() / self.repair.as_secs_f64();
        (f64::from(self.pieces - missing) * self.failures_a_year, f64::from(repaired) * repairs)
    }

    /// The share of time in which too many pieces are missing, where each comes back by itself and with its data, as
    /// after a restart.
    pub fn down(&self) -> f64 {
        let up = YEAR.as_secs_f64() / self.failures_a_year;
        let repair = self.repair.as_secs_f64();
        down(&vec![repair / (up + repair); self.pieces as usize], self.may_miss as usize)
    }

    /// Years until the data is lost, on average.
    pub fn mean_years_to_loss(&self) -> f64 {
        // To have one missing more takes one failure, and after each repair before that the way back.
        let longer = |(total, last): (f64, f64), missing| {
            let (fails, repaired) = self.rates(missing);
            let next = (1.0 + repaired * last) / fails;
            (total + next, next)
        };
        (0..=self.may_miss).fold((0.0, 0.0), longer).0
    }

    /// The chance to lose the data within a year that begins with all pieces.
    pub fn loss_within_a_year(&self) -> f64 {
        let lost = self.may_miss as usize + 1;
        let rates: Vec<(f64, f64)> = (0..=self.may_miss).map(|missing| self.rates(missing)).collect();
        let fastest = rates.iter().map(|(fails, repaired)| fails + repaired).fold(0.0, f64::max);
        let (mut changes, mut doublings) = (fastest, 0);
        while changes > 0.5 {
            changes /= 2.0;
            doublings += 1;
        }
        // From each state to each: where a change leads that comes as often from everywhere, and may lead nowhere.
        let mut change = vec![vec![0.0; lost + 1]; lost + 1];
        change[lost][lost] = 1.0;
        for (missing, (fails, repaired)) in rates.into_iter().enumerate() {
            change[missing][missing + 1] = fails / fastest;
            change[missing][missing] = 1.0 - (fails + repaired) / fastest;
            if missing > 0 {
                change[missing][missing - 1] = repaired / fastest;
            }
        }
        // Within that part of a year come 0, 1, 2... changes, by Poisson's chances; after some, more are too rare to
        // matter.
        let mut after = vec![vec![0.0; lost + 1]; lost + 1];
        for count in (1..=lost + 20).rev() {
            after = product(&after, &change);
            for (state, row) in after.iter_mut().enumerate() {
                row.iter_mut().for_each(|chance| *chance *= changes / count as f64);
                row[state] += 1.0;
            }
        }
        settle(&mut after);
        for _ in 0..doublings {
            after = product(&after, &after);
            settle(&mut after);
        }
        after[0][lost]
    }
}

fn product(one: &[Vec<f64>], other: &[Vec<f64>]) -> Vec<Vec<f64>> {
    let cell = |row: &[f64], column: usize| row.iter().zip(other).map(|(chance, from)| chance * from[column]).sum();
    one.iter().map(|row| (0..row.len()).map(|column| cell(row, column)).collect()).collect()
}

/// Chances add up to one; else errors would double too.
fn settle(chances: &mut [Vec<f64>]) {
    for row in chances {
        let sum: f64 = row.iter().sum();
        row.iter_mut().for_each(|chance| *chance /= sum);
    }
}

/// The share of time in which more than `may_miss` parts are down, of which each is down for a share of its own. Parts
/// that all are needed may miss none; of those that stand in for each other all but one may be down.
pub fn down(parts: &[f64], may_miss: usize) -> f64 {
    // By how many are down; in the end, more than may be.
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
    /// From the beginning of one to that of the next.
    pub every: SimDuration,
    /// How long one takes. It has the data of its beginning, and is worth nothing before it is whole.
    pub takes: SimDuration,
    /// How often the log is shipped, if it is: more often than there are backups.
    pub log_every: Option<SimDuration>,
}

impl Backups {
    /// The changes of how long are lost in a disaster: at worst, and on average.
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

    /// Two copies, which fail as often as they are repaired in a year.
    const LIVELY: Redundancy =
        Redundancy { pieces: 2, may_miss: 1, failures_a_year: 1.0, repair: YEAR, one_at_a_time: false };

    #[test]
    fn a_single_piece_is_lost_when_it_fails() {
        let one = Redundancy { pieces: 1, may_miss: 0, ..LIVELY };
        assert!((one.loss_within_a_year() - (1.0 - libm::exp(-1.0))).abs() < 1e-15);
        assert!((one.mean_years_to_loss() - 1.0).abs() < 1e-15);
    }

    #[test]
    fn few_fail_together_and_are_lost_as_often_as_they_would_last() {
        assert!((LIVELY.mean_years_to_loss() - 2.0).abs() < 1e-15);
        let rare = Redundancy { failures_a_year: 1e-3, repair: SimDuration::from_secs(60), ..LIVELY };
        let expected = 1.0 / rare.mean_years_to_loss();
        assert!((rare.loss_within_a_year() / expected - 1.0).abs() < 1e-5);
    }

    #[test]
    fn more_pieces_are_down_less_often() {
        assert!((LIVELY.down() - 0.25).abs() < 1e-15);
        assert!((down(&[0.1, 0.2], 0) - 0.28).abs() < 1e-15);
        assert!((down(&[0.1, 0.2], 1) - 0.02).abs() < 1e-15);
    }
}
