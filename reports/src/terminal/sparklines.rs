//! Sparklines of offered load, failures, p99 latency and ready replicas over time.
//!
//! Each is scaled to its own peak. The rows below them mark when faults were active and releases were in progress.

use sim_core::results::{Group, Results, Series};

use super::{DIM, GAP, Pen, RED, cut, display_width};
use crate::format;
use crate::metrics_by_subject::subject_ranking::{Ranking, counted};
use crate::plot::event_periods::{KINDS, Window, windows};
use crate::summary::total_traffic;

/// The maximum width of a sparkline, in characters.
const WIDTH_MAX: usize = 72;
/// The maximum width of a sparkline's label, in characters.
const LABEL_MAX: usize = 20;
/// The columns reserved for the peak value after a sparkline.
const PEAK_WIDTH: usize = 17;
/// The maximum number of services that get a sparkline of their replica count.
const FLEETS_MAX: usize = 3;

/// A metric over time.
struct Curve<'a> {
    name: String,
    unit: &'a str,
    values: &'a [f64],
    t_s: &'a [f64],
    /// Whether the curve shows failures, and is drawn in red.
    alarming: bool,
}

impl<'a> Curve<'a> {
    fn new(series: &'a Series, group: &'a Group, column: &str, name: String) -> Option<Curve<'a>> {
        let at = series.columns.iter().position(|known| known.name == column)?;
        let unit = series.columns[at].unit.as_str();
        let values = group.values.get(at)?.as_slice();
        Some(Curve { name, unit, values, t_s: &group.t_s, alarming: column == "failed" })
    }

    fn peak(&self) -> f64 {
        self.values.iter().copied().filter(|value| value.is_finite()).fold(0.0, f64::max)
    }
}

/// The sparklines for which `results` have data, in at most `width` columns.
pub(super) fn section(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let mut curves: Vec<Curve<'_>> = Vec::new();
    if let Some((series, group)) = total_traffic(results).and_then(|series| Some((series, series.groups.first()?))) {
        curves.extend(
            ["offered", "failed"].iter().filter_map(|name| Curve::new(series, group, name, (*name).to_owned())),
        );
    }
    curves.extend(slowest(results));
    let fleets = fleets(results);
    let omitted = fleets.len().saturating_sub(FLEETS_MAX);
    curves.extend(fleets.into_iter().take(FLEETS_MAX));
    curves.retain(|curve| curve.peak() > 0.0);
    let Some(first) = curves.first() else { return Vec::new() };
    let (first, end) = (first.values.len(), first.t_s.last().copied());
    let all = windows(results);
    let of_kind = |kind| (kind, all.iter().filter(|window| window.kind == kind).cloned().collect::<Vec<_>>());
    let mut marked: Vec<(&str, Vec<Window>)> = KINDS.into_iter().map(of_kind).collect();
    marked.retain(|(_, windows)| !windows.is_empty());
    let names =
        curves.iter().map(|curve| display_width(&curve.name)).chain(marked.iter().map(|(name, _)| display_width(name)));
    let names = names.max().unwrap_or(0).min(LABEL_MAX).min(width / 3);
    let room = width.saturating_sub(names + 2 * GAP + PEAK_WIDTH).min(WIDTH_MAX);
    let mut lines: Vec<String> = curves.iter().map(|curve| line(curve, names, room, pen)).collect();
    if let Some(end) = end {
        let blocks = room.min(first);
        lines.extend(
            marked
                .into_iter()
                .map(|(name, windows)| format!("{:<names$}  {}", cut(name, names), marks(&windows, end, blocks))),
        );
        let from = "0:00:00";
        let to = format::clock(end);
        let between = blocks.saturating_sub(display_width(from) + display_width(&to)).max(1);
        lines.push(pen.paint(DIM, &format!("{:names$}  {from}{:between$}{to}", "", "")));
    }
    if omitted > 0 {
        let note = format!("replicas of {} also changed", counted(omitted, "other service"));
        lines.push(pen.paint(DIM, &cut(&note, width)));
    }
    lines
}

/// Returns a time series' per-entity groups: entities involved in incidents first, then by descending traffic.
fn ranked<'a>(results: &Results, series: &'a Series) -> Vec<&'a Group> {
    let mut groups: Vec<&Group> = series.groups.iter().collect();
    Ranking::new(results).sort_by_traffic(&series.kind, &mut groups);
    groups
}

/// The p99 latency of the workload with the worst incident, or else of the busiest workload.
fn slowest(results: &Results) -> Option<Curve<'_>> {
    let series = results.series.iter().find(|series| series.name == "latency" && series.kind == "workload")?;
    let shown = *ranked(results, series).first()?;
    let name = if series.groups.len() > 1 { format!("p99 {}", shown.subject) } else { "p99".to_owned() };
    Curve::new(series, shown, "p99", name)
}

/// Returns a curve of ready replicas over time for services whose replica count changed.
fn fleets(results: &Results) -> Vec<Curve<'_>> {
    let Some(series) = results.series("replicas") else { return Vec::new() };
    let curves = ranked(results, series)
        .into_iter()
        .filter_map(|group| Curve::new(series, group, "ready", format!("replicas {}", group.subject)));
    let changes = |curve: &Curve<'_>| curve.values.windows(2).any(|pair| pair[0] != pair[1]);
    curves.filter(changes).collect()
}

fn line(curve: &Curve<'_>, names: usize, room: usize, pen: Pen) -> String {
    let peak = curve.peak();
    let blocks = blocks(curve.values, room, peak);
    let blocks = if curve.alarming { pen.paint(RED, &blocks) } else { blocks };
    // Omit the unit "replicas", because the label already includes that word.
    let unit = match curve.unit {
        "replicas" => "",
        "1/s" => "req/s",
        unit => unit,
    };
    let peak = format::quantity(if peak >= 100.0 && unit != "ms" { peak.round() } else { peak }, unit);
    format!("{:<names$}  {blocks}  max {peak}", cut(&curve.name, names))
}

/// Draws `values` as a sparkline of at most `width` block characters. Each shows the maximum of its interval, or is
/// blank if there is no data.
fn blocks(values: &[f64], width: usize, peak: f64) -> String {
    const BLOCKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let width = width.min(values.len());
    let share = |at: usize| &values[at * values.len() / width..(at + 1) * values.len() / width];
    let block = |at: usize| match share(at).iter().copied().filter(|value| value.is_finite()).reduce(f64::max) {
        Some(value) if peak > 0.0 => BLOCKS[((value / peak * 8.0).floor().max(0.0) as usize).min(7)],
        Some(_) => BLOCKS[0],
        None => ' ',
    };
    (0..width).map(block).collect()
}

/// Marks which of `width` equal intervals up to `end` seconds overlap any of `windows`.
fn marks(windows: &[Window], end: f64, width: usize) -> String {
    let touched = |at: usize| {
        let from = end * at as f64 / width as f64;
        let to = end * (at + 1) as f64 / width as f64;
        let touches = |window: &Window| window.from_s < to && (window.to_s > from || window.from_s >= from);
        windows.iter().any(touches)
    };
    (0..width).map(|at| if touched(at) { '▒' } else { '·' }).collect()
}
