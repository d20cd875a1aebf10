//! Builds a forest plot of the paired differences between points, with their confidence intervals and results.

use plotters::style::RGBColor;
use sim_core::study::{Comparison, Verdict};

use super::{Chooser, TICKS, blank, setting};
use crate::plot::axis::Axis;
use crate::plot::chart::{Chart, Dot, DotChart, DotGroup};
use crate::plot::style::{AXIS, BLUE, GREEN, VERMILION};
use crate::study;
use crate::words;

/// The maximum number of rows in a chart.
const ROWS_MAX: usize = 40;
/// The smallest plotted ratio to the baseline. Intervals that extend below it are clipped.
const LEAST: f64 = 0.05;
/// The axis is logarithmic if the ratios span more than this factor.
const WIDE: f64 = 4.0;

impl Chooser<'_> {
    /// A forest plot of all comparisons of one metric.
    pub(super) fn differences(&self, metric: usize) -> Option<Chart> {
        let results = self.results;
        let of = &results.metrics[metric];
        let mut all: Vec<&Comparison> = results.comparisons.iter().filter(|one| one.metric == metric).collect();
        if all.is_empty() {
            all = results
                .winners
                .iter()
                .flat_map(|winner| &winner.comparisons)
                .filter(|one| one.metric == metric)
                .collect();
        }
        all.retain(|one| one.difference.is_finite());
        let rows = all.len();
        all.truncate(ROWS_MAX);
        if all.is_empty() || all.iter().all(|one| one.difference == 0.0) {
            return None;
        }
        let mut measured = all.clone();
        measured.retain(|one| study::placeholder_text(results, one).is_none());
        // Use percentages if every comparison has one and no value drops to nearly zero; otherwise the metric's unit.
        let relative = measured.iter().all(|one| one.relative.is_some_and(|(share, ..)| share > LEAST - 1.0));
        let unit = if of.unit == "%" { "pp" } else { &of.unit };
        let scale = match (measured.is_empty(), relative) {
            (true, _) => Scale { axis: blank(), label: String::new(), reference: f64::NAN, relative: false },
            (false, true) => Scale::of_shares(&measured),
            (false, false) => Scale::of_differences(&measured, unit),
        };
        let mut groups: Vec<DotGroup> = Vec::new();
        for one in &all {
            let name = self.heading(one);
            let label = self.own(one.other, one.baseline);
            let dot = match study::placeholder_text(results, one) {
                Some(text) => Dot::missing(label, format!("{text} · {}", one.verdict.words())),
                None => scale.dot(one, label, unit),
            };
            match groups.last_mut().filter(|group| group.name == name) {
                Some(group) => group.rows.push(dot),
                None => groups.push(DotGroup { name, rows: vec![dot] }),
            }
        }
        let cut = if rows > ROWS_MAX { format!("first {ROWS_MAX} of {rows} comparisons") } else { String::new() };
        let notes = ["paired runs, 95% confidence intervals, Holm-corrected significance", &cut];
        let key = format!("{}: what differs, and how sure that is", of.label());
        let title = format!("Differences in {}", words::spoken(&of.label()));
        Some(
            Chart::Dots(DotChart {
                caption: self.caption(&format!("differences-{}", of.label()), title, &notes),
                axis: scale.axis,
                label: scale.label,
                reference: scale.reference,
                groups,
            })
            .keyed(key),
        )
    }

    /// The parameter values that both points share, and the baseline: "rate=100/s, compared with balancer=Random".
    fn heading(&self, one: &Comparison) -> String {
        let (base, other) = (&self.results.points[one.baseline], &self.results.points[one.other]);
        let factors = self.results.factors.iter().zip(base.levels.iter().zip(&other.levels));
        let same = factors.filter(|(_, (level, theirs))| level == theirs);
        let same = same.map(|(factor, (level, _))| setting(factor, *level));
        let against = format!("compared with {}", self.own(one.baseline, one.other));
        same.chain([against]).collect::<Vec<_>>().join(", ")
    }

    /// The parameter values in which `point` differs from `other`.
    fn own(&self, point: usize, other: usize) -> String {
        let (point, other) = (&self.results.points[point], &self.results.points[other]);
        let factors = self.results.factors.iter().zip(point.levels.iter().zip(&other.levels));
        let own = factors.filter(|(_, (level, theirs))| level != theirs);
        let own: Vec<String> = own.map(|(factor, (level, _))| setting(factor, *level)).collect();
        if own.is_empty() { point.label.clone() } else { own.join(" ") }
    }
}

/// The horizontal axis of the plot, for relative or absolute differences.
struct Scale {
    axis: Axis,
    label: String,
    reference: f64,
    relative: bool,
}

impl Scale {
    /// An axis of ratios to the baseline, labelled as percentage changes.
    fn of_shares(all: &[&Comparison]) -> Scale {
        let ends = all.iter().filter_map(|one| one.relative).flat_map(|(value, low, high)| [value, low, high]);
        let ratios = ends.map(|share| (1.0 + share).max(LEAST));
        let (min, max) = ratios.fold((1.0_f64, 1.0_f64), |(a, b), ratio| (a.min(ratio), b.max(ratio)));
        let label = "change (%)".to_owned();
        if max > WIDE * min {
            let axis = Axis::logarithmic(min, max, TICKS, |ratio| signed(100.0 * (ratio - 1.0)));
            return Scale { axis, label: format!("{label}, log scale"), reference: 1.0, relative: true };
        }
        let mut axis = Axis::around(100.0 * (min - 1.0), 100.0 * (max - 1.0), TICKS);
        for tick in &mut axis.ticks {
            if tick.at > 0.0 {
                tick.label.insert(0, '+');
            }
            tick.at = 1.0 + tick.at / 100.0;
        }
        let axis = Axis { from: 1.0 + axis.from / 100.0, to: 1.0 + axis.to / 100.0, ..axis };
        Scale { axis, label, reference: 1.0, relative: true }
    }

    fn of_differences(all: &[&Comparison], unit: &str) -> Scale {
        let ends = all.iter().flat_map(|one| {
            let (low, high) = one.interval.unwrap_or((one.difference, one.difference));
            [low, high]
        });
        let (min, max) = ends.fold((0.0_f64, 0.0_f64), |(a, b), end| (a.min(end), b.max(end)));
        let label = if unit.is_empty() { "difference".to_owned() } else { format!("difference ({unit})") };
        Scale { axis: Axis::around(min, max, TICKS), label, reference: 0.0, relative: false }
    }

    fn dot(&self, one: &Comparison, label: String, unit: &str) -> Dot {
        let (value, interval, shown) = match one.relative.filter(|_| self.relative) {
            Some((share, low, high)) => (1.0 + share, Some((1.0 + low, 1.0 + high)), study::percent(share)),
            None => (one.difference, one.interval, words::quantity(one.difference, unit)),
        };
        let interval = interval.map(|(low, high)| (low.max(self.axis.from), high.min(self.axis.to)));
        Dot { label, value, interval, color: color(one.verdict), note: format!("{shown} · {}", one.verdict.words()) }
    }
}

/// Formats a value with its sign: "+20", "0", "−50".
fn signed(value: f64) -> String {
    format!("{}{}", if value > 0.0 { "+" } else { "" }, words::plain(value.round()))
}

fn color(verdict: Verdict) -> RGBColor {
    match verdict {
        Verdict::Better => GREEN,
        Verdict::Worse => VERMILION,
        Verdict::Different => BLUE,
        Verdict::NoDifference | Verdict::Inconclusive => AXIS,
    }
}
