//! Formats a sweep or comparison for a terminal: the best configurations, all metrics, differences and the frontier.

use std::collections::BTreeSet;

use sim_core::order::Order;
use sim_core::study::{Comparison, StudyResults, Verdict, Winner};

use super::table::{Column, Table};
use super::{BOLD, DIM, GAP, GREEN, NAME_MAX, Pen, RED, WIDTH_MIN, cut, display_width, indented, joined, wrapped};
use crate::format;
use crate::study_text::{self as text, Constraint};

/// The maximum number of rows in a table. The CSV files have all rows.
const ROWS_MAX: usize = 40;
/// The maximum number of configurations tied for best that are listed with their constrained metrics.
const LEADERS_MAX: usize = 8;

/// The summary of a study in at most `width` columns (at least 40), with ANSI colours if `color` is set.
pub fn study(results: &StudyResults, width: usize, color: bool) -> String {
    study_with_constraints(results, &[], width, color)
}

/// Formats a study's summary like [`study`], and also shows the constrained metrics of the best configurations. Flags
/// any metric whose confidence interval includes the constraint's limit.
///
/// # Panics
///
/// If a constraint's metric is not an index of [`StudyResults::metrics`].
pub fn study_with_constraints(results: &StudyResults, constraints: &[Constraint], width: usize, color: bool) -> String {
    let width = width.max(WIDTH_MIN);
    let pen = Pen { color };
    let mut opening = vec![pen.paint(BOLD, &cut(&results.study, width))];
    opening.extend(wrapped(&results.description, width));
    let mut ranking: Vec<String> =
        results.winners.iter().flat_map(|winner| best(results, winner, constraints, width)).collect();
    if !results.unmet.is_empty() {
        ranking.extend(wrapped(&text::headline(results), width));
    }
    let closing = wrapped(&format!("{}.", text::footer(results)), width);
    joined(vec![
        opening,
        ranking,
        points(results, constraints, width, pen),
        differences(results, width, pen),
        frontier(results, width, pen),
        closing.iter().map(|line| pen.paint(DIM, line)).collect(),
    ])
}

/// Describes the best configurations of a group. If there are constraints, the configurations that meet them with their
/// whole confidence interval are listed first.
fn best(results: &StudyResults, winner: &Winner, constraints: &[Constraint], width: usize) -> Vec<String> {
    let mut lines = wrapped(&format!("{}.", text::sentence(results, winner)), width);
    if constraints.is_empty() {
        return lines;
    }
    let is_marginal = |point: usize, constraint: &Constraint| {
        let estimate = &results.points[point].estimates[constraint.metric];
        estimate.half_width.is_some_and(|half| (estimate.mean - constraint.limit).abs() < half)
    };
    let mut leaders = text::leaders(results, winner);
    leaders.order_by_key(|point| constraints.iter().any(|constraint| is_marginal(*point, constraint)));
    for point in leaders.into_iter().take(LEADERS_MAX) {
        let describe = |constraint: &Constraint| {
            let limit = format::plain(constraint.limit);
            let limit = match results.metrics[constraint.metric].unit.as_str() {
                "%" => format!("{limit}%"),
                unit => format::quantity(constraint.limit, unit),
            };
            let flag =
                if is_marginal(point, constraint) { format!(" (interval includes {limit})") } else { String::new() };
            format!("meets {} with {}{flag}", constraint.text, text::value(results, point, constraint.metric))
        };
        let values: Vec<String> = constraints.iter().map(describe).collect();
        lines.extend(indented(
            &format!("{} {}", text::label_within_group(results, winner, point), values.join("; ")),
            GAP,
            width,
        ));
    }
    lines
}

/// Formats a table with one row per configuration in `points`. It has one column per parameter, followed by `columns`.
///
/// If the parameter columns would take more than half the width, their values are joined into a list and their names go
/// above the table. `colors` holds each row's optional ANSI colour code.
fn table(
    results: &StudyResults,
    points: &[usize],
    columns: Vec<Column>,
    colors: &[Option<&str>],
    width: usize,
    pen: Pen,
) -> Vec<String> {
    let parameters: Vec<&str> = results.factors.iter().map(|factor| factor.name.as_str()).collect();
    let values = |point: &usize| -> Vec<&str> {
        let levels = results.factors.iter().zip(&results.points[*point].levels);
        levels.map(|(factor, level)| factor.levels[*level].label.as_str()).collect()
    };
    let rows: Vec<Vec<&str>> = std::iter::once(parameters.clone()).chain(points.iter().map(values)).collect();
    let widest =
        |at: usize| rows.iter().filter_map(|row| row.get(at)).map(|cell| display_width(cell)).max().unwrap_or(0);
    let widths: Vec<usize> = (0..parameters.len()).map(widest).collect();
    let aligned = |row: &Vec<&str>| {
        let cells: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        cells.join("  ")
    };
    let name_max = (width / 2).max(NAME_MAX.min(width - WIDTH_MIN / 2));
    let mut lines = Vec::new();
    let mut labels: Vec<String> = rows.iter().map(aligned).collect();
    if parameters.is_empty() || display_width(&labels[0]) > name_max {
        let own = points.iter().map(|point| results.points[*point].label.clone());
        labels = std::iter::once("configuration".to_owned()).chain(own).collect();
        if !parameters.is_empty() {
            lines = wrapped(&format!("Parameters: {}", parameters.join(", ")), width);
        }
    }
    let names: Vec<&str> = labels[1..].iter().map(String::as_str).collect();
    let Some(table) = Table::fit_names(&labels[0], &names, name_max, [columns], width) else { return Vec::new() };
    lines.push(pen.paint(BOLD, &table.head()));
    lines.extend((0..names.len()).map(|at| match colors.get(at).copied().flatten() {
        Some(code) => pen.paint(code, &table.row(at)),
        None => table.row(at),
    }));
    lines
}

