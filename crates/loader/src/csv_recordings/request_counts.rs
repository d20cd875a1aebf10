//! Reads request counts or rates per interval, such as a panel that Grafana has exported.

use gameday_files::dates::DayOrder;
use models::traffic::CountTrace;
use sim_core::{SimDuration, Time};

use super::rows::{Rows, is_same};
use super::{FileError, REQUESTS_MAX, UNITS, check_order, csv_cells, time};
use crate::data_files::DataFiles;

/// The column names that are recognised as holding dates.
const DATE_COLUMNS: [&str; 4] = ["time", "timestamp", "date", "datetime"];

/// The column with the start of each interval.
#[derive(Clone, Copy)]
pub(super) enum Clock {
    /// A column of elapsed times. Holds the column's index, and the length of its unit in nanoseconds.
    Elapsed(usize, u64),
    Dates(usize),
}

fn clock(index: usize, name: &str) -> Option<Clock> {
    let unit = UNITS.iter().find(|(suffix, _)| is_same(name, &format!("t{suffix}")));
    let is_date = DATE_COLUMNS.iter().any(|known| is_same(name, known));
    unit.map(|(_, nanos)| Clock::Elapsed(index, *nanos)).or(is_date.then_some(Clock::Dates(index)))
}

/// Opens `file`, and returns its clock and the index of `column`.
pub(super) fn open_counts(folder: DataFiles<'_>, file: &str, column: &str) -> Result<(Rows, Clock, usize), FileError> {
    let mut rows = Rows::open(folder, file, &|name| matches!(clock(0, name), Some(Clock::Elapsed(..))))?;
    if !rows.header.names.iter().any(|name| matches!(clock(0, name), Some(Clock::Elapsed(..)))) {
        rows = Rows::open(folder, file, &|name| clock(0, name).is_some())?;
    }
    let clocks = rows.header.names.iter().enumerate().filter_map(|(index, name)| clock(index, name));
    let no_time = "no time column t_s, t_ms, t_us or t_ns, and no column Time with dates";
    let clock = clocks.min_by_key(|clock| matches!(clock, Clock::Dates(_))).ok_or_else(|| rows.missing(no_time))?;
    let values = match (rows.column(column), clock) {
        // If the default column `requests` is missing, use the only value column. Grafana names that column after the
        // panel's query.
        (Err(_), Clock::Dates(time)) if rows.header.names.len() == 2 && column == "requests" => 1 - time,
        (found, _) => found?,
    };
    Ok((rows, clock, values))
}

/// Reads the requests per interval from `column`. `file` is relative to the scenario's `folder`.
pub(crate) fn read_counts(folder: DataFiles<'_>, file: &str, column: &str) -> Result<CountTrace, FileError> {
    let (mut rows, clock, values) = open_counts(folder, file, column)?;
    let interval = match clock {
        Clock::Elapsed(index, nanos) => interval(&mut rows, &mut |rows| time(rows, index, nanos))?,
        Clock::Dates(index) => date_interval(&mut rows, index)?,
    };
    let period = period(&mut rows, values, matches!(clock, Clock::Dates(_)))?;
    let counts = counts(&mut rows, values, period, interval)?;
    if interval * counts.len() as u64 == SimDuration::MAX {
        return Err(rows.error_at(None, "the trace is longer than 584 years"));
    }
    Ok(CountTrace { interval, counts })
}

/// The time between two rows, which must be the same throughout.
fn interval(
    rows: &mut Rows,
    start: &mut dyn FnMut(&Rows) -> Result<Time, FileError>,
) -> Result<SimDuration, FileError> {
    let mut interval = None;
    let mut last = None;
    rows.rewind();
    while rows.advance()? {
        let begin = start(rows)?;
        if let Some(last) = last.replace(begin) {
            check_order(rows, last, begin)?;
            let length = begin.since(last);
            let expected = *interval.get_or_insert(length);
            if length != expected || length == SimDuration::ZERO {
                return Err(rows.row_error(format!(
                    "intervals must be equal and non-zero: the previous one is {length}, the first is {expected}"
                )));
            }
        }
    }
    let found = if last.is_none() { "only a header" } else { "a single interval" };
    let short = format!("the file contains {found}; at least two intervals are required to determine their length");
    interval.ok_or_else(|| rows.error_at(None, short))
}

