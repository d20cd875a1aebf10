//! Infers concurrency limits from how traced periods of work, such as spans, overlap in time.
//!
//! If requests queue before their spans start, concurrency never exceeds the limit, and a span begins as soon as
//! another ends (a handover). [`super::lock_detection`] detects queueing inside spans.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use crate::duration_statistics::median;
use crate::span_grouping::{resolution, seconds};

/// A concurrency limit is inferred only if, without the limit, random arrivals would be expected to exceed it at least
/// this many times. The probability that they never exceed it by chance is then only 0.03%.
const EXCEEDED_MIN: f64 = 8.0;
/// To allow for inexact timestamps, a span's end is moved earlier by at least `duration / END_MARGIN_DIVISOR`.
const END_MARGIN_DIVISOR: u64 = 100;
/// A span counts as a handover (it waited for a free slot) if it starts within this fraction of the mean duration after
/// another span ends.
const HANDOVER_SHARE: f64 = 0.05;
/// A span that starts within this many seconds after another ends always counts as a handover, however short the spans
/// are.
const HANDOVER_MIN_S: f64 = 0.004;
/// A concurrency level counts as the usual peak only if it was reached at least this many times.
const PEAK_STARTS_MIN: f64 = 5.0;
/// A candidate concurrency limit is rejected if the traces exceed it too often. The threshold is this fraction of how
/// often random arrivals would exceed it if there were no limit.
const VIOLATIONS_MAX: f64 = 0.05;
/// A concurrency limit is inferred only if there are enough handovers: at least this fraction of the arrivals that are
/// expected to find all slots busy.
const HANDOVERS_MIN: f64 = 0.4;
/// A concurrency limit is inferred only if the number of handovers is this many standard deviations above the number
/// expected by chance.
const HANDOVER_SIGMAS: f64 = 4.0;
/// Clients are closed-loop if the concurrency stays at one level for more than this fraction of the time.
const CLOSED_LOOP_SHARE: f64 = 0.85;

/// A time interval in which a request uses a resource, such as a worker or connection. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) trace: u64,
    /// The request's endpoint. Periods with the same endpoint are assumed to have the same distribution of durations.
    pub(super) class: u32,
    /// The index of the request that the period belongs to.
    pub(super) request: u32,
}

/// Periods of work that compete for the same resource, such as the workers of one process, sorted by start time.
pub(super) type Group = Vec<Period>;

impl Period {
    pub(super) fn seconds(&self) -> f64 {
        seconds(self.start, self.end)
    }

    /// The end time, minus a margin for the overlap that inexact timestamps can cause.
    pub(super) fn certain_end(&self) -> u64 {
        self.end
            - resolution(self.start).max((self.end - self.start) / END_MARGIN_DIVISOR).min((self.end - self.start) / 2)
    }
}

pub(super) fn groups<K: Ord>(periods: impl Iterator<Item = (K, Period)>) -> Vec<Group> {
    let mut groups: BTreeMap<K, Group> = BTreeMap::new();
    periods.for_each(|(key, period)| groups.entry(key).or_default().push(period));
    groups
        .values_mut()
        .for_each(|group| group.sort_unstable_by_key(|period| (period.start, period.end, period.request)));
    groups.into_values().collect()
}

/// Statistics for one level of concurrency.
#[derive(Clone, Debug, Default)]
struct Level {
    /// The expected number of spans that start at this concurrency level, if arrivals are random. `starts` is the
    /// observed number.
    expected: f64,
    starts: f64,
    /// For each handover, the delay from the end of one span to the start of the next. `by_chance` is the number of
    /// handovers expected by chance.
    handovers: Vec<f64>,
    by_chance: f64,
}

/// Concurrency statistics of traced periods of work, with one entry per concurrency level.
pub(super) struct Overlap {
    levels: Vec<Level>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Ceiling {
    pub(super) limit: usize,
    /// The number of spans that started right after another span ended. `delay` is the median time between such an end
    /// and start, in seconds.
    pub(super) handovers: usize,
    pub(super) delay: f64,
}

impl Overlap {
    pub(super) fn new(groups: &[Group]) -> Overlap {
        let mut overlap = Overlap { levels: vec![Level::default()] };
        groups.iter().filter(|group| !group.is_empty()).for_each(|group| overlap.add(group));
        overlap
    }

    fn add(&mut self, group: &Group) {
        // Compute the arrival rate from distinct traces, because spans of the same trace do not arrive independently.
        let traces = group.iter().map(|period| period.trace).collect::<std::collections::BTreeSet<_>>().len();
        let rate = traces as f64 / seconds(group[0].start, group[group.len() - 1].end).max(1e-9);
        let soon =
            (HANDOVER_SHARE * group.iter().map(Period::seconds).sum::<f64>() / group.len() as f64).max(HANDOVER_MIN_S);
        let mut running = BinaryHeap::<Reverse<(u64, u64, u64)>>::new();
        let mut now = group[0].start;
        let mut ended = None;
        for period in group {
            while let Some(&Reverse((end, real_end, trace))) =
                running.peek().filter(|Reverse((end, ..))| *end <= period.start)
            {
                self.levels[running.len()].expected += rate * seconds(now, end);
                running.pop();
                self.levels[running.len()].by_chance += (rate * soon).min(1.0);
                (now, ended) = (now.max(end), Some((real_end, trace)));
            }
            let level = &mut self.levels[running.len()];
            (level.expected, level.starts) = (level.expected + rate * seconds(now, period.start), level.starts + 1.0);
            let delay =
                ended.take().filter(|(_, trace)| *trace != period.trace).map(|(end, _)| seconds(end, period.start));
            level.handovers.extend(delay.filter(|delay| *delay <= soon));
            now = period.start;
            running.push(Reverse((period.certain_end(), period.end, period.trace)));
            self.levels.resize(self.levels.len().max(running.len() + 1), Level::default());
        }
    }

