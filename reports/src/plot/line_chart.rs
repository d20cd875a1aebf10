//! Lays out and draws line charts: panels, axes, shaded periods, lines and labels.
//!
//! All text is measured before drawing, so that nothing is clipped or overlaps. The margins depend on the labels, and
//! the height on the header and the number of rows of period names.

use sim_core::order::Order;

use super::axis::{Axis, Tick, clock_unit};
use super::chart::{Chart, Line, LineChart, LineStyle, Panel, XAxis};
use super::downsample::{allotted, need, steps, strokes};
use super::labels::spread;
use super::primitives::{Area, Sheet};
use super::shaded_periods::{LANE_MIN, Lane, LaneStyle as LaneLook, lanes, name_start};
use super::style::{AXIS, Anchor, Canvas, FAULT_EDGE, FAULT_LANE, FAULT_TINT, Font, INK, PAPER, QUIET_LANE};
use super::titles_and_axes::{Header, paint_y_grid, small};
use super::{bars, call_graph, forest_plot, health_timeline, heat_map, paired_bars, scatter, verdict_grid};

/// Widths of lines in pixels.
const LINE: f64 = 2.0;
const BACKDROP: f64 = 5.0;
const HAIRLINE: f64 = 1.0;
/// The radius of a dot in pixels.
const DOT: f64 = 4.0;
/// The opacity of the confidence or range band around a line.
const BAND: f64 = 0.16;
/// The widths in pixels of the parts of a line's legend: the gap after the plot (`LEADER`), the colour swatch
/// (`SWATCH`) and the gap before the label (`SPACE`).
const LEADER: f64 = 10.0;
const SWATCH: f64 = 12.0;
const SPACE: f64 = 5.0;
/// The height in pixels of a tick mark. Faults are marked with ticks when there are too many to shade.
const TICK: f64 = 6.0;
/// The label for a gap in a latency chart. Without a label, the gap would look like missing data.
const GAP_LABEL: &str = "no successes";
/// A line is connected to its label if it ends within this many pixels of the plot's right edge.
const REACH: f64 = 6.0;

/// Renders `chart` as an SVG with the size of `canvas`.
pub(crate) fn svg(chart: &Chart, canvas: &Canvas) -> String {
    match chart {
        Chart::Lines(chart) => lines(chart, canvas),
        Chart::Bars(chart) => bars::svg(chart, canvas),
        Chart::Dots(chart) => forest_plot::svg(chart, canvas),
        Chart::Heat(chart) => heat_map::svg(chart, canvas),
        Chart::Health(chart) => health_timeline::svg(chart, canvas),
        Chart::Scatter(chart) => scatter::svg(chart, canvas),
        Chart::Graph(chart) => call_graph::svg(chart, canvas),
        Chart::Lanes(chart) => super::lanes::svg(chart, canvas),
        Chart::Grid(chart) => verdict_grid::svg(chart, canvas),
        Chart::Pairs(chart) => paired_bars::svg(chart, canvas),
    }
}

fn lines(chart: &LineChart, canvas: &Canvas) -> String {
    let layout = Layout::new(chart, canvas);
    layout.header.render(canvas, layout.bottom, |sheet| {
        for (lane, row) in &layout.lanes {
            layout.paint_lane(sheet, lane, *row);
        }
        // Paint the labels after all shaded periods (lanes), because a label may extend into the next period.
        for (lane, row) in &layout.lanes {
            layout.paint_lane_name(sheet, lane, *row);
        }
        for (panel, area) in chart.panels.iter().zip(&layout.panels) {
            layout.paint_axis(sheet, panel, *area);
            // Label gaps as "no successes" only on a time axis. In a study's chart, a gap is a configuration that was
            // not run or has no measurable latency.
            if matches!(chart.x_axis, XAxis::Time(..)) {
                layout.paint_gap_labels(sheet, panel, *area);
            }
            layout.paint_lines(sheet, panel, *area);
            layout.paint_names(sheet, panel, *area);
        }
        layout.paint_x_axis(sheet);
    })
}

/// The computed positions and sizes of a chart's parts.
struct Layout<'a> {
    canvas: &'a Canvas,
    header: Header,
    x_axis: Axis,
    /// Whether the horizontal axis is categorical.
    named: bool,
    x_label: String,
    /// Where each panel's lines are drawn.
    panels: Vec<Area>,
    /// The shaded periods, each with the row of its label above the plot, or `None` if the label does not fit.
    lanes: Vec<(Lane, Option<usize>)>,
    /// The y coordinate of the first row of labels for the shaded periods.
    lanes_top: f64,
    bottom: f64,
}

