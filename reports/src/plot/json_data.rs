//! Serialises time series charts as JSON, so that the page's script can redraw them at any zoom level.
//!
//! `html/chart.js` documents the format. The data comes from the same [`Chart`] as the SVG. Values are rounded to five
//! significant digits. Long series are downsampled, keeping their extremes and gaps, and are marked as `thinned`.

use serde_json::{Value, json};

use super::chart::{
    Chart, HealthChart, HealthRow, HeatChart, HeatColumns, Line, LineChart, LineStyle, Period, XAxis, health_color,
    health_height,
};
use super::event_periods::Window;
use super::shaded_periods::split;
use super::style::{HEAT, hex};

/// The maximum number of points in a chart, summed over its lines.
const POINTS_MAX: usize = 24_000;
/// If a chart has more than this many tick marks for events such as faults, nearby marks are merged. Marks are nearby
/// if they are closer than the run's duration divided by `TICKS_MAX`.
const TICKS_MAX: usize = 500;

/// Serialises `chart` for the script. `None` if the script cannot draw it.
pub(super) fn to_json(chart: &Chart) -> Option<Value> {
    let mut data = match chart {
        Chart::Lines(chart) => lines(chart)?,
        Chart::Heat(chart) => heat(chart)?,
        Chart::Health(chart) => health_timeline(chart),
        _ => return None,
    };
    data["title"] = json!(chart.caption().title);
    data["subtitle"] = json!(chart.caption().subtitle);
    Some(data)
}

fn lines(chart: &LineChart) -> Option<Value> {
    let XAxis::Time(from, to) = chart.x_axis else { return None };
    let mut samples = Samples::new(chart.panels.iter().flat_map(|panel| &panel.lines).map(columns).sum());
    let mut panels = Vec::new();
    for panel in &chart.panels {
        let lines: Vec<Value> = panel.lines.iter().map(|line| samples.line(line)).collect();
        panels.push(json!({
            "shape": "lines", "label": panel.label, "unit": panel.unit, "logarithmic": panel.axis.logarithmic,
            "series": lines,
        }));
    }
    Some(json!({ "from": from, "to": to, "times": samples.times, "panels": panels, "marks": marks(chart, to - from) }))
}

/// Returns the number of values that a line stores per timestamp: its own value, plus two bounds per band.
fn columns(line: &Line) -> usize {
    1 + 2 * line.bands.len()
}

fn marks(chart: &LineChart, length_s: f64) -> Vec<Value> {
    let (mut ticks, lanes) = split(&chart.windows);
    if ticks.len() > TICKS_MAX {
        ticks.dedup_by(|next, kept| next.from_s - kept.from_s < length_s / TICKS_MAX as f64);
    }
    let mark = |look, name: &str, from, to| json!({ "look": look, "name": name, "from": from, "to": to });
    let window = |look, window: &Window| mark(look, &window.name, window.from_s, window.to_s);
    let warm_up = (chart.warm_up_s > 0.0).then(|| mark("pale", "warm-up", 0.0, chart.warm_up_s));
    let lanes = lanes.into_iter().map(|lane| window("lane", lane));
    warm_up.into_iter().chain(lanes).chain(ticks.into_iter().map(|tick| window("tick", tick))).collect()
}

fn heat(chart: &HeatChart) -> Option<Value> {
    let HeatColumns::Time(ends, subjects) = &chart.columns else { return None };
    let mut samples = Samples::new(chart.rows.len());
    let row = |((name, values), subject): ((&String, &Vec<f64>), &(String, String))| {
        let points: Vec<(f64, f64)> = ends.iter().copied().zip(values.iter().copied()).collect();
        let (mut row, _) = samples.series(name, &points);
        row["subject"] = json!(subject);
        row
    };
    let rows: Vec<Value> = chart.rows.iter().zip(&chart.values).zip(subjects).map(row).collect();
    let scale = super::heat_map::scale(chart);
    let panel = json!({
        "shape": "heat", "unit": chart.unit, "logarithmic": scale.logarithmic, "least": scale.from, "most": scale.to,
        "colors": HEAT.map(hex), "series": rows,
    });
    Some(json!({ "from": ends.first()?, "to": ends.last()?, "times": samples.times, "panels": [panel] }))
}

