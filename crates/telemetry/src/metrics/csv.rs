//! Reads the CSV that Grafana exports from a panel: a `Time` column, and one column for each series.
//!
//! A column is a request rate unless its heading or the name of the file says otherwise.

use std::collections::{BTreeMap, BTreeSet};

use gameday_files::csv::{self, Header, StringRecord};
use gameday_files::numbers::{self, Decimal};

use super::classify::{self, Class, Unused};
use super::interval_amounts::Series;
use super::known_families::Role;
use super::labels::{HINT, Labels, is_in};
use super::row_times::RowTimes;
use super::store::Name;
use super::{File, exposition};

/// Column headings that identify a CSV file as an access log rather than a Grafana export.
const LOG_COLUMNS: &str = "method path url uri status line message msg level request";
/// A row with a time must be among this many after a header that has a title above it.
const ROWS_BEFORE_TIME_MAX: usize = 3;

/// The header of the export that begins with `start`. `None` if it is not one.
pub(crate) fn export_header(start: &str) -> Option<Header> {
    let is_header = |row: &StringRecord| {
        let is_log = row.iter().any(|heading| is_in(LOG_COLUMNS, &heading.to_lowercase()));
        time_column(row).is_some() && csv::filled(row) > 1 && !is_log
    };
    let header = Header::find(start, &is_header)?;

    // Further down, the word can also be part of a log, so a time must follow it.
    let mut rows = header.rows(start.as_bytes()).into_records().map_while(Result::ok).filter(|row| !csv::is_blank(row));
    let time = time_column(&header.names)?;
    let has_time = |row: StringRecord| row.get(time).is_some_and(|cell| RowTimes::default().add(cell).is_some());
    (header.line == 1 || rows.by_ref().take(ROWS_BEFORE_TIME_MAX).any(has_time)).then_some(header)
}

fn time_column(header: &StringRecord) -> Option<usize> {
    header.iter().position(|heading| unquoted(heading).eq_ignore_ascii_case("time"))
}

/// The columns of an export.
#[derive(Debug)]
pub(super) struct Table {
    delimiter: u8,
    /// The decimal separator of the values that show one, if they all agree.
    decimal: Option<Decimal>,
    /// The index of the `Time` column.
    time: usize,
    /// The column headings other than `Time`. `None` for Grafana's older layout, `Series;Time;Value`.
    headings: Option<Vec<String>>,
    columns: BTreeMap<(String, usize), Column>,
    times: RowTimes,
}

#[derive(Debug, Default)]
struct Column {
    /// Each value with the index of its row.
    values: Vec<(usize, f64)>,
    unit: Unit,
    /// The lines of the cells that hold text.
    lines_with_text: Vec<u64>,
}

/// The unit of a formatted value.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Unit {
    #[default]
    Plain,
    Seconds,
    /// A percentage, a size or another unit that is not a rate.
    Other,
}

impl Table {
    /// Reads the export `text`, which has this `header`. Calls `on_row` with each line and whether it is valid.
    pub(super) fn read(text: &str, header: &Header, on_row: &mut dyn FnMut(u64, bool)) -> Table {
        let time = time_column(&header.names).expect("an export has a time");
        let is_long = header.names.iter().map(str::to_lowercase).eq(["series", "time", "value"]);
        let headings = (!is_long).then(|| without(&header.names, time).into_iter().map(str::to_owned).collect());

        let mut shown = Vec::new();
        for_each_row(text, header, &mut |_, row| {
            for cell in without(row, time).into_iter().skip(usize::from(is_long)) {
                // A remark such as "2,5 h outage" is not a value.
                let is_value = |own: &Decimal| value(cell, *own).is_some_and(|(_, unit)| unit != Unit::Other);
                shown.extend(Decimal::shown_by(cell).filter(|own| !shown.contains(own) && is_value(own)));
            }
        });
        let decimal = if let [only] = shown[..] { Some(only) } else { None };

        let mut table = Table {
            delimiter: header.delimiter,
            decimal,
            time,
            headings,
            columns: BTreeMap::new(),
            times: RowTimes::default(),
        };
        for_each_row(text, header, &mut |line, row| on_row(line, table.add(row, line)));
        table
    }

    /// The number in `cell`. Only one such as `1,200` needs the rest of the file to be read.
    fn value(&self, cell: &str) -> Option<(f64, Unit)> {
        let usual = if self.delimiter == b';' && cell.contains(',') { Decimal::Comma } else { Decimal::Point };
        value(cell, Decimal::shown_by(cell).or(self.decimal).unwrap_or(usual))
    }

