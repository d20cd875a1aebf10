//! Selects the charts for a study and builds their data.
//!
//! The metric that ranks the configurations comes first: its response to each swept parameter, a heat map, the
//! differences between configurations, the Pareto frontier and the main effects. The other metrics follow. A chart is
//! omitted if its metric is constant or has no values.
//!
//! A value that includes the one-hour [placeholder] latency of failed requests is never plotted and never affects an
//! axis. It is shown as "n/a" or as a gap.

mod behaviour;
mod cost;
mod differences;
mod grid;
mod main_effects;
mod pareto_frontier;
#[cfg(test)]
mod tests;
mod verdicts;

use sim_core::metric_value::Metric;
use sim_core::order::Order;
use sim_core::results::Series;
use sim_core::study::{Factor, StudyResults, Winner};

use super::axis::Axis;
use super::chart::{Caption, Chart, LineChart, XAxis};
use super::chart_selection::run_overlay;
use crate::ranking::Ranking;
use crate::{failed_request_latency, format, study_text};

/// The maximum number of charts in a report, which limits its length and file size.
const CHARTS: usize = 20;
/// The maximum number of metrics that are charted.
const METRICS: usize = 4;
/// The approximate number of ticks on a vertical axis.
const TICKS: usize = 5;
/// An axis is logarithmic if its values span more than this factor.
const WIDE_SPAN: f64 = 8.0;
/// If the minimum exceeds this fraction of the maximum, the axis starts near the minimum instead of at zero.
const HIGH: f64 = 0.7;

/// The charts that open a study.
pub(crate) fn opening(ranking: &Ranking) -> Vec<Chart> {
    let chooser = Chooser { results: &ranking.results };

    let mut charts = chooser.behaviour(ranking);
    charts.extend(chooser.cost_and_reliability(ranking));
    charts.extend(chooser.verdict_grid(ranking));
    charts
}

/// The charts of `results`, the most important first.
pub(crate) fn charts(results: &StudyResults, variants: Option<&Series>) -> Vec<Chart> {
    let chooser = Chooser { results: &study_text::with_short_names(results) };
    let metrics = chooser.metrics();
    let overlay = variants.and_then(|series| chooser.overlay(series, results));
    let Some(&deciding) = metrics.first() else { return overlay.into_iter().collect() };
    let mut charts: Vec<Chart> = chooser.responses(deciding);
    charts.extend(chooser.heat(deciding));
    charts.extend(overlay);
    charts.extend(chooser.differences(deciding));
    charts.extend(chooser.frontiers());
    charts.extend(chooser.effects(deciding));
    charts.extend(chooser.by_factor(deciding));
    for &metric in &metrics[1..] {
        charts.extend(chooser.responses(metric).into_iter().take(1));
        charts.extend(chooser.differences(metric));
        charts.extend(chooser.effects(metric));
    }
    charts.truncate(CHARTS);
    charts
}

/// Whether the configuration with index `point` violates a constraint of the study.
pub(crate) fn misses_constraint(results: &StudyResults, point: usize) -> bool {
    let levels = &results.points[point].levels;
    let is_in_group = |winner: &&Winner| {
        winner.shared.iter().zip(levels).all(|(shared, level)| shared.is_none_or(|shared| shared == *level))
    };
    match results.winners.iter().find(is_in_group) {
        Some(winner) => winner.excluded.contains(&point),
        None if results.winners.is_empty() => !results.unmet.is_empty(),
        // This configuration's group has no winner, so each of its members either violates a constraint or has no value
        // for the ranking metric. If this one has a value, it must violate a constraint.
        None => results.points[point].estimates[results.winners[0].metric].mean.is_finite(),
    }
}

struct Chooser<'a> {
    results: &'a StudyResults,
}

