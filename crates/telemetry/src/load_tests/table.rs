//! Reads the cells of a CSV file, as its tool wrote it or as a spreadsheet saved it again.

use std::borrow::Cow;
use std::io::BufRead;

use gameday_files::csv::{self, ByteRecord, Header, Reader, StringRecord};
use gameday_files::dates;
use gameday_files::numbers::{self, Decimal, NotNumber};

use super::Malformed;

/// The columns by which the table of each tool is recognised.
const TOOLS: [(Tool, &[&str]); 3] = [
    (Tool::K6, &["metric_name", "timestamp", "metric_value"]),
    (Tool::JMeter, &["timeStamp", "elapsed", "success"]),
    (Tool::Locust, &["Name", "Requests/s"]),
];
/// The columns that show the decimal separator of a file.
const NUMERIC: [&str; 7] = [
    "timestamp",
    "elapsed",
    "metric_value",
    "Requests/s",
    "Failures/s",
    "Average Response Time",
    "Total Average Response Time",
];
/// A smaller number is not a Unix time. It may be a spreadsheet's count of days.
const UNIX_TIME_MIN: f64 = 1e8;

#[derive(Clone, Copy)]
pub(super) enum Tool {
    K6,
    JMeter,
    Locust,
}

/// How a table is written.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub(super) tool: Tool,
    title_lines: u64,
    delimiter: u8,
    /// `None` if some numbers have a decimal point and others a decimal comma.
    decimal: Option<Decimal>,
}

impl Layout {
    /// The layout of a file that begins with `start`. `None` if it has no known header.
    pub(super) fn of(start: &str) -> Option<Layout> {
        let header = Header::find(start, &|row| tool_of(row).is_some())?;
        // The last line may be cut off within a number.
        let whole_lines = &start[..start.rfind('\n').unwrap_or(0)];
        Some(Layout {
            tool: tool_of(&header.names)?,
            title_lines: header.line - 1,
            delimiter: header.delimiter,
            decimal: decimal_of(whole_lines, &header),
        })
    }
}

/// The tool that writes this `header`, even if a spreadsheet has merged its cells into one.
fn tool_of(header: &StringRecord) -> Option<Tool> {
    let cells = || header.iter().flat_map(|cell| cell.split(csv::DELIMITERS.map(char::from)));
    let has = |name: &&str| cells().any(|cell| cell.trim_matches([' ', '"']).eq_ignore_ascii_case(name));
    let (tool, _) = TOOLS.iter().find(|(_, names)| names.iter().all(has))?;
    Some(*tool)
}

/// The form in which headings are compared. A spreadsheet may write Locust's `95%` as `95,00 %`.
fn heading(text: &str) -> String {
    match numbers::number(text.trim(), Decimal::shown_by(text.trim()).unwrap_or(Decimal::Point)) {
        Ok((percent, "%")) => format!("{percent}%"),
        _ => text.trim().to_lowercase(),
    }
}

fn decimal_of(text: &str, header: &Header) -> Option<Decimal> {
    let is_numeric = |name: &str| NUMERIC.iter().any(|numeric| numeric.eq_ignore_ascii_case(name.trim()));
    let columns = Vec::from_iter(header.names.iter().map(is_numeric));

    let mut shown = Vec::new();
    let mut has_comma = false;
    for record in header.rows(text.as_bytes()).records().flatten() {
        for (cell, _) in record.iter().zip(&columns).filter(|(_, is_numeric)| **is_numeric) {
            shown.extend(Decimal::shown_by(cell));
            has_comma |= cell.contains(',');
        }
    }
    shown.dedup();

    match shown[..] {
        [] if header.delimiter == b',' && !has_comma => Some(Decimal::Point),
        [] => Some(Decimal::Unknown),
        [decimal] => Some(decimal),
        _ => None,
    }
}

/// Why a row cannot be used.
pub(super) enum Problem {
    /// The row is skipped and counted.
    Malformed(String),
    /// Skipping such rows would bias the result, so the file is refused.
    Fatal(String),
}

pub(super) struct Table<'a> {
    reader: Reader<&'a mut dyn BufRead>,
    title_lines: u64,
    delimiter: u8,
    decimal: Decimal,
    header: ByteRecord,
    headings: Vec<String>,
    malformed: &'a mut Malformed,
}

impl<'a> Table<'a> {
    pub(super) fn new(
        input: &'a mut dyn BufRead,
        layout: Layout,
        malformed: &'a mut Malformed,
    ) -> Result<Self, String> {
        // With German settings, for example, a spreadsheet turns 43.123456 into 43.123.456, but keeps 0.123456.
        let decimal = layout.decimal.ok_or(
            "its numbers mix decimal points and decimal commas, as after a spreadsheet has misread them; use the \
             file that the tool wrote",
        )?;
        for _ in 0..layout.title_lines {
            input.skip_until(b'\n').map_err(|error| error.to_string())?;
        }

        let mut reader = csv::reader(input, layout.delimiter);
        let mut header = ByteRecord::new();
        reader.read_byte_record(&mut header).map_err(|error| error.to_string())?;
        if header.len() == 1 {
            return Err("its columns are merged into one, as when a spreadsheet expects another separator; use the \
                        file that the tool wrote"
                .to_owned());
        }

        let headings = header.iter().map(|name| heading(&text(name))).collect();
        let title_lines = layout.title_lines;
        Ok(Table { reader, title_lines, delimiter: layout.delimiter, decimal, header, headings, malformed })
    }