    /// Adds a row and returns whether it is valid: it needs a time, and either a number or only empty cells.
    fn add(&mut self, row: &StringRecord, line: u64) -> bool {
        let Some(time) = row.get(self.time) else { return false };
        let mut cells = without(row, self.time);
        let columns = self.headings.as_ref().map_or(2, Vec::len);
        while cells.len() > columns && cells.pop_if(|cell| cell.is_empty()).is_some() {}
        let named = match (&self.headings, &cells[..]) {
            (Some(headings), cells) if cells.len() <= headings.len() => {
                // A column without a heading, such as the index of a data frame, is not a series.
                let all = headings.iter().cloned().zip(cells.iter().copied());
                Vec::from_iter(all.filter(|(heading, _)| !heading.is_empty() || headings.len() == 1))
            }
            (None, [heading, cell]) => vec![((*heading).to_owned(), *cell)],
            _ => return false,
        };
        let Some(row) = self.times.add(unquoted(time)) else { return false };

        let values = Vec::from_iter(named.iter().map(|(_, cell)| self.value(cell)));
        let has_number = values.iter().any(Option::is_some);
        let mut has_text = false;
        for (index, ((heading, cell), value)) in named.into_iter().zip(values).enumerate() {
            let column = self.columns.entry((heading, index)).or_default();
            if let Some((value, unit)) = value {
                column.values.push((row, value));
                column.unit = if unit == Unit::Plain { column.unit } else { unit };
            } else if !cell.is_empty() && !is_in("null undefined NaN -", cell) {
                has_text = true;
                // A row without any number is reported as a whole.
                column.lines_with_text.extend(has_number.then_some(line));
            }
        }
        has_number || !has_text
    }

    /// Moves the columns into the file's store.
    pub(super) fn finish(self, file: &mut File, warnings: &mut BTreeSet<String>) {
        let times = self.times.finish(&file.name, warnings);
        let is_served = |heading: &str| parse_heading(heading).1.outcome().is_some_and(|outcome| !outcome.is_failure);
        let has_successes = self.columns.keys().any(|(heading, _)| is_served(heading));
        let mut seen = BTreeSet::new();
        for ((heading, index), column) in self.columns {
            let shown = format!("{heading} in {}", file.name);
            if let Some(first) = column.lines_with_text.first().filter(|_| !column.values.is_empty()) {
                let count = column.lines_with_text.len();
                warnings.insert(format!(
                    "the column {shown} has text instead of a number in {count} of its rows, first in line {first}; \
                     those cells were left out"
                ));
            }
            let (name, mut labels) = parse_heading(&heading);
            if !seen.insert(heading) {
                labels.set("__column__", &index.to_string());
            }
            let points = column.values.iter().filter_map(|&(row, value)| Some((times[row]?, value))).collect();
            let series = Series { points, ..Series::default() };
            match column_class(file, &name, &mut labels, has_successes, &shown)
                .map(|class| with_unit(class, column.unit))
            {
                Some(Some(class)) => file.store.add(&class, labels, series, &file.name),
                Some(None) => file.store.reject(&shown, Unused::Unrelated),
                None => {}
            }
        }
    }
}

/// Splits a heading into a name and labels. A status or a path becomes a label.
fn parse_heading(heading: &str) -> (String, Labels) {
    let (mut name, mut labels) = match exposition::selector(heading) {
        Some((name, labels, "")) => (name, labels),
        _ => (heading.to_owned(), Labels::default()),
    };
    let is_status = name.len() == 3
        && name.starts_with(['1', '2', '3', '4', '5'])
        && name.chars().all(|c| c.is_ascii_digit() || c.eq_ignore_ascii_case(&'x'));
    if is_status {
        labels.set("code", &std::mem::take(&mut name));
    } else if name.starts_with('/') || name.contains(" /") && !name.ends_with("/s") {
        labels.set("route", &std::mem::take(&mut name));
    }
    (name, labels)
}

