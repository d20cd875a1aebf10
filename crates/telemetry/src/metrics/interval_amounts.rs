//! Turns samples into amounts per interval, allowing for counter resets, gaps and unaligned scrapes.

use std::ops::Range;

use sim_core::order::Order;

/// Data counts as missing between two samples if they are more than this many seconds apart, and also more than five
/// sampling intervals apart. The value is Prometheus' default lookback delta.
const STALE_AFTER: f64 = 300.0;
/// A rate series with only one sample is assumed to cover this many seconds.
const INSTANT_LENGTH: f64 = 60.0;
/// The maximum number of cells (time intervals) in a `Timeline`. A longer timeline gets wider cells. The limit is above
/// the 11,000 samples per series that a Prometheus query can return, so the result of one query keeps its resolution.
const MAX_CELLS: f64 = 20_000.0;

/// How the values of a series accumulate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// Each sample is the cumulative total since the process started.
    Counter,
    /// Each sample is a rate per second over the time just before it.
    Rate,
}

/// The samples of one series.
#[derive(Clone, Debug, Default)]
pub(super) struct Series {
    /// The samples, as pairs of a time in seconds since 1970 and a value. Values are finite and not negative.
    pub(super) points: Vec<(f64, f64)>,
    /// Whether the series came from an instant query.
    pub(super) is_instant: bool,
    /// `is_interleaved` is true if several files have samples of the same period. `has_erratic_file` is true if, within
    /// one file, the values often drop in a way that counter resets do not explain.
    pub(super) is_interleaved: bool,
    pub(super) has_erratic_file: bool,
}

/// An amount that accumulated evenly between two times.
struct Span {
    from: f64,
    to: f64,
    amount: f64,
}

impl Series {
    /// Adds the samples of another file. Of two samples with the same time, the first is kept.
    pub(super) fn merge(&mut self, mut other: Series) {
        if !other.points.is_sorted_by(|a, b| a.0 < b.0) {
            other.points.order_by(|a, b| a.0.total_cmp(&b.0));
            other.points.dedup_by_key(|point| point.0);
        }
        if let Some(range) = other.range() {
            let next = self.points.get(self.points.partition_point(|point| point.0 <= range.start));
            self.is_interleaved |= next.is_some_and(|point| point.0 < range.end);
        }
        self.has_erratic_file |= other.fluctuates();
        let start = self.points.len().saturating_sub(1);
        self.points.extend(other.points);
        self.is_instant |= other.is_instant;
        if !self.points[start..].is_sorted_by(|a, b| a.0 < b.0) {
            self.points.order_by(|a, b| a.0.total_cmp(&b.0));
            self.points.dedup_by_key(|point| point.0);
        }
    }

    /// The times of the first and the last sample.
    pub(super) fn range(&self) -> Option<Range<f64>> {
        Some(self.points.first()?.0..self.points.last()?.0)
    }

    /// The median time between samples.
    fn step(&self) -> Option<f64> {
        let mut steps: Vec<f64> = self.points.windows(2).take(101).map(|pair| pair[1].0 - pair[0].0).collect();
        steps.order_by(f64::total_cmp);
        steps.get(steps.len().checked_sub(1)? / 2).copied()
    }

    /// The largest increase from one sample to the next.
    pub(super) fn largest_increase(&self) -> f64 {
        self.points.windows(2).map(|pair| pair[1].1 - pair[0].1).fold(0.0, f64::max)
    }

    /// Whether the series decreases too often to be a counter.
    pub(super) fn falls_often(&self) -> bool {
        let falls = self.points.windows(2).filter(|pair| pair[1].1 < pair[0].1).count();
        falls > 1 && falls * 4 >= self.points.len()
    }

    /// Whether the series decreases too often to be the counter of one process. Decreases caused by merging overlapping
    /// exports, as from two Prometheus replicas, are ignored.
    pub(super) fn is_erratic(&self) -> bool {
        self.has_erratic_file || !self.is_interleaved && (self.fluctuates() || self.falls_often())
    }

    /// Whether the series often drops to a value that is too high to be explained by a counter reset.
    fn fluctuates(&self) -> bool {
        let falls = self.points.windows(2).filter(|pair| (0.5 * pair[0].1..pair[0].1).contains(&pair[1].1)).count();
        falls >= 3 && falls * 10 >= self.points.len()
    }

