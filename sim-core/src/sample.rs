//! The replications that a verdict rests on, and how rare a harm they could have missed.
//!
//! For example, `gameday run` can judge 200 replications, and describe the seventh, in which a check missed its limit.

use crate::digits::grouped;
use crate::results::Results;

/// A harm would have shown if a sample misses it with at most this probability.
const MISS_PROBABILITY: f64 = 0.01;

/// The replications behind the checks and conditions of some results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The number of replications that were judged.
    pub replications: u32,
    /// The index of the replication that the time series and the tables describe, from 0.
    pub described: u32,
    /// Whether further replications could not change the verdict.
    pub is_final: bool,
}

/// The fraction of all runs that a harm must occur in to show in this number of `replications`.
pub fn harm_bound(replications: u32) -> f64 {
    1.0 - libm::pow(MISS_PROBABILITY, 1.0 / f64::from(replications))
}

/// What a pass on this number of `replications` claims: "200 replications: harm in 1 run of 40 would have shown".
pub fn claim(replications: u32) -> String {
    if replications < 2 {
        return "1 replication: harm that depends on chance may not have shown".to_owned();
    }

    let bound = harm_bound(replications);
    let frequency = if bound > 0.5 {
        format!("{} runs of 10", (10.0 * bound - 1e-9).ceil())
    } else {
        // Round down to one digit, so that the claim still holds.
        let runs = (1.0 / bound) as u32;
        format!("1 run of {}", runs - runs % 10_u32.pow(runs.ilog10()))
    };
    format!("{} replications: harm in {frequency} would have shown", grouped(replications.into()))
}

impl Results {
    /// The sample behind the verdict. By default, that is the replications of these results.
    pub fn sample(&self) -> Sample {
        self.sample.unwrap_or(Sample { replications: self.replications, described: 0, is_final: true })
    }
}

#[cfg(test)]
mod tests {
    use super::claim;

    #[test]
    fn a_claim_rounds_towards_more_frequent_harm() {
        for (replications, frequency) in [
            (2, "9 runs of 10"),
            (4, "7 runs of 10"),
            (7, "1 run of 2"),
            (45, "1 run of 10"),
            (200, "1 run of 40"),
            (999, "1 run of 200"),
        ] {
            assert_eq!(
                claim(replications),
                format!("{replications} replications: harm in {frequency} would have shown")
            );
        }
    }
}
