//! Draws lane charts: rows of coloured periods over one time axis, such as the roles of Raft members.
//!
//! On a phone, a lane's name and note stand above it, so that the lane has the full width.

use plotters::style::RGBColor;

use super::axis::{Axis, clock_unit};
use super::chart::Caption;
use super::primitives::{Area, Sheet};
use super::style::{Anchor, Canvas, Font, GRID, INK, PAPER};
use super::titles_and_axes::{Header, paint_x_ticks, small};

/// The space below a lane, in pixels.
const GAP: f64 = 5.0;
/// The minimum width of a period in pixels, so that a short one stays visible.
const WIDTH_MIN: f64 = 2.0;
/// The maximum widths of the names and of the notes, as fractions of the chart's width.
const NAMES: f64 = 0.3;
const NOTES: f64 = 0.34;
/// The room for half of the first time label on a narrow chart, whose names are above the lanes, in pixels.
const NARROW_INSET: f64 = 6.0;
/// The width of a swatch of the legend, in pixels.
const SWATCH: f64 = 14.0;

/// Rows of periods over time.
#[derive(Clone, Debug)]
pub(crate) struct LaneChart {
    pub(crate) caption: Caption,
    pub(crate) from_s: f64,
    pub(crate) to_s: f64,
    pub(crate) lanes: Vec<Lane>,
    /// The meaning of each colour. Only the colours in use are listed, and later ones are painted over earlier ones.
    pub(crate) legend: Vec<(&'static str, RGBColor)>,
    /// What the chart shows, for its alternative text.
    pub(crate) description: String,
}

/// One row of a lane chart.
#[derive(Clone, Debug)]
pub(crate) struct Lane {
    pub(crate) name: String,
    /// The text beside the lane. It may be empty.
    pub(crate) note: String,
    /// The height in pixels.
    pub(crate) height: f64,
    /// The periods. Those of one colour are in order of time.
    pub(crate) spans: Vec<Span>,
}

/// A period in a lane.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) from_s: f64,
    pub(crate) to_s: f64,
    /// The lower and the upper edge, as fractions of the lane's height.
    pub(crate) extent: (f64, f64),
    pub(crate) color: RGBColor,
    /// The text inside the period and its colour. It is left out if it does not fit.
    pub(crate) label: Option<(String, RGBColor)>,
}

impl Span {
    pub(crate) fn new((from_s, to_s): (f64, f64), extent: (f64, f64), color: RGBColor) -> Span {
        Span { from_s, to_s, extent, color, label: None }
    }

    pub(crate) fn labelled(self, text: String, color: RGBColor) -> Span {
        Span { label: Some((text, color)), ..self }
    }
}

/// Renders a lane chart as SVG.
pub(crate) fn svg(chart: &LaneChart, canvas: &Canvas) -> String {
    let header = Header::new(&chart.caption, canvas);
    let muted = small(canvas);
    let face = Font { color: INK, ..muted };
    let line = 1.35 * face.size;
    let room = canvas.width - 2.0 * canvas.margin;
    let widest = |text: fn(&Lane) -> &str, share: f64| match canvas.is_narrow() {
        true => 0.0,
        false => chart.lanes.iter().map(|lane| face.width(text(lane))).fold(0.0, f64::max).min(canvas.width * share),
    };
    let names = widest(|lane| &lane.name, NAMES);
    let notes = widest(|lane| &lane.note, NOTES);
    let left = canvas.margin + if canvas.is_narrow() { NARROW_INSET } else { names + 10.0 };
    let right = canvas.width - canvas.margin - if notes > 0.0 { notes + 10.0 } else { 0.0 };
    // On a phone, the note shares the line of the name if both fit.
    let has_own_line = |lane: &Lane| face.width(&lane.name) + face.width(&lane.note) + 10.0 > room;
    let mut top = header.height() + 0.9 * face.size;
    let mut areas = Vec::new();
    for lane in &chart.lanes {
        if canvas.is_narrow() {
            top += if has_own_line(lane) && !lane.note.is_empty() { 2.0 * line } else { line };
        }
        areas.push(Area { left, right, top, bottom: top + lane.height });
        top += lane.height + GAP;
    }
    let whole = Area { left, right, top: header.height(), bottom: top };
    let axis = Axis::time(chart.from_s, chart.to_s, ((right - left) / 90.0) as usize);
    let legend = legend(chart, canvas, top + 6.0 + 4.2 * face.size);
    let bottom = legend.last().map_or(top + 3.0 * face.size, |entry| entry.1 + 0.4 * face.size);
    header.render(canvas, bottom, |sheet| {
        for (lane, area) in chart.lanes.iter().zip(&areas) {
            paint_lane(sheet, chart, lane, (*area, &axis), face);
            if !canvas.is_narrow() {
                let baseline = (area.top + area.bottom) / 2.0 + 0.36 * face.size;
                sheet.text(&face.fitted(&lane.name, names), face, Anchor::End, left - 10.0, baseline);
                sheet.text(&muted.fitted(&lane.note, notes), muted, Anchor::Start, right + 10.0, baseline);
            } else if has_own_line(lane) && !lane.note.is_empty() {
                sheet.text(&face.fitted(&lane.name, room), face, Anchor::Start, left, area.top - 4.0 - line);
                sheet.text(&muted.fitted(&lane.note, room), muted, Anchor::Start, left, area.top - 4.0);
            } else {
                sheet.text(&face.fitted(&lane.name, room), face, Anchor::Start, left, area.top - 4.0);
                sheet.text(&lane.note, muted, Anchor::End, right, area.top - 4.0);
            }
        }
        paint_x_ticks(sheet, &axis, whole, canvas);
        sheet.text(clock_unit(&axis), muted, Anchor::End, right, whole.bottom + 6.0 + 2.5 * face.size);
        for &(x, baseline, label, color) in &legend {
            sheet.rectangle(
                Area { left: x, right: x + SWATCH, top: baseline - 0.85 * face.size, bottom: baseline },
                color,
            );
            sheet.text(label, face, Anchor::Start, x + SWATCH + 5.0, baseline);
        }
    })
}