    /// The mean of the positive samples in `window`, for a gauge.
    pub(super) fn level(&self, window: Option<&Range<f64>>) -> Option<f64> {
        let mut points = &self.points[..];
        if let Some(window) = window.filter(|_| points.len() > 1) {
            // Include the first sample after the window, because each sample describes the time before it.
            let end = points.partition_point(|point| point.0 < window.end);
            let start = points.partition_point(|point| point.0 <= window.start);
            points = points.get(start..points.len().min(end + 1)).filter(|_| end > 0)?;
        }
        let positive = points.iter().filter(|point| point.1 > 0.0);
        let (sum, count) = positive.fold((0.0, 0.0), |(sum, count), point| (sum + point.1, count + 1.0));
        (count > 0.0).then(|| sum / count)
    }

    fn counter_spans(&self) -> Vec<Span> {
        let usual = self.largest_increase();
        let mut before = self.points.first().map_or(0.0, |point| point.1);
        let span = |pair: &[(f64, f64)]| {
            let now = pair[1].1;
            // Do not treat a small drop as a counter reset: exports from two Prometheus replicas differ by up to one
            // scrape.
            let is_jitter = now < before && before - now <= 2.0 * usual && now > 10.0 * usual;
            let amount = if now < before && !is_jitter { now } else { (now - before).max(0.0) };
            before = if is_jitter { before } else { now };
            Span { from: pair[0].0, to: pair[1].0, amount }
        };
        self.points.windows(2).map(span).collect()
    }

    /// Converts rate samples into an amount per interval, leaving gaps where samples are missing. `step` is the
    /// sampling interval to assume if the series has no regular one.
    fn rate_spans(&self, step: f64) -> Vec<Span> {
        let steps = || self.points.windows(2).map(|pair| pair[1].0 - pair[0].0);
        let is_regular = |own: &f64| steps().filter(|step| (step - own).abs() < 0.01 * own).count() >= 2;
        let step = self.step().filter(is_regular).unwrap_or(step);
        let mut before = f64::NEG_INFINITY;
        let span = |&(to, rate): &(f64, f64)| {
            let from = if to - before > 1.5 * step { to - step } else { before };
            before = to;
            Span { from, to, amount: rate * (to - from) }
        };
        self.points.iter().map(span).collect()
    }

    /// The time ranges in which the series was sampled without a gap.
    fn covered(&self, form: Form, step: f64) -> Vec<Range<f64>> {
        let longest = (5.0 * self.step().unwrap_or(step)).max(STALE_AFTER);
        let spans = match form {
            Form::Counter => self.points.windows(2).map(|pair| pair[0].0..pair[1].0).collect::<Vec<_>>(),
            Form::Rate => self.rate_spans(step).iter().map(|span| span.from..span.to).collect(),
        };
        join(spans.into_iter().filter(|span| span.end - span.start <= longest).collect())
    }
}

/// Merges overlapping ranges. They must be sorted by their start.
fn join(ranges: Vec<Range<f64>>) -> Vec<Range<f64>> {
    let mut joined: Vec<Range<f64>> = Vec::new();
    for range in ranges {
        match joined.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => joined.push(range),
        }
    }
    joined
}

/// The time during which any series of a set was sampled, divided into intervals (cells).
#[derive(Clone, Debug)]
pub(super) struct Timeline {
    /// The intervals in time order. If counters were scraped only once, there is a single interval of length 0.
    pub(super) cells: Vec<Range<f64>>,
    /// Whether no series has more than one sample.
    pub(super) is_snapshot: bool,
    form: Form,
    pub(super) step: f64,
    whole: Range<f64>,
}

