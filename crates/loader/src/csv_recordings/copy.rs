//! Writes a CSV file again from the values that a scenario reads.
//!
//! The copy has the columns that are read, with their names and in their order, so each reader finds its column again.
//! It is in UTF-8, with commas and decimal points. Every cell is parsed first, so no other text can get into it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use csv::{QuoteStyle, StringRecord, WriterBuilder};
use gameday_files::csv::{DELIMITERS, is_blank};
use gameday_files::dates::DayOrder;

use super::request_counts::{Clock, open_counts, value};
use super::rows::Rows;
use super::{FileError, csv_cells, open_times, open_tokens};
use crate::data_files::DataFiles;

/// The columns that one setting of a scenario reads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Columns {
    /// The requests per interval in this column, and the start of each interval.
    Counts(String),
    /// The times or durations in this column, or by default in the first.
    Times(Option<String>),
    /// The tokens of the prompt and of the output.
    Tokens((String, String)),
}

#[derive(Clone, Copy)]
enum CellType {
    Number,
    Date,
}

impl Columns {
    /// Opens `file`, and returns the index and the type of each of these columns.
    fn find(&self, folder: DataFiles<'_>, file: &str) -> Result<(Rows, Vec<(usize, CellType)>), FileError> {
        Ok(match self {
            Columns::Counts(column) => {
                let (rows, clock, values) = open_counts(folder, file, column)?;
                let start = match clock {
                    Clock::Elapsed(index, _) => (index, CellType::Number),
                    Clock::Dates(index) => (index, CellType::Date),
                };
                (rows, vec![start, (values, CellType::Number)])
            }
            Columns::Times(column) => {
                let (rows, index, _) = open_times(folder, file, column.as_deref())?;
                (rows, vec![(index, CellType::Number)])
            }
            Columns::Tokens(columns) => {
                let (rows, indices) = open_tokens(folder, file, columns)?;
                (rows, indices.map(|index| (index, CellType::Number)).into())
            }
        })
    }
}

/// Returns a file from which each of `read`, which must not be empty, gets the same values as from `file`.
pub(crate) fn copy(folder: DataFiles<'_>, file: &str, read: &[&Columns]) -> Result<String, FileError> {
    let (mut rows, first) = read[0].find(folder, file)?;
    let mut columns = BTreeMap::from_iter(first);
    for other in &read[1..] {
        let (other_rows, found) = other.find(folder, file)?;
        if other_rows.header.names != rows.header.names {
            return Err(other_rows.header_error("the columns that are read must be in one header row".to_owned()));
        }
        columns.extend(found);
    }

    let mut names = StringRecord::from_iter(columns.keys().map(|index| &rows.header.names[*index]));
    // A first name such as `# requests` would turn the header into a comment.
    let indent = is_blank(&names).then_some("");
    names = indent.into_iter().chain(&names).collect();
    // Without quotes, a reader could take a character of a name for the delimiter.
    let has_delimiter = names.as_slice().bytes().any(|byte| DELIMITERS.contains(&byte));
    let style = if has_delimiter { QuoteStyle::NonNumeric } else { QuoteStyle::Necessary };
    let mut writer = WriterBuilder::new().quote_style(style).from_writer(Vec::new());
    writer.write_record(&names).expect("writing to memory cannot fail");

    let mut record = StringRecord::new();
    let mut cell = String::new();
    while rows.advance()? {
        record.clear();
        record.extend(indent);
        for (&index, &cell_type) in &columns {
            cell.clear();
            write_cell(&rows, index, cell_type, &mut cell)?;
            record.push_field(&cell);
        }
        writer.write_byte_record(record.as_byte_record()).expect("every record has the same length");
    }
    let bytes = writer.into_inner().expect("writing to memory cannot fail");
    Ok(String::from_utf8(bytes).expect("every cell is text"))
}

