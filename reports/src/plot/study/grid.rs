//! Builds charts of a metric against one or two parameters: lines with confidence bands, and a heat map.
//!
//! Lines that are not parallel show an interaction: the effect of one parameter depends on the other. With more than
//! two parameters, each plotted value is the mean over the remaining ones.

use plotters::style::RGBColor;
use sim_core::metric_value::Better;
use sim_core::order::Order;
use sim_core::results::possible;
use sim_core::study::Factor;

use super::{Chooser, TICKS, fitting, is_numeric, misses_constraint, parameter_axis, setting, titled, with_unit};
use crate::plot::axis::{Axis, Tick};
use crate::plot::chart::{Band, Cell, Chart, HeatChart, HeatColumns, Line, LineChart, LineStyle, Panel, XAxis};
use crate::plot::style::LINES;
use crate::study_text;

/// The maximum number of parameter values that are labelled individually on an axis.
const SETTINGS_MAX: usize = 12;
/// The maximum number of rows in a heat map.
const ROWS_MAX: usize = 16;
/// The maximum number of pairs of swept parameters that are charted.
const PAIRS_MAX: usize = 3;
/// Values that differ by less than this fraction are tied.
const ROUNDING: f64 = 1e-9;
/// The subtitle note for a chart that shows fewer parameters than were varied.
const AVERAGED: &str = "averaged over the other parameters";

