//! Builds the grid with the verdict of each configuration.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::order::Order;
use sim_core::results::Verdict;

use super::{Chooser, setting};
use crate::plot::chart::Chart;
use crate::plot::verdict_grid::{GridCell, GridChart};
use crate::ranking::Ranking;
use crate::{format, study_text};

/// The maximum numbers of columns and rows in the grid.
const COLUMNS_MAX: usize = 8;
const ROWS_MAX: usize = 24;

impl Chooser<'_> {
    /// The grid of verdicts. Its columns are the values of one parameter, and its rows those of all others.
    pub(super) fn verdict_grid(&self, ranking: &Ranking) -> Option<Chart> {
        let results = self.results;
        ranking.verdicts.first()?;
        let chosen =
            BTreeSet::from_iter(ranking.ranked().iter().filter(|group| group.tied == 1).map(|group| group.points[0]));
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
            rows[row].1[across.map_or(0, |own| point.levels[own])] = Some(cell(ranking, at, chosen.contains(&at)));
        }
        let mut notes = Vec::from_iter(
            ranking
                .reliability()
                .map(|at| format!("percentages: {}", format::prose_name(&results.metrics[at].label()))),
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
}

fn cell(ranking: &Ranking, point: usize, is_chosen: bool) -> GridCell {
    let (verdict, label) = match ranking.verdict(point) {
        Some(Verdict::Fail) => (Verdict::Fail, "FAIL"),
        Some(verdict) => (verdict, verdict.label()),
        None => (Verdict::Inconclusive, "not checked"),
    };

    let value = ranking.reliability().map(|metric| format::percent(ranking.mean(point, metric)));
    GridCell { verdict, label: label.to_owned(), value: value.unwrap_or_default(), is_chosen }
}