/// Appends the value in column `index` of the current row to `text`.
fn write_cell(rows: &Rows, index: usize, cell_type: CellType, text: &mut String) -> Result<(), FileError> {
    let cell = rows.cell(index);
    // Writing to a String cannot fail.
    let _ = match (cell_type, cell.parse::<u64>()) {
        // A date keeps its form, because only the whole column shows whether the day comes first.
        (CellType::Date, _)
            if csv_cells::timestamp(cell, DayOrder::MonthFirst)
                .or(csv_cells::timestamp(cell, DayOrder::DayFirst))
                .is_some() =>
        {
            text.write_str(cell)
        }
        (CellType::Date, _) => return Err(rows.row_error("the time is not a date".to_owned())),
        (CellType::Number, Ok(whole)) => write!(text, "{whole}"),
        // `Debug` keeps the decimal point, without which a large time would be rounded differently.
        (CellType::Number, Err(_)) => match value(rows, index)? {
            (number, None) => write!(text, "{number:?}"),
            (number, Some(period)) => write!(text, "{number:?} {}", csv_cells::rate_unit(period)),
        },
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::super::{read_counts, read_spans, read_tokens};
    use super::*;

    /// Calls `read` on a folder whose file `log.csv` has this `text`.
    fn with_file<T>(text: &str, read: impl Fn(DataFiles<'_>) -> T) -> T {
        let opened = Arc::new([("log.csv".to_owned(), text.to_owned())].into());
        read(DataFiles::in_folder(Path::new("")).among(&opened))
    }

    fn values(text: &str, columns: &Columns) -> String {
        with_file(text, |folder| match columns {
            Columns::Counts(column) => format!("{:?}", read_counts(folder, "log.csv", column).unwrap().counts),
            Columns::Times(column) => {
                let spans = read_spans(folder, "log.csv", column.as_deref()).unwrap();
                format!("{:?}", Vec::from_iter(spans.iter().map(|span| span.as_nanos())))
            }
            Columns::Tokens(columns) => format!("{:?}", read_tokens(folder, "log.csv", columns).unwrap()),
        })
    }

    #[test]
    fn a_copy_has_only_the_columns_that_are_read_and_gives_the_same_values() {
        let times = |name: &str| Columns::Times(Some(name.to_owned()));
        let counts = |name: &str| Columns::Counts(name.to_owned());
        let tokens = Columns::Tokens(("in".to_owned(), "out".to_owned()));
        for (text, read, expected) in [
            (
                "Title\nwork_ms,user,T MS,out,in\n# note\n0.50,x,0,1,2\n\n7,y,5,3,4\n",
                vec![times("t_ms"), Columns::Times(None), tokens],
                "work_ms,T MS,out,in\n0.5,0,1,2\n7,5,3,4\n",
            ),
            // Only the column that is not read shows that the comma is a decimal separator.
            ("sep=;\nwork_ms;price\n1,234;0,5\n1.000;1\n", vec![Columns::Times(None)], "work_ms\n1.234\n1000.0\n"),
            ("t_s\tip\n1767607201.0\tx\n", vec![times("t_s")], "t_s\n1767607201.0\n"),
            ("id,# hits,t_s\nx,3,0\ny,4,60\n", vec![counts("# hits")], ",# hits,t_s\n,3,0\n,4,60\n"),
            ("\"a|b_ms\",c,d\n1,x,y\n", vec![Columns::Times(None)], "\"a|b_ms\"\n1\n"),
            (
                "Time;shop\n13/01/2026, 10:00;1,5 K rpm\n13/01/2026, 10:01;20 (text) rpm\n",
                vec![counts("requests")],
                "Time,shop\n\"13/01/2026, 10:00\",1500.0 req/min\n\"13/01/2026, 10:01\",20.0 req/min\n",
            ),
        ] {
            let copied = with_file(text, |folder| copy(folder, "log.csv", &Vec::from_iter(&read)).unwrap());
            assert_eq!(copied, expected);
            for columns in &read {
                assert_eq!(values(expected, columns), values(text, columns), "{text}");
            }
        }
    }
}
