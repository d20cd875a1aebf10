//! Reads recorded traffic and durations from CSV files with a header row.
//!
//! The name of a time column ends in its unit: `t_s`, `t_ms`, `t_us` or `t_ns`. Errors give the file and line.
//! Compressed files are not supported. Pipes and devices are rejected, because they may never end.
//!
//! Diagnostics may appear in CI logs, and a recording may be a log with personal data. An error therefore quotes only a
//! number or the name of a column that is read. A scenario may be untrusted, so it quotes nothing of a file outside the
//! scenario's folder.

mod copy;
mod csv_cells;
mod request_counts;
mod rows;

use std::io::{self, Read};

use models::traffic::TimeTrace;
use sim_core::{SimDuration, Time};

pub(crate) use self::copy::{Columns, copy};
pub(crate) use self::request_counts::read_counts;
use self::rows::{Rows, is_same};
use crate::data_files::DataFiles;

/// The size limit for a text file, such as a rule file, in bytes.
const TEXT_MAX: u64 = 1 << 24;

/// The unit suffixes allowed in a time column's name, each with the unit's length in nanoseconds.
const UNITS: [(&str, u64); 4] = [("_s", 1_000_000_000), ("_ms", 1_000_000), ("_us", 1_000), ("_ns", 1)];

/// The maximum number of requests in a recording. An `f64` cannot represent larger counts exactly.
const REQUESTS_MAX: u64 = 1 << 53;

/// Reads arrival times from `column`, whose name ends in their unit.
pub(crate) fn read_times(folder: DataFiles<'_>, file: &str, column: &str) -> Result<TimeTrace, FileError> {
    Ok(TimeTrace { times: read_column(folder, file, Some(column), true)? })
}

/// Reads durations, which need not be sorted, from `column` or by default from the first column. The suffix of the
/// column's name gives their unit.
pub(crate) fn read_spans(
    folder: DataFiles<'_>,
    file: &str,
    column: Option<&str>,
) -> Result<Vec<SimDuration>, FileError> {
    let times = read_column(folder, file, column, false)?;
    Ok(times.into_iter().map(|time| time.since(Time::ZERO)).collect())
}

/// Reads the prompt and output token counts from two columns.
pub(crate) fn read_tokens(
    folder: DataFiles<'_>,
    file: &str,
    columns: &(String, String),
) -> Result<Vec<(u32, u32)>, FileError> {
    let (mut rows, [prompt, output]) = open_tokens(folder, file, columns)?;
    let mut tokens = Vec::new();
    while rows.advance()? {
        let count = |index| Ok::<u32, FileError>(rows.count(index)?.clamp(1, 1 << 30) as u32);
        tokens.push((count(prompt)?, count(output)?));
    }
    Ok(tokens)
}

/// Opens `file`, and returns the indices of the columns with the prompt and output tokens.
fn open_tokens(
    folder: DataFiles<'_>,
    file: &str,
    (prompt, output): &(String, String),
) -> Result<(Rows, [usize; 2]), FileError> {
    let rows = Rows::open(folder, file, &|name| is_same(name, prompt))?;
    let indices = [rows.column(prompt)?, rows.column(output)?];
    Ok((rows, indices))
}

/// Opens `file`, and returns the index of `column`, or by default of the first, and its unit in nanoseconds.
fn open_times(folder: DataFiles<'_>, file: &str, column: Option<&str>) -> Result<(Rows, usize, u64), FileError> {
    let rows = Rows::open(folder, file, &|name| column.map_or(unit(name).is_some(), |column| is_same(name, column)))?;
    let index = column.map_or(Ok(0), |column| rows.column(column))?;
    let subject = column.map_or("the first column".to_owned(), |column| format!("column {column:?}"));
    let no_unit = format!("{subject} has no unit: its name must end in _s, _ms, _us or _ns");
    let nanos = unit(&rows.header.names[index]).ok_or_else(|| rows.header_error(no_unit))?;
    Ok((rows, index, nanos))
}

fn read_column(folder: DataFiles<'_>, file: &str, column: Option<&str>, sorted: bool) -> Result<Vec<Time>, FileError> {
    let (mut rows, index, nanos) = open_times(folder, file, column)?;
    let mut times = Vec::new();
    while rows.advance()? {
        let time = time(&rows, index, nanos)?;
        if let Some(&last) = times.last().filter(|_| sorted) {
            check_order(&rows, last, time)?;
        }
        times.push(time);
    }
    if times.is_empty() {
        return Err(rows.error_at(None, "the file contains only a header"));
    }
    Ok(times)
}