/// Returns the interval between rows with dates. It tries both day-first and month-first dates to find the order that
/// gives equal intervals.
fn date_interval(rows: &mut Rows, index: usize) -> Result<SimDuration, FileError> {
    let mut read = |order| {
        let mut first = None;
        interval(rows, &mut |rows| {
            let text = rows.quote(rows.cell(index));
            let nanos = csv_cells::timestamp(rows.cell(index), order).ok_or_else(|| {
                let message = "the time is not a date such as 2026-01-05 10:00:00, or a Unix time; for elapsed time, \
                               name the column t_s, t_ms, t_us or t_ns";
                rows.row_error(message.to_owned())
            })?;
            let elapsed = u64::try_from(nanos - *first.get_or_insert(nanos));
            elapsed
                .map(Time::from_nanos)
                .map_err(|_| rows.row_error(format!("not sorted: {text} is before the first row")))
        })
    };
    match (read(DayOrder::MonthFirst), read(DayOrder::DayFirst)) {
        (Ok(month_first), Ok(day_first)) if month_first != day_first => Err(rows.header_error(
            "the dates are ambiguous: they can start with the day or the month; write them as 2026-01-05".to_owned(),
        )),
        (Err(_), Ok(interval)) => Ok(interval),
        (found, _) => found,
    }
}

/// Returns the time unit of a column of rates, in seconds, such as 60 for requests per minute. Returns `None` if the
/// column holds counts.
fn period(rows: &mut Rows, index: usize, has_dates: bool) -> Result<Option<f64>, FileError> {
    let name = rows.header.names[index].to_ascii_lowercase();
    let mut period = csv_cells::period(&name);
    let mut is_whole = true;
    if !has_dates {
        return Ok(period);
    }
    rows.rewind();
    while rows.advance()? {
        let (value, unit) = value(rows, index)?;
        period = unit.or(period);
        is_whole &= value.fract() == 0.0;
    }
    let is_count = name.ends_with("count") || name.contains("increase(");
    match period {
        None if is_count => Ok(None),
        None if is_whole => Err(rows.header_error(format!(
            "column {:?} is ambiguous: it can hold requests per second or per interval; name it requests_per_s or \
             requests_count",
            rows.quote(&rows.header.names[index])
        ))),
        _ => Ok(period.or(Some(1.0))),
    }
}

/// Parses column `index` of the current row. Returns the value and, if its unit is a rate, the rate's period in
/// seconds.
pub(super) fn value(rows: &Rows, index: usize) -> Result<(f64, Option<f64>), FileError> {
    let (number, unit) = rows.quantity(index, "count")?;
    let (factor, period) = csv_cells::unit(unit).ok_or_else(|| rows.not_a_number(index))?;
    Ok((number * factor, period))
}

/// Reads the whole number of requests in each interval. Rounding remainders carry over to the next interval.
fn counts(rows: &mut Rows, index: usize, period: Option<f64>, interval: SimDuration) -> Result<Vec<u64>, FileError> {
    // Require whole numbers only for plain counts. Rates have fractions, and so does `increase()`, which Prometheus
    // extrapolates.
    let is_exact = period.is_none() && !rows.header.names[index].contains("increase(");
    let mut counts = Vec::new();
    let mut total = 0_u64;
    let mut carried = 0.0;
    rows.rewind();
    while rows.advance()? {
        let requests = if is_exact {
            rows.count(index)?
        } else {
            let exact = value(rows, index)?.0 * period.map_or(1.0, |period| interval.as_secs_f64() / period) + carried;
            carried = exact - exact.round();
            rows.whole(index, exact.round())?
        };
        total = total.saturating_add(requests);
        if total > REQUESTS_MAX {
            return Err(rows.row_error(format!("too many requests: {total} so far, the limit is 2^53")));
        }
        counts.push(requests);
    }
    Ok(counts)
}
