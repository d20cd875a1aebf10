//! Writes results as CSV: one table of all metrics, and one file per time series.
//!
//! These files are for other programs. A number is the shortest decimal that parses back to the same float, and a
//! missing value is an empty cell. [`crate::terminal`] and [`crate::html`] show rounded values.
//!
//! Spreadsheets execute text that starts like a formula, so such a cell is prefixed with an apostrophe, as OWASP
//! advises (CSV Injection). Numbers are never prefixed.

mod study;

use std::borrow::Cow;
use std::fmt::Write as _;

use sim_core::metric_value::Metric;
use sim_core::results::{Results, Series};
pub use study::{configurations, study};

/// Formats all metrics as CSV, one per row: `kind,subject,metric,value,low,high,unit`.
pub fn summary(results: &Results) -> String {
    let mut table = Table::new(["kind", "subject", "metric", "value", "low", "high", "unit"]);
    for metric in &results.figures {
        let Metric { kind, subject, name, unit, .. } = &metric.metric;
        let ends = [Some(metric.value), metric.low, metric.high].map(|end| number(end.unwrap_or(f64::NAN)));
        let [value, low, high] = &ends;
        table.row([kind, subject, name, value, low, high, unit]);
    }
    table.text()
}

/// Formats one time series as CSV, with one row per interval for each service, workload or other subject:
/// `t_s,<kind>,<columns>`.
///
/// A series about the whole run (kind "run") omits the `<kind>` column.
pub fn series(series: &Series) -> String {
    let named = series.kind != "run";
    let mut header = vec!["t_s"];
    header.extend(named.then_some(series.kind.as_str()));
    header.extend(series.columns.iter().map(|column| column.name.as_str()));
    // Numbers need no quoting, so only the header and the names pass through the CSV writer.
    let mut text = Table::new(header).text();
    let mut times: &[f64] = &[];
    let mut time_cells: Vec<String> = Vec::new();
    for group in &series.groups {
        if group.t_s != times {
            (times, time_cells) = (&group.t_s, group.t_s.iter().copied().map(number).collect());
        }
        let subject = if named { Table::new(["", &group.subject]).text() } else { String::new() };
        for (at, time) in time_cells.iter().enumerate() {
            text.push_str(time);
            text.push_str(subject.strip_suffix('\n').unwrap_or_default());
            for column in &group.values {
                text.push(',');
                push_number(&mut text, column.get(at).copied().unwrap_or(f64::NAN));
            }
            text.push('\n');
        }
    }
    text
}

/// Formats every time series as CSV, and returns (file name, text) pairs. Files are named after their series. If
/// several series share a name, the kind is appended, except for the series about the whole run: `traffic.csv`,
/// `traffic-by-workload.csv`.
pub fn all_series(results: &Results) -> Vec<(String, String)> {
    results.series.iter().map(|entry| (format!("{}.csv", file_stem(results, entry)), series(entry))).collect()
}

/// The file name of `series`, without its extension.
pub(crate) fn file_stem(results: &Results, series: &Series) -> String {
    let is_shared = results.series.iter().filter(|other| other.name == series.name).count() > 1;
    if series.kind != "run" && is_shared { format!("{}-by-{}", series.name, series.kind) } else { series.name.clone() }
}

/// Formats every non-empty table as CSV, and returns (file name, text) pairs.
pub fn all_tables(results: &Results) -> Vec<(String, String)> {
    let tables = crate::tables::tables(results).into_iter().filter(|table| !table.rows.is_empty());
    let text = |table: &crate::tables::Table| {
        let mut written = Table::new(&table.columns);
        table.rows.iter().for_each(|row| written.row(row));
        written.text()
    };
    tables.map(|table| (format!("{}.csv", table.name), text(&table))).collect()
}

/// Formats `value` as the shortest decimal that parses back to it. NaN becomes an empty string, and negative zero
/// becomes `0`.
fn number(value: f64) -> String {
    let mut text = String::new();
    push_number(&mut text, value);
    text
}

/// Appends `value` in the format of [`number`]. Whole values, which are the majority, are formatted as integers because
/// that is several times faster.
fn push_number(text: &mut String, value: f64) {
    // Writing to a String cannot fail.
    let _ = match value as i32 {
        _ if value.is_nan() => Ok(()),
        0 if value == 0.0 => text.write_char('0'),
        whole if f64::from(whole) == value => write!(text, "{whole}"),
        _ => write!(text, "{value}"),
    };
}

