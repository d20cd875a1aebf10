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
/// The most points that get a label.
pub(super) const LABELS_MAX: usize = 24;
/// A label that has no room moves sideways by this many pixels.
const LABEL_STEP: f64 = 24.0;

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

        let mut taken = Vec::from_iter(paint_target(sheet, chart, area, canvas));
        for (x, y) in chart.marks.iter().map(spot) {
            taken.push(Area { left: x - DOT, right: x + DOT, top: y - DOT, bottom: y + DOT });
        }
        paint_labels(sheet, &highlighted[..highlighted.len().min(LABELS_MAX)], taken, &spot, area, canvas);
        for mark in &highlighted {
            let (x, y) = spot(mark);
            sheet.disc(x, y, DOT, mark.color);
        }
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

/// Draws the line of the target, and returns the place of its label.
fn paint_target(sheet: &Sheet<'_>, chart: &ScatterChart, area: Area, canvas: &Canvas) -> Option<Area> {
    let (value, label) = chart.target.as_ref()?;
    let face = Font { color: BLUE, ..small(canvas) };
    let y = area.y(&chart.y.axis, *value);

    sheet.line(&[(area.left, y), (area.right, y)], BLUE, 1.5);
    sheet.text(label, face, Anchor::Start, area.left + 4.0, y + 1.2 * face.size);
    Some(Area { left: area.left, right: area.left + 8.0 + face.width(label), top: y, bottom: y + 1.5 * face.size })
}

/// Labels each of the `marks` at the nearest place that is not `taken`. A line leads to a label that is further away.
fn paint_labels(
    sheet: &Sheet<'_>,
    marks: &[&Mark],
    mut taken: Vec<Area>,
    spot: &dyn Fn(&Mark) -> (f64, f64),
    area: Area,
    canvas: &Canvas,
) {
    let face = Font { color: INK, ..small(canvas) };
    let height = 1.3 * face.size;
    let bounds = Area { right: canvas.width - canvas.margin, top: area.top - height, ..area };

    let mut placed = Vec::new();
    for mark in marks {
        let (x, y) = spot(mark);
        let label = face.fitted_label(&mark.label, canvas.width * 0.45);
        let mut places = places_around((x, y), (face.width(&label), height), bounds).into_iter();
        let Some((distance, place)) = places.find(|(_, place)| !taken.iter().any(|other| place.overlaps(other))) else {
            continue;
        };

        if distance > 0.0 {
            sheet.line(&[(x, y), (x.clamp(place.left, place.right), place.top + height / 2.0)], AXIS, 1.0);
        }
        taken.push(place);
        placed.push((label, place));
    }

    for (label, place) in placed {
        // Paint a background behind the label, to keep it legible over lines.
        sheet.tint(place, PAPER, 0.8);
        sheet.text(&label, face, Anchor::Start, place.left, place.bottom - 0.3 * face.size);
    }
}

/// The places within `bounds` for a label of this size, nearest to the point first, each with its distance.
fn places_around((x, y): (f64, f64), (width, height): (f64, f64), bounds: Area) -> Vec<(f64, Area)> {
    let rows = ((bounds.bottom - bounds.top) / height) as i32;
    let columns = ((bounds.right - bounds.left) / LABEL_STEP) as i32;

    let mut places = Vec::new();
    for row in -rows..=rows {
        for column in 0..columns {
            let down = f64::from(row) * height;
            let across = f64::from(column) * LABEL_STEP;
            let top = y + down - height / 2.0;
            for left in [x + 2.0 * DOT + across, x - 2.0 * DOT - across - width] {
                places.push((down.abs() + across, Area { left, top, right: left + width, bottom: top + height }));
            }
        }
    }

    places.retain(|(_, place)| {
        place.left >= bounds.left
            && place.right <= bounds.right
            && place.top >= bounds.top
            && place.bottom <= bounds.bottom
    });
    places.order_by(|a, b| a.0.total_cmp(&b.0));
    places
}