impl<'a> Layout<'a> {
    fn new(chart: &LineChart, canvas: &'a Canvas) -> Layout<'a> {
        let face = small(canvas);
        let header = Header::new(&chart.caption, canvas);
        let (x_axis, x_label) = x_axis(&chart.x_axis, canvas);
        let ticks = chart.panels.iter().flat_map(|panel| &panel.axis.ticks);
        let tick_width = ticks.map(|tick| face.width(&tick.label)).fold(0.0, f64::max);
        let names = chart.panels.iter().flat_map(|panel| &panel.lines);
        let name_width = names.map(|line| face.width(&line.label).min(canvas.label_width)).fold(0.0, f64::max);
        // Reserve at least the width of "100,000" for the tick labels, so that most charts on a page have the same left
        // edge and their time axes line up.
        let left = canvas.margin + tick_width.max(face.width("100,000")) + 8.0;
        let right = canvas.width - canvas.margin - LEADER - SWATCH - SPACE - name_width;

        let lanes = lanes(chart, &x_axis, (left, right), face);
        let rows = lanes.iter().filter_map(|(_, row)| row.map(|row| row + 1)).max().unwrap_or(0);
        let lanes_top = header.height() + 2.4 * face.size;
        let mut top = lanes_top + rows as f64 * 1.35 * face.size + 6.0;
        let mut panels = Vec::new();
        for _ in &chart.panels {
            let bottom = top + canvas.panel_height * height_fraction(chart.panels.len());
            panels.push(Area { left, top, right, bottom });
            top = bottom + 3.6 * face.size;
        }
        let bottom = panels.last().map_or(top, |area| area.bottom) + 3.4 * face.size;
        let named = matches!(chart.x_axis, XAxis::Settings(..));
        Layout { canvas, header, x_axis, named, x_label, panels, lanes, lanes_top, bottom }
    }

    /// Shades a period in every panel, extending up to its label above the first panel. The space between panels stays
    /// clear for their titles.
    fn paint_lane(&self, sheet: &Sheet<'_>, lane: &Lane, row: Option<usize>) {
        let named_from = |row: usize| self.lanes_top + row as f64 * 1.35 * small(self.canvas).size;
        for (index, panel) in self.panels.iter().enumerate() {
            let top = row.filter(|_| index == 0).map_or(panel.top, named_from);
            let bottom = panel.bottom;
            if lane.style == LaneLook::Tick {
                let right = lane.right.max(lane.left + LINE);
                sheet.rectangle(Area { left: lane.left, right, top: top - TICK, bottom: top }, FAULT_EDGE);
                continue;
            }
            if lane.right - lane.left < LANE_MIN {
                sheet.line(&[(lane.left, top), (lane.left, bottom)], FAULT_EDGE, LINE);
                continue;
            }
            let tinted = lane.style == LaneLook::Tinted;
            let (color, opacity) = if tinted { (FAULT_LANE, FAULT_TINT) } else { (QUIET_LANE, 1.0) };
            sheet.tint(Area { left: lane.left, right: lane.right, top, bottom }, color, opacity);
            for edge in [lane.left, lane.right].into_iter().filter(|_| tinted) {
                sheet.line(&[(edge, top), (edge, bottom)], FAULT_EDGE, HAIRLINE);
            }
        }
    }

    /// Paints the label of a shaded period, on an opaque background if the edge of a period would cross it.
    fn paint_lane_name(&self, sheet: &Sheet<'_>, lane: &Lane, row: Option<usize>) {
        if let (Some(row), Some(area)) = (row, self.panels.first()) {
            let face = Font { color: INK, ..small(self.canvas) };
            let x = name_start(lane, area.right, face);
            let left = x - 2.0;
            let right = x + face.width(&lane.name) + 2.0;
            let top = self.lanes_top + row as f64 * 1.35 * face.size;
            let crosses = |edge: f64| (left..=right).contains(&edge);
            let edges = self.lanes.iter().filter(|(other, _)| other.style == LaneLook::Tinted);
            if edges.into_iter().any(|(other, _)| crosses(other.left) || crosses(other.right)) {
                sheet.rectangle(Area { left, right, top, bottom: top + 1.3 * face.size }, PAPER);
            }
            sheet.text(&lane.name, face, Anchor::Start, x, top + face.size);
        }
    }

    fn paint_axis(&self, sheet: &Sheet<'_>, panel: &Panel, area: Area) {
        let face = small(self.canvas);
        paint_y_grid(sheet, &panel.axis, area, self.canvas, AXIS);
        let first = self.panels.first().is_some_and(|first| *first == area);
        let baseline = if first { self.lanes_top - 0.6 * face.size } else { area.top - 1.2 * face.size };
        let label = face.fitted(&panel.label, self.canvas.width - 2.0 * self.canvas.margin);
        sheet.text(&label, face, Anchor::Start, self.canvas.margin, baseline);
    }

    /// Labels the periods in which no request succeeded.
    fn paint_gap_labels(&self, sheet: &Sheet<'_>, panel: &Panel, area: Area) {
        let face = small(self.canvas);
        for (from, to) in latency_gaps(panel) {
            let left = area.x(&self.x_axis, from);
            let right = area.x(&self.x_axis, to);
            if face.width(GAP_LABEL) <= right - left {
                sheet.text(GAP_LABEL, face, Anchor::Middle, (left + right) / 2.0, (area.top + area.bottom) / 2.0);
            }
        }
    }

    fn paint_lines(&self, sheet: &Sheet<'_>, panel: &Panel, area: Area) {
        let plane = sheet.plane(area, &self.x_axis, &panel.axis);
        // Share the chart's point budget among its panels, but give each panel at least a third. A chart with more than
        // three panels may exceed the budget, because its lines would otherwise be too coarse.
        let points = self.canvas.points / self.panels.len().min(3);
        let stepped = |line: &Line| matches!(line.style, LineStyle::Steps | LineStyle::FilledSteps);
        let needs: Vec<usize> = panel.lines.iter().map(|line| need(&line.points, stepped(line))).collect();
        // Draw in reverse order, so that the first and most important line ends up on top.
        for (at, (line, points)) in panel.lines.iter().zip(allotted(&needs, points)).enumerate().rev() {
            if line.style == LineStyle::Points {
                // The dots of a category stand side by side, so that equal values do not hide each other.
                let shift = (at as f64 - (panel.lines.len() - 1) as f64 / 2.0) * 2.0 * DOT;
                self.paint_points(sheet, line, (&panel.axis, area), shift);
                continue;
            }
            let shown = if stepped(line) { steps(&line.points, points) } else { strokes(&line.points, points) };
            for band in &line.bands {
                plane.band(&band.points, line.color, BAND);
            }
            if line.style == LineStyle::Dotted {
                let known = line.points.iter().filter(|point| point.1.is_finite());
                known.map(|point| area.spot(&self.x_axis, &panel.axis, *point)).for_each(|(x, y)| {
                    sheet.disc(x, y, DOT, line.color);
                });
            }
            for stroke in shown {
                if matches!(line.style, LineStyle::Filled | LineStyle::FilledSteps) {
                    plane.tint(&stroke, line.color, 0.12);
                }
                let (opacity, width) = if line.style == LineStyle::Backdrop { (0.55, BACKDROP) } else { (1.0, LINE) };
                plane.curve(&dot_as_dash(stroke, &self.x_axis), line.color, opacity, width);
            }
        }
    }

    /// Paints a dot with an error bar for each point of `line`, moved to the right by `shift` pixels.
    fn paint_points(&self, sheet: &Sheet<'_>, line: &Line, (axis, area): (&Axis, Area), shift: f64) {
        let x = |at: f64| area.x(&self.x_axis, at) + shift;
        let intervals = line.bands.iter().flat_map(|band| &band.points);
        for &(at, low, high) in intervals.filter(|(_, low, high)| low.is_finite() && high.is_finite()) {
            sheet.line(&[(x(at), area.y(axis, low)), (x(at), area.y(axis, high))], line.color, HAIRLINE);
        }
        for &(at, value) in line.points.iter().filter(|point| point.1.is_finite()) {
            sheet.disc(x(at), area.y(axis, value), DOT, line.color);
        }
    }

    /// Paints each line's label at the height of its last point, without overlaps. Lines that reach the right edge are
    /// connected to their labels.
    fn paint_names(&self, sheet: &Sheet<'_>, panel: &Panel, area: Area) {
        let face = Font { color: INK, ..small(self.canvas) };
        let mut ends: Vec<(f64, f64, &Line)> = Vec::new();
        for line in &panel.lines {
            let Some(last) = line.points.iter().rev().find(|point| point.1.is_finite()) else { continue };
            ends.push((area.y(&panel.axis, last.1), area.x(&self.x_axis, last.0), line));
        }
        ends.order_by(|a, b| a.0.total_cmp(&b.0));
        let preferred: Vec<f64> = ends.iter().map(|end| end.0).collect();
        let places = spread(&preferred, 1.45 * face.size, area.top + 0.5 * face.size, area.bottom - 0.3 * face.size);
        let swatch = area.right + LEADER;
        for ((y, x, line), place) in ends.into_iter().zip(places) {
            // Connect a line to its label only if it reaches the right edge. A longer connector would look like data.
            if area.right - x <= REACH {
                sheet.line(&[(x, y), (area.right, y), (swatch, place)], line.color, HAIRLINE);
            }
            sheet.line(&[(swatch, place), (swatch + SWATCH, place)], line.color, 2.0 * LINE);
            let label = face.fitted_label(&line.label, self.canvas.label_width);
            sheet.text(&label, face, Anchor::Start, swatch + SWATCH + SPACE, place + 0.36 * face.size);
        }
    }

    /// Paints the horizontal axis below the last panel. If two labels would overlap, only the right-hand one is
    /// painted.
    fn paint_x_axis(&self, sheet: &Sheet<'_>) {
        let Some(area) = self.panels.last() else { return };
        let face = small(self.canvas);
        let mut free_until = self.canvas.width - self.canvas.margin;
        // On a categorical axis, truncate the labels to fit instead of omitting some, because every category needs a
        // label.
        let slot = self.named.then(|| (area.right - area.left) / self.x_axis.ticks.len().max(1) as f64 - 6.0);
        for Tick { at, label } in self.x_axis.ticks.iter().rev() {
            let label = slot.map_or_else(|| label.clone(), |slot| face.fitted(label, slot));
            let x = area.x(&self.x_axis, *at);
            let half = face.width(&label) / 2.0;
            sheet.line(&[(x, area.bottom), (x, area.bottom + 5.0)], AXIS, HAIRLINE);
            if x + half <= free_until {
                sheet.text(&label, face, Anchor::Middle, x, area.bottom + 6.0 + 1.05 * face.size);
                free_until = x - half - 8.0;
            }
        }
        let baseline = area.bottom + 6.0 + 2.5 * face.size;
        let label = face.fitted(&self.x_label, self.canvas.width - 2.0 * self.canvas.margin);
        let right = area.right.max(self.canvas.margin + face.width(&label));
        sheet.text(&label, face, Anchor::End, right, baseline);
    }
}

/// The periods in which no line of a latency panel has a value.
fn latency_gaps(panel: &Panel) -> Vec<(f64, f64)> {
    let Some(first) = panel.lines.first().filter(|_| panel.unit == "ms") else { return Vec::new() };
    // Match points across lines by index, which works because all lines of a panel share the same sample times.
    let known = |at: usize| panel.lines.iter().any(|line| line.points.get(at).is_some_and(|point| point.1.is_finite()));
    let instants: Vec<(f64, bool)> = first.points.iter().enumerate().map(|(at, point)| (point.0, known(at))).collect();
    let periods = instants.chunk_by(|a, b| a.1 == b.1).filter(|period| !period[0].1);
    periods.map(|period| (period[0].0, period[period.len() - 1].0)).collect()
}

/// The height of each of `panels` stacked panels, as a fraction of the height of a single panel.
fn height_fraction(panels: usize) -> f64 {
    match panels {
        0 | 1 => 1.0,
        2 => 0.6,
        _ => 0.4,
    }
}

fn x_axis(x_axis: &XAxis, canvas: &Canvas) -> (Axis, String) {
    match x_axis {
        XAxis::Time(from, to) => {
            let axis = Axis::time(*from, *to, (canvas.width / 100.0) as usize);
            let label = clock_unit(&axis);
            (axis, label.to_owned())
        }
        XAxis::Percentiles(n) => (Axis::percentiles(*n), "percentile".to_owned()),
        XAxis::Measured(axis, label) => (axis.clone(), label.clone()),
        XAxis::Settings(names, label) => (Axis::named(names), label.clone()),
    }
}

/// Extends a single isolated point into a short dash, because it would otherwise be invisible.
fn dot_as_dash(mut stroke: Vec<(f64, f64)>, x_axis: &Axis) -> Vec<(f64, f64)> {
    if let [(x, y)] = stroke[..] {
        stroke.push((x + (x_axis.to - x_axis.from) * 0.002, y));
    }
    stroke
}
