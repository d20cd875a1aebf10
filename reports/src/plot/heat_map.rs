//! Draws heat maps, in which larger values are darker.
//!
//! The scale is one hue in nine steps, so its order is preserved for colour-blind readers, in greyscale and in dark
//! mode. Cells show their values where there is room, in a colour that contrasts with the cell.

use super::axis::{Axis, Tick, clock_unit};
use super::chart::{HeatChart, HeatColumns};
use super::primitives::{Area, Sheet};
use super::style::{Anchor, Canvas, FRAME, Font, HEAT, INK, ON_DARK, ON_PALE};
use super::titles_and_axes::{Header, paint_x_ticks, small};
use crate::format;

/// The height of a row in pixels: `ROW` if its cells show their values, and `LOW_ROW` if they do not.
const ROW: f64 = 34.0;
const LOW_ROW: f64 = 20.0;
/// The first colour step that is dark enough to need light text.
const DARK_FROM: usize = 6;
/// The maximum number of time columns, on wide and narrow charts.
const TIME_COLUMNS_MAX: (usize, usize) = (180, 60);
/// The smallest legible font size, in pixels.
const LEAST_SIZE: f64 = 9.0;
/// The maximum width of row names, as a fraction of the chart's width.
const NAMES: f64 = 0.26;

/// Renders a heat map as SVG.
pub(crate) fn svg(chart: &HeatChart, canvas: &Canvas) -> String {
    let header = Header::new(&chart.caption, canvas);
    let face = Font { color: INK, ..small(canvas) };
    let names = chart.rows.iter().map(|name| face.width(name)).fold(0.0, f64::max).min(canvas.width * NAMES);
    let row = if matches!(chart.columns, HeatColumns::Time(..)) { LOW_ROW } else { ROW };
    let top = header.height() + 0.9 * face.size;
    let area = Area {
        left: canvas.margin + names + 10.0,
        right: canvas.width - canvas.margin,
        top,
        bottom: top + row * chart.rows.len() as f64,
    };
    let scale = scale(chart);
    let legend = area.bottom + 6.0 + 3.4 * face.size;
    header.render(canvas, legend + 3.0 * face.size, |sheet| {
        for (at, name) in chart.rows.iter().enumerate() {
            let baseline = top + row * (at as f64 + 0.5) + 0.36 * face.size;
            sheet.text(&face.fitted_label(name, names), face, Anchor::End, area.left - 10.0, baseline);
        }
        match &chart.columns {
            HeatColumns::Settings(labels, label) => {
                paint_cells(sheet, chart, &scale, area, face);
                paint_names(sheet, &Axis::named(labels), label, area, canvas);
            }
            HeatColumns::Time(ends, _) => {
                paint_time_cells(sheet, chart, ends, &scale, area, canvas);
                let from = ends.first().map_or(0.0, |first| first - ends.get(1).map_or(*first, |next| next - first));
                let axis =
                    Axis::time(from.max(0.0), ends.last().copied().unwrap_or(1.0), (canvas.width / 100.0) as usize);
                paint_x_ticks(sheet, &axis, area, canvas);
                let face = small(canvas);
                let unit = clock_unit(&axis);
                sheet.text(unit, face, Anchor::End, area.right, area.bottom + 6.0 + 2.5 * face.size);
            }
        }
        if scale.from <= scale.to {
            paint_legend(sheet, &scale, chart, (area.left.min(canvas.width * 0.5), legend), canvas);
        }
    })
}

/// Returns the colour scale, from the minimum to the maximum value. If these two look the same when formatted, all
/// cells get one colour.
pub(super) fn scale(chart: &HeatChart) -> Axis {
    let values = chart.values.iter().flatten().copied().filter(|value| value.is_finite());
    let (from, to) = values.fold((f64::INFINITY, f64::NEG_INFINITY), |(a, b), value| (a.min(value), b.max(value)));
    let is_uniform = from < to && format::quantity(from, &chart.unit) == format::quantity(to, &chart.unit);
    let to = if is_uniform { from } else { to };
    Axis { from, to, logarithmic: chart.logarithmic && from > 0.0, ticks: Vec::new() }
}

/// Returns the index of a value's colour in [`HEAT`].
fn step(scale: &Axis, value: f64) -> usize {
    let share = if scale.to > scale.from { scale.place(value) } else { 0.0 };
    ((share * HEAT.len() as f64) as usize).min(HEAT.len() - 1)
}

