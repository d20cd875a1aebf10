//! Builds main effects charts: the mean of a metric at each value of each parameter, averaged over the other
//! parameters.
//!
//! The further apart a parameter's dots are, the larger its effect. If the study varies one parameter at a time, each
//! dot is a single configuration. If its configurations are scattered instead of forming a grid, parameter values
//! rarely repeat. Every configuration is then plotted against each numeric parameter.

use sim_core::order::Order;
use sim_core::results::possible;

use super::{Chooser, TICKS, blank, fitting, is_numeric, parameter_axis, setting, titled, with_unit};
use crate::plot::chart::{Chart, Dot, DotChart, DotGroup, Mark, Measure, ScatterChart};
use crate::plot::style::{AXIS, BLUE};
use crate::{format, study_text};

/// The maximum number of rows in a main effects chart, which has one row per value of each parameter.
const ROWS_MAX: usize = 40;
/// The maximum number of swept parameters that get a scatter plot.
const FACTORS_MAX: usize = 6;

impl Chooser<'_> {
    /// Builds a chart of each swept parameter's main effect on a metric.
    pub(super) fn effects(&self, metric: usize) -> Option<Chart> {
        let results = self.results;
        let definition = &self.results.metrics[metric];
        let varied = results.factors.iter().filter(|factor| factor.levels.len() > 1);
        let settings: usize = varied.clone().map(|factor| factor.levels.len()).sum();
        // Skip this chart if only one numeric parameter varies, because a line chart already shows its effect.
        let known = varied.clone().count() == 1 && varied.clone().all(is_numeric);
        if settings == 0 || settings > ROWS_MAX || known || !(self.is_grid() || self.is_one_at_a_time()) {
            return None;
        }
        let mut groups = Vec::new();
        for (number, factor) in results.factors.iter().enumerate().filter(|(_, factor)| factor.levels.len() > 1) {
            let dot = |level: usize| {
                let label = setting(factor, level);
                let points = self.points_of(number, level);
                if let Some(text) = self.placeholder(metric, &points) {
                    return Some(Dot::missing(label, text.to_owned()));
                }
                let (mean, half) = study_text::mean_over(results, metric, &points)?;
                let interval = half.map(|half| possible(&definition.unit, mean, half));
                let note = format::with_margin(mean, interval, &definition.unit);
                Some(Dot { label, value: mean, interval, color: BLUE, note })
            };
            let rows: Vec<Dot> = (0..factor.levels.len()).filter_map(dot).collect();
            let spread = rows.iter().map(|dot| dot.value);
            let (min, max) = spread.fold((f64::INFINITY, f64::NEG_INFINITY), |(a, b), v| (a.min(v), b.max(v)));
            // If the metric is "n/a" for only some values of a parameter, that parameter decides whether requests fail.
            // Treat its effect as infinite, so that it is listed first.
            let is_mixed = min.is_finite() && rows.iter().any(|dot| dot.value.is_nan());
            groups
                .push((if is_mixed { f64::INFINITY } else { max - min }, DotGroup { name: factor.name.clone(), rows }));
        }
        groups.retain(|(_, group)| !group.rows.is_empty());
        groups.order_by(|a, b| b.0.total_cmp(&a.0));
        let groups: Vec<DotGroup> = groups.into_iter().map(|(_, group)| group).collect();
        let all: Vec<usize> = (0..results.points.len()).collect();
        let (mean, _) = study_text::mean_over(results, metric, &all)?;
        let reference = if self.placeholder(metric, &all).is_some() { f64::NAN } else { mean };
        let dots = groups.iter().flat_map(|group| &group.rows);
        let ends = dots.flat_map(|dot| dot.interval.map_or([dot.value; 2], |(low, high)| [low, high]));
        let axis = fitting(ends.chain([reference]), TICKS).unwrap_or_else(blank);
        let averaged = results.factors.len() > 1 && !self.is_one_at_a_time();
        let what = if averaged { "averaged over the other parameters" } else { "one parameter varied at a time" };
        let what = if results.factors.len() == 1 { "" } else { what };
        let (key, title) = match &results.factors[..] {
            [only] => {
                (format!("{} by {}", definition.label(), only.name), format!("{} by {}", titled(definition), only.name))
            }
            _ => (
                format!("What each factor does to {}, the strongest first", definition.label()),
                format!("Effect of each parameter on {}, largest first", format::prose_name(&definition.label())),
            ),
        };
        let line = if reference.is_nan() { "" } else { "vertical line: overall mean" };
        let notes = [what, "error bars: 95% confidence interval", line];
        Some(
            Chart::Dots(DotChart {
                caption: self.caption(&format!("effects-{}", definition.label()), title, &notes),
                label: with_unit(definition),
                axis,
                reference,
                groups,
            })
            .keyed(key),
        )
    }

    /// Returns the configurations to average for one value (`level`) of a parameter (`factor`).
    fn points_of(&self, factor: usize, level: usize) -> Vec<usize> {
        let mut points = self.points_at(&[(factor, level)]);
        if !self.is_grid() {
            let base = &self.results.points[0].levels;
            let alone = |levels: &[usize]| levels.iter().enumerate().all(|(at, own)| at == factor || *own == base[at]);
            points.retain(|point| alone(&self.results.points[*point].levels));
        }
        points
    }

    /// Builds one scatter plot per numeric parameter, for studies that neither form a grid nor vary one parameter at a
    /// time.
    pub(super) fn by_factor(&self, metric: usize) -> Vec<Chart> {
        if self.is_grid() || self.is_one_at_a_time() {
            return Vec::new();
        }
        let numeric = |at: &usize| {
            let factor = &self.results.factors[*at];
            is_numeric(factor) && factor.levels.len() > 2
        };
        (0..self.results.factors.len())
            .filter(numeric)
            .take(FACTORS_MAX)
            .filter_map(|at| self.scattered(metric, at))
            .collect()
    }

    fn scattered(&self, metric: usize, factor: usize) -> Option<Chart> {
        let results = self.results;
        let definition = &self.results.metrics[metric];
        let by = &self.results.factors[factor];
        let best = results.winners.first().map_or_else(Vec::new, |winner| study_text::leaders(results, winner));
        let mark = |(at, point): (usize, &sim_core::study::Point)| {
            let estimate = &point.estimates[metric];
            Mark {
                label: setting(by, point.levels[factor]),
                y_value: point.estimates[metric].mean,
                x: (by.levels[point.levels[factor]].magnitude.unwrap_or(f64::NAN), 0.0),
                y: (estimate.mean, estimate.half_width.unwrap_or(0.0)),
                is_highlighted: best.contains(&at),
                color: if best.contains(&at) { BLUE } else { AXIS },
            }
        };
        let points = results.points.iter().enumerate().filter(|(at, _)| self.placeholder(metric, &[*at]).is_none());
        let marks: Vec<Mark> = points.map(mark).filter(|mark| mark.y.0.is_finite()).collect();
        let y = fitting(marks.iter().map(|mark| mark.y.0), TICKS)?;
        let from = by.levels.first()?.magnitude?;
        let to = by.levels.last()?.magnitude?;
        let found = match best.len() {
            0 => "",
            1 => "blue: best configuration",
            _ => "blue: tied for best",
        };
        let key = format!("{} of every candidate, by {}", definition.label(), by.name);
        let title = format!("{} of each configuration by {}", titled(definition), by.name);
        Some(
            Chart::Scatter(ScatterChart {
                caption: self.caption(
                    &format!("{}-scatter-{}", definition.label(), by.name),
                    title,
                    &[found, &self.omitted(&[metric])],
                ),
                x: Measure { label: by.name.clone(), unit: String::new(), axis: parameter_axis(from, to) },
                y: Measure { label: with_unit(definition), unit: definition.unit.clone(), axis: y },
                marks,
                target: None,
                joined: false,
            })
            .keyed(key),
        )
    }
}
