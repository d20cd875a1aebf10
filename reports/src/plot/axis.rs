//! Axis scales and tick selection.
//!
//! Ticks fall on round values: 1, 2 or 5 times a power of ten; whole seconds, minutes or hours on a time axis; and 90%,
//! 99%, 99.9% and so on for percentiles. [`Axis`] implements plotters' [`Ranged`] trait, which maps values to pixels.

use std::ops::Range;

use plotters::coord::ranged1d::{DefaultFormatting, KeyPointHint, Ranged};

use crate::format;

/// A labelled position on an axis.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tick {
    pub(crate) at: f64,
    pub(crate) label: String,
}

/// A linear or logarithmic axis from `from` to `to`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Axis {
    pub(crate) from: f64,
    pub(crate) to: f64,
    pub(crate) logarithmic: bool,
    pub(crate) ticks: Vec<Tick>,
}

/// [`Axis::fitting`] uses a logarithmic scale if the maximum exceeds the minimum by more than this factor.
const WIDE_SPAN: f64 = 40.0;

impl Axis {
    /// A linear axis from zero to a round number at or above `max`, with about `count` ticks.
    pub(crate) fn linear(max: f64, count: usize) -> Axis {
        Axis::around(0.0, if max > 0.0 && max.is_finite() { max } else { 1.0 }, count)
    }

    /// A linear axis from a round number at or below `min` to one at or above `max`, with about `count` ticks. Both
    /// bounds may be negative.
    pub(crate) fn around(min: f64, max: f64, count: usize) -> Axis {
        let (min, max) = (min.min(max), if max > min { max } else { min + 1.0 });
        let step = round_step((max - min) / count as f64);
        let first = (min / step + 1e-9).floor() as i64;
        let last = (max / step - 1e-9).ceil() as i64;
        let decimals = (0..9).find(|decimals| is_whole(step * power_of_ten(*decimals))).unwrap_or(9);
        let tick = |at: i64| Tick { at: at as f64 * step, label: format::grouped(at as f64 * step, decimals as usize) };
        let ticks = (first..=last).map(tick).collect();
        Axis { from: first as f64 * step, to: last as f64 * step, logarithmic: false, ticks }
    }

    /// A categorical axis with `names` at 0, 1, 2 and so on, and half a step of padding at both ends.
    pub(crate) fn named(names: &[String]) -> Axis {
        let tick = |(at, name): (usize, &String)| Tick { at: at as f64, label: name.clone() };
        let ticks = names.iter().enumerate().map(tick).collect();
        Axis { from: -0.5, to: names.len() as f64 - 0.5, logarithmic: false, ticks }
    }

    /// A logarithmic axis from a round number at or below `min` to one at or above `max`. Ticks are at 1, 2 and 5 times
    /// each power of ten, or only at powers of ten if that would give more than about twice `count`.
    ///
    /// # Panics
    ///
    /// If `min` is not above zero.
    pub(crate) fn logarithmic(min: f64, max: f64, count: usize, label: fn(f64) -> String) -> Axis {
        assert!(min > 0.0, "a logarithmic axis has no zero");
        // Each decade has three ticks (1, 2 and 5). Beyond this many decades, that would give more than twice `count`
        // ticks.
        let decades_max = 0.66 * count as f64;
        let parts: &[f64] = if libm::log10(max / min) > decades_max { &[1.0] } else { &[1.0, 2.0, 5.0] };
        let first = libm::log10(min).floor() as i32 - 1;
        let last = libm::log10(max).ceil() as i32 + 1;
        let round = (first..=last).flat_map(|power| parts.iter().map(move |part| part * power_of_ten(power)));
        let round: Vec<f64> = round.collect();
        let from = round.iter().rev().copied().find(|at| *at <= min * (1.0 + 1e-9)).unwrap_or(min);
        let to = round.iter().copied().find(|at| *at >= max * (1.0 - 1e-9) && *at > from).unwrap_or(max);
        let shown = round.into_iter().filter(|at| *at >= from && *at <= to);
        Axis { from, to, logarithmic: true, ticks: shown.map(|at| Tick { at, label: label(at) }).collect() }
    }

