//! Finds the period that the logs cover, and the time at which each request arrived.

use std::ops::Range;

use super::duration_field_detection::quantile;
use super::store::{Entry, mix};

/// The years 1980 to 2199, in seconds since 1970.
const PLAUSIBLE: Range<f64> = 315_532_800.0..7_258_118_400.0;
/// Log lines count as outliers only if a gap of more than this many seconds separates them from the rest.
const MIN_GAP: f64 = 30.0;

/// The time range that the log lines cover, excluding lines with outlying dates.
#[derive(Clone, Debug)]
pub(super) struct Period {
    /// The timestamps of the earliest line (`first`) and the latest line (`last`).
    first: f64,
    last: f64,
    /// The period in which the lines were written.
    written: Range<f64>,
    /// The median delay from a request's arrival to the timestamp of its log line.
    lead: f64,
    /// The longest gap between lines, in seconds. It is set only if the gap is a large part of the period.
    pub(super) gap: Option<f64>,
}

impl Period {
    /// Finds the period that `entries` cover. `is_coarse` says whether an entry's log has timestamps in whole seconds
    /// only.
    pub(super) fn new(entries: &[Entry], is_coarse: &dyn Fn(&Entry) -> bool) -> Option<Self> {
        let mut times = ascending(entries.iter().map(|entry| entry.time).collect());
        if times.iter().any(|time| PLAUSIBLE.contains(time)) {
            times.retain(|time| PLAUSIBLE.contains(time));
        }
        let gaps = ascending(times.windows(2).map(|pair| pair[1] - pair[0]).filter(|gap| *gap > 0.0).collect());
        let usual_gap = gaps.get(gaps.len().saturating_sub(1) / 2).filter(|_| gaps.len() > 1);
        let long = MIN_GAP.max(usual_gap.map_or(3_600.0, |gap| 20.0 * gap));
        let times = without_outliers(&times, long);
        let first = *times.first()?;
        let last = *times.last()?;
        let is_coarse_at = |time: f64| entries.iter().any(|entry| entry.time == time && is_coarse(entry));
        let written = written(times, is_coarse_at(first), is_coarse_at(last));
        let lead = quantile(&ascending(entries.iter().map(|entry| f64::from(entry.lead) / 1e6).collect()), 0.5);
        let gap = widest_gap(times).map(|(_, gap)| gap).filter(|gap| *gap > long.max(0.1 * (last - first)));
        Some(Self { first, last, written, lead, gap })
    }

    /// The time range in which the logged requests arrived.
    pub(super) fn range(&self) -> Range<f64> {
        self.written.start - self.lead..self.written.end - self.lead
    }

    pub(super) fn contains(&self, entry: &Entry) -> bool {
        (self.first..=self.last).contains(&entry.time)
    }

    /// The arrival of a request, which is always within [`Period::range`].
    pub(super) fn arrival(&self, entry: &Entry, is_coarse: bool) -> f64 {
        // Add 2 µs so that rounding cannot move a request from the start of an interval into the previous one.
        let mut time = entry.time + 2e-6;
        if is_coarse {
            // The timestamp has only whole seconds, so pick a pseudo-random time within that second.
            let start = entry.time.max(self.written.start);
            let end = (entry.time + 1.0).min(self.written.end);
            time = start + (end - start) * (mix(entry.content, 1) >> 11) as f64 / (1_u64 << 53) as f64;
        }
        // If the request arrived before the period began, move its arrival to the end of the period. Such requests
        // stand in for those that were still running, and so not yet logged, when the log ended.
        let range = self.range();
        let offset = (time - f64::from(entry.lead) / 1e6 - range.start).rem_euclid(range.end - range.start);
        (range.start + offset).min(range.end.next_down())
    }
}

pub(super) fn ascending(mut values: Vec<f64>) -> Vec<f64> {
    values.sort_unstable_by(f64::total_cmp);
    values
}

/// Finds the widest gap between sorted timestamps. Returns the number of timestamps before it, and its length.
fn widest_gap(times: &[f64]) -> Option<(usize, f64)> {
    times.windows(2).enumerate().map(|(at, pair)| (at + 1, pair[1] - pair[0])).max_by(|a, b| a.1.total_cmp(&b.1))
}

/// Drops outlying timestamps. It splits the timestamps at the widest gap, and removes the smaller group if keeping that
/// group would understate the request rate. This is repeated until no group is removed.
fn without_outliers(mut times: &[f64], long: f64) -> &[f64] {
    for _ in 0..200 {
        let Some((at, gap)) = widest_gap(times) else { break };
        let (early, late) = times.split_at(at);
        let (large, small) = if early.len() > late.len() { (early, late) } else { (late, early) };
        let span = large[large.len() - 1] - large[0];
        if gap <= long.max(span * (0.05 + 3.0 * small.len() as f64 / large.len() as f64)) {
            break;
        }
        times = large;
    }
    times
}

/// Estimates the period in which lines with these timestamps were written, so that the line count divided by its length
/// is the true rate.
fn written(times: &[f64], starts_coarse: bool, ends_coarse: bool) -> Range<f64> {
    let first = times[0];
    let last = times[times.len() - 1];
    if first == last {
        return first..first + 1.0;
    }
    let mean_gap = (last - first) / (times.len() - 1) as f64;
    if mean_gap >= 1.0 {
        return first..last + mean_gap;
    }
    // With whole-second timestamps, the first and last second are only partly covered. Estimate how much by comparing
    // their line counts with those of neighbouring seconds.
    let count = |range: Range<f64>| {
        (times.partition_point(|time| *time < range.end) - times.partition_point(|time| *time < range.start)) as f64
    };
    let beside = (last - first - 1.0).clamp(0.0, 10.0);
    let covered = |second: f64, from: f64| (count(second..second + 1.0) * beside / count(from..from + beside)).min(1.0);
    let start = if starts_coarse { first + 1.0 - covered(first, first + 1.0) } else { first };
    start..last + if ends_coarse { covered(last, last - beside) } else { mean_gap.max(1e-5) }
}