/// Builds a table column with a metric's value for each configuration in `points`.
fn column(results: &StudyResults, points: &[usize], metric: usize, importance: u8) -> Column {
    let cells = points.iter().map(|point| text::value(results, *point, metric)).collect();
    let label = results.metrics[metric].label();
    let is_parameter = results.factors.iter().any(|factor| factor.name == label);
    let heading = if is_parameter { format!("{label} (metric)") } else { label };
    Column::new(&heading, importance, cells)
}

/// Formats the table of all metrics for all configurations. The optimised and constrained metrics come first, and a
/// narrow terminal drops them last.
fn points(results: &StudyResults, constraints: &[Constraint], width: usize, pen: Pen) -> Vec<String> {
    let shown: Vec<usize> = (0..results.points.len().min(ROWS_MAX)).collect();
    let metrics = results.metrics.len();
    let goals = results.winners.iter().map(|winner| winner.metric);
    let constrained = constraints.iter().map(|constraint| constraint.metric);
    let mut seen = BTreeSet::new();
    let ordered = goals.chain(constrained).chain(0..metrics).filter(|metric| seen.insert(*metric));
    let importance = |at: usize| metrics.min(255).saturating_sub(at) as u8;
    let mut columns: Vec<Column> =
        ordered.enumerate().map(|(at, metric)| column(results, &shown, metric, importance(at))).collect();
    if results.points.iter().any(|point| point.replications != results.points[0].replications) {
        let cells = shown.iter().map(|point| results.points[*point].replications.to_string()).collect();
        columns.push(Column::new("replications", 1, cells));
    }
    let mut lines = table(results, &shown, columns, &[], width, pen);
    if !lines.is_empty() && results.points.len() > shown.len() {
        lines.push(pen.paint(DIM, &format!("… and {} more", results.points.len() - shown.len())));
    }
    lines
}

/// Formats the table of each metric's difference from the baseline. Empty for a sweep with several baselines.
fn differences(results: &StudyResults, width: usize, pen: Pen) -> Vec<String> {
    let all = &results.comparisons;
    let baselines: BTreeSet<usize> = all.iter().map(|comparison| comparison.baseline).collect();
    if baselines.is_empty() || (baselines.len() > 1 && !results.factors.is_empty()) || all.len() > ROWS_MAX {
        return Vec::new();
    }
    let column = |heading, importance, cell: &dyn Fn(&Comparison) -> Option<String>| {
        let cells = all.iter().map(|comparison| cell(comparison).unwrap_or_else(|| format::MISSING.to_owned()));
        Column::new(heading, importance, cells.collect())
    };
    let interval = |(_, low, high): (f64, f64, f64)| format!("{} to {}", text::percent(low), text::percent(high));
    let columns = vec![
        column("metric", 6, &|comparison| Some(results.metrics[comparison.metric].label())).left_aligned(),
        column("difference", 3, &|comparison| Some(text::difference(results, comparison))),
        column("relative", 4, &|comparison| {
            text::relative(results, comparison).map(|(share, ..)| text::percent(share))
        }),
        column("95% interval", 2, &|comparison| text::relative(results, comparison).map(interval)),
        column("p (Holm)", 1, &|comparison| comparison.p.map(text::p_value)),
        column("verdict", 5, &|comparison| Some(comparison.verdict.as_str().to_owned())),
    ];
    let color = |comparison: &Comparison| match comparison.verdict {
        Verdict::Worse => Some(RED),
        Verdict::Better => Some(GREEN),
        _ => None,
    };
    let heading = match baselines.len() {
        1 => format!("Compared with {}", text::point_label(results, all[0].baseline)),
        _ => "Differences".to_owned(),
    };
    let (others, colors): (Vec<usize>, Vec<_>) =
        all.iter().map(|comparison| (comparison.other, color(comparison))).unzip();
    let mut lines = titled(&heading, table(results, &others, columns, &colors, width, pen), width, pen);
    // Where a latency difference is "n/a" because too many requests failed, show the change in error rate instead.
    let hidden = all.iter().filter(|comparison| text::placeholder_text(results, comparison).is_some());
    let notes = hidden.filter_map(|comparison| Some((comparison.other, text::failure_change(results, comparison)?)));
    for (point, change) in notes.collect::<BTreeSet<_>>() {
        lines.extend(wrapped(&format!("{}: {change}", text::point_label(results, point)), width));
    }
    lines
}

