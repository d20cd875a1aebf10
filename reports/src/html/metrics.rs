//! The Metrics section of a run: the key metrics of each workload, service and component, and a table of all metrics.

use maud::{Markup, html};
use sim_core::metric_value::MetricValue;
use sim_core::order::Order;
use sim_core::results::Results;

use super::parts;
use super::table::{Column, table};
use crate::metrics_by_subject::subject_ranking::{Ranking, Role};
use crate::metrics_by_subject::{self, LOADS, PERCENTILES, Row};
use crate::summary::margins;
use crate::{failed_request_latency, format};

/// The maximum number of rows in the table of all metrics. summary.csv has all of them.
const METRICS_MAX: usize = 400;
/// The maximum number of rows in a table of key metrics.
pub(super) const SUBJECTS_MAX: usize = 40;
/// The maximum number of batches that a single run is divided into to compute a confidence interval (the method of
/// batch means).
const BATCHES_MAX: f64 = 32.0;

/// A table for the whole run, then one per kind of subject, such as services or workloads.
pub(super) fn key_metrics(results: &Results) -> Markup {
    let mut tables = Vec::new();
    let ranking = Ranking::new(results);
    let run = metrics_by_subject::rows(results, "run");
    if !run.is_empty() {
        tables.push(subjects("All requests", "", &run, &ranking));
    }
    for kind in metrics_by_subject::kinds(results) {
        let mut rows = metrics_by_subject::rows(results, kind);
        // Skip the table for a single workload or region, because it would repeat the whole run's row.
        if !run.is_empty() && rows.len() == 1 && ["workload", "region"].contains(&kind) {
            continue;
        }
        let all = rows.len();
        if all > SUBJECTS_MAX {
            ranking.sort(&mut rows, |row| ((kind, row.subject), row.requests.map_or(0.0, |count| count.value)));
        }
        // The sort is stable, so rows without errors keep their order.
        ranking.sort(&mut rows, |row| ((kind, row.subject), error_rate(row)));
        rows.truncate(SUBJECTS_MAX);
        let order = [
            (rows.iter().any(|row| ranking.role((kind, row.subject)).is_some()), "those in incidents"),
            (rows.iter().any(|row| error_rate(row) > 0.0), "highest error rate"),
            (all > SUBJECTS_MAX, "busiest"),
        ];
        let mut order = order.into_iter().filter(|(applies, _)| *applies && all > 1).map(|(_, text)| text);
        let first = order.next().map_or_else(String::new, |text| format!(", {text} first"));
        let others: Vec<String> = order.map(|text| format!(", then {text}")).collect();
        tables.push(subjects(&format!("By {kind}{}{first}{}", shown_of(all), others.concat()), kind, &rows, &ranking));
    }
    for kind in metrics_by_subject::FREE_FORM_KINDS {
        let all = ranking.own_metrics(kind);
        let caption = format!("By {kind}{}", shown_of(all.len()));
        let (names, metrics): (Vec<_>, Vec<_>) = all.into_iter().take(SUBJECTS_MAX).unzip();
        if !names.is_empty() {
            let mut columns = name_columns(kind, &names, &ranking);
            columns.push(Column::long_text("metrics", metrics.iter().map(|metrics| metrics.join(", ")).collect()));
            tables.push(table(&caption, &columns));
        }
    }
    html! {
        @for table in tables { (table) }
        (parts::note(margins(results).unwrap_or_default()))
    }
}

/// Returns a caption suffix such as ": 40 of 200" if a table of `all` rows is truncated, or else an empty string.
pub(super) fn shown_of(all: usize) -> String {
    if all > SUBJECTS_MAX { format!(": {SUBJECTS_MAX} of {}", format::count(all as f64)) } else { String::new() }
}

/// Builds a table's name column, plus a role column (such as "root cause") if any row is involved in an incident.
fn name_columns(kind: &str, names: &[&str], ranking: &Ranking<'_>) -> Vec<Column> {
    let roles = role_column(names.iter().map(|name| ranking.role((kind, name))).collect());
    std::iter::once(Column::names(kind, names.iter().map(|name| (*name).to_owned()).collect())).chain(roles).collect()
}

/// Builds the column that shows each row's role in incidents, such as "root cause". Returns `None` if no row has a
/// role.
pub(super) fn role_column(roles: Vec<Option<Role>>) -> Option<Column> {
    let is_needed = roles.iter().any(Option::is_some);
    let cells = roles.into_iter().map(|role| role.map_or("", Role::label).to_owned());
    is_needed.then(|| Column::verdicts("role", cells.collect()))
}

/// Returns the percentage of a row's completed requests that failed, or 0 if none completed.
fn error_rate(row: &Row<'_>) -> f64 {
    row.ok.filter(|ok| ok.is_finite()).map_or(0.0, |ok| 100.0 - ok)
}

