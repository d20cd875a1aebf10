//! A log-linear histogram of durations, with bounded memory and a relative error below 1%.
//!
//! Each integer below 256 has its own bucket. Above that, each doubling is divided into 128 equal buckets, so a
//! bucket's width is at most 1/128 (0.79%) of its lower bound, and its midpoint is within 0.4% of any value in it. The
//! counts, sum, minimum and maximum are exact, and so is merging.
//!
//! Source: the layout of Tene's HdrHistogram. Not supported: values above `u64`, removal, and correction for
//! coordinated omission, which does not affect open-loop arrivals in simulated time.

mod packed;
mod sparse;

pub use self::sparse::SparseHistogram;

/// Each power-of-two range of values is divided into 2^`PRECISION` buckets.
const PRECISION: u32 = 7;
const BUCKETS_PER_DOUBLING: usize = 1 << PRECISION;
/// The number of buckets that the search for a quantile skips in one step.
const SKIPPED_BUCKETS: usize = 32;

/// A histogram with logarithmically sized buckets and at most 1% relative error. It is empty by default.
///
/// Values are whole numbers, by convention nanoseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    /// The bucket counts. They cover every power-of-two range from the smallest recorded value to the largest.
    counts: Vec<u64>,
    /// The bucket index that `counts[0]` represents. It is a multiple of [`BUCKETS_PER_DOUBLING`].
    first: usize,
    count: u64,
    sum: u128,
    min: u64,
    max: u64,
}

/// A non-empty bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// The least value that falls in this bucket.
    pub lower: u64,
    /// The greatest value that falls in this bucket.
    pub upper: u64,
    /// The number of values in this bucket. It is never zero.
    pub count: u64,
}

impl Histogram {
    /// Records one occurrence of `value`.
    #[inline(always)]
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records `n` occurrences of `value`.
    #[inline(always)]
    pub fn record_n(&mut self, value: u64, n: u64) {
        if n == 0 {
            return;
        }
        let index = index_of(value);
        let slot = index.wrapping_sub(self.first);
        if let Some(count) = self.counts.get_mut(slot) {
            *count += n;
        } else {
            self.record_uncovered(value, n);
        }
        self.min = self.min.min(value);
        self.max = self.max.max(value);
        self.count += n;
        self.sum += u128::from(value) * u128::from(n);
    }

    /// Allocates more buckets to record a value outside the current range. The first value of an empty histogram always
    /// takes this path.
    #[cold]
    fn record_uncovered(&mut self, value: u64, n: u64) {
        let index = index_of(value);
        self.cover(index, index);
        self.counts[index - self.first] += n;
        if self.count == 0 {
            self.min = value;
        }
    }

    /// Adds all values recorded in `other` to this histogram.
    pub fn merge(&mut self, other: &Histogram) {
        if other.count == 0 {
            return;
        }
        self.cover(other.first, other.first + other.counts.len() - 1);
        let (low, high) = (index_of(other.min), index_of(other.max));
        let used = &other.counts[low - other.first..=high - other.first];
        for (count, add) in self.counts[low - self.first..].iter_mut().zip(used) {
            *count += add;
        }
        self.min = if self.count == 0 { other.min } else { self.min.min(other.min) };
        self.max = self.max.max(other.max);
        self.count += other.count;
        self.sum += other.sum;
    }

    /// Removes all values but keeps the allocated memory, for reuse after a warm-up or an interval.
    pub fn clear(&mut self) {
        let mut counts = std::mem::take(&mut self.counts);
        counts.clear();
        *self = Histogram { counts, ..Histogram::default() };
    }

    /// How many values were counted.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Whether nothing was counted.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The exact sum of the recorded values.
    pub fn sum(&self) -> u128 {
        self.sum
    }

    /// The exact mean; 0 if nothing was counted.
    pub fn mean(&self) -> f64 {
        if self.count == 0 { 0.0 } else { self.sum as f64 / self.count as f64 }
    }

    /// The exact least value; 0 if nothing was counted.
    pub fn min(&self) -> u64 {
        self.min
    }

    /// The exact greatest value; 0 if nothing was counted.
    pub fn max(&self) -> u64 {
        self.max
    }

