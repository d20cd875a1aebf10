//! Tables that fit a given width by dropping their least important columns.

use super::{BOLD, DIM, GAP, NAME_MAX, Pen, cut, display_width};
use crate::format;

/// A table column with its heading and cells.
pub(super) struct Column {
    heading: String,
    cells: Vec<String>,
    /// Columns with the lowest importance are dropped first.
    importance: u8,
    is_left_aligned: bool,
}

impl Column {
    /// A right-aligned column.
    pub(super) fn new(heading: &str, importance: u8, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), cells, importance, is_left_aligned: false }
    }

    pub(super) fn left_aligned(self) -> Column {
        Column { is_left_aligned: true, ..self }
    }

    pub(super) fn heading(&self) -> &str {
        &self.heading
    }

    /// Whether any cell has a value.
    pub(super) fn has_values(&self) -> bool {
        self.cells.iter().any(|cell| cell != format::MISSING)
    }

    fn width(&self) -> usize {
        self.cells.iter().map(|cell| display_width(cell)).chain([display_width(&self.heading)]).max().unwrap_or(0)
    }
}

/// A table of named rows, reduced to the columns that fit the available width.
pub(super) struct Table<'a> {
    heading: &'a str,
    names: &'a [&'a str],
    name_width: usize,
    columns: Vec<Column>,
}

impl<'a> Table<'a> {
    /// Builds a table from the first set of columns in `choices` that fits into `width`, or else from the most
    /// important columns of the last set. Returns `None` if no column fits.
    pub(super) fn fit<const N: usize>(
        heading: &'a str,
        names: &'a [&'a str],
        choices: [Vec<Column>; N],
        width: usize,
    ) -> Option<Table<'a>> {
        Table::fit_names(heading, names, NAME_MAX, choices, width)
    }

    /// Builds a table that fits `width` like [`Table::fit`], but allows row names up to `name_max` columns wide.
    pub(super) fn fit_names<const N: usize>(
        heading: &'a str,
        names: &'a [&'a str],
        name_max: usize,
        choices: [Vec<Column>; N],
        width: usize,
    ) -> Option<Table<'a>> {
        let name_width = names
            .iter()
            .map(|name| display_width(name))
            .chain([display_width(heading)])
            .max()
            .unwrap_or(0)
            .min(name_max);
        let room = width.saturating_sub(name_width);
        let fits = |columns: &[Column]| columns.iter().map(|column| column.width() + GAP).sum::<usize>() <= room;
        let mut columns = Vec::new();
        for choice in choices {
            columns = choice;
            if fits(&columns) {
                break;
            }
        }
        while !fits(&columns) {
            let Some(least) = columns.iter().map(|column| column.importance).min() else { break };
            columns.retain(|column| column.importance != least);
        }
        (!columns.is_empty()).then_some(Table { heading, names, name_width, columns })
    }

    /// Whether the column with this heading was kept.
    pub(super) fn has(&self, heading: &str) -> bool {
        self.columns.iter().any(|column| column.heading == heading)
    }

    pub(super) fn head(&self) -> String {
        self.line(self.heading, |column| &column.heading)
    }

    pub(super) fn row(&self, at: usize) -> String {
        self.line(self.names[at], |column| &column.cells[at])
    }

    /// Renders the heading, at most `most` rows, and a count of the omitted rows. Returns no lines if the table has no
    /// rows.
    pub(super) fn lines(&self, most: usize, pen: Pen) -> Vec<String> {
        let rows = self.names.len();
        let mut lines = Vec::from_iter((rows > 0).then(|| pen.paint(BOLD, &self.head())));
        lines.extend((0..rows.min(most)).map(|at| self.row(at)));
        lines.extend((rows > most).then(|| pen.paint(DIM, &format!("… and {} more", rows - most))));
        lines
    }

    fn line(&self, name: &str, cell: impl Fn(&Column) -> &str) -> String {
        let cells = self.columns.iter().map(|column| match column.is_left_aligned {
            true => format!("{:GAP$}{:<2$}", "", cell(column), column.width()),
            false => format!("{:>1$}", cell(column), column.width() + GAP),
        });
        let line = format!("{:<2$}{}", cut(name, self.name_width), cells.collect::<String>(), self.name_width);
        line.trim_end().to_owned()
    }
}

/// Renders a table, keeping only the columns that have values and fit into `width`.
pub(super) fn lines(heading: &str, names: &[&str], mut columns: Vec<Column>, width: usize, pen: Pen) -> Vec<String> {
    columns.retain(Column::has_values);
    Table::fit(heading, names, [columns], width).map_or_else(Vec::new, |table| table.lines(super::ROWS_MAX, pen))
}
