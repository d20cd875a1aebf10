//! Renders HTML tables from typed columns, each table in a keyboard-accessible scroll region.

use std::fmt::Write as _;

use super::escape;
use crate::words;

/// A table column with its heading and cells.
pub(super) struct Column {
    heading: String,
    look: Look,
    cells: Vec<String>,
}

/// The kind of content in a column, which determines its style.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Look {
    /// The name of the row.
    Name,
    /// Short text.
    Text,
    /// Text that may be long and wrap.
    Words,
    /// The result of a check.
    Verdict,
    Number,
}

impl Column {
    pub(super) fn names(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), look: Look::Name, cells }
    }

    pub(super) fn text(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), look: Look::Text, cells }
    }

    pub(super) fn verdicts(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), look: Look::Verdict, cells }
    }

    pub(super) fn words(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), look: Look::Words, cells }
    }

    pub(super) fn numbers(heading: &str, cells: Vec<String>) -> Column {
        Column { heading: heading.to_owned(), look: Look::Number, cells }
    }

    /// Whether any cell has a value.
    pub(super) fn tells(&self) -> bool {
        self.cells.iter().any(|cell| cell != words::NOTHING)
    }

    fn class(&self) -> &'static str {
        match self.look {
            Look::Name | Look::Text | Look::Verdict => " class=\"name\"",
            Look::Words => " class=\"words\"",
            Look::Number => "",
        }
    }
}

/// Writes a table under `caption`, which also names the region that scrolls.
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
            let cell = escape(column.cells.get(row).map_or(words::NOTHING, String::as_str));
            let _ = match column.look {
                Look::Name => write!(page, "<th scope=\"row\"{}>{cell}</th>", column.class()),
                Look::Verdict => write!(page, "<td class=\"name {}\">{cell}</td>", cell.replace(' ', "-")),
                _ => write!(page, "<td{}>{cell}</td>", column.class()),
            };
        }
        page.push_str("</tr>\n");
    }
    page.push_str("</tbody>\n</table>\n</div>\n");
}
