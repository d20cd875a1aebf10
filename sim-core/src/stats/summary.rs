//! The mean, median and quantiles of a list of values.
//!
//! Quantiles have several definitions. Two are provided, with their numbers in Hyndman and Fan, "Sample Quantiles in
//! Statistical Packages" (1996). All functions return NaN or `None` if there are no values.

/// The arithmetic mean, summed in the given order. NaN if there are no values.
pub fn mean(values: impl IntoIterator<Item = f64>) -> f64 {
    let (sum, count) = values.into_iter().fold((0.0, 0_u64), |(sum, count), value| (sum + value, count + 1));
    if count == 0 { f64::NAN } else { sum / count as f64 }
}

/// Returns the `share` quantile of `sorted`, interpolating linearly between adjacent values (Hyndman and Fan's type 7).
/// `share` is clamped to between 0 and 1. Returns NaN if there are no values.
pub fn interpolated_quantile(sorted: &[f64], share: f64) -> f64 {
    let Some(last) = sorted.len().checked_sub(1) else { return f64::NAN };
    let place = share.clamp(0.0, 1.0) * last as f64;
    let below = place.floor() as usize;
    let above = (below + 1).min(last);
    sorted[below] + (place - below as f64) * (sorted[above] - sorted[below])
}

/// Returns the `share` quantile of `sorted` without interpolation: the first value whose cumulative fraction exceeds
/// `share`, or else the last. This is Hyndman and Fan's type 1, except that it takes the upper value at an exact
/// boundary.
pub fn observed_quantile(sorted: &[f64], share: f64) -> Option<f64> {
    sorted.get((sorted.len() as f64 * share) as usize).or(sorted.last()).copied()
}

/// The middle value, or the lower of the two middle ones. Reorders `values`.
pub fn median_low(values: &mut [f64]) -> Option<f64> {
    ranked(values, values.len().saturating_sub(1) / 2)
}

/// The middle value, or the higher of the two middle ones. Reorders `values`.
pub fn median_high(values: &mut [f64]) -> Option<f64> {
    ranked(values, values.len() / 2)
}

fn ranked(values: &mut [f64], rank: usize) -> Option<f64> {
    (rank < values.len()).then(|| *values.select_nth_unstable_by(rank, f64::total_cmp).1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_quantile_definition_gives_its_expected_value() {
        let sorted = [1.0, 2.0, 4.0, 9.0];
        assert_eq!(mean(sorted), 4.0);
        assert_eq!([0.0, 0.5, 0.75, 1.0].map(|share| interpolated_quantile(&sorted, share)), [1.0, 3.0, 5.25, 9.0]);
        assert_eq!([0.0, 0.4, 0.5, 1.0].map(|share| observed_quantile(&sorted, share)), [1.0, 2.0, 4.0, 9.0].map(Some));
        assert_eq!(median_low(&mut [9.0, 2.0, 1.0, 4.0]), Some(2.0));
        assert_eq!(median_high(&mut [9.0, 2.0, 1.0, 4.0]), Some(4.0));
        assert_eq!([median_low, median_high].map(|median| median(&mut [9.0, 1.0, 4.0])), [Some(4.0); 2]);
    }

    #[test]
    fn summaries_of_an_empty_list_are_nan_or_none() {
        assert!(mean([]).is_nan() && interpolated_quantile(&[], 0.5).is_nan());
        assert_eq!([observed_quantile(&[], 0.5), median_low(&mut []), median_high(&mut [])], [None; 3]);
    }
}
