//! Fits a piecewise-constant load profile to recorded arrivals.
//!
//! Fitting starts with one step per second, or longer steps for long recordings. It repeatedly merges the two most
//! similar adjacent steps, until all remaining differences are statistically significant and at most 24 steps remain.

use std::ops::Range;

use sim_core::{Rate, SimDuration};
use telemetry::Interval;

use crate::formatting::significant;

const INITIAL_STEPS: f64 = 720.0;
/// A load test has a bin for each second, up to this many.
const TEST_BINS_MAX: f64 = 1e6;
const STEPS_MAX: usize = 24;
/// An interval without requests counts as a gap in the recording if it lasts at least this many seconds.
pub(crate) const GAP_MIN: f64 = 30.0;
/// A step with fewer requests than this has none. Rounding spills a fraction of a request into a neighbouring bin.
const EMPTY: f64 = 0.5;
/// The rates of adjacent steps differ significantly if their squared z-score exceeds this value, which is six standard
/// deviations. A threshold of five would be exceeded by chance, because hundreds of thousands of pairs can be compared.
const SIGNIFICANT: f64 = 36.0;
/// An interval with no requests is kept only if more than this fraction of it lies outside the gaps in the recording.
const RECORDED_SHARE_MIN: f64 = 1e-3;
/// An interval that overlaps a smaller fraction of a bin than this does so only by rounding.
const COVERED_SHARE_MIN: f64 = 1e-6;
/// A step of the load profile counts as a spike if its rate exceeds this multiple of the highest sustained rate.
const SPIKE_FACTOR: f64 = 1.01;
/// The minimum number of time bins needed to estimate how bursty the arrivals are.
const DISPERSION_BINS_MIN: usize = 12;

/// The request rate over time.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LoadProfile {
    /// The start of each step in seconds, and its rate per second.
    pub(crate) steps: Vec<(f64, f64)>,
    /// The length of the recording.
    pub(crate) seconds: f64,
    pub(crate) mean: f64,
    /// The variance-to-mean ratio of the request counts within a step: 1 for Poisson arrivals, and 0 for evenly spaced
    /// ones. `None` if there are too few counts.
    pub(crate) dispersion: Option<f64>,
}

#[derive(Clone, Copy, Debug)]
struct Step {
    start: f64,
    length: f64,
    count: f64,
}

impl Step {
    fn rate(&self) -> f64 {
        self.count / self.length
    }

    fn joined(&self, next: &Step) -> Step {
        Step { start: self.start, length: self.length + next.length, count: self.count + next.count }
    }

    /// Returns the squared z-score of the difference between this step's rate and that of `next`, assuming Poisson
    /// arrivals.
    fn distance(&self, next: &Step) -> f64 {
        let both = self.joined(next).rate();
        let difference = self.rate() - next.rate();
        if both > 0.0 { difference * difference / (both / self.length + both / next.length) } else { 0.0 }
    }
}

/// Divides `period` into at most `bins_max` equal bins and counts the requests in each. The intervals in `arrivals` may
/// overlap. Returns the bins and whether an interval covers each, or `None` if the period is empty.
fn counted(arrivals: &[Interval], period: &Range<f64>, bins_max: f64) -> Option<(Vec<Step>, Vec<bool>)> {
    let seconds = period.end - period.start;
    let resolution = arrivals.iter().map(|interval| interval.length).fold(1.0, f64::max);
    if seconds <= 0.0 || arrivals.is_empty() {
        return None;
    }
    let size = resolution * (seconds / bins_max / resolution).ceil().max(1.0);
    let count = (seconds / size).round().max(1.0) as usize;
    let size = seconds / count as f64;
    let mut bins: Vec<Step> = (0..count).map(|at| Step { start: at as f64 * size, length: size, count: 0.0 }).collect();
    let mut is_covered = vec![false; count];
    for interval in arrivals {
        let from = (interval.start - period.start) / size;
        let length = interval.length / size;
        let index = |position: f64| (position.max(0.0) as usize).min(count - 1);
        let first = index(from);
        let last = index(from + length);
        for (at, bin) in bins.iter_mut().enumerate().take(last + 1).skip(first) {
            let start = if at == first { from } else { at as f64 };
            let end = if at == last { from + length } else { at as f64 + 1.0 };
            // An interval that ends where a bin starts does not cover it.
            is_covered[at] |= at == first || end - start > COVERED_SHARE_MIN;
            bin.count += interval.count * if length > 0.0 { (end - start) / length } else { 1.0 };
        }
    }
    Some((bins, is_covered))
}