    /// A linear axis, or a logarithmic one if the positive `values` span more than [`WIDE_SPAN`].
    pub(crate) fn fitting(values: impl Iterator<Item = f64>, count: usize, label: fn(f64) -> String) -> Axis {
        let mut min = f64::INFINITY;
        let mut max = 0.0_f64;
        for value in values.filter(|value| value.is_finite() && *value > 0.0) {
            (min, max) = (min.min(value), max.max(value));
        }
        if max > min * WIDE_SPAN { Axis::logarithmic(min, max, count, label) } else { Axis::linear(max, count) }
    }

    /// Creates an axis of elapsed time between `from` and `to` seconds, with at most `count` ticks.
    pub(crate) fn time(from: f64, to: f64, count: usize) -> Axis {
        let to = if to > from { to } else { from + 1.0 };
        let step = clock_step((to - from) / count as f64);
        let first = (from / step - 1e-9).ceil() as u64;
        let last = (to / step + 1e-9).floor() as u64;
        let tick = |at: u64| Tick { at: at as f64 * step, label: clock_label(at as f64 * step, step) };
        Axis { from, to, logarithmic: false, ticks: (first..=last).map(tick).collect() }
    }

    /// A logarithmic axis of percentiles. It ends at the highest percentile that `n` observations can resolve, and at
    /// most at 99.9999%. A percentile p is placed at 1 / (1 − p), so 99% is at 100.
    pub(crate) fn percentiles(n: u64) -> Axis {
        const NAMED: [&str; 7] = ["0%", "90%", "99%", "99.9%", "99.99%", "99.999%", "99.9999%"];
        let to = (n.max(20) as f64).min(1e6);
        let tick = |(power, label): (usize, &str)| Tick { at: power_of_ten(power as i32), label: label.to_owned() };
        let mut ticks: Vec<Tick> = NAMED.into_iter().enumerate().map(tick).collect();
        ticks.insert(1, Tick { at: 2.0, label: "50%".to_owned() });
        ticks.retain(|tick| tick.at <= to);
        Axis { from: 1.0, to, logarithmic: true, ticks }
    }

    /// Returns the position of `value` as a fraction of the axis length, clamped to the range 0 to 1.
    pub(crate) fn place(&self, value: f64) -> f64 {
        let share = if !self.logarithmic {
            (value - self.from) / (self.to - self.from)
        } else if value <= self.from {
            0.0
        } else {
            libm::log10(value / self.from) / libm::log10(self.to / self.from)
        };
        share.clamp(0.0, 1.0)
    }
}

impl Ranged for Axis {
    type FormatOption = DefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, limit: (i32, i32)) -> i32 {
        limit.0 + (self.place(*value) * f64::from(limit.1 - limit.0)).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, _hint: Hint) -> Vec<f64> {
        self.ticks.iter().map(|tick| tick.at).collect()
    }

    fn range(&self) -> Range<f64> {
        self.from..self.to
    }
}

/// The smallest of 1, 2 or 5 times a power of ten that is at least `least`.
fn round_step(least: f64) -> f64 {
    let power = libm::log10(least).floor() as i32;
    let steps = [1.0, 2.0, 5.0, 10.0].map(|part| part * power_of_ten(power));
    steps.into_iter().find(|step| *step >= least * (1.0 - 1e-9)).unwrap_or(steps[3])
}

/// Returns the smallest round tick interval for a time axis that is at least `least` seconds.
fn clock_step(least: f64) -> f64 {
    const DAY: f64 = 86_400.0;
    // The candidate intervals in seconds, from five seconds to seven days.
    const ROUND: [f64; 18] = [
        5.0, 10.0, 15.0, 30.0, 60.0, 120.0, 300.0, 600.0, 900.0, 1_800.0, 3_600.0, 7_200.0, 10_800.0, 21_600.0,
        43_200.0, 86_400.0, 172_800.0, 604_800.0,
    ];
    if least <= 2.0 {
        return round_step(least);
    }
    let fits = ROUND.into_iter().find(|step| *step >= least * (1.0 - 1e-9));
    fits.unwrap_or_else(|| DAY * round_step(least / DAY))
}