impl Timeline {
    pub(super) fn new(all: &[&Series], form: Form) -> Self {
        let ranges = all.iter().filter_map(|series| series.range());
        let whole = ranges.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end)).unwrap_or(0.0..0.0);
        let Some(step) = all.iter().max_by_key(|series| series.points.len()).and_then(|series| series.step()) else {
            let length = if form == Form::Rate { INSTANT_LENGTH } else { 0.0 };
            let cell = whole.end - length..whole.end;
            return Self { cells: vec![cell], is_snapshot: true, form, step: length, whole };
        };
        let mut covered: Vec<_> = all.iter().flat_map(|series| series.covered(form, step)).collect();
        covered.order_by(|a, b| a.start.total_cmp(&b.start));
        let covered = join(covered);
        let width = step.max(covered.iter().map(|range| range.end - range.start).sum::<f64>() / MAX_CELLS);
        let mut cells = Vec::new();
        for range in covered.into_iter().filter(|range| range.end > whole.start) {
            let start = range.start.max(whole.start);
            let count = ((range.end - start) / width).round().max(1.0);
            let edge = |index: usize| start + (range.end - start) * index as f64 / count;
            cells.extend((0..count as usize).map(|index| edge(index)..edge(index + 1)));
        }
        Self { cells, is_snapshot: false, form, step, whole }
    }

    /// Clips the timeline to `window`. A timeline of a single scrape is returned unchanged.
    pub(super) fn within(&self, window: Option<&Range<f64>>) -> Self {
        let mut part = self.clone();
        if let Some(window) = window.filter(|_| !self.is_snapshot) {
            let clipped = self.cells.iter().map(|cell| cell.start.max(window.start)..cell.end.min(window.end));
            part.cells = clipped.filter(|cell| cell.end > cell.start).collect();
        }
        part
    }

    /// The total length of the timeline's intervals, in seconds.
    pub(super) fn length(&self) -> f64 {
        self.cells.iter().map(|cell| cell.end - cell.start).sum()
    }

    /// Whether `time` is about one sampling interval or more after `first`. Always false for a single scrape.
    pub(super) fn is_later(&self, time: f64, first: f64) -> bool {
        !self.is_snapshot && time - first > 0.9 * self.step
    }

    /// Whether the request counts or other amounts measured on `other` can be compared with those measured on this
    /// timeline.
    pub(super) fn is_comparable(&self, other: &Self) -> bool {
        let is_total = |timeline: &Self| timeline.is_snapshot && timeline.form == Form::Counter;
        let overlaps = other.whole.start <= self.whole.end && self.whole.start <= other.whole.end;
        is_total(self) == is_total(other) && (overlaps || self.is_snapshot || other.is_snapshot)
    }

    /// How much `series` accumulated in each interval of the timeline. `is_new` means that a counter was 0 one step
    /// before its first sample.
    pub(super) fn amounts(&self, series: &Series, form: Form, is_new: bool) -> Vec<f64> {
        if form == Form::Rate && (self.is_snapshot || series.is_instant && series.points.len() == 1) {
            let rate = series.points.iter().map(|point| point.1).sum::<f64>() / series.points.len().max(1) as f64;
            return self.cells.iter().map(|cell| rate * (cell.end - cell.start)).collect();
        }
        if self.is_snapshot {
            return vec![series.points.last().map_or(0.0, |point| point.1)];
        }
        match form {
            Form::Rate => self.spread(&series.rate_spans(self.step)),
            Form::Counter => {
                let mut spans = series.counter_spans();
                if let Some(&(first, amount)) = series.points.first().filter(|_| is_new) {
                    spans.insert(0, Span { from: first - self.step, to: first, amount });
                }
                self.spread(&self.extrapolated(spans))
            }
        }
    }

    /// The sum of [`Self::amounts`].
    pub(super) fn total(&self, series: &Series, form: Form, is_new: bool) -> f64 {
        self.amounts(series, form, is_new).iter().sum()
    }

    /// The total time, in seconds, during which at least one series in `all` was being sampled.
    pub(super) fn presence(&self, all: &[&Series]) -> f64 {
        if self.is_snapshot {
            return self.length();
        }
        let mut covered: Vec<_> = all.iter().flat_map(|series| series.covered(self.form, self.step)).collect();
        covered.order_by(|a, b| a.start.total_cmp(&b.start));
        let span = |range: Range<f64>| Span { from: range.start, to: range.end, amount: range.end - range.start };
        self.spread(&self.extrapolated(join(covered).into_iter().map(span).collect())).iter().sum()
    }

    /// Extrapolates a series to the start and end of the timeline if it falls short by less than a step. Such gaps
    /// arise because targets are scraped at different offsets.
    fn extrapolated(&self, mut spans: Vec<Span>) -> Vec<Span> {
        let extension = |like: &Span, from: f64, to: f64| {
            let amount = like.amount * (to - from) / (like.to - like.from);
            (to > from && to - from < 0.999 * self.step).then_some(Span { from, to, amount })
        };
        if let Some(span) = spans.first().and_then(|first| extension(first, self.whole.start, first.from)) {
            spans.insert(0, span);
        }
        spans.extend(spans.last().and_then(|last| extension(last, last.to, self.whole.end)));
        spans
    }

    fn spread(&self, spans: &[Span]) -> Vec<f64> {
        let mut amounts = vec![0.0; self.cells.len()];
        for span in spans.iter().filter(|span| span.to > span.from) {
            let first = self.cells.partition_point(|cell| cell.end <= span.from);
            let cells = self.cells[first..].iter().take_while(|cell| cell.start < span.to);
            for (cell, amount) in cells.zip(&mut amounts[first..]) {
                *amount += span.amount * ((cell.end.min(span.to) - cell.start.max(span.from)) / (span.to - span.from));
            }
        }
        amounts
    }
}