/// The bins of a recording.
fn bins(arrivals: &[Interval], period: &Range<f64>) -> Option<Vec<Step>> {
    let (mut bins, is_covered) = counted(arrivals, period, INITIAL_STEPS)?;
    // A bin that no interval covers was not scraped, which does not mean zero requests. Fill it with the mean.
    if arrivals.iter().all(|interval| interval.length > 0.0) {
        let mean = bins.iter().map(|bin| bin.count).sum::<f64>()
            / is_covered.iter().filter(|covered| **covered).count() as f64;
        bins.iter_mut().zip(is_covered).filter(|(_, is_covered)| !is_covered).for_each(|(bin, _)| bin.count = mean);
    }
    Some(bins)
}

/// Finds long intervals without arrivals inside `period`, such as between two exports. They are cut from the load
/// profile, because a fault there would affect no request.
pub(crate) fn gaps(arrivals: &[Interval], period: &Range<f64>) -> Vec<Range<f64>> {
    let steps = bins(arrivals, period).map(|bins| merged(bins, STEPS_MAX)).unwrap_or_default();
    let inner = steps.iter().take(steps.len().saturating_sub(1)).skip(1);
    let empty = inner.filter(|step| step.count < EMPTY && step.length >= GAP_MIN);
    empty.map(|step| period.start + step.start..period.start + step.start + step.length).collect()
}

impl LoadProfile {
    /// Fits a load profile to the `arrivals` in `period`, leaving out the `gaps`. All times are in seconds since 1970.
    /// Returns `None` if nothing is left to fit.
    pub(crate) fn fit(arrivals: &[Interval], period: &Range<f64>, gaps: &[Range<f64>]) -> Option<LoadProfile> {
        let idle =
            |from: f64, to: f64| gaps.iter().map(|gap| (to.min(gap.end) - from.max(gap.start)).max(0.0)).sum::<f64>();
        let closed = |interval: &Interval| {
            let length = (interval.length - idle(interval.start, interval.start + interval.length)).max(0.0);
            let start = interval.start - idle(period.start, interval.start);
            (interval.count > 0.0 || length > RECORDED_SHARE_MIN * interval.length).then_some(Interval {
                start,
                length,
                count: interval.count,
            })
        };
        let period = period.start..period.end - idle(period.start, period.end);
        let bins = bins(&arrivals.iter().filter_map(closed).collect::<Vec<_>>(), &period)?;
        Some(LoadProfile::of_bins(&bins, period.end - period.start, STEPS_MAX))
    }

    /// Fits a load profile to all the `arrivals` of a load test that lasts `seconds`. Time that they do not cover had
    /// no requests. The profile keeps every significant change, because averaging a burst would hide an overload.
    pub(crate) fn of_test(arrivals: &[Interval], seconds: f64) -> Option<LoadProfile> {
        let (bins, _) = counted(arrivals, &(0.0..seconds), TEST_BINS_MAX)?;
        Some(LoadProfile::of_bins(&bins, seconds, usize::MAX))
    }

    fn of_bins(bins: &[Step], seconds: f64, steps_max: usize) -> LoadProfile {
        let steps = merged(bins.to_vec(), steps_max);
        LoadProfile {
            steps: steps.iter().map(|step| (step.start.round(), step.rate())).collect(),
            seconds,
            mean: bins.iter().map(|bin| bin.count).sum::<f64>() / seconds,
            dispersion: dispersion(bins, &steps),
        }
    }

    /// Returns the highest mean request rate over any 30 s window, or the mean of the whole recording if that is
    /// shorter. Only rates up to this one count as validated.
    pub(crate) fn sustained(&self) -> f64 {
        gameday_loader::schema::Calibration::sustained_rate(&self.steps, self.seconds)
    }

    /// Returns the profile's peak rate if it is a brief spike, that is, more than `SPIKE_FACTOR` times the highest
    /// sustained rate.
    pub(crate) fn spike(&self) -> Option<f64> {
        self.steps.iter().map(|(_, rate)| *rate).reduce(f64::max).filter(|rate| *rate > SPIKE_FACTOR * self.sustained())
    }

    pub(crate) fn scale(&mut self, factor: f64) {
        self.mean *= factor;
        self.steps.iter_mut().for_each(|(_, rate)| *rate *= factor);
    }

