//! Formats a sweep or comparison for a terminal: the choice, the ranked table, differences and the frontier.

use std::collections::BTreeSet;

use sim_core::study::{Comparison, StudyResults, Verdict};

use super::table::{Column, Table};
use super::{
    BOLD, DIM, GAP, GREEN, NAME_MAX, Pen, RED, WIDTH_MIN, cut, display_width, indented, joined, paragraph, wrapped,
};
use crate::failed_request_latency;
use crate::format;
use crate::ranking::Ranking;
use crate::study_text::{self as text, Constraint};

/// The maximum number of rows in a table. The CSV files have all rows.
const ROWS_MAX: usize = 40;
/// The maximum number of sentences about configurations that only just meet a constraint.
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
    let mut ranking = Ranking::new(results);
    ranking.constraints = constraints.to_vec();
    ranked_study(&ranking, true, width, color)
}

/// The headline and the ranked table of a study. With `has_details`, its differences and its Pareto frontier follow.
pub fn ranked_study(ranking: &Ranking, has_details: bool, width: usize, color: bool) -> String {
    let results = &ranking.results;
    let width = width.max(WIDTH_MIN);
    let pen = Pen { color };

    let mut opening = vec![pen.paint(BOLD, &cut(&results.study, width))];
    opening.extend(wrapped(&results.description, width));
    let mut answer = wrapped(&ranking.headline(), width);
    answer.extend(near_limits(ranking).iter().take(LEADERS_MAX).flat_map(|sentence| indented(sentence, GAP, width)));

    let mut parts = vec![opening, answer, ranked_table(ranking, width, pen), objections(ranking, width, pen)];
    if has_details {
        parts.extend([differences(results, width, pen), frontier(results, width, pen)]);
    }
    let closing = wrapped(&format!("{}. {}", text::footer(results), ranking.period().unwrap_or_default()), width);
    parts.push(closing.iter().map(|line| pen.paint(DIM, line)).collect());
    joined(parts)
}

/// Says why each configuration that does not pass has its verdict.
fn objections(ranking: &Ranking, width: usize, pen: Pen) -> Vec<String> {
    let objections = ranking.objections();
    let mut lines = Vec::new();
    for alike in objections[..objections.len().min(ROWS_MAX)].chunk_by(|a, b| a.1 == b.1) {
        let names: Vec<String> = alike.iter().map(|(point, _)| ranking.label(*point)).collect();
        let sentence = format!("{}: {}.", names.join(", "), alike[0].1);
        lines.extend(paragraph("  - ", &sentence, width).lines().map(str::to_owned));
    }
    if objections.len() > ROWS_MAX {
        lines.push(pen.paint(DIM, &format!("… and {} more", objections.len() - ROWS_MAX)));
    }
    titled("Not passing", lines, width, pen)
}

/// A sentence for each of the best configurations whose confidence interval includes the limit of a constraint.
fn near_limits(ranking: &Ranking) -> Vec<String> {
    let results = &ranking.results;
    let mut sentences = Vec::new();
    for point in results.winners.iter().flat_map(|winner| text::leaders(results, winner)) {
        let name = text::point_label(results, point);
        for constraint in ranking.near_limits(point) {
            sentences.push(format!("{name} meets {}, but its interval includes that limit.", constraint.text));
        }
    }
    sentences
}

/// Formats a table with one row per configuration in `points`. `colors` holds each row's optional ANSI colour code.
fn table(
    results: &StudyResults,
    points: &[usize],
    columns: Vec<Column>,
    colors: &[Option<&str>],
    width: usize,
    pen: Pen,
) -> Vec<String> {
    let mut lines = Vec::new();
    let name_max = (width / 2).max(NAME_MAX.min(width - WIDTH_MIN / 2));
    let mut labels = Vec::from_iter(points.iter().map(|point| text::point_label(results, *point)));
    if results.factors.len() > 1 && labels.iter().any(|label| display_width(label) > name_max) {
        let parameters = Vec::from_iter(results.factors.iter().map(|factor| factor.name.as_str()));
        lines = wrapped(&format!("Parameters: {}", parameters.join(", ")), width);
        for (label, point) in labels.iter_mut().zip(points) {
            let levels = results.factors.iter().zip(&results.points[*point].levels);
            *label = Vec::from_iter(levels.map(|(factor, level)| factor.levels[*level].label.as_str())).join(", ");
        }
    }

    let names = Vec::from_iter(labels.iter().map(String::as_str));
    let Some(table) = Table::fit_names("configuration", &names, name_max, [columns], width) else { return Vec::new() };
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
    Column::new(&results.metrics[metric].label(), importance, cells)
}

