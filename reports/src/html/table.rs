//! Renders HTML tables from typed columns, each table in a keyboard-accessible scroll region.

use std::fmt::Write as _;

use super::escape;
use crate::format;

/// A table column with its heading and cells.
pub(super) struct Column {
    heading: String,
    kind: CellKind,
    cells: Vec<String>,
}

/// The kind of content in a column, which determines its style.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CellKind {
    /// The name of the row.
    Name,
    /// Short text.
    Text,
    /// Text that may be long and wrap.
    LongText,
    /// The result of a check.
    Verdict,
    Number,
}

impl Column {
    pub(super) fn names(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), kind: CellKind::Name, cells }
    }

    pub(super) fn text(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), kind: CellKind::Text, cells }
    }

    pub(super) fn verdicts(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), kind: CellKind::Verdict, cells }
    }

    pub(super) fn long_text(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), kind: CellKind::LongText, cells }
    }

    pub(super) fn numbers(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), kind: CellKind::Number, cells }
    }

    /// Whether any cell has a value.
    pub(super) fn has_content(&self) -> bool {
        self.cells.iter().any(|cell| cell != format::MISSING)
    }

    fn class(&self) -> &'static str {
        match self.kind {
            CellKind::Name | CellKind::Text | CellKind::Verdict => " class=\"name\"",
            CellKind::LongText => " class=\"words\"",
            CellKind::Number => "",
        }
    }
}

/// Writes a table with `caption`, which is also the accessible name of the table's scroll region.
pub(super) fn table(page: &mut String, caption: &str, columns: &[Column]) {
    region(page, caption, &format!("<caption>{}</caption>\n", escape(caption)), columns);
}

/// Writes a table without a caption, for use below a heading. `title` names the scroll region.
pub(super) fn titled(page: &mut String, title: &str, columns: &[Column]) {
    region(page, title, "", columns);
}

fn region(page: &mut String, label: &str, caption: &str, columns: &[Column]) {
    let _ = write!(
        page,
        "<div class=\"scroll\" role=\"region\" aria-label=\"{}\" tabindex=\"0\">\n<table>\n{caption}<thead><tr>",
        escape(label)
    );
    for column in columns {
        let _ = write!(page, "<th scope=\"col\"{}>{}</th>", column.class(), escape(&column.heading));
    }
    page.push_str("</tr></thead>\n<tbody>\n");
    let rows = columns.iter().map(|column| column.cells.len()).max().unwrap_or(0);
    for row in 0..rows {
        page.push_str("<tr>");
        for column in columns {
            let cell = escape(column.cells.get(row).map_or(format::MISSING, String::as_str));
            let _ = match column.kind {
                CellKind::Name => write!(page, "<th scope=\"row\"{}>{cell}</th>", column.class()),
                CellKind::Verdict => write!(page, "<td class=\"name {}\">{cell}</td>", cell.replace(' ', "-")),
                _ => write!(page, "<td{}>{cell}</td>", column.class()),
            };
        }
        page.push_str("</tr>\n");
    }
    page.push_str("</tbody>\n</table>\n</div>\n");
}