    pub(super) fn has(&self, column: &str) -> bool {
        self.headings.iter().any(|heading| heading.eq_ignore_ascii_case(column))
    }

    /// Calls `read` with each row. Empty rows are left out, as is the header of a file that was appended to this one.
    pub(super) fn for_each(mut self, read: &mut dyn FnMut(&Row<'_>) -> Result<(), Problem>) -> Result<(), String> {
        let mut cells = ByteRecord::new();
        while self.reader.read_byte_record(&mut cells).map_err(|error| error.to_string())? {
            if cells == self.header || cells.iter().all(|cell| cell.is_empty()) {
                continue;
            }

            let line = self.title_lines + self.reader.position().line() - 1;
            for _ in 0..self.rows_within(&cells) {
                self.malformed.add(line, "an earlier line ends within a quoted cell");
            }
            match read(&Row { decimal: self.decimal, headings: &self.headings, cells: &cells }) {
                Ok(()) => {}
                Err(Problem::Malformed(problem)) => self.malformed.add(line, &problem),
                Err(Problem::Fatal(problem)) => return Err(format!("line {line}: {problem}")),
            }
        }
        Ok(())
    }

    /// The number of whole rows inside `cells`. A line that is cut off after a quote swallows the rows that follow it.
    fn rows_within(&self, cells: &ByteRecord) -> usize {
        let is_row = |line: &&[u8]| {
            let cells = ByteRecord::from_iter(line.split(|byte| *byte == self.delimiter));
            let row = Row { decimal: self.decimal, headings: &self.headings, cells: &cells };
            cells.len() >= self.header.len() && row.time("timestamp").is_ok()
        };

        let lines = cells.iter().flat_map(|cell| cell.split(|byte| *byte == b'\n').skip(1));
        lines.filter(is_row).count()
    }
}

pub(super) struct Row<'a> {
    decimal: Decimal,
    headings: &'a [String],
    cells: &'a ByteRecord,
}

impl<'a> Row<'a> {
    /// The cell in `column`. It is empty if the row has none.
    pub(super) fn text(&self, column: &str) -> Cow<'a, str> {
        let index = self.headings.iter().position(|heading| heading.eq_ignore_ascii_case(column));
        text(index.and_then(|index| self.cells.get(index)).unwrap_or_default())
    }

    pub(super) fn number(&self, column: &str) -> Result<f64, Problem> {
        let text = self.text(column);
        if let Ok(plain) = text.parse::<u64>() {
            return Ok(plain as f64);
        }

        match numbers::number(&text, self.decimal) {
            Ok((number, "")) if number >= 0.0 => Ok(number),
            Err(NotNumber::Ambiguous) => Err(Problem::Fatal(format!(
                "`{column}` is {text:?}, which may have a decimal or a thousands separator; save the file without \
                 thousands separators, or with commas between its columns"
            ))),
            _ => Err(Self::expected(column, "a number")),
        }
    }

    /// The number in a column that the tool fills with whole numbers, so that `1,200` cannot be a fraction.
    pub(super) fn whole_number(&self, column: &str) -> Result<f64, Problem> {
        if self.decimal != Decimal::Unknown {
            return self.number(column);
        }

        let text = self.text(column);
        let readings = [Decimal::Point, Decimal::Comma].map(|decimal| numbers::number(&text, decimal));
        match readings {
            [Ok((a, "")), Ok((b, ""))] if a.min(b).fract() > 0.0 => Ok(a.max(b)),
            _ => self.number(column),
        }
    }

    /// The number in a cell that may have none, such as Locust's `N/A`.
    pub(super) fn optional_whole_number(&self, column: &str) -> Result<Option<f64>, Problem> {
        match self.whole_number(column) {
            Err(Problem::Malformed(_)) => Ok(None),
            result => result.map(Some),
        }
    }

    /// A time in seconds since 1970.
    pub(super) fn time(&self, column: &str) -> Result<f64, Problem> {
        let date = dates::parse_date(&self.text(column));
        let time = date.or_else(|| dates::from_epoch(self.number(column).ok()?));
        time.filter(|seconds| *seconds >= UNIX_TIME_MIN)
            .ok_or_else(|| Self::expected(column, "a Unix time or a time such as 2026-01-31 09:00:00"))
    }

    pub(super) fn boolean(&self, column: &str) -> Result<bool, Problem> {
        match self.text(column).to_ascii_lowercase().as_str() {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err(Self::expected(column, "true or false")),
        }
    }

    /// The cell is not quoted. In a malformed line, it can belong to another column, such as a URL with a token.
    fn expected(column: &str, what: &str) -> Problem {
        Problem::Malformed(format!("`{column}` must be {what}"))
    }
}

/// A cell in UTF-8 or Windows-1252, without the spaces around it.
fn text(cell: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(cell) {
        Ok(text) => text.trim().into(),
        Err(_) => gameday_files::text::decode(cell.to_vec()).unwrap_or_default().trim().to_owned().into(),
    }
}

/// Refuses `times` that a spreadsheet has rounded, for example by saving 1767225600123 as `1.76723E+12`.
pub(super) fn check_precision(times: &[f64]) -> Result<(), String> {
    let has_repeats = times.windows(2).any(|pair| pair[0] == pair[1]);
    if has_repeats && times.iter().all(|time| time % 10.0 == 0.0) {
        return Err("its timestamps are rounded to 10 s or more, as when a spreadsheet saves them like 1.76723E+12; \
                    use the file that the tool wrote"
            .to_owned());
    }
    Ok(())
}