fn health_timeline(chart: &HealthChart) -> Value {
    let period = |Period { health, from_s, to_s, .. }: &Period| {
        json!([from_s, to_s, health.label(), hex(health_color(*health)), health_height(*health)])
    };
    let row = |row: &HealthRow| {
        let periods: Value = row.periods.iter().map(period).collect();
        json!({ "label": row.name, "subject": row.key, "stretches": periods })
    };
    let rows: Value = chart.rows.iter().map(row).collect();
    json!({ "from": chart.from_s, "to": chart.to_s, "panels": [{ "shape": "board", "series": rows }] })
}

/// Serialises the series of a chart. Series with the same timestamps share one array of them.
struct Samples {
    times: Vec<Value>,
    points_max: usize,
}

impl Samples {
    /// Creates a serialiser that divides the chart's `POINTS_MAX` evenly among `columns` value arrays.
    fn new(columns: usize) -> Samples {
        Samples { times: Vec::new(), points_max: POINTS_MAX / columns.max(1) }
    }

    /// Returns the series as JSON, and the indices of the `points` that it kept.
    fn series(&mut self, label: &str, points: &[(f64, f64)]) -> (Value, Vec<usize>) {
        let kept = kept(points, self.points_max);
        let times: Value = kept.iter().map(|&at| short(points[at].0)).collect();
        let index = self.times.iter().position(|known| *known == times).unwrap_or_else(|| {
            self.times.push(times);
            self.times.len() - 1
        });
        let values: Value = kept.iter().map(|&at| rounded(points[at].1)).collect();
        (json!({ "label": label, "times": index, "values": values, "thinned": kept.len() < points.len() }), kept)
    }

    fn line(&mut self, line: &Line) -> Value {
        let (mut data, kept) = self.series(&line.label, &line.points);
        let ends = |&(_, low, high): &(f64, f64, f64)| json!([rounded(low), rounded(high)]);
        let bands = line.bands.iter().map(|band| kept.iter().map(|&at| ends(&band.points[at])).collect::<Value>());
        data["bands"] = bands.collect();
        data["subject"] = json!(line.subject);
        data["color"] = json!(hex(line.color));
        data["stepped"] = json!(matches!(line.style, LineStyle::Steps | LineStyle::FilledSteps));
        data["filled"] = json!(matches!(line.style, LineStyle::Filled | LineStyle::FilledSteps));
        data["backdrop"] = json!(line.style == LineStyle::Backdrop);
        data
    }
}

/// Returns the indices of the points to keep when downsampling. If there are more than `most` points, they are split
/// into chunks, and each chunk keeps only its minimum, maximum, last point and first gap. The target is only about
/// `most / 2` points, because a downsampled series also needs space for its own timestamps.
fn kept(points: &[(f64, f64)], most: usize) -> Vec<usize> {
    let all: Vec<usize> = (0..points.len()).collect();
    if all.len() <= most {
        return all;
    }
    let mut kept = vec![0];
    for chunk in all.chunks(all.len().div_ceil((most / 8).max(1))) {
        let known = || chunk.iter().filter(|at| points[**at].1.is_finite());
        let by_value = |a: &&usize, b: &&usize| points[**a].1.total_cmp(&points[**b].1);
        let gap = chunk.iter().find(|at| !points[**at].1.is_finite());
        kept.extend([known().min_by(by_value), known().max_by(by_value), chunk.last(), gap].into_iter().flatten());
    }
    kept.sort_unstable();
    kept.dedup();
    kept
}

/// Rounds to five significant digits, but keeps all integer digits. NaN becomes `null`.
pub(crate) fn rounded(value: f64) -> Value {
    if value.abs() < 1e-15 && value != 0.0 {
        // Beyond 10^22, a power of ten is not exact.
        return short(format!("{value:.4e}").parse().unwrap_or(f64::NAN));
    }

    let mut scale = 1.0;
    while value != 0.0 && value.abs() * scale < 1e4 {
        scale *= 10.0;
    }
    short((value * scale).round() / scale)
}

/// Serialises a whole number without its `.0`.
fn short(value: f64) -> Value {
    if value as i64 as f64 == value { json!(value as i64) } else { json!(value) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downsampling_keeps_extremes_and_gaps() {
        let mut day: Vec<(f64, f64)> = (0..86_400).map(|at| (f64::from(at), f64::from(50 + at % 7))).collect();
        (day[40_001].1, day[40_002].1, day[40_003].1) = (900.0, 0.0, f64::NAN);
        let kept = kept(&day, 1_000);
        assert!(kept.len() <= 500, "{}", kept.len());
        assert!([0, 40_001, 40_002, 40_003, 86_399].iter().all(|at| kept.contains(at)));
    }
}
