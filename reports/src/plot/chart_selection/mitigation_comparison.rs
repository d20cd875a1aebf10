//! Builds a single-panel chart that compares an outage with and without one mitigation, for use outside a report.
//!
//! The chart shows the error rate. If under 1% of requests failed, it shows the median latency of the busiest workload.

use plotters::style::RGBColor;
use sim_core::metric;
use sim_core::results::Results;

use super::{Chooser, Scale, TICKS, line};
use crate::plot::chart::{Chart, Line, LineStyle, Panel};
use crate::plot::style::{BLUE, VERMILION};
use crate::summary::total_traffic;

/// At or above this success rate, in percent, the chart shows latency instead of errors.
const SUCCESS_THRESHOLD: f64 = 99.0;

pub(in crate::plot) fn chart(bad: &Results, mitigated: &Results, change: &str) -> Option<Chart> {
    let fails = bad.figure("run", "", metric::OK_SHARE)?.value < SUCCESS_THRESHOLD;
    let curve = if fails { failed } else { median };
    let (label, unit) = if fails { ("error rate (%)", "%") } else { ("median latency (ms)", "ms") };
    let lines = vec![
        curve(bad, "outage", VERMILION, LineStyle::Filled)?,
        curve(mitigated, "mitigated", BLUE, LineStyle::Plain)?,
    ];
    let panel =
        Panel { label: label.to_owned(), unit: unit.to_owned(), axis: Scale::Linear.axis(&lines, TICKS)?, lines };
    let chooser = Chooser::new(bad);
    let mut chart = chooser.over_time("remedy", &bad.scenario, vec![panel], "")?;
    if let Chart::Lines(chart) = &mut chart {
        chart.caption.subtitle = format!("Simulated by gameday, not measured. Mitigation: {change}.");
    }
    Some(chart)
}

fn failed(results: &Results, label: &str, color: RGBColor, style: LineStyle) -> Option<Line> {
    let series = total_traffic(results)?;
    let line_for = |column| line(series, series.groups.first()?, column, label, color, style);
    let mut share = line_for("failed")?;
    for ((_, failed), (_, ok)) in share.points.iter_mut().zip(line_for("ok")?.points) {
        *failed = 100.0 * (*failed / (*failed + ok));
    }
    Some(share)
}

fn median(results: &Results, label: &str, color: RGBColor, style: LineStyle) -> Option<Line> {
    let chooser = Chooser { windows: Vec::new(), ..Chooser::new(results) };
    let series = chooser.series("latency", "workload")?;
    line(series, chooser.ranked(series).first()?, "p50", label, color, style)
}
