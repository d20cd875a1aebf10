//! Finds limits on concurrency from how periods of work overlap.
//!
//! If the wait for a limit is outside the spans, their overlap stops at a ceiling, and a span begins as soon as another
//! ends. A wait inside them is found by [`super::slowdown`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use crate::normalise::{resolution, seconds};
use crate::samples::median;

/// A ceiling is accepted only if random arrivals would have exceeded it this many times on average. The probability
/// that they never do is then 0.03%.
const EXCEEDED_MIN: f64 = 8.0;
/// The end of a period is uncertain by at least its length divided by this.
const END_MARGIN_DIVISOR: u64 = 100;
/// A period takes over a slot if it starts within this fraction of the mean length after another ends.
const HANDOVER_SHARE: f64 = 0.05;
/// The window for taking over a slot is at least this many seconds.
const HANDOVER_MIN_S: f64 = 0.004;
/// A concurrency level is trusted once it was reached this many times.
const PEAK_STARTS_MIN: f64 = 5.0;
/// A limit holds if it is exceeded at most this fraction as often as random arrivals would exceed it.
const VIOLATIONS_MAX: f64 = 0.05;
/// A limit needs handovers for this fraction of the arrivals that are expected to meet it.
const HANDOVERS_MIN: f64 = 0.4;
/// Handovers must exceed those expected by chance by this many standard deviations.
const HANDOVER_SIGMAS: f64 = 4.0;
/// Clients are closed-loop if the concurrency stays at one level for more than this fraction of the time.
const CLOSED_LOOP_SHARE: f64 = 0.85;

/// A period of work. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) trace: u64,
    /// The periods of one class have the same distribution of lengths.
    pub(super) class: u32,
    /// The index of the request that the period belongs to.
    pub(super) request: u32,
}

/// Periods that compete for the same resource, such as those of one process, in the order of their starts.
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
    /// The number of starts at this level that random arrivals would give, and the observed number.
    expected: f64,
    starts: f64,
    /// The delay of each start that directly followed an end, and the number of such handovers expected by chance.
    handovers: Vec<f64>,
    by_chance: f64,
}

/// How the periods of some groups overlap.
pub(super) struct Overlap {
    levels: Vec<Level>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Ceiling {
    pub(super) limit: usize,
    /// The number of periods that began as another ended, and the usual delay between the two.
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
        // The periods of one trace are not independent arrivals.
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

    /// The most periods in progress at once.
    pub(super) fn peak(&self) -> usize {
        self.levels.len() - 1
    }

    /// The highest concurrency that was reached [`PEAK_STARTS_MIN`] times, which one wrong timestamp cannot explain.
    pub(super) fn usual_peak(&self) -> usize {
        self.levels
            .iter()
            .rposition(|level| level.starts >= PEAK_STARTS_MIN)
            .map_or(self.peak().min(1), |level| level + 1)
    }

    /// The concurrency limit, if periods evidently waited for a free slot before they began.
    pub(super) fn ceiling(&self) -> Option<Ceiling> {
        let all: f64 = self.levels.iter().map(|level| level.expected).sum();
        (1..self.levels.len()).find_map(|limit| {
            let (Level { expected, starts, .. }, below) = (&self.levels[limit], &self.levels[limit - 1]);
            let handovers = below.handovers.len() as f64;
            let is_kept = *expected >= EXCEEDED_MIN && *starts <= VIOLATIONS_MAX * expected;
            let have_waited = handovers >= HANDOVERS_MIN * expected
                && handovers > below.by_chance + HANDOVER_SIGMAS * below.by_chance.sqrt();
            // Closed-loop clients without think time keep the concurrency constant, which is no evidence of a limit.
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
    use crate::capacity::slowdown::{Serialisation, overlap_freely};

    /// Simulates 2,000 Poisson arrivals at `rate` on `servers` servers, with a mean service time of 100 ms. The periods
    /// include the wait in the queue if `is_inside`.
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
    fn waiting_inside_spans_is_detected_as_a_lock() {
        for servers in [1, 2, 4] {
            assert_eq!(lock(&queue(4.0 * servers as f64, servers, true)), Some((servers, 1.0)));
        }
    }

    #[test]
    fn unlimited_concurrency_shows_no_ceiling_or_lock() {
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
