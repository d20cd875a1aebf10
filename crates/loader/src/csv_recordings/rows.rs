//! Reads the rows of a recording, and says where one is wrong.
//!
//! Names are compared without regard to case. Blank rows and comments are skipped.

use std::io::{Cursor, Read};
use std::sync::Arc;

use gameday_files::csv::{self, Header, Reader, StringRecord, filled, is_blank};
use gameday_files::numbers::{self, Decimal, NotNumber};

use super::{FileError, REQUESTS_MAX, open};
use crate::data_files::DataFiles;

/// The maximum size of a recording file, in bytes (256 MiB). The loaded recording may take four times as much memory.
const SIZE_MAX: u64 = 1 << 28;

/// A CSV file, row by row.
pub(super) struct Rows {
    file: String,
    /// Whether error messages may quote the file's content.
    may_quote: bool,
    text: Arc<[u8]>,
    decimal: Decimal,
    reader: Reader<Cursor<Arc<[u8]>>>,
    pub(super) header: Header,
    row: StringRecord,
}

impl Rows {
    /// Opens a CSV file and finds its header. The header is the first row that has a column name accepted by
    /// `is_wanted`, or else the first row of the file.
    pub(super) fn open(folder: DataFiles<'_>, file: &str, is_wanted: &dyn Fn(&str) -> bool) -> Result<Rows, FileError> {
        let opened = open(folder, file)?;
        let may_quote = folder.may_quote(file);
        let file = folder.path(file).display().to_string();
        let unreadable = |cause| FileError::new(&file, None, format!("cannot be read: {cause}"));
        let mut bytes = Vec::new();
        opened.take(SIZE_MAX).read_to_end(&mut bytes).map_err(unreadable)?;
        if bytes.len() as u64 == SIZE_MAX {
            return Err(FileError::new(
                &file,
                None,
                format!("the file exceeds the limit of {} MiB for a recording", SIZE_MAX >> 20),
            ));
        }
        let text = gameday_files::text::decode(bytes).map_err(unreadable)?;

        let header = Header::find(&text, &|row| row.iter().any(is_wanted)).or_else(|| Header::find(&text, &|_| true));
        let header = header.ok_or_else(|| FileError::new(&file, None, "the file is empty"))?;
        let text: Arc<[u8]> = text.into_bytes().into();
        let reader = header.rows(Cursor::new(Arc::clone(&text)));
        let mut rows =
            Rows { file, may_quote, text, decimal: Decimal::Point, reader, header, row: StringRecord::new() };
        if rows.header.delimiter != b',' {
            rows.decimal = rows.find_decimal();
            rows.rewind();
        }
        Ok(rows)
    }

    fn find_decimal(&mut self) -> Decimal {
        while self.reader.read_record(&mut self.row).unwrap_or(false) {
            if let Some(decimal) = self.row.iter().find_map(Decimal::shown_by) {
                return decimal;
            }
        }
        Decimal::Unknown
    }

    /// Goes back to the first row after the header.
    pub(super) fn rewind(&mut self) {
        self.reader = self.header.rows(Cursor::new(Arc::clone(&self.text)));
    }

    /// Moves on to the next row; false at the end.
    pub(super) fn advance(&mut self) -> Result<bool, FileError> {
        loop {
            let more =
                self.reader.read_record(&mut self.row).map_err(|cause| self.error_at(None, cause.to_string()))?;
            if !more {
                return Ok(false);
            }
            if self.has_rows_in_a_cell() {
                return Err(self.row_error("a quote is not closed, so it hides the rows that follow".to_owned()));
            }
            if is_blank(&self.row) {
                continue;
            }
            let found = self.row.len();
            let expected = self.header.names.len();
            // A number in a column without a name is probably the rest of one with a thousands separator, as in `1,200`.
            let has_stray_number =
                self.row.iter().skip(expected).any(|cell| cell.starts_with(|c: char| c.is_ascii_digit()));
            if found < expected || filled(&self.row) > self.header.cells || has_stray_number {
                return Err(self.row_error(format!("found {found} columns, but the header has {expected}")));
            }
            return Ok(true);
        }
    }

    /// Whether a quoted cell of the current row holds further rows. A remark may have several lines, but not columns.
    fn has_rows_in_a_cell(&self) -> bool {
        let delimiter = char::from(self.header.delimiter);
        // The tabs at the end of a cell have been trimmed, so its last row can be short.
        let columns = if delimiter == '\t' { 2 } else { self.header.names.len() };
        self.row.iter().flat_map(|cell| cell.lines().skip(1)).any(|line| line.split(delimiter).count() >= columns)
    }

