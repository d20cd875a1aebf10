//! Draws a grid of verdicts, such as one cell for each configuration of a sweep.
//!
//! A failure is the only cell with a strong colour. Each cell that has room also says its verdict in words.

use sim_core::results::Verdict;

use super::chart::Caption;
use super::primitives::{Area, Sheet};
use super::style::{Anchor, BLUE, Canvas, FAILED, Font, GREEN, INK, ON_DARK, ORANGE};
use super::titles_and_axes::{Header, small};

/// The height of a row in pixels, if all rows together stay below `HEIGHT_MAX`.
const ROW: f64 = 46.0;
const HEIGHT_MAX: f64 = 400.0;
/// The maximum width of the row names, as a fraction of the chart's width.
const NAMES: f64 = 0.42;
/// The maximum number of cells that the alternative text lists.
const DESCRIBED_MAX: usize = 24;

/// A table of verdicts.
#[derive(Clone, Debug)]
pub(crate) struct GridChart {
    pub(crate) caption: Caption,
    /// The heading of each column. A single column may have an empty one.
    pub(crate) columns: Vec<String>,
    /// The name and the cells of each row. A cell is `None` if that combination was not run.
    pub(crate) rows: Vec<(String, Vec<Option<GridCell>>)>,
}

#[derive(Clone, Debug)]
pub(crate) struct GridCell {
    pub(crate) verdict: Verdict,
    /// The verdict in a word or two.
    pub(crate) label: String,
    /// The number behind the verdict. It may be empty.
    pub(crate) value: String,
    /// Whether the cell is outlined as the recommended one.
    pub(crate) is_chosen: bool,
}

impl GridChart {
    /// Lists the cells, with the failures first.
    pub(super) fn describe(&self) -> String {
        let cells = self.rows.iter().flat_map(|(row, cells)| {
            cells.iter().zip(&self.columns).filter_map(move |(cell, column)| Some((row, column, cell.as_ref()?)))
        });
        let (failed, others): (Vec<_>, Vec<_>) = cells.partition(|(.., cell)| cell.verdict == Verdict::Fail);
        let sentence = |(row, column, cell): (&String, &String, &GridCell)| {
            let value = if cell.value.is_empty() { String::new() } else { format!(", {}", cell.value) };
            format!("{}: {}{value}.", format!("{row} {column}").trim(), cell.label)
        };
        Vec::from_iter(failed.into_iter().chain(others).take(DESCRIBED_MAX).map(sentence)).join(" ")
    }
}

/// Renders a grid of verdicts as SVG.
pub(crate) fn svg(chart: &GridChart, canvas: &Canvas) -> String {
    let header = Header::new(&chart.caption, canvas);
    let face = Font { color: INK, ..small(canvas) };
    let names = chart.rows.iter().map(|(name, _)| face.width(name)).fold(0.0, f64::max).min(canvas.width * NAMES);
    let left = canvas.margin + names + 10.0;
    let width = (canvas.width - canvas.margin - left) / chart.columns.len() as f64;
    let height = (HEIGHT_MAX / chart.rows.len() as f64).clamp(1.6 * face.size, ROW);
    let has_headings = chart.columns.iter().any(|heading| !heading.is_empty());
    let top = header.height() + if has_headings { 2.4 } else { 0.9 } * face.size;
    header.render(canvas, top + height * chart.rows.len() as f64, |sheet| {
        for (at, heading) in chart.columns.iter().enumerate() {
            let middle = left + width * (at as f64 + 0.5);
            sheet.text(&face.fitted_label(heading, width - 4.0), face, Anchor::Middle, middle, top - 0.5 * face.size);
        }
        for (at, (name, cells)) in chart.rows.iter().enumerate() {
            let top = top + height * at as f64;
            let baseline = top + height / 2.0 + 0.36 * face.size;
            sheet.text(&face.fitted_label(name, names), face, Anchor::End, left - 10.0, baseline);
            for (column, cell) in cells.iter().enumerate() {
                let left = left + width * column as f64;
                let area =
                    Area { left: left + 1.5, right: left + width - 1.5, top: top + 1.5, bottom: top + height - 1.5 };
                cell.iter().for_each(|cell| paint_cell(sheet, cell, area, face));
            }
        }
    })
}

fn paint_cell(sheet: &Sheet<'_>, cell: &GridCell, area: Area, face: Font) {
    let (color, opacity, ink) = match cell.verdict {
        Verdict::Fail => (FAILED, 1.0, ON_DARK),
        Verdict::Inconclusive => (ORANGE, 0.3, INK),
        Verdict::Pass => (GREEN, 0.14, INK),
    };
    sheet.tint(area, color, opacity);
    if cell.is_chosen {
        sheet.frame(area, BLUE, 2.5);
    }
    let plain = Font { color: ink, ..face };
    let bold = Font { bold: true, ..plain };
    let room = area.right - area.left - 4.0;
    let x = (area.left + area.right) / 2.0;
    let baseline = (area.top + area.bottom) / 2.0 + 0.36 * face.size;
    let both = format!("{}: {}", cell.label, cell.value);
    if !cell.value.is_empty() && area.bottom - area.top > 2.7 * face.size {
        sheet.text(&bold.fitted(&cell.label, room), bold, Anchor::Middle, x, baseline - 0.65 * face.size);
        sheet.text(&plain.fitted(&cell.value, room), plain, Anchor::Middle, x, baseline + 0.65 * face.size);
    } else if !cell.value.is_empty() && bold.width(&both) <= room {
        sheet.text(&both, bold, Anchor::Middle, x, baseline);
    } else {
        sheet.text(&bold.fitted(&cell.label, room), bold, Anchor::Middle, x, baseline);
    }
}
