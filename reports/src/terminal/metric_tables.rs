//! The tables of workloads, regions and services, and the metrics of components and policies, root causes first.

use sim_core::cause_kind::CauseKind;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use super::table::{Column, Table};
use super::{BOLD, DIM, GAP, NAME_MAX, Pen, RED, ROWS_MAX, WIDTH_MIN, cut, display_width, indented, wrapped};
use crate::format;
use crate::metrics_by_subject::subject_ranking::{Ranking, Subject};
use crate::metrics_by_subject::{self, LOADS, PERCENTILES, Row};

/// The maximum display width of a component's or policy's name.
const OWN_NAME_MAX: usize = 44;
/// A name is never truncated below this width to make room for its root cause label.
const NAME_MIN: usize = 8;
/// Row names are truncated so that at least this many terminal columns remain for the values.
const VALUES_MIN: usize = 12;
/// The heading of the column that shows each row's most frequent error.
const MAIN_ERROR: &str = "main error";

/// Renders the request metrics of the workloads, regions or services, as selected by `kind`. If a row has errors that
/// the table's columns cannot show, they are listed below that row.
pub(super) fn table(results: &Results, kind: &str, width: usize, pen: Pen) -> Vec<String> {
    let ranking = Ranking::new(results);
    let (rows, omitted) = select(results, &ranking, kind, ROWS_MAX);
    let name_max = width - VALUES_MIN;
    let names: Vec<String> = rows.iter().map(|row| label(&ranking, (kind, row.subject), NAME_MAX, name_max)).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    // List the column layouts in order of preference. If the table is too wide, drop the worker utilisation column
    // before the margins of error, which are more useful.
    let choices = [columns(&rows, true, 2), columns(&rows, true, 1), columns(&rows, false, 2)];
    let heading = kind.to_uppercase();
    let Some(table) = Table::fit_names(&heading, &names, name_max, choices, width) else { return Vec::new() };
    let mut lines = vec![pen.paint(BOLD, &table.head())];
    for (at, row) in rows.iter().enumerate() {
        let is_red = row.is_failing() || ranking.root((kind, row.subject)).is_some();
        lines.push(if is_red { pen.paint(RED, &table.row(at)) } else { table.row(at) });
        let (label, shown) = if table.has(MAIN_ERROR) { ("other errors", 1) } else { ("errors", 0) };
        if row.failed.len() > shown {
            let errors = format!("{label}: {}", row.failed[shown..].iter().map(error).collect::<Vec<_>>().join(", "));
            lines.extend(indented(&errors, GAP, width).iter().map(|line| pen.paint(DIM, line)));
        }
    }
    let failing = omitted.iter().filter(|row| row.is_failing()).count();
    for (count, outcome) in [(failing, "also had errors"), (omitted.len() - failing, "had no errors")] {
        if count > 0 {
            let text = format!("{} {outcome}", format::plural(count as f64, &format!("other {kind}")));
            lines.extend(wrapped(&text, width).iter().map(|line| pen.paint(DIM, line)));
        }
    }
    lines
}