fn unit(column: &str) -> Option<u64> {
    let column = column.to_ascii_lowercase().replace([' ', '-'], "_");
    UNITS.iter().find(|(suffix, _)| column.ends_with(suffix)).map(|&(_, nanos)| nanos)
}

/// An error in a data file.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{file}{}: {message}", .line.map(|line| format!(":{line}")).unwrap_or_default())]
pub(crate) struct FileError {
    file: String,
    /// The line number, counted from 1 and including the header. `None` if the error concerns the whole file.
    line: Option<u64>,
    message: String,
}

impl FileError {
    fn new(file: &str, line: Option<u64>, message: impl Into<String>) -> FileError {
        FileError { file: file.to_owned(), line, message: message.into() }
    }
}

impl From<FileError> for String {
    fn from(error: FileError) -> String {
        error.to_string()
    }
}

/// Reads a text file, such as a rule file. Returns its content and whether error messages may quote that content.
pub(crate) fn read_text(folder: DataFiles<'_>, file: &str) -> Result<(String, bool), FileError> {
    folder.cached(format_args!("text {file:?}"), || decode_text(folder, file))
}

fn decode_text(folder: DataFiles<'_>, file: &str) -> Result<(String, bool), FileError> {
    let opened = open(folder, file)?;
    let may_quote = folder.may_quote(file);
    let file = folder.path(file).display().to_string();
    let unreadable = |cause| FileError::new(&file, None, format!("cannot be read: {cause}"));
    let mut bytes = Vec::new();
    opened.take(TEXT_MAX).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 == TEXT_MAX {
        return Err(FileError::new(&file, None, format!("the file exceeds the limit of {} MiB", TEXT_MAX >> 20)));
    }
    Ok((gameday_files::text::decode(bytes).map_err(unreadable)?, may_quote))
}

/// Parses the time in column `index` of the current row. `nanos` is the length of the column's unit in nanoseconds.
fn time(rows: &Rows, index: usize, nanos: u64) -> Result<Time, FileError> {
    let text = rows.cell(index);
    let time = match text.parse::<u64>() {
        Ok(whole) => whole.checked_mul(nanos).map(Time::from_nanos),
        Err(_) => {
            let nanos = rows.number(index, "time")? * nanos as f64;
            (nanos < u64::MAX as f64).then(|| Time::ZERO + SimDuration::from_nanos_f64(nanos))
        }
    };
    time.ok_or_else(|| rows.row_error(format!("{} is too large: over 584 years", rows.quote(text))))
}

fn check_order(rows: &Rows, last: Time, time: Time) -> Result<(), FileError> {
    if time >= last { Ok(()) } else { Err(rows.row_error(format!("not sorted: {time} comes after {last}"))) }
}

