//! Draws the parts that all charts share: the title, the subtitle and the axis labels.

use plotters::style::RGBColor;

use super::axis::Axis;
use super::chart::Caption;
use super::primitives::{Area, Sheet, svg};
use super::style::{AXIS, Anchor, Canvas, Font, GRID, INK, MUTED};

/// A title and a subtitle, wrapped to the width of a canvas.
pub(crate) struct Header {
    title: (Font, Vec<String>),
    subtitle: (Font, Vec<String>),
    margin: f64,
}

/// The line spacing, as a multiple of the font size.
const LEADING: f64 = 1.35;

impl Header {
    pub(crate) fn new(caption: &Caption, canvas: &Canvas) -> Header {
        let width = canvas.width - 2.0 * canvas.margin;
        let title = Font { size: canvas.title, bold: true, color: INK };
        let subtitle = Font { size: canvas.text, bold: false, color: MUTED };
        Header {
            title: (title, title.wrapped(&caption.title, width)),
            subtitle: (subtitle, subtitle.wrapped(&caption.subtitle, width)),
            margin: canvas.margin,
        }
    }

    /// The distance in pixels from the top of the chart to the header's lowest descender.
    pub(crate) fn height(&self) -> f64 {
        let lines = |(face, lines): &(Font, Vec<String>)| face.size * LEADING * lines.len() as f64;
        self.margin + lines(&self.title) + lines(&self.subtitle)
    }

    /// Renders this header and the chart drawn by `paint` as an SVG, which ends with a margin below `bottom`.
    pub(crate) fn render(&self, canvas: &Canvas, bottom: f64, paint: impl FnOnce(&Sheet<'_>)) -> String {
        svg(canvas.width, (bottom + canvas.margin * 0.7).ceil(), |sheet| {
            self.paint(sheet);
            paint(sheet);
        })
    }

    pub(crate) fn paint(&self, sheet: &Sheet<'_>) {
        let mut top = self.margin;
        for (face, lines) in [&self.title, &self.subtitle] {
            for line in lines {
                sheet.text(line, *face, Anchor::Start, self.margin, top + face.size);
                top += face.size * LEADING;
            }
        }
    }
}

/// The font of axis labels and names.
pub(crate) fn small(canvas: &Canvas) -> Font {
    Font { size: canvas.text - 1.0, bold: false, color: MUTED }
}

/// Paints the grid lines and labels of a vertical axis. The line at the start of the axis has the colour `first`.
pub(crate) fn paint_y_grid(sheet: &Sheet<'_>, axis: &Axis, area: Area, canvas: &Canvas, first: RGBColor) {
    let face = small(canvas);
    for tick in &axis.ticks {
        let y = area.y(axis, tick.at);
        sheet.line(&[(area.left, y), (area.right, y)], if tick.at == axis.from { first } else { GRID }, 1.0);
        sheet.text(&tick.label, face, Anchor::End, area.left - 8.0, y + 0.36 * face.size);
    }
}

/// Paints the ticks and labels of a horizontal axis below `area`. Omits any label that would touch the previous label
/// or extend past the chart's edge.
pub(crate) fn paint_x_ticks(sheet: &Sheet<'_>, axis: &Axis, area: Area, canvas: &Canvas) {
    let face = small(canvas);
    let mut free_from = 0.0;
    for tick in &axis.ticks {
        let x = area.x(axis, tick.at);
        let half = face.width(&tick.label) / 2.0;
        sheet.line(&[(x, area.bottom), (x, area.bottom + 5.0)], AXIS, 1.0);
        if x - half >= free_from && x + half <= canvas.width {
            sheet.text(&tick.label, face, Anchor::Middle, x, area.bottom + 6.0 + 1.05 * face.size);
            free_from = x + half + 8.0;
        }
    }
}
