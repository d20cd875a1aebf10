//! The chart of latency and goodput against load.

use plotters::style::RGBColor;

use super::axis::Axis;
use super::chart::{Across, Caption, Chart, Line, LineChart, Look, Panel};
use super::style::{AXIS, BLUE, GREEN, INK, ORANGE, PURPLE, SKY, VERMILION};
use crate::capacity::{Curve, LoadPoint};
use crate::words;

const TICKS: usize = 5;

pub(super) fn chart(curve: &Curve) -> Option<Chart> {
    let across = Axis::linear(curve.points.last()?.rate, 8);
    let measured = |label: &str, color, value: &dyn Fn(&LoadPoint) -> Option<f64>| {
        let points = curve.points.iter().map(|point| (point.rate, value(point).unwrap_or(f64::NAN)));
        line(label, color, Look::Dotted, points.collect())
    };
    let mut latency = vec![measured("p99", BLUE, &|point| point.p99_ms), measured("p50", SKY, &|point| point.p50_ms)];
    latency
        .extend(curve.latency_ms.map(|limit| line("SLO", PURPLE, Look::Plain, vec![(0.0, limit), (across.to, limit)])));
    let mut goodput = vec![measured("goodput", GREEN, &|point| Some(point.rate * point.good_share? / 100.0))];
    let required = curve.good_share.map_or(("offered", AXIS, 1.0), |percent| ("SLO", PURPLE, percent / 100.0));
    goodput.insert(0, line(required.0, required.1, Look::Plain, vec![(0.0, 0.0), (across.to, required.2 * across.to)]));
    let values = latency.iter().flat_map(|line| &line.points).map(|(_, value)| *value);
    let latency_axis = Axis::fitting(values, TICKS, words::plain);
    let panel = |label: &str, unit: &str, axis: Axis, mut lines: Vec<Line>| {
        let recovery_limit = curve.recovery_limit.filter(|rate| Some(*rate) != curve.limit);
        let both = curve.recovery_limit.is_some() && recovery_limit.is_none();
        let marks = [
            ("today", INK, Some(curve.today)),
            ("recovery limit", ORANGE, recovery_limit),
            (if both { "both limits" } else { "limit" }, VERMILION, curve.limit),
        ];
        for (label, color, rate) in marks {
            let vertical = |rate: f64| line(label, color, Look::Plain, vec![(rate, axis.from), (rate, axis.to)]);
            lines.extend(rate.filter(|rate| *rate <= across.to).map(vertical));
        }
        Panel { label: label.to_owned(), unit: unit.to_owned(), axis, lines }
    };
    let panels = vec![
        panel("Latency of successful requests (ms)", "ms", latency_axis, latency),
        panel("Goodput (req/s)", "1/s", Axis::linear(across.to, TICKS), goodput),
    ];
    let subtitle = "goodput: requests that succeed within their latency threshold".to_owned();
    Some(Chart::Lines(LineChart {
        caption: Caption::new("capacity".to_owned(), "Latency and goodput against load".to_owned(), subtitle),
        across: Across::Measured(across, "Offered load (req/s)".to_owned()),
        panels,
        windows: Vec::new(),
        warm_up_s: 0.0,
    }))
}

fn line(label: &str, color: RGBColor, look: Look, points: Vec<(f64, f64)>) -> Line {
    Line { subject: None, label: label.to_owned(), color, look, points, bands: Vec::new() }
}
