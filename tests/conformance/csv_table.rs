//! Reads the rows of a CSV file, with access by column name.
//!
//! A test that ignores a column may simulate a different system from the one recorded, so [`Row::run`] fails on any
//! column that was neither read nor [skipped](Row::skip).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

/// A CSV row that tracks which of its columns have been read.
#[derive(Debug)]
pub(crate) struct Row(BTreeMap<String, Cell>);

#[derive(Debug)]
struct Cell {
    text: String,
    is_read: AtomicBool,
}

impl Row {
    /// All rows of a file.
    pub(crate) fn all(file: &str) -> Result<Vec<Row>, String> {
        let rows: Result<Vec<BTreeMap<String, String>>, _> =
            csv::Reader::from_reader(file.as_bytes()).deserialize().collect();
        let cell = |(column, text)| (column, Cell { text, is_read: AtomicBool::new(false) });
        match rows {
            Ok(rows) if rows.is_empty() => Err("no rows".to_owned()),
            Ok(rows) => Ok(rows.into_iter().map(|row| Row(row.into_iter().map(cell).collect())).collect()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Calls `runner`, and fails if it has left a column unread.
    pub(crate) fn run<T>(&self, runner: impl FnOnce(&Row) -> Result<T, String>) -> Result<T, String> {
        let result = runner(self)?;
        match self.0.iter().find(|(_, cell)| !cell.is_read.load(Ordering::Relaxed)) {
            Some((column, _)) => Err(format!("the runner does not read the column {column:?}")),
            None => Ok(result),
        }
    }

    /// Marks `columns` as read without using them. This is for columns that are derived from others or are only
    /// descriptive.
    pub(crate) fn skip(&self, columns: &[&str]) {
        for cell in columns.iter().filter_map(|column| self.0.get(*column)) {
            cell.is_read.store(true, Ordering::Relaxed);
        }
    }

    /// Returns a column's text for use in a test case's name, without marking the column as read.
    pub(crate) fn label(&self, column: &str) -> &str {
        self.0.get(column).map_or("?", |cell| cell.text.as_str())
    }

    /// The text in a column.
    pub(crate) fn text(&self, column: &str) -> Result<&str, String> {
        let cell = self.0.get(column).ok_or_else(|| format!("no column {column:?}"))?;
        cell.is_read.store(true, Ordering::Relaxed);
        Ok(&cell.text)
    }

    /// The number in a column. "inf" is accepted.
    pub(crate) fn number(&self, column: &str) -> Result<f64, String> {
        let text = self.text(column)?;
        text.trim().parse().map_err(|_| format!("{column}: {text:?} is not a number"))
    }

    /// The whole number in a column.
    pub(crate) fn count(&self, column: &str) -> Result<u32, String> {
        let text = self.text(column)?;
        text.trim().parse().map_err(|_| format!("{column}: {text:?} is not a count"))
    }

    /// For each column whose name begins with `prefix`, returns the rest of its name and its numeric value.
    pub(crate) fn numbers_after<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = Result<(&'a str, f64), String>> {
        self.0.keys().filter_map(move |column| {
            let rest = column.strip_prefix(prefix)?;
            Some(self.number(column).map(|number| (rest, number)))
        })
    }
}