fn column_class(file: &mut File, name: &str, labels: &mut Labels, has_successes: bool, shown: &str) -> Option<Class> {
    if !name.is_empty() && !name.contains(' ') && name.contains('_') && *labels != Labels::default() {
        return file.store.classify(Name::Metric(name), labels, false);
    }
    // Take the panel's title from the file name, which Grafana writes as `PANEL-data-DATE`.
    let panel = file.stem.split("-data-").next().unwrap_or_default();
    let is_error = !has_successes && labels.outcome().is_some_and(|outcome| outcome.is_failure);
    let subject = classify::subject(name);
    let title = match () {
        () if is_error => format!("{panel} errors"),
        () if classify::names_quantity(name) => format!("{} {name}", classify::subject(panel)),
        // Give a total column a title of its own, so that it is not added to the columns that it sums.
        () if is_in("total all sum", &name.to_lowercase()) && classify::names_quantity(panel) => {
            format!("{panel} total")
        }
        () if classify::names_quantity(panel) => panel.to_owned(),
        () if subject.is_empty() && !name.is_empty() => format!("{panel} {name} requests"),
        () => format!("{panel} requests"),
    };
    let class = file.store.classify(Name::Title { title: &title, shown }, labels, false)?;
    if classify::names_quantity(name) {
        labels.set(HINT, &subject);
    } else if !subject.is_empty() {
        labels.set("service", name);
    }
    Some(class)
}

/// Applies the unit of a column's values to its classification. `None` if the unit does not fit what the column
/// measures.
fn with_unit(mut class: Class, unit: Unit) -> Option<Class> {
    match (unit, class.kind.role) {
        (Unit::Plain, _) => {}
        (Unit::Seconds, Role::Latency) => (class.kind.unit, class.family) = (Some(1.0), "formatted quantiles".into()),
        _ => return None,
    }
    Some(class)
}

/// Calls `visit` with each row below `header`, and with its line. A row is one line, so an unclosed quote ends there.
fn for_each_row(text: &str, header: &Header, visit: &mut dyn FnMut(u64, &StringRecord)) {
    let records = |text| csv::reader(str::as_bytes(text), header.delimiter).into_records().flatten();
    let after = |text, lines: u64| str::splitn(text, lines as usize + 1, '\n').nth(lines as usize).unwrap_or_default();

    let mut lines_before = header.line;
    let mut rest = after(text, header.line);
    let mut rows = records(rest);
    while let Some(mut row) = rows.next() {
        let line_in_rest = csv::line_of(&row, rest.as_bytes());
        let line = lines_before + line_in_rest;
        if row.as_slice().contains('\n') {
            let first_line = after(rest, line_in_rest - 1).lines().next().unwrap_or_default();
            row = records(first_line).next().unwrap_or_default();
            lines_before = line;
            rest = after(rest, line_in_rest);
            rows = records(rest);
        }
        if !csv::is_blank(&row) {
            visit(line, &row);
        }
    }
}

/// The cells of `row`, apart from that in the column `time`.
fn without(row: &StringRecord, time: usize) -> Vec<&str> {
    row.iter().enumerate().filter(|(index, _)| *index != time).map(|(_, cell)| unquoted(cell)).collect()
}

/// A cell without the quotes that it keeps if a space precedes them.
fn unquoted(cell: &str) -> &str {
    cell.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(cell)
}

/// Reads a value that may be formatted, such as `1.2K req/s` or `35 ms`, in requests per second or in seconds.
fn value(cell: &str, decimal: Decimal) -> Option<(f64, Unit)> {
    if let Some(value) = cell.parse().ok().filter(|_| decimal == Decimal::Point) {
        return Some((value, Unit::Plain));
    }
    let (value, unit) = numbers::number(cell, decimal).ok()?;
    let unit = unit.trim().replace(['µ', 'μ'], "u");
    if let Some(seconds) = classify::unit_of(&unit).or(is_in("min mins", &unit).then_some(60.0)) {
        return Some((value * seconds, Unit::Seconds));
    }
    let prefixes = [("K", 1e3), ("k", 1e3), ("Mil", 1e6), ("M", 1e6)];
    let scaled = prefixes.iter().find_map(|(prefix, factor)| Some((unit.strip_prefix(prefix)?.trim(), value * factor)));
    Some(match scaled.unwrap_or((&unit, value)) {
        ("" | "req/s" | "reqps" | "rps" | "ops/s" | "ops" | "c/s" | "/s", value) => (value, Unit::Plain),
        ("req/m" | "req/min" | "rpm" | "ops/m" | "c/m", value) => (value / 60.0, Unit::Plain),
        (_, value) => (value, Unit::Other),
    })
}