impl Chooser<'_> {
    /// Charts a metric against each numeric parameter, with one line per value of another parameter. Pairs of
    /// non-numeric parameters are charted too.
    pub(super) fn responses(&self, metric: usize) -> Vec<Chart> {
        if !self.is_grid() {
            return Vec::new();
        }
        let factors = &self.results.factors;
        let varied: Vec<usize> = (0..factors.len()).filter(|at| factors[*at].levels.len() > 1).collect();
        // Prefer one line per value of the parameter being compared, with a numeric parameter on the horizontal axis.
        let compared = self.compared();
        let mut pairs = Vec::new();
        for &x_factor in &varied {
            if varied.len() == 1 && is_numeric(&factors[x_factor]) {
                pairs.push((x_factor, None));
            }
            let others = varied.iter().filter(|other| **other != x_factor);
            pairs.extend(others.map(|other| (x_factor, Some(*other))));
        }
        pairs.retain(|(x_factor, lines)| {
            lines.is_none_or(|lines| {
                let natural = is_numeric(&factors[*x_factor]) && !is_numeric(&factors[lines]);
                let alike = is_numeric(&factors[*x_factor]) == is_numeric(&factors[lines]);
                natural || (alike && *x_factor < lines)
            })
        });
        let rank = |pair: &(usize, Option<usize>)| (pair.1 != compared, !is_numeric(&factors[pair.0]));
        pairs.order_by_key(rank);
        pairs
            .into_iter()
            .take(PAIRS_MAX)
            .filter_map(|(x_factor, lines)| self.response(metric, x_factor, lines))
            .collect()
    }

    /// Returns the index of the parameter whose values the study compares against each other, such as the balancer.
    fn compared(&self) -> Option<usize> {
        let of_winners = self.results.winners.first().and_then(|winner| winner.shared.iter().position(Option::is_none));
        of_winners.or_else(|| self.results.factors.iter().position(|factor| !is_numeric(factor)))
    }

    fn response(&self, metric: usize, x_factor: usize, lines: Option<usize>) -> Option<Chart> {
        let results = self.results;
        let factor = &results.factors[x_factor];
        let definition = &results.metrics[metric];
        let settings: Vec<Option<usize>> = match lines {
            Some(lines) => (0..results.factors[lines].levels.len()).map(Some).collect(),
            None => vec![None],
        };
        let shown = settings.iter().take(LINES.len()).zip(LINES);
        let drawn: Vec<Line> =
            shown.map(|(level, color)| self.line(metric, x_factor, lines.zip(*level), color)).collect();
        let ends = drawn.iter().flat_map(|line| &line.bands).flat_map(|band| &band.points);
        let ends = ends.flat_map(|point| [point.1, point.2]);
        let values = drawn.iter().flat_map(|line| &line.points).map(|point| point.1);
        // Ignore interval ends below zero, because the metric cannot be negative.
        let axis = fitting(values.chain(ends.filter(|end| *end > 0.0)), TICKS)?;
        let label = with_unit(definition);
        let label = if axis.logarithmic { format!("{label}, log scale") } else { label };
        let mut name = format!("{}-by-{}", definition.label(), factor.name);
        let mut key = format!("{} by {}", definition.label(), factor.name);
        let mut title = format!("{} by {}", titled(definition), factor.name);
        if let Some(lines) = lines {
            name.push_str(&format!("-and-{}", results.factors[lines].name));
            key.push_str(&format!(", a line a setting of {}", results.factors[lines].name));
            title.push_str(&format!(" for each value of {}", results.factors[lines].name));
        }
        let others = results.factors.len() > 1 + usize::from(lines.is_some());
        let cut = if settings.len() > LINES.len() {
            format!("first {} of {} values", LINES.len(), settings.len())
        } else {
            String::new()
        };
        let intervals =
            if is_numeric(factor) { "bands: 95% confidence interval" } else { "error bars: 95% confidence interval" };
        let notes = [intervals, if others { AVERAGED } else { "" }, &self.omitted(&[metric]), &cut];
        Some(
            Chart::Lines(LineChart {
                caption: self.caption(&name, title, &notes),
                x_axis: factor_axis(factor),
                panels: vec![Panel { label, unit: definition.unit.clone(), axis, lines: drawn }],
                windows: Vec::new(),
                warm_up_s: 0.0,
            })
            .keyed(key),
        )
    }

    /// Builds the line of a metric against the parameter `x_factor`. If given, `at` fixes another parameter at one
    /// value.
    fn line(&self, metric: usize, x_factor: usize, at: Option<(usize, usize)>, color: RGBColor) -> Line {
        let factor = &self.results.factors[x_factor];
        let mut points = Vec::new();
        let mut band = Vec::new();
        for (level, value) in factor.levels.iter().enumerate() {
            let x = if is_numeric(factor) { value.magnitude.unwrap_or(f64::NAN) } else { level as f64 };
            let settings: Vec<(usize, usize)> = at.into_iter().chain([(x_factor, level)]).collect();
            let (mean, half) = match self.measured(metric, &self.points_at(&settings)) {
                Some((mean, half)) => (mean, half.unwrap_or(f64::NAN)),
                None => (f64::NAN, f64::NAN),
            };
            points.push((x, mean));
            let (low, high) = possible(&self.results.metrics[metric].unit, mean, half);
            band.push((x, low, high));
        }
        let describe = |(factor, level): (usize, usize)| setting(&self.results.factors[factor], level);
        let label = at.map_or_else(|| "mean".to_owned(), describe);
        let style = if is_numeric(factor) { LineStyle::Dotted } else { LineStyle::Points };
        Line { subject: None, label, color, style, points, bands: vec![Band { points: band }] }
    }

    /// A heat map of a metric over two parameters, with the best feasible cells outlined.
    pub(super) fn heat(&self, metric: usize) -> Option<Chart> {
        let results = self.results;
        let definition = &self.results.metrics[metric];
        let factors = &results.factors;
        let mut varied: Vec<usize> = (0..factors.len()).filter(|at| factors[*at].levels.len() > 1).collect();
        // Use the parameter that the study compares for the rows. For the columns, use the remaining parameter with the
        // most values.
        let compared = self.compared();
        varied.order_by_key(|at| (Some(*at) != compared, std::cmp::Reverse(factors[*at].levels.len())));
        let &rows = varied.first()?;
        let &columns = varied.get(1)?;
        if !self.is_grid() || factors[rows].levels.len() > ROWS_MAX || factors[columns].levels.len() > SETTINGS_MAX {
            return None;
        }
        let height = factors[rows].levels.len();
        let width = factors[columns].levels.len();
        let points = |(row, column): Cell| self.points_at(&[(rows, row), (columns, column)]);
        let mean = |cell: Cell| self.measured(metric, &points(cell)).map_or(f64::NAN, |(mean, _)| mean);
        let values: Vec<Vec<f64>> =
            (0..height).map(|row| (0..width).map(|column| mean((row, column))).collect()).collect();
        let cells = || (0..height).flat_map(|row| (0..width).map(move |column| (row, column)));
        let unavailable: Vec<Cell> =
            cells().filter(|cell| self.placeholder(metric, &points(*cell)).is_some()).collect();
        let (infeasible, mut framed): (Vec<Cell>, Vec<Cell>) = cells()
            .filter(|(row, column)| values[*row][*column].is_finite())
            .partition(|cell| points(*cell).into_iter().any(|point| misses_constraint(results, point)));
        let frames = if results.winners.is_empty() {
            // Outline no cell if the study has no winner, because the results may then not record which configurations
            // are feasible.
            framed.clear();
            ""
        } else if varied.len() == 2 && results.winners[0].metric == metric {
            // Each cell is one configuration, and the study is ranked by this metric. Outline the same winners that the
            // headline names.
            let leaders: Vec<usize> =
                results.winners.iter().flat_map(|winner| study_text::leaders(results, winner)).collect();
            framed.retain(|cell| points(*cell).iter().any(|point| leaders.contains(point)));
            if results.winners.len() > 1 {
                "outlined: best or tied for best in its group"
            } else {
                "outlined: best or tied for best"
            }
        } else {
            framed = best_of_each_column(&framed, &values, definition.better);
            "outlined: best or tied for best in its column"
        };
        let all = values.iter().flatten().copied();
        let least = all.clone().fold(f64::NAN, f64::min);
        let most = all.fold(f64::NAN, f64::max);
        let logarithmic = least > 0.0 && most > 5.0 * least;
        let notes = [
            if framed.is_empty() { "" } else { frames },
            if infeasible.is_empty() { "" } else { "in parentheses: misses a constraint" },
            &self.omitted(&[metric]),
            if logarithmic { "logarithmic colour scale" } else { "" },
            if varied.len() > 2 { AVERAGED } else { "" },
        ];
        let by = format!("by {} and {}", factors[rows].name, factors[columns].name);
        let labels = factors[columns].levels.iter().map(|level| level.label.clone()).collect();
        let chart = Chart::Heat(HeatChart {
            caption: self.caption(
                &format!("{}-heat", definition.label()),
                format!("{} {by}", titled(definition)),
                &notes,
            ),
            unit: definition.unit.clone(),
            rows: (0..height).map(|row| setting(&factors[rows], row)).collect(),
            columns: HeatColumns::Settings(labels, factors[columns].name.clone()),
            values,
            framed,
            infeasible,
            unavailable,
            logarithmic,
        });
        Some(chart.keyed(format!("{} {by}", definition.label())))
    }
}