fn paint_cells(sheet: &Sheet<'_>, chart: &HeatChart, scale: &Axis, area: Area, face: Font) {
    let columns = chart.values.first().map_or(1, Vec::len).max(1);
    let width = (area.right - area.left) / columns as f64;
    let height = ROW;
    let cell = |row: usize, column: usize| {
        let left = area.left + width * column as f64;
        let top = area.top + height * row as f64;
        Area { left, top, right: left + width, bottom: top + height }
    };
    let text = |row: usize, column: usize| {
        let value = format::quantity(chart.values[row][column], &chart.unit);
        if chart.infeasible.contains(&(row, column)) { format!("({value})") } else { value }
    };
    let cells = chart.values.iter().enumerate().flat_map(|(row, values)| (0..values.len()).map(move |at| (row, at)));
    let texts: Vec<String> = cells.map(|(row, column)| text(row, column)).collect();
    let face = shrunk(face, texts.iter().map(String::as_str), width - 5.0);
    let write = |text: &str, face: Font, place: Area| {
        // Omit a value that does not fit its cell, because a truncated number would be misread.
        if face.width(text) <= width - 4.0 {
            let baseline = place.top + height / 2.0 + 0.36 * face.size - 1.0;
            sheet.text(text, face, Anchor::Middle, place.left + width / 2.0 - 1.0, baseline);
        }
    };
    for &(row, column) in &chart.unavailable {
        write("n/a", face, cell(row, column));
    }
    for (row, values) in chart.values.iter().enumerate() {
        for (column, value) in values.iter().enumerate().filter(|(_, value)| value.is_finite()) {
            let step = step(scale, *value);
            let place = cell(row, column);
            sheet.rectangle(Area { right: place.right - 2.0, bottom: place.bottom - 2.0, ..place }, HEAT[step]);
            let face = Font { color: if step >= DARK_FROM { ON_DARK } else { ON_PALE }, ..face };
            write(&text(row, column), face, place);
        }
    }
    for &(row, column) in &chart.framed {
        let Area { left, top, right, bottom } = cell(row, column);
        sheet.frame(Area { left: left + 2.0, top: top + 2.0, right: right - 4.0, bottom: bottom - 4.0 }, FRAME, 2.0);
    }
}

/// Shrinks the font until the widest of `texts` fits into `room`, but not below the smallest legible size.
fn shrunk<'t>(face: Font, texts: impl Iterator<Item = &'t str>, room: f64) -> Font {
    let widest = texts.map(|text| face.width(text)).fold(1.0, f64::max);
    Font { size: (face.size * room / widest).clamp(LEAST_SIZE.min(face.size), face.size), ..face }
}

/// Paints the cells along a time axis, merging adjacent cells of the same colour.
fn paint_time_cells(sheet: &Sheet<'_>, chart: &HeatChart, ends: &[f64], scale: &Axis, area: Area, canvas: &Canvas) {
    let most = if canvas.width > 600.0 { TIME_COLUMNS_MAX.0 } else { TIME_COLUMNS_MAX.1 };
    let together = ends.len().div_ceil(most).max(1);
    let width = (area.right - area.left) / ends.len().max(1) as f64;
    for (row, values) in chart.values.iter().enumerate() {
        let top = area.top + LOW_ROW * row as f64;
        // A column that covers several intervals shows their maximum, so that peaks stay visible.
        let steps: Vec<Option<usize>> = values
            .chunks(together)
            .map(|few| few.iter().copied().filter(|value| value.is_finite()).reduce(f64::max))
            .map(|worst| worst.map(|value| step(scale, value)))
            .collect();
        let mut from = 0;
        for run in steps.chunk_by(|a, b| a == b) {
            let to = (from + run.len() * together).min(ends.len());
            if let Some(step) = run[0] {
                let left = area.left + width * from as f64;
                let right = area.left + width * to as f64;
                sheet.rectangle(Area { left, right, top, bottom: top + LOW_ROW - 1.0 }, HEAT[step]);
            }
            from = to;
        }
    }
}

fn paint_names(sheet: &Sheet<'_>, axis: &Axis, label: &str, area: Area, canvas: &Canvas) {
    let face = small(canvas);
    let slot = (area.right - area.left) / axis.ticks.len().max(1) as f64 - 4.0;
    let face = shrunk(face, axis.ticks.iter().map(|tick| tick.label.as_str()), slot);
    for Tick { at, label } in &axis.ticks {
        let x = area.x(axis, *at);
        sheet.text(&face.fitted(label, slot), face, Anchor::Middle, x, area.bottom + 6.0 + 1.05 * face.size);
    }
    let label = face.fitted(label, canvas.width - 2.0 * canvas.margin);
    sheet.text(&label, face, Anchor::End, area.right, area.bottom + 6.0 + 2.5 * face.size);
}

/// Paints the colour scale with its minimum and maximum values.
fn paint_legend(sheet: &Sheet<'_>, scale: &Axis, chart: &HeatChart, place: (f64, f64), canvas: &Canvas) {
    let face = small(canvas);
    let from = format::quantity(scale.from, &chart.unit);
    let to = format::quantity(scale.to, &chart.unit);
    let left = canvas.margin.max(place.0);
    let baseline = place.1 + 1.2 * face.size;
    sheet.text(&from, face, Anchor::Start, left, baseline);
    let mut x = left + face.width(&from) + 8.0;
    let top = place.1 + 0.3 * face.size;
    if scale.from >= scale.to {
        sheet.rectangle(Area { left: x, right: x + 14.0, top, bottom: top + face.size }, HEAT[0]);
        return;
    }
    for color in HEAT {
        sheet.rectangle(Area { left: x, right: x + 14.0, top, bottom: top + face.size }, color);
        x += 14.0;
    }
    sheet.text(&to, face, Anchor::Start, x + 8.0, baseline);
}