    /// Returns the `q` quantile by the nearest-rank method, or 0 if the histogram is empty.
    ///
    /// The rank is `ceil(q * count)`. The result is the midpoint of the bucket that holds the value with that rank,
    /// clamped to the recorded minimum and maximum. Its error is at most 1%, and values below 256 are exact.
    ///
    /// # Panics
    ///
    /// If `q` is not between 0 and 1.
    pub fn quantile(&self, q: f64) -> u64 {
        self.quantiles([q])[0]
    }

    /// Several [quantiles](Histogram::quantile) at once, in one walk through the buckets.
    ///
    /// # Panics
    ///
    /// If `qs` is not sorted, or a value is not between 0 and 1.
    pub fn quantiles<const N: usize>(&self, qs: [f64; N]) -> [u64; N] {
        assert!(
            qs.is_sorted() && qs.iter().all(|q| (0.0..=1.0).contains(q)),
            "quantiles must be sorted and between 0 and 1: {qs:?}"
        );
        // Shrink the product slightly before rounding up. Otherwise 0.07 * 100 = 7.000000000000001 would select rank 8
        // instead of 7.
        self.ranked(qs.map(|q| (q * self.count as f64 * (1.0 - 4.0 * f64::EPSILON)).ceil() as u64))
    }

    /// The fraction of values above `value`, interpolated within its bucket. Returns 0 if the histogram is empty.
    pub fn fraction_above(&self, value: u64) -> f64 {
        if value >= self.max {
            return 0.0;
        }
        if value < self.min {
            return 1.0;
        }
        let index = index_of(value);
        let slot = index - self.first;
        let (lower, upper) = bounds_of(index);
        let share = (upper - value) as f64 / ((upper - lower) as f64 + 1.0);
        let higher: u64 = self.counts[slot + 1..].iter().sum();
        (share * self.counts[slot] as f64 + higher as f64) / self.count as f64
    }

    /// The non-empty buckets, in ascending order.
    pub fn buckets(&self) -> impl Iterator<Item = Bucket> + '_ {
        let held = self.counts.iter().enumerate().filter(|(_, count)| **count > 0);
        held.map(|(slot, &count)| {
            let (lower, upper) = bounds_of(self.first + slot);
            Bucket { lower, upper, count }
        })
    }

    /// The values at the given ascending `ranks`, which are clamped to between 1 and the count.
    fn ranked<const N: usize>(&self, ranks: [u64; N]) -> [u64; N] {
        let mut slot = index_of(self.min) - self.first;
        // The number of values in the buckets before `slot`.
        let mut before = 0;
        ranks.map(|rank| {
            let rank = rank.max(1);
            // A sampling interval leaves most buckets empty, and a sum passes over several at once.
            while let Some(block) = self.counts[slot..].first_chunk::<SKIPPED_BUCKETS>()
                && before + block.iter().sum::<u64>() < rank
            {
                before += block.iter().sum::<u64>();
                slot += SKIPPED_BUCKETS;
            }
            loop {
                match self.counts.get(slot) {
                    Some(count) if before + count < rank => before += count,
                    Some(_) => break,
                    None => return self.max,
                }
                slot += 1;
            }
            let (lower, upper) = bounds_of(self.first + slot);
            (lower + (upper - lower) / 2).clamp(self.min, self.max)
        })
    }

    /// Extends `counts` to include the bucket indices `low` to `high`, rounded outwards to whole power-of-two ranges.
    #[cold]
    fn cover(&mut self, low: usize, high: usize) {
        let low = low & !(BUCKETS_PER_DOUBLING - 1);
        let high = (high | (BUCKETS_PER_DOUBLING - 1)) + 1;
        if self.counts.is_empty() {
            self.first = low;
        }
        if low < self.first {
            let (kept, added) = (self.counts.len(), self.first - low);
            self.counts.resize(kept + added, 0);
            self.counts.copy_within(..kept, added);
            self.counts[..added.min(kept)].fill(0);
            self.first = low;
        }
        if high > self.first + self.counts.len() {
            self.counts.resize(high - self.first, 0);
        }
    }
}

/// Computes a value's bucket index from the position of its leading bit and the 7 bits after it.
#[inline(always)]
fn index_of(value: u64) -> usize {
    let shift = ((value >> PRECISION) | 1).ilog2();
    ((shift as usize) << PRECISION) + (value >> shift) as usize
}

