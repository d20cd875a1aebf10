//! Detects locks and CPU contention by testing whether traced periods of work take longer when they overlap.
//!
//! If requests wait inside their spans, as for a mutex, each span is longer by the remaining work of the requests ahead
//! of it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::concurrency_limits::{Group, Period};
use crate::duration_statistics::{mean, median};
use crate::span_grouping::seconds;

/// Lock detection examines about this many spans in total, over all processes.
const SEARCHED_MAX: usize = 4_000;
const HOLDERS_MAX: usize = 32;
/// An inferred lock counts as certain only if it explains at least this fraction of the variance in durations. A weaker
/// effect may not be a lock, because any busy machine makes overlapping requests a little slower.
const EXPLAINED_MIN: f64 = 0.1;
/// The limit on the spans that lock detection examines per process is never below this, however many processes there
/// are.
const GROUP_PERIODS_MIN: usize = 200;
/// Lock detection examines the spans of at most this many processes.
const GROUPS_MAX: usize = 50;
/// The values that lock detection tries for the fraction of a request's work that is done while holding the lock.
const LOCK_SHARES: [f64; 6] = [1.0, 0.8, 0.6, 0.45, 0.3, 0.2];
/// A lock is statistically significant if the F statistic of the variance that it explains exceeds this value.
const F_STATISTIC_MIN: f64 = 30.0;
/// A lock is inferred only if its utilisation exceeds this fraction.
const UTILISATION_MIN: f64 = 0.05;
/// A request counts as contended if its computed lock wait exceeds this fraction of the mean uncontended duration.
const CLEAR_WAIT: f64 = 0.1;
/// A computed lock wait is impossible if it exceeds the request's whole duration by more than this fraction of the mean
/// uncontended duration.
const WAIT_EXCESS_MAX: f64 = 0.02;
/// Once lock waits are subtracted, contended requests must last as long as uncontended ones. The tolerance is this
/// fraction, plus sampling error.
const LENGTH_TOLERANCE: f64 = 0.15;
/// A lock is inferred only if at least this many requests clearly waited for it.
const CONTENDED_MIN: usize = 10;
/// A candidate lock is rejected if more than one in this many computed waits is longer than the request itself.
const IMPOSSIBLE_ONE_IN: usize = 30;
/// The minimum number of overlapping requests needed to conclude that requests do not compete for cores.
const CROWDED_MIN: usize = 15;
/// Requests are assumed not to compete for cores if overlapping slows them by less than the fraction `FREE_SLOWDOWN_MAX
/// / cores`.
const FREE_SLOWDOWN_MAX: f64 = 0.25;

/// An inferred lock (mutex or semaphore) that requests wait for inside their spans.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Serialisation {
    pub(super) holders: usize,
    /// The fraction of a request's work, excluding the lock wait, during which it holds the lock.
    pub(super) share: f64,
    /// The number of requests that waited for the lock.
    pub(super) contended: usize,
    /// The fraction of the time for which the lock was held.
    pub(super) utilisation: f64,
    pub(super) is_certain: bool,
}

impl Serialisation {
    /// Computes how many seconds each period of work in `group` would wait for this lock if it is granted in FIFO
    /// order.
    pub(super) fn waits(&self, group: &[Period]) -> Vec<f64> {
        let mut releases: BinaryHeap<Reverse<u64>> = vec![Reverse(0); self.holders].into();
        let wait = |period: &Period| {
            let granted = releases.pop().map_or(0, |release| release.0).max(period.start);
            releases.push(Reverse(granted + (self.share * period.end.saturating_sub(granted) as f64) as u64));
            seconds(period.start, granted)
        };
        group.iter().map(wait).collect()
    }