fn open(folder: DataFiles<'_>, file: &str) -> Result<Box<dyn Read>, FileError> {
    folder.open(file).map_err(|cause| {
        let prefix = if cause.kind() == io::ErrorKind::InvalidInput { "" } else { "cannot be read: " };
        FileError::new(&folder.path(file).display().to_string(), None, format!("{prefix}{cause}"))
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use models::traffic::CountTrace;

    use super::*;

    /// Writes `content` to a uniquely named temporary file and calls `read` on it.
    fn read<T>(name: &str, content: &[u8], read: impl Fn(DataFiles<'_>, &str) -> T) -> T {
        let folder = std::env::temp_dir();
        let file = format!("gameday-trace-{}-{name}.csv", std::process::id());
        fs::write(folder.join(&file), content).unwrap();
        let result = read(DataFiles::in_folder(&folder), &file);
        fs::remove_file(folder.join(&file)).unwrap();
        result
    }

    #[test]
    fn read_counts_returns_request_counts_and_the_interval_between_rows() {
        let content = b"name,t_ms, requests\nx,500,3\ny,750,0\nz,1000,12.0\n";
        let trace = read("counts", content, |folder, file| read_counts(folder, file, "requests"));
        assert_eq!(trace, Ok(CountTrace { interval: SimDuration::from_millis(250), counts: vec![3, 0, 12] }));
    }

    #[test]
    fn read_times_uses_the_unit_in_the_column_name() {
        let content = b"t_ms,tokens\n0,1\n681,2\n681,3\n4995.25,4\n";
        let trace = read("times", content, |folder, file| read_times(folder, file, "t_ms"));
        let nanos = [0, 681_000_000, 681_000_000, 4_995_250_000];
        assert_eq!(trace, Ok(TimeTrace { times: nanos.map(Time::from_nanos).to_vec() }));
    }

    /// Returns the error message of `result` without the leading file name.
    fn error_message<T: std::fmt::Debug>(result: Result<T, FileError>) -> String {
        let error = result.unwrap_err().to_string();
        error[error.find(':').unwrap()..].to_owned()
    }

    #[test]
    fn count_file_errors_give_the_line_number() {
        for (name, content, expected) in [
            ("empty", &b""[..], ": the file is empty"),
            ("header", b"t_s,requests\n", ": the file contains only a header; at least"),
            ("single", b"t_s,requests\n0,1\n", ": the file contains a single interval; at least two"),
            (
                "no-time",
                b"when,requests\n0,1\n",
                ":1: no time column t_s, t_ms, t_us or t_ns, and no column Time with dates in this line",
            ),
            ("no-unit", b"time,requests\n0,1\n", ":2: the time is not a date such as 2026-01-05 10:00:00"),
            ("no-count", b"t_s,hits\n0,1\n", ":1: no column \"requests\" in this line"),
            (
                "unequal",
                b"t_s,requests\n0,1\n60,1\n180,1\n",
                ":4: intervals must be equal and non-zero: the previous one is 2min, the first is 1min",
            ),
            ("same", b"t_s,requests\n60,1\n60,1\n", ":3: intervals must be equal and non-zero: the previous one is 0s"),
            ("unsorted", b"t_s,requests\n60,1\n0,1\n", ":3: not sorted: 0s comes after 1min"),
            ("negative", b"t_s,requests\n0,1\n60,-4\n", ":3: the count -4 is negative"),
            ("text", b"t_s,requests\n0,many\n1,1\n", ":2: the value in column \"requests\" is not a number"),
            ("nan", b"t_s,requests\nNaN,1\n", ":2: the value in column \"t_s\" is not a number"),
            ("half", b"t_s,requests\n0,1.5\n1,1\n", ":2: the count 1.5 is not a whole number"),
            ("large", b"t_s,requests\n0,1e300\n1,1\n", ":2: the count 1e300 is too large"),
            ("late", b"t_s,requests\n18446744074,1\n", ":2: 18446744074 is too large: over 584 years"),
            ("total", b"t_s,requests\n0,9007199254740992\n1,1\n", ":3: too many requests"),
            ("short", b"t_s,requests\n0,1\n60\n", ":3: found 1 columns, but the header has 2"),
            ("binary", b"t_s,requests\n0,1\n60,\xff\n", ":3: the value in column \"requests\" is not a number"),
        ] {
            let got = error_message(read(name, content, |folder, file| read_counts(folder, file, "requests")));
            assert!(got.starts_with(expected), "{name}: {got}");
        }
        let missing = error_message(read_counts(DataFiles::in_folder(Path::new("/nowhere")), "log.csv", "requests"));
        assert!(missing.starts_with(": cannot be read: "), "{missing}");
    }

    #[test]
    fn errors_never_quote_files_outside_the_scenario_folder() {
        for (name, content, secret) in
            [("hidden-name", &b"secret_s\ntext\n"[..], "secret"), ("pin", b"t_s\n-12\n", "12")]
        {
            let message = read(name, content, |folder, file| {
                let scenario = folder.path(&format!("{file}-scenario"));
                fs::create_dir_all(&scenario).unwrap();
                let result = read_spans(DataFiles::in_folder(&scenario), &format!("../{file}"), None);
                fs::remove_dir_all(scenario).unwrap();
                error_message(result)
            });
            assert!(message.contains('…') && !message.contains(secret), "{message}");
        }
    }

    #[test]
    fn only_regular_files_are_read() {
        assert_eq!(
            error_message(read_counts(DataFiles::in_folder(Path::new("/")), "dev/zero", "requests")),
            ": not a regular file"
        );
    }

    #[test]
    fn time_file_errors_give_the_line_number() {
        for (name, content, column, expected) in [
            ("none", &b"t_s\n"[..], "t_s", ": the file contains only a header"),
            ("unitless", b"time\n1\n", "time", ":1: column \"time\" has no unit"),
            ("before", b"t_s\n1\n0.5\n", "t_s", ":3: not sorted: 500ms comes after 1s"),
            ("minus", b"t_s\n-1\n", "t_s", ":2: the time -1 is negative"),
            ("far", b"t_s\n1e12\n", "t_s", ":2: 1e12 is too large"),
        ] {
            let got = error_message(read(name, content, |folder, file| read_times(folder, file, column)));
            assert!(got.starts_with(expected), "{name}: {got}");
        }
    }
}