/// Formats the configurations, best first. A narrow terminal drops the last metrics.
fn ranked_table(ranking: &Ranking, width: usize, pen: Pen) -> Vec<String> {
    let results = &ranking.results;
    let (shown, verdicts): (Vec<usize>, Vec<&str>) = ranking.rows().into_iter().take(ROWS_MAX).unzip();

    let mut columns =
        vec![Column::new("result", u8::MAX, verdicts.into_iter().map(str::to_owned).collect()).left_aligned()];
    columns.retain(Column::has_values);
    for (metric, importance) in ranking.columns().into_iter().zip((2..u8::MAX).rev()) {
        let cells = shown.iter().map(|point| ranking.cell(*point, metric)).collect();
        columns.push(Column::new(&results.metrics[metric].label(), importance, cells));
    }
    if results.points.iter().any(|point| point.replications != results.points[0].replications) {
        let cells = shown.iter().map(|point| results.points[*point].replications.to_string()).collect();
        columns.push(Column::new("replications", 1, cells));
    }
    let mut lines = table(results, &shown, columns, &[], width, pen);
    if !lines.is_empty() && results.points.len() > shown.len() {
        lines.push(pen.paint(DIM, &format!("… and {} more", results.points.len() - shown.len())));
    }
    for sentence in
        [legend(ranking, &lines), dropped_metrics(ranking, &lines), ranking.constants()].into_iter().flatten()
    {
        lines.extend(wrapped(&sentence, width));
    }
    lines
}

fn has_column(table: &[String], heading: &str) -> bool {
    table.iter().flat_map(|line| line.split([' ', '\u{1b}'])).any(|word| word == heading)
}

/// Names the metrics of the study that differ between its configurations, and for which `table` has no room.
fn dropped_metrics(ranking: &Ranking, table: &[String]) -> Option<String> {
    let measured = ranking.columns().into_iter().filter(|metric| *metric < ranking.measured);
    let names = measured.map(|metric| ranking.results.metrics[metric].label());
    let dropped = Vec::from_iter(names.filter(|name| !has_column(table, name)));

    (!dropped.is_empty()).then(|| format!("A wider terminal also shows {}.", format::list(&dropped, ROWS_MAX)))
}

/// Explains the metrics of the whole run that head a column of `table`.
fn legend(ranking: &Ranking, table: &[String]) -> Option<String> {
    let mut meanings = Vec::new();
    for metric in ranking.columns().into_iter().map(|metric| &ranking.results.metrics[metric]) {
        let name = metric.label();
        let words = format::prose_name(&name);
        if has_column(table, &name) && words != name && metric.kind == "run" {
            meanings.push(format!("{name} is the {words}"));
        }
    }
    (!meanings.is_empty()).then(|| format!("{}.", meanings.join("; ")))
}