    /// Finds the lock that explains the most variance in the durations of the periods of work. It is accepted only if
    /// contended durations, minus their waits, resemble uncontended ones.
    pub(super) fn find(groups: &[Group], peak: usize) -> Option<Serialisation> {
        let each = (SEARCHED_MAX / groups.len().max(1)).max(GROUP_PERIODS_MIN);
        let groups: Vec<&[Period]> =
            groups.iter().take(GROUPS_MAX).map(|group| &group[..group.len().min(each)]).collect();
        let periods: Vec<Period> = groups.concat();
        let lengths: Vec<f64> = periods.iter().map(Period::seconds).collect();
        let unexplained = squares(&periods, &lengths);
        let mut best: Option<(f64, Serialisation, Vec<f64>)> = None;
        for holders in 1..peak.min(HOLDERS_MAX + 1) {
            for share in LOCK_SHARES {
                let lock = Serialisation { holders, share, contended: 0, utilisation: 0.0, is_certain: false };
                let waits: Vec<f64> = groups.iter().flat_map(|group| lock.waits(group)).collect();
                let own: Vec<f64> = lengths.iter().zip(&waits).map(|(length, wait)| length - wait).collect();
                let left = squares(&periods, &own);
                if left < best.as_ref().map_or(unexplained, |best| best.0) {
                    best = Some((left, lock, waits));
                }
            }
        }
        let (left, lock, waits) = best?;
        let is_significant = (unexplained - left) * periods.len() as f64 > F_STATISTIC_MIN * left;
        let is_certain = left < (1.0 - EXPLAINED_MIN) * unexplained;
        let time: f64 = groups.iter().filter_map(|group| Some(seconds(group.first()?.start, group.last()?.end))).sum();
        let utilisation =
            lock.share * (lengths.iter().sum::<f64>() - waits.iter().sum::<f64>()) / time / lock.holders as f64;
        tracing::debug!(
            holders = lock.holders,
            is_significant,
            explained = 1.0 - left / unexplained,
            certain_from = EXPLAINED_MIN,
            utilisation,
            utilisation_min = UTILISATION_MIN,
            "tested the best-fitting lock"
        );
        let contended = contended(&periods, &waits).filter(|_| is_significant && utilisation > UTILISATION_MIN)?;
        Some(Serialisation { contended, utilisation, is_certain, ..lock })
    }
}

/// Averages the values per endpoint. Each value is paired with a period of work, whose `class` identifies the endpoint.
fn class_means<'a>(pairs: impl Iterator<Item = (&'a Period, f64)>) -> BTreeMap<u32, f64> {
    let mut sums: BTreeMap<u32, (f64, f64)> = BTreeMap::new();
    for (period, value) in pairs {
        let sum = sums.entry(period.class).or_default();
        *sum = (sum.0 + value, sum.1 + 1.0);
    }
    sums.into_iter().map(|(class, (sum, count))| (class, (sum / count).max(1e-9))).collect()
}

/// The sum of the squared differences between each value and the mean for its class (endpoint).
fn squares(periods: &[Period], values: &[f64]) -> f64 {
    let means = class_means(periods.iter().zip(values.iter().copied()));
    periods
        .iter()
        .zip(values)
        .map(|(period, value)| (value - means[&period.class]) * (value - means[&period.class]))
        .sum()
}

/// Counts the periods of work that clearly waited for the lock. Returns `None` unless their durations, minus the waits,
/// match those of uncontended periods.
fn contended(periods: &[Period], waits: &[f64]) -> Option<usize> {
    let free =
        || periods.iter().zip(waits).filter(|(_, wait)| **wait == 0.0).map(|(period, _)| (period, period.seconds()));
    let usual = class_means(free());
    let relative = |period: &Period, value: f64| Some(value / usual.get(&period.class)?);
    let waited = periods
        .iter()
        .zip(waits)
        .filter(|(period, wait)| relative(period, **wait).is_some_and(|wait| wait > CLEAR_WAIT));
    let own: Vec<f64> = waited.filter_map(|(period, wait)| relative(period, period.seconds() - wait)).collect();
    let impossible = own.iter().filter(|own| **own < -WAIT_EXCESS_MAX).count();
    let typical = median(free().filter_map(|(period, length)| relative(period, length)).collect());
    let count = own.len();
    let tolerance = LENGTH_TOLERANCE + 1.0 / (own.len() as f64).sqrt();
    let is_alike = (median(own) / typical - 1.0).abs() < tolerance;
    (count >= CONTENDED_MIN && IMPOSSIBLE_ONE_IN * impossible <= count && is_alike).then_some(count)
}

/// Whether requests overlap without competing for CPU. They do if requests that start while `cores` others are in
/// progress take no longer than the rest.
pub(super) fn overlap_freely(groups: &[Group], cores: usize) -> bool {
    let mut crowded = Vec::new();
    let mut free = Vec::new();
    for group in groups {
        let mut running = BinaryHeap::new();
        for period in group {
            while running.peek().is_some_and(|Reverse(end)| *end <= period.start) {
                running.pop();
            }
            if running.len() >= cores { &mut crowded } else { &mut free }.push((period, period.seconds()));
            running.push(Reverse(period.certain_end()));
        }
    }
    let usual = class_means(free.iter().copied());
    let ratios: Vec<f64> =
        crowded.iter().filter_map(|(period, length)| Some(length / usual.get(&period.class)?)).collect();
    // If one more request had to share the cores, each request would slow down by a fraction of about `0.5 / cores`.
    // Conclude that there is no competition if the observed slowdown is less than half of that.
    ratios.len() >= CROWDED_MIN && mean(&ratios) < 1.0 + FREE_SLOWDOWN_MAX / cores as f64
}
