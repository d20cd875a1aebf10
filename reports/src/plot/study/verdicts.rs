//! Builds the charts that open a sweep: the verdict of each configuration, and its cost against its reliability.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::Verdict;

use super::{Chooser, TICKS, fitting, setting, titled};
use crate::plot::chart::{Chart, Mark, Measure, ScatterChart};
use crate::plot::style::{FAILED, GREEN, ORANGE};
use crate::plot::verdict_grid::{GridCell, GridChart};
use crate::{format, study_text};

/// The maximum numbers of columns and rows in the grid.
const COLUMNS_MAX: usize = 8;
const ROWS_MAX: usize = 24;
/// Up to this many configurations all get a label. Of more, only the failed and the recommended ones do.
const LABELLED_MAX: usize = 12;
/// The metrics of cost, in order of preference.
const COSTS: [&str; 5] = [metric::COST, metric::REPLICA_HOURS, "replicas", metric::REPLICAS_MEAN, metric::NODE_HOURS];

impl Chooser<'_> {
    /// The verdict of a configuration and its label.
    fn verdict_of(&self, point: usize) -> (Verdict, &'static str) {
        match self.verdicts.get(point).copied().flatten() {
            Some(Verdict::Fail) => (Verdict::Fail, "FAIL"),
            Some(verdict) => (verdict, verdict.label()),
            None => (Verdict::Inconclusive, "not checked"),
        }
    }

    /// The configurations that are the best of their group, without a tie.
    fn chosen(&self) -> BTreeSet<usize> {
        let leaders = self.results.winners.iter().map(|winner| study_text::leaders(self.results, winner));
        leaders.filter(|own| own.len() == 1).flatten().collect()
    }

    /// The index of the run's rate of good requests, or else of successful ones.
    fn reliability(&self) -> Option<usize> {
        let position = |name: &str| self.results.metrics.iter().position(|own| own.kind == "run" && own.name == name);
        position(metric::GOOD_SHARE).or_else(|| position(metric::OK_SHARE))
    }

    /// The grid of verdicts. Its columns are the values of one parameter, and its rows those of all others.
    pub(super) fn verdict_grid(&self) -> Option<Chart> {
        let results = self.results;
        self.verdicts.iter().flatten().next()?;
        let chosen = self.chosen();
        let varied = Vec::from_iter((0..results.factors.len()).filter(|at| results.factors[*at].levels.len() > 1));
        let narrow = varied.iter().copied().filter(|at| results.factors[*at].levels.len() <= COLUMNS_MAX);
        // Names fit beside a row better than above a column.
        let longest = |at: &usize| results.factors[*at].levels.iter().map(|level| level.label.len()).max();
        let across = narrow.min_by_key(longest).filter(|_| varied.len() > 1 && self.is_grid());
        let columns = across.map_or(vec![String::new()], |at| {
            (0..results.factors[at].levels.len()).map(|level| setting(&results.factors[at], level)).collect()
        });
        let mut rows: Vec<(String, Vec<Option<GridCell>>)> = Vec::new();
        let mut places = BTreeMap::new();
        for (at, point) in results.points.iter().enumerate() {
            let shared = point.levels.iter().enumerate().map(|(own, level)| (Some(own) != across).then_some(*level));
            let name = match across {
                Some(_) => study_text::group_label(results, &Vec::from_iter(shared)),
                None => study_text::point_label(results, at),
            };
            let row = *places.entry(name.clone()).or_insert(rows.len());
            if row == rows.len() {
                rows.push((name, vec![None; columns.len()]));
            }
            rows[row].1[across.map_or(0, |own| point.levels[own])] = Some(self.cell(at, chosen.contains(&at)));
        }
        let mut notes = Vec::from_iter(
            self.reliability().map(|at| format!("percentages: {}", format::prose_name(&results.metrics[at].label()))),
        );
        if rows.len() > ROWS_MAX {
            notes.push(format!("{ROWS_MAX} of {} rows, the best and the failed first", rows.len()));
            let has = |cells: &[Option<GridCell>], test: fn(&GridCell) -> bool| cells.iter().flatten().any(test);
            rows.order_by_key(|(_, own)| {
                (!has(own, |cell| cell.is_chosen), !has(own, |cell| cell.verdict == Verdict::Fail))
            });
            rows.truncate(ROWS_MAX);
        }
        notes.extend((!chosen.is_empty()).then(|| "outlined: the best".to_owned()));
        let caption = self.caption("verdicts", "Verdict of each configuration".to_owned(), &[&notes.join(" · ")]);
        Some(Chart::Grid(GridChart { caption, columns, rows }))
    }

    fn cell(&self, point: usize, is_chosen: bool) -> GridCell {
        let (verdict, label) = self.verdict_of(point);
        let value = self.reliability().map(|at| format::percent(self.results.points[point].estimates[at].mean));
        GridCell { verdict, label: label.to_owned(), value: value.unwrap_or_default(), is_chosen }
    }

    /// The cost of each configuration against its rate of good requests, if both were measured and the cost varies.
    pub(super) fn cost_and_reliability(&self) -> Option<Chart> {
        let results = self.results;
        self.verdicts.iter().flatten().next()?;
        let chosen = self.chosen();
        let mean = |point: usize, metric: usize| results.points[point].estimates[metric].mean;
        let costs =
            Vec::from_iter(COSTS.iter().filter_map(|name| results.metrics.iter().position(|own| own.name == *name)));
        let varies = |metric: &&usize| (1..results.points.len()).any(|at| mean(at, **metric) != mean(0, **metric));
        let [x, y] = [*costs.iter().find(varies)?, self.reliability()?];
        let mut points =
            Vec::from_iter((0..results.points.len()).filter(|at| (mean(*at, x) + mean(*at, y)).is_finite()));
        // Labels are placed in this order, for as long as there is room.
        points.order_by_key(|at| (!chosen.contains(at), self.verdict_of(*at).0 != Verdict::Fail));
        let mark = |&at: &usize| {
            let (verdict, _) = self.verdict_of(at);
            let color = match verdict {
                Verdict::Fail => FAILED,
                Verdict::Inconclusive => ORANGE,
                Verdict::Pass => GREEN,
            };
            let is_highlighted = points.len() <= LABELLED_MAX || verdict == Verdict::Fail || chosen.contains(&at);
            let label = study_text::point_label(results, at);
            Mark { label, x: (mean(at, x), 0.0), y: (mean(at, y), 0.0), is_highlighted, color }
        };
        let measure = |metric: usize| {
            let definition = &results.metrics[metric];
            // Without a lower value, rates that are all 100% would lie on the floor of the chart.
            let floor = (definition.unit == "%").then_some(99.9);
            let mut axis = fitting(points.iter().map(|at| mean(*at, metric)).chain(floor), TICKS)?;
            axis.ticks.retain(|tick| definition.unit != "%" || tick.at <= 100.0);
            let scale = if axis.logarithmic { ", log scale" } else { "" };
            let label = match definition.name.as_str() {
                "replicas" => format!("Total {}{scale}", definition.unit),
                _ => format!("{} ({}{scale})", titled(definition), definition.unit),
            };
            Some(Measure { label, unit: definition.unit.clone(), axis })
        };
        let colors = "red: fails · amber: inconclusive · green: passes";
        Some(Chart::Scatter(ScatterChart {
            caption: self.caption("cost-and-reliability", "Cost against reliability".to_owned(), &[colors]),
            x: measure(x)?,
            y: measure(y)?,
            marks: points.iter().map(mark).collect(),
            joined: false,
        }))
    }
}
