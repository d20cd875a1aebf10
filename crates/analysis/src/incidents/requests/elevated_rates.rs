//! Finds the sampling intervals in which a rate of bad events is significantly elevated.
//!
//! An interval can hold thousands of requests or none, so intervals are pooled into segments of constant rate:
//! neighbours are merged from the bottom up while a binomial likelihood-ratio test cannot tell them apart. Each segment
//! is then tested against the background rate. Events are assumed to be independent, so a short burst counts as a real
//! change.

use std::ops::{Add, Range};

use sim_core::order::Order;

/// The threshold of each round of merging: adjacent segments are merged if their log-likelihood ratio is at most this
/// value. The thresholds rise, so that the most similar segments merge first and the boundaries of a real change stay
/// in place.
const ROUNDS: [f64; 8] = [0.01, 0.25, 0.5, 1.0, 2.0, 4.0, 6.0, 9.0];
/// A time segment's rate of bad events is significantly elevated at this log-likelihood ratio (one-sided p of 0.0001).
/// The threshold is strict because the segment was selected from many.
const SIGNIFICANT: f64 = 7.0;
/// The significance threshold, as a log-likelihood ratio, used if the rate of bad events is constant over the whole run
/// (one-sided p of 0.007).
const SIGNIFICANT_THROUGHOUT: f64 = 3.0;
/// A rate within the error budget still counts as elevated if it exceeds this multiple of the background rate.
const ABOVE_BACKGROUND: f64 = 3.0;

/// A number of bad events among all events.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Count {
    pub(crate) bad: f64,
    pub(crate) all: f64,
}

impl Add for Count {
    type Output = Count;

    fn add(self, other: Count) -> Count {
        Count { bad: self.bad + other.bad, all: self.all + other.all }
    }
}

impl Count {
    pub(crate) fn sum(counts: &[Count]) -> Count {
        counts.iter().fold(Count::default(), |sum, count| sum + *count)
    }

    /// The fraction of bad events; zero without events.
    pub(crate) fn rate(self) -> f64 {
        if self.all > 0.0 { self.bad / self.all } else { 0.0 }
    }

    /// The log-likelihood ratio of the observed rate against `rate`.
    fn evidence_against(self, rate: f64) -> f64 {
        let term = |seen: f64, share: f64| if seen > 0.0 { seen * libm::log(seen / (share * self.all)) } else { 0.0 };
        term(self.bad, rate) + term(self.all - self.bad, 1.0 - rate)
    }
}

/// Consecutive sampling intervals with the same rate.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) steps: Range<usize>,
    pub(crate) count: Count,
}

/// The thresholds that decide whether a rate of bad events counts as elevated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tolerance {
    /// A rate below this value never counts as elevated.
    pub(crate) floor: f64,
    /// A rate below this value counts as elevated only if it is well above the background rate.
    pub(crate) budget: f64,
}

/// Groups consecutive sampling intervals into segments with a constant rate of bad events. Intervals without events
/// join the preceding segment.
pub(crate) fn segments(counts: &[Count]) -> Vec<Segment> {
    let single = |(at, count): (usize, &Count)| Segment { steps: at..at + 1, count: *count };
    let mut segments: Vec<Segment> = counts.iter().enumerate().map(single).collect();
    for limit in ROUNDS {
        segments = merge(segments, limit);
    }
    for at in 1..segments.len() {
        let (before, after) = segments.split_at_mut(at);
        refine(counts, &mut before[at - 1], &mut after[0]);
    }
    segments
}

/// Merges adjacent segments whose [`difference`] is at most `limit`.
fn merge(segments: Vec<Segment>, limit: f64) -> Vec<Segment> {
    let mut merged: Vec<Segment> = Vec::new();
    for mut segment in segments {
        while let Some(before) = merged.pop_if(|before| difference(before.count, segment.count) <= limit) {
            segment = Segment { steps: before.steps.start..segment.steps.end, count: before.count + segment.count };
        }
        merged.push(segment);
    }
    merged
}

/// Moves the boundary between two adjacent segments to the sampling interval at which their rates differ most. The
/// earlier merging places it only roughly if bad events are rare.
fn refine(counts: &[Count], before: &mut Segment, after: &mut Segment) {
    let both = before.count + after.count;
    let steps = before.steps.start..after.steps.end;
    let mut head = Count::default();
    let mut best = difference(before.count, after.count);
    let rises = after.count.rate() > before.count.rate();
    for bound in steps.start + 1..steps.end {
        head = head + counts[bound - 1];
        let tail = Count { bad: (both.bad - head.bad).max(0.0), all: (both.all - head.all).max(0.0) };
        if (tail.rate() > head.rate()) == rises && difference(head, tail) > best + 1e-9 {
            best = difference(head, tail);
            *before = Segment { steps: steps.start..bound, count: head };
            *after = Segment { steps: bound..steps.end, count: tail };
        }
    }
}

/// The log-likelihood ratio for `a` and `b` having different rates rather than one common rate.
fn difference(a: Count, b: Count) -> f64 {
    let both = a + b;
    let is_uniform = both.bad == 0.0 || both.bad >= both.all;
    if is_uniform { 0.0 } else { a.evidence_against(both.rate()) + b.evidence_against(both.rate()) }
}

/// Whether two periods, which were not chosen by their rates, have significantly different rates.
pub(super) fn differ(a: Count, b: Count) -> bool {
    difference(a, b) >= SIGNIFICANT_THROUGHOUT
}

/// The segments whose rate is elevated, in order.
pub(crate) fn elevated(counts: &[Count], tolerance: Tolerance) -> Vec<Segment> {
    if counts.iter().all(|count| count.bad == 0.0) {
        return Vec::new();
    }
    let mut segments = segments(counts);
    let accepted = tolerance.budget.min(ABOVE_BACKGROUND * background(&segments));
    let (accepted, significant) =
        if segments.len() == 1 { (tolerance.budget, SIGNIFICANT_THROUGHOUT) } else { (accepted, SIGNIFICANT) };
    segments.retain(|Segment { count, steps }| {
        let is_elevated = count.rate() >= tolerance.floor
            && count.rate() > accepted
            && count.evidence_against(accepted) >= significant;
        if count.bad > 0.0 {
            tracing::debug!(
                is_elevated,
                first_step = steps.start,
                rate = count.rate(),
                floor = tolerance.floor,
                accepted,
                log_likelihood = count.evidence_against(accepted),
                log_likelihood_min = significant,
                "tested the rate of a segment"
            );
        }
        is_elevated
    });
    segments
}

/// The background rate of bad events: the median of the segments' rates, weighted by their event counts.
fn background(segments: &[Segment]) -> f64 {
    let mut counts: Vec<Count> = segments.iter().map(|segment| segment.count).collect();
    counts.order_by(|a, b| a.rate().total_cmp(&b.rate()));
    let mut remaining = Count::sum(&counts).all / 2.0;
    let median = counts.iter().find(|count| {
        remaining -= count.all;
        remaining <= 0.0
    });
    median.map_or(0.0, |count| count.rate())
}
