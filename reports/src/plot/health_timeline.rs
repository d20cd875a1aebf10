//! Draws the health timeline: one row per service or other entity, showing when it was up, degraded or down.
//!
//! Worse states have taller bars, so that they can be distinguished in greyscale and by colour-blind readers.

use super::axis::{Axis, clock_unit};
use super::chart::{Health, HealthChart};
use super::primitives::Area;
use super::style::{Anchor, Canvas, Font, INK};
use super::titles_and_axes::{Header, paint_x_ticks, small};

/// The height of a row (`ROW`) and of the space below it (`GAP`), in pixels.
const ROW: f64 = 24.0;
const GAP: f64 = 5.0;
/// The minimum width of a bar in pixels, so that short periods stay visible.
const MIN_WIDTH: f64 = 2.0;
/// The maximum width of row names, as a fraction of the chart's width.
const NAMES: f64 = 0.26;
/// The width of a swatch of the legend.
const SWATCH: f64 = 14.0;

/// Renders a health timeline as SVG.
pub(crate) fn svg(chart: &HealthChart, canvas: &Canvas) -> String {
    let header = Header::new(&chart.caption, canvas);
    let face = Font { color: INK, ..small(canvas) };
    let names = chart.rows.iter().map(|row| face.width(&row.name)).fold(0.0, f64::max).min(canvas.width * NAMES);
    let top = header.height() + 0.9 * face.size;
    let area = Area {
        left: canvas.margin + names + 10.0,
        right: canvas.width - canvas.margin,
        top,
        bottom: top + ROW * chart.rows.len() as f64,
    };
    let axis = Axis::time(chart.from_s, chart.to_s, (canvas.width / 100.0) as usize);
    let legend = area.bottom + 6.0 + 3.4 * face.size;
    header.render(canvas, legend + 2.0 * face.size, |sheet| {
        for (at, row) in chart.rows.iter().enumerate() {
            let bottom = top + ROW * (at + 1) as f64 - GAP;
            let baseline = bottom - 0.5 * (ROW - GAP) + 0.36 * face.size;
            sheet.text(&face.fitted(&row.name, names), face, Anchor::End, area.left - 10.0, baseline);
            for period in &row.periods {
                let left = area.x(&axis, period.from_s);
                let right = area.x(&axis, period.to_s);
                let top = bottom - period.health.height() * (ROW - GAP);
                let right = right.max(left + MIN_WIDTH).min(area.right.max(left));
                sheet.rectangle(Area { left, right, top, bottom }, period.health.color());
            }
        }
        paint_x_ticks(sheet, &axis, area, canvas);
        let small = small(canvas);
        sheet.text(clock_unit(&axis), small, Anchor::End, area.right, area.bottom + 6.0 + 2.5 * small.size);
        let mut x = canvas.margin;
        for health in Health::ALL {
            let bottom = legend + 1.2 * face.size;
            let top = bottom - health.height() * face.size;
            sheet.rectangle(Area { left: x, right: x + SWATCH, top, bottom }, health.color());
            sheet.text(health.label(), face, Anchor::Start, x + SWATCH + 5.0, bottom);
            x += SWATCH + 5.0 + face.width(health.label()) + 16.0;
        }
    })
}
