//! Reads the CSV that Grafana exports from a panel: a `Time` column, and one column for each series.
//!
//! A column is a request rate unless its heading or the name of the file says otherwise.

use std::collections::{BTreeMap, BTreeSet};

use gameday_files::CSV_DELIMITERS;

use super::classify::{self, Class, Unused};
use super::interval_amounts::Series;
use super::known_families::Role;
use super::labels::{HINT, Labels, is_in};
use super::row_times::RowTimes;
use super::store::Name;
use super::{File, exposition};

/// Column headings that identify a CSV file as an access log rather than a Grafana export.
const LOG_COLUMNS: &str = "method path url uri status line message msg level request";

/// Whether a line is the header of an export, or the `sep=,` that precedes it in an export for Excel.
pub(crate) fn is_csv_header(text: &str) -> bool {
    let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    Table::new(text).is_some()
        || text.strip_prefix("sep=").is_some_and(|rest| matches!(rest, "," | ";" | "\t" | "|" | ""))
}

/// The columns of an export.
#[derive(Debug)]
pub(super) struct Table {
    separator: char,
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
    /// Creates an empty table from a header line. `None` if the line is not the header of a Grafana export.
    pub(super) fn new(header: &str) -> Option<Self> {
        CSV_DELIMITERS.map(char::from).into_iter().find_map(|separator| {
            let mut fields = fields(header, separator);
            // Some exports end every line with a separator.
            while fields.pop_if(|field| field.is_empty()).is_some() {}
            let lower: Vec<String> = fields.iter().map(|field| field.to_lowercase()).collect();
            let time = lower.iter().position(|heading| heading == "time")?;
            fields.remove(time);
            let is_valid = !fields.is_empty() && !lower.iter().any(|heading| is_in(LOG_COLUMNS, heading));
            let headings = (lower != ["series", "time", "value"]).then_some(fields);
            is_valid.then(|| Self { separator, time, headings, columns: BTreeMap::new(), times: RowTimes::default() })
        })
    }

    /// Reads a row and returns whether it is valid: it needs a time, and either a number or only empty cells.
    pub(super) fn row(&mut self, text: &str) -> bool {
        let mut fields = fields(text, self.separator);
        if self.time >= fields.len() {
            return false;
        }
        let time = fields.remove(self.time);
        let columns = self.headings.as_ref().map_or(2, Vec::len);
        while fields.len() > columns && fields.pop_if(|field| field.is_empty()).is_some() {}
        let (headings, cells) = match (&self.headings, &fields[..]) {
            (Some(headings), cells) if cells.len() <= headings.len() => (&headings[..], cells),
            (None, [heading, cell]) => (std::slice::from_ref(heading), std::slice::from_ref(cell)),
            _ => return false,
        };
        let Some(row) = self.times.add(&time) else { return false };
        let mut has_number = false;
        let mut is_empty = true;
        for (index, (heading, cell)) in headings.iter().zip(cells).enumerate() {
            let column = self.columns.entry((heading.clone(), index)).or_default();
            match value(cell, self.separator) {
                Some((value, unit)) => {
                    has_number = true;
                    column.values.push((row, value));
                    column.unit = if unit == Unit::Plain { column.unit } else { unit };
                }
                None => is_empty &= cell.is_empty() || is_in("null undefined NaN -", cell),
            }
        }
        has_number || is_empty
    }

    /// Moves the columns into the file's store.
    pub(super) fn finish(self, file: &mut File, warnings: &mut BTreeSet<String>) {
        let times = self.times.finish(&file.name, warnings);
        let is_served = |heading: &str| parse_heading(heading).1.outcome().is_some_and(|outcome| !outcome.is_failure);
        let has_successes = self.columns.keys().any(|(heading, _)| is_served(heading));
        let mut seen = BTreeSet::new();
        for ((heading, index), column) in self.columns {
            let shown = format!("{heading} in {}", file.name);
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

/// Splits a row. A quote inside a quoted field is doubled.
fn fields(row: &str, separator: char) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut is_quoted = false;
    let mut characters = row.chars().peekable();
    while let Some(c) = characters.next() {
        match c {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => field.push('"'),
            '"' if is_quoted || field.trim().is_empty() => is_quoted = !is_quoted,
            _ if c == separator && !is_quoted => fields.push(std::mem::take(&mut field).trim().to_owned()),
            _ => field.push(c),
        }
    }
    fields.push(field.trim().to_owned());
    fields
}

/// Reads a value that may be formatted, such as `1.2K req/s` or `35 ms`, in requests per second or in seconds.
fn value(cell: &str, separator: char) -> Option<(f64, Unit)> {
    if let Ok(value) = cell.parse() {
        return Some((value, Unit::Plain));
    }
    let (digits, unit) =
        cell.split_at(cell.find(|c: char| !c.is_ascii_digit() && c != '.' && c != ',').unwrap_or(cell.len()));
    // Treat the last comma as a decimal mark if no point follows it and it is not a thousands separator, as in
    // `1.234,5`.
    let is_decimal =
        digits.rsplit_once(',').is_some_and(|(_, end)| !end.contains('.') && (separator == ';' || end.len() != 3));
    let digits = if is_decimal { digits.replace('.', "").replace(',', ".") } else { digits.replace(',', "") };
    let value: f64 = digits.parse().ok()?;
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
