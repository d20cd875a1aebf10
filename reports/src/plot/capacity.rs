//! The chart of latency and goodput against load.

use plotters::style::RGBColor;

use super::axis::Axis;
use super::chart::{Caption, Chart, Line, LineChart, LineStyle, Panel, XAxis};
use super::style::{AXIS, BLUE, GREEN, INK, ORANGE, PURPLE, SKY, VERMILION};
use crate::capacity::{Curve, LoadPoint};
use crate::format;

const TICKS: usize = 5;

pub(super) fn chart(curve: &Curve) -> Option<Chart> {
    let x_axis = Axis::linear(curve.points.last()?.rate, 8);
    let measured = |label: &str, color, value: &dyn Fn(&LoadPoint) -> Option<f64>| {
        let points = curve.points.iter().map(|point| (point.rate, value(point).unwrap_or(f64::NAN)));
        line(label, color, LineStyle::Dotted, points.collect())
    };
    let mut latency = vec![measured("p99", BLUE, &|point| point.p99_ms), measured("p50", SKY, &|point| point.p50_ms)];
    latency.extend(
        curve.latency_ms.map(|limit| line("SLO", PURPLE, LineStyle::Plain, vec![(0.0, limit), (x_axis.to, limit)])),
    );
    let mut goodput = vec![measured("goodput", GREEN, &|point| Some(point.rate * point.good_share? / 100.0))];
    let required = curve.good_share.map_or(("offered", AXIS, 1.0), |percent| ("SLO", PURPLE, percent / 100.0));
    goodput.insert(
        0,
        line(required.0, required.1, LineStyle::Plain, vec![(0.0, 0.0), (x_axis.to, required.2 * x_axis.to)]),
    );
    let values = latency.iter().flat_map(|line| &line.points).map(|(_, value)| *value);
    let latency_axis = Axis::fitting(values, TICKS, format::plain);
    let panel = |label: &str, unit: &str, axis: Axis, mut lines: Vec<Line>| {
        let recovery_limit = curve.recovery_limit.filter(|rate| Some(*rate) != curve.limit);
        let both = curve.recovery_limit.is_some() && recovery_limit.is_none();
        let marks = [
            ("today", INK, Some(curve.today)),
            ("recovery limit", ORANGE, recovery_limit),
            (if both { "both limits" } else { "limit" }, VERMILION, curve.limit),
        ];
        for (label, color, rate) in marks {
            let vertical = |rate: f64| line(label, color, LineStyle::Plain, vec![(rate, axis.from), (rate, axis.to)]);
            lines.extend(rate.filter(|rate| *rate <= x_axis.to).map(vertical));
        }
        Panel { label: label.to_owned(), unit: unit.to_owned(), axis, lines }
    };
    let panels = vec![
        panel("Latency of successful requests (ms)", "ms", latency_axis, latency),
        panel("Goodput (req/s)", "1/s", Axis::linear(x_axis.to, TICKS), goodput),
    ];
    let subtitle = "goodput: requests that succeed within their latency threshold".to_owned();
    Some(Chart::Lines(LineChart {
        caption: Caption::new("capacity".to_owned(), "Latency and goodput against load".to_owned(), subtitle),
        x_axis: XAxis::Measured(x_axis, "Offered load (req/s)".to_owned()),
        panels,
        windows: Vec::new(),
        warm_up_s: 0.0,
    }))
}

fn line(label: &str, color: RGBColor, style: LineStyle, points: Vec<(f64, f64)>) -> Line {
    Line { subject: None, label: label.to_owned(), color, style, points, bands: Vec::new() }
}
