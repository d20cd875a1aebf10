//! Renders HTML tables from typed columns.
//!
//! A table never scrolls sideways. One that is too wide for a laptop is split into several, which repeat its first
//! column. On a screen that is still too narrow, each row becomes a block of labelled values.

use maud::{Markup, html};

use crate::format;

/// A cell of text is assumed to wrap at this many characters.
const WRAPPED: usize = 18;
/// The classes of tables: the most characters in a row, the name, and the screen width in pixels from which they fit.
const WIDTHS: [(usize, &str, u32); 4] =
    [(40, "narrow", 380), (80, "medium", 740), (120, "broad", 1_080), (usize::MAX, "full", 1_240)];
/// The most characters in a row that fit on a screen of 1,240 pixels.
const LAPTOP: usize = 140;
/// The rules that show each row of a table as a block.
const STACKED: &str = "thead { display: none }
tbody tr { display: flex; flex-wrap: wrap; gap: 0.1rem 1rem; padding: 0.5rem 0; border-bottom: 1px solid var(--rule) }
tbody tr > * { min-width: 0; padding: 0; border: 0; text-align: left; white-space: normal }
tbody th { flex-basis: 100% }
td::before { content: attr(data-label) ' '; color: var(--muted); font-weight: 400 }
td.empty { display: none }";

/// The style sheet that stacks each class of tables on the screens that are too narrow for it.
pub(super) fn style() -> String {
    let rules = |(_, class, pixels): (usize, &str, u32)| {
        let rules = String::from_iter(STACKED.lines().map(|rule| format!("table.{class} {rule}\n")));
        format!("@media (width < {pixels}px) {{\n{rules}}}\n")
    };
    WIDTHS.map(rules).concat()
}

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

    /// The approximate width that the column needs, in characters. Text and headings wrap at spaces.
    fn width(&self) -> usize {
        let longest = self.cells.iter().map(|cell| cell.chars().count()).max().unwrap_or(0);
        let heading = self.heading.split(' ').map(|word| word.chars().count()).max().unwrap_or(0);
        let wraps_at = if self.kind == CellKind::Number { usize::MAX } else { WRAPPED };
        longest.min(wraps_at).max(heading) + 2
    }

    fn class(&self) -> Option<&'static str> {
        match self.kind {
            CellKind::Name | CellKind::Text | CellKind::Verdict => Some("name"),
            CellKind::LongText => Some("words"),
            CellKind::Number => None,
        }
    }

    fn cell(&self, row: usize) -> Markup {
        let text = self.cells.get(row).map_or(format::MISSING, String::as_str);
        let is_empty = text.is_empty() || text == format::MISSING;
        let class = match self.kind {
            _ if is_empty => Some(format!("{} empty", self.class().unwrap_or_default())),
            CellKind::Verdict => Some(format!("name {}", text.replace(' ', "-"))),
            _ => self.class().map(str::to_owned),
        };
        html! {
            @if self.kind == CellKind::Name { th scope="row" class=[class] { (text) } }
            @else { td class=[class] data-label=(self.heading) { (text) } }
        }
    }
}

/// Removes the last of `columns` until they fit into one table.
pub(super) fn fit(columns: &mut Vec<Column>) {
    while columns.len() > 1 && columns.iter().map(Column::width).sum::<usize>() > LAPTOP {
        columns.pop();
    }
}

/// A table with a caption, which may be empty.
pub(super) fn table(caption: &str, columns: &[Column]) -> Markup {
    let Some((first, others)) = columns.split_first() else { return part(caption, &[]) };

    let mut parts = vec![vec![first]];
    let mut width = first.width();
    for column in others {
        if width + column.width() > LAPTOP && width > first.width() {
            parts.push(vec![first]);
            width = first.width();
        }
        width += column.width();
        parts.last_mut().expect("there is a first part").push(column);
    }

    html! { @for (index, columns) in parts.iter().enumerate() { (part(if index == 0 { caption } else { "" }, columns)) } }
}

fn part(caption: &str, columns: &[&Column]) -> Markup {
    let rows = columns.iter().map(|column| column.cells.len()).max().unwrap_or(0);
    let width: usize = columns.iter().map(|column| column.width()).sum();
    let class = WIDTHS.iter().find(|(most, ..)| width <= *most).map(|(_, class, _)| class);
    html! {
        table class=[class] {
            @if !caption.is_empty() { caption { (caption) } }
            thead { tr { @for column in columns { th scope="col" class=[column.class()] { (column.heading) } } } }
            tbody { @for row in 0..rows { tr { @for column in columns { (column.cell(row)) } } } }
        }
    }
}
