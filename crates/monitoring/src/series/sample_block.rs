//! The samples of one or more series that share their timestamps, such as the buckets of a histogram.
//!
//! Each row has one value for each series. A window is found once for all of them, and a rate reads only the window's
//! first and last rows and those at which a counter was reset.

use std::ops::Range;

use super::Sample;

/// Rows of samples for series that share their timestamps. Times are in milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    /// The number of series.
    width: usize,
    times: Vec<i64>,
    /// The values, row by row.
    values: Vec<f64>,
    /// The rows in which some value is lower than in the row before.
    decreases: Vec<usize>,
    /// The times of the staleness markers.
    ends: Vec<i64>,
    /// The time of the first sample or staleness marker ever added, even if it has since expired.
    first: i64,
    /// The time of the latest sample or staleness marker.
    last: i64,
    /// Rows that are at least this much older than the latest one can be dropped.
    retention: i64,
}

impl Block {
    pub(super) fn new(width: usize, retention: i64) -> Block {
        let (times, values, decreases, ends) = Default::default();
        Block { width, times, values, decreases, ends, first: i64::MAX, last: i64::MIN, retention }
    }

    /// The number of values and timestamps stored in this block.
    pub(super) fn size(&self) -> usize {
        self.times.len() + self.values.len()
    }

    pub(super) fn width(&self) -> usize {
        self.width
    }

    /// Records `time` as the latest timestamp. Returns false if it is not later than the previous one, so that the
    /// sample must be dropped.
    fn advance(&mut self, time: i64) -> bool {
        let is_later = self.last < time;
        (self.first, self.last) = (self.first.min(if is_later { time } else { i64::MAX }), self.last.max(time));
        is_later
    }

    /// Appends a value for each series.
    pub(super) fn push(&mut self, time: i64, row: &[f64]) {
        if !self.advance(time) {
            return;
        }
        if self.times.len() == self.times.capacity() {
            self.expire(time.saturating_sub(self.retention));
        }
        let previous = &self.values[self.values.len().saturating_sub(self.width)..];
        if previous.iter().zip(row).fold(false, |found, (before, after)| found | (after < before)) {
            self.decreases.push(self.times.len());
        }
        self.times.push(time);
        self.values.extend_from_slice(row);
    }

    /// Appends a staleness marker for all series.
    pub(super) fn end(&mut self, time: i64) {
        if self.advance(time) {
            self.ends.push(time);
        }
    }

    /// Drops the rows up to `time`, but only if they make up more than a quarter of the block. This amortises the cost
    /// of moving the remaining rows.
    fn expire(&mut self, time: i64) {
        let count = self.rows_until(time);
        if count > self.times.len() / 4 {
            self.times.drain(..count);
            self.values.drain(..count * self.width);
            self.decreases.retain(|row| *row > count);
            self.decreases.iter_mut().for_each(|row| *row -= count);
            self.ends.retain(|end| *end > time);
        }
    }

    /// Copies one series into a block of its own.
    pub(super) fn column(&self, column: usize) -> Block {
        let values = self.values.iter().skip(column).step_by(self.width).copied().collect();
        let times = self.times.clone();
        let decreases = self.decreases.clone();
        let ends = self.ends.clone();
        Block { width: 1, times, values, decreases, ends, ..*self }
    }

    /// The number of rows at or before `time`.
    #[inline]
    fn rows_until(&self, time: i64) -> usize {
        match self.times[..] {
            [.., last] if last <= time => self.times.len(),
            [first, ..] if time < first => 0,
            [.., before, last] => {
                // Guess the index by assuming evenly spaced samples, and fall back to a binary search if the guess is
                // wrong.
                let later = ((last - time - 1) / (last - before)) as usize + 1;
                let guess = self.times.len().saturating_sub(later).max(1);
                let is_right = self.times[guess - 1] <= time && time < self.times[guess];
                if is_right { guess } else { self.times.partition_point(|own| *own <= time) }
            }
            _ => 0,
        }
    }

    /// The rows after `from`, up to `to`.
    #[inline]
    pub(crate) fn between(&self, from: i64, to: i64) -> Range<usize> {
        self.rows_until(from)..self.rows_until(to)
    }

    /// The number of staleness markers after `from`, up to `to`.
    #[inline]
    pub(crate) fn ends_between(&self, from: i64, to: i64) -> usize {
        self.ends.partition_point(|end| *end <= to) - self.ends.partition_point(|end| *end <= from)
    }

    /// Returns the index of the newest row in the time range (`from`, `to`], or `None` if there is none or a staleness
    /// marker follows it within that range.
    #[inline]
    pub(crate) fn latest(&self, from: i64, to: i64) -> Option<usize> {
        let row = self.rows_until(to).checked_sub(1)?;
        (self.times[row] > from && self.ends_between(self.times[row], to) == 0).then_some(row)
    }

    /// Whether the block's first sample or staleness marker was at or before `time`.
    pub(crate) fn began_by(&self, time: i64) -> bool {
        self.first <= time
    }

    #[inline]
    pub(crate) fn time(&self, row: usize) -> i64 {
        self.times[row]
    }

    #[inline]
    pub(crate) fn row(&self, row: usize) -> &[f64] {
        &self.values[row * self.width..][..self.width]
    }

    /// The rows within `rows`, excluding the first, in which a value decreased (a counter reset).
    #[inline]
    pub(crate) fn decreases(&self, rows: &Range<usize>) -> &[usize] {
        let later = &self.decreases[self.decreases.partition_point(|row| *row <= rows.start)..];
        &later[..later.partition_point(|row| *row < rows.end)]
    }

    /// The samples of one series in `rows`.
    pub(crate) fn samples(&self, rows: Range<usize>, column: usize) -> impl Iterator<Item = Sample> {
        rows.map(move |row| Sample { time: self.times[row], value: self.values[row * self.width + column] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_lookup_by_time_agrees_with_a_linear_search() {
        let times = [10, 20, 30, 31, 45, 60, 75, 90, 92];
        for count in 0..=times.len() {
            let mut block = Block::new(1, i64::MAX);
            times[..count].iter().for_each(|time| block.push(*time, &[0.0]));
            for time in -20..120 {
                assert_eq!(block.rows_until(time), times[..count].iter().filter(|own| **own <= time).count());
            }
        }
    }

    #[test]
    fn counter_reset_indices_stay_correct_when_old_rows_expire() {
        let mut block = Block::new(2, 20);
        for time in 0..10_000 {
            block.push(time, &[time as f64, (time % 7) as f64]);
            let rows = block.between(time - 20, time);
            assert_eq!(rows.len() as i64, (time + 1).min(20));
            let resets = ((time - 18).max(1)..=time).filter(|time| time % 7 == 0);
            assert!(block.decreases(&rows).iter().map(|row| block.time(*row)).eq(resets));
        }
        assert!(block.size() <= 3 * 32 && block.began_by(0));
    }
}
