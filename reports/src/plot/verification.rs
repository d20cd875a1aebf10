//! The chart of a load test against its prediction.

use super::axis::Axis;
use super::chart::{Band, Caption, Chart, Line, LineChart, LineStyle, Panel, XAxis};
use super::style::{BLUE, INK};
use crate::format;
use crate::verification::{ComparedTest, Sample};

const TICKS: usize = 5;

pub(super) fn chart((index, test): (usize, &ComparedTest)) -> Option<Chart> {
    let x_axis = Axis::linear(test.timeline.last()?.0, 8);
    let panel = |label: &str, unit: &str, samples: Vec<(f64, Sample)>| {
        let line = |label: &str, color, style, value: fn(&Sample) -> Option<f64>| {
            let points = samples.iter().map(|(at, sample)| (*at, value(sample).unwrap_or(f64::NAN))).collect();
            Line { subject: None, label: label.to_owned(), color, style, points, bands: Vec::new() }
        };
        let range = samples.iter().filter_map(|(at, (_, predicted))| predicted.map(|[_, low, high]| (*at, low, high)));
        let band = Band { points: range.collect() };
        let measured =
            line("measured", INK, if test.has_totals_only { LineStyle::Plain } else { LineStyle::Dotted }, |sample| {
                sample.0
            });
        let values = band.points.iter().map(|point| point.2).chain(measured.points.iter().map(|point| point.1));
        let axis = Axis::fitting(values, TICKS, format::plain);
        let predicted =
            Line { bands: vec![band], ..line("predicted", BLUE, LineStyle::Plain, |sample| Some(sample.1?[0])) };
        Panel { label: label.to_owned(), unit: unit.to_owned(), axis, lines: vec![predicted, measured] }
    };
    let panels = vec![
        panel("Successful requests (req/s)", "1/s", test.timeline.iter().map(|own| (own.0, own.1)).collect()),
        panel("Median latency (ms)", "ms", test.timeline.iter().map(|own| (own.0, own.2)).collect()),
    ];
    let title = format!("Predicted against measured: {}", test.file.rsplit(['/', '\\']).next().unwrap_or_default());
    let totals = if test.has_totals_only { "; the file has only the values of the whole test" } else { "" };
    Some(Chart::Lines(LineChart {
        caption: Caption::new(
            format!("test-{}", index + 1),
            title,
            format!("band: the range of the prediction{totals}"),
        ),
        x_axis: XAxis::Measured(x_axis, "Time at which the requests were sent (s)".to_owned()),
        panels,
        windows: Vec::new(),
        warm_up_s: 0.0,
    }))
}