    /// The highest observed concurrency.
    pub(super) fn peak(&self) -> usize {
        self.levels.len() - 1
    }

    /// The highest concurrency that was reached at least [`PEAK_STARTS_MIN`] times. Unlike the plain peak, it cannot
    /// result from one wrong timestamp.
    pub(super) fn usual_peak(&self) -> usize {
        self.levels
            .iter()
            .rposition(|level| level.starts >= PEAK_STARTS_MIN)
            .map_or(self.peak().min(1), |level| level + 1)
    }

    /// Returns the concurrency limit, if there is evidence that requests waited for a free slot before their spans
    /// began.
    pub(super) fn ceiling(&self) -> Option<Ceiling> {
        let all: f64 = self.levels.iter().map(|level| level.expected).sum();
        (1..self.levels.len()).find_map(|limit| {
            let (Level { expected, starts, .. }, below) = (&self.levels[limit], &self.levels[limit - 1]);
            let handovers = below.handovers.len() as f64;
            let is_kept = *expected >= EXCEEDED_MIN && *starts <= VIOLATIONS_MAX * expected;
            let have_waited = handovers >= HANDOVERS_MIN * expected
                && handovers > below.by_chance + HANDOVER_SIGMAS * below.by_chance.sqrt();
            // Detect closed-loop clients without think time. They keep the concurrency constant, which must not be
            // mistaken for a limit.
            let is_closed_loop = *expected > CLOSED_LOOP_SHARE * all;
            if is_kept {
                tracing::debug!(
                    limit,
                    have_waited,
                    is_closed_loop,
                    handovers,
                    handovers_min = HANDOVERS_MIN * expected,
                    by_chance = below.by_chance,
                    "tested a concurrency limit"
                );
            }
            let ceiling =
                || Ceiling { limit, handovers: below.handovers.len(), delay: median(below.handovers.clone()) };
            (is_kept && have_waited && !is_closed_loop).then(ceiling)
        })
    }
}

#[cfg(test)]
mod tests {
    use sim_core::rng::mix;

    use super::*;
    use crate::capacity::lock_detection::{Serialisation, overlap_freely};

    /// Simulates 2,000 Poisson arrivals at `rate` on `servers` servers, with a mean service time of 100 ms. If
    /// `is_inside` is true, each returned period also includes the wait in the queue.
    fn queue(rate: f64, servers: usize, is_inside: bool) -> Vec<Group> {
        let uniform = |index: u64| (mix(index) >> 11) as f64 / (1_u64 << 53) as f64;
        let mut now = 1_000_000_007_u64;
        let mut free = vec![0; servers];
        let period = |index: u64| {
            now += (-libm::log(1.0 - uniform(2 * index)) / rate * 1e9) as u64;
            free.sort_unstable();
            let granted = now.max(free[0]);
            free[0] = granted + (5e7 + 1e8 * uniform(2 * index + 1)) as u64;
            let start = if is_inside { now } else { granted };
            ((), Period { start, end: free[0], trace: index, class: 0, request: index as u32 })
        };
        groups((0..2_000).map(period))
    }

    fn lock(groups: &[Group]) -> Option<(usize, f64)> {
        Serialisation::find(groups, Overlap::new(groups).peak()).map(|lock| (lock.holders, lock.share))
    }

    #[test]
    fn concurrency_limit_is_detected_at_one_third_utilisation() {
        for servers in [1, 2, 4] {
            let ceiling = Overlap::new(&queue(3.3 * servers as f64, servers, false)).ceiling();
            assert_eq!(ceiling.map(|ceiling| ceiling.limit), Some(servers));
        }
    }

    #[test]
    fn queueing_time_within_spans_is_inferred_to_be_lock_contention() {
        for servers in [1, 2, 4] {
            assert_eq!(lock(&queue(4.0 * servers as f64, servers, true)), Some((servers, 1.0)));
        }
    }

    #[test]
    fn unlimited_concurrency_infers_no_limit_or_lock() {
        for rate in [1.0, 10.0, 100.0] {
            let groups = queue(rate, 100, true);
            assert_eq!((Overlap::new(&groups).ceiling(), lock(&groups)), (None, None), "{rate}");
            assert!(overlap_freely(&groups, 1));
        }
        assert!(!overlap_freely(&queue(4.0, 1, true), 1));
    }

    #[test]
    fn evenly_spaced_arrivals_are_not_mistaken_for_a_limit() {
        let spaced = |length: u64| {
            let period = |index: u64| Period {
                start: index * 100_000_007,
                end: index * 100_000_007 + length,
                trace: index,
                class: 0,
                request: 0,
            };
            Overlap::new(&groups((0..1_000).map(|index| ((), period(index))))).ceiling()
        };
        assert_eq!([spaced(50_000_000), spaced(99_000_000)], [None, None]);
    }
}