/// Renders at most `most` rows of the table of `kind`, with a line each and without margins of error.
///
/// If no row had errors or an incident, a long table shows those with the highest utilisation.
pub(super) fn brief(results: &Results, kind: &str, most: usize, width: usize, pen: Pen) -> Vec<String> {
    let ranking = Ranking::new(results);
    let (mut rows, mut omitted) = select(results, &ranking, kind, most);
    let is_notable = |row: &Row<'_>| row.is_failing() || ranking.role((kind, row.subject)).is_some();
    if !omitted.is_empty() && !rows.iter().any(is_notable) {
        let load = |row: &Row<'_>| row.loads.iter().flatten().map(|own| own.value).fold(0.0, f64::max);
        rows.append(&mut omitted);
        ranking.sort(&mut rows, |row| ((kind, row.subject), load(row)));
        omitted = rows.split_off(most);
    }

    // A mean utilisation would hide the replicas that are saturated.
    let causes = results.troubles.iter().flat_map(|incident| &incident.why.chain);
    for cause in causes.filter(|cause| [CauseKind::HotKey, CauseKind::UnevenLoad].contains(&cause.kind)) {
        for row in rows.iter_mut().filter(|row| row.subject == cause.at) {
            row.loads = [None; 2];
        }
    }

    let name_max = width - VALUES_MIN;
    let names: Vec<String> = rows.iter().map(|row| label(&ranking, (kind, row.subject), NAME_MAX, name_max)).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut columns = columns(&rows, false, 2);
    columns.retain(|column| !["p95", "p99.9"].contains(&column.heading()));
    let heading = match omitted.len() {
        0 => kind.to_uppercase(),
        more => format!("{} ({} of {})", kind.to_uppercase(), rows.len(), rows.len() + more),
    };
    let Some(table) = Table::fit_names(&heading, &names, name_max, [columns], width) else { return Vec::new() };
    let line = |(at, row)| if is_notable(row) { pen.paint(RED, &table.row(at)) } else { table.row(at) };
    [pen.paint(BOLD, &table.head())].into_iter().chain(rows.iter().enumerate().map(line)).collect()
}

/// Truncates a row's name to `name_max` columns and appends its root cause label, if any, aiming to fit both into
/// `width`.
fn label(ranking: &Ranking<'_>, subject: Subject<'_>, name_max: usize, width: usize) -> String {
    let mark = ranking.root(subject).map_or_else(String::new, |role| format!(" ({})", role.label()));
    cut(subject.1, name_max.min(width.saturating_sub(display_width(&mark)).max(NAME_MIN))) + &mark
}

/// Splits the table's rows into those to show, in order, and those that are omitted and only counted.
///
/// Rows that belong to no incident are ranked by error rate. If there are more than `most`, those without errors are left
/// out. If all are healthy, the busiest are kept.
fn select<'a>(results: &'a Results, ranking: &Ranking<'_>, kind: &str, most: usize) -> (Vec<Row<'a>>, Vec<Row<'a>>) {
    let mut rows = metrics_by_subject::rows(results, kind);
    let is_long = rows.len() > most;
    // Both sorts are stable, so equal rows keep the scenario's order.
    if is_long {
        ranking.sort(&mut rows, |row| ((kind, row.subject), row.requests.map_or(0.0, |metric| metric.value)));
    }
    let errors = |row: &Row<'_>| if row.is_failing() { row.error_rate().unwrap_or(0.0).max(0.0) } else { f64::NAN };
    ranking.sort(&mut rows, |row| ((kind, row.subject), errors(row)));
    let notable = rows.iter().filter(|row| row.is_failing() || ranking.role((kind, row.subject)).is_some()).count();
    let shown = if is_long && notable > 0 { notable } else { rows.len() };
    let omitted = rows.split_off(shown.min(most));
    (rows, omitted)
}

/// An error with the number of requests that had it: "timeout (666)".
fn error((name, count): &(&str, f64)) -> String {
    format!("{name} ({})", format::count(*count))
}

