//! Draws forest plots: one dot per row, with its confidence interval.
//!
//! A vertical line marks the reference value, such as zero difference. An interval that does not cross it indicates a
//! significant difference. On narrow pages, the labels go above the dots so that the intervals can use the full width.

use super::axis::Axis;
use super::chart::{Dot, DotChart, DotGroup};
use super::primitives::{Area, Sheet};
use super::style::{AXIS, Anchor, Canvas, Font, GRID, INK};
use super::titles_and_axes::{Header, small};

const ROW: f64 = 25.0;
/// The radius of a dot in pixels.
const DOT: f64 = 4.5;
/// The maximum widths of row names (`NAMES`) and notes (`NOTES`), as fractions of the chart's width.
const NAMES: f64 = 0.26;
const NOTES: f64 = 0.3;

/// Renders a forest plot as SVG.
pub(crate) fn svg(chart: &DotChart, canvas: &Canvas) -> String {
    let layout = Layout::new(chart, canvas);
    layout.header.render(canvas, layout.area.bottom + 6.0 + 2.7 * layout.face.size, |sheet| {
        layout.paint_labels(sheet, chart);
        let mut top = layout.area.top;
        for group in &chart.groups {
            if !group.name.is_empty() {
                let face = Font { bold: true, ..layout.face };
                let name = face.fitted(&group.name, canvas.width - 2.0 * canvas.margin);
                sheet.text(&name, face, Anchor::Start, canvas.margin, top + 0.72 * ROW);
                top += ROW;
            }
            for dot in &group.rows {
                layout.paint_grid(sheet, chart, top);
                layout.paint_row(sheet, dot, &chart.axis, top);
                top += layout.row;
            }
        }
    })
}

/// The computed positions and sizes of a chart's parts.
struct Layout<'a> {
    canvas: &'a Canvas,
    header: Header,
    face: Font,
    area: Area,
    row: f64,
    names: f64,
    notes: f64,
}

impl<'a> Layout<'a> {
    fn new(chart: &DotChart, canvas: &'a Canvas) -> Layout<'a> {
        let header = Header::new(&chart.caption, canvas);
        let face = Font { color: INK, ..small(canvas) };
        let stacked = canvas.is_narrow();
        let rows = || chart.groups.iter().flat_map(|group| &group.rows);
        let widest = |text: fn(&Dot) -> &String| rows().map(|dot| face.width(text(dot))).fold(0.0, f64::max);
        let room = canvas.width - 2.0 * canvas.margin;
        let (names, notes) = match stacked {
            true => (room * 0.5 - 4.0, room * 0.5 - 4.0),
            false => {
                (widest(|dot| &dot.label).min(canvas.width * NAMES), widest(|dot| &dot.note).min(canvas.width * NOTES))
            }
        };
        let row = if stacked { ROW * 1.6 } else { ROW };
        let height = |group: &DotGroup| row * group.rows.len() as f64 + if group.name.is_empty() { 0.0 } else { ROW };
        let top = header.height() + 0.9 * face.size;
        let bottom = top + chart.groups.iter().map(height).sum::<f64>();
        // Leave room for half a tick label at each end of the axis.
        let (left, right) = match stacked {
            true => (canvas.margin + 2.0 * face.size, canvas.width - canvas.margin - 2.0 * face.size),
            false => (canvas.margin + names + 26.0, canvas.width - canvas.margin - notes - 26.0),
        };
        Layout { canvas, header, face, area: Area { left, right, top, bottom }, row, names, notes }
    }

    /// Paints the grid lines for the row at `top`, leaving out the area of its label so that no line crosses text.
    fn paint_grid(&self, sheet: &Sheet<'_>, chart: &DotChart, top: f64) {
        let bottom = top + self.row;
        let top = if self.row > ROW { top + 0.85 * ROW } else { top };
        for tick in &chart.axis.ticks {
            let x = self.area.x(&chart.axis, tick.at);
            sheet.line(&[(x, top), (x, bottom)], GRID, 1.0);
        }
        if chart.reference.is_finite() {
            let reference = self.area.x(&chart.axis, chart.reference);
            sheet.line(&[(reference, top), (reference, bottom)], AXIS, 1.5);
        }
    }

    fn paint_labels(&self, sheet: &Sheet<'_>, chart: &DotChart) {
        let face = small(self.canvas);
        let area = self.area;
        let mut free_from = f64::NEG_INFINITY;
        for tick in &chart.axis.ticks {
            let x = self.area.x(&chart.axis, tick.at);
            let half = face.width(&tick.label) / 2.0;
            if x - half >= free_from && x - half >= 0.0 && x + half <= self.canvas.width {
                sheet.text(&tick.label, face, Anchor::Middle, x, area.bottom + 6.0 + 1.05 * face.size);
                free_from = x + half + 8.0;
            }
        }
        if chart.axis.ticks.is_empty() {
            return;
        }
        let label = face.fitted(&chart.label, self.canvas.width - 2.0 * self.canvas.margin);
        // Centre the title below the axis, but keep it within the margins.
        let half = face.width(&label) / 2.0;
        let middle = (area.left + area.right) / 2.0;
        let middle = middle.min(self.canvas.width - self.canvas.margin - half).max(self.canvas.margin + half);
        sheet.text(&label, face, Anchor::Middle, middle, area.bottom + 6.0 + 2.5 * face.size);
    }

    fn paint_row(&self, sheet: &Sheet<'_>, dot: &Dot, axis: &Axis, top: f64) {
        let face = self.face;
        let canvas = self.canvas;
        let stacked = self.row > ROW;
        let middle = if stacked { top + 1.15 * ROW } else { top + 0.5 * ROW };
        let baseline = if stacked { top + 0.6 * ROW } else { middle + 0.36 * face.size };
        // When the label and the note share a line, fit the note first and give the label the remaining width.
        let note = face.fitted(&dot.note, if stacked { self.notes * 1.3 } else { self.notes });
        let room = if stacked { self.names + self.notes - face.width(&note) } else { self.names };
        let label = face.fitted_label(&dot.label, room);
        match stacked {
            true => {
                sheet.text(&label, face, Anchor::Start, canvas.margin, baseline);
                sheet.text(&note, face, Anchor::End, canvas.width - canvas.margin, baseline);
            }
            false => {
                sheet.text(&label, face, Anchor::End, self.area.left - 22.0, baseline);
                sheet.text(&note, face, Anchor::Start, self.area.right + 22.0, baseline);
            }
        }
        if let Some((low, high)) = dot.interval {
            sheet.whisker((self.area.x(axis, low), self.area.x(axis, high)), middle, dot.color, 2.0);
        }
        if dot.value.is_finite() {
            sheet.disc(self.area.x(axis, dot.value), middle, DOT, dot.color);
        }
    }
}
