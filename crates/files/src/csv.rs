//! Reads CSV in any usual dialect: as a tool wrote it, or as a spreadsheet saved it again.
//!
//! The delimiter is a comma, semicolon, tab or vertical bar. Titles and Excel's `sep=` line can precede the header.

use std::io::Read;

pub use csv::{ByteRecord, Reader, StringRecord};

/// The characters that can separate columns.
pub const DELIMITERS: [u8; 4] = [b',', b';', b'\t', b'|'];
/// The number of leading rows that are searched for the header.
const TITLE_ROWS_MAX: usize = 30;

/// The header of a table.
#[derive(Clone, Debug)]
pub struct Header {
    pub delimiter: u8,
    /// The names of the columns, without the empty ones at the end.
    pub names: StringRecord,
    /// The number of cells, including the empty ones at the end. Some exports end every line with a delimiter.
    pub cells: usize,
    /// The line, counted from 1.
    pub line: u64,
}

impl Header {
    /// Finds the first row of `text` that `is_header` accepts, with the delimiter that gives it the most columns.
    pub fn find(text: &str, is_header: &dyn Fn(&StringRecord) -> bool) -> Option<Header> {
        let with = |delimiter: u8| {
            let rows = reader(text.as_bytes(), delimiter).into_records().map_while(Result::ok);
            let mut names = rows.filter(|row| !is_blank(row)).take(TITLE_ROWS_MAX).find(is_header)?;
            let (cells, line) = (names.len(), line_of(&names, text.as_bytes()));
            names.truncate(filled(&names));
            Some(Header { delimiter, names, cells, line })
        };
        // The last of equals wins, so a single column has the delimiter comma.
        DELIMITERS.into_iter().rev().filter_map(with).max_by_key(|header| header.cells)
    }

    /// A reader at the row after this header, in the text in which it was found.
    pub fn rows<R: Read>(&self, text: R) -> Reader<R> {
        let mut reader = reader(text, self.delimiter);
        let mut row = ByteRecord::new();
        while reader.read_byte_record(&mut row).unwrap_or(false) && row.position() != self.names.position() {}
        reader
    }
}

/// Reads rows of any length, without the spaces around their cells.
pub fn reader<R: Read>(input: R, delimiter: u8) -> Reader<R> {
    let mut builder = csv::ReaderBuilder::new();
    builder.trim(csv::Trim::All).has_headers(false).flexible(true).delimiter(delimiter).from_reader(input)
}

/// The line of `row` in `text`, counted from 1.
pub fn line_of(row: &StringRecord, text: &[u8]) -> u64 {
    let position = row.position().expect("the row is from a reader");
    // That is the position of the first of the empty lines before the row.
    let rest = text.get(position.byte() as usize..).unwrap_or_default();
    let ends = rest.iter().take_while(|byte| matches!(byte, b'\n' | b'\r'));
    position.line() + ends.filter(|byte| **byte == b'\n').count() as u64
}

/// The number of cells in `row`, without the empty ones at its end.
pub fn filled(row: &StringRecord) -> usize {
    row.len() - row.iter().rev().take_while(|cell| cell.is_empty()).count()
}

/// Whether a row has no values: it is empty, a comment, or Excel's `sep=` line.
pub fn is_blank(row: &StringRecord) -> bool {
    row.iter().all(str::is_empty) || row[0].starts_with("# ") || row[0].starts_with("sep=")
}