/// Builds the table's columns, omitting those in which no row has a value. `loads` is the number of load metrics to
/// include, counted from the start of [`LOADS`].
fn columns(rows: &[Row<'_>], margins: bool, loads: usize) -> Vec<Column> {
    let metric = |metric: Option<&MetricValue>| {
        let interval = metrics_by_subject::interval(metric?).filter(|_| margins);
        metric.map(|metric| format::with_margin(metric.value, interval, &metric.metric.unit))
    };
    let count = |metric: Option<&MetricValue>| metric.map(|metric| format::count(metric.value));
    let column = |heading: &str, importance, cell: &dyn Fn(&Row<'_>) -> Option<String>| {
        let cells = rows.iter().map(|row| cell(row).unwrap_or_else(|| format::MISSING.to_owned()));
        Column::new(heading, importance, cells.collect())
    };
    let mut columns = vec![
        column("requests", 8, &|row| count(row.requests)),
        column("errors", 9, &|row| row.error_rate().map(format::percent)),
        column("degraded", 8, &|row| metric(row.degraded)),
        column("accuracy", 8, &|row| metric(row.accuracy)),
        column("invalid", 7, &|row| count(row.invalid)),
    ];
    for (at, importance) in [6, 1, 7, 2].into_iter().enumerate() {
        columns.push(column(PERCENTILES[at].1, importance, &|row| metric(row.percentiles[at])));
    }
    for (at, importance) in [5, 3].into_iter().take(loads).enumerate() {
        columns.push(column(LOADS[at].1, importance, &|row| Some(format::utilisation(row.loads[at]?.value))));
    }
    columns.push(column(MAIN_ERROR, 4, &|row| row.failed.first().map(error)).left_aligned());
    columns.retain(Column::has_values);
    columns
}

/// Lists the metrics of up to [`ROWS_MAX`] components or policies as text, because their metrics differ too much to
/// share columns.
pub(super) fn own_metrics(results: &Results, kind: &str, width: usize, pen: Pen) -> Vec<String> {
    let ranking = Ranking::new(results);
    let subjects = ranking.own_metrics(kind);
    let all = subjects.len();
    let name_max = OWN_NAME_MAX.min(width - WIDTH_MIN / 2 - GAP);
    let labelled = |(name, metrics)| (label(&ranking, (kind, name), name_max, name_max), metrics);
    let subjects: Vec<(String, Vec<String>)> = subjects.into_iter().take(ROWS_MAX).map(labelled).collect();
    let widest = subjects.iter().map(|(name, _)| display_width(name)).chain([display_width(kind)]).max().unwrap_or(0);
    let names = (widest.min(OWN_NAME_MAX) + GAP).min(width - WIDTH_MIN / 2);
    let mut lines = Vec::from_iter((all > 0).then(|| pen.paint(BOLD, &kind.to_uppercase())));
    for (name, metrics) in &subjects {
        let text = wrapped(&metrics.join(" · "), width - names);
        let labels = std::iter::once(cut(name, names - GAP)).chain(std::iter::repeat(String::new()));
        lines.extend(labels.zip(text).map(|(label, text)| format!("{label:<names$}{text}")));
    }
    if all > subjects.len() {
        lines.push(pen.paint(DIM, &format!("… and {} more", all - subjects.len())));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    /// The first word of every row of the service table, and the lines that count omitted services.
    fn services(results: &Results) -> (Vec<String>, Vec<String>) {
        let lines = table(results, "service", 120, Pen { color: false }).into_iter().skip(1);
        let (counts, rows): (Vec<_>, Vec<_>) =
            lines.filter(|line| !line.starts_with(' ')).partition(|line| line.contains(" other "));
        (rows.iter().filter_map(|row| row.split(' ').next()).map(str::to_owned).collect(), counts)
    }

    #[test]
    fn many_healthy_services_are_collapsed() {
        let (rows, counts) = services(&run_fixtures::forty(3));
        assert_eq!(rows, ["s39", "s38", "s37"]);
        assert_eq!(counts, ["37 other services had no errors"]);
        let (rows, counts) = services(&run_fixtures::forty(0));
        assert_eq!((rows.len(), rows[0].as_str()), (ROWS_MAX, "s0"));
        assert_eq!(counts, ["16 other services had no errors"]);
    }

    #[test]
    fn failing_services_are_listed_in_preference_to_healthy_ones() {
        let (rows, counts) = services(&run_fixtures::forty(30));
        assert_eq!(rows, (16..40).rev().map(|at| format!("s{at}")).collect::<Vec<_>>());
        assert_eq!(counts, ["6 other services also had errors", "10 other services had no errors"]);
    }

    #[test]
    fn the_root_cause_comes_first() {
        assert_eq!(services(&run_fixtures::outage()).0, ["shop", "payments", "stock"]);
        assert_eq!(services(&run_fixtures::explained()).0, ["stock", "shop", "payments"]);
    }
}