    /// Returns `text` for an error message, or an ellipsis if the file must not be quoted.
    pub(super) fn quote<'a>(&self, text: &'a str) -> &'a str {
        if self.may_quote { text } else { "…" }
    }

    /// The text in column `index` of the current row.
    pub(super) fn cell(&self, index: usize) -> &str {
        self.row.get(index).unwrap_or_default()
    }

    pub(super) fn column(&self, name: &str) -> Result<usize, FileError> {
        let exact = self.header.names.iter().position(|header| header == name);
        let found = exact.or_else(|| self.header.names.iter().position(|header| is_same(header, name)));
        found.ok_or_else(|| self.missing(&format!("no column {name:?}")))
    }

    /// An error about a column that the header lacks. It lists no names, because the line may be a title or a record.
    pub(super) fn missing(&self, what: &str) -> FileError {
        self.header_error(format!("{what} in this line"))
    }

    /// The count in column `index` of the current row.
    pub(super) fn count(&self, index: usize) -> Result<u64, FileError> {
        let text = self.cell(index);
        text.parse().or_else(|_| self.whole(index, self.number(index, "count")?))
    }

    /// Converts `value`, read from column `index`, to a count.
    pub(super) fn whole(&self, index: usize, value: f64) -> Result<u64, FileError> {
        let text = self.quote(self.cell(index));
        match value {
            _ if value.fract() != 0.0 => Err(self.row_error(format!("the count {text} is not a whole number"))),
            _ if value > REQUESTS_MAX as f64 => Err(self.row_error(format!("the count {text} is too large"))),
            _ => Ok(value as u64),
        }
    }

    /// The non-negative number in column `index`. `what` names the quantity in error messages.
    pub(super) fn number(&self, index: usize, what: &str) -> Result<f64, FileError> {
        match self.quantity(index, what)? {
            (number, "") => Ok(number),
            _ => Err(self.not_a_number(index)),
        }
    }

    /// Parses the non-negative number in column `index`, and returns it with the unit text that follows. `what` names
    /// the quantity in error messages.
    pub(super) fn quantity(&self, index: usize, what: &str) -> Result<(f64, &str), FileError> {
        let cell = self.cell(index);
        let text = self.quote(self.cell(index));
        let plain = cell.parse().ok().filter(|number: &f64| number.is_finite() && self.decimal == Decimal::Point);
        match plain.map_or_else(|| numbers::number(cell, self.decimal), |number| Ok((number, ""))) {
            Ok((number, _)) if number < 0.0 => {
                Err(self.row_error(format!("the {what} {} is negative", self.quote(&number.to_string()))))
            }
            Ok(quantity) => Ok(quantity),
            Err(NotNumber::Text) => Err(self.not_a_number(index)),
            Err(NotNumber::Ambiguous) => Err(self.row_error(format!(
                "{text} is ambiguous: its separator can mark decimals or thousands; save the file with commas between \
                 columns and decimal points"
            ))),
        }
    }

    pub(super) fn not_a_number(&self, index: usize) -> FileError {
        let column = self.quote(&self.header.names[index]);
        self.row_error(format!("the value in column {column:?} is not a number"))
    }

    /// An error about the current row.
    pub(super) fn row_error(&self, message: String) -> FileError {
        self.error_at(Some(csv::line_of(&self.row, &self.text)), message)
    }

    pub(super) fn header_error(&self, message: String) -> FileError {
        self.error_at(Some(self.header.line), message)
    }

    pub(super) fn error_at(&self, line: Option<u64>, message: impl Into<String>) -> FileError {
        FileError::new(&self.file, line, message)
    }
}

/// Whether two column names are equal, ignoring case and treating spaces and hyphens as underscores.
pub(super) fn is_same(a: &str, b: &str) -> bool {
    let plain = |name: &str| name.to_lowercase().replace([' ', '-'], "_");
    plain(a) == plain(b)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// The number of rows in `text`. `None` if it is refused.
    fn count(text: &'static str) -> Option<usize> {
        let files = Vec::leak(vec![("load.csv", text)]);
        let folder = DataFiles::in_folder(Path::new("missing")).or_built_in(files);
        let mut rows = Rows::open(folder, "load.csv", &|name| name == "t_s").unwrap_or_else(|_| panic!("no header"));
        let mut count = 0;
        while rows.advance().ok()? {
            count += 1;
        }
        Some(count)
    }

    #[test]
    fn a_quote_that_hides_rows_is_refused_but_a_remark_may_have_several_lines() {
        assert_eq!(count("t_s,requests,note\n0,100,\"sale\n10,9000,\n"), None);
        assert_eq!(count("t_s\trequests\tnote\n0\t100\t\"sale\n10\t9000\t\n"), None);
        assert_eq!(count("t_s,requests,note\n0,100,\"sale\nearly, as planned\"\n10,9000,\n"), Some(2));
    }
}