    /// The profile in RON.
    pub(crate) fn text(&self) -> String {
        if let [(_, rate)] = self.steps[..] {
            return format!("\"{}\"", rate_text(rate));
        }
        let step = |(start, rate): &(f64, f64)| {
            format!("(\"{}\", \"{}\")", SimDuration::from_secs_f64(*start), rate_text(*rate))
        };
        format!("Steps([{}])", self.steps.iter().map(step).collect::<Vec<_>>().join(", "))
    }
}

pub(crate) fn rate_text(per_second: f64) -> String {
    Rate::per_second(significant(per_second, 3)).to_string()
}

fn join(steps: &mut Vec<Step>, at: usize) {
    steps[at] = steps[at].joined(&steps[at + 1]);
    steps.remove(at + 1);
}

fn merged(mut steps: Vec<Step>, steps_max: usize) -> Vec<Step> {
    // Merge the first and last steps into their neighbours, because the recording may cover them only partly.
    if let last @ 2.. = steps.len().saturating_sub(2) {
        join(&mut steps, last);
        join(&mut steps, 0);
    }

    // Merging takes quadratic time, so the many bins of a long load test are first merged in chunks.
    let chunks = steps.chunks(INITIAL_STEPS as usize);
    let steps = chunks.flat_map(|chunk| merge_similar(chunk.to_vec(), steps_max)).collect();
    merge_similar(steps, steps_max)
}

fn merge_similar(mut steps: Vec<Step>, steps_max: usize) -> Vec<Step> {
    loop {
        let distances = steps.windows(2).map(|pair| pair[0].distance(&pair[1])).enumerate();
        match distances.min_by(|a, b| a.1.total_cmp(&b.1)) {
            Some((at, least)) if least <= SIGNIFICANT || steps.len() > steps_max => join(&mut steps, at),
            _ => return steps,
        }
    }
}

fn dispersion(bins: &[Step], steps: &[Step]) -> Option<f64> {
    let inner = bins.get(1..bins.len() - 1).filter(|inner| inner.len() >= DISPERSION_BINS_MIN)?;
    let mut squares = 0.0;
    let mut total = 0.0;
    for bin in inner {
        let expected = steps[..steps.partition_point(|step| step.start <= bin.start)].last()?.rate() * bin.length;
        squares += (bin.count - expected) * (bin.count - expected);
        total += expected;
    }
    (total > 0.0).then(|| squares / total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_sample_is_not_a_minute_without_requests() {
        let minutes = [0.0, 60.0, 180.0, 240.0].map(|start| Interval { start, length: 60.0, count: 6_000.0 });
        assert_eq!(LoadProfile::fit(&minutes, &(0.0..300.0), &[]).unwrap().steps, [(0.0, 100.0)]);
    }

    fn fit(length: f64, counts: impl Iterator<Item = f64>) -> LoadProfile {
        let interval = |(index, count)| Interval { start: 5_000.0 + index as f64 * length, length, count };
        let arrivals: Vec<Interval> = counts.enumerate().map(interval).collect();
        LoadProfile::fit(&arrivals, &(5_000.0..5_000.0 + arrivals.len() as f64 * length), &[]).expect("a period")
    }

    #[test]
    fn fitted_load_profile_has_a_separate_step_for_a_surge() {
        let rate = |second: i32| if (200..260).contains(&second) { 300 } else { 100 } + second * 8 % 21 - 10;
        let profile = fit(1.0, (0..600).map(|second| f64::from(rate(second))));
        assert_eq!(profile.text(), r#"Steps([("0s", "100/s"), ("3min20s", "300/s"), ("4min20s", "100/s")])"#);
    }

    #[test]
    fn load_profile_of_a_daily_cycle_is_capped_at_the_maximum_step_count() {
        let count =
            |minute: i32| 60.0 * (100.0 + 80.0 * libm::sin(f64::from(minute) / 1_440.0 * std::f64::consts::TAU));
        assert_eq!(fit(60.0, (0..1_440).map(count)).steps.len(), STEPS_MAX);
    }

    #[test]
    fn evenly_spaced_arrivals_have_no_dispersion() {
        let profile = fit(1.0, [10.0; 60].into_iter());
        assert_eq!((profile.text().as_str(), profile.dispersion), ("\"10/s\"", Some(0.0)));
    }
}