/// Returns the cells in `candidates` that have the best value in their column, including ties.
fn best_of_each_column(candidates: &[Cell], values: &[Vec<f64>], better: Better) -> Vec<Cell> {
    let sign = match better {
        Better::Lower => -1.0,
        Better::Higher => 1.0,
        Better::Neither => return Vec::new(),
    };
    let score = |&(row, column): &Cell| sign * values[row][column];
    let is_best = |cell: &&Cell| {
        let mut rivals = candidates.iter().filter(|other| other.1 == cell.1);
        rivals.all(|other| score(other) - score(cell) <= ROUNDING * score(cell).abs())
    };
    candidates.iter().filter(is_best).copied().collect()
}

/// The horizontal axis for a swept parameter. It is drawn to scale if the parameter's values are numeric, and is
/// otherwise categorical.
fn factor_axis(factor: &Factor) -> XAxis {
    let name = factor.name.clone();
    let known: Vec<(f64, &str)> =
        factor.levels.iter().filter_map(|level| Some((level.magnitude?, level.label.as_str()))).collect();
    let (Some(first), Some(last)) = (known.first(), known.last().filter(|_| is_numeric(factor))) else {
        return XAxis::Settings(factor.levels.iter().map(|level| level.label.clone()).collect(), name);
    };
    let from = first.0;
    let to = last.0;
    let tick = |(at, label): &(f64, &str)| Tick { at: *at, label: (*label).to_owned() };
    let mut axis = parameter_axis(from, to);
    if known.len() <= SETTINGS_MAX {
        axis = Axis { from, to, ticks: known.iter().map(tick).collect(), ..axis };
    }
    XAxis::Measured(axis, name)
}