/// Formats a tick label on a time axis. Depending on the tick interval `step`, it shows seconds, `h:mm:ss`, `h:mm` or
/// elapsed days.
fn clock_label(at: f64, step: f64) -> String {
    let total = at.round() as u64;
    if step < 1.0 {
        return format!("{} s", format::trimmed(at, 9));
    }
    if step >= 86_400.0 {
        return format!("{} d", total / 86_400);
    }
    let hours = total / 3_600;
    let minutes = total / 60 % 60;
    let seconds = total % 60;
    match step < 60.0 {
        true if hours > 0 => format!("{hours}:{minutes:02}:{seconds:02}"),
        true => format!("0:{minutes:02}:{seconds:02}"),
        false => format!("{hours}:{minutes:02}"),
    }
}

/// The title of a time axis, which gives the format of its tick labels.
pub(crate) fn clock_unit(axis: &Axis) -> &'static str {
    match axis.ticks.last().map(|tick| tick.label.as_str()) {
        Some(label) if label.ends_with('s') => "elapsed time",
        Some(label) if label.ends_with('d') => "elapsed time (days)",
        Some(label) if label.matches(':').count() == 2 => "elapsed time (h:mm:ss)",
        _ => "elapsed time (h:mm)",
    }
}

fn is_whole(value: f64) -> bool {
    (value - value.round()).abs() < 1e-6
}

/// Returns 10 to the given power. The result is exact for the powers that charts need.
fn power_of_ten(power: i32) -> f64 {
    libm::exp10(f64::from(power))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn labels(axis: &Axis) -> String {
        axis.ticks.iter().map(|tick| tick.label.as_str()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn axis_ticks_fall_on_round_values() {
        insta::assert_snapshot!(labels(&Axis::linear(14_000.0, 5)), @"0 5,000 10,000 15,000");
        insta::assert_snapshot!(labels(&Axis::linear(0.37, 5)), @"0.0 0.1 0.2 0.3 0.4");
        insta::assert_snapshot!(labels(&Axis::logarithmic(0.8, 900.0, 5, format::plain)), @"0.5 1 2 5 10 20 50 100 200 500 1,000");
        insta::assert_snapshot!(labels(&Axis::logarithmic(0.8, 9e6, 5, format::plain)), @"0.1 1 10 100 1,000 10,000 100,000 1,000,000 10,000,000");
        insta::assert_snapshot!(labels(&Axis::time(0.0, 6.0 * 3600.0, 10)), @"0:00 1:00 2:00 3:00 4:00 5:00 6:00");
        insta::assert_snapshot!(labels(&Axis::time(0.0, 1800.0, 10)), @"0:00 0:05 0:10 0:15 0:20 0:25 0:30");
        insta::assert_snapshot!(labels(&Axis::time(0.0, 90.0, 8)), @"0:00:00 0:00:15 0:00:30 0:00:45 0:01:00 0:01:15 0:01:30");
        insta::assert_snapshot!(labels(&Axis::time(0.0, 2.0, 5)), @"0 s 0.5 s 1 s 1.5 s 2 s");
        insta::assert_snapshot!(labels(&Axis::percentiles(20_000)), @"0% 50% 90% 99% 99.9% 99.99%");
    }

    proptest! {
        #[test]
        fn every_axis_covers_its_values_with_few_ticks(min in 1e-6..1e6_f64, factor in 1.0..1e6_f64, count in 2_usize..12) {
            let max = min * factor;
            for axis in [Axis::linear(max, count), Axis::logarithmic(min, max, count, format::plain), Axis::time(0.0, max, count)] {
                prop_assert!(axis.to >= max * (1.0 - 1e-6), "{axis:?}");
                prop_assert!((1..=28).contains(&axis.ticks.len()), "{axis:?}");
                prop_assert!(axis.ticks.windows(2).all(|pair| pair[0].at < pair[1].at && pair[0].label != pair[1].label), "{axis:?}");
                prop_assert_eq!(axis.place(axis.from), 0.0);
                prop_assert_eq!(axis.place(axis.to), 1.0);
            }
        }
    }
}