/// The left edge, baseline, label and colour of each entry of the legend, in as many lines as it needs.
fn legend(chart: &LaneChart, canvas: &Canvas, mut baseline: f64) -> Vec<(f64, f64, &'static str, RGBColor)> {
    let face = small(canvas);
    let is_used = |color: RGBColor| chart.lanes.iter().flat_map(|lane| &lane.spans).any(|span| span.color == color);
    let mut x = canvas.margin;
    let mut entries = Vec::new();
    for &(label, color) in chart.legend.iter().filter(|(_, color)| is_used(*color)) {
        let width = SWATCH + 5.0 + face.width(label);
        if x + width > canvas.width - canvas.margin {
            x = canvas.margin;
            baseline += 1.5 * face.size;
        }
        entries.push((x, baseline, label, color));
        x += width + 12.0;
    }
    entries
}

fn paint_lane(sheet: &Sheet<'_>, chart: &LaneChart, lane: &Lane, (area, axis): (Area, &Axis), face: Font) {
    let place = |span: &Span| {
        let left = area.x(axis, span.from_s).min(area.right - WIDTH_MIN);
        let y = |share: f64| area.bottom - share * lane.height;
        Area {
            left,
            right: area.x(axis, span.to_s).max(left + WIDTH_MIN),
            top: y(span.extent.1),
            bottom: y(span.extent.0),
        }
    };
    sheet.line(&[(area.left, area.bottom), (area.right, area.bottom)], GRID, 1.0);
    for (_, color) in &chart.legend {
        let mut boxes = Vec::from_iter(lane.spans.iter().filter(|span| span.color == *color).map(place));
        // Equal neighbours become one box, which keeps the file small if there are thousands.
        boxes.dedup_by(|next, kept| {
            let is_same = next.left <= kept.right && (next.top, next.bottom) == (kept.top, kept.bottom);
            kept.right = if is_same { kept.right.max(next.right) } else { kept.right };
            is_same
        });
        for touching in boxes.chunk_by(|before, after| before.right == after.left) {
            let upper = touching.iter().flat_map(|own| [(own.left, own.top), (own.right, own.top)]);
            let lower = touching.iter().rev().flat_map(|own| [(own.right, own.bottom), (own.left, own.bottom)]);
            match touching {
                [only] => sheet.rectangle(*only, *color),
                _ => sheet.shape(&Vec::from_iter(upper.chain(lower)), *color, 1.0),
            }
        }
    }
    let mut free_from = area.left;
    for span in &lane.spans {
        let Some((text, color)) = &span.label else { continue };
        let own = place(span);
        let end = own.left + face.width(text) + 8.0;
        if own.left >= free_from && end <= own.right {
            sheet.line(&[(own.left, own.top), (own.left, own.bottom)], PAPER, 1.0);
            let baseline = (own.top + own.bottom) / 2.0 + 0.36 * face.size;
            sheet.text(text, Font { color: *color, ..face }, Anchor::Start, own.left + 5.0, baseline);
            free_from = end;
        }
    }
}