/// Formats the table of each metric's difference from the baseline. Empty for a sweep with several baselines.
fn differences(results: &StudyResults, width: usize, pen: Pen) -> Vec<String> {
    let mut all = results.comparisons.clone();
    // Among several alternatives, the rows that have no number or no difference would hide the others.
    if results.points.len() > 2 {
        all.retain(|comparison| {
            let has_number = [comparison.baseline, comparison.other]
                .iter()
                .all(|point| !failed_request_latency::is_in_estimate(results, *point, comparison.metric));
            comparison.verdict == Verdict::Worse || has_number && comparison.difference != 0.0
        });
    }
    let baselines: BTreeSet<usize> = all.iter().map(|comparison| comparison.baseline).collect();
    if baselines.is_empty() || (baselines.len() > 1 && !results.factors.is_empty()) || all.len() > ROWS_MAX {
        return Vec::new();
    }
    let column = |heading, importance, cell: &dyn Fn(&Comparison) -> Option<String>| {
        let cells = all.iter().map(|comparison| cell(comparison).unwrap_or_else(|| format::MISSING.to_owned()));
        Column::new(heading, importance, cells.collect())
    };
    let columns = vec![
        column("metric", 6, &|comparison| Some(results.metrics[comparison.metric].label())).left_aligned(),
        column("difference", 3, &|comparison| Some(text::difference(results, comparison))),
        column("relative", 4, &|comparison| text::relative_text(results, comparison).map(|[change, ..]| change)),
        column("95% interval", 2, &|comparison| {
            text::relative_text(results, comparison).map(|[_, low, high]| format!("{low} to {high}"))
        }),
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
    if results.frontier.is_empty() || results.frontier.len() == results.points.len() || results.points.len() < 3 {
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
        insta::assert_snapshot!(study(&balancers(), 100, false), @r"
        Two balancers
        Does it matter?

        Choose LeastConnections: no other is significantly better in p99 latency at rate=100/s and
        rate=180/s. At rate=180/s, against Random, LeastConnections lowers the p99 latency from 150 ms to
        90.0 ms.

        configuration                   latency.p99
        rate=100/s LeastConnections   50.0 ± 1.0 ms
        rate=100/s Random             51.0 ± 1.0 ms
        rate=180/s LeastConnections   90.0 ± 1.8 ms
        rate=180/s Random            150.0 ± 3.0 ms
        latency.p99 is the p99 latency.

        Seed 1, 4 configurations, 8 replications in total, warm-up 10 s (detected). All get the same
        traffic. ± is the half-width of the 95% confidence interval.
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
        assert!(plain.contains("Compared with rate=180/s Random"), "{plain}");
        let mut colored = study(&results, 100, true);
        for code in ["\u{1b}[0m", "\u{1b}[1m", "\u{1b}[2m", "\u{1b}[31m", "\u{1b}[32m"] {
            colored = colored.replace(code, "");
        }
        assert_eq!(colored, plain);
    }

    #[test]
    fn a_narrow_table_names_the_metrics_that_it_leaves_out() {
        let narrow = study(&tied(), 40, false).replace('\n', " ");
        assert!(narrow.contains("A wider terminal also shows good_share."), "{narrow}");
        assert!(!study(&tied(), 100, false).contains("A wider terminal"));
    }

    #[test]
    fn confidence_interval_that_includes_a_constraint_limit_is_flagged() {
        let text = study_with_constraints(&tied(), &[Constraint::new("good_share > 99%", 1, 99.0)], 100, false);
        insta::assert_snapshot!(text, @r"
        Two balancers
        Does it matter?

        Choose web=4 orders=7: no other is significantly better in node-hours, and it passes more clearly
        than web=3 orders=8. Against web=3 orders=8, it raises the good request rate from 99.35% to 99.49%.
          web=3 orders=8 meets good_share > 99%, but its interval includes that limit.

        configuration   result    node_hours       good_share
        web=4 orders=7  –            0.367 h  99.490 ± 0.060%
        web=3 orders=8  –            0.367 h    99.35 ± 0.38%
        web=4 orders=8  –            0.400 h  99.800 ± 0.050%
        web=3 orders=7  excluded     0.333 h    98.10 ± 0.50%
        good_share is the good request rate.

        Seed 1, 4 configurations, 8 replications in total, warm-up 10 s (detected). ± is the half-width of
        the 95% confidence interval.
        ");
    }

    #[test]
    fn comparison_shows_the_error_rate_change_if_too_many_requests_failed_to_measure_latency() {
        insta::assert_snapshot!(study(&failing(), 100, false), @r"
        Two balancers
        Does it matter?

        Choose base: it is the best in p99 latency including failures. Against pr, it raises the success
        rate from 98.30% to 100%.

        configuration       latency_all.p99       ok_share
        base                 5.22 ± 0.14 ms           100%
        pr             n/a (over 1% failed)  98.30 ± 0.10%
        latency_all.p99 is the p99 latency including failures; ok_share is the success rate.

        Compared with base
        configuration  metric                     difference  relative  95% interval  p (Holm)  verdict
        pr             latency_all.p99  n/a (over 1% failed)         –             –    0.0010    worse
        pr             ok_share                     −1.70 pp         –             –    0.0010    worse
        pr: error rate from 0% to 1.70%

        Seed 1, 2 configurations, 4 replications in total, warm-up 10 s (detected). ± is the half-width of
        the 95% confidence interval.
        ");
    }
}