/// A table of request metrics, with one row per service, workload or other subject. Entirely empty columns are
/// omitted.
fn subjects(caption: &str, kind: &str, rows: &[Row<'_>], ranking: &Ranking<'_>) -> Markup {
    let metric = |metric: Option<&MetricValue>| metric.map_or(format::MISSING.to_owned(), shown);
    let column =
        |heading: &str, cell: &dyn Fn(&Row<'_>) -> String| Column::numbers(heading, rows.iter().map(cell).collect());
    let ok = |row: &Row<'_>| row.ok.map_or(format::MISSING.to_owned(), format::percent);
    let mut columns = vec![column("requests", &|row| format_count(row.requests)), column("success rate", &ok)];
    columns.push(column("degraded", &|row| metric(row.degraded)));
    columns.push(column("accuracy", &|row| metric(row.accuracy)));
    columns.push(column("invalid", &|row| format_count(row.invalid)));
    // Show only every second percentile, so that the table fits the page. The table of all metrics has the others.
    for (at, (_, heading)) in PERCENTILES.iter().enumerate().step_by(2) {
        columns.push(column(heading, &|row| metric(row.percentiles[at])));
    }
    for (at, (_, heading)) in LOADS.iter().enumerate() {
        columns.push(column(heading, &|row| {
            row.loads[at].map_or(format::MISSING.to_owned(), |own| format::utilisation(own.value))
        }));
    }
    columns.push(Column::long_text("errors", rows.iter().map(failures).collect()));
    columns.retain(Column::has_content);
    if columns.is_empty() {
        return Markup::default();
    }
    if !kind.is_empty() {
        let names: Vec<&str> = rows.iter().map(|row| row.subject).collect();
        columns = name_columns(kind, &names, ranking).into_iter().chain(columns).collect();
    }
    table(caption, &columns)
}

fn shown(metric: &MetricValue) -> String {
    format::with_margin(metric.value, metrics_by_subject::interval(metric), &metric.metric.unit)
}

fn format_count(metric: Option<&MetricValue>) -> String {
    metric.map_or(format::MISSING.to_owned(), |metric| format::count(metric.value))
}

/// Formats the errors of a row: "timeout 1,203, queue-full 88".
fn failures(row: &Row<'_>) -> String {
    let reason = |(reason, count): &(&str, f64)| format!("{reason} {}", format::count(*count));
    match row.failed.is_empty() {
        true => format::MISSING.to_owned(),
        false => row.failed.iter().map(reason).collect::<Vec<_>>().join(", "),
    }
}

/// A collapsed table of every metric with its confidence interval.
pub(super) fn all_metrics(results: &Results) -> Markup {
    let mut shown: Vec<&MetricValue> = results.figures.iter().collect();
    if shown.len() > METRICS_MAX {
        Ranking::new(results).sort(&mut shown, |&metric| ((&metric.metric.kind, &metric.metric.subject), 0.0));
        shown.order_by_key(|metric| metric.metric.kind != "run");
    }
    let more = shown.split_off(shown.len().min(METRICS_MAX)).len();
    let subject =
        |own: &&MetricValue| if own.metric.subject.is_empty() { &own.metric.kind } else { &own.metric.subject }.clone();
    let values = Vec::from_iter(shown.iter().map(|metric| value_and_bounds(metric, results.replications)));
    let numbers =
        |heading: &str, at: usize| Column::numbers(heading, values.iter().map(|own| own[at].clone()).collect());
    let columns = [
        Column::names("subject", shown.iter().map(subject).collect()),
        Column::text("metric", shown.iter().map(|own| own.metric.name.clone()).collect()),
        numbers("value", 0),
        numbers("lower bound", 1),
        numbers("upper bound", 2),
    ];
    html! {
        details id="all" {
            summary { "All " (results.figures.len()) " metrics, with 95% confidence intervals" }
            (table("", &columns))
            @if more > 0 { p.about { "See summary.csv for " (format::plural(more as f64, "more metric")) "." } }
        }
    }
}

/// Formats a metric's value and confidence bounds, hiding any that are distorted by the one-hour [placeholder] latency
/// of failed requests.
pub(super) fn value_and_bounds(metric: &MetricValue, replications: u32) -> [String; 3] {
    let name = &metric.metric.name;
    let unit = &metric.metric.unit;
    let includes_placeholder = failed_request_latency::is_in_mean(name, metric.value, metric.high, replications);
    let replacement = failed_request_latency::text(name).filter(|_| includes_placeholder);
    // Hide confidence bounds that the one-hour placeholder latency of failed requests may have inflated. A single run's
    // interval is computed from at most `BATCHES_MAX` batch means. If one of them is the placeholder, the half-width is
    // at least one hour divided by `BATCHES_MAX`.
    let is_inflated = metric
        .high
        .is_some_and(|high| failed_request_latency::is_placeholder(name, (high - metric.value) * BATCHES_MAX));
    let bound = |bound: Option<f64>| match bound.filter(|_| !includes_placeholder && !is_inflated) {
        Some(bound) => format::quantity(bound, unit),
        None => format::MISSING.to_owned(),
    };
    let value = replacement.map_or_else(|| format::quantity(metric.value, unit), str::to_owned);
    [value, bound(metric.low), bound(metric.high)]
}