/// The least and the greatest value of a bucket.
fn bounds_of(index: usize) -> (u64, u64) {
    let shift = (index >> PRECISION).saturating_sub(1);
    let lower = ((index - (shift << PRECISION)) as u64) << shift;
    (lower, lower + ((1 << shift) - 1))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Values of every magnitude, with many duplicates.
    fn values() -> impl Strategy<Value = Vec<u64>> {
        let value = (0u32..64, any::<u64>()).prop_map(|(shift, word)| word >> shift);
        prop::collection::vec(prop_oneof![value, 0u64..300, Just(u64::MAX)], 1..200)
    }

    fn histogram_of(values: &[u64]) -> Histogram {
        let mut histogram = Histogram::default();
        values.iter().for_each(|&value| histogram.record(value));
        histogram
    }

    proptest! {
        #[test]
        fn quantiles_match_a_sorted_list_within_one_percent(mut values in values(), q in 0.0..=1.0_f64) {
            let histogram = histogram_of(&values);
            values.sort_unstable();
            let rank = ((q * values.len() as f64).ceil() as usize).max(1);
            let (exact, got) = (values[rank - 1], histogram.quantile(q));
            prop_assert!(exact.abs_diff(got) as f64 <= 0.004 * exact as f64, "{exact} {got}");
            prop_assert!(exact >= 256 || exact == got);
            let sum: u128 = values.iter().map(|&value| u128::from(value)).sum();
            prop_assert_eq!(histogram.sum(), sum);
            prop_assert_eq!((histogram.min(), histogram.max()), (values[0], values[values.len() - 1]));
            prop_assert_eq!(histogram.count(), values.len() as u64);
        }

        #[test]
        fn buckets_are_narrow_disjoint_and_count_every_value(values in values()) {
            let histogram = histogram_of(&values);
            let buckets: Vec<Bucket> = histogram.buckets().collect();
            prop_assert!(buckets.windows(2).all(|pair| pair[0].upper < pair[1].lower));
            for bucket in &buckets {
                prop_assert!((bucket.upper - bucket.lower) as f64 <= 0.01 * bucket.lower as f64);
                let inside = values.iter().filter(|value| (bucket.lower..=bucket.upper).contains(value));
                prop_assert_eq!(inside.count() as u64, bucket.count);
            }
            prop_assert_eq!(buckets.iter().map(|bucket| bucket.count).sum::<u64>(), histogram.count());
        }

        #[test]
        fn merging_equals_recording_all_values(a in values(), b in values()) {
            let mut merged = histogram_of(&a);
            merged.merge(&histogram_of(&b));
            merged.merge(&Histogram::default());
            let mut together = [b.clone(), a.clone()].concat();
            prop_assert_eq!(&merged, &histogram_of(&together));
            together.reverse();
            prop_assert_eq!(&merged, &histogram_of(&together));
            merged.clear();
            prop_assert_eq!(&merged, &Histogram::default());
            merged.merge(&histogram_of(&b));
            prop_assert_eq!(merged, histogram_of(&b));
        }

        #[test]
        fn the_fraction_of_values_above_a_threshold_is_accurate_to_within_one_bucket(values in values(), threshold in any::<u64>(), shift in 0u32..64) {
            let threshold = threshold >> shift;
            let histogram = histogram_of(&values);
            let above = values.iter().filter(|value| **value > threshold).count() as f64;
            let (lower, upper) = bounds_of(index_of(threshold));
            let near = values.iter().filter(|value| (lower..=upper).contains(value)).count() as f64;
            let got = histogram.fraction_above(threshold) * values.len() as f64;
            prop_assert!((got - above).abs() <= near + 1e-9, "{got} {above} {near}");

            let sparse = SparseHistogram::from(&histogram);
            prop_assert_eq!(sparse.fraction_above(threshold), histogram.fraction_above(threshold));
            prop_assert_eq!((sparse.count(), sparse.sum()), (histogram.count(), histogram.sum()));
        }
    }

    #[test]
    fn quantile_ranks_are_unaffected_by_float_rounding() {
        let hundred = histogram_of(&(1..=100).collect::<Vec<u64>>());
        for percent in 1..=100 {
            assert_eq!(hundred.quantile(percent as f64 / 100.0), percent);
        }
        assert_eq!(hundred.quantile(0.0), 1);
        assert_eq!(Histogram::default().quantile(0.5), 0);
    }
}