/// Prefixes `cell` with an apostrophe if a spreadsheet would treat it as a formula.
fn escape_formula(cell: &str) -> Cow<'_, str> {
    let like_formula = cell.starts_with(['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠']);
    match like_formula && cell.parse::<f64>().is_err() {
        true => Cow::Owned(format!("'{cell}")),
        false => Cow::Borrowed(cell),
    }
}

/// A CSV writer in memory, which cannot fail.
struct Table(csv::Writer<Vec<u8>>);

impl Table {
    fn new(header: impl IntoIterator<Item: AsRef<str>>) -> Table {
        let mut table = Table(csv::Writer::from_writer(Vec::new()));
        table.row(header);
        table
    }

    fn row(&mut self, cells: impl IntoIterator<Item: AsRef<str>>) {
        let written =
            cells.into_iter().try_for_each(|cell| self.0.write_field(escape_formula(cell.as_ref()).as_bytes()));
        written.and_then(|()| self.0.write_record(None::<&[u8]>)).expect("rows of one width, written to memory");
    }

    fn text(self) -> String {
        let bytes = self.0.into_inner().expect("writing to memory cannot fail");
        String::from_utf8(bytes).expect("all fields are UTF-8")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    #[test]
    fn csv_headers_are_stable() {
        let results = run_fixtures::outage();
        assert_eq!(summary(&results).lines().next(), Some("kind,subject,metric,value,low,high,unit"));
        let files = all_series(&results);
        let headers: Vec<String> =
            files.iter().map(|(file, text)| format!("{file}: {}", text.lines().next().unwrap_or_default())).collect();
        insta::assert_snapshot!(headers.join("\n"), @r"
        traffic.csv: t_s,offered,ok,failed
        traffic-by-workload.csv: t_s,workload,offered,ok,failed
        latency.csv: t_s,workload,p50,p95,p99
        calls.csv: t_s,service,calls,ok,failed
        service_latency.csv: t_s,service,p50,p95,p99
        utilisation.csv: t_s,service,busy,cpu
        queue.csv: t_s,service,waiting,in_flight
        replicas.csv: t_s,service,desired,ready
        ");
    }

    #[test]
    fn numbers_use_the_shortest_decimal_and_nan_is_empty() {
        let shown = [0.1 + 0.2, 1e21, -0.0, 1.0 / 3.0, 5.0, f64::NAN].map(number);
        assert_eq!(shown.join(" "), "0.30000000000000004 1000000000000000000000 0 0.3333333333333333 5 ");
    }

    #[test]
    fn series_csv_quotes_names_and_uses_each_groups_own_timestamps() {
        let group = |subject: &str, t_s: &[f64], values: &[f64]| sim_core::results::Group {
            subject: subject.to_owned(),
            t_s: t_s.to_vec(),
            values: vec![values.to_vec()],
        };
        let groups = vec![
            group("a,\"b\"\n", &[0.5, 1.0], &[-3.0, f64::NAN]),
            group("=1", &[2.0], &[3e9]),
            group("", &[2.0], &[0.25]),
        ];
        assert_eq!(
            series(&Series::new("s", "service", &[("x", "")], groups)),
            "t_s,service,x\n0.5,\"a,\"\"b\"\"\n\",-3\n1,\"a,\"\"b\"\"\n\",\n2,'=1,3000000000\n2,,0.25\n"
        );
    }

    #[test]
    fn formula_like_names_are_escaped_but_numbers_are_not() {
        let names = ["=HYPERLINK(\"evil\")", "+cmd", "-1+2", "@SUM(A1)", "\t=1", "shop-1", ""];
        assert_eq!(names.map(escape_formula).join(" "), "'=HYPERLINK(\"evil\") '+cmd '-1+2 '@SUM(A1) '\t=1 shop-1 ");
        let numbers = [-3.2, -1e-9, f64::NEG_INFINITY].map(number);
        assert_eq!(numbers.each_ref().map(|text| escape_formula(text)), numbers.each_ref().map(Cow::from));
    }

    #[test]
    fn summary_csv_with_special_characters_in_names_round_trips() {
        let mut results = run_fixtures::outage();
        results.figures[0].metric.subject = "a,\"b\"\nc".to_owned();
        let text = summary(&results);
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        let rows: Vec<csv::StringRecord> = reader.records().collect::<Result<_, _>>().expect("well-formed");
        assert_eq!(rows.len(), results.figures.len());
        for (row, metric) in rows.iter().zip(&results.figures) {
            assert_eq!(&row[1], metric.metric.subject);
            assert_eq!(row[3].parse::<f64>().ok(), Some(metric.value));
        }
    }
}
