//! A read-only histogram that holds only the buckets which are not empty.
//!
//! For example, the latencies of 1,000 replications are 20,000 histograms per service, most of whose buckets are empty.

use super::{Histogram, bounds_of, index_of};

/// The values of a [`Histogram`], in a form that is small and answers [`fraction_above`](Self::fraction_above) quickly.
#[derive(Clone, Debug, Default)]
pub struct SparseHistogram {
    /// The index of each bucket that is not empty, in ascending order.
    indices: Box<[u16]>,
    /// For each of those buckets, the number of values in it and in all higher ones.
    at_least: Box<[u64]>,
    sum: u128,
    min: u64,
    max: u64,
}

impl From<&Histogram> for SparseHistogram {
    fn from(histogram: &Histogram) -> SparseHistogram {
        let used = histogram.counts.iter().filter(|count| **count > 0).count();
        let mut indices = Vec::with_capacity(used);
        let mut at_least = Vec::with_capacity(used);

        let mut left = histogram.count;
        for (index, count) in (histogram.first..).zip(&histogram.counts).filter(|(_, count)| **count > 0) {
            indices.push(index as u16);
            at_least.push(left);
            left -= count;
        }

        let Histogram { sum, min, max, .. } = *histogram;
        SparseHistogram { indices: indices.into(), at_least: at_least.into(), sum, min, max }
    }
}

impl SparseHistogram {
    /// How many values were counted.
    pub fn count(&self) -> u64 {
        self.at_least(0)
    }

    /// The exact sum of the values.
    pub fn sum(&self) -> u128 {
        self.sum
    }

    /// The same as [`Histogram::fraction_above`].
    pub fn fraction_above(&self, value: u64) -> f64 {
        if value >= self.max {
            return 0.0;
        }
        if value < self.min {
            return 1.0;
        }

        let index = index_of(value);
        let (lower, upper) = bounds_of(index);
        let share = (upper - value) as f64 / ((upper - lower) as f64 + 1.0);
        let higher = self.at_least(index + 1);
        (share * (self.at_least(index) - higher) as f64 + higher as f64) / self.count() as f64
    }

    /// The number of values in the bucket `index` and in all higher ones.
    fn at_least(&self, index: usize) -> u64 {
        let position = self.indices.partition_point(|used| usize::from(*used) < index);
        self.at_least.get(position).copied().unwrap_or(0)
    }
}