/// Formats the Pareto frontier: the configurations that no other configuration beats in all the frontier's metrics at
/// once.
fn frontier(results: &StudyResults, width: usize, pen: Pen) -> Vec<String> {
    if results.frontier.is_empty() || results.points.len() < 3 {
        return Vec::new();
    }
    let shown = &results.frontier[..results.frontier.len().min(ROWS_MAX)];
    let columns = results.frontier_metrics.iter().map(|metric| column(results, shown, *metric, 1)).collect();
    titled("Pareto frontier", table(results, shown, columns, &[], width, pen), width, pen)
}

/// `lines` below a title. Empty if there are no lines.
fn titled(title: &str, lines: Vec<String>, width: usize, pen: Pen) -> Vec<String> {
    if lines.is_empty() {
        return lines;
    }
    wrapped(title, width).iter().map(|line| pen.paint(BOLD, line)).chain(lines).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::study_fixtures::{balancers, failing, tied};

    #[test]
    fn winners_come_first_with_confidence_intervals() {
        insta::assert_snapshot!(study(&balancers(), 100, false), @"
        Two balancers
        Does it matter?

        At rate=100/s, no significant difference between balancer=LeastConnections and balancer=Random (best
        p99 latency 50.0 ± 1.0 ms).
        At rate=180/s, the best is balancer=LeastConnections with p99 latency 90.0 ± 1.8 ms; next is
        balancer=Random, 60.0 ± 1.0 ms behind.

        rate   balancer             latency.p99
        100/s  Random             51.0 ± 1.0 ms
        100/s  LeastConnections   50.0 ± 1.0 ms
        180/s  Random            150.0 ± 3.0 ms
        180/s  LeastConnections   90.0 ± 1.8 ms

        Seed 1, 4 configurations, 8 replications in total, warm-up 10 s (detected). Paired runs on identical
        traffic (12x variance reduction). ± is the half-width of the 95% confidence interval.
        ");
    }

    #[test]
    fn lines_fit_the_width_and_colour_only_adds_escape_codes() {
        for width in [40, 60, 100] {
            let text = study(&balancers(), width, false);
            assert!(text.lines().all(|line| line.chars().count() <= width), "{width}:\n{text}");
        }
        let mut results = balancers();
        results.comparisons.remove(0);
        let plain = study(&results, 100, false);
        assert!(plain.contains("Compared with rate=180/s balancer=Random"), "{plain}");
        let mut colored = study(&results, 100, true);
        for code in ["\u{1b}[0m", "\u{1b}[1m", "\u{1b}[2m", "\u{1b}[31m", "\u{1b}[32m"] {
            colored = colored.replace(code, "");
        }
        assert_eq!(colored, plain);
    }

    #[test]
    fn confidence_interval_that_includes_a_constraint_limit_is_flagged() {
        let text = study_with_constraints(&tied(), &[Constraint::new("good_share > 99%", 1, 99.0)], 100, false);
        insta::assert_snapshot!(text, @"
        Two balancers
        Does it matter?

        The best are web=3 orders=8 and web=4 orders=7, tied at node-hours 0.367 h; 1 of 4 configurations
        misses a constraint or a check.
          web=4 orders=7 meets good_share > 99% with 99.490 ± 0.060%
          web=3 orders=8 meets good_share > 99% with 99.35 ± 0.38% (interval includes 99%)

        web  orders  node_hours       good_share
        3    7          0.333 h    98.10 ± 0.50%
        3    8          0.367 h    99.35 ± 0.38%
        4    7          0.367 h  99.490 ± 0.060%
        4    8          0.400 h  99.800 ± 0.050%

        Seed 1, 4 configurations, 8 replications in total, warm-up 10 s (detected). ± is the half-width of
        the 95% confidence interval.
        ");
    }

    #[test]
    fn comparison_shows_the_error_rate_change_if_too_many_requests_failed_to_measure_latency() {
        insta::assert_snapshot!(study(&failing(), 100, false), @"
        Two balancers
        Does it matter?

        The best is base with p99 latency including failures 5.22 ± 0.14 ms; next is pr, n/a (over 1%
        failed), error rate from 0% to 1.70%.

        configuration       latency_all.p99       ok_share
        base                 5.22 ± 0.14 ms           100%
        pr             n/a (over 1% failed)  98.30 ± 0.10%

        Compared with base
        configuration  metric                     difference  relative    95% interval  p (Holm)  verdict
        pr             latency_all.p99  n/a (over 1% failed)         –               –    0.0010    worse
        pr             ok_share                     −1.70 pp     −1.7%  −1.7% to −1.7%    0.0010    worse
        pr: error rate from 0% to 1.70%

        Seed 1, 2 configurations, 4 replications in total, warm-up 10 s (detected). ± is the half-width of
        the 95% confidence interval.
        ");
    }
}
