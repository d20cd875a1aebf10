//! Finds whether periods of work take longer when they overlap.
//!
//! If requests wait inside their spans, as for a mutex, each span is longer by the remaining work of the requests ahead
//! of it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::overlap::{Group, Period};
use crate::normalise::seconds;
use crate::samples::{mean, median};

/// The approximate number of periods, over all groups, that the search for a lock examines.
const SEARCHED_MAX: usize = 4_000;
const HOLDERS_MAX: usize = 32;
/// A lock that explains less of the variance is uncertain. Any busy machine makes overlapping requests a little slower.
const EXPLAINED_MIN: f64 = 0.1;
/// The search for a lock may use this many periods of each group, however many groups there are.
const GROUP_PERIODS_MIN: usize = 200;
/// The search for a lock uses at most this many groups.
const GROUPS_MAX: usize = 50;
/// The fractions of a period under the lock that are tried.
const LOCK_SHARES: [f64; 6] = [1.0, 0.8, 0.6, 0.45, 0.3, 0.2];
/// A lock is significant if the variance that it explains has a larger F statistic than this.
const F_STATISTIC_MIN: f64 = 30.0;
/// A lock is accepted only above this utilisation.
const UTILISATION_MIN: f64 = 0.05;
/// A period clearly waited if its wait exceeds this fraction of the usual length.
const CLEAR_WAIT: f64 = 0.1;
/// A wait is impossible if it exceeds its period by more than this fraction of the usual length.
const WAIT_EXCESS_MAX: f64 = 0.02;
/// Without their waits, contended periods must match the others within this fraction, plus sampling error.
const LENGTH_TOLERANCE: f64 = 0.15;
/// A lock needs this many periods that clearly waited.
const CONTENDED_MIN: usize = 10;
/// A lock is rejected if more than one in this many waits is impossible.
const IMPOSSIBLE_ONE_IN: usize = 30;
/// It takes this many overlapping periods to show that they do not compete for cores.
const CROWDED_MIN: usize = 15;
/// Periods overlap freely if they slow down by less than this fraction, divided by the number of cores.
const FREE_SLOWDOWN_MAX: f64 = 0.25;

/// A lock that periods wait for after they have begun.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Serialisation {
    pub(super) holders: usize,
    /// The fraction of a period's length, excluding its wait, for which it holds the lock.
    pub(super) share: f64,
    /// The number of periods that waited.
    pub(super) contended: usize,
    /// The fraction of the time for which the lock was held.
    pub(super) utilisation: f64,
    pub(super) is_certain: bool,
}

impl Serialisation {
    /// The wait of each period of a group, if the lock is granted in the order of arrival.
    pub(super) fn waits(&self, group: &[Period]) -> Vec<f64> {
        let mut releases: BinaryHeap<Reverse<u64>> = vec![Reverse(0); self.holders].into();
        let wait = |period: &Period| {
            let granted = releases.pop().map_or(0, |release| release.0).max(period.start);
            releases.push(Reverse(granted + (self.share * period.end.saturating_sub(granted) as f64) as u64));
            seconds(period.start, granted)
        };
        group.iter().map(wait).collect()
    }

    /// Finds the lock that explains the most variance in the lengths of the periods. It is accepted only if the periods
    /// that waited for it otherwise resemble the rest.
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

/// The mean of the values of each class.
fn class_means<'a>(pairs: impl Iterator<Item = (&'a Period, f64)>) -> BTreeMap<u32, f64> {
    let mut sums: BTreeMap<u32, (f64, f64)> = BTreeMap::new();
    for (period, value) in pairs {
        let sum = sums.entry(period.class).or_default();
        *sum = (sum.0 + value, sum.1 + 1.0);
    }
    sums.into_iter().map(|(class, (sum, count))| (class, (sum / count).max(1e-9))).collect()
}

/// The sum of the squared differences from the means of the classes.
fn squares(periods: &[Period], values: &[f64]) -> f64 {
    let means = class_means(periods.iter().zip(values.iter().copied()));
    periods
        .iter()
        .zip(values)
        .map(|(period, value)| (value - means[&period.class]) * (value - means[&period.class]))
        .sum()
}

/// The number of periods that clearly waited. `None` unless their length without the wait matches that of the other
/// periods.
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

/// Whether periods that begin while `cores` others are in progress take no longer than the rest, so that they do not
/// compete for these cores.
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
    // Sharing the cores with one more request would add about `0.5 / cores`. The threshold is half of that.
    ratios.len() >= CROWDED_MIN && mean(&ratios) < 1.0 + FREE_SLOWDOWN_MAX / cores as f64
}