impl Chooser<'_> {
    /// The metrics to chart, starting with the one that ranks the study. Constant metrics are left out.
    fn metrics(&self) -> Vec<usize> {
        let deciding = self.results.winners.first().map_or(0, |winner| winner.metric);
        let mut metrics: Vec<usize> = (0..self.results.metrics.len()).collect();
        metrics.order_by_key(|metric| *metric != deciding);
        metrics.retain(|metric| {
            let mut means = self.results.points.iter().map(|point| point.estimates[*metric].mean);
            let first = means.find(|mean| mean.is_finite());
            first.is_some_and(|first| means.any(|mean| mean.is_finite() && mean != first))
        });
        metrics.truncate(METRICS);
        metrics
    }

    /// Builds a chart of throughput, failures and latency over time, with one line per configuration. The `series`
    /// has the labels of the `original` results.
    fn overlay(&self, series: &Series, original: &StudyResults) -> Option<Chart> {
        let mut series = series.clone();
        for group in &mut series.groups {
            if let Some(point) = original.points.iter().position(|point| point.label == group.subject) {
                group.subject = study_text::point_label(self.results, point);
            }
        }
        let panels =
            Some(run_overlay::panels(&series, |group| group.subject.clone())).filter(|panels| !panels.is_empty())?;
        let to = series.groups.iter().filter_map(|group| group.t_s.last().copied()).reduce(f64::max)?;
        let shown = series.groups.len();
        let all = self.results.points.len();
        let scope =
            if shown < all { format!("{shown} of {all} configurations") } else { "each configuration".to_owned() };
        let note = format!("first replication of {scope}");
        let caption =
            self.caption("variants", "Throughput, failures and latency by configuration".to_owned(), &[&note]);
        let x_axis = XAxis::Time(0.0, to);
        let warm_up_s = self.results.warm_up_seconds;
        Some(Chart::Lines(LineChart { caption, x_axis, panels, windows: Vec::new(), warm_up_s }))
    }

    fn caption(&self, name: &str, title: String, notes: &[&str]) -> Caption {
        let results = self.results;
        let runs = format::plural(study_text::runs(results) as f64, "replication");
        let mut parts = vec![format!("n = {runs} of {}", format::plural(results.points.len() as f64, "configuration"))];
        parts.push(format!("seed {}", results.seed));
        parts.extend(notes.iter().filter(|note| !note.is_empty()).map(|note| (*note).to_owned()));
        Caption::new(format::slug(name), title, parts.join(" · "))
    }

    /// Returns the "n/a" text to show if a metric's mean over the configurations in `points` includes the one-hour
    /// [placeholder] latency of failed requests.
    fn placeholder(&self, metric: usize, points: &[usize]) -> Option<&'static str> {
        let is_included =
            || points.iter().any(|point| failed_request_latency::is_in_estimate(self.results, *point, metric));
        failed_request_latency::text(&self.results.metrics[metric].name).filter(|_| is_included())
    }

    /// Returns a metric's mean and margin over `points` from [`study_text::mean_over`], or `None` if the mean includes the
    /// one-hour placeholder latency of failed requests.
    fn measured(&self, metric: usize, points: &[usize]) -> Option<(f64, Option<f64>)> {
        study_text::mean_over(self.results, metric, points).filter(|_| self.placeholder(metric, points).is_none())
    }

    /// Returns a subtitle note that counts the configurations omitted because too many requests failed for a latency in
    /// `metrics` to be measured. Empty if there are none.
    fn omitted(&self, metrics: &[usize]) -> String {
        let text = |point: usize| metrics.iter().find_map(|metric| self.placeholder(*metric, &[point]));
        let texts: Vec<&str> = (0..self.results.points.len()).filter_map(text).collect();
        let count = format::plural(texts.len() as f64, "configuration");
        texts.first().map_or_else(String::new, |text| format!("{text} for {count}"))
    }

    /// Whether most combinations of parameter values were run. Otherwise, an average over a parameter would be biased.
    fn is_grid(&self) -> bool {
        let all: f64 = self.results.factors.iter().map(|factor| factor.levels.len() as f64).product();
        let few = |factor: &Factor| factor.levels.len() < self.results.points.len().max(3);
        let alone = self.results.factors.len() == 1;
        !self.results.factors.is_empty()
            && self.results.points.len() as f64 >= 0.6 * all
            && (alone || self.results.factors.iter().all(few))
    }

    /// Whether each configuration differs from the first in at most one parameter.
    fn is_one_at_a_time(&self) -> bool {
        let points = &self.results.points;
        let differ = |levels: &[usize]| points[0].levels.iter().zip(levels).filter(|(a, b)| a != b).count();
        self.results.factors.len() > 1 && points.len() > 2 && points.iter().all(|point| differ(&point.levels) <= 1)
    }

    /// Returns the indices of the configurations that match all `settings`, given as (parameter index, value index)
    /// pairs.
    fn points_at(&self, settings: &[(usize, usize)]) -> Vec<usize> {
        let has = |levels: &[usize]| settings.iter().all(|&(factor, level)| levels[factor] == level);
        let points = self.results.points.iter().enumerate();
        points.filter(|(_, point)| has(&point.levels)).map(|(at, _)| at).collect()
    }
}

/// Whether all values of a swept parameter are numeric.
fn is_numeric(factor: &Factor) -> bool {
    factor.levels.iter().all(|level| level.magnitude.is_some())
}

/// Chooses an axis for a dot or line chart. It is logarithmic if the values span a wide range, starts near the minimum
/// if they are close together, and otherwise starts at zero.
fn fitting(values: impl Iterator<Item = f64>, count: usize) -> Option<Axis> {
    let known = values.filter(|value| value.is_finite());
    let (min, max) = known.fold((f64::INFINITY, f64::NEG_INFINITY), |(a, b), value| (a.min(value), b.max(value)));
    if !min.is_finite() {
        return None;
    }
    Some(match min {
        min if min < 0.0 => Axis::around(min, max, count),
        min if min > 0.0 && max > min * WIDE_SPAN => Axis::logarithmic(min, max, count, format::plain),
        min if min > HIGH * max => Axis::around(min, max, count),
        _ => Axis::linear(max, count),
    })
}

/// The horizontal axis of a numeric parameter.
fn parameter_axis(from: f64, to: f64) -> Axis {
    match from > 0.0 && to > WIDE_SPAN * from {
        true => Axis::logarithmic(from, to, TICKS, format::plain),
        false => Axis::around(from, to, TICKS),
    }
}

/// Returns an axis without ticks, for a chart in which every value is "n/a".
fn blank() -> Axis {
    Axis { from: 0.0, to: 1.0, logarithmic: false, ticks: Vec::new() }
}

/// A value of a parameter with the parameter's name: "web.replicas=4".
fn setting(factor: &Factor, level: usize) -> String {
    format!("{}={}", factor.name, factor.levels[level].label)
}

/// Formats a metric's name for the start of a title. A raw metric identifier is not capitalised, so that it reads as
/// the user typed it.
fn titled(metric: &Metric) -> String {
    let name = format::prose_name(&metric.label());
    let is_percentile = name.strip_prefix('p').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    if is_percentile || name == metric.label() { name } else { format::capitalised(&name) }
}

/// A metric with its unit, for an axis title.
fn with_unit(metric: &Metric) -> String {
    if metric.unit.is_empty() { metric.label() } else { format!("{} ({})", metric.label(), metric.unit) }
}
