//! Builds a forest plot of the paired differences between configurations, with their confidence intervals and verdicts.

use plotters::style::RGBColor;
use sim_core::study::{Comparison, Verdict};

use super::{Chooser, TICKS, blank, setting};
use crate::plot::axis::Axis;
use crate::plot::chart::{Chart, Dot, DotChart, DotGroup};
use crate::plot::style::{AXIS, BLUE, GREEN, VERMILION};
use crate::{format, study_text};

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
        let definition = &results.metrics[metric];
        let mut all: Vec<&Comparison> =
            results.comparisons.iter().filter(|comparison| comparison.metric == metric).collect();
        if all.is_empty() {
            all = results
                .winners
                .iter()
                .flat_map(|winner| &winner.comparisons)
                .filter(|comparison| comparison.metric == metric)
                .collect();
        }
        all.retain(|comparison| comparison.difference.is_finite());
        let rows = all.len();
        all.truncate(ROWS_MAX);
        if all.is_empty() || all.iter().all(|comparison| comparison.difference == 0.0) {
            return None;
        }
        let mut measured = all.clone();
        measured.retain(|comparison| study_text::placeholder_text(results, comparison).is_none());
        // Plot relative differences if every comparison has one and no metric falls to nearly zero, relative to its
        // baseline. Otherwise, plot absolute differences in the metric's unit.
        let relative =
            measured.iter().all(|comparison| comparison.relative.is_some_and(|(share, ..)| share > LEAST - 1.0));
        let unit = if definition.unit == "%" { "pp" } else { &definition.unit };
        let scale = match (measured.is_empty(), relative) {
            (true, _) => Scale { axis: blank(), label: String::new(), reference: f64::NAN, relative: false },
            (false, true) => Scale::for_ratios(&measured),
            (false, false) => Scale::for_differences(&measured, unit),
        };
        let mut groups: Vec<DotGroup> = Vec::new();
        for comparison in &all {
            let name = self.heading(comparison);
            let label = self.own(comparison.other, comparison.baseline);
            let dot = match study_text::placeholder_text(results, comparison) {
                Some(text) => Dot::missing(label, format!("{text} · {}", comparison.verdict.as_str())),
                None => scale.dot(comparison, label, unit),
            };
            match groups.last_mut().filter(|group| group.name == name) {
                Some(group) => group.rows.push(dot),
                None => groups.push(DotGroup { name, rows: vec![dot] }),
            }
        }
        let cut = if rows > ROWS_MAX { format!("first {ROWS_MAX} of {rows} comparisons") } else { String::new() };
        let notes = ["paired runs, 95% confidence intervals, Holm-corrected significance", &cut];
        let key = format!("{}: what differs, and how sure that is", definition.label());
        let title = format!("Differences in {}", format::prose_name(&definition.label()));
        Some(
            Chart::Dots(DotChart {
                caption: self.caption(&format!("differences-{}", definition.label()), title, &notes),
                axis: scale.axis,
                label: scale.label,
                reference: scale.reference,
                groups,
            })
            .keyed(key),
        )
    }

    /// Returns a comparison's heading, which names the parameter values that both sides share and the baseline:
    /// "rate=100/s, compared with balancer=Random".
    fn heading(&self, comparison: &Comparison) -> String {
        let base = &self.results.points[comparison.baseline];
        let other = &self.results.points[comparison.other];
        let factors = self.results.factors.iter().zip(base.levels.iter().zip(&other.levels));
        let same = factors.filter(|(_, (level, theirs))| level == theirs);
        let same = same.map(|(factor, (level, _))| setting(factor, *level));
        let against = format!("compared with {}", self.own(comparison.baseline, comparison.other));
        same.chain([against]).collect::<Vec<_>>().join(", ")
    }

    /// The parameter values in which `point` differs from `other`.
    fn own(&self, point: usize, other: usize) -> String {
        let point = &self.results.points[point];
        let other = &self.results.points[other];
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
    fn for_ratios(all: &[&Comparison]) -> Scale {
        let ends =
            all.iter().filter_map(|comparison| comparison.relative).flat_map(|(value, low, high)| [value, low, high]);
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

    fn for_differences(all: &[&Comparison], unit: &str) -> Scale {
        let ends = all.iter().flat_map(|comparison| {
            let (low, high) = comparison.interval.unwrap_or((comparison.difference, comparison.difference));
            [low, high]
        });
        let (min, max) = ends.fold((0.0_f64, 0.0_f64), |(a, b), end| (a.min(end), b.max(end)));
        let label = if unit.is_empty() { "difference".to_owned() } else { format!("difference ({unit})") };
        Scale { axis: Axis::around(min, max, TICKS), label, reference: 0.0, relative: false }
    }

    fn dot(&self, comparison: &Comparison, label: String, unit: &str) -> Dot {
        let (value, interval, shown) = match comparison.relative.filter(|_| self.relative) {
            Some((share, low, high)) => (1.0 + share, Some((1.0 + low, 1.0 + high)), study_text::percent(share)),
            None => (comparison.difference, comparison.interval, format::quantity(comparison.difference, unit)),
        };
        let interval = interval.map(|(low, high)| (low.max(self.axis.from), high.min(self.axis.to)));
        Dot {
            label,
            value,
            interval,
            color: color(comparison.verdict),
            note: format!("{shown} · {}", comparison.verdict.as_str()),
        }
    }
}

/// Formats a value with its sign: "+20", "0", "−50".
fn signed(value: f64) -> String {
    format!("{}{}", if value > 0.0 { "+" } else { "" }, format::plain(value.round()))
}

fn color(verdict: Verdict) -> RGBColor {
    match verdict {
        Verdict::Better => GREEN,
        Verdict::Worse => VERMILION,
        Verdict::Different => BLUE,
        Verdict::NoDifference | Verdict::Inconclusive => AXIS,
    }
}
