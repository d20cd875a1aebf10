//! Draws scatter plots. Highlighted points, such as those on a Pareto frontier, get labels and error bars.

use sim_core::order::Order;

use super::axis::Axis;
use super::chart::{Mark, ScatterChart};
use super::primitives::{Area, Sheet};
use super::style::{AXIS, Anchor, BLUE, Canvas, Font, GRID, INK, PAPER};
use super::titles_and_axes::{Header, paint_x_ticks, paint_y_grid, small};

/// The radii in pixels of a highlighted point and of an ordinary one.
const DOT: f64 = 5.0;
const SMALL_DOT: f64 = 3.5;

/// Renders a scatter plot as SVG.
pub(crate) fn svg(chart: &ScatterChart, canvas: &Canvas) -> String {
    let header = Header::new(&chart.caption, canvas);
    let face = small(canvas);
    let ticks = chart.y.axis.ticks.iter().map(|tick| face.width(&tick.label)).fold(0.0, f64::max);
    let top = header.height() + 2.4 * face.size + 6.0;
    let area = Area {
        left: canvas.margin + ticks + 8.0,
        right: canvas.width - canvas.margin - 14.0,
        top,
        bottom: top + 1.15 * canvas.panel_height,
    };
    header.render(canvas, area.bottom + 3.4 * face.size, |sheet| {
        paint_axes(sheet, chart, area, canvas);
        let spot = |mark: &Mark| area.spot(&chart.x.axis, &chart.y.axis, (mark.x.0, mark.y.0));
        let (highlighted, others): (Vec<&Mark>, Vec<&Mark>) = chart.marks.iter().partition(|mark| mark.is_highlighted);
        for mark in &others {
            let (x, y) = spot(mark);
            sheet.disc(x, y, SMALL_DOT, mark.color);
        }
        if chart.joined {
            paint_front(sheet, &highlighted, &spot);
        }
        highlighted.iter().for_each(|mark| paint_whiskers(sheet, mark, chart, area));
        for mark in &highlighted {
            let (x, y) = spot(mark);
            sheet.disc(x, y, DOT, mark.color);
        }
        paint_labels(sheet, &highlighted, &others, &spot, area, canvas);
    })
}

fn paint_axes(sheet: &Sheet<'_>, chart: &ScatterChart, area: Area, canvas: &Canvas) {
    let face = small(canvas);
    paint_y_grid(sheet, &chart.y.axis, area, canvas, GRID);
    sheet.line(&[(area.left, area.bottom), (area.right, area.bottom)], AXIS, 1.0);
    paint_x_ticks(sheet, &chart.x.axis, area, canvas);
    let room = canvas.width - 2.0 * canvas.margin;
    sheet.text(&face.fitted(&chart.y.label, room), face, Anchor::Start, canvas.margin, area.top - 1.4 * face.size);
    let label = face.fitted(&chart.x.label, area.right - area.left);
    sheet.text(&label, face, Anchor::End, area.right, area.bottom + 6.0 + 2.5 * face.size);
}

/// Joins the frontier's points with steps. A diagonal would suggest configurations that do not exist.
fn paint_front(sheet: &Sheet<'_>, highlighted: &[&Mark], spot: &dyn Fn(&Mark) -> (f64, f64)) {
    let mut spots: Vec<(f64, f64)> = highlighted.iter().map(|mark| spot(mark)).collect();
    spots.order_by(|a, b| a.0.total_cmp(&b.0));
    let mut stairs: Vec<(f64, f64)> = Vec::new();
    for (x, y) in spots {
        if let Some((_, before)) = stairs.last().copied() {
            stairs.push((x, before));
        }
        stairs.push((x, y));
    }
    if stairs.len() > 1 {
        sheet.line(&stairs, BLUE, 1.5);
    }
}

fn paint_whiskers(sheet: &Sheet<'_>, mark: &Mark, chart: &ScatterChart, area: Area) {
    let spot = |x: f64, y: f64| area.spot(&chart.x.axis, &chart.y.axis, (x, y));
    let (x, dx) = mark.x;
    let (y, dy) = mark.y;
    let inside = |axis: &Axis, value: f64| value.clamp(axis.from, axis.to);
    let left = inside(&chart.x.axis, x - dx);
    let right = inside(&chart.x.axis, x + dx);
    let low = inside(&chart.y.axis, y - dy);
    let high = inside(&chart.y.axis, y + dy);
    sheet.line(&[spot(left, y), spot(right, y)], mark.color, 1.0);
    sheet.line(&[spot(x, low), spot(x, high)], mark.color, 1.0);
}

/// Labels each highlighted point on the first side that has room: right, left, above or below. If no side has room, the
/// point gets no label and is named only in the report's table.
fn paint_labels(
    sheet: &Sheet<'_>,
    highlighted: &[&Mark],
    others: &[&Mark],
    spot: &dyn Fn(&Mark) -> (f64, f64),
    area: Area,
    canvas: &Canvas,
) {
    let face = Font { color: INK, ..small(canvas) };
    let dot = |(x, y): (f64, f64)| Area { left: x - DOT, right: x + DOT, top: y - DOT, bottom: y + DOT };
    let mut taken: Vec<Area> = highlighted.iter().chain(others).map(|mark| dot(spot(mark))).collect();
    for mark in highlighted {
        let (x, y) = spot(mark);
        let label = face.fitted_label(&mark.label, canvas.width * 0.45);
        let width = face.width(&label);
        let gap = DOT + 4.0;
        let half = 0.62 * face.size;
        let corners = [
            (x + gap, y - half - 9.0),
            (x + gap, y - half + 9.0),
            (x + gap, y - half),
            (x - gap - width, y - half - 9.0),
            (x - gap - width, y - half + 9.0),
            (x - width / 2.0, y - gap - 2.0 * half),
            (x - width / 2.0, y + gap),
        ];
        let places = corners.map(|(left, top)| Area { left, top, right: left + width, bottom: top + 2.0 * half });
        let free = |place: &&Area| {
            place.left >= area.left
                && place.right <= canvas.width - canvas.margin
                && place.top >= area.top - 1.2 * face.size
                && place.bottom <= area.bottom
                && !taken.iter().any(|other| place.overlaps(other))
        };
        if let Some(place) = places.iter().find(free).copied() {
            // Paint a background behind the label, to keep it legible over error bars.
            sheet.tint(place, PAPER, 0.8);
            sheet.text(&label, face, Anchor::Start, place.left, place.bottom - 0.3 * face.size);
            taken.push(place);
        }
    }
}
