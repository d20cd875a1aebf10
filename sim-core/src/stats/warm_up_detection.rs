//! Warm-up detection with the marginal standard error rule (MSER).
//!
//! A run that starts empty has an initial bias. Truncating more of it removes the bias, but leaves fewer observations.
//! MSER (White, 1997) truncates where the standard error of the remaining data is smallest. It is applied to the means
//! of small batches, as in MSER-5.
//!
//! Runs that never reach a steady state are not supported. An optimum in the second half of a run indicates such a run,
//! and is not a valid warm-up.

/// Returns the number of leading `values` to discard as warm-up.
///
/// Returns `None` if there are fewer than four values, or if the best truncation point is in the second half. The
/// latter means that the run is too short for its warm-up or never reaches a steady state.
pub fn mser(values: &[f64]) -> Option<usize> {
    let n = values.len();
    if n < 4 {
        return None;
    }
    // Each truncation point leaves a tail of values. Iterate backwards, so that each tail's mean and variance can be
    // updated from those of the next shorter tail.
    let mut mean = 0.0;
    let mut squares = 0.0;
    let mut best = (f64::INFINITY, 0);
    for (index, value) in values.iter().enumerate().rev() {
        let count = (n - index) as f64;
        let before = value - mean;
        mean += before / count;
        squares += before * (value - mean);
        let error = squares / (count * count);
        // Skip very short tails, as published uses of the rule do, because a few values can be similar by chance.
        if n - index > LAST && error <= best.0 {
            best = (error, index);
        }
    }
    (best.1 <= n / 2).then_some(best.1)
}

/// More than this many values must remain after the warm-up is discarded.
const LAST: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::RequestRng;
    use crate::stats::Welford;
    use crate::ziggurat::normal;

    /// A direct implementation of MSER, which recomputes every tail.
    fn naive(values: &[f64]) -> Option<usize> {
        let n = values.len();
        let error = |cut: usize| {
            let tail: Welford = values[cut..].iter().copied().collect();
            let count = (n - cut) as f64;
            tail.variance() * (count - 1.0) / (count * count)
        };
        let best = (0..n - LAST).min_by(|a, b| error(*a).total_cmp(&error(*b)))?;
        (best <= n / 2).then_some(best)
    }

    #[test]
    fn an_initial_transient_is_truncated() {
        for run in 0..50 {
            let mut rng = RequestRng::new(run);
            let values: Vec<f64> =
                (0..400).map(|i| 10.0 * libm::exp(-f64::from(i) / 20.0) + 0.5 * normal(&mut rng)).collect();
            assert_eq!(mser(&values), naive(&values));
            // The initial bias of 10 decays to 2.2 after 30 values and to 0.2 after 80, while the noise is 0.5. The
            // detected warm-up should end in about that range; the upper limit of 130 leaves a margin.
            let cut = mser(&values).unwrap();
            assert!((30..=130).contains(&cut), "run {run}: {cut}");
        }
    }

    #[test]
    fn a_steady_series_needs_little_truncation_and_a_growing_one_has_no_valid_warm_up() {
        let kept = (0..200).filter(|run| {
            let mut rng = RequestRng::new(*run);
            let values: Vec<f64> = (0..200).map(|_| normal(&mut rng)).collect();
            mser(&values).is_some_and(|cut| cut <= 20)
        });
        assert!(kept.count() >= 150);
        let growing: Vec<f64> = (0..100).map(f64::from).collect();
        assert_eq!(mser(&growing), None);
        assert_eq!(mser(&[1.0, 2.0, 3.0]), None);
        assert_eq!(mser(&[5.0; 50]), Some(0), "a constant series needs no truncation");
    }
}
